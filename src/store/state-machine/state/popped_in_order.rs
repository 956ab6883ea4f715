//! Unacked messages of ordered (FIFO) pops.
//!
//! A queue has at most one ordered batch. The group's offset stays at the batch's first unacked message, and advances
//! with the acks. While any unacked message is invisible, no other consumer gets messages from the queue. After the
//! timeout, messages are redelivered from the group's offset, and the attempts are counted.
//!
//! Invariant: only acks for the most recent pop take effect.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::State;
use super::command::{AckedBatch, ChangeInvisibleTime, CommittedOffset, PopMessages};
use super::popped::{BatchId, GroupQueue, Popped, PoppedBatch};
use super::snapshot::Key;

/// The unacked batch of an ordered pop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoppedInOrder {
    /// The batch's id.
    pub id: BatchId,
    pub(super) batch: PoppedBatch,
    /// An id shared by all retries of one pop. A retry receives the messages even while they are invisible. Empty if
    /// the consumer does not retry pops.
    pub attempt_id: Arc<str>,
    /// Per-message overrides of the visibility deadline, by relative offset.
    pub(super) visible_at_ms: BTreeMap<u32, i64>,
    /// Each message's number of earlier deliveries.
    pub(super) attempts: Vec<u32>,
}

impl PoppedInOrder {
    /// Returns the time by which all unacked messages are visible again.
    pub fn visible_at_ms(&self) -> i64 {
        let common_ms = self.id.visible_at_ms(&self.batch);
        let visible = self.batch.unacked().map(|at| self.visible_at_ms.get(&at).copied());
        visible.map(|at_ms| at_ms.unwrap_or(common_ms)).max().unwrap_or(i64::MIN)
    }

    /// Returns whether the message at an offset is not acknowledged.
    pub fn is_in_flight(&self, offset: i64) -> bool {
        let distance = offset.checked_sub(self.id.start_offset);
        let distance = distance.and_then(|distance| u32::try_from(distance).ok());
        distance.is_some_and(|distance| self.batch.bit(distance).is_some())
    }

    /// Returns whether a pop with `attempt_id` is a retry of this one.
    pub fn is_repeated_by(&self, attempt_id: &str) -> bool {
        !attempt_id.is_empty() && *self.attempt_id == *attempt_id
    }

    /// Iterates over each message's offset and number of earlier deliveries.
    pub fn attempts(&self) -> impl Iterator<Item = (i64, u32)> + '_ {
        let offsets = self.batch.distances.iter().map(|at| self.id.start_offset + i64::from(*at));
        offsets.zip(self.attempts.iter().copied())
    }

    /// Returns the first offset that is not acknowledged.
    fn next_offset(&self) -> i64 {
        let last = self.batch.distances.last().map_or(0, |last| i64::from(*last) + 1);
        let next = self.batch.unacked().next().map_or(last, i64::from);
        self.id.start_offset.saturating_add(next)
    }
}

impl Popped {
    /// Returns a queue's ordered batch, if it has unacked messages.
    pub fn in_order(&self, group: &str, topic: &str, queue_id: i32) -> Option<&PoppedInOrder> {
        self.queue(group, topic, queue_id)?.in_order.as_ref()
    }

    /// Resolves an ack to its ordered batch and the relative offsets in that batch. After a change of visibility
    /// timeout, a receipt handle uses the message's own offset as the start offset.
    fn named_in_order(&mut self, named: &AckedBatch) -> Option<(&mut PoppedInOrder, Vec<u32>)> {
        let in_flight = self.queue_mut(&named.group, &named.topic, named.queue_id)?;
        let popped = in_flight.in_order.as_mut()?;
        if popped.id.pop_time_ms != named.pop_time_ms {
            return None;
        }
        let after = named.start_offset.checked_sub(popped.id.start_offset)?;
        let distances = named.distances.iter().filter_map(|at| {
            let distance = u32::try_from(after.checked_add(i64::from(*at))?).ok()?;
            popped.batch.bit(distance).map(|_| distance)
        });
        let distances = distances.collect();
        Some((popped, distances))
    }
}

impl State {
    /// Records an ordered pop, replacing the previous ordered batch.
    pub(super) fn pop_in_order(&mut self, queue: GroupQueue, pop: &PopMessages, attempt_id: &str) {
        let id = BatchId { pop_time_ms: pop.pop_time_ms, start_offset: pop.start_offset };
        let Some(batch) = PoppedBatch::of(pop) else { return };
        let before = self.popped.in_order(&queue.group, &queue.topic, queue.queue_id);
        let known: BTreeMap<i64, u32> =
            before.into_iter().flat_map(PoppedInOrder::attempts).collect();
        let is_repeated = before.is_some_and(|before| before.is_repeated_by(attempt_id));
        let attempts = pop.distances.iter().map(|distance| {
            let known = known.get(&(pop.start_offset + i64::from(*distance)));
            known.map_or(0, |attempts| attempts.saturating_add(u32::from(!is_repeated)))
        });
        let attempts = attempts.collect();
        let (attempt_id, visible_at_ms) = (Arc::from(attempt_id), BTreeMap::new());
        let popped = PoppedInOrder { id, batch, attempt_id, visible_at_ms, attempts };
        self.popped.set_in_order(&queue, Some(popped));
        self.changed.insert(Key::Popped(queue));
    }

    /// Acks messages of an ordered pop, and advances the group's offset past them.
    pub(super) fn ack_in_order(&mut self, named: &AckedBatch) {
        let Some((popped, distances)) = self.popped.named_in_order(named) else { return };
        if popped.batch.acknowledge(&distances) == 0 {
            return;
        }
        let (offset, is_done) = (popped.next_offset(), popped.batch.unacked == 0);
        let AckedBatch { group, topic, queue_id, .. } = named.clone();
        let Some(queue) = self.group_queue(&group, &topic, queue_id) else { return };
        if is_done {
            self.popped.set_in_order(&queue, None);
        }
        // A pull consumer may already have advanced the group's offset.
        if self.offsets.get(&group, &topic, queue_id).is_none_or(|committed| committed < offset) {
            self.set_offset(&CommittedOffset { group, topic, queue_id, offset });
        }
        self.changed.insert(Key::Popped(queue));
    }

    /// Drops a group's ordered batches. The committed offsets precede these messages, so they are redelivered.
    pub(super) fn end_popped_in_order(&mut self, group: &str) {
        for queue in self.popped.queues_of(group) {
            if self.popped.in_order(group, &queue.topic, queue.queue_id).is_some() {
                self.popped.set_in_order(&queue, None);
                self.changed.insert(Key::Popped(queue));
            }
        }
    }

    /// Changes the visibility timeout of a message in an ordered batch. The batch id is unchanged.
    pub(super) fn change_in_order(&mut self, change: &ChangeInvisibleTime) {
        let Some(named) = &change.message else { return };
        let Some((popped, distances)) = self.popped.named_in_order(named) else { return };
        let visible_at_ms = change.pop_time_ms.saturating_add(change.invisible_ms);
        popped.visible_at_ms.extend(distances.into_iter().map(|at| (at, visible_at_ms)));
        if let Some(queue) = self.group_queue(&named.group, &named.topic, named.queue_id) {
            self.changed.insert(Key::Popped(queue));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raft_log::Position;
    use raftmq_protocol::group::SubscriptionGroupConfig;
    use raftmq_protocol::topic::TopicConfig;

    use super::*;
    use crate::state::{Command, CommandBatch, Kind, LIGHT_QUEUE_ID, QueueRun, level};

    fn apply(state: &mut State, command: impl Into<Command>) {
        let batch = CommandBatch { commands: vec![command.into()], store_timestamp_ms: 1 };
        state.apply_entry(Position(8), &batch, &[]);
        *state = State::restore(&state.snapshot()).unwrap();
    }

    /// Returns a state with an ordered pop of messages 5 to 7 at time 100, with a visibility timeout of 50 ms.
    fn with_popped() -> State {
        let mut state = State::default();
        apply(&mut state, Command::create_topic_if_absent(&TopicConfig::new("t", 4, 6)));
        apply(&mut state, Command::create_group_if_absent(&SubscriptionGroupConfig::new("g")));
        pop(&mut state, 100, None, "a", 5, 3);
        state
    }

    fn pop(
        state: &mut State,
        at_ms: i64,
        from: Option<i64>,
        attempt: &str,
        first: i64,
        count: u32,
    ) {
        let pop = PopMessages {
            group: "g".into(),
            topic: "t".into(),
            queue_id: 1,
            from,
            until: first,
            pop_time_ms: at_ms,
            invisible_ms: 50,
            start_offset: first,
            distances: (0..count).collect(),
            attempt_id: Some(attempt.into()),
        };
        apply(state, Kind::PopMessages(pop));
    }

    fn named(pop_time_ms: i64, offset: i64) -> AckedBatch {
        AckedBatch {
            group: "g".into(),
            topic: "t".into(),
            queue_id: 1,
            pop_time_ms,
            start_offset: offset,
            distances: vec![0],
        }
    }

    fn ack(state: &mut State, pop_time_ms: i64, offset: i64) -> Option<i64> {
        apply(state, Command::ack_messages(vec![named(pop_time_ms, offset)]));
        state.offsets().get("g", "t", 1)
    }

    fn attempts(state: &State) -> Vec<(i64, u32)> {
        state.popped().in_order("g", "t", 1).unwrap().attempts().collect()
    }

    #[test]
    fn an_ordered_pop_keeps_the_consumer_offset_at_the_first_unacked_message() {
        let mut state = with_popped();
        assert_eq!(state.offsets().get("g", "t", 1), Some(5));
        assert_eq!(ack(&mut state, 100, 6), Some(5));
        assert_eq!(ack(&mut state, 100, 5), Some(7));
        assert_eq!(ack(&mut state, 99, 7), Some(7), "another pop");
        assert_eq!(ack(&mut state, 100, 7), Some(8));
        assert_eq!(state.popped(), &Popped::default(), "the queue is free");
    }

    #[test]
    fn an_ordered_pop_blocks_its_queue_until_all_messages_are_acked_or_visible() {
        let mut state = with_popped();
        let visible_at_ms =
            |state: &State| state.popped().in_order("g", "t", 1).unwrap().visible_at_ms();
        assert_eq!(visible_at_ms(&state), 150);
        let message = Some(named(100, 6));
        let change = ChangeInvisibleTime { message, pop_time_ms: 120, invisible_ms: 70 };
        apply(&mut state, Kind::ChangeInvisibleTime(change));
        assert_eq!(visible_at_ms(&state), 190);
        ack(&mut state, 100, 6);
        assert_eq!(visible_at_ms(&state), 150);
        assert_eq!(state.popped().visible_again(i64::MAX, 9), (vec![], None), "no copy is made");
    }

    #[test]
    fn removing_a_lite_topic_clears_its_in_flight_pops_and_offsets() {
        let queue = "%LMQ%$t$lite";
        let mut state = with_popped();
        let run =
            QueueRun { topic: queue.into(), queue_id: LIGHT_QUEUE_ID, first_offset: 0, count: 2 };
        let batch = CommandBatch {
            commands: vec![Command::raise_level(level::LIGHT_QUEUES)],
            store_timestamp_ms: 1,
        };
        state.apply_entry(Position(9), &batch, &[run]);
        let pop = PopMessages {
            group: "g".into(),
            topic: queue.into(),
            queue_id: 0,
            pop_time_ms: 100,
            invisible_ms: 50,
            distances: vec![0, 1],
            attempt_id: Some(String::new()),
            ..PopMessages::default()
        };
        let in_flight = |state: &State| state.popped().in_order("g", queue, 0).is_some();
        apply(&mut state, Kind::PopMessages(pop.clone()));
        assert!(!in_flight(&state), "an earlier version ignores it");
        apply(&mut state, Command::raise_level(level::LITE_TOPICS));
        apply(&mut state, Kind::PopMessages(pop));
        assert!(in_flight(&state));
        let acked = AckedBatch { topic: queue.into(), queue_id: 0, ..named(100, 0) };
        apply(&mut state, Command::ack_messages(vec![acked]));
        assert_eq!(state.offsets().get("g", queue, 0), Some(1));
        apply(&mut state, Command::forget_light_queues(vec![queue.to_owned()]));
        assert!(!in_flight(&state));
        assert_eq!(state.offsets().get("g", queue, 0), None);
        assert!(state.popped().in_order("g", "t", 1).is_some(), "others stay");
    }

    #[test]
    fn an_ordered_pop_with_the_same_attempt_id_does_not_count_as_a_redelivery() {
        let mut state = with_popped();
        assert_eq!(attempts(&state), [(5, 0), (6, 0), (7, 0)]);
        pop(&mut state, 110, Some(5), "a", 5, 3);
        assert_eq!(attempts(&state), [(5, 0), (6, 0), (7, 0)]);
        pop(&mut state, 200, Some(5), "b", 5, 2);
        pop(&mut state, 300, Some(5), "", 5, 4);
        assert_eq!(attempts(&state), [(5, 2), (6, 2), (7, 0), (8, 0)]);
        pop(&mut state, 400, Some(5), "", 5, 1);
        assert_eq!(attempts(&state), [(5, 3)], "no id is no repetition");
        let offset =
            CommittedOffset { group: "g".into(), topic: "t".into(), queue_id: 1, offset: 0 };
        apply(&mut state, Command::reset_offsets(vec![offset]));
        assert_eq!(state.popped(), &Popped::default());
    }
}
