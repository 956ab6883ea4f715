//! The layout of an entry's payload.
//!
//! ```text
//! level 4 bits | command_bytes 28 bits | record_count u32 | CommandBatch (prost) | records back to back
//! ```
//!
//! `level` is the feature level that a reader must support; the first release wrote zero. That release reads these bits
//! as part of the length, finds the payload too short, and exits with the advice to upgrade. So it never skips an entry
//! that it does not understand.
//!
//! An encrypted payload has an envelope before all of this. See [`crate::store::decrypting`].
//!
//! In a group's first entry, [`BOOTSTRAP_MARKER`] precedes the commands and is included in `command_bytes`.
//!
//! Invariant: the records are the payload's tail, so a record's position is the payload's position
//! plus its distance from the payload's start, on every member.

use bytes::Bytes;
use prost::Message as _;

use super::command::{Command, CommandBatch, Kind};
use super::level::{LEVEL, LIGHT_QUEUES, TOPIC_RULES};

/// Bytes before the commands.
pub const PREFIX_BYTES: usize = 8;
/// Bit offset of the feature level in the payload's first word.
const LEVEL_SHIFT: u32 = 28;

/// Marks the entry that bootstraps a group. It decodes as protobuf field 15 with the value 1, which [`CommandBatch`]
/// does not define, so every release skips it.
pub(crate) const BOOTSTRAP_MARKER: [u8; 2] = [15 << 3, 1];

/// An entry's parsed payload.
#[derive(Debug, Clone)]
pub struct Payload {
    /// Its commands.
    pub batch: CommandBatch,
    /// How many records follow.
    pub record_count: u32,
    /// Distance of the first record from the payload's start.
    pub records_start: usize,
    pub records: Bytes,
}

/// A malformed payload.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    /// The payload is shorter than its header declares.
    #[error("an entry's payload of {bytes} bytes is cut short")]
    Short {
        /// Its length.
        bytes: usize,
    },
    /// The commands do not decode.
    #[error("an entry's commands do not decode: {0}")]
    Commands(String),
}

/// Returns the feature level needed to read a payload. A value above [`LEVEL`] means that a newer version wrote it.
pub fn level(payload: &[u8]) -> u32 {
    payload.first_chunk::<4>().map_or(0, |word| u32::from_be_bytes(*word) >> LEVEL_SHIFT)
}

/// Parses a payload without copying its records.
///
/// # Errors
/// When the payload is malformed. The log is checksummed, so this indicates a version mismatch rather than corruption.
/// A newer version's payload is reported as truncated, as in the first release: see [`level`].
pub fn parse(payload: &Bytes) -> Result<Payload, PayloadError> {
    let (record_count, records_start) = prefix(payload)?;
    let batch = CommandBatch::decode(&payload[PREFIX_BYTES..records_start])
        .map_err(|error| PayloadError::Commands(error.to_string()))?;
    let records = payload.slice(records_start..);
    Ok(Payload { batch, record_count, records_start, records })
}

/// Returns the indexes of the records that are dispatched to light queues.
///
/// # Errors
/// Same as [`parse`].
pub fn entering_light_queues(payload: &Bytes) -> Result<Vec<u32>, PayloadError> {
    // Most entries have no command of that feature level, so skip decoding them.
    if level(payload) < LIGHT_QUEUES {
        return Ok(Vec::new());
    }
    let commands = parse(payload)?.batch.commands.into_iter();
    let entering = commands.filter_map(|command| match command.kind {
        Some(Kind::EnterLightQueues(enter)) => Some(enter.records),
        _ => None,
    });
    Ok(entering.flatten().collect())
}

/// For an entry of rewritten records, which already have queue offsets, returns its store timestamp and whether the
/// records still belong to their topics.
///
/// # Errors
/// Same as [`parse`].
pub fn carried_at_ms(payload: &Bytes) -> Result<Option<(i64, bool)>, PayloadError> {
    if level(payload) < TOPIC_RULES {
        return Ok(None);
    }
    let batch = parse(payload)?.batch;
    Ok(match batch.commands[..] {
        [Command { kind: Some(Kind::Carry(_)) }] => Some((batch.store_timestamp_ms, true)),
        [Command { kind: Some(Kind::CarryQueued(_)) }] => Some((batch.store_timestamp_ms, false)),
        _ => None,
    })
}

/// Returns the record count and the byte offset of the first record, without decoding the commands.
///
/// # Errors
/// Same as [`parse`].
pub fn prefix(payload: &[u8]) -> Result<(u32, usize), PayloadError> {
    let short = PayloadError::Short { bytes: payload.len() };
    let Some((command_bytes, rest)) = payload.split_first_chunk::<4>() else { return Err(short) };
    let Some((record_count, rest)) = rest.split_first_chunk::<4>() else { return Err(short) };
    let word = u32::from_be_bytes(*command_bytes);
    let command_bytes = (word & ((1 << LEVEL_SHIFT) - 1)) as usize;
    if level(payload) > LEVEL || command_bytes > rest.len() {
        return Err(short);
    }
    Ok((u32::from_be_bytes(*record_count), PREFIX_BYTES + command_bytes))
}

/// Returns whether a payload has the [`BOOTSTRAP_MARKER`].
pub fn founds_group(payload: &[u8]) -> bool {
    prefix(payload).is_ok_and(|(_, end)| payload[PREFIX_BYTES..end].starts_with(&BOOTSTRAP_MARKER))
}

/// Writes the payload's header and commands.
pub fn begin(batch: &CommandBatch, record_count: usize, payload: &mut bytes::BytesMut) {
    begin_with(&[], batch, record_count, payload);
}

/// Like [`begin`], with a mark before the commands.
pub(crate) fn begin_with(
    mark: &[u8],
    batch: &CommandBatch,
    record_count: usize,
    payload: &mut bytes::BytesMut,
) {
    use bytes::BufMut as _;
    let command_bytes = mark.len() + batch.encoded_len();
    let command_bytes = u32::try_from(command_bytes).expect("an entry is far below 4 GiB");
    assert!(command_bytes >> LEVEL_SHIFT == 0, "the commands of an entry are far below 256 MiB");
    let level = batch.commands.iter().map(Command::level).max().unwrap_or(0);
    payload.put_u32(level << LEVEL_SHIFT | command_bytes);
    payload.put_u32(u32::try_from(record_count).expect("an entry holds few records"));
    payload.put_slice(mark);
    batch.encode(payload).expect("a BytesMut grows as needed");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_raft_entry_payload_round_trips() {
        let batch =
            CommandBatch { commands: vec![Command::delete_topic("t")], store_timestamp_ms: 7 };
        let mut out = bytes::BytesMut::new();
        begin(&batch, 2, &mut out);
        out.extend_from_slice(b"records");
        let parsed = parse(&out.freeze()).expect("it is one");
        assert_eq!(parsed.batch, batch);
        assert_eq!((parsed.record_count, &parsed.records[..]), (2, &b"records"[..]));
    }

    #[test]
    fn a_raft_entry_in_a_newer_format_is_rejected_as_truncated_by_older_releases() {
        let commands = vec![Command::delete_topic("t"), Command::raise_level(1)];
        let batch = CommandBatch { commands, store_timestamp_ms: 7 };
        let mut out = bytes::BytesMut::new();
        begin(&batch, 0, &mut out);
        let length = u32::from_be_bytes(*out.first_chunk().expect("a prefix")) as usize;
        assert!(length > out.len(), "its whole first word was a length");
        assert_eq!(parse(&out.clone().freeze()).expect("it is one").batch, batch);
        out[0] = 0xf0;
        assert_eq!(level(&out), 15);
        let bytes = out.len();
        assert_eq!(parse(&out.freeze()).expect_err("newer"), PayloadError::Short { bytes });
    }

    #[test]
    fn truncated_raft_entry_payloads_are_rejected() {
        for bytes in [&b""[..], &[0; 7], &[0, 0, 0, 1, 0, 0, 0, 0]] {
            let error = parse(&Bytes::copy_from_slice(bytes)).expect_err("it is short");
            assert_eq!(error, PayloadError::Short { bytes: bytes.len() });
        }
    }
}
