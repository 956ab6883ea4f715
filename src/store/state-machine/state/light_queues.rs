//! Light queues: the next offset of each, see [`raftmq_protocol::light_queue`].
//!
//! A light queue is created by its first message, and removed once retention has deleted all its messages. Queues
//! created later, including one with the same name, start above the offsets of all removed queues. So a long-absent
//! consumer never holds an offset beyond the new messages.
//!
//! A gateway's queue begins at zero and is kept while the gateway uses it. So the gateway can tell how many messages
//! retention has removed.
//!
//! Invariant: a light queue's offsets have no gaps while the queue exists, and are never reused.

use std::ops::Bound;
use std::sync::Arc;

use prost::{DecodeError, Message as _};
use raft_log::Position;
use raftmq_protocol::{gateway, lite_topic};

use super::QueueRun;
use super::cow_map::CowMap;

/// The queue id used for light queues in runs and indexes. No topic has this queue id, so a topic and a light queue may
/// share a name.
pub const LIGHT_QUEUE_ID: i32 = -1;

/// One light queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LightQueue {
    /// Offset of its first message.
    pub first: i64,
    /// Offset that its next message gets.
    pub next: i64,
    /// Position of the entry with its first message.
    pub first_position: Position,
    /// Position of the entry with its last message.
    pub last_position: Position,
}

/// All light queues that have messages.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LightQueues {
    by_name: CowMap<Arc<str>, LightQueue>,
    /// The offset at which new queues begin.
    begin: i64,
    /// Number of gateway queues in `by_name`.
    of_gateways: usize,
}

#[derive(Clone, PartialEq, prost::Message)]
struct LightQueueValue {
    #[prost(int64, tag = "1")]
    first: i64,
    #[prost(int64, tag = "2")]
    next: i64,
    #[prost(uint64, tag = "3")]
    first_position: u64,
    #[prost(uint64, tag = "4")]
    last_position: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct BeginValue {
    #[prost(int64, tag = "1")]
    begin: i64,
}

impl LightQueues {
    /// Returns the named queue, if it currently exists.
    pub fn get(&self, name: &str) -> Option<&LightQueue> {
        self.by_name.get(name)
    }

    /// Returns the interned name of a queue, if the queue exists.
    pub(super) fn name(&self, name: &str) -> Option<&Arc<str>> {
        self.by_name.get_key_value(name).map(|(name, _)| name)
    }

    /// Iterates over the queue names with a prefix.
    pub fn with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Arc<str>> {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let named = self.by_name.range::<str, _>(from).map(|(name, _)| name);
        named.take_while(move |name| name.starts_with(prefix))
    }

    /// Returns the queues of a parent topic's lite topics.
    pub(super) fn below(&self, parent: &str) -> Vec<String> {
        self.with_prefix(&lite_topic::queue(parent, "")).map(ToString::to_string).collect()
    }

    /// Returns the offset at which new queues begin.
    pub fn begin(&self) -> i64 {
        self.begin
    }

    /// Returns the offset that the next message of a queue gets, whether the queue is known or not.
    pub fn next_offset(&self, name: &str) -> i64 {
        self.get(name).map_or_else(|| self.begin_of(name), |queue| queue.next)
    }

    /// Returns the offset at which a new queue with this name would start.
    pub(crate) fn begin_of(&self, name: &str) -> i64 {
        if gateway::is_queue(name) { 0 } else { self.begin }
    }

    /// Returns the number of light queues that clients can address.
    pub fn count(&self) -> usize {
        self.by_name.len() - self.of_gateways
    }

    /// Returns up to `queues_max` queues with no message at or after `position`.
    pub fn idle_below(
        &self,
        position: Position,
        queues_max: usize,
    ) -> impl Iterator<Item = (&Arc<str>, &LightQueue)> {
        let idle = self.by_name.iter().filter(move |(_, queue)| queue.last_position < position);
        idle.take(queues_max)
    }

    /// Appends a run of messages from the entry at `at`. The run must start at the queue's next offset.
    pub(super) fn advance(&mut self, at: Position, run: &QueueRun) {
        let (first, begin) = (run.first_offset, self.begin_of(&run.topic));
        self.of_gateways +=
            usize::from(gateway::is_queue(&run.topic) && self.get(&run.topic).is_none());
        let known = self.by_name.get_or_insert_with(Arc::clone(&run.topic), || LightQueue {
            first,
            next: begin,
            first_position: at,
            last_position: at,
        });
        assert_eq!(
            known.next, first,
            "the log assigns offset {first} of light queue {}, but {} is next",
            run.topic, known.next
        );
        known.next += i64::from(run.count);
        known.last_position = at;
    }

    /// Removes queues, and returns the names of those that existed.
    pub(super) fn forget(&mut self, names: &[String]) -> Vec<Arc<str>> {
        let known = names.iter().filter_map(|name| self.by_name.remove_entry(name.as_str()));
        let mut forgotten = Vec::new();
        for (name, queue) in known {
            self.begin = self.begin.max(queue.next);
            self.of_gateways -= usize::from(gateway::is_queue(&name));
            forgotten.push(name);
        }
        debug_assert!(self.of_gateways <= self.by_name.len(), "only existing queues are counted");
        forgotten
    }

    /// Copies the named queues, for the dry run of an entry.
    pub(super) fn part<'a>(&self, names: impl Iterator<Item = &'a str>) -> LightQueues {
        let known = names.filter_map(|name| self.by_name.get_key_value(name));
        let by_name = CowMap::from_iter(known.map(|(name, queue)| (Arc::clone(name), *queue)));
        let of_gateways = by_name.keys().filter(|name| gateway::is_queue(name)).count();
        LightQueues { by_name, begin: self.begin, of_gateways }
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_name.keys()
    }

    pub(super) fn encode(&self, name: &str) -> Option<Vec<u8>> {
        let LightQueue { first, next, first_position, last_position } = *self.get(name)?;
        let (first_position, last_position) = (first_position.0, last_position.0);
        Some(LightQueueValue { first, next, first_position, last_position }.encode_to_vec())
    }

    pub(super) fn read(&mut self, name: &str, value: &[u8]) -> Result<(), DecodeError> {
        let LightQueueValue { first, next, first_position, last_position } =
            LightQueueValue::decode(value)?;
        let (first_position, last_position) = (Position(first_position), Position(last_position));
        let queue = LightQueue { first, next, first_position, last_position };
        let is_new = self.by_name.insert(Arc::from(name), queue).is_none();
        self.of_gateways += usize::from(is_new && gateway::is_queue(name));
        Ok(())
    }

    pub(super) fn encode_begin(&self) -> Option<Vec<u8>> {
        (self.begin > 0).then(|| BeginValue { begin: self.begin }.encode_to_vec())
    }

    pub(super) fn read_begin(&mut self, value: &[u8]) -> Result<(), DecodeError> {
        self.begin = BeginValue::decode(value)?.begin;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(queue: &str, first_offset: i64, count: u32) -> QueueRun {
        QueueRun { topic: Arc::from(queue), queue_id: LIGHT_QUEUE_ID, first_offset, count }
    }

    #[test]
    fn new_lmq_queues_start_at_the_end_offset_of_a_removed_idle_lmq_queue() {
        let mut queues = LightQueues::default();
        queues.advance(Position(10), &run("%LMQ%a", 0, 3));
        queues.advance(Position(20), &run("%LMQ%b", 0, 1));
        queues.advance(Position(30), &run("%LMQ%b", 1, 1));
        let idle = |queues: &LightQueues| -> Vec<String> {
            queues.idle_below(Position(30), 9).map(|(name, _)| name.to_string()).collect()
        };
        assert_eq!(idle(&queues), ["%LMQ%a"]);
        let names = [idle(&queues), vec!["%LMQ%never".to_owned()]].concat();
        assert_eq!(queues.forget(&names).len(), 1);
        assert_eq!((queues.count(), queues.begin()), (1, 3));
        for name in ["%LMQ%a", "%LMQ%new"] {
            assert_eq!(queues.next_offset(name), 3);
        }
        assert_eq!(queues.next_offset("%LMQ%b"), 2, "it goes on");
        queues.advance(Position(40), &run("%LMQ%a", 3, 1));
        let again = queues.get("%LMQ%a").copied();
        let (first_position, last_position) = (Position(40), Position(40));
        assert_eq!(again, Some(LightQueue { first: 3, next: 4, first_position, last_position }));
    }
}
