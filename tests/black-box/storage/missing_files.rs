//! Files of a store are deleted while its member is stopped.

use super::damage::{await_finding, fill};
use super::*;

/// Four of them fill a segment.
const MESSAGES: usize = 14;

fn filled_group(settings: &str) -> Cluster {
    let cluster = Cluster::start_with(&format!("{STEADY}{SMALL_SEGMENTS}{settings}"));
    let mut wire = cluster.connect(leader(&cluster));
    wire.create_topic(TOPIC, QUEUES).unwrap();
    wire.request_send_with(TOPIC, 1, &[("TIMER_DELAY_SEC", "3600")], b"later").unwrap();
    wire.receive().unwrap().succeeded().unwrap();
    fill(&cluster, TOPIC, MESSAGES);
    cluster.await_equal_logs(LIMIT);
    cluster
}

fn log_file(cluster: &Cluster, member: usize, name: &str) -> PathBuf {
    store(cluster, member).join(format!("dledger-n{member}/{name}"))
}

fn segment(nth: u64) -> String {
    format!("{:020}", nth << 20)
}

fn delete_first_segments(cluster: &Cluster, member: usize, count: u64) {
    (0..count)
        .for_each(|nth| std::fs::remove_file(log_file(cluster, member, &segment(nth))).unwrap());
}

/// Waits until a member gives all messages from `first` on. Fails at once if it tells a consumer to skip any.
fn await_messages(cluster: &Cluster, member: usize, first: i64) {
    let mut wire = cluster.connect(member);
    for offset in first..MESSAGES as i64 {
        poll::until("the message is readable", LIMIT, || {
            wire.request_pull(TOPIC, 0, offset, 1).unwrap();
            let answer = wire.receive().unwrap();
            assert_ne!(answer.code, PULL_OFFSET_MOVED, "offset {offset} on n{member}");
            (answer.code == 0).then_some(())
        });
    }
}

const PULL_OFFSET_MOVED: i32 = 21;

fn make_leader(cluster: &Cluster, member: usize) {
    poll::until("that member leads", LIMIT, || {
        cluster.ask_admin(&["transferLeader", "-g", BROKER_NAME, "-m", &format!("n{member}")]);
        cluster.leader().filter(|it| *it == member)
    });
}

fn await_whole(cluster: &Cluster) {
    cluster.admin(&["waitUntilBack", "-g", BROKER_NAME]);
}

#[test]
fn a_member_that_lacks_any_kind_of_file_leads_with_all_messages_or_does_not_take_part() {
    let mut cluster = filled_group("");
    let (first, second, last) = (segment(0), segment(1), segment(3));
    let (index, snapshot) = (format!("{second}.index"), format!("{second}.snapshot"));
    let all_segments = Vec::from_iter((0..4).map(segment));
    let cases: [&[&str]; 13] = [
        &[&first],
        &[&second],
        &[&last],
        &Vec::from_iter(all_segments.iter().map(String::as_str)),
        &[&index],
        &[&first, &snapshot],
        &[&snapshot],
        &["hard-state"],
        &["heard"],
        &["lock"],
        &["reserve"],
        &["../extents/00000000000000000001.index"],
        &["../checkpoint/db"],
    ];
    for names in cases {
        make_leader(&cluster, 0);
        await_whole(&cluster);
        // `heard` is written in the background.
        poll::until("the member has the files", LIMIT, || {
            names.iter().all(|name| log_file(&cluster, 1, name).exists()).then_some(())
        });
        cluster.kill(1);
        for name in names {
            std::fs::remove_file(log_file(&cluster, 1, name))
                .unwrap_or_else(|error| panic!("{name}: {error}"));
        }
        cluster.restart(1);
        make_leader(&cluster, 1);
        await_messages(&cluster, 1, 0);
        let has_all =
            || (0..4).all(|nth| log_file(&cluster, 1, &segment(nth)).exists()).then_some(());
        poll::until("the member has all segments", LIMIT, has_all);
    }
    make_leader(&cluster, 0);
    for (name, refusal) in [("history", "another history"), ("identity", "no identity file")] {
        cluster.kill(1);
        std::fs::remove_file(log_file(&cluster, 1, name)).unwrap();
        cluster.spawn_as(1, built());
        poll::until(refusal, LIMIT, || cluster.process(1).said(refusal).then_some(()));
        assert!(
            !cluster.ask_admin(&["transferLeader", "-g", BROKER_NAME, "-m", "n1"]).success(),
            "{name}"
        );
        await_messages(&cluster, leader(&cluster), 0);
    }
}

#[test]
fn missing_segments_block_reads_until_their_member_returns_and_are_given_up_if_nobody_has_them() {
    let mut cluster = filled_group("");
    cluster.kill_all();
    (0..2).for_each(|member| delete_first_segments(&cluster, member, 2));
    cluster.restart_all(&[0, 1]);
    await_finding(&cluster, "lacks the first 2 MiB");
    let lacking = leader(&cluster);
    let has_asked =
        || cluster.process(lacking).said("segments of the log are missing").then_some(());
    poll::until("the leader has asked its peers", LIMIT, has_asked);
    let mut wire = cluster.connect(lacking);
    wire.request_pull(TOPIC, 0, 0, 1).unwrap();
    assert_eq!(wire.receive().unwrap().code, 1, "the read fails");
    await_messages(&cluster, lacking, 8);
    let added = cluster.ask_admin(&["addMember", "-g", BROKER_NAME, "-m", "n3-127.0.0.1:1"]);
    assert!(!added.success(), "{added:?}");
    cluster.restart(2);
    await_whole(&cluster);
    (0..3).for_each(|member| await_messages(&cluster, member, 0));

    cluster.kill_all();
    (0..3).for_each(|member| delete_first_segments(&cluster, member, 1 + u64::from(member > 0)));
    cluster.restart_all(&[0, 1, 2]);
    await_finding(&cluster, "no member and no archive had the first 1 MiB");
    await_whole(&cluster);
    let leader = leader(&cluster);
    assert_eq!(cluster.connect(leader).min_offset(TOPIC, 0).unwrap(), 4);
    (0..3).for_each(|member| await_messages(&cluster, member, 4));
    assert!(cluster.admin(&["auditLog", "-c", "RaftCluster"]).contains("LOG_LOST"));
    let has_ended =
        || (0..3).any(|it| cluster.process(it).said("pending timers are lost")).then_some(());
    poll::until("the lost timer no longer counts as pending", LIMIT, has_ended);
}

#[test]
fn segments_that_every_member_lacks_are_fetched_from_the_archive() {
    let vault = Vault::new();
    let mut cluster = filled_group(&format!("{}{}", vault.archive_line(), vault.key_line()));
    await_archived(&cluster);
    cluster.kill_all();
    for member in 0..3 {
        delete_first_segments(&cluster, member, 2);
        std::fs::remove_dir_all(store(&cluster, member).join("extents")).unwrap();
    }
    cluster.restart_all(&[0, 1, 2]);
    await_whole(&cluster);
    (0..3).for_each(|member| await_messages(&cluster, member, 0));
}

#[test]
fn a_segment_that_nobody_has_does_not_take_the_older_tiered_messages_with_it() {
    let vault = Vault::new();
    let mut cluster = archived_group(built(), &vault, TIERS);
    fill(&cluster, TOPIC, 30);
    await_tiered(&cluster, 2 << 20);
    await_archived(&cluster);
    cluster.kill_all();
    // It holds the offsets 24 to 27, and is the last one that is full.
    let lost = 6;
    for (member, nth) in (0..3).flat_map(|member| (0..=lost).map(move |nth| (member, nth))) {
        let removed = std::fs::remove_file(log_file(&cluster, member, &segment(nth)));
        assert!(removed.is_ok() || nth < lost, "{removed:?}");
    }
    for block in vault.objects(&format!("/blocks/{}/", segment(lost))) {
        std::fs::remove_file(block).unwrap();
    }
    cluster.restart_all(&[0, 1, 2]);
    await_finding(&cluster, "no member and no archive had");
    fill(&cluster, TOPIC, 1);
    let mut wire = cluster.connect(leader(&cluster));
    for offset in (0..24).chain(28..31) {
        let message = poll::until("an intact message is read", LIMIT, || {
            wire.pull(TOPIC, 0, offset).ok()?.0.into_iter().next()
        });
        assert_eq!(message.queue_offset, offset);
    }
}
