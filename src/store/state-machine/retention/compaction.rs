//! The keys of a compacted topic, each with the offset of its newest message.
//!
//! Only the leader needs the key table, to choose which messages to rewrite and to bound the live bytes. It builds the
//! table by reading the topic, so no entry, checkpoint or snapshot contains it.
//!
//! Invariant: the table covers committed messages only. If it lags, compaction keeps more than needed, never less.

use raft_log::Position;
use raftmq_base::hash::FastMap;
use raftmq_protocol::record::{RecordView, records};
use raftmq_protocol::retention::{compaction_key, is_deletion};

use crate::read::{FetchLimits, GroupView};
use crate::store::StoreError;
use crate::write::MessageKey;

/// How much is read at once.
const STEP: FetchLimits = FetchLimits { messages: 1_024, bytes: 256 << 10, scanned: 1_024 };

#[derive(Clone, Copy)]
struct Newest {
    offset: i64,
    bytes: u32,
    /// Zero for a tombstone.
    body_bytes: u32,
}

impl Newest {
    fn value_bytes(self) -> u64 {
        if self.body_bytes == 0 { 0 } else { self.bytes.into() }
    }
}

#[derive(Default)]
struct QueueKeys {
    /// The next offset to read.
    next_offset: i64,
    newest: FastMap<MessageKey, Newest>,
}

/// Maps each key of a compacted topic to its newest offset. A key takes 33 bytes, in a hash table that is at least 7/16
/// full.
pub struct KeyTable {
    created_position: Position,
    /// By queue id.
    queues: Vec<QueueKeys>,
    live_bytes: u64,
    value_bytes: u64,
}

pub(super) fn key_of(properties: &[u8]) -> Option<MessageKey> {
    Some(MessageKey::of_text("", true, compaction_key(properties)?.as_bytes()))
}

impl KeyTable {
    /// Returns an empty table for the topic that was created at this position.
    pub fn new(created_position: Position) -> KeyTable {
        KeyTable { created_position, queues: Vec::new(), live_bytes: 0, value_bytes: 0 }
    }

    /// Returns the position at which its topic was created.
    pub fn created_position(&self) -> Position {
        self.created_position
    }

    /// Returns the number of keys.
    pub fn key_count(&self) -> usize {
        self.queues.iter().map(|queue| queue.newest.len()).sum()
    }

    /// Returns the bytes of the newest records of all keys.
    pub fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    /// Returns the live bytes, excluding tombstones.
    pub fn value_bytes(&self) -> u64 {
        self.value_bytes
    }

    /// Returns the body length of the newest message with the key in `properties`.
    pub fn body_bytes(&self, queue_id: i32, properties: &[u8]) -> Option<usize> {
        Some(self.newest(queue_id, key_of(properties)?)?.body_bytes as usize)
    }

    fn newest(&self, queue_id: i32, key: MessageKey) -> Option<Newest> {
        self.queues.get(usize::try_from(queue_id).ok()?)?.newest.get(&key).copied()
    }

    /// Returns whether the table knows a later message with this key.
    pub(super) fn is_superseded(&self, record: &RecordView<'_>, key: MessageKey) -> bool {
        self.newest(record.queue_id, key).is_some_and(|newest| newest.offset > record.queue_offset)
    }

    /// Reads a queue's next messages into the table, unless it has reached `until`. Returns the bytes read.
    ///
    /// # Errors
    /// When the queue cannot be read now.
    pub fn read_on(
        &mut self,
        view: &GroupView,
        (topic, queue_id): (&str, i32),
        until: i64,
    ) -> Result<Option<usize>, StoreError> {
        let Ok(at) = usize::try_from(queue_id) else { return Ok(None) };
        if self.queues.len() <= at {
            self.queues.resize_with(at + 1, QueueKeys::default);
        }
        let queue = &mut self.queues[at];
        if queue.next_offset >= until {
            return Ok(None);
        }
        let fetched = view.fetch(topic, queue_id, queue.next_offset, STEP, None)?;
        if fetched.next_begin_offset <= queue.next_offset {
            // The topic was deleted meanwhile.
            return Ok(None);
        }
        for record in records(&fetched.records).map_while(Result::ok) {
            let Some(key) = key_of(record.properties) else { continue };
            let is_tombstone = is_deletion(record.body, record.properties);
            let body_bytes = if is_tombstone { 0 } else { record.body.len() as u32 };
            let newest = Newest {
                offset: record.queue_offset,
                bytes: record.bytes.len() as u32,
                body_bytes,
            };
            self.live_bytes += u64::from(newest.bytes);
            self.value_bytes += newest.value_bytes();
            if let Some(older) = queue.newest.insert(key, newest) {
                self.live_bytes -= u64::from(older.bytes);
                self.value_bytes -= older.value_bytes();
            }
        }
        queue.next_offset = fetched.next_begin_offset;
        Ok(Some(fetched.records.len()))
    }

    /// Removes the keys whose tombstones were dropped from a queue. `deleted` has each key with its tombstone's offset.
    pub fn forget(&mut self, queue_id: i32, deleted: &[(MessageKey, i64)]) {
        let Some(queue) = usize::try_from(queue_id).ok().and_then(|at| self.queues.get_mut(at))
        else {
            return;
        };
        for (key, offset) in deleted {
            if queue.newest.get(key).is_some_and(|newest| newest.offset == *offset) {
                self.live_bytes -= queue.newest.remove(key).map_or(0, |it| u64::from(it.bytes));
            }
        }
    }
}
