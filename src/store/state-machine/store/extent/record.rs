//! The fields of a record that the indexes need.
//!
//! Invariant: the indexed fields depend only on the record's bytes, so an index rebuilt from the log is identical.

use raft_log::Position;
use raftmq_base::hash::hash_bytes;
use raftmq_protocol::light_queue;
use raftmq_protocol::names::TIMER_TOPIC;
use raftmq_protocol::properties::Indexed;
use raftmq_protocol::record::RecordView;
use raftmq_protocol::sysflag;
use raftmq_protocol::timer;

use crate::store::StoreError;

/// The sentinel queue id of a rewritten record, which already has an offset in its queue.
const REWRITTEN_QUEUE_ID: i32 = i32::MIN;

/// The indexed fields of one record.
#[derive(Debug, Clone, Copy)]
pub struct RecordFacts<'a> {
    /// Position in the log.
    pub position: Position,
    /// Length in bytes.
    pub size: u32,
    pub topic: &'a str,
    pub queue_id: i32,
    /// Offset in the queue.
    pub queue_offset: i64,
    /// Time at which the leader stored the record.
    pub store_timestamp_ms: i64,
    /// Property string.
    pub properties: &'a [u8],
    /// Whether the record is dispatched to the light queues listed in its properties.
    pub enters_light_queues: bool,
}

impl<'a> RecordFacts<'a> {
    /// Parses the first record in `records`, which is at `position` in the log.
    ///
    /// # Errors
    /// When the record does not parse, or its header has a different position.
    pub fn parse(records: &'a [u8], position: Position) -> Result<RecordFacts<'a>, StoreError> {
        let bad = |message: String| StoreError::Record { position, message };
        let record = RecordView::parse(records).map_err(|error| bad(error.to_string()))?;
        if record.physical_offset != position.0.cast_signed() {
            return Err(bad(format!("its header has position {}", record.physical_offset)));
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

    /// Marks the record as rewritten by an entry with this timestamp. Only its keys are indexed, under that timestamp,
    /// because retention takes the log's age from extent timestamps. A record that is no longer in its topic gets no
    /// keys.
    pub(super) fn rewritten_at(
        self,
        store_timestamp_ms: i64,
        is_in_topic: bool,
    ) -> RecordFacts<'a> {
        let properties = if is_in_topic { self.properties } else { &[] };
        RecordFacts { queue_id: REWRITTEN_QUEUE_ID, store_timestamp_ms, properties, ..self }
    }

    /// Returns whether the record is a rewritten copy that keeps its original offset.
    pub fn is_carried(&self) -> bool {
        self.queue_id == REWRITTEN_QUEUE_ID
    }

    /// Returns the light queues that the record entered, and its offset in each.
    pub fn light_places(&self) -> impl Iterator<Item = (&'a str, i64)> + use<'a> {
        let properties = self.enters_light_queues.then_some(self.properties);
        properties.into_iter().flat_map(light_queue::places)
    }

    /// Returns the index's filter value: the tag hash, or a timer's due time.
    pub(super) fn tag_hash(&self, indexed: &Indexed<'_>) -> i32 {
        if self.topic == TIMER_TOPIC {
            return timer::tag_of(timer::due_of(self.properties));
        }
        // The tags code is a 32-bit hash, sign-extended.
        indexed.tags_code() as i32
    }

    /// Returns the indexed properties, found in one pass.
    pub(super) fn indexed(&self) -> Indexed<'a> {
        Indexed::of(self.properties)
    }
}

/// Returns the part of a key's hash that its topic determines.
pub fn topic_seed(topic: &str) -> u64 {
    hash_bytes(0, topic.as_bytes())
}

/// Returns the hash under which a key is indexed.
pub fn key_hash(topic_seed: u64, key: &str) -> u32 {
    // The lower half is enough: all bits of the hash are equally good.
    hash_bytes(topic_seed, key.as_bytes()) as u32
}

/// Returns the store timestamp from the first bytes of a record; `None` when they end before it.
pub fn store_timestamp_ms(head: &[u8]) -> Option<i64> {
    Some(i64::from_be_bytes(*head.get(store_timestamp_at(head)?..)?.first_chunk()?))
}

/// Overwrites the store timestamp of a complete record.
pub(crate) fn set_store_timestamp_ms(record: &mut [u8], timestamp_ms: i64) {
    if let Some(at) = store_timestamp_at(record) {
        record[at..][..size_of::<i64>()].copy_from_slice(&timestamp_ms.to_be_bytes());
    }
}

fn store_timestamp_at(head: &[u8]) -> Option<usize> {
    const SYS_FLAG_AT: usize = 36;
    const BORN_HOST_AT: usize = 48;
    let sys_flag = i32::from_be_bytes(*head.get(SYS_FLAG_AT..)?.first_chunk()?);
    let host_bytes = if sys_flag & sysflag::BORN_HOST_V6 == 0 { 8 } else { 20 };
    Some(BORN_HOST_AT + host_bytes)
}
