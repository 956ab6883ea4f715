//! An entry to be checked against the log's index.
//!
//! The index of an open log is known to be intact. It holds every entry's header checksum, which covers every byte of
//! the entry.

use std::sync::Arc;

use crate::disk::Disk;
use crate::entry::decode_entry;
use crate::error::LogError;
use crate::files::segment::Segment;
use crate::memory::table::{Table, TableSegment};

/// An entry to be checked, by its offsets in the segment.
pub(crate) struct ExpectedEntry {
    pub(crate) offset: u64,
    /// Upper bound on the entry's end offset.
    pub(crate) end: u64,
    pub(crate) header_crc: u32,
}

impl ExpectedEntry {
    /// Verifies the entry's bytes against the indexed checksum, and describes any mismatch.
    pub(crate) fn judge(&self, bytes: &[u8]) -> Result<(), String> {
        match decode_entry(bytes) {
            Ok((_, crc, _)) if crc == self.header_crc => Ok(()),
            Ok(_) => Err("the entry's checksum does not match the index".to_owned()),
            Err(damage) => Err(damage.to_string()),
        }
    }

    /// Returns the number of bytes to verify.
    pub(crate) fn bytes(&self) -> usize {
        usize::try_from(self.end - self.offset).expect("an entry fits in memory")
    }
}

impl<D: Disk> TableSegment<D> {
    /// Returns the range and expected checksum of entry `index`, given that the segment's data ends at `data_end`.
    pub(crate) fn suspect(&self, index: u64, data_end: u64) -> Option<ExpectedEntry> {
        let nth = index.checked_sub(self.base_index)?;
        let record = self.index.get(nth)?;
        let end = match nth + 1 < self.index.count() {
            true => u64::from(self.index.get(nth + 1)?.offset),
            false => data_end - self.segment.start,
        };
        Some(ExpectedEntry { offset: u64::from(record.offset), end, header_crc: record.header_crc })
    }
}

impl<D: Disk> Table<D> {
    /// Returns the segment of entry `index`, with the entry's expected checksum and its range up to the next entry.
    pub(crate) fn suspect(&self, index: u64) -> Result<(Arc<Segment<D>>, ExpectedEntry), LogError> {
        let located = self.locate(index)?;
        let held = self.segment_at(located.position).expect("a located entry has a segment");
        let start = held.segment.start;
        let next = self.locate(index + 1).map_or(self.end.position.0, |next| next.position);
        let suspect = ExpectedEntry {
            offset: located.position - start,
            end: next.min(held.segment.end()) - start,
            header_crc: located.record.header_crc,
        };
        Ok((held.segment.clone(), suspect))
    }
}
