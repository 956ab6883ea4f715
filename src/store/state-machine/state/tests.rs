//! The state as a function of its log.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;
use raft_log::{LogIndex, Position};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::topic::TopicConfig;

use super::*;

fn batch(commands: Vec<Command>, store_timestamp_ms: i64) -> CommandBatch {
    CommandBatch { commands, store_timestamp_ms }
}

fn run(topic: &str, queue_id: i32, first_offset: i64, count: u32) -> QueueRun {
    QueueRun { topic: Arc::from(topic), queue_id, first_offset, count }
}

fn offset(group: &str, topic: &str, queue_id: i32, offset: i64) -> CommittedOffset {
    CommittedOffset { group: group.to_owned(), topic: topic.to_owned(), queue_id, offset }
}

fn commit(group: &str, topic: &str, queue_id: i32, committed: i64) -> Command {
    Command::commit_offsets(vec![offset(group, topic, queue_id, committed)])
}

fn queue(topic: &str, queue_id: i32) -> QueueName {
    QueueName { topic: topic.to_owned(), queue_id }
}

fn with_topic(topic: &str) -> State {
    let mut state = State::default();
    let create = Command::create_topic_if_absent(&TopicConfig::new(topic, 4, 6));
    state.apply_entry(Position(8), &batch(vec![create], 100), &[]);
    state
}

#[test]
fn creating_a_topic_that_exists_changes_nothing() {
    let mut state = with_topic("t");
    let before = state.snapshot();
    let again = Command::create_topic_if_absent(&TopicConfig::new("t", 9, 7));
    let effects = state.apply_entry(Position(80), &batch(vec![again], 100), &[]);
    assert_eq!(effects, Effects::default());
    assert_eq!(state.snapshot(), before);
}

#[test]
fn a_topic_update_keeps_queue_offsets_and_increments_the_data_version() {
    let mut state = with_topic("t");
    state.apply_entry(Position(80), &batch(vec![], 150), &[run("t", 1, 0, 3)]);
    let wider = TopicConfig::new("t", 8, 6);
    let effects =
        state.apply_entry(Position(160), &batch(vec![Command::upsert_topic(&wider)], 170), &[]);
    assert_eq!(effects.topics_changed, [Arc::from("t")]);
    let topic = state.topics().get("t").unwrap();
    assert_eq!((topic.created_position, topic.queues.next(1)), (Position(8), 3));
    assert_eq!(topic.config.write_queue_nums, 8);
    let version = state.topics().version();
    assert_eq!((version.counter, version.timestamp), (2, 170));
}

#[test]
fn a_recreated_topic_starts_at_offset_zero_without_consumer_offsets() {
    let mut state = with_topic("t");
    state.apply_entry(
        Position(80),
        &batch(vec![commit("g", "t", 0, 2)], 100),
        &[run("t", 0, 0, 3)],
    );
    let commands = vec![
        Command::delete_topic("t"),
        commit("g", "t", 0, 3),
        Command::create_topic_if_absent(&TopicConfig::new("t", 4, 6)),
    ];
    state.apply_entry(Position(160), &batch(commands, 100), &[run("t", 0, 0, 1)]);
    let topic = state.topics().get("t").unwrap();
    assert_eq!((topic.created_position, topic.queues.next(0)), (Position(160), 1));
    assert_eq!(state.offsets().get("g", "t", 0), None);
}

#[test]
fn offset_commits_may_go_backwards_and_group_deletion_optionally_drops_offsets() {
    let mut state = with_topic("t");
    let group = SubscriptionGroupConfig::new("g");
    let commands =
        vec![Command::upsert_group(&group), commit("g", "t", 0, 9), commit("g", "t", 0, 4)];
    let effects = state.apply_entry(Position(80), &batch(commands, 100), &[]);
    assert_eq!(effects.groups_changed, [Arc::from("g")]);
    assert_eq!(state.offsets().get("g", "t", 0), Some(4));
    assert_eq!(state.offsets().groups_of("t").count(), 1);
    state.apply_entry(Position(90), &batch(vec![Command::delete_group("g", false)], 100), &[]);
    assert_eq!((state.groups().get("g"), state.offsets().get("g", "t", 0)), (None, Some(4)));
    state.apply_entry(Position(99), &batch(vec![Command::delete_group("g", true)], 100), &[]);
    assert_eq!(state.offsets().iter().count(), 0);
}

#[test]
fn after_an_offset_reset_commits_are_ignored_until_the_group_pulls_from_it() {
    let at = |at| offset("g", "t", 0, at);
    let mut state = with_topic("t");
    let apply = |state: &mut State, command| {
        state.apply_entry(Position(80), &batch(vec![command], 100), &[]);
    };
    apply(&mut state, commit("g", "t", 0, 9));
    apply(&mut state, Command::reset_offsets(vec![at(2)]));
    apply(&mut state, commit("g", "t", 0, 10));
    assert_eq!(state.offsets().get("g", "t", 0), Some(2), "it consumed that before it knew");
    assert_eq!(state.offsets().reset("g", "t", 0), Some(2));
    apply(&mut state, Command::reset_taken(at(3)));
    assert_eq!(state.offsets().reset("g", "t", 0), Some(2), "of another reset");
    let mut state = State::restore(&state.snapshot()).unwrap();
    apply(&mut state, Command::reset_taken(at(2)));
    apply(&mut state, commit("g", "t", 0, 4));
    assert_eq!(state.offsets().get("g", "t", 0), Some(4));
    apply(&mut state, Command::reset_offsets(vec![at(1)]));
    apply(&mut state, Command::delete_topic("t"));
    assert_eq!(state.offsets().reset("g", "t", 0), None);
}

#[test]
fn a_retention_command_never_moves_the_log_start_backwards() {
    let mut state = State::default();
    let retain = |state: &mut State, position| {
        let command = Command::retain(Position(position));
        state.apply_entry(Position(500), &batch(vec![command], 1), &[]).retain
    };
    assert_eq!(retain(&mut state, 100), Some(Position(100)));
    assert_eq!(retain(&mut state, 64), None);
    assert_eq!(state.min_position(), Position(100));
}

#[test]
#[should_panic(expected = "but 0 is next")]
fn applying_an_entry_with_a_queue_offset_gap_panics() {
    with_topic("t").apply_entry(Position(80), &batch(vec![], 100), &[run("t", 0, 1, 1)]);
}

#[test]
fn delay_level_progress_advances_and_survives_a_snapshot() {
    let mut state = with_topic("t");
    assert_eq!(state.schedule().next(2), 0);
    let before = state.snapshot();
    let advance = |state: &mut State, from, until| {
        let command = Command::advance_schedule(2, from, until);
        state.apply_entry(Position(80), &batch(vec![command], 100), &[]);
    };
    advance(&mut state, 0, 5);
    advance(&mut state, 5, 6);
    assert_eq!([0, 1, 2, 3].map(|queue_id| state.schedule().next(queue_id)), [0, 0, 6, 0]);
    let restored = State::restore(&state.snapshot()).unwrap();
    assert_eq!(restored.schedule(), state.schedule());
    assert_ne!(state.snapshot(), before);
    // A snapshot without delay level progress restores with nothing delivered.
    assert_eq!(State::restore(&before).unwrap().schedule(), &Schedule::default());
}

#[test]
#[should_panic(expected = "but 5 is next")]
fn applying_overlapping_delay_level_deliveries_panics() {
    let mut state = State::default();
    for (from, until) in [(0, 5), (4, 6)] {
        let command = Command::advance_schedule(0, from, until);
        state.apply_entry(Position(8), &batch(vec![command], 100), &[]);
    }
}

#[test]
fn invalid_entries_are_detected_before_they_are_applied() {
    let state = with_topic("t");
    let check =
        |commands, runs: &[QueueRun]| state.check_entry(Position(80), &batch(commands, 100), runs);
    let misplaced = |first_offset, next| {
        let (topic, queue_id) = (Arc::from("t"), 0);
        Err(Misfit::Queue { topic, queue_id, first_offset, next })
    };
    assert_eq!(check(vec![], &[run("t", 0, 0, 3), run("t", 1, 0, 1)]), Ok(()));
    assert_eq!(check(vec![], &[run("t", 0, 1, 1)]), misplaced(1, 0));
    assert_eq!(check(vec![], &[run("t", 0, 0, 3), run("t", 1, 0, 1), run("t", 0, 3, 1)]), Ok(()));
    assert_eq!(check(vec![], &[run("t", 0, 0, 3), run("t", 0, 0, 1)]), misplaced(0, 3));
    let many = |last| (0..20).map(|id| run("t", id, 0, 1)).chain([last]).collect::<Vec<_>>();
    assert_eq!(check(vec![], &many(run("t", 0, 1, 1))), Ok(()));
    assert_eq!(check(vec![], &many(run("t", 0, 0, 1))), misplaced(0, 1));
    assert!(check(vec![], &[run("t", -1, 0, 1)]).is_err());
    assert_eq!(check(vec![], &[run("u", 0, 0, 1)]), Err(Misfit::Topic { topic: Arc::from("u") }));
    let create = || Command::create_topic_if_absent(&TopicConfig::new("u", 4, 6));
    assert_eq!(check(vec![create()], &[run("u", 0, 0, 1), run("t", 0, 0, 1)]), Ok(()));
    let gone = vec![create(), Command::delete_topic("u")];
    assert_eq!(check(gone, &[run("u", 0, 0, 1)]), Err(Misfit::Topic { topic: Arc::from("u") }));
    assert_eq!(
        check(vec![Command::advance_schedule(2, 0, 4), Command::advance_schedule(2, 4, 5)], &[]),
        Ok(())
    );
    let late = Misfit::Schedule { queue_id: 2, from: 3, until: 4, next: 0 };
    assert_eq!(check(vec![Command::advance_schedule(2, 3, 4)], &[]), Err(late));
    assert_eq!(check(vec![Command { kind: None }], &[]), Err(Misfit::Unknown));
}

fn at_level_1(topic: &str) -> State {
    let mut state = with_topic(topic);
    state.apply_entry(Position(16), &batch(vec![Command::raise_level(1)], 100), &[]);
    state
}

#[test]
fn a_recreated_topic_continues_its_offsets_from_feature_level_1_on() {
    let mut state = at_level_1("t");
    let mut apply = |at, commands, runs: &[QueueRun]| {
        state.apply_entry(Position(at), &batch(commands, 100), runs);
        state = State::restore(&state.snapshot()).unwrap();
        state.clone()
    };
    let create = || Command::create_topic_if_absent(&TopicConfig::new("t", 4, 6));
    apply(80, vec![], &[run("t", 1, 0, 3)]);
    let ended = apply(160, vec![Command::delete_topic("t")], &[]);
    assert_eq!((ended.topics().next_offset("t", 1), ended.topics().next_offset("t", 0)), (3, 0));
    let again = apply(240, vec![create()], &[run("t", 1, 3, 2)]);
    let topic = again.topics().get("t").unwrap();
    assert_eq!((topic.first_offset(1), topic.queues.next(1), topic.first_offset(0)), (3, 5, 0));
    assert_eq!(again.topics().ended_below(Position(1000), 9), Vec::<String>::new());
    let ended = apply(320, vec![Command::delete_topic("t")], &[]);
    assert_eq!(ended.topics().ended_below(Position(320), 9), Vec::<String>::new());
    assert_eq!(ended.topics().ended_below(Position(321), 9), ["t"]);
    let forgotten = apply(400, vec![Command::forget_topics(vec!["t".to_owned()]), create()], &[]);
    assert_eq!(forgotten.topics().next_offset("t", 1), 0);
}

#[test]
fn the_feature_level_never_decreases_and_newer_snapshots_are_rejected() {
    let mut state = at_level_1("t");
    state.apply_entry(Position(24), &batch(vec![Command::raise_level(0)], 100), &[]);
    assert_eq!((state.level(), with_topic("t").level()), (1, 0));
    // The format version is the first protobuf field: tag 1, a varint.
    assert_eq!(
        (&state.snapshot()[..2], &with_topic("t").snapshot()[..2]),
        (&[8, 2][..], &[8, 1][..])
    );
    let mut newer = state.snapshot();
    let unknown = u8::try_from(LEVEL).unwrap() + 2;
    newer[1] = unknown;
    assert_eq!(State::restore(&newer).unwrap_err(), SnapshotError::Newer(unknown.into()));
}

#[test]
fn the_list_of_skipped_invalid_log_entries_is_pruned_by_log_retention() {
    let mut state = with_topic("t");
    state.leave_out(LogIndex(5), Position(80));
    state.leave_out(LogIndex(7), Position(160));
    let mut state = State::restore(&state.snapshot()).unwrap();
    state.apply_entry(Position(240), &batch(vec![Command::retain(Position(100))], 100), &[]);
    let voids: Vec<_> = state.void_entries().iter().collect();
    assert_eq!(voids, [(LogIndex(7), Position(160))]);
}

#[test]
fn a_snapshot_of_another_format_is_refused() {
    assert_eq!(State::restore(&[]).unwrap_err(), SnapshotError::Format(0));
    std::assert_matches!(State::restore(&[0xff; 9]), Err(SnapshotError::Decode(_)));
}

#[derive(Debug, Clone)]
enum Step {
    Command(Command),
    Messages {
        topic: String,
        queue_id: i32,
        count: u32,
    },
    Deliver {
        queue_id: i32,
        count: i64,
    },
    Open {
        group: String,
        resumes: Option<i64>,
    },
    /// Applies a command to one of the transactions.
    Transaction {
        nth: usize,
        becomes: fn(i64) -> Command,
    },
    /// A group pops from its committed offset.
    Pop {
        group: String,
        topic: String,
        count: u32,
    },
    /// A batch of popped messages is acknowledged, or the first of them gets another visibility timeout.
    Popped {
        nth: usize,
        acks: bool,
    },
    Checkpoint,
}

fn step() -> impl Strategy<Value = Step> {
    let name = || prop::sample::select(vec!["a", "b", "%RETRY%g"]);
    prop_oneof![
        (name(), 1..9).prop_map(|(t, q)| Command::upsert_topic(&TopicConfig::new(t, q, 6)).into()),
        (name(), 1..9)
            .prop_map(|(t, q)| Command::create_topic_if_absent(&TopicConfig::new(t, q, 6)).into()),
        name().prop_map(|t| Command::delete_topic(t).into()),
        name().prop_map(|g| Command::upsert_group(&SubscriptionGroupConfig::new(g)).into()),
        (name(), any::<bool>()).prop_map(|(g, clean)| Command::delete_group(g, clean).into()),
        (name(), name(), 0..4, 0..99i64).prop_map(|(g, t, q, o)| commit(g, t, q, o).into()),
        (name(), name(), 0..4, 0..9i64)
            .prop_map(|(g, t, q, o)| Command::reset_offsets(vec![offset(g, t, q, o)]).into()),
        (name(), name(), 0..4, 0..9i64)
            .prop_map(|(g, t, q, o)| Command::reset_taken(offset(g, t, q, o)).into()),
        (0..9_999u64).prop_map(|p| Command::retain(Position(p)).into()),
        Just(Command::raise_level(1).into()),
        name().prop_map(|t| Command::forget_topics(vec![t.to_owned()]).into()),
        (name(), name(), name(), 0..4)
            .prop_map(|(g, c, t, q)| Command::lock_queues(g, c, vec![queue(t, q)]).into()),
        (name(), name(), name(), 0..4, 1_000..1_060i64)
            .prop_map(|(g, c, t, q, ms)| Command::release_locks(g, c, vec![queue(t, q)], ms).into()),
        (name(), 0..4, 1..5u32).prop_map(|(topic, queue_id, count)| Step::Messages {
            topic: topic.to_owned(),
            queue_id,
            count
        }),
        (0..3, 1..5i64).prop_map(|(queue_id, count)| Step::Deliver { queue_id, count }),
        (name(), prop::option::of(0..99i64))
            .prop_map(|(group, resumes)| Step::Open { group: group.to_owned(), resumes }),
        (0..9usize, prop::sample::select(becomes()))
            .prop_map(|(nth, becomes)| Step::Transaction { nth, becomes }),
        (name(), name(), 0..4u32).prop_map(|(group, topic, count)| Step::Pop {
            group: group.to_owned(),
            topic: topic.to_owned(),
            count
        }),
        (0..9usize, any::<bool>()).prop_map(|(nth, acks)| Step::Popped { nth, acks }),
        Just(Step::Checkpoint),
    ]
}

fn becomes() -> Vec<fn(i64) -> Command> {
    vec![
        Command::end_transaction,
        |transaction| Command::check_transactions(vec![transaction], 2_000 - transaction),
        |transaction| Command::keep_transaction(transaction, transaction + 1_000),
    ]
}

impl From<Command> for Step {
    fn from(command: Command) -> Step {
        Step::Command(command)
    }
}

proptest! {
    #[test]
    fn state_is_deterministic_across_snapshots_and_incremental_checkpoints(
        steps in prop::collection::vec(step(), 0..60)
    ) {
        let (mut state, mut other) = (State::default(), State::default());
        let mut kept: BTreeMap<Vec<u8>, Vec<u8>> = BTreeMap::new();
        for (i, step) in steps.into_iter().enumerate() {
            let at = Position(i as u64 * 64);
            let (commands, runs) = match step {
                Step::Command(command) => (vec![command], vec![]),
                Step::Messages { topic, queue_id, count } => {
                    let Some(known) = state.topics().get(&topic) else { continue };
                    (vec![], vec![run(&topic, queue_id, known.queues.next(queue_id), count)])
                }
                Step::Deliver { queue_id, count } => {
                    let from = state.schedule().next(queue_id);
                    (vec![Command::advance_schedule(queue_id, from, from + count)], vec![])
                }
                Step::Open { group, resumes } => {
                    let resumes = resumes.filter(|offset| !state.transactions().is_resumed(*offset));
                    (vec![Command::open_transaction(100 * i as i64, &group, 1_500, resumes)], vec![])
                }
                Step::Transaction { nth, becomes } => {
                    let Some((transaction, _)) = state.transactions().iter().nth(nth) else { continue };
                    (vec![becomes(transaction)], vec![])
                }
                Step::Pop { group, topic, count } => {
                    let from = state.offsets().get(&group, &topic, 0);
                    let start_offset = from.unwrap_or(0);
                    let pop = PopMessages {
                        group,
                        topic,
                        from,
                        until: start_offset + i64::from(count),
                        pop_time_ms: i as i64,
                        start_offset,
                        distances: (0..count).collect(),
                        ..PopMessages::default()
                    };
                    (vec![Kind::PopMessages(pop).into()], vec![])
                }
                Step::Popped { nth, acks } => {
                    let (mut all, _) = state.popped().visible_again(i64::MAX, usize::MAX);
                    if nth >= all.len() { continue };
                    let mut popped = all.swap_remove(nth);
                    if acks {
                        (vec![Command::ack_messages(vec![popped])], vec![])
                    } else {
                        popped.distances.truncate(1);
                        let (message, pop_time_ms) = (Some(popped), i as i64);
                        let change = ChangeInvisibleTime { message, pop_time_ms, invisible_ms: 9 };
                        (vec![Kind::ChangeInvisibleTime(change).into()], vec![])
                    }
                }
                Step::Checkpoint => {
                    for (key, value) in state.take_changes() {
                        match value {
                            Some(value) => drop(kept.insert(key, value)),
                            None => drop(kept.remove(&key)),
                        }
                    }
                    // The accumulated changes must add up to the whole state.
                    let loaded = State::from_entries(kept.clone().into_iter()).unwrap();
                    prop_assert_eq!(loaded.snapshot(), state.snapshot());
                    continue;
                }
            };
            let batch = batch(commands, 1_000 + i as i64);
            prop_assert_eq!(state.check_entry(at, &batch, &runs), Ok(()));
            let effects = state.apply_entry(at, &batch, &runs);
            // The other member restarts from its snapshot before each entry.
            other = State::restore(&other.snapshot()).unwrap();
            prop_assert_eq!(other.apply_entry(at, &batch, &runs), effects);
        }
        prop_assert_eq!(state.snapshot(), other.snapshot());
        prop_assert_eq!(state.digest(), other.digest());
    }
}
