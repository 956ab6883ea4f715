//! Three processes of a group consume in order with the official client. One of them and the node that leads
//! the group of its queues are killed at the same moment. Its queues pass to the other consumers: no message is
//! lost or skipped, and each queue keeps its order.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::support::nodes::{GROUPS, Nodes};
use crate::support::official;
use crate::support::poll;
use crate::support::process::Process;

const TOPIC: &str = "InOrder";
const QUEUES_EACH: usize = 3;
const CONSUMERS: usize = 3;
const START_LIMIT: Duration = Duration::from_secs(180);
/// The holder of a lock and the leader died together. The lock is free at most 33 s after its last grant, and
/// clients ask every 20 s.
const TAKEOVER_LIMIT: Duration = Duration::from_secs(180);

/// One delivery of a message to a consumer.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Delivery {
    time_ms: u64,
    consumer: usize,
    queue: String,
    number: u64,
}

#[test]
fn consumption_stays_ordered_when_a_consumer_and_the_leader_are_killed_together() {
    let home = official::prepared_java();
    let mut nodes = Nodes::start_with("");
    nodes.create_topic(TOPIC, &QUEUES_EACH.to_string());
    let start = |name: &str, queues: usize| {
        let directory = nodes.directory().join(name);
        std::fs::create_dir(&directory).unwrap();
        let mut command = official::java(&home, "InOrderMember", &directory, &nodes.name_servers());
        command.args([TOPIC, &queues.to_string()]);
        Process::spawn(name, command, &directory.join("member.log"))
    };
    let mut consumers: Vec<Process> =
        (0..CONSUMERS).map(|number| start(&format!("consumer {number}"), 0)).collect();
    for consumer in &consumers {
        consumer.await_line("STARTED", START_LIMIT);
    }
    let mut producer = start("producer", QUEUES_EACH * GROUPS.len());

    let doomed = poll::until("every consumer has the queues of one group", START_LIMIT, || {
        let holders = holders(&deliveries(&consumers));
        let of = |consumer: usize| holders.values().filter(|holder| **holder == consumer).count();
        let even = (0..CONSUMERS).all(|consumer| of(consumer) == QUEUES_EACH);
        even.then(|| holders[&format!("{}/0", GROUPS[0])])
    });
    let before = deliveries(&consumers);
    let leader = nodes.await_leader(GROUPS[0]);
    consumers[doomed].send_kill();
    nodes.process_mut(leader).send_kill();
    let killed = Instant::now();
    poll::until("others have its queues", TAKEOVER_LIMIT, || {
        let holders = holders(&deliveries(&consumers));
        holders.values().all(|holder| *holder != doomed).then_some(())
    });
    official::say(&format!("in order: others have every queue after {:?}", killed.elapsed()));

    producer.say("end");
    let mut sent = BTreeMap::new();
    let deadline = Instant::now() + START_LIMIT;
    while let Some(line) = producer.next_line(deadline) {
        if let Some((queue, count)) = line.strip_prefix("END ").and_then(|end| end.split_once(' '))
        {
            sent.insert(queue.to_owned(), count.parse::<u64>().unwrap());
        }
    }
    assert_eq!(sent.len(), QUEUES_EACH * GROUPS.len(), "{}", producer.tail());
    let all = poll::until("every message was consumed", START_LIMIT, || {
        let all = deliveries(&consumers);
        let got: BTreeSet<(&str, u64)> =
            all.iter().map(|delivery| (&*delivery.queue, delivery.number)).collect();
        let is_whole = |(queue, count): (&String, &u64)| {
            (0..*count).all(|number| got.contains(&(&**queue, number)))
        };
        // The consumers' outputs are read one after the other, so only the complete result is in order.
        sent.iter().all(is_whole).then(|| all.clone())
    });
    check_order(&all);
    assert!(all.len() > before.len(), "messages were consumed after the kill");
    let messages: u64 = sent.values().sum();
    let again = all.len() as u64 - messages;
    official::say(&format!("in order: {messages} messages, none lost, {again} came again"));
}

/// The consumer that got the latest message of each queue.
fn holders(deliveries: &[Delivery]) -> BTreeMap<String, usize> {
    deliveries.iter().map(|delivery| (delivery.queue.clone(), delivery.consumer)).collect()
}

/// All deliveries by time. The output of one consumer is in order. When a queue changes hands, seconds lie
/// between the two consumers' deliveries.
fn deliveries(consumers: &[Process]) -> Vec<Delivery> {
    let mut all = Vec::new();
    for (consumer, process) in consumers.iter().enumerate() {
        let said = process.output();
        // The consumer may still be writing the last line.
        let complete = said.rfind('\n').map_or("", |end| &said[..end]);
        for line in complete.lines() {
            let Some(fields) = line.strip_prefix("GOT ") else { continue };
            let fields: Vec<&str> = fields.split(' ').collect();
            let [time_ms, queue, number] = fields[..] else { panic!("{line:?}") };
            all.push(Delivery {
                time_ms: time_ms.parse().unwrap(),
                consumer,
                queue: queue.to_owned(),
                number: number.parse().unwrap(),
            });
        }
    }
    all.sort_by_key(|delivery| delivery.time_ms);
    all
}

/// Returns the highest message of each queue. One consumer gets the messages in order, a message twice if it
/// was stored twice. The next consumer may repeat messages but skips none.
fn check_order(deliveries: &[Delivery]) -> BTreeMap<String, u64> {
    let mut previous: BTreeMap<&str, &Delivery> = BTreeMap::new();
    let mut furthest: BTreeMap<String, u64> = BTreeMap::new();
    for delivery in deliveries {
        let next = furthest.get(&delivery.queue).map_or(0, |number| number + 1);
        assert!(delivery.number <= next, "skips {next}: {delivery:?}");
        if let Some(before) = previous.insert(&delivery.queue, delivery)
            && before.consumer == delivery.consumer
        {
            let step = delivery.number.wrapping_sub(before.number);
            assert!(step <= 1, "{before:?} is followed by {delivery:?}");
        }
        furthest.insert(delivery.queue.clone(), delivery.number.max(next.saturating_sub(1)));
    }
    furthest
}

#[test]
fn the_order_checker_detects_skipped_and_reordered_messages() {
    let delivery = |consumer, number| Delivery {
        time_ms: 0,
        consumer,
        queue: "broker-a/0".to_owned(),
        number,
    };
    let fine = [delivery(0, 0), delivery(0, 1), delivery(1, 0), delivery(1, 1), delivery(1, 2)];
    assert_eq!(check_order(&fine)["broker-a/0"], 2);
    for wrong in
        [vec![delivery(0, 0), delivery(1, 2)], vec![delivery(0, 0), delivery(0, 1), delivery(0, 0)]]
    {
        assert!(std::panic::catch_unwind(|| check_order(&wrong)).is_err(), "{wrong:?}");
    }
}
