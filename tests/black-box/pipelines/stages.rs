//! Official clients copy numbers from topic to topic, while they are killed and frozen and leaders die.
//!
//! Each consumer sends an input's body twice: as an exactly-once output to one topic, and as an ordinary message to
//! that topic's name plus `Plain`. It then fails one in fifty first attempts. `RAFTMQ_MESSAGES=100000` makes a long
//! run.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::Command;

use super::database::Database;
use super::*;
use crate::support::cluster::GRPC_PORT;
use crate::support::official;
use crate::support::process::Process;
use crate::support::wire::SUCCESS;

const MESSAGES: usize = 2_000;
const QUEUES: i32 = 4;
const TOPICS: [&str; 3] = ["Numbers", "Middle", "End"];
const GROUPS: [&str; 2] = ["first", "second"];
const ACCOUNTS: usize = 1_000;
/// Extra time allowed per message in a long run.
const TIME_OF_MESSAGE: Duration = Duration::from_millis(10);
const SENDS_AT_ONCE: usize = 200;

struct Pipeline<'a> {
    cluster: Cluster,
    /// The client of each stage.
    kinds: &'a [&'a str],
    /// Two consumer processes per stage.
    consumers: Vec<[Process; 2]>,
    sent: usize,
}

/// Returns the command that runs a client, or `None` if its language runtime is missing.
fn command(cluster: &Cluster, kind: &str) -> Command {
    let (directory, name_servers) = (cluster.directory(), cluster.name_servers());
    let mut command;
    match kind {
        "go" => {
            command = Command::new(official::prepared("go", &["go"]).join("suite"));
            command.arg(name_servers).env("HOME", directory);
        }
        "grpc" => {
            let home = official::prepared("v5-java", &["java", "mvn"]);
            let endpoints =
                Vec::from_iter(cluster.grpc_addresses().iter().map(ToString::to_string));
            command = official::jvm();
            command.arg(format!("-Duser.home={}", directory.display()));
            command.args(["-Xmx256m", "-cp", &format!("{0}/suite.jar:{0}/lib/*", home.display())]);
            command.args(["org.raftmq.official.V5Stage", &endpoints.join(";")]);
        }
        _ => {
            command = official::java(&official::prepared_java(), "Stage", directory, &name_servers);
            command.arg(kind);
        }
    }
    command
}

impl Pipeline<'_> {
    fn start<'a>(kinds: &'a [&'a str]) -> Pipeline<'a> {
        // A frozen consumer loses its queues with its connection. Go's heartbeats are 30 s apart.
        let idle_s = if kinds.contains(&"go") { 35 } else { 10 };
        let levels = ["1s"; 18].join(" ");
        let cluster = start(&format!(
            "grpcServerPort={GRPC_PORT}\nmessageDelayLevel={levels}\nserverChannelMaxIdleTimeSeconds={idle_s}\n"
        ));
        for topic in TOPICS.iter().flat_map(|topic| [topic.to_string(), format!("{topic}Plain")]) {
            order(&cluster, &format!("updateTopic -t {topic} -r {QUEUES} -w {QUEUES}"));
        }
        for ((kind, group), from) in kinds.iter().zip(GROUPS).zip(TOPICS) {
            order(
                &cluster,
                &format!("updateSubGroup -g {group} -r 1000 --attributes +exactly.once=true"),
            );
            if *kind == "pop" {
                order(&cluster, &format!("setConsumeMode -g {group} -t {from} -m POP -q 0"));
            }
        }
        let mut pipeline = Pipeline { cluster, kinds, consumers: Vec::new(), sent: 0 };
        for stage in 0..kinds.len() {
            pipeline.consumers.push([pipeline.consumer(stage), pipeline.consumer(stage)]);
        }
        pipeline
    }

    fn consumer(&self, stage: usize) -> Process {
        let mut command = command(&self.cluster, self.kinds[stage]);
        command.args([GROUPS[stage], TOPICS[stage], TOPICS[stage + 1]]);
        let consumer = Process::spawn(
            GROUPS[stage],
            command,
            &self.cluster.directory().join(format!("stage{stage}.log")),
        );
        consumer.await_line("STARTED", LIMIT);
        consumer
    }

    /// Sends more numbers, and returns when the last stage has begun with them.
    fn feed(&mut self, count: usize) {
        let (mut wire, last) =
            (leader(&self.cluster), format!("{}Plain", TOPICS[self.kinds.len()]));
        let stored = |wire: &mut Wire| {
            (0..QUEUES).map(|queue| wire.max_offset(&last, queue).unwrap()).sum::<i64>()
        };
        let before = stored(&mut wire);
        for numbers in Vec::from_iter(self.sent..self.sent + count).chunks(SENDS_AT_ONCE) {
            for number in numbers {
                let (id, account) = (format!("{number:032X}"), (number % ACCOUNTS).to_string());
                let (queue, body) = (*number as i32 % QUEUES, number.to_string());
                wire.request_send_with(
                    TOPICS[0],
                    queue,
                    &[("UNIQ_KEY", &id), ("KEYS", &account)],
                    body.as_bytes(),
                )
                .unwrap();
            }
            numbers.iter().for_each(|_| assert_eq!(wire.receive().unwrap().code, SUCCESS));
        }
        self.sent += count;
        poll::until("numbers arrive", LIMIT, || (stored(&mut wire) > before).then_some(()));
    }

    fn numbers(&self, topic: &str) -> Vec<usize> {
        let bodies = bodies(&mut leader(&self.cluster), topic, QUEUES);
        let mut numbers = Vec::from_iter(bodies.iter().map(|body| body.parse::<usize>().unwrap()));
        numbers.sort_unstable();
        numbers
    }

    fn await_all(&self) {
        let (last, mut wire) =
            (format!("{}Plain", TOPICS[self.kinds.len()]), leader(&self.cluster));
        let (mut next, mut arrived) = ([0; QUEUES as usize], BTreeSet::new());
        poll::until("all numbers arrive", LIMIT + TIME_OF_MESSAGE * self.sent as u32, || {
            for (queue, next) in (0..).zip(&mut next) {
                let records = wire.pull_all(&last, queue, *next).unwrap();
                *next += records.len() as i64;
                arrived.extend(records.into_iter().map(|record| record.body));
            }
            (arrived.len() == self.sent).then_some(())
        });
    }

    /// Returns the numbers that were sent.
    fn run_with_faults(&mut self) -> Range<usize> {
        let messages =
            std::env::var("RAFTMQ_MESSAGES").map_or(MESSAGES, |count| count.parse().unwrap());
        self.feed(messages / 4);
        self.consumers.iter_mut().for_each(|pair| pair[0].kill());
        for stage in 0..self.kinds.len() {
            self.consumers[stage][0] = self.consumer(stage);
        }
        self.feed(messages / 4);
        self.consumers.iter_mut().for_each(|pair| pair[1].pause());
        self.feed(messages / 4);
        self.await_all();
        self.consumers.iter_mut().for_each(|pair| pair[1].resume());
        for _ in 0..2 {
            self.feed(messages / 8);
            fail_over(&mut self.cluster);
        }
        self.await_all();
        for (stage, kind) in self.kinds.iter().enumerate() {
            await_no_lag(&self.cluster, GROUPS[stage], TOPICS[stage]);
            let copies = self.numbers(&format!("{}Plain", TOPICS[stage + 1])).len() - self.sent;
            official::say(&format!(
                "{kind}: {copies} copies of {} numbers without the property",
                self.sent
            ));
            assert!(copies > 0);
        }
        0..self.sent
    }
}

fn each_number_arrives_once(kinds: &[&str]) {
    let mut pipeline = Pipeline::start(kinds);
    let sent = pipeline.run_with_faults();
    for topic in &TOPICS[1..] {
        let numbers = pipeline.numbers(topic);
        assert!(
            numbers.iter().copied().eq(sent.clone()),
            "{topic} has {} numbers for {sent:?}",
            numbers.len()
        );
    }
}

#[test]
fn java_push_and_grpc_pipeline_stages_deliver_exactly_once() {
    each_number_arrives_once(&["push", "grpc"]);
}

#[test]
fn java_lite_pull_and_pop_pipeline_stages_deliver_exactly_once() {
    each_number_arrives_once(&["lite", "pop"]);
}

#[test]
fn go_push_pipeline_stages_deliver_exactly_once() {
    each_number_arrives_once(&["go", "go"]);
}

#[test]
fn a_pipeline_into_postgresql_keeps_exact_balances_under_faults() {
    let database = Database::start();
    let kinds = [&*database.url()];
    let mut pipeline = Pipeline::start(&kinds);
    let sent = pipeline.run_with_faults();
    let balance = |account| sent.clone().skip(account).step_by(ACCOUNTS).sum::<usize>().to_string();
    let expected = Vec::from_iter((0..ACCOUNTS).map(balance)).join("\n");
    assert_eq!(database.query("SELECT cents FROM balances ORDER BY account::int"), Some(expected));
}
