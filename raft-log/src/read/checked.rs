//! Reading parts of entries, such as the records that a consumer asks for.
//!
//! A mapped file's contents may change at any time, so mapped slices are never returned. The bytes are copied, and the
//! copy is verified.
//!
//! Invariant: every byte from a file is verified on every read, against checksums derived from its entry's header. A
//! mismatch marks only that entry as corrupt.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use crate::disk::{Disk, DiskMap, is_unreadable};
use crate::entry::{ENTRY_HEADER_BYTES, EntryDamage, EntryHeader, EntryKind, padding};
use crate::error::{IoContext, LogError};
use crate::files::segment::{ReadGuard, Segment};
use crate::memory::Shared;
use crate::memory::checksums::EntryChecksums;
use crate::read::LogReader;
use crate::read::segment_cursor::damaged;
use crate::types::{Boundary, Position};

/// The source of a read: memory or a file.
enum Source<D: Disk> {
    /// The leading bytes of the requested range, from memory.
    Memory(Bytes),
    File(EntryInFile<D>),
}

/// An entry in its file.
struct EntryInFile<D: Disk> {
    file: OpenSegment<D>,
    checksums: Arc<EntryChecksums>,
}

/// A segment with a read guard, which keeps its published bytes from changing.
struct OpenSegment<D: Disk> {
    segment: Arc<Segment<D>>,
    _reading: ReadGuard,
}

impl<D: Disk> LogReader<D> {
    /// `bytes` bytes from `position` on, as they were appended: a slice of memory, or a checked copy of a file's bytes.
    /// They must lie in one segment, as the parts of one entry do.
    ///
    /// # Errors
    /// `Compacted` or `Unavailable` when the range is not in the log. `Corrupt`, with the entry's position, when
    /// verification fails; the entry is then marked corrupt.
    pub fn read(&self, position: Position, bytes: usize) -> Result<Bytes, LogError> {
        let wanted = positions(position, bytes)?;
        let mut last = match self.shared.source_of(&wanted)? {
            Source::Memory(found) if found.len() == bytes => return Ok(found),
            Source::Memory(_) => None,
            Source::File(entry) => Some(entry),
        };
        let mut copy = Vec::with_capacity(bytes);
        self.shared.copy(wanted, &mut last, &mut copy)?;
        Ok(copy.into())
    }

    /// Reads several (position, length) ranges into one buffer. Ranges within one entry share a single lookup.
    ///
    /// # Errors
    /// As [`LogReader::read`].
    pub fn read_parts(&self, parts: &[(Position, usize)]) -> Result<Bytes, LogError> {
        if let [(position, bytes)] = parts {
            return self.read(*position, *bytes);
        }
        let bytes = parts.iter().fold(0, |sum: usize, (_, bytes)| sum.saturating_add(*bytes));
        // Cap the allocation, because the lengths are not validated yet.
        let mut copy = Vec::with_capacity(bytes.min(self.shared.segment_bytes as usize));
        let mut last = None;
        for (position, bytes) in parts {
            self.shared.copy(positions(*position, *bytes)?, &mut last, &mut copy)?;
        }
        Ok(copy.into())
    }

    /// Returns the range of the payload that contains `position`.
    ///
    /// # Errors
    /// As [`LogReader::read`]; `Unavailable` also when the byte belongs to no payload.
    pub fn payload_around(&self, position: Position) -> Result<Range<Position>, LogError> {
        let in_memory = self.shared.table().tail.payload_around(position.0);
        let payload = match in_memory {
            Some(payload) => payload,
            None => match self.shared.source_of(&positions(position, 1)?)? {
                Source::File(entry) => entry.checksums.payload(),
                Source::Memory(_) => return Err(unavailable(position.0)),
            },
        };
        match payload.contains(&position.0) {
            true => Ok(Position(payload.start)..Position(payload.end)),
            false => Err(unavailable(position.0)),
        }
    }
}

fn positions(position: Position, bytes: usize) -> Result<Range<u64>, LogError> {
    let end = position.0.checked_add(bytes as u64).ok_or_else(|| unavailable(position.0))?;
    Ok(position.0..end)
}

fn unavailable(position: u64) -> LogError {
    LogError::Unavailable { what: "position", number: position }
}

impl<D: Disk> Shared<D> {
    /// Appends the wanted bytes to `out`. `last` is the entry that was last read from a file.
    fn copy(
        &self,
        mut wanted: Range<u64>,
        last: &mut Option<EntryInFile<D>>,
        out: &mut Vec<u8>,
    ) -> Result<(), LogError> {
        while !wanted.is_empty() {
            let before = out.len();
            match last.as_ref().filter(|entry| entry.checksums.stored().contains(&wanted.start)) {
                Some(entry) => self.noting_damage(entry.copy(&wanted, out))?,
                None => match self.source_of(&wanted)? {
                    Source::Memory(found) => out.extend_from_slice(&found),
                    Source::File(entry) => *last = Some(entry),
                },
            }
            wanted.start += (out.len() - before) as u64;
        }
        Ok(())
    }

    /// Returns the source for the start of `wanted`. Fails unless the log holds the whole range.
    fn source_of(&self, wanted: &Range<u64>) -> Result<Source<D>, LogError> {
        let (table, at) = (self.table(), wanted.start);
        if at < table.first_position() {
            return Err(table.compacted());
        }
        let held = match table.segment_at(at) {
            Some(held) if wanted.end <= table.end.position.0.min(held.segment.end()) => held,
            _ => return Err(unavailable(at)),
        };
        if wanted.is_empty() {
            return Ok(Source::Memory(Bytes::new()));
        }
        if at >= table.tail.first_position() {
            return table.tail.bytes(at, wanted.end).map(Source::Memory).ok_or(unavailable(at));
        }
        if let Some(next) = table.segment_at(held.segment.end())
            && at >= next.previous_end
        {
            let (position, chain_crc) = (Position(next.previous_end), next.previous_crc);
            let all = padding(Boundary { position, chain_crc, ..table.end }, next.segment.start);
            let part = (at - position.0) as usize..(wanted.end - position.0) as usize;
            return Ok(Source::Memory(all.slice(part)));
        }
        if let Some(entry) = table.damaged.first_ending_after(at).filter(|entry| *entry <= at) {
            return Err(damaged(&held.segment, entry, "it is being repaired"));
        }
        let file = OpenSegment { segment: held.segment.clone(), _reading: held.segment.reading() };
        let (known, cuts) = {
            let checksums = self.checksums();
            (checksums.around(at), checksums.cuts())
        };
        drop(table);
        let checksums = match known {
            Some(checksums) => checksums,
            None => self.noting_damage(self.checksums_around(&file, at, cuts))?,
        };
        Ok(Source::File(EntryInFile { file, checksums }))
    }

    /// Returns the checksums of the entry that contains `position`. A large entry is verified whole, and its checksums
    /// are cached.
    fn checksums_around(
        &self,
        file: &OpenSegment<D>,
        position: u64,
        cuts: u64,
    ) -> Result<Arc<EntryChecksums>, LogError> {
        let header = self.header_around(file, position)?;
        if let Some(small) = EntryChecksums::of_small(header) {
            return Ok(Arc::new(small));
        }
        let (segment, begin) = (&file.segment, header.position + ENTRY_HEADER_BYTES);
        let payload = begin..begin + u64::from(header.payload_bytes);
        // Prefetch, to avoid one disk read per page fault.
        segment.map.will_need(payload.start - segment.start..payload.end - segment.start);
        let derive = |payload: &[u8]| EntryChecksums::derive(header, payload);
        let checksums = Arc::new(file.check(header.position, payload, derive)?);
        self.checksums().keep(&checksums, cuts);
        Ok(checksums)
    }

    /// The checked header of the entry in which `position` lies.
    fn header_around(&self, file: &OpenSegment<D>, position: u64) -> Result<EntryHeader, LogError> {
        let segment = &file.segment;
        let offset = u32::try_from(position - segment.start).expect("offsets fit 32 bits");
        // A truncation may have replaced the segment's file with one that has different entries from that point on.
        let record = self.with_segment(position, |held, _| {
            (held.index.last_up_to(offset), Arc::ptr_eq(&held.segment, segment))
        });
        let Some((record, is_same_file)) = record else { return Err(self.gone(position)) };
        let record = record.filter(|_| is_same_file);
        let mut begin = segment.start + record.map_or(0, |record| u64::from(record.offset));
        let mut known_crc = record.map(|record| record.header_crc);
        // Usually the first entry contains the position. Entries with corrupt index records are scanned past.
        loop {
            let decode = |bytes: &[u8]| {
                // Copy first, so that the decoded fields come from the bytes that were verified.
                let bytes: [u8; ENTRY_HEADER_BYTES as usize] =
                    bytes.try_into().map_err(|_| EntryDamage::Short)?;
                let (header, crc) = EntryHeader::decode(&bytes)?;
                let fits = begin + header.stored_bytes() <= segment.end();
                if header.position != begin || header.kind == EntryKind::Padding || !fits {
                    return Err(EntryDamage::Position);
                }
                known_crc
                    .is_none_or(|known| known == crc)
                    .then_some(header)
                    .ok_or(EntryDamage::Chain)
            };
            let header = file.check(begin, begin..begin + ENTRY_HEADER_BYTES, decode)?;
            begin += header.stored_bytes();
            if position < begin {
                return Ok(header);
            }
            known_crc = None;
        }
    }

    /// Returns the error for a position that was just compacted or truncated.
    fn gone(&self, position: u64) -> LogError {
        let table = self.table();
        if position < table.first_position() { table.compacted() } else { unavailable(position) }
    }
}

impl<D: Disk> OpenSegment<D> {
    /// Calls `check` with a byte range of the entry that starts at `entry`.
    fn check<R>(
        &self,
        entry: u64,
        positions: Range<u64>,
        check: impl FnOnce(&[u8]) -> Result<R, EntryDamage>,
    ) -> Result<R, LogError> {
        let segment = &self.segment;
        let offsets = positions.start - segment.start..positions.end - segment.start;
        let checked = match segment.map.try_with(offsets, check) {
            Err(error) if is_unreadable(&error) => Err(EntryDamage::Unreadable),
            checked => checked.during("read", &segment.path)?,
        };
        checked.map_err(|damage| damaged(segment, entry, damage))
    }
}

impl<D: Disk> EntryInFile<D> {
    /// Appends a prefix of `wanted` to `out`, up to the end of the header, payload or alignment in which it starts.
    fn copy(&self, wanted: &Range<u64>, out: &mut Vec<u8>) -> Result<(), LogError> {
        let (stored, payload) = (self.checksums.stored(), self.checksums.payload());
        let within = |begin: u64, end: u64| {
            (wanted.start - begin) as usize..(wanted.end.min(end) - begin) as usize
        };
        if wanted.start < payload.start {
            let (header, _) = self.checksums.header.encode();
            out.extend_from_slice(&header[within(stored.start, payload.start)]);
            return Ok(());
        }
        if wanted.start >= payload.end {
            out.resize(out.len() + within(payload.end, stored.end).len(), 0);
            return Ok(());
        }
        let blocks = self.checksums.blocks_around(&(wanted.start..wanted.end.min(payload.end)));
        let part = within(blocks.positions.start, payload.end);
        self.file.check(stored.start, blocks.positions.clone(), |bytes| {
            let copied_from = out.len();
            out.extend_from_slice(&bytes[part.clone()]);
            let pieces = [&bytes[..part.start], &out[copied_from..], &bytes[part.end..]];
            #[cfg(madsim)]
            if crate::fault::BELIEVES_FILES.get() {
                return Ok(());
            }
            blocks.are(pieces).then_some(()).ok_or(EntryDamage::PayloadChecksum)
        })
    }
}
