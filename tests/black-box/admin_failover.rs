//! Read-only admin commands do not hang while a node is dead or paused, even if it led a group: each succeeds or
//! reports what is missing. Their duration does not grow with the number of unresponsive brokers.
//!
//! The test runs every reading command of `admin` on three nodes with three groups, while all nodes work and
//! again right after one was killed or paused. The limit for a command is its time before the fault plus a
//! constant, so a busy machine does not count as a hang. With `RAFTMQ_MQADMIN=1` the test also runs stock
//! mqadmin 5.5.1 and prints its times without judging them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::support::admin::{self, Answer};
use crate::support::nodes::{GROUPS, Nodes};
use crate::support::official::{self, say};
use crate::support::poll;
use crate::support::process::Process;
use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer,
    ProducerOptions, PushConsumer, ReceivedMessage,
};

const TOPIC: &str = "ReadTopic";
const PRODUCERS: &str = "ReadProducers";
/// Several consumers, so that a command that waits for an unresponsive broker once per consumer exceeds the limit.
const CONSUMERS: usize = 5;
const LIMIT: Duration = Duration::from_secs(60);
/// Extra time that counts as a hang: more than a command's 3 s timeout for an unresponsive broker, less than two of
/// RocketMQ's 5 s timeouts.
const HANGS: Duration = Duration::from_secs(8);
/// A command may take this many times as long as before the fault, because the machine is busier afterwards.
const SLOWER: u32 = 5;
/// How many commands each thread runs one after the other.
const EACH: usize = 8;
/// Limit for one command of mqadmin, which waits for every silent broker in turn.
const MQADMIN_LIMIT: Duration = Duration::from_secs(600);

/// One command's times, in the order of the runs.
struct Row {
    words: Vec<String>,
    took: Vec<Duration>,
}

struct Clients {
    producer: Producer,
    consumers: Vec<PushConsumer>,
    // Kept alive: a client ends when its last clone is dropped.
    _clients: Vec<Client>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_admin_command_hangs_while_a_node_is_dead_or_paused() {
    let mut nodes = Nodes::start_with("");
    let name_servers = nodes.name_servers();
    nodes.create_topic(TOPIC, "2");
    let clients = clients(&nodes).await;
    let id = clients.producer.send(&Message::new(TOPIC, "found").with_key("key")).await;
    let id = id.unwrap().message_id;
    await_groups(&nodes);
    let mut mqadmin = mqadmin(&nodes);
    let victim = nodes.leader_addresses()[0].clone();
    let commands = commands(&name_servers, &victim, &id);
    let mut ours: Vec<Row> =
        commands.into_iter().map(|words| Row { words, took: vec![] }).collect();
    let mut theirs: Vec<Row> = mqadmin.iter().flat_map(|_| copy(&ours)).collect();

    run(&name_servers, &mut ours, |_| {});
    run_mqadmin(mqadmin.as_mut(), &mut theirs);
    nodes.process_mut(0).kill();
    run(&name_servers, &mut ours, not_hanging);
    run_mqadmin(mqadmin.as_mut(), &mut theirs);
    nodes.restart(0);
    nodes.await_spread();
    nodes.process_mut(0).pause();
    run(&name_servers, &mut ours, not_hanging);
    run_mqadmin(mqadmin.as_mut(), &mut theirs);
    nodes.process_mut(0).resume();

    print("admin", &ours);
    print("mqadmin 5.5.1", &theirs);
    for consumer in clients.consumers {
        consumer.shutdown().await;
    }
}

/// Starts a producer, and consumers that each have their own group.
async fn clients(nodes: &Nodes) -> Clients {
    let start = |name: String| async {
        let options = ClientOptions::new(&nodes.name_servers()).with_instance_name(name);
        Client::start(options).await.unwrap()
    };
    let mut all = vec![start("producer".to_owned()).await];
    let producer = Producer::start(&all[0], ProducerOptions::new(PRODUCERS)).unwrap();
    let mut consumers = Vec::new();
    for number in 0..CONSUMERS {
        let client = start(format!("consumer{number}")).await;
        let mut options = ConsumerOptions::new(group(number)).subscribe(TOPIC, "*");
        options.consume_from = ConsumeFrom::First;
        let listener = |_: Arc<[ReceivedMessage]>| async { ConsumeResult::Success };
        consumers.push(PushConsumer::start(&client, options, listener).await.unwrap());
        all.push(client);
    }
    Clients { producer, consumers, _clients: all }
}

fn group(number: usize) -> String {
    format!("ReadGroup{number}")
}

/// Waits until every consumer group is known and has a member.
fn await_groups(nodes: &Nodes) {
    for number in 0..CONSUMERS {
        poll::until("a group has a member", LIMIT, || {
            let members = ["consumerConnection".to_owned(), "-g".to_owned(), group(number)];
            ours(&nodes.name_servers(), &members).is_ok().then_some(())
        });
    }
}

/// The commands that only read. `victim` is a broker of the node that is killed or paused.
fn commands(name_servers: &str, victim: &str, id: &str) -> Vec<Vec<String>> {
    let lines = format!(
        "topicRoute -t {TOPIC}\n\
         topicStatus -t {TOPIC}\n\
         consumerProgress -g ReadGroup0\n\
         clusterList\n\
         clusterList -m\n\
         topicList\n\
         topicList -c\n\
         topicRoute -l -t {TOPIC}\n\
         topicClusterList -t {TOPIC}\n\
         statsAll\n\
         consumerProgress\n\
         consumerConnection -g ReadGroup0\n\
         consumerStatus -g ReadGroup0\n\
         producerConnection -g {PRODUCERS} -t {TOPIC}\n\
         brokerConsumeStats -b {victim}\n\
         brokerStatus -b {victim}\n\
         brokerStatus -c RaftCluster\n\
         getBrokerConfig -b {victim}\n\
         getBrokerConfig -c RaftCluster\n\
         haStatus -b {victim}\n\
         haStatus -c RaftCluster\n\
         getNamesrvConfig\n\
         getControllerMetaData -a {name_servers}\n\
         getSyncStateSet -c RaftCluster -a {name_servers}\n\
         getBrokerEpoch -c RaftCluster\n\
         getConsumerConfig -g ReadGroup0\n\
         producer -b {victim}\n\
         queryCq -t {TOPIC} -q 0 -i 0 -b {victim}\n\
         updateOrderConf -t {TOPIC} -m get\n\
         allocateMQ -t {TOPIC} -i one,two\n\
         consumeMessage -t {TOPIC}\n\
         queryMsgById -t {TOPIC} -i {id}\n\
         queryMsgByUniqueKey -t {TOPIC} -i {id}\n\
         queryMsgByKey -t {TOPIC} -k key\n\
         queryMsgByOffset -t {TOPIC} -b {group} -i 0 -o 0\n\
         printMsg -t {TOPIC}\n\
         printMsgByQueue -t {TOPIC} -a {group} -i 0 -p true\n\
         raftStatus\n\
         doctor",
        group = GROUPS[0],
    );
    lines.lines().map(|line| line.split_whitespace().map(str::to_owned).collect()).collect()
}

/// Runs a command of `raftmq admin`. The error says what is missing.
fn ours(name_servers: &str, words: &[String]) -> Result<String, String> {
    let Answer { code, printed, problem } = admin::run_at(name_servers, None, words);
    if code == 0 { Ok(printed) } else { Err(problem) }
}

/// Runs the commands in several threads, because they mostly wait.
fn run(name_servers: &str, rows: &mut [Row], check: fn(&Row)) {
    std::thread::scope(|scope| {
        for part in rows.chunks_mut(EACH) {
            scope.spawn(|| part.iter_mut().for_each(|row| run_one(name_servers, row, check)));
        }
    });
}

/// Runs one command, which must print an answer or an error.
fn run_one(name_servers: &str, row: &mut Row, check: fn(&Row)) {
    let started = Instant::now();
    let answer = ours(name_servers, &row.words);
    row.took.push(started.elapsed());
    let said = answer.unwrap_or_else(|problem| problem);
    assert!(!said.trim().is_empty(), "{:?} says nothing", row.words);
    check(row);
}

fn not_hanging(row: &Row) {
    let (before, took) = (row.took[0], *row.took.last().unwrap());
    let bound = HANGS + before * SLOWER;
    assert!(took < bound, "{:?} took {took:?}, {before:?} before the strike", row.words);
}

fn mqadmin(nodes: &Nodes) -> Option<Process> {
    if std::env::var("RAFTMQ_MQADMIN").is_err() {
        return None;
    }
    let home = official::prepared_java();
    Some(official::mqadmin(&home, nodes.directory(), &nodes.name_servers(), None))
}

/// The rows of those commands that mqadmin has too.
fn copy(rows: &[Row]) -> Vec<Row> {
    let own = |row: &&Row| !["raftStatus", "doctor"].contains(&row.words[0].as_str());
    rows.iter().filter(own).map(|row| Row { words: row.words.clone(), took: vec![] }).collect()
}

fn run_mqadmin(process: Option<&mut Process>, rows: &mut [Row]) {
    let Some(process) = process else { return };
    for row in rows {
        let started = Instant::now();
        process.say(&row.words.join("\t"));
        process.await_line("END", MQADMIN_LIMIT);
        row.took.push(started.elapsed());
    }
}

fn print(tool: &str, rows: &[Row]) {
    if rows.is_empty() {
        return;
    }
    say(&format!("| {tool}, ms | before | node killed | node paused |\n|---|---|---|---|"));
    for row in rows {
        let took = row.took.iter().map(|took| took.as_millis().to_string());
        say(&format!("| {} | {} |", row.words.join(" "), took.collect::<Vec<_>>().join(" | ")));
    }
    let longest = rows.iter().flat_map(|row| &row.took[1..]).max();
    say(&format!("{tool}: the longest took {longest:?}"));
}
