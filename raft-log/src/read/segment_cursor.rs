//! Reading the entries of one segment in their order, from its file.
//!
//! Uses read system calls instead of a memory map, so the reader knows when it blocks, and an unreadable page is an
//! ordinary error.
//!
//! Invariants: the table lock is not held during disk I/O. Only published bytes are read, and they are not modified
//! while a [`SegmentCursor`] exists.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::disk::{Disk, PAGE_BYTES, read_or_lost};
use crate::entry::{
    ENTRY_HEADER_BYTES, EntryDamage, EntryHeader, EntryKind, HEADER, StoredEntry, decode_entry,
};
use crate::error::{IoContext, LogError};
use crate::files::segment::{ReadGuard, Segment};
use crate::memory::table::Table;

/// Maximum size of one read, unless a single entry is larger.
const STEP_BYTES: u64 = 1 << 20;

/// Builds the `Corrupt` error for the entry at `position`.
pub(crate) fn damaged<D: Disk>(
    segment: &Segment<D>,
    position: u64,
    damage: impl ToString,
) -> LogError {
    LogError::corrupt(&segment.path, position, damage.to_string())
}

/// A read cursor over a published range of one segment.
pub(crate) struct SegmentCursor<D: Disk> {
    pub(crate) segment: Arc<Segment<D>>,
    _reading: ReadGuard,
    /// Where the next entry begins.
    pub(crate) position: u64,
    end: u64,
    /// Buffered bytes starting at `position`.
    bytes: Bytes,
}

impl<D: Disk> SegmentCursor<D> {
    /// Creates a cursor from `position` to the segment's published end, the tail cache or the first known corrupt
    /// entry, whichever comes first. Does no I/O.
    pub(crate) fn of(table: &Table<D>, position: u64) -> Result<Option<Self>, LogError> {
        let Some(held) = table.segment_at(position) else { return Ok(None) };
        let end = table.data_end(position).unwrap_or(0).min(table.tail.first_position());
        if position >= end {
            return Ok(None);
        }
        let sound_to = table.damaged.first_ending_after(position).unwrap_or(u64::MAX);
        if sound_to <= position {
            return Err(damaged(&held.segment, sound_to, "it is being repaired"));
        }
        Ok(Some(Self {
            segment: held.segment.clone(),
            _reading: held.segment.reading(),
            position,
            end: end.min(sound_to),
            bytes: Bytes::new(),
        }))
    }

    /// Returns the next header and its checksum, or `None` at the end of the range. Reads about `ahead_bytes` ahead.
    pub(crate) fn peek(
        &mut self,
        ahead_bytes: u64,
    ) -> Result<Option<(EntryHeader, u32)>, LogError> {
        if self.end - self.position < ENTRY_HEADER_BYTES {
            return Ok(None);
        }
        self.fill(ENTRY_HEADER_BYTES, ahead_bytes)?;
        let (header, crc) =
            EntryHeader::decode(&self.bytes).map_err(|damage| self.damaged(damage))?;
        if header.position != self.position || header.kind == EntryKind::Padding {
            return Err(self.damaged(EntryDamage::Position));
        }
        Ok(Some((header, crc)))
    }

    /// Verifies and consumes the next entry, whose header is `header`.
    pub(crate) fn take(&mut self, header: &EntryHeader) -> Result<StoredEntry, LogError> {
        let stored_bytes = header.stored_bytes();
        self.fill(stored_bytes, stored_bytes)?;
        let decoded = decode_entry(&self.bytes).map_err(|damage| self.damaged(damage));
        let payload = HEADER..HEADER + decoded?.2.len();
        let entry = StoredEntry::new(header, self.bytes.slice(payload));
        let stored = usize::try_from(stored_bytes).expect("it was decoded from memory");
        self.bytes = self.bytes.split_off(stored.min(self.bytes.len()));
        self.position += stored_bytes;
        Ok(entry)
    }

    fn damaged(&self, damage: EntryDamage) -> LogError {
        damaged(&self.segment, self.position, damage)
    }

    /// Buffers the next `bytes` bytes, or all that remain. If a read is needed, it fetches about `ahead_bytes`.
    fn fill(&mut self, bytes: u64, ahead_bytes: u64) -> Result<(), LogError> {
        let left = self.end - self.position;
        let bytes = bytes.min(left);
        if self.bytes.len() as u64 >= bytes {
            return Ok(());
        }
        let ahead = ahead_bytes.clamp(PAGE_BYTES, STEP_BYTES).max(bytes).min(left);
        // Retry without read-ahead, because the unreadable page may lie outside the needed range.
        if self.read(ahead)? || self.read(bytes)? {
            return Ok(());
        }
        Err(self.damaged(EntryDamage::Unreadable))
    }

    /// Extends the buffer to `bytes` bytes from `position`. Returns false if any are unreadable.
    fn read(&mut self, bytes: u64) -> Result<bool, LogError> {
        let bytes = usize::try_from(bytes).expect("a segment is smaller than the address space");
        let mut buffer = BytesMut::zeroed(bytes);
        let (known, unknown) = buffer.split_at_mut(self.bytes.len());
        known.copy_from_slice(&self.bytes);
        let offset = self.position - self.segment.start + known.len() as u64;
        let (file, path) = (&self.segment.file, &self.segment.path);
        let there = read_or_lost(file, unknown, offset).during("read", path)?;
        if there {
            self.bytes = buffer.freeze();
        }
        Ok(there)
    }
}
