//! Tests of per-topic retention: messages that outlive their segment with unchanged offsets, or expire before it.

use raftmq_protocol::retention::{CLEANUP_POLICY, RESERVE_TIME};

use super::*;
use crate::state::{EnabledRules, Expire, Kind, RewindTime};

const QUEUE: (&str, i32) = ("t", 0);

fn topic_with(attribute: &str, value: &str) -> TopicConfig {
    let mut config = TopicConfig::new("t", 4, 6);
    config.attributes.insert(attribute.to_owned(), value.to_owned());
    config
}

pub(super) fn node_with(attribute: &str, value: &str) -> Node {
    let mut node = Node::new();
    let rules = EnabledRules {
        confirms_reserve_time: true,
        confirms_cleanup_policy: true,
        mapping_json: None,
    };
    node.command(Command::upsert_topic_with(&topic_with(attribute, value), rules));
    node.create_topic("filler");
    node
}

/// Fills the segment, and returns the position of the next one.
fn next_segment(node: &mut Node) -> Position {
    let next = (node.group.view.max_position().0 + 1).next_multiple_of(SEGMENT_BYTES);
    while node.send("filler", 0, &long("filler")).first_position.0 < next {}
    Position(next)
}

fn is_rewritten(node: &mut Node, rewrite: Rewrite) -> bool {
    let outcome = Arc::new(Mutex::new(None));
    let told = Arc::clone(&outcome);
    let reply = Box::new(move |outcome| *told.lock() = Some(outcome));
    node.propose(Write { reply, ..Write::new(Guard::Rewrite(Box::new(rewrite.part)), []) });
    node.settle();
    outcome.lock().take().unwrap().is_ok()
}

/// Rewrites the live messages and then deletes the existing log, as the leader does.
pub(super) fn turn_over(node: &mut Node) {
    let (below, view) = (next_segment(node), node.group.view.clone());
    let mut table = KeyTable::new(view.topic("t").unwrap().created_position);
    while table.read_on(&view, QUEUE, view.max_offset("t", 0)).unwrap().is_some() {}
    let keeps = match view.rules("t").unwrap().is_compacted {
        true => Keeps::Newest { table: &table, deleted_before_ms: node.now_ms - 1_000 },
        false => Keeps::All,
    };
    let mut offset = 0;
    while let Some(rewrite) = view.next_carried(QUEUE, offset, below, keeps).unwrap() {
        offset = rewrite.until;
        assert!(is_rewritten(node, rewrite));
    }
    node.command(Command::retain(below));
    assert_eq!(view.min_position(), below);
}

/// Returns what a new consumer reads.
fn read(node: &Node) -> Vec<(i64, String)> {
    let ((mut next, end), mut all) = (node.bounds("t", 0), Vec::new());
    while next < end {
        let fetched = node.fetch("t", 0, next);
        assert!(fetched.next_begin_offset > next, "{:?} at {next}", fetched.status);
        let offsets = record::records(&fetched.records).map(|record| record.unwrap().queue_offset);
        all.extend(offsets.zip(bodies(&fetched.records)));
        next = fetched.next_begin_offset;
    }
    all
}

fn put(node: &mut Node, key: &str, value: &str) -> (i64, String) {
    (node.send_message("t", 0, message(value, "", key)).first_queue_offset, value.to_owned())
}

#[test]
fn messages_moved_by_log_cleaning_keep_offsets_timestamps_and_keys_after_restart() {
    let (mut node, mut sent) = (node_with(RESERVE_TIME, "1000"), Vec::new());
    for round in 0..4 {
        for number in 0..12 {
            node.now_ms = 1_010 + 10 * sent.len() as i64;
            sent.push(put(&mut node, &format!("key{round}-{number}"), &long("kept")));
        }
        turn_over(&mut node);
        assert_eq!(read(&node), sent);
        node = node.restart();
    }
    assert_eq!(read(&node), sent);
    let view = &node.group.view;
    for (offset, _) in &sent {
        let stored_ms = 1_010 + 10 * offset;
        assert_eq!(view.store_time("t", 0, *offset).unwrap(), Some(stored_ms));
        assert_eq!(view.offset_by_time("t", 0, stored_ms - 5, Boundary::Lower).unwrap(), *offset);
        assert_eq!(view.offset_by_time("t", 0, stored_ms + 5, Boundary::Upper).unwrap(), *offset);
    }
    let query = KeyQuery { topic: "t", key: "key0-3", messages: 8, begin_ms: 0, end_ms: i64::MAX };
    let found = view.query_keys(query).unwrap().records;
    assert_eq!(found.len(), 1);
    let found = record::RecordView::parse(&found[0]).unwrap();
    assert_eq!(found.queue_offset, 3);
    let position = Position(found.physical_offset.cast_unsigned());
    assert_eq!(view.read_message_at(position).unwrap().as_deref(), Some(found.bytes));
}

fn rewind_time(node: &mut Node, to_ms: i64) {
    let timers = node.group.view.with_state(|state| state.timers().progress());
    let rewind = RewindTime { to_ms, timers_rolled_to: node.group.view.max_position().0 };
    node.now_ms = to_ms;
    node.propose(Write::new(Guard::Rewind { rewind, timers }, []));
    node.settle();
}

#[test]
fn rewritten_messages_keep_the_correction_of_a_time_rewind() {
    let mut node = node_with(RESERVE_TIME, "1000");
    for (now_ms, host) in [(2_000, "10.0.0.1:1"), (900_000, "10.0.0.1:1"), (900_001, "[::1]:1")] {
        node.now_ms = now_ms;
        let born_host = host.parse().unwrap();
        node.send_message("t", 0, NewMessage { born_host, ..message("kept", "", "key") });
    }
    let sent = read(&node);
    rewind_time(&mut node, 3_000);
    for _ in 0..2 {
        turn_over(&mut node);
        let times = [0, 1, 2].map(|offset| node.group.view.store_time("t", 0, offset).unwrap());
        assert_eq!(times, [2_000, 3_000, 3_000].map(Some));
        assert_eq!(read(&node), sent);
    }
}

#[test]
fn a_rewrite_that_was_read_before_a_time_rewind_is_refused() {
    let mut node = node_with(RESERVE_TIME, "1000");
    node.now_ms = 900_000;
    put(&mut node, "key", "kept");
    let (below, view) = (next_segment(&mut node), node.group.view.clone());
    let next = || view.next_carried(QUEUE, 0, below, Keeps::All).unwrap().unwrap();
    let stale = next();
    rewind_time(&mut node, 3_000);
    assert!(!is_rewritten(&mut node, stale));
    assert!(is_rewritten(&mut node, next()));
}

#[test]
fn offline_log_replay_matches_the_live_state_digest_after_log_cleaning() {
    use crate::store::log::CommittedLog as _;
    let mut node = node_with(RESERVE_TIME, "1000");
    put(&mut node, "key", "kept");
    let (below, view) = (next_segment(&mut node), node.group.view.clone());
    assert!(is_rewritten(
        &mut node,
        view.next_carried(QUEUE, 0, below, Keeps::All).unwrap().unwrap()
    ));
    let (mut parser, mut state) = (crate::EntryParser::default(), crate::state::State::default());
    let entries = view.shared.log.entries_from(Position(0), usize::MAX).unwrap();
    for entry in entries.iter().filter(|entry| !entry.payload.is_empty()) {
        parser.parse(entry).unwrap().apply_to(&mut state).unwrap();
    }
    assert!(state.kept_queues().rewritten_bytes("t") > 0);
    assert_eq!(state.digest(), view.with_state(|it| it.digest()));
}

#[test]
fn compaction_keeps_the_newest_message_per_key_and_expires_tombstones() {
    let mut node = node_with(CLEANUP_POLICY, "COMPACTION");
    let cold = put(&mut node, "cold", "only");
    put(&mut node, "hot", "1");
    put(&mut node, "gone", "1");
    let hot = put(&mut node, "hot", "2");
    let deletion = put(&mut node, "gone", "");
    turn_over(&mut node);
    assert_eq!(read(&node), [cold.clone(), hot, deletion.clone()]);
    assert_eq!(
        bodies(&node.fetch("t", 0, 1).records)[0],
        "2",
        "a pull in a gap gets the next message"
    );

    let hot = put(&mut node, "hot", "3");
    turn_over(&mut node);
    assert_eq!(read(&node), [cold.clone(), deletion, hot.clone()]);
    node.now_ms += 2_000;
    turn_over(&mut node);
    assert_eq!(read(&node.restart()), [cold, hot]);
}

#[test]
fn log_cleaning_does_not_copy_a_deleted_topics_messages_into_the_recreated_topic() {
    let mut node = node_with(RESERVE_TIME, "1000");
    put(&mut node, "key", "former");
    let below = next_segment(&mut node);
    let rewrite = node.group.view.next_carried(QUEUE, 0, below, Keeps::All).unwrap().unwrap();
    node.command(Command::delete_topic("t"));
    node.create_topic("t");
    assert!(!is_rewritten(&mut node, rewrite));
    assert_eq!((read(&node), node.group.view.rules("t")), (vec![], None));
}

#[test]
fn an_expired_message_is_not_found_by_offset_position_time_or_key() {
    let mut node = node_with(RESERVE_TIME, "1s");
    let position = node.send_message("t", 0, message("old", "", "key")).first_position;
    let young = put(&mut node, "key", "young");
    let created_position = node.group.view.topic("t").unwrap().created_position.0;
    node.command(
        Kind::Expire(Expire { topic: "t".into(), created_position, offsets: [(0, 1)].into() })
            .into(),
    );
    let node = node.restart();
    let view = &node.group.view;
    assert_eq!(read(&node), [young]);
    assert_eq!(
        (node.fetch("t", 0, 0).records.len(), node.fetch("t", 0, 0).next_begin_offset),
        (0, 1)
    );
    assert_eq!(view.read_message_at(position).unwrap(), None);
    assert_eq!(view.offset_by_time("t", 0, 0, Boundary::Lower).unwrap(), 1);
    let query = KeyQuery { topic: "t", key: "key", messages: 8, begin_ms: 0, end_ms: i64::MAX };
    assert_eq!(
        Vec::from_iter(view.query_keys(query).unwrap().records.iter().flat_map(bodies)),
        ["young"]
    );
}

#[test]
fn retention_attributes_stored_by_an_earlier_release_have_no_effect() {
    for (attribute, value) in [(RESERVE_TIME, "1"), (CLEANUP_POLICY, "COMPACTION")] {
        let mut node = Node::new();
        node.command(Command::upsert_topic(&topic_with(attribute, value)));
        assert_eq!(node.restart().group.view.rules("t"), None);
    }
}

#[test]
fn only_tombstone_writes_may_use_the_last_reserved_disk_space() {
    use raftmq_replication::machine::Urgency;
    let urgency = |bodies: &[&str]| {
        let messages = bodies.iter().map(|body| message(body, "", "key")).collect();
        Write::new(Guard::None, [Records { topic: "t".into(), queue_id: 0, messages }]).urgency()
    };
    assert_eq!(urgency(&[""]), Urgency::MakesRoom);
    assert_eq!(urgency(&["", "value"]), Urgency::Ordinary);
    assert_eq!(Write::from(Command::raise_level(1)).urgency(), Urgency::Small);
}
