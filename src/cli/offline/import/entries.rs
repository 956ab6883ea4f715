//! Packs commands and records into the payloads of entries.
//!
//! Invariant: the only setting that affects the entries is the segment size, which is the same on all members.

use std::mem::take;

use bytes::{Bytes, BytesMut};
use prost::Message as _;
use raftmq_config::BrokerConfig;
use raftmq_state_machine::state::{Command, CommandBatch, payload};
use serde::{Deserialize, Serialize};

use super::error::ImportError;

const ENTRY_BYTES_TARGET: u64 = 1 << 20;
/// Upper bound of the framing overhead per command and per payload.
const OVERHEAD_BYTES: usize = 32;

/// A unit of work for the writer thread.
pub enum Step {
    /// A payload whose records do not have their new positions yet.
    Entry(BytesMut),
    /// An encoded resume point, valid once the preceding entries are durable.
    Bookmark(Vec<u8>),
}

pub type Sink<'a> = &'a mut dyn FnMut(Step) -> Result<(), ImportError>;

/// Summary of the entries generated so far.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Written {
    pub entries: u64,
    /// Running checksum of all payloads.
    pub checksum: u32,
    pub store_timestamp_ms: i64,
}

pub struct Entries<'a> {
    pub written: Written,
    pub sink: Sink<'a>,
    commands: Vec<Command>,
    /// Buffered records, each with its topic hash and queue id.
    records: Vec<((u32, i32), Bytes)>,
    bytes: usize,
    bytes_target: usize,
    bytes_max: usize,
}

impl<'a> Entries<'a> {
    pub fn new(config: &BrokerConfig, written: Written, sink: Sink<'a>) -> Entries<'a> {
        let segment_bytes = config.mapped_file_size_commit_log;
        let entry_bytes_max = config.memory_shares().entry_bytes_max;
        Entries {
            written,
            sink,
            commands: Vec::new(),
            records: Vec::new(),
            bytes: 0,
            bytes_target: ENTRY_BYTES_TARGET.min(segment_bytes / 4) as usize,
            bytes_max: raft_log::payload_bytes_max(segment_bytes).min(entry_bytes_max),
        }
    }

    pub fn command(&mut self, command: Command) -> Result<(), ImportError> {
        self.make_room(command.encoded_len() + OVERHEAD_BYTES)?;
        self.commands.push(command);
        Ok(())
    }

    /// Adds a record, and a command that has to be in the same entry.
    pub fn record(
        &mut self,
        (topic, queue_id): (&str, i32),
        record: Bytes,
        command: Option<Command>,
    ) -> Result<(), ImportError> {
        let command_bytes = command.as_ref().map_or(0, |it| it.encoded_len() + OVERHEAD_BYTES);
        self.make_room(record.len() + command_bytes)?;
        self.commands.extend(command);
        self.records.push(((crc32fast::hash(topic.as_bytes()), queue_id), record));
        Ok(())
    }

    /// Advances the log's timestamp.
    pub fn reach(&mut self, timestamp_ms: i64) {
        self.written.store_timestamp_ms = self.written.store_timestamp_ms.max(timestamp_ms);
    }

    fn make_room(&mut self, bytes: usize) -> Result<(), ImportError> {
        if bytes + OVERHEAD_BYTES > self.bytes_max {
            return Err(ImportError::TooLarge { bytes });
        }
        if self.bytes + bytes > self.bytes_target {
            self.end_entry()?;
        }
        self.bytes += bytes;
        Ok(())
    }

    pub fn end_entry(&mut self) -> Result<(), ImportError> {
        if self.bytes == 0 {
            return Ok(());
        }
        let mut payload = BytesMut::with_capacity(take(&mut self.bytes) + OVERHEAD_BYTES);
        let store_timestamp_ms = self.written.store_timestamp_ms;
        let batch = CommandBatch { commands: take(&mut self.commands), store_timestamp_ms };
        payload::begin(&batch, self.records.len(), &mut payload);
        // Group records by queue, as a leader does, so that a pull reads one contiguous range. The sort is stable.
        self.records.sort_by_key(|(queue, _)| *queue);
        self.records.drain(..).for_each(|(_, record)| payload.extend_from_slice(&record));
        let mut checksum = crc32fast::Hasher::new_with_initial(self.written.checksum);
        checksum.update(&payload);
        self.written.checksum = checksum.finalize();
        self.written.entries += 1;
        (self.sink)(Step::Entry(payload))
    }
}
