//! The entry under construction, and its encoding.
//!
//! Invariant: the layout is computed before a byte is written, so each record carries its final position, and each body
//! is copied once.

use bytes::BytesMut;
use prost::Message as _;
use raft_log::Position;
use raftmq_protocol::record;
use raftmq_replication::machine::Slot;

use super::guards::outputs::InputMarks;
use super::overlay::light_queues::{NUMBER_BYTES_MAX, renumber};
use crate::state::{Command, CommandBatch, Kind, payload};
use crate::write::{GroupPending, NewMessage, Records, Reply, Stored, Written};

/// Upper bound on the encoded size of a batch's store timestamp plus the bootstrap marker. It also bounds what one
/// command adds besides its own bytes: its key and length, and the field of an escaped level.
const BATCH_OVERHEAD_BYTES: usize = 16;
/// Maximum length of a protobuf key below 16 with a 64-bit varint.
const VARINT_FIELD_BYTES_MAX: usize = 1 + 10;

const _: () =
    assert!(VARINT_FIELD_BYTES_MAX + payload::BOOTSTRAP_MARKER.len() <= BATCH_OVERHEAD_BYTES);
const _: () = assert!(VARINT_FIELD_BYTES_MAX + payload::LEVEL_FIELD_BYTES <= BATCH_OVERHEAD_BYTES);

/// The log entry under construction.
pub(super) struct Plan {
    pub(super) commands: Vec<Command>,
    command_bytes: usize,
    pub(super) sends: Vec<PlannedSend>,
    pub(super) records_bytes: usize,
    record_count: usize,
    /// The pipeline inputs that the entry marks as done, if it has that command.
    marks: Option<InputMarks>,
    /// Rewritten records, which need an entry of their own.
    pub(super) rewritten: Option<Vec<u8>>,
    /// The time to which the entry sets the log back. It holds nothing else then.
    pub(super) rewinds_to_ms: Option<i64>,
    /// The replies that belong to no send.
    pub(super) replies: Vec<Reply>,
}

pub(super) struct PlannedSend {
    pub(super) records: Records,
    pub(super) reply: Option<Reply>,
    pub(super) first_offset: i64,
    /// The indexes of the messages that are dispatched to light queues.
    pub(super) entering: Vec<u32>,
    /// The queue's ordinal in the entry. Sends are grouped by queue, so that a pull reads one contiguous range of the
    /// log.
    pub(super) ordinal: u32,
}

impl Plan {
    pub(super) fn new(writes: usize) -> Plan {
        Plan {
            commands: Vec::new(),
            command_bytes: BATCH_OVERHEAD_BYTES,
            sends: Vec::with_capacity(writes),
            records_bytes: 0,
            record_count: 0,
            marks: None,
            rewritten: None,
            rewinds_to_ms: None,
            replies: Vec::new(),
        }
    }

    /// Returns whether `bytes` more would exceed a bound, on their own (`alone`) or together with the planned content.
    pub(super) fn exceeds(&self, bytes: usize, bound: usize, alone: bool) -> bool {
        let planned = match (alone, self.is_empty()) {
            (true, _) => BATCH_OVERHEAD_BYTES,
            // The first write of an entry may exceed the target.
            (false, true) => return false,
            (false, false) => self.command_bytes + self.records_bytes,
        };
        payload::PREFIX_BYTES + planned + bytes > bound
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sends.is_empty() && self.commands.is_empty() && self.marks.is_none()
    }

    /// Reserves space for the command that marks inputs as done. That command comes after those that create the output
    /// topics.
    pub(super) fn marks(&mut self, bytes: usize) -> &mut InputMarks {
        self.command_bytes += bytes;
        self.marks.get_or_insert_default()
    }

    pub(super) fn rewrite(&mut self, records: Vec<u8>, count: usize) {
        assert!(self.sends.is_empty(), "rewritten records have an entry to themselves");
        (self.records_bytes, self.record_count) = (records.len(), count);
        self.rewritten = Some(records);
    }

    pub(super) fn send(&mut self, send: PlannedSend) {
        self.command_bytes += send.entering.len() * NUMBER_BYTES_MAX;
        self.record_count += send.records.messages.len();
        self.sends.push(send);
    }

    pub(super) fn command(&mut self, command: Command) {
        self.command_bytes += encoded_bytes(&command);
        self.commands.push(command);
    }

    /// Appends the encoded entry to `payload`, which is empty or holds space for an encryption envelope.
    pub(super) fn write(
        mut self,
        slot: &Slot<'_>,
        store_timestamp_ms: i64,
        bootstraps_group: bool,
        payload: &mut BytesMut,
    ) -> GroupPending {
        // Sorting references avoids moving the sends, which are large.
        let mut sends = Vec::from_iter(&mut self.sends);
        if !sends.is_sorted_by_key(|send| send.ordinal) {
            // The sort is stable, so the messages of a queue stay in their order of arrival.
            sends.sort_by_key(|send| send.ordinal);
            let entering = sends.iter_mut().flat_map(|send| send.entering());
            renumber(&mut entering.collect::<Vec<_>>());
        }
        assert!(
            sends.iter().zip(sends.iter().skip(1)).all(|(before, send)| {
                let next = before.first_offset + before.records.messages.len() as i64;
                before.ordinal != send.ordinal || next == send.first_offset
            }),
            "the sends of a queue continue each other"
        );
        self.commands.extend(self.marks.map(InputMarks::into_command));
        let entering = entering_light_queues(&sends);
        self.commands.extend(entering);
        debug_assert!(
            self.rewritten.is_none() || (self.commands.len() == 1 && sends.is_empty()),
            "readers know rewritten records by their command being the entry's only one"
        );
        debug_assert!(self.rewinds_to_ms.is_none() || sends.is_empty(), "a rewind has no records");
        debug_assert!(
            self.rewritten.is_some()
                || self.record_count
                    == sends.iter().map(|it| it.records.messages.len()).sum::<usize>(),
            "the header counts every record"
        );
        let mut batch = CommandBatch { commands: self.commands, store_timestamp_ms };
        let mark = if bootstraps_group { &payload::BOOTSTRAP_MARKER[..] } else { &[] };
        let records_start = payload.len() + payload::bytes_before_records(mark, &batch);
        let total = records_start + self.records_bytes;
        let base = (slot.place)(total);
        payload.reserve(total - payload.len());
        let records_position = base.0 + records_start as u64;
        if let [Command { kind: Some(Kind::Carry(carry) | Kind::CarryQueued(carry)) }] =
            &mut batch.commands[..]
            && let Some(stretch) = &mut carry.stretch
        {
            stretch.position = records_position;
        }
        payload::begin_with(mark, &batch, self.record_count, payload);
        debug_assert_eq!(payload.len(), records_start, "records begin where their positions say");
        if let Some(mut records) = self.rewritten {
            record::set_positions(&mut records, records_position);
            payload.extend_from_slice(&records);
        }
        let mut pending = Vec::with_capacity(sends.len() + self.replies.len());
        for send in sends {
            let stored = send.encode(base, store_timestamp_ms, payload);
            pending.extend(send.reply.take().map(|reply| (reply, Written::Stored(stored))));
        }
        let applied = Written::Applied { index: slot.index, discarded: 0 };
        pending.extend(self.replies.into_iter().map(|reply| (reply, applied.clone())));
        assert_eq!(payload.len(), total, "a payload has the length for which it was placed");
        GroupPending(pending)
    }
}

/// Returns the command that lists which of an entry's records are dispatched to light queues.
fn entering_light_queues(sends: &[&mut PlannedSend]) -> Option<Command> {
    let (mut records, mut before) = (Vec::new(), 0);
    for send in sends {
        records.extend(send.entering.iter().map(|number| before + number));
        before += u32::try_from(send.records.messages.len()).expect("an entry holds few records");
    }
    (!records.is_empty()).then(|| Command::enter_light_queues(records))
}

/// Upper bound for the bytes that a command adds to an entry.
pub(super) fn encoded_bytes(command: &Command) -> usize {
    command.encoded_len() + BATCH_OVERHEAD_BYTES
}

impl PlannedSend {
    /// Returns the messages that enter light queues.
    fn entering(&mut self) -> impl Iterator<Item = &mut NewMessage> {
        let PlannedSend { records, entering, .. } = self;
        let numbered = (0..).zip(&mut records.messages);
        numbered.filter(|(number, _)| entering.binary_search(number).is_ok()).map(|(_, new)| new)
    }

    fn encode(&self, base: Position, store_timestamp_ms: i64, payload: &mut BytesMut) -> Stored {
        let mut stored = Stored {
            queue_id: self.records.queue_id,
            first_queue_offset: self.first_offset,
            first_position: Position(base.0 + payload.len() as u64),
            more_positions: Vec::new(),
            store_timestamp_ms,
            is_copy: false,
        };
        for (i, message) in self.records.messages.iter().enumerate() {
            let position = Position(base.0 + payload.len() as u64);
            if i > 0 {
                stored.more_positions.push(position);
            }
            let mut parts = message.parts(&self.records.topic);
            parts.queue_id = self.records.queue_id;
            parts.queue_offset = self.first_offset + i as i64;
            parts.physical_offset = position.0.cast_signed();
            parts.store_timestamp_ms = store_timestamp_ms;
            parts.encode(payload);
        }
        stored
    }
}
