//! State of the queues with per-topic retention: which messages expired early, and which were rewritten.
//!
//! Before retention deletes a segment, the leader rewrites the messages that must survive, keeping their
//! offsets. The records of one such entry form a rewritten range. A queue consists of rewritten ranges up to some
//! offset, followed by messages at their original positions. Offsets missing from the ranges were compacted away.
//!
//! Invariant: a queue's rewritten ranges do not overlap, and are in the retained log. If retention deletes one, the
//! queue's minimum offset moves past it, so no consumer silently skips a gap.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message as _;
use raft_log::Position;

use super::cow_map::CowMap;
use super::snapshot::{Key, SnapshotError, decode_error};
use super::{Command, Kind, LIGHT_QUEUE_ID, State};

/// A range of rewritten records of one queue, contiguous in the log and in offset order.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct RewrittenRange {
    /// The offset of the first record.
    #[prost(int64, tag = "1")]
    pub first_offset: i64,
    /// The offset of the last record.
    #[prost(int64, tag = "2")]
    pub last_offset: i64,
    /// The position of the first record. Encoded with a fixed width, because the value depends on the entry's length.
    #[prost(fixed64, required, tag = "3")]
    pub position: u64,
    /// The total length of the records.
    #[prost(uint32, tag = "4")]
    pub bytes: u32,
}

/// See [`super::Kind::Carry`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Carry {
    #[prost(string, tag = "1")]
    pub topic: String,
    #[prost(int32, tag = "2")]
    pub queue_id: i32,
    /// The first replaced offset. No existing rewritten range straddles it.
    #[prost(int64, tag = "3")]
    pub from: i64,
    /// The offset after the last one that is replaced.
    #[prost(int64, tag = "4")]
    pub until: i64,
    /// The rewritten records, or `None` if no message in the offset range survives.
    #[prost(message, optional, tag = "5")]
    pub stretch: Option<RewrittenRange>,
}

impl Carry {
    pub(crate) fn into_command(self) -> Command {
        if self.queue_id == LIGHT_QUEUE_ID { Kind::CarryQueued(self) } else { Kind::Carry(self) }
            .into()
    }
}

/// See [`super::Kind::Expire`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Expire {
    #[prost(string, tag = "1")]
    pub topic: String,
    /// The topic's creation position, so that a later incarnation is unaffected.
    #[prost(uint64, tag = "2")]
    pub created_position: u64,
    /// The first offset to retain, by queue id.
    #[prost(btree_map = "int32, int64", tag = "3")]
    pub offsets: BTreeMap<i32, i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
struct Bounds {
    /// Messages below this offset have expired.
    #[prost(int64, tag = "1")]
    expired_below: i64,
    /// Messages below this offset have been rewritten or dropped.
    #[prost(int64, tag = "2")]
    rewritten_until: i64,
}

/// The expiry bound and rewritten ranges of one queue.
#[derive(Debug, Clone, Default)]
pub struct KeptQueue {
    bounds: Bounds,
    /// The rewritten ranges, keyed by last offset.
    stretches: CowMap<i64, RewrittenRange>,
}

impl KeptQueue {
    /// Returns the offset below which messages have expired.
    pub fn expired_below(&self) -> i64 {
        self.bounds.expired_below
    }

    /// Returns the offset below which messages have been rewritten or dropped.
    pub fn rewritten_until(&self) -> i64 {
        self.bounds.rewritten_until
    }

    /// Iterates over the rewritten ranges that end at or after `offset`.
    pub fn ranges_from(&self, offset: i64) -> impl DoubleEndedIterator<Item = RewrittenRange> + '_ {
        self.stretches.range(offset..).map(|(_, stretch)| *stretch)
    }

    /// Returns the offset after the last rewritten range stored before `position`.
    pub fn end_of_ranges_before(&self, position: Position) -> Option<i64> {
        let last = self.stretches.values().rfind(|stretch| stretch.position < position.0)?;
        Some(last.last_offset + 1)
    }
}

/// The queues with expired or rewritten messages, by topic and queue id.
#[derive(Debug, Clone, Default)]
pub struct KeptQueues(CowMap<Arc<str>, BTreeMap<i32, KeptQueue>>);

impl KeptQueues {
    /// Returns a queue's state, if any of its messages expired early or were rewritten.
    pub fn get(&self, topic: &str, queue_id: i32) -> Option<&KeptQueue> {
        self.0.get(topic)?.get(&queue_id)
    }

    /// Returns whether no queue has expired or rewritten messages.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the total size of a topic's rewritten ranges.
    pub fn rewritten_bytes(&self, topic: &str) -> u64 {
        let queues = self.0.get(topic).into_iter().flat_map(BTreeMap::values);
        queues.flat_map(|queue| queue.stretches.values()).map(|it| u64::from(it.bytes)).sum()
    }

    fn queue_mut(&mut self, topic: &Arc<str>, queue_id: i32) -> &mut KeptQueue {
        self.0.get_or_default(Arc::clone(topic)).entry(queue_id).or_default()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Key> + '_ {
        self.0.iter().flat_map(|(topic, queues)| keys_of(topic, queues))
    }

    /// Encodes one state item: the rewritten range with this last offset, or for `None` the queue's bounds.
    pub(super) fn encode(&self, topic: &str, queue_id: i32, last: Option<i64>) -> Option<Vec<u8>> {
        let queue = self.get(topic, queue_id)?;
        match last {
            Some(last) => Some(queue.stretches.get(&last)?.encode_to_vec()),
            None => Some(queue.bounds.encode_to_vec()),
        }
    }

    pub(super) fn read(&mut self, name: &str, value: &[u8]) -> Result<(), SnapshotError> {
        let mut parts = name.split('\0');
        let topic = parts.next().unwrap_or_default().into();
        let queue_id = parts.next().unwrap_or_default().parse().map_err(decode_error)?;
        let queue = self.queue_mut(&topic, queue_id);
        if parts.next().is_some() {
            let stretch = RewrittenRange::decode(value).map_err(decode_error)?;
            queue.stretches.insert(stretch.last_offset, stretch);
        } else {
            queue.bounds = Bounds::decode(value).map_err(decode_error)?;
        }
        Ok(())
    }
}

fn keys_of<'a>(
    topic: &'a Arc<str>,
    queues: &'a BTreeMap<i32, KeptQueue>,
) -> impl Iterator<Item = Key> + 'a {
    queues.iter().flat_map(move |(queue_id, queue)| {
        let items = std::iter::once(None).chain(queue.stretches.keys().copied().map(Some));
        items.map(move |last| Key::KeptQueue(Arc::clone(topic), *queue_id, last))
    })
}

impl State {
    /// See [`KeptQueues`].
    pub fn kept_queues(&self) -> &KeptQueues {
        &self.kept_queues
    }

    /// Returns the name of a queue's topic, or of the light queue itself, if that exists.
    fn owner_of(&self, name: &str, queue_id: i32) -> Option<&Arc<str>> {
        match queue_id {
            LIGHT_QUEUE_ID => self.light_queues.name(name),
            _ => self.topics.by_name.get_key_value(name).map(|(name, _)| name),
        }
    }

    pub(super) fn apply_rewrite(&mut self, carry: &Carry) {
        let Some(topic) = self.owner_of(&carry.topic, carry.queue_id) else { return };
        let (topic, queue_id) = (Arc::clone(topic), carry.queue_id);
        if carry.from > self.kept_queues.queue_mut(&topic, queue_id).rewritten_until() {
            // The messages in the gap are gone: they expired, or the topic had no retention rule at the time.
            self.expire_queue(&topic, queue_id, carry.from);
        }
        let queue = self.kept_queues.queue_mut(&topic, queue_id);
        queue.bounds.rewritten_until = queue.bounds.rewritten_until.max(carry.until);
        let replaced = queue.stretches.remove_range(carry.from..carry.until.max(carry.from));
        let mut items = Vec::from_iter(replaced.into_iter().map(Some));
        if let Some(stretch) = carry.stretch {
            queue.stretches.insert(stretch.last_offset, stretch);
            items.push(Some(stretch.last_offset));
        }
        let key = |last| Key::KeptQueue(Arc::clone(&topic), queue_id, last);
        self.changed.extend(items.into_iter().chain([None]).map(key));
    }

    pub(super) fn expire(&mut self, expire: &Expire) {
        let Some((topic, known)) = self.topics.by_name.get_key_value(&*expire.topic) else {
            return;
        };
        if known.created_position.0 == expire.created_position {
            let topic = Arc::clone(topic);
            for (queue_id, offset) in &expire.offsets {
                self.expire_queue(&topic, *queue_id, *offset);
            }
        }
    }

    fn expire_queue(&mut self, topic: &Arc<str>, queue_id: i32, below: i64) {
        let queue = self.kept_queues.queue_mut(topic, queue_id);
        queue.bounds.expired_below = queue.bounds.expired_below.max(below);
        let gone = queue.stretches.remove_range(..below).into_iter().map(Some);
        let key = |last| Key::KeptQueue(Arc::clone(topic), queue_id, last);
        self.changed.extend(gone.chain([None]).map(key));
    }

    pub(super) fn retain_kept_queues(&mut self, position: Position) {
        let mut cut = Vec::new();
        for (topic, queues) in self.kept_queues.0.iter() {
            for (queue_id, queue) in queues {
                let behind = queue.end_of_ranges_before(position);
                cut.extend(behind.map(|offset| (Arc::clone(topic), *queue_id, offset)));
            }
        }
        for (topic, queue_id, offset) in cut {
            self.expire_queue(&topic, queue_id, offset);
        }
    }

    pub(super) fn forget_kept_queues(&mut self, topic: &Arc<str>) {
        if let Some(queues) = self.kept_queues.0.remove(topic) {
            self.changed.extend(keys_of(topic, &queues));
        }
    }

    /// Returns whether a queue's rewritten ranges are in order and its topic exists.
    pub(super) fn is_kept_in_order(&self, topic: &str, queue_id: i32, last: Option<i64>) -> bool {
        let Some(queue) = self.kept_queues.get(topic, queue_id) else { return true };
        let follows = last.and_then(|last| queue.stretches.get(&last)).is_none_or(|stretch| {
            let before = queue.stretches.range(..stretch.last_offset).next_back();
            before.is_none_or(|(last, _)| *last < stretch.first_offset)
                && stretch.last_offset < queue.rewritten_until()
        });
        follows && self.owner_of(topic, queue_id).is_some()
    }
}
