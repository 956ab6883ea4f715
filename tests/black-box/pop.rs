//! POP consumption over the wire: every leader knows which messages are in flight and which are acked.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::pop::{PopGroup, Popped};
use crate::support::wire::{SUCCESS, Wire};

const TOPIC: &str = "Popped";
const QUEUES: i32 = 2;
const MESSAGES: usize = 12;
const GROUP: PopGroup<'_> =
    PopGroup { group: "poppers", topic: TOPIC, invisible_ms: 12_000, poll_ms: 0, attempt_id: None };
const NO_MESSAGE: i32 = 208;

fn bodies(messages: &[Popped]) -> BTreeSet<&str> {
    messages.iter().map(|message| &*message.body).collect()
}

/// Pops until `count` messages have arrived.
fn pop_all(wire: &mut Wire, count: usize) -> Vec<Popped> {
    let mut popped = Vec::new();
    while popped.len() < count {
        popped.extend(GROUP.pop(wire, 5));
    }
    popped
}

#[test]
fn in_flight_and_acknowledged_pop_state_survives_failover() {
    let mut cluster = Cluster::start();
    let (old, _) = cluster.await_leader(None);
    let mut wire = cluster.connect(old);
    wire.create_topic(TOPIC, QUEUES).unwrap();
    for n in 0..MESSAGES {
        wire.request_send(TOPIC, n as i32 % QUEUES, format!("{n}").as_bytes()).unwrap();
        wire.receive().unwrap().succeeded().unwrap();
    }
    let popped = pop_all(&mut wire, MESSAGES);
    assert_eq!((popped.len(), bodies(&popped).len()), (MESSAGES, MESSAGES), "each once");
    assert_eq!(GROUP.pop(&mut wire, 5), [], "the others are invisible");

    assert_eq!(GROUP.in_flight(&mut wire), MESSAGES as i64);

    // Two thirds are acknowledged: some alone, some together, and some at a follower.
    let (left, acked): (Vec<_>, Vec<_>) =
        popped.into_iter().partition(|message| message.body.parse::<usize>().unwrap() % 3 == 0);
    let mut follower = cluster.connect((old + 1) % 3);
    assert_eq!(GROUP.ack(&mut follower, &acked[0]).unwrap(), SUCCESS);
    assert_eq!(GROUP.ack(&mut wire, &acked[1]).unwrap(), SUCCESS);
    for message in &acked[2..] {
        assert_eq!(GROUP.ack_all(&mut wire, std::slice::from_ref(message)).unwrap(), SUCCESS);
    }
    let longer = GROUP.change(&mut wire, &left[0], 20_000).unwrap().unwrap();
    assert_eq!(
        GROUP.change(&mut wire, &left[0], 20_000).unwrap(),
        Err(NO_MESSAGE),
        "an old handle"
    );

    cluster.kill(old);
    let (new, _) = cluster.await_leader(Some(old));
    let mut wire = cluster.connect(new);
    let again = pop_all(&mut wire, left.len());
    assert_eq!(bodies(&again), bodies(&left));
    for message in &again {
        let first = left.iter().find(|first| first.body == message.body).unwrap();
        let visible_at_ms = match first.body == longer.body {
            true => longer.pop_time_ms + 20_000,
            false => first.pop_time_ms + GROUP.invisible_ms,
        };
        assert!(message.pop_time_ms >= visible_at_ms, "{message:?} of {first:?}");
        assert_eq!((first.reconsume_times, message.reconsume_times), (0, 1));
        assert_eq!(GROUP.ack(&mut wire, message).unwrap(), SUCCESS);
        assert_eq!(
            GROUP.change(&mut wire, message, 1).unwrap(),
            Err(NO_MESSAGE),
            "it is acknowledged"
        );
    }
    assert_eq!(GROUP.pop(&mut wire, 5), []);
    assert_eq!(GROUP.in_flight(&mut wire), 0);

    // With broker-side assignment, the broker tells consumers whether to pull or pop.
    assert_eq!(GROUP.set_mode(&mut wire, "POP"), SUCCESS);
    assert!(GROUP.assigned(&mut wire, "stranger").is_null(), "it keeps what it has");
}

/// Waits for the answer to a pop that is held, and returns its only message.
fn held(wire: &mut Wire, group: &PopGroup<'_>) -> Popped {
    let answer = wire.receive().unwrap();
    let [message] = &group.read(&answer)[..] else { panic!("one message: {answer:?}") };
    message.clone()
}

#[test]
fn a_long_polling_pop_wakes_for_new_and_redelivered_messages() {
    const LIMIT: Duration = Duration::from_secs(60);
    let group = PopGroup { invisible_ms: 1_000, poll_ms: 20_000, ..GROUP };
    let cluster = Cluster::start();
    let (leader, _) = cluster.await_leader(None);
    let mut sender = cluster.connect(leader);
    sender.create_topic(TOPIC, QUEUES).unwrap();
    let mut send = |body: &str| {
        sender.request_send(TOPIC, 1, body.as_bytes()).unwrap();
        sender.receive().unwrap().succeeded().unwrap();
        Instant::now()
    };
    let mut asker = cluster.connect(leader);
    // POP is rejected until all members support it.
    assert_eq!(PopGroup { poll_ms: 0, ..group }.pop(&mut asker, 1), []);

    // One consumer is connected to the leader, the other to a follower.
    let mut wires = [cluster.connect(leader), cluster.connect((leader + 1) % 3)];
    for (waiting, wire) in (1..).zip(&mut wires) {
        group.request(wire, -1, 4).unwrap();
        poll::until("the pop waits", LIMIT, || {
            (group.waiting(&mut asker) == waiting).then_some(())
        });
    }
    let sent_at = send("first");
    let first = held(&mut wires[0], &group);
    println!("the answer came {:?} after that to the send", sent_at.elapsed());
    assert_eq!((&*first.body, first.reconsume_times), ("first", 0));
    // The message is not acked, so it is redelivered to the other consumer.
    let again = held(&mut wires[1], &group);
    assert_eq!((&*again.body, again.reconsume_times), ("first", 1));
    assert!(again.pop_time_ms >= first.pop_time_ms + group.invisible_ms);
    assert_eq!(group.ack(&mut asker, &again).unwrap(), SUCCESS);

    assert_eq!(group.peek(&mut asker), (0, 0));
    send("second");
    assert!(group.await_notice(&mut asker));
    let (rest, bytes) = group.peek(&mut asker);
    assert!(rest == 1 && bytes > 0, "it is still there");
    assert_eq!(group.pop(&mut asker, 4)[0].body, "second");
    // A consumer that is gone gets nothing.
    group.request(&mut wires[0], -1, 4).unwrap();
    poll::until("a pop waits", LIMIT, || (group.waiting(&mut asker) == 1).then_some(()));
    let [gone, _] = wires;
    drop(gone);
    poll::until("its pop ends", LIMIT, || (group.waiting(&mut asker) == 0).then_some(()));
}

#[test]
fn an_ordered_pop_locks_the_queue_and_resumes_at_the_first_unacked_message() {
    let group = PopGroup { invisible_ms: 4_000, attempt_id: Some("first"), ..GROUP };
    let mut cluster = Cluster::start();
    let (old, _) = cluster.await_leader(None);
    let mut wire = cluster.connect(old);
    wire.create_topic(TOPIC, 1).unwrap();
    for body in ["a", "b", "c", "d"] {
        wire.request_send(TOPIC, 0, body.as_bytes()).unwrap();
        wire.receive().unwrap().succeeded().unwrap();
    }
    let popped = group.pop(&mut wire, 3);
    assert_eq!(popped.iter().map(|message| &*message.body).collect::<String>(), "abc");
    let other = PopGroup { attempt_id: Some("second"), ..group };
    assert_eq!(other.pop(&mut wire, 3), [], "another consumer has the queue");
    let again = group.pop(&mut wire, 3);
    assert_eq!(bodies(&again), bodies(&popped), "the first one has lost the answer");
    assert_eq!(group.ack(&mut wire, &again[0]).unwrap(), SUCCESS);
    assert_eq!(group.ack(&mut wire, &again[2]).unwrap(), SUCCESS);
    assert_eq!(other.pop(&mut wire, 3), [], "one message is left");

    cluster.kill(old);
    let (new, _) = cluster.await_leader(Some(old));
    let mut wire = cluster.connect(new);
    // This pop waits until the queue is free, and nothing arrives meanwhile.
    let after = PopGroup { poll_ms: 20_000, ..other }.pop(&mut wire, 9);
    assert!(after[0].pop_time_ms >= again[0].pop_time_ms + group.invisible_ms);
    let seen: Vec<_> = after.iter().map(|one| (&*one.body, one.reconsume_times)).collect();
    assert_eq!(seen, [("b", 1), ("c", 1), ("d", 0)], "from the first that is not acknowledged on");
    let later = other.change(&mut wire, &after[2], 60_000).unwrap().unwrap();
    for message in [&after[0], &after[1], &later] {
        assert_eq!(other.ack(&mut wire, message).unwrap(), SUCCESS);
    }
    wire.request_send(TOPIC, 0, b"e").unwrap();
    wire.receive().unwrap().succeeded().unwrap();
    assert_eq!(other.pop(&mut wire, 3)[0].body, "e", "the queue is free at once");
}
