//! Transactions while their leaders are killed: a committed message is delivered once, a rolled back one never,
//! and no transaction stays open.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::wire::Record;
use raftmq_client::{
    Client, ClientOptions, Message, ProducerOptions, TransactionProducer, TransactionState,
};

const TOPIC: &str = "Payments";
const QUEUES: i32 = 2;
const STRIKES: usize = 3;
/// Transactions that run at the same time.
const AT_ONCE: usize = 8;
/// Transactions that end between two faults.
const ENDED_EACH: usize = 200;
const LIMIT: Duration = Duration::from_secs(90);
const SETTINGS: &str =
    "transactionTimeOut=1000\ntransactionCheckInterval=500\ntransactionCheckMax=100000";

/// The application's database: payment and outcome of each local transaction, by message id.
type Ledger = Arc<Mutex<BTreeMap<String, (String, TransactionState)>>>;

/// Sends transactions until it is stopped. Every second one leaves its outcome to the broker's check.
async fn pay(who: usize, producer: TransactionProducer, ledger: Ledger, stop: Arc<AtomicBool>) {
    for n in 0.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let state = [TransactionState::Commit, TransactionState::Rollback][n / 2 % 2];
        let payment = format!("{who}-{n}");
        let message = Message::new(TOPIC, payment.clone());
        let execute = async |id: String| {
            ledger.lock().unwrap().insert(id, (payment, state));
            if n % 2 == 0 { state } else { TransactionState::Unknown }
        };
        // If the send fails, no local transaction has run.
        let _ = producer.send(&message, |sent| execute(sent.message_id)).await;
    }
}

fn stored(cluster: &Cluster, member: usize) -> Vec<Record> {
    let mut wire = cluster.connect(member);
    (0..QUEUES).flat_map(|queue| wire.pull_all(TOPIC, queue, 0).unwrap()).collect()
}

fn open(cluster: &Cluster, member: usize) -> usize {
    let address = cluster.address(member).to_string();
    let status = cluster.admin(&["brokerStatus", "-b", &address]);
    let line = status.lines().find(|line| line.starts_with("transactionsOpen")).unwrap();
    line.split(':').nth(1).unwrap().trim().parse().unwrap()
}

#[test]
fn an_operator_can_resume_checks_of_an_abandoned_transaction_once() {
    // The producer has one interval to answer the only check.
    let cluster = Cluster::start_with(
        "transactionTimeOut=100\ntransactionCheckInterval=5000\ntransactionCheckMax=1",
    );
    let (leader, _) = cluster.await_leader(None);
    cluster.connect(leader).create_topic(TOPIC, QUEUES).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let is_known = Arc::new(AtomicBool::new(false));
    let asked = Arc::clone(&is_known);
    let (_producer, id) =
        runtime.block_on(async {
            let client = Client::start(ClientOptions::new(&cluster.name_servers())).await.unwrap();
            let check = move |_| {
                let is_known = asked.load(Ordering::Relaxed);
                async move {
                    if is_known { TransactionState::Commit } else { TransactionState::Unknown }
                }
            };
            let options = ProducerOptions::new("payers");
            let producer = TransactionProducer::start(&client, options, check).unwrap();
            let message = Message::new(TOPIC, "paid");
            let result = loop {
                match producer.send(&message, async |_| TransactionState::Unknown).await {
                    Ok(result) => break result,
                    // A new group refuses transactions until it has raised its feature level, which needs all
                    // members.
                    Err(error) => assert!(error.to_string().contains("feature level"), "{error}"),
                }
            };
            assert!(!result.is_ended);
            (producer, result.sent.message_id)
        });
    poll::until("it is given up", LIMIT, || (open(&cluster, leader) == 0).then_some(()));
    assert!(stored(&cluster, leader).is_empty());
    is_known.store(true, Ordering::Relaxed);
    let resume = ["resumeCheckHalfMessage", "-i", &id];
    // The name server learns of the topic a moment later.
    poll::until("it is resumed", LIMIT, || cluster.ask_admin(&resume).success().then_some(()));
    poll::until("it is committed", LIMIT, || (stored(&cluster, leader).len() == 1).then_some(()));
    let again = cluster.ask_admin(&resume);
    assert!(!again.success() && again.problem.contains("resumed before"), "{again:?}");
}

#[test]
fn only_committed_transactions_are_stored_exactly_once_across_failovers() {
    let mut cluster = Cluster::start_with(SETTINGS);
    let (mut leader, _) = cluster.await_leader(None);
    cluster.connect(leader).create_topic(TOPIC, QUEUES).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (ledger, stop) = (Ledger::default(), Arc::new(AtomicBool::new(false)));
    let looked_up = Arc::clone(&ledger);
    let producer = runtime.block_on(async {
        let client = Client::start(ClientOptions::new(&cluster.name_servers())).await.unwrap();
        let check = move |message: raftmq_client::ReceivedMessage| {
            // A transaction that is not in the database was never executed.
            let known = looked_up.lock().unwrap().get(&message.message_id()).cloned();
            async move { known.map_or(TransactionState::Rollback, |(_, state)| state) }
        };
        TransactionProducer::start(&client, ProducerOptions::new("payers"), check).unwrap()
    });
    let running: Vec<_> = (0..AT_ONCE)
        .map(|who| pay(who, producer.clone(), Arc::clone(&ledger), Arc::clone(&stop)))
        .map(|paying| runtime.spawn(paying))
        .collect();
    for _ in 0..STRIKES {
        let wanted = ledger.lock().unwrap().len() + ENDED_EACH;
        poll::until("transactions go on", LIMIT, || {
            (ledger.lock().unwrap().len() >= wanted).then_some(())
        });
        cluster.kill(leader);
        let (next, _) = cluster.await_leader(Some(leader));
        cluster.restart(leader);
        leader = next;
    }
    stop.store(true, Ordering::Relaxed);
    runtime.block_on(async {
        for task in running {
            task.await.unwrap();
        }
    });
    poll::until("all have ended", LIMIT, || (open(&cluster, leader) == 0).then_some(()));

    let ledger = ledger.lock().unwrap();
    let mut times: BTreeMap<String, usize> = BTreeMap::new();
    for record in stored(&cluster, leader) {
        *times.entry(String::from_utf8(record.body).unwrap()).or_default() += 1;
    }
    let committed = ledger.values().filter(|(_, state)| *state == TransactionState::Commit);
    let expected: BTreeMap<String, usize> =
        committed.map(|(payment, _)| (payment.clone(), 1)).collect();
    assert!(expected.len() >= STRIKES * ENDED_EACH / 4, "only {} were committed", expected.len());
    assert_eq!(times, expected);
    cluster.await_equal_logs(LIMIT);
}
