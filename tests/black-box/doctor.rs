//! `raftmq admin doctor` on real clusters: a healthy one, and those with a fault whose cause it has to name.

use std::time::Duration;

use serde_json::json;

use crate::support::certificates::{self, Authority};
use crate::support::cluster::{Cluster, built};
use crate::support::{accounts, admin, poll};

const LIMIT: Duration = Duration::from_secs(60);
/// Without this setting, `doctor` reports that the ports are exposed.
const LOOPBACK: &str = "bindAddress=127.0.0.1";
const UPDATE_CONSUMER_OFFSET: i32 = 15;
const LOCK_BATCH_MQ: i32 = 41;

fn doctor(cluster: &Cluster, more: &[&str]) -> (i32, String) {
    let answer = cluster.ask_admin(&[&["doctor"], more].concat());
    (answer.code, answer.printed)
}

/// Runs `doctor` until it ends with this code and prints what is expected. Members that are still connecting
/// give other findings.
fn comes_to(cluster: &Cluster, code: i32, is_said: impl Fn(&str) -> bool) -> String {
    let mut last = String::new();
    let found = poll::until_or_none(LIMIT, || {
        let (exited, said) = doctor(cluster, &[]);
        last = format!("exit code {exited}: {said}");
        (exited == code && is_said(&said)).then_some(said)
    });
    found.unwrap_or_else(|| panic!("it does not come to exit code {code}, but to {last}"))
}

#[test]
fn doctor_reports_healthy_then_degraded_then_no_quorum_as_members_die() {
    let mut cluster = Cluster::start_with(LOOPBACK);
    // A new group has no findings at all: there is no earlier version to which it could go back.
    let said = comes_to(&cluster, 0, |said| said.lines().count() == 2);
    assert_eq!(
        said,
        "1 more voter may fail\n1 name server, 1 group, 3 of 3 brokers answered, 0 findings\n"
    );

    let (leader, _) = cluster.await_leader(None);
    let status = cluster.ask_admin(&["status"]);
    assert_eq!(status.code, 0, "{status:?}");
    assert!(status.printed.starts_with("All is well."), "{}", status.printed);
    let row = status.printed.lines().last().unwrap().split_whitespace().collect::<Vec<_>>();
    assert_eq!(row[..5], ["RaftNode00", &format!("n{leader}"), "3", "of", "3"]);
    cluster.kill(leader);
    cluster.await_leader(Some(leader));
    let missing = format!("RaftNode00 n{leader}: does not answer: 2 of 3 members are left");
    let said = comes_to(&cluster, 1, |said| said.contains(&missing));
    assert!(said.contains("start it"), "{said}");
    let status = cluster.ask_admin(&["status", "-o", "json"]);
    let json: serde_json::Value = serde_json::from_str(&status.printed).unwrap();
    assert_eq!((status.code, &json["well"]), (1, &false.into()), "{json}");
    assert_eq!(json["groups"][0]["membersAnswered"], 2, "{json}");

    cluster.kill((leader + 1) % 3);
    comes_to(&cluster, 2, |said| said.contains("a majority is missing: sends are refused"));
    let (code, json) = doctor(&cluster, &["-o", "json"]);
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!((code, json["findings"][0]["severity"].as_str()), (2, Some("error")), "{json}");
}

#[test]
fn doctor_reports_config_differences_between_members() {
    let mut cluster = Cluster::start_with(LOOPBACK);
    let (leader, _) = cluster.await_leader(None);
    let follower = (leader + 1) % 3;
    cluster.kill(follower);
    let file = cluster.directory().join(format!("broker-n{follower}.conf"));
    let mut text = std::fs::read_to_string(&file).unwrap();
    text.push_str("\nfileReservedTime=48\n");
    std::fs::write(&file, text).unwrap();
    cluster.restart(follower);
    let told = format!("fileReservedTime=48 on n{follower}");
    // No other finding: two lines for this one, plus the summary line.
    comes_to(&cluster, 1, |said| said.contains(&told) && said.lines().count() == 4);
}

/// Locks queue 0 of a topic like an orderly consumer that is stuck on its first message.
pub fn hold_queue(cluster: &Cluster, group: &str, topic: &str) {
    cluster.admin(&["updateSubGroup", "-c", "RaftCluster", "-g", group]);
    let mut wire = cluster.connect(cluster.await_leader(None).0);
    let first =
        json!({"consumerGroup": group, "topic": topic, "queueId": "0", "commitOffset": "0"});
    wire.call(UPDATE_CONSUMER_OFFSET, first, &[]).unwrap().succeeded().unwrap();
    let queue = json!({"brokerName": "RaftNode00", "queueId": 0, "topic": topic});
    let lock = json!({"consumerGroup": group, "clientId": "holder", "mqSet": [queue]});
    wire.call(LOCK_BATCH_MQ, json!({}), lock.to_string().as_bytes()).unwrap().succeeded().unwrap();
}

#[test]
fn doctor_reports_a_stuck_ordered_queue_and_its_blocking_message() {
    let cluster = Cluster::start_with("stuckQueueAfterMs=300");
    cluster.admin(&["updateTopic", "-c", "RaftCluster", "-t", "Orders", "-r", "1", "-w", "1"]);
    cluster.admin(&["sendMessage", "-t", "Orders", "-p", "poison"]);
    hold_queue(&cluster, "ledger", "Orders");
    let stuck = "ledger has not got past the message at offset 0 of Orders, queue 0";
    let said = comes_to(&cluster, 1, |said| said.contains(stuck));
    let command = said.split("raftmq admin ").nth(1).unwrap().split(',').next().unwrap();
    assert!(cluster.admin(&Vec::from_iter(command.split(' '))).contains("poison"), "{said}");
    assert!(doctor(&cluster, &["--language", "zh"]).1.contains("消费组 ledger 在 Orders 队列 0"));
    cluster.admin(&["skipAccumulatedMessage", "-g", "ledger", "-t", "Orders"]);
    comes_to(&cluster, 0, |said| !said.contains("ledger"));
}

#[test]
fn doctor_distinguishes_authentication_failures_from_broker_outages() {
    let mut cluster = Cluster::start_with(accounts::SETTINGS);
    accounts::create_user(("nobody", "secret"), |words| cluster.ask_admin(words));
    // Remove the whitelist that lets other tests find the leader without a signature.
    let file = cluster.directory().join("namesrv.conf");
    let guarded =
        std::fs::read_to_string(&file).unwrap().replace("authenticationWhitelist=106", "");
    std::fs::write(&file, guarded).unwrap();
    let (leader, _) = cluster.await_leader(None);
    cluster.replace_name_server(built());
    comes_to(&cluster, 0, |said| said.contains("3 of 3 brokers answered"));
    let unsigned = admin::run(&["doctor", "-n", &cluster.name_servers()]).printed;
    assert!(unsigned.contains("runs, but refuses this user"), "{unsigned}");

    let [one, other] = [1, 2].map(|step| (leader + step) % 3);
    cluster.process_mut(one).pause();
    comes_to(&cluster, 1, |said| said.contains("its process is frozen"));

    // Start one member on another member's directory.
    cluster.kill(one);
    cluster.kill(other);
    let [own, wrong] = [one, other]
        .map(|member| cluster.directory().join(format!("store-n{member}/dledger-n{member}")));
    std::fs::remove_dir_all(&own).unwrap();
    std::fs::rename(wrong, own).unwrap();
    cluster.spawn_as(one, built());
    assert_eq!(poll::until("it ends", LIMIT, || cluster.process_mut(one).ended()).code(), Some(6));
    let cause = "exit code 6, because its directory is another member's";
    comes_to(&cluster, 2, |said| said.contains(cause) && said.contains("a majority is missing"));

    cluster.kill(leader);
    comes_to(&cluster, 2, |said| said.contains("runs, but has no broker that can check"));
    let said = admin::run_at(&cluster.name_servers(), Some(("members", "m-secret")), &["doctor"]);
    assert!(said.printed.contains("no member is left") && said.printed.contains(cause), "{said:?}");
    // The restarted member cannot confirm that its accounts are current.
    cluster.restart(leader);
    comes_to(&cluster, 2, |said| said.contains("a majority is missing: sends are refused"));
}

#[test]
fn doctor_reports_members_that_cannot_reach_each_other() {
    let mut cluster = Cluster::start_with(LOOPBACK);
    let follower = (cluster.await_leader(None).0 + 1) % 3;
    cluster.kill(follower);
    // Only this member requires peer certificates.
    let authority = Authority::new(cluster.directory(), "authority");
    let lines = certificates::lines("tls.peer", &authority.sign("member"), &authority);
    let file = cluster.directory().join(format!("broker-n{follower}.conf"));
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + &lines).unwrap();
    cluster.restart(follower);
    comes_to(&cluster, 1, |said| said.matches("run, but do not reach each other").count() == 2);
    let member = format!("n{follower}");
    let waited =
        cluster.ask_admin(&["waitUntilBack", "-g", "RaftNode00", "-m", &member, "--timeout", "0"]);
    assert!(waited.code == 1 && waited.problem.contains(&member), "{waited:?}");
}
