//! Exactly-once guarantees while a leader's node is killed every ten seconds: no message is lost, early, late,
//! duplicated, or delivered contrary to the result that its producer got.
//!
//! Three nodes with three groups run under constant load. The result is a table with a row for each kind of message. CI
//! kills twice; `RAFTMQ_KILLS=30 RAFTMQ_MESSAGES=10000` runs for five minutes.

mod consumer;
mod copies;
mod timers;
mod transactions;
mod verdict;

use std::net::SocketAddr;
use std::thread::JoinHandle;
use std::time::Duration;

use crate::support::nodes::{GROUPS, Nodes};
use crate::support::plan::{PRODUCERS, Plan};
use crate::support::{admin, official, poll};
use consumer::Consumer;
use raftmq_base::clock::now_ms;
use raftmq_client::{Client, ClientOptions};
use transactions::Transactions;
use verdict::{Election, Elections, Promises, Row};

const QUEUES: i32 = 2;
/// Number of messages of each kind in CI.
const MESSAGES: usize = 900;
/// Downtime between a node's kill and its restart.
const DOWN: Duration = Duration::from_secs(3);
const LIMIT: Duration = Duration::from_secs(90);
const SETTINGS: &str =
    "transactionTimeOut=1000\ntransactionCheckInterval=500\ntransactionCheckMax=100000\n";

/// Kills the node that leads a group, and starts it again. Returns how long groups had no leader.
fn strike(nodes: &mut Nodes, plan: Plan, kill: usize) -> Vec<Election> {
    poll::until_time(plan.time_of_kill(kill));
    let wanted = GROUPS[kill % GROUPS.len()];
    let node = poll::until("a leader to kill", LIMIT, || nodes.leader(wanted));
    let mut leaderless = GROUPS.to_vec();
    leaderless.retain(|group| nodes.leader(group) == Some(node));
    let from_ms = now_ms();
    nodes.process_mut(node).kill();
    let mut elections = Vec::new();
    poll::until("others lead", LIMIT, || {
        leaderless.retain(|group| {
            let is_over = nodes.leader(group).is_some_and(|leader| leader != node);
            if is_over {
                elections.push(Election { group, from_ms, to_ms: now_ms() });
            }
            !is_over
        });
        leaderless.is_empty().then_some(())
    });
    poll::until_time(plan.time_of_kill(kill) + DOWN);
    nodes.restart(node);
    elections
}

/// Transactions that are open in all groups.
fn open_transactions(nodes: &Nodes) -> usize {
    let open = |leader: String| {
        let status = admin::run(&["brokerStatus", "-b", &leader]);
        let line = status.printed.lines().find(|line| line.starts_with("transactionsOpen"));
        let value =
            line.and_then(|line| line.split(':').nth(1)).unwrap_or_else(|| panic!("{status:?}"));
        value.trim().parse::<usize>().unwrap()
    };
    nodes.leader_addresses().into_iter().map(open).sum()
}

#[test]
fn no_message_is_lost_early_late_or_duplicated_across_leader_kills() {
    let mut nodes = Nodes::start_with(SETTINGS);
    let queues = QUEUES.to_string();
    nodes.create_topic(transactions::TOPIC, &queues);
    nodes.create_topic(timers::TOPIC, &queues);
    nodes.create_topic_with(copies::TOPIC, &queues, &["-a", "+dedup=true"]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client = |name: &str| {
        let options = ClientOptions::new(&nodes.name_servers()).with_instance_name(name);
        runtime.block_on(Client::start(options)).unwrap()
    };
    let (producers, consumers) = (client("producers"), client("consumers"));
    let topics = [transactions::TOPIC, timers::TOPIC, copies::TOPIC];
    let consumer = runtime.block_on(Consumer::start(&consumers, &topics));

    let plan = Plan::start(MESSAGES);
    let mut transactions = runtime.block_on(async { Transactions::start(&producers) });
    let paying = runtime.spawn(async move {
        transactions.run(plan).await;
        transactions
    });
    let start = |send: fn(usize, Vec<SocketAddr>, i32, Plan) -> Promises| {
        let producers = (0..PRODUCERS).map(|producer| {
            let members = nodes.members(GROUPS[producer % GROUPS.len()]);
            std::thread::spawn(move || send(producer, members, QUEUES, plan))
        });
        producers.collect::<Vec<_>>()
    };
    let (timers, copies) = (start(timers::send), start(copies::send));
    let elections = (0..plan.kills).flat_map(|kill| strike(&mut nodes, plan, kill)).collect();
    let elections = Elections(elections);
    let transactions = runtime.block_on(paying).unwrap();
    poll::until("no transaction is open", LIMIT, || (open_transactions(&nodes) == 0).then_some(()));

    let together = |sent: Vec<JoinHandle<Promises>>| -> Promises {
        sent.into_iter().flat_map(|producer| producer.join().unwrap()).collect()
    };
    let promised = [
        ("transactions", transactions::TOPIC, transactions.promises()),
        ("timers", timers::TOPIC, together(timers)),
        ("deduplicated sends", copies::TOPIC, together(copies)),
    ];
    let is_all_there =
        || promised.iter().all(|(_, topic, promises)| consumer.has_all(topic, promises));
    // Messages still missing at the timeout are reported as lost in the table.
    poll::until_or_none(LIMIT, || is_all_there().then_some(()));
    let rows = promised.iter().map(|(kind, topic, promises)| {
        verdict::judge(kind, promises, &consumer.found(&nodes, topic, QUEUES), &elections)
    });
    let rows: Vec<Row> = rows.collect();
    official::say(Row::HEAD);
    rows.iter().for_each(|row| official::say(&row.to_string()));
    official::say(&format!("{} kills; groups without a leader: {elections}", plan.kills));
    let complaints: String = rows.iter().map(Row::complaint).collect();
    assert!(complaints.is_empty(), "\n{complaints}");
}
