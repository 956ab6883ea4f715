//! A decrypted view of the log.
//!
//! An encrypted payload is an envelope followed by ciphertext as long as the plaintext, and record positions point into
//! that ciphertext. So a record can be decrypted without the rest of its entry.
//!
//! Invariant: a whole entry is returned only if its authentication tag matches. A single record is verified by the
//! log's checksums.

use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use raft_log::{LogIndex, Position, StoredEntry};
use raftmq_encryption::{ENVELOPE_BYTES, Envelope, KeyError, Keys, is_encrypted};

use super::StoreError;
use super::log::{CommittedLog, LogEntry};
use super::tiered::outside;
use crate::state::payload;

/// A log wrapper that decrypts on read.
pub struct DecryptingLog {
    log: Arc<dyn CommittedLog>,
    keys: Arc<Keys>,
}

/// The log range of a payload's content, and its envelope if it is encrypted.
struct PayloadSpan {
    positions: Range<Position>,
    envelope: Option<Envelope>,
}

/// Replaces an encrypted payload by the plain one, and moves its position after the envelope.
///
/// # Errors
/// When the key is not known or the tag does not match. Nothing is changed then.
pub fn decrypt_payload(
    keys: &Keys,
    index: LogIndex,
    position: &mut Position,
    payload: &mut Bytes,
) -> Result<(), KeyError> {
    if is_encrypted(payload) {
        *payload = keys.decrypt(index.0, payload)?.into();
        position.0 += ENVELOPE_BYTES as u64;
    }
    Ok(())
}

/// Returns the state bytes of the snapshot taken after entry `index`, decrypted if necessary.
///
/// # Errors
/// Same as [`decrypt_payload`].
pub fn decrypt_snapshot(keys: &Keys, index: LogIndex, state: Bytes) -> Result<Bytes, KeyError> {
    if is_encrypted(&state) { keys.decrypt(index.0, &state).map(Bytes::from) } else { Ok(state) }
}

/// Returns the store timestamp of an entry; `None` for Raft's own entries.
///
/// # Errors
/// When the entry is encrypted and cannot be decrypted.
pub fn store_timestamp_ms(keys: &Keys, entry: &StoredEntry) -> Result<Option<i64>, KeyError> {
    Ok(parsed(keys, entry)?.map(|payload| payload.batch.store_timestamp_ms))
}

/// Like [`store_timestamp_ms`], but `None` also for an entry without messages.
///
/// # Errors
/// When the entry is encrypted and cannot be decrypted.
pub fn message_timestamp_ms(keys: &Keys, entry: &StoredEntry) -> Result<Option<i64>, KeyError> {
    Ok(parsed(keys, entry)?.filter(|it| it.record_count > 0).map(|it| it.batch.store_timestamp_ms))
}

fn parsed(keys: &Keys, entry: &StoredEntry) -> Result<Option<payload::Payload>, KeyError> {
    if entry.kind != raft_log::EntryKind::Normal {
        return Ok(None);
    }
    let (mut position, mut bytes) = (entry.payload_position, entry.payload.clone());
    decrypt_payload(keys, entry.index, &mut position, &mut bytes)?;
    Ok(payload::parse(&bytes).ok())
}

pub(crate) fn key_error(position: Position, error: KeyError) -> StoreError {
    StoreError::Log { position, message: error.to_string() }
}

/// Returns an entry with its plain payload.
pub(crate) fn decrypted(keys: &Keys, mut entry: LogEntry) -> Result<LogEntry, StoreError> {
    let LogEntry { index, position, payload_position, payload, .. } = &mut entry;
    decrypt_payload(keys, *index, payload_position, payload)
        .map_err(|error| key_error(*position, error))?;
    Ok(entry)
}

impl DecryptingLog {
    /// Decrypts what `log` returns.
    pub fn new(log: Arc<dyn CommittedLog>, keys: Arc<Keys>) -> DecryptingLog {
        DecryptingLog { log, keys }
    }

    fn text_around(&self, position: Position) -> Result<PayloadSpan, StoreError> {
        let Range { start, end } = self.log.payload_around(position)?;
        let head = self.log.read(start, ENVELOPE_BYTES.min((end.0 - start.0) as usize))?;
        if !is_encrypted(&head) {
            return Ok(PayloadSpan { positions: start..end, envelope: None });
        }
        let envelope = Envelope::of(&head).map_err(|error| key_error(start, error))?;
        let positions = Position(start.0 + ENVELOPE_BYTES as u64)..end;
        Ok(PayloadSpan { positions, envelope: Some(envelope) })
    }
}

impl CommittedLog for DecryptingLog {
    fn read(&self, position: Position, bytes: usize) -> Result<Bytes, StoreError> {
        self.read_parts(&[(position, bytes)])
    }

    fn read_parts(&self, parts: &[(Position, usize)]) -> Result<Bytes, StoreError> {
        // This reuses a buffer read from a file, and copies a slice of the log's shared memory.
        let mut all = BytesMut::from(self.log.read_parts(parts)?);
        let (mut rest, mut last): (&mut [u8], Option<PayloadSpan>) = (&mut all, None);
        for (position, bytes) in parts {
            let text = match last.take().filter(|text| text.positions.contains(position)) {
                Some(text) => text,
                None => self.text_around(*position)?,
            };
            let Range { start, end } = text.positions;
            if *position < start || position.0 + *bytes as u64 > end.0 {
                return Err(outside(*position));
            }
            let (part, behind) = rest.split_at_mut(*bytes);
            if let Some(envelope) = &text.envelope {
                let decrypted = self.keys.decrypt_part(envelope, position.0 - start.0, part);
                decrypted.map_err(|error| key_error(*position, error))?;
            }
            (rest, last) = (behind, Some(text));
        }
        Ok(all.freeze())
    }

    fn will_read(&self, position: Position, bytes: usize) -> bool {
        self.log.will_read(position, bytes)
    }

    fn entries_from(
        &self,
        position: Position,
        limit_bytes: usize,
    ) -> Result<Vec<LogEntry>, StoreError> {
        let entries = self.log.entries_from(position, limit_bytes)?;
        entries.into_iter().map(|entry| decrypted(&self.keys, entry)).collect()
    }

    fn position_of(&self, index: LogIndex) -> Option<Position> {
        self.log.position_of(index)
    }

    fn first_position(&self) -> Position {
        self.log.first_position()
    }

    fn damages(&self) -> u64 {
        self.log.damages()
    }
}
