//! Verifies the metadata of a stopped log: trailers, index files and snapshots.
//!
//! Invariant: only data with a valid checksum counts as evidence of durability.

use bytes::Bytes;

use super::small_files::{content, is_unused, read_leniently};
use super::{Flaw, Overview, StoppedLog};
use crate::disk::{Disk, DiskFile};
use crate::error::{IoContext, LogError};
use crate::files::index::{HEADER_BYTES, IndexHeader, IndexRecord, RECORD_BYTES, decode_record};
use crate::files::segment::{
    self, SYNC_MARKER_OFFSETS, SyncMarker, TRAILER_BYTES, decode_sync_marker,
};
use crate::files::snapshot::{self, BoundarySnapshot};
use crate::files::{self, high_water};

/// Number of index records per read.
const RECORDS_PER_READ: u64 = 16 * 1024;

impl<D: Disk> StoppedLog<D> {
    /// How far the log was durable according to its trailers and index files, and the flaws of the trailers.
    pub(super) fn witnesses(&self) -> Result<(SyncMarker, Vec<Flaw>), LogError> {
        let (mut furthest, mut flaws) = (SyncMarker::default(), Vec::new());
        for &start in &self.segments {
            if let Some((header, _)) = self.index_ends(start)? {
                // A segment with padding is sealed only when an entry after it is durable.
                let is_padded = u64::from(header.data_end) < self.segment_bytes;
                let position = start + self.segment_bytes + u64::from(is_padded);
                let index = header.base_index + header.count - 1;
                furthest = furthest.max(SyncMarker { position, index });
            }
            let path = files::segment_path(&self.dir, start);
            let file = self.disk.open_to_read(&path).during("open", &path)?;
            let bytes = file.len().during("measure", &path)?;
            if bytes != self.segment_bytes + TRAILER_BYTES {
                // A file without data is left from an interrupted creation.
                if bytes > 0 && file.next_data(0).during("read", &path)?.is_some() {
                    let reason = format!("the segment has a wrong length, {bytes} bytes");
                    flaws.push(Flaw::in_file(&path, bytes, reason));
                }
                continue;
            }
            let mut trailer = [0; TRAILER_BYTES as usize];
            read_leniently(&file, &mut trailer, self.segment_bytes).during("read", &path)?;
            if let Some(version) = high_water::FORMAT.newer(&trailer[high_water::OFFSET as usize..])
            {
                return Err(LogError::NewerFormat { file: path, version });
            }
            let mut slots = Vec::new();
            for offset in SYNC_MARKER_OFFSETS {
                let slot = &trailer[offset as usize..];
                if let Some(version) = segment::FORMAT.newer(slot) {
                    return Err(LogError::NewerFormat { file: path, version });
                }
                match decode_sync_marker(slot) {
                    Some(found) => slots.push(found),
                    None if is_unused(slot, segment::FORMAT.checked_bytes) => {}
                    None => {
                        let reason = "a slot of the trailer is damaged";
                        flaws.push(Flaw::in_file(&path, self.segment_bytes + offset, reason));
                    }
                }
            }
            furthest = furthest.max(slots.into_iter().max().unwrap_or_default().1);
        }
        Ok((furthest, flaws))
    }

    /// The header and the last record of a segment's index file, if both are valid.
    pub(super) fn index_ends(
        &self,
        start: u64,
    ) -> Result<Option<(IndexHeader, IndexRecord)>, LogError> {
        let path = files::index_path(&self.dir, start);
        if !files::exists(&self.disk, &path)? {
            return Ok(None);
        }
        let file = self.disk.open_to_read(&path).during("open", &path)?;
        let Some(header) = index_header(&file, start).during("read", &path)? else {
            return Ok(None);
        };
        let mut last = [0; RECORD_BYTES];
        read_leniently(&file, &mut last, record_offset(header.count - 1)).during("read", &path)?;
        Ok(decode_record(header.base_index + header.count - 1, &last).map(|last| (header, last)))
    }

    /// The snapshot at a position, or what is wrong with it.
    pub(super) fn read_snapshot(
        &self,
        position: u64,
    ) -> Result<Result<BoundarySnapshot, Flaw>, LogError> {
        let path = files::snapshot_path(&self.dir, position);
        let Some(content) = content(&self.disk, &path)? else {
            return Ok(Err(Flaw::in_file(&path, 0, "the snapshot is missing")));
        };
        if let Some(version) = snapshot::FORMAT.newer(&content) {
            return Err(LogError::NewerFormat { file: path, version });
        }
        Ok(match BoundarySnapshot::decode(Bytes::from(content)) {
            Ok(snapshot) if snapshot.boundary.position.0 == position => Ok(snapshot),
            Ok(_) => Err(Flaw::in_file(&path, 0, "the snapshot belongs to another position")),
            Err(error) => Err(Flaw::in_file(&path, 0, error.to_string())),
        })
    }

    /// Checks the index files, and the snapshots after the first.
    pub(super) fn check_indexes_and_snapshots(
        &self,
        overview: &mut Overview,
    ) -> Result<(), LogError> {
        for &start in &self.segments {
            let path = files::index_path(&self.dir, start);
            if files::exists(&self.disk, &path)? {
                let file = self.disk.open_to_read(&path).during("open", &path)?;
                if let Some(offset) = index_damage(&file, start).during("read", &path)? {
                    let reason = "the index file is damaged; a start rebuilds it";
                    overview.note(Flaw::in_file(&path, offset, reason));
                }
            }
        }
        for &position in self.snapshots.range(self.first + 1..) {
            if let Err(flaw) = self.read_snapshot(position)? {
                overview.note(flaw);
            }
        }
        Ok(())
    }
}

fn record_offset(nth: u64) -> u64 {
    nth.saturating_mul(RECORD_BYTES as u64).saturating_add(HEADER_BYTES as u64)
}

/// The header of an index file, if it is valid and fits the segment and the file's length.
fn index_header<F: DiskFile>(file: &F, start: u64) -> std::io::Result<Option<IndexHeader>> {
    let (bytes, mut header) = (file.len()?, [0; HEADER_BYTES]);
    if bytes < HEADER_BYTES as u64 {
        return Ok(None);
    }
    read_leniently(file, &mut header, 0)?;
    Ok(IndexHeader::decode(&header).filter(|header| {
        header.segment == start && header.count > 0 && record_offset(header.count) == bytes
    }))
}

/// Returns the offset of the first corrupt part of an index file.
fn index_damage<F: DiskFile>(file: &F, start: u64) -> std::io::Result<Option<u64>> {
    let Some(header) = index_header(file, start)? else { return Ok(Some(0)) };
    let mut records = Vec::new();
    for first in (0..header.count).step_by(RECORDS_PER_READ as usize) {
        records.resize(RECORDS_PER_READ.min(header.count - first) as usize * RECORD_BYTES, 0);
        read_leniently(file, &mut records, record_offset(first))?;
        for (nth, record) in (first..).zip(records.chunks(RECORD_BYTES)) {
            if decode_record(header.base_index + nth, record).is_none() {
                return Ok(Some(record_offset(nth)));
            }
        }
    }
    Ok(None)
}
