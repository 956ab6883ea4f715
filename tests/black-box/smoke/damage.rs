//! Corruption of durable data. A member that detects it at startup repairs it from its peers before rejoining. A
//! running member repairs it online. The group loses nothing and keeps serving.

use crate::support::cluster::Cluster;
use crate::support::damage::*;
use crate::support::load::{Acknowledged, Load};
use crate::support::poll;

#[test]
fn a_log_found_corrupt_at_startup_is_repaired_from_peers_under_load() {
    let mut cluster = Cluster::start();
    let (leader, _) = cluster.await_leader(None);
    let hurt = (leader + 1) % MEMBERS;
    let mut all = Acknowledged::default();
    create_topics(&cluster, leader);
    send_some(&cluster, leader, 0, &mut all);
    send_marked(&cluster, leader, MARK);
    send_some(&cluster, leader, 1, &mut all);
    cluster.await_equal_logs(LIMIT);

    let load = Load::start(cluster.address(leader), TOPIC, QUEUES, 2);
    cluster.process_mut(hurt).terminate();
    assert!(cluster.process_mut(hurt).wait().success());
    flip_a_bit_of(&segment(&cluster, hurt), MARK);
    let before = load.acknowledged();
    cluster.restart(hurt);
    let mended = "damage in the log repaired";
    assert!(cluster.process(hurt).said(mended), "{}", cluster.process(hurt).tail());
    poll::until("sends acknowledged meanwhile", LIMIT, || {
        (load.acknowledged() >= before + 500).then_some(())
    });
    load.finish(&mut all);

    cluster.await_equal_logs(LIMIT);
    assert_equal_bytes(&cluster, MARK);
    all.assert_stored(&mut cluster.connect(leader), TOPIC, QUEUES);
}

#[test]
fn members_with_different_corrupt_entries_repair_each_other() {
    let mut cluster = Cluster::start();
    let (leader, _) = cluster.await_leader(None);
    let mut all = Acknowledged::default();
    create_topics(&cluster, leader);
    let marks = ["the first of them", "the second of them", "the third of them"];
    for (round, mark) in marks.iter().enumerate() {
        send_some(&cluster, leader, round, &mut all);
        send_marked(&cluster, leader, mark.as_bytes());
    }
    send_some(&cluster, leader, MEMBERS, &mut all);
    cluster.await_equal_logs(LIMIT);
    cluster.kill_all();
    // A different entry is damaged on each member, in its payload or its header. Two whole copies of each are
    // left.
    for (member, in_header) in [false, true, false].into_iter().enumerate() {
        let (file, mark) = (segment(&cluster, member), marks[member].as_bytes());
        if in_header {
            flip_a_bit_before(&file, mark);
        } else {
            flip_a_bit_of(&file, mark);
        }
    }
    cluster.restart_all(&[0, 1, 2]);
    let (leader, _) = cluster.await_leader(None);
    for member in 0..MEMBERS {
        let mended = "damage in the log repaired";
        assert!(cluster.process(member).said(mended), "{}", cluster.process(member).tail());
    }
    cluster.await_equal_logs(LIMIT);
    assert_equal_bytes(&cluster, marks[2].as_bytes());
    all.assert_stored(&mut cluster.connect(leader), TOPIC, QUEUES);
    let marked = cluster.connect(leader).pull_all(MARKED_TOPIC, 0, 0).unwrap();
    let bodies: Vec<&[u8]> = marked.iter().map(|message| &message.body[..]).collect();
    assert_eq!(bodies, marks.map(str::as_bytes));
}

#[test]
fn a_leader_repairs_its_corrupt_entry_without_losing_leadership() {
    let mut cluster = Cluster::start_with("memoryBudgetBytes=33554432\nlogScrubBytesPerSecond=0");
    let (leader, _) = cluster.await_leader(None);
    let away = (leader + 1) % MEMBERS;
    let mut all = Acknowledged::default();
    create_topics(&cluster, leader);
    // The dead member misses these messages, so the leader has to read them from disk for it.
    cluster.kill(away);
    send_some(&cluster, leader, 0, &mut all);
    send_marked(&cluster, leader, MARK);
    send_filler(&cluster, leader, FILLER_BODIES);

    let segment = segment(&cluster, leader);
    flip_a_bit_of(&segment, MARK);
    cluster.restart(away);
    cluster.await_equal_logs(LIMIT);
    assert_eq!(cluster.leader(), Some(leader));
    assert!(cluster.process_mut(leader).ended().is_none(), "{}", cluster.process(leader).tail());
    for what in ["an entry of the log is damaged", "damage in the log repaired"] {
        assert!(cluster.process(leader).said(what), "{}", cluster.process(leader).tail());
    }
    assert_equal_bytes(&cluster, MARK);
    all.assert_stored(&mut cluster.connect(leader), TOPIC, QUEUES);
    let marked = cluster.connect(leader).pull_all(MARKED_TOPIC, 0, 0).unwrap();
    assert_eq!(marked.len(), 1);
    assert_eq!(marked[0].body, MARK);
}

#[test]
fn the_background_scrub_finds_and_repairs_corrupt_entries() {
    let settings = "memoryBudgetBytes=33554432\nmappedFileSizeCommitLog=16777216\n\
                    logScrubIntervalMs=50";
    let cluster = Cluster::start_with(settings);
    let (leader, _) = cluster.await_leader(None);
    create_topics(&cluster, leader);
    send_marked(&cluster, leader, MARK);
    // Fills the first segment and makes an entry of the next one durable.
    send_filler(&cluster, leader, 2 * FILLER_BODIES);
    cluster.await_equal_logs(LIMIT);
    for member in 0..2 {
        let file = segment(&cluster, member);
        let whole = std::fs::read(&file).unwrap();
        if member == 0 {
            flip_a_bit_of(&file, MARK);
        } else {
            flip_a_bit_before(&file, MARK);
        }
        poll::until("the damage is mended", LIMIT, || {
            (std::fs::read(&file).unwrap()[..1 << 20] == whole[..1 << 20]).then_some(())
        });
    }
    assert_eq!(cluster.leader(), Some(leader));
    let marked = cluster.connect(leader).pull_all(MARKED_TOPIC, 0, 0).unwrap();
    assert_eq!(marked[0].body, MARK);
}

#[test]
fn doctor_reports_a_queues_newest_message_that_is_corrupt_on_all_members() {
    let mut cluster = Cluster::start_with("memoryBudgetBytes=33554432\nlogScrubBytesPerSecond=0");
    let (leader, _) = cluster.await_leader(None);
    create_topics(&cluster, leader);
    send_marked(&cluster, leader, MARK);
    send_filler(&cluster, leader, FILLER_BODIES);
    cluster.await_equal_logs(LIMIT);
    // A running member could repair its entry from a peer whose bit is not flipped yet.
    (0..MEMBERS).for_each(|member| cluster.process_mut(member).pause());
    (0..MEMBERS).for_each(|member| flip_a_bit_of(&segment(&cluster, member), MARK));
    (0..MEMBERS).for_each(|member| cluster.process_mut(member).resume());
    let said = cluster.ask_admin(&["doctor"]);
    let finding = format!("cannot read the newest message of {MARKED_TOPIC}, queue 0");
    assert_eq!((said.code, said.printed.matches(&finding).count()), (2, MEMBERS), "{said:?}");
}
