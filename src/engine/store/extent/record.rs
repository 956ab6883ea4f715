//! The fields of a record that the indexes need.
//!
//! Invariant: they depend only on the record's bytes, so an index that is rebuilt from the log is
//! the same.

use raft_log::Position;
use raftmq_base::hash::hash_bytes;
use raftmq_protocol::light_queue;
use raftmq_protocol::names::TIMER_TOPIC;
use raftmq_protocol::properties::Indexed;
use raftmq_protocol::record::RecordView;
use raftmq_protocol::sysflag;
use raftmq_protocol::timer;

use crate::store::StoreError;

/// Stands for the queue of a carried record, which has its place in its queue already.
const CARRIED_QUEUE_ID: i32 = i32::MIN;

/// The indexed facts of one record.
#[derive(Debug, Clone, Copy)]
pub struct RecordFacts<'a> {
    /// Position in the log.
    pub position: Position,
    /// Length in bytes.
    pub size: u32,
    /// Topic.
    pub topic: &'a str,
    /// Queue.
    pub queue_id: i32,
    /// Offset in the queue.
    pub queue_offset: i64,
    /// Time at which the leader stored the record.
    pub store_timestamp_ms: i64,
    /// Property string.
    pub properties: &'a [u8],
    /// Its entry has it enter the light queues that its properties name.
    pub enters_light_queues: bool,
}

impl<'a> RecordFacts<'a> {
    /// The facts of the first record in `records`, which is at `position` in the log.
    ///
    /// # Errors
    /// When the record does not parse, or contains another position.
    pub fn parse(records: &'a [u8], position: Position) -> Result<RecordFacts<'a>, StoreError> {
        let bad = |message: String| StoreError::Record { position, message };
        let record = RecordView::parse(records).map_err(|error| bad(error.to_string()))?;
        if record.physical_offset != position.0.cast_signed() {
            return Err(bad(format!("it says it is at {}", record.physical_offset)));
        }
        Ok(RecordFacts {
            position,
            size: u32::try_from(record.bytes.len()).expect("a record's length is an i32"),
            topic: record.topic,
            queue_id: record.queue_id,
            queue_offset: record.queue_offset,
            store_timestamp_ms: record.store_timestamp_ms,
            properties: record.properties,
            enters_light_queues: false,
        })
    }

    /// The facts of a record that an entry of this time carries. Only its keys are indexed, under that time, because
    /// the times of extents tell retention how old the log is. A record that its topic has given up has no keys.
    pub(super) fn carried_at(self, store_timestamp_ms: i64, is_in_topic: bool) -> RecordFacts<'a> {
        let properties = if is_in_topic { self.properties } else { &[] };
        RecordFacts { queue_id: CARRIED_QUEUE_ID, store_timestamp_ms, properties, ..self }
    }

    /// Whether the record was stored again under its offset.
    pub fn is_carried(&self) -> bool {
        self.queue_id == CARRIED_QUEUE_ID
    }

    /// The light queues that the record entered, and its offset in each.
    pub fn light_places(&self) -> impl Iterator<Item = (&'a str, i64)> + use<'a> {
        let properties = self.enters_light_queues.then_some(self.properties);
        properties.into_iter().flat_map(light_queue::places)
    }

    /// What the index holds to choose records by: the hash of the tag, or when a timer is due.
    pub(super) fn tag_hash(&self, indexed: &Indexed<'_>) -> i32 {
        if self.topic == TIMER_TOPIC {
            return timer::tag_of(timer::due_of(self.properties));
        }
        // The tags code is a 32-bit hash, sign-extended.
        indexed.tags_code() as i32
    }

    /// The indexed properties, found in one pass.
    pub(super) fn indexed(&self) -> Indexed<'a> {
        Indexed::of(self.properties)
    }
}

/// The part of a key's hash that its topic determines.
pub fn topic_seed(topic: &str) -> u64 {
    hash_bytes(0, topic.as_bytes())
}

/// The hash under which a key is indexed.
pub fn key_hash(topic_seed: u64, key: &str) -> u32 {
    // The lower half is enough: all bits of the hash are equally good.
    hash_bytes(topic_seed, key.as_bytes()) as u32
}

/// Store timestamp from the first bytes of a record; `None` when they end before it.
pub fn store_timestamp_ms(head: &[u8]) -> Option<i64> {
    const SYS_FLAG_AT: usize = 36;
    const BORN_HOST_AT: usize = 48;
    let sys_flag = i32::from_be_bytes(*head.get(SYS_FLAG_AT..)?.first_chunk()?);
    let host_bytes = if sys_flag & sysflag::BORN_HOST_V6 == 0 { 8 } else { 20 };
    Some(i64::from_be_bytes(*head.get(BORN_HOST_AT + host_bytes..)?.first_chunk()?))
}
