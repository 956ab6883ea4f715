//! A cluster of several broker groups, of which some are away, new or retired.

mod absent;
mod catalogs;
mod keys;
mod machine;
mod starts;

use raftmq_protocol::code::request;
use serde_json::{Value, json};

use crate::support::admin::Answer;
use crate::support::cluster::BOOT_LIMIT;
use crate::support::deployment::Deployment;
use crate::support::wire::Wire;
use crate::support::{accounts, poll};

/// The broker names. Each group has one member, on the machine of the same index.
const NAMES: [&str; 5] = ["a", "b", "c", "d", "a1"];

struct Site {
    deployment: Deployment,
    settings: String,
}

fn machine(group: &str) -> usize {
    NAMES.iter().position(|it| *it == group).unwrap()
}

impl Site {
    fn start(groups: &[&str], settings: &str) -> Site {
        let program = crate::support::cluster::built();
        let deployment =
            Deployment::new(program, &["any"], NAMES.len(), "orderMessageEnable=true\n", settings);
        let mut site = Site { deployment, settings: settings.to_owned() };
        groups.iter().for_each(|group| site.add(group, ""));
        site
    }

    /// Starts a new group, with more lines in its file.
    fn add(&mut self, group: &str, more: &str) {
        let lines = format!(
            "brokerClusterName=Site\nbrokerName={group}\nbrokerIP1=127.0.0.1\nstorePathRootDir={}\n\
             dLegerGroup={group}\ndLegerPeers=n0-{}\ndLegerSelfId=n0\ndrainTimeoutMs=0\n{}\n{more}",
            self.deployment.directory().join(group).display(),
            self.deployment.peer_address("any", machine(group)),
            self.settings
        );
        self.deployment.write_file("any", machine(group), format!("{group}.conf"), &lines);
        self.restart(group);
    }

    fn restart(&mut self, group: &str) {
        self.deployment.restart(machine(group));
        let raise = format!("raiseFeatureLevel -b {}", self.address(group));
        poll::until("the group serves at the newest feature level", BOOT_LIMIT, || {
            (self.admin(&raise).success() && self.is_listed(group)).then_some(())
        });
    }

    /// Ends a group with SIGTERM or SIGKILL, and waits until the name server has noticed.
    fn end(&mut self, group: &str, is_orderly: bool) {
        let process = self.deployment.process_mut(machine(group));
        if is_orderly {
            process.terminate();
            assert!(process.wait().success());
        } else {
            process.kill();
        }
        poll::until("the group has left", BOOT_LIMIT, || (!self.is_listed(group)).then_some(()));
    }

    fn is_listed(&self, group: &str) -> bool {
        self.admin("topicRoute -t SCHEDULE_TOPIC_XXXX").printed.contains(&format!("\"{group}\""))
    }

    fn address(&self, group: &str) -> std::net::SocketAddr {
        self.deployment.client_address("any", machine(group))
    }

    fn connect(&self, group: &str) -> Wire {
        Wire::connect(self.address(group)).unwrap()
    }

    /// Runs `raftmq admin` with the words of a line.
    fn admin(&self, line: &str) -> Answer {
        self.deployment.ask_admin(&Vec::from_iter(line.split(' ')))
    }

    /// Like `admin`, but asserts success and returns all output.
    fn order(&self, line: &str) -> String {
        let answer = self.admin(line);
        assert!(answer.success(), "{line}: {answer:?}");
        answer.printed + &answer.problem
    }

    /// Like `admin`, but asserts failure and returns all output.
    fn fail(&self, line: &str) -> String {
        let answer = self.admin(line);
        assert!(!answer.success(), "{line}: {answer:?}");
        answer.printed + &answer.problem
    }

    fn has_user(&self, group: &str, user: &str) -> bool {
        self.order(&format!("listUser -b {}", self.address(group))).contains(user)
    }

    /// A topic's settings in a group.
    fn topic(&self, group: &str, topic: &str) -> Option<Value> {
        let (code, header) = (request::GET_TOPIC_CONFIG, json!({"topic": topic}));
        let answer = self.connect(group).call_as(accounts::ROOT, code, header, b"");
        serde_json::from_slice(&answer.unwrap().succeeded().ok()?.body).ok()
    }
}

/// Sends one message, and returns the response code.
fn send(wire: &mut Wire, topic: &str, queue: i32) -> i32 {
    wire.request_send(topic, queue, b"body").unwrap();
    wire.receive().unwrap().code
}

/// The header of a request about the offset of the consumer group `billing`.
fn of_billing(topic: &str, queue: i32) -> Value {
    json!({"consumerGroup": "billing", "topic": topic, "queueId": queue.to_string()})
}

fn commit(wire: &mut Wire, topic: &str, queue: i32, offset: i64) {
    let mut header = of_billing(topic, queue);
    header["commitOffset"] = json!(offset.to_string());
    wire.call(request::UPDATE_CONSUMER_OFFSET, header, b"").unwrap().succeeded().unwrap();
}
