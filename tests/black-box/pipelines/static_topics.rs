//! Stock mqadmin moves logical queues while a Java client works, and a stock producer batches by itself.

use std::collections::BTreeSet;
use std::time::Instant;

use serde_json::json;

use super::*;
use crate::support::fleet::Fleet;
use crate::support::official;
use crate::support::process::Process;
use crate::support::steady_clients::{Figures, PATIENT};

const GET_MAX_OFFSET: i32 = 30;

#[test]
fn logical_queues_move_to_another_group_and_back_without_a_loss() {
    let fleet = Fleet::bootstrap(&["a", "b"], 1);
    let home = official::prepared_java();
    let mut mqadmin = official::mqadmin(&home, fleet.directory(), &fleet.name_servers(), None);
    let mut order = |line: &str| {
        mqadmin.say(&line.replace(' ', "\t"));
        mqadmin.await_line("END", LIMIT);
        assert!(!mqadmin.said("Exception"), "{}", mqadmin.tail());
    };
    order("updateStaticTopic -t Static -qn 4 -b a");
    let mut java = official::java(&home, "Steady", fleet.directory(), &fleet.name_servers());
    java.arg("Static")
        .env(PATIENT.0, PATIENT.1)
        .env("STEADY_ROUTE_MS", "3000")
        .env("STEADY_PLAIN", "true");
    let mut clients = Process::spawn("clients", java, &fleet.directory().join("clients.log"));
    clients.say("start");
    clients.await_line("DONE", LIMIT);
    for (group, queue) in [("b", 0), ("a", 4)] {
        order(&format!("remappingStaticTopic -t Static -b {group}"));
        let mut wire = Wire::connect(fleet.address(group, 0)).unwrap();
        let mut end = |queue: i32| {
            let physical = json!({"topic": "Static", "queueId": queue.to_string(), "lo": "false"});
            wire.call(GET_MAX_OFFSET, physical, b"").unwrap().number("offset")
        };
        poll::until("new physical queues get messages", LIMIT, || {
            (queue..queue + 4).all(|queue| end(queue) > 20).then_some(())
        });
    }
    clients.say("stop");
    let figures = Figures(clients.await_line("DONE", LIMIT));
    official::say(&format!("two moves of a static topic: {}", figures.0));
    assert_eq!((figures.of("failed"), figures.of("lost")), (0, 0), "{figures:?}");
}

#[test]
fn a_producer_with_auto_batch_gets_the_queue_and_offset_of_each_message() {
    const COUNT: usize = 5_000;
    let cluster = start("");
    let home = official::prepared_java();
    order(&cluster, "updateTopic -t Batched -r 2 -w 2 -a +queue.type=BatchCQ");
    let mut java = official::java(&home, "AutoBatch", cluster.directory(), &cluster.name_servers());
    java.args(["Batched", &COUNT.to_string()]);
    let (producer, end) = (
        Process::spawn("producer", java, &cluster.directory().join("producer.log")),
        Instant::now() + LIMIT,
    );
    let told = BTreeSet::from_iter(
        std::iter::from_fn(|| producer.next_line(end)).filter(|line| line.starts_with("SENT")),
    );
    let mut wire = leader(&cluster);
    let records =
        Vec::from_iter((0..2).flat_map(|queue| wire.pull_all("Batched", queue, 0).unwrap()));
    let stored = records.iter().map(|it| {
        format!("SENT {} {} {}", String::from_utf8_lossy(&it.body), it.queue_id, it.queue_offset)
    });
    assert_eq!(told.len(), COUNT, "{}", producer.tail());
    assert!(told.is_subset(&stored.collect()));
    assert_eq!(records.len(), COUNT);
}
