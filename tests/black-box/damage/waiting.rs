//! Which requests wait for the repair of a corrupt entry, and which do not.

use crate::support::cluster::Cluster;
use crate::support::damage::{
    FILLER_BODIES, LIMIT, MARK, MARKED_TOPIC, MEMBERS, assert_equal_bytes, create_topics,
    flip_a_bit_of, segment, send_filler, send_marked,
};
use crate::support::poll;

const SETTINGS: &str = "memoryBudgetBytes=33554432\nlogScrubBytesPerSecond=0";

#[test]
fn a_pull_triggers_repair_of_the_corrupt_last_entry_of_an_idle_group() {
    let mut cluster = Cluster::start_with(SETTINGS);
    let (leader, _) = cluster.await_leader(None);
    let hurt = (leader + 1) % MEMBERS;
    create_topics(&cluster, leader);
    // Makes the consumer group, so that no entry follows the message.
    cluster.connect(leader).pull_all(MARKED_TOPIC, 0, 0).unwrap();
    send_marked(&cluster, leader, MARK);
    cluster.await_equal_logs(LIMIT);
    // After a start no entry is in memory.
    cluster.process_mut(hurt).terminate();
    assert!(cluster.process_mut(hurt).wait().success());
    cluster.restart(hurt);
    cluster.await_equal_logs(LIMIT);

    flip_a_bit_of(&segment(&cluster, hurt), MARK);
    let (pulled, _) = cluster.connect(hurt).pull(MARKED_TOPIC, 0, 0).unwrap();
    assert_eq!(pulled[0].body, MARK);
    assert_equal_bytes(&cluster, MARK);
}

#[test]
fn only_pulls_of_the_corrupt_message_fail_while_no_peer_can_repair_it() {
    let mut cluster = Cluster::start_with(SETTINGS);
    let (leader, _) = cluster.await_leader(None);
    let (hurt, third) = ((leader + 1) % MEMBERS, (leader + 2) % MEMBERS);
    create_topics(&cluster, leader);
    cluster.connect(leader).pull_all(MARKED_TOPIC, 0, 0).unwrap();
    for body in [&b"before"[..], MARK, b"behind"] {
        send_marked(&cluster, leader, body);
    }
    send_filler(&cluster, leader, FILLER_BODIES);
    cluster.await_equal_logs(LIMIT);
    let mut wire = cluster.connect(hurt);
    let mut pull = |from| {
        let pulled = wire.pull(MARKED_TOPIC, 0, from);
        pulled.map(|(records, _)| records.into_iter().map(|it| it.body).collect::<Vec<_>>())
    };
    assert_eq!(pull(0).unwrap().len(), 3, "it was read before the damage");
    cluster.process_mut(leader).pause();
    cluster.process_mut(third).pause();

    flip_a_bit_of(&segment(&cluster, hurt), MARK);
    assert_eq!(pull(0).unwrap(), [b"before"]);
    assert_eq!(pull(2).unwrap(), [b"behind"]);
    let refused = pull(1).unwrap_err().to_string();
    assert!(refused.contains("is being repaired; try again"), "{refused}");
    // One peer is enough for the repair; the other stays paused.
    cluster.process_mut(leader.max(third)).resume();
    let repaired = poll::until("the message is repaired", LIMIT, || pull(1).ok());
    assert_eq!(repaired, [MARK, b"behind"]);
}
