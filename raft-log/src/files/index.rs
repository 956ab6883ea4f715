//! Maps a Raft index to position and term without reading entries: in memory for unsealed segments, in a file of
//! fixed-size records for sealed ones.
//!
//! Invariants:
//! - An index file is written only after its segment and the next segment's first entry are durable. It is durably
//!   removed before its segment is truncated. So an index file proves that every entry in it was durable.
//! - An index file is derived data. A corrupt one is rebuilt from its segment, whose checksum chain must then be
//!   intact.
//! - Terms are served from memory, because Raft looks them up on a task that must not block on the disk.

use std::path::Path;
use std::sync::Arc;

use crate::disk::{Disk, DiskFile, DiskMap, read_or_lost};
use crate::entry::{be32, be64};
use crate::error::{IoContext, LogError};
use crate::files;
use crate::files::format::Format;

const MAGIC: u32 = 0x524d_5149; // "RMQI"
const VERSION: u16 = 1;
const FORMAT: Format = Format { magic: MAGIC, version: VERSION, checked_bytes: 60 };
pub(crate) const HEADER_BYTES: usize = 64;
const _: () = assert!(HEADER_BYTES == FORMAT.header_bytes());
pub(crate) const RECORD_BYTES: usize = 24;
/// Records encoded at a time when the file is written.
const RECORDS_PER_WRITE: usize = 16 * 1024;

/// The location, header checksum and term of one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct IndexRecord {
    /// Offset of the entry's header in its segment.
    pub(crate) offset: u32,
    pub(crate) header_crc: u32,
    pub(crate) term: u64,
}

/// What an index file says about its segment as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct IndexHeader {
    /// First position of the segment.
    pub(crate) segment: u64,
    /// Index of the segment's first entry.
    pub(crate) base_index: u64,
    pub(crate) count: u64,
    /// Checksum that the segment's first entry chains to.
    pub(crate) previous_crc: u32,
    /// Offset at which the segment's last entry ends.
    pub(crate) data_end: u32,
}

impl IndexHeader {
    pub(crate) fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut out = [0; HEADER_BYTES];
        out[8..16].copy_from_slice(&self.segment.to_be_bytes());
        out[16..24].copy_from_slice(&self.base_index.to_be_bytes());
        out[24..32].copy_from_slice(&self.count.to_be_bytes());
        out[32..36].copy_from_slice(&self.previous_crc.to_be_bytes());
        out[36..40].copy_from_slice(&self.data_end.to_be_bytes());
        FORMAT.seal(&mut out);
        out
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let header: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
        if !FORMAT.is_valid(header) {
            return None;
        }
        Some(Self {
            segment: be64(header, 8),
            base_index: be64(header, 16),
            count: be64(header, 24),
            previous_crc: be32(header, 32),
            data_end: be32(header, 36),
        })
    }
}

/// A record's checksum covers its raft index too, so a record at the wrong place does not match.
fn record_crc(index: u64, fields: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&index.to_be_bytes());
    hasher.update(fields);
    hasher.finalize()
}

pub(crate) fn encode_record(index: u64, record: &IndexRecord) -> [u8; RECORD_BYTES] {
    let mut out = [0; RECORD_BYTES];
    out[0..4].copy_from_slice(&record.offset.to_be_bytes());
    out[4..8].copy_from_slice(&record.header_crc.to_be_bytes());
    out[8..16].copy_from_slice(&record.term.to_be_bytes());
    let crc = record_crc(index, &out[..20]);
    out[20..24].copy_from_slice(&crc.to_be_bytes());
    out
}

pub(crate) fn decode_record(index: u64, bytes: &[u8]) -> Option<IndexRecord> {
    let record: &[u8; RECORD_BYTES] = bytes.first_chunk()?;
    if be32(record, 20) != record_crc(index, &record[..20]) {
        return None;
    }
    Some(IndexRecord {
        offset: be32(record, 0),
        header_crc: be32(record, 4),
        term: be64(record, 8),
    })
}

/// Like [`decode_record`], but corrects a single flipped bit. At this length, two valid records differ in at least six
/// bits. The member can then keep using the file until the next startup rebuilds it.
fn correct_record(index: u64, bytes: &[u8]) -> Option<IndexRecord> {
    let stored: &[u8; RECORD_BYTES] = bytes.first_chunk()?;
    let flipped = |bit: usize| {
        let mut record = *stored;
        record[bit / 8] ^= 1 << (bit % 8);
        decode_record(index, &record)
    };
    decode_record(index, stored).or_else(|| (0..8 * RECORD_BYTES).find_map(flipped))
}

/// A segment's index.
pub(crate) enum SegmentIndex<D: Disk> {
    /// The in-memory index of a segment that may still change.
    Memory(Vec<IndexRecord>),
    /// The index file of a sealed segment. Shared, so that records can be read from disk without holding the table
    /// lock.
    Sealed(Arc<SealedIndex<D>>),
}

pub(crate) struct SealedIndex<D: Disk> {
    pub(crate) header: IndexHeader,
    terms: TermRuns,
    map: <D::File as DiskFile>::Map,
}

/// The run-length encoded terms of a segment: ascending pairs of the first entry's ordinal and its term.
#[derive(Debug, Default)]
struct TermRuns(Vec<(u64, u64)>);

impl TermRuns {
    /// Records the term of the segment's `nth` entry.
    fn push(&mut self, nth: u64, term: u64) {
        if self.0.last().is_none_or(|(_, last)| *last != term) {
            self.0.push((nth, term));
        }
    }

    fn get(&self, nth: u64) -> Option<u64> {
        let after = self.0.partition_point(|(first, _)| *first <= nth);
        Some(self.0.get(after.checked_sub(1)?)?.1)
    }
}

impl<D: Disk> SegmentIndex<D> {
    pub(crate) fn count(&self) -> u64 {
        match self {
            Self::Memory(records) => records.len() as u64,
            Self::Sealed(sealed) => sealed.header.count,
        }
    }

    pub(crate) fn is_sealed(&self) -> bool {
        matches!(self, Self::Sealed(_))
    }

    /// Returns the `nth` record, or `None` if it is out of range or corrupt.
    pub(crate) fn get(&self, nth: u64) -> Option<IndexRecord> {
        match self {
            Self::Memory(records) => records.get(usize::try_from(nth).ok()?).copied(),
            Self::Sealed(sealed) => sealed.get(nth),
        }
    }

    /// The last intact record of an entry that begins at `offset` or before.
    pub(crate) fn last_up_to(&self, offset: u32) -> Option<IndexRecord> {
        match self {
            Self::Memory(records) => {
                records[..records.partition_point(|record| record.offset <= offset)].last().copied()
            }
            Self::Sealed(sealed) => sealed.last_up_to(offset),
        }
    }

    /// Returns the term of the `nth` entry, or `None` if it is out of range. Does no disk I/O.
    pub(crate) fn term(&self, nth: u64) -> Option<u64> {
        match self {
            Self::Memory(records) => records.get(usize::try_from(nth).ok()?).map(|held| held.term),
            Self::Sealed(sealed) => sealed.terms.get(nth).filter(|_| nth < sealed.header.count),
        }
    }

    /// Copies the first `count` records into a vector that can be appended to.
    pub(crate) fn to_memory(&self, count: u64) -> Option<Vec<IndexRecord>> {
        (0..count).map(|nth| self.get(nth)).collect()
    }
}

impl<D: Disk> SealedIndex<D> {
    /// The `nth` record. Waits for the disk if memory does not hold it.
    pub(crate) fn get(&self, nth: u64) -> Option<IndexRecord> {
        if nth >= self.header.count {
            return None;
        }
        let at = HEADER_BYTES as u64 + nth * RECORD_BYTES as u64;
        let decode = |bytes: &[u8]| correct_record(self.header.base_index + nth, bytes);
        // Treat a missing file as corrupt.
        self.map.try_with(at..at + RECORD_BYTES as u64, decode).ok().flatten()
    }

    fn last_up_to(&self, offset: u32) -> Option<IndexRecord> {
        let bytes = HEADER_BYTES as u64 + self.header.count * RECORD_BYTES as u64;
        let search = |bytes: &[u8]| {
            let (records, _) = bytes.as_chunks::<RECORD_BYTES>();
            let intact =
                |nth: usize| decode_record(self.header.base_index + nth as u64, &records[nth]);
            // Verifying every record during the search would cost more than reading a small entry. Verifying the result
            // and its successor is enough.
            let count = records.partition_point(|record| be32(record, 0) <= offset);
            let found = count.checked_sub(1).and_then(intact);
            if found.is_some() && (count == records.len() || intact(count).is_some()) {
                return found;
            }
            let up_to = |nth: usize| (0..=nth).rev().find_map(intact);
            let (mut low, mut high) = (0, records.len());
            while low < high {
                let middle = low + (high - low) / 2;
                match up_to(middle).is_none_or(|record| record.offset <= offset) {
                    true => low = middle + 1,
                    false => high = middle,
                }
            }
            up_to(low.checked_sub(1)?)
        };
        self.map.try_with(HEADER_BYTES as u64..bytes, search).ok().flatten()
    }

    /// Writes and opens the index of a segment.
    pub(crate) fn write(
        disk: &D,
        dir: &Path,
        header: IndexHeader,
        records: &[IndexRecord],
    ) -> Result<Self, LogError> {
        debug_assert_eq!(header.count, records.len() as u64, "the header counts the records");
        debug_assert!(
            records.is_sorted_by_key(|it| it.offset),
            "lookups search the records by offset"
        );
        let path = files::index_path(dir, header.segment);
        let mut buffer = Vec::new();
        let file = files::replace(disk, dir, &path, |file| {
            file.write_at(&header.encode(), 0)?;
            let (mut at, mut index) = (HEADER_BYTES as u64, header.base_index);
            for group in records.chunks(RECORDS_PER_WRITE) {
                buffer.clear();
                for record in group {
                    buffer.extend_from_slice(&encode_record(index, record));
                    index += 1;
                }
                file.write_at(&buffer, at)?;
                at += buffer.len() as u64;
            }
            Ok(())
        })?;
        let bytes = HEADER_BYTES as u64 + header.count * RECORD_BYTES as u64;
        let mut terms = TermRuns::default();
        (0..).zip(records).for_each(|(nth, record)| terms.push(nth, record.term));
        Ok(Self { header, terms, map: file.map(bytes).during("map", &path)? })
    }

    /// Opens an index file and checks all of it. `None` when it is damaged.
    pub(crate) fn open(disk: &D, dir: &Path, segment: u64) -> Result<Option<Self>, LogError> {
        let path = files::index_path(dir, segment);
        let file = disk.open(&path).during("open", &path)?;
        let bytes = file.len().during("measure", &path)?;
        let mut head = [0; HEADER_BYTES];
        if bytes < HEADER_BYTES as u64
            || !read_or_lost(&file, &mut head, 0).during("read", &path)?
        {
            return Ok(None);
        }
        let Some(header) = IndexHeader::decode(&head) else { return Ok(None) };
        let expected = header
            .count
            .checked_mul(RECORD_BYTES as u64)
            .and_then(|records| records.checked_add(HEADER_BYTES as u64));
        if expected != Some(bytes) || header.segment != segment || header.count == 0 {
            return Ok(None);
        }
        // Verify with read calls first: a bad sector read through a map raises SIGBUS.
        let mut buffer = vec![0; RECORDS_PER_WRITE * RECORD_BYTES];
        let (mut at, mut index) = (HEADER_BYTES as u64, header.base_index);
        let mut terms = TermRuns::default();
        while at < bytes {
            let step = usize::try_from(bytes - at).unwrap_or(usize::MAX).min(buffer.len());
            let records = &mut buffer[..step];
            if !read_or_lost(&file, records, at).during("read", &path)? {
                return Ok(None);
            }
            for record in records.as_chunks::<RECORD_BYTES>().0 {
                let Some(record) = decode_record(index, record) else { return Ok(None) };
                terms.push(index - header.base_index, record.term);
                index += 1;
            }
            at += step as u64;
        }
        Ok(Some(Self { header, terms, map: file.map(bytes).during("map", &path)? }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_length_encoded_terms_return_the_term_of_each_entry() {
        let mut terms = TermRuns::default();
        assert_eq!(terms.get(0), None);
        let each = [3, 3, 3, 7, 7, 9];
        (0..).zip(each).for_each(|(nth, term)| terms.push(nth, term));
        assert_eq!(terms.0, [(0, 3), (3, 7), (5, 9)]);
        assert!((0..).zip(each).all(|(nth, term)| terms.get(nth) == Some(term)));
    }
}
