//! Checks the invariants of the state in debug builds.
//!
//! A state item is checked when it is encoded after a change, at about the cost of the change. A state restored from
//! inconsistent items is bad input rather than a bug: it is not checked here, and the digest comparison between members
//! detects it.

use raftmq_protocol::light_queue;

use super::snapshot::Key;
use super::{State, Topic};

/// The invariant that does not hold.
pub(super) type Violation = &'static str;

/// `Ok` if the invariant holds.
pub(super) fn holds(is_true: bool, invariant: Violation) -> Result<(), Violation> {
    if is_true { Ok(()) } else { Err(invariant) }
}

impl State {
    /// Records whether a restored state breaks an invariant already.
    pub(super) fn note_if_broken(&mut self) {
        let is_broken = |key| self.check_item(&key).is_err();
        self.came_broken = cfg!(debug_assertions) && self.keys().any(is_broken);
    }

    /// Asserts the invariants of a state item that has changed.
    pub(super) fn assert_item(&self, key: &Key) {
        if !self.came_broken {
            debug_assert_eq!(self.check_item(key), Ok(()), "{key:?}");
        }
    }

    fn check_item(&self, key: &Key) -> Result<(), Violation> {
        match key {
            Key::Meta => {
                let ends = self.tiers().iter().map(|tier| tier.until);
                let bounds = std::iter::once(self.min_position.0).chain(ends);
                holds(bounds.is_sorted_by(|a, b| a < b), "tiers are retained and in log order")
            }
            Key::Topic(name) | Key::Ended(name) => match self.topics.get(name) {
                Some(topic) => self.check_topic(name, topic),
                None => self.check_no_topic(name),
            },
            Key::Group(name) | Key::RequestModes(name) => holds(
                self.groups.get(name).is_some() || self.request_modes.encode_group(name).is_none(),
                "only a group that exists has consume modes",
            ),
            Key::Offsets(group, topic) => self.check_offsets(group, topic),
            Key::Subscription(group, topic) => holds(
                self.subscriptions.get(group, topic).is_none()
                    || (self.groups.get(group).is_some() && self.topics.get(topic).is_some()),
                "a subscription has a group and a topic",
            ),
            Key::EarlyStart(group, topic) => holds(
                self.early_starts.get(group, topic).is_none()
                    || (self.groups.get(group).is_some()
                        && self.topics.get(topic).is_some()
                        && self.offsets.progress(group, topic).is_none()),
                "an early start has a group and a topic, and no offsets",
            ),
            Key::Locks(group) => self.check_locks(group),
            Key::Popped(queue) => {
                let Some(in_flight) = self.popped.queue(&queue.group, &queue.topic, queue.queue_id)
                else {
                    return Ok(());
                };
                holds(self.has_offsets(&queue.topic), "messages in flight have a topic")?;
                let has_group = self.groups.get(&queue.group).is_some();
                holds(has_group || in_flight.in_order.is_none(), "a pop in order has a group")?;
                self.popped.check(queue, in_flight)
            }
            Key::LightQueue(name) => holds(
                self.light_queues.get(name).is_none_or(|queue| {
                    queue.first < queue.next && queue.first_position <= queue.last_position
                }),
                "a light queue has had a message, and its positions rise",
            ),
            Key::KeptQueue(topic, queue_id, last) => holds(
                self.is_kept_in_order(topic, *queue_id, *last),
                "stretches have a topic, and do not overlap",
            ),
            Key::Transactions(item) => self.transactions.check_item(*item),
            Key::RecalledTimers => {
                let progress = self.timers.progress();
                let all_pending =
                    self.timers.recalled().iter().all(|timer| !progress.has_left(*timer));
                holds(all_pending, "recalled timers have not left")
            }
            _ => Ok(()),
        }
    }

    fn check_topic(&self, name: &str, topic: &Topic) -> Result<(), Violation> {
        holds(!self.topics.ended.contains_key(name), "a topic that exists has not ended")?;
        let mut begins = (0..).zip(topic.begins.as_slice());
        let are_in_order = begins.all(|(queue_id, first)| *first <= topic.queues.next(queue_id));
        holds(are_in_order, "a queue does not end before it begins")
    }

    fn check_no_topic(&self, name: &str) -> Result<(), Violation> {
        // A light queue may have the name of a deleted topic.
        let has_none = light_queue::is_light(name) || self.offsets.groups_of(name).next().is_none();
        holds(has_none, "a deleted topic leaves no offsets")
    }

    fn check_offsets(&self, group: &str, topic: &str) -> Result<(), Violation> {
        let is_set = self.offsets.progress(group, topic).is_some();
        holds(!is_set || self.has_offsets(topic), "offsets have a topic")?;
        let mut resets = self.offsets.resets_in(group, topic).into_iter().flatten();
        let are_set =
            resets.all(|(queue_id, _)| self.offsets.get(group, topic, *queue_id).is_some());
        holds(are_set, "a reset has set an offset")
    }

    fn check_locks(&self, group: &str) -> Result<(), Violation> {
        let Some(locks) = self.locks.of_group(group) else { return Ok(()) };
        holds(!locks.is_empty(), "a group without locks is not kept")?;
        locks.iter().try_for_each(|((topic, _), lock)| {
            holds(self.topics.get(topic).is_some(), "a lock has a topic")?;
            holds(lock.granted_ms <= self.locks.lease_time_ms(), "lease time never goes back")
        })
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use raft_log::Position;
    use raftmq_protocol::topic::TopicConfig;

    use super::*;
    use crate::state::{Command, CommandBatch, CommittedOffset};

    /// Returns a state with a consumer offset for a topic that no longer exists.
    fn with_orphan() -> State {
        let offset =
            CommittedOffset { group: "g".into(), topic: "t".into(), queue_id: 0, offset: 1 };
        let topic = Command::upsert_topic(&TopicConfig::new("t", 1, 6));
        let commands = vec![topic, Command::commit_offsets(vec![offset])];
        let mut state = State::default();
        state.apply_entry(Position(8), &CommandBatch { commands, store_timestamp_ms: 1 }, &[]);
        state.topics.by_name.remove("t");
        state
    }

    #[test]
    #[should_panic(expected = "a deleted topic leaves no offsets")]
    fn a_state_change_that_breaks_an_invariant_panics() {
        with_orphan().take_changes();
    }

    #[test]
    fn an_invariant_violation_restored_from_a_snapshot_does_not_panic() {
        let mut state = State::restore(&with_orphan().snapshot()).expect("it decodes");
        state.changed.insert(Key::Topic("t".into()));
        state.take_changes();
    }
}
