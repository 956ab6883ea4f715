//! One segment file: a fixed-size range of the log, followed by a trailer block. The trailer's sync marker ("witness")
//! records how far the log was durable.
//!
//! Invariants:
//! - Bytes after the log's tail are zeros, or stale data in a recycled file (see [`high_water`]).
//! - Each byte has one writer at a time: preallocation and appends claim their ranges.
//! - Published bytes never change while a reader may hold a slice of them.
//! - A sync marker covers only fsyncs that completed before it was written, so it never claims more than was durable.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering, fence};

use crate::disk::{
    Disk, DiskFile, DiskMap, PAGE_BYTES, Pages, page_begin, read_or_lost, was_readable,
};
use crate::entry::be64;
use crate::error::{IoContext, LogError};
use crate::files;
use crate::files::format::Format;
use crate::files::high_water::{self, HighWater};
use crate::files::prepared::{Preparation, Prepared};

const MAGIC: u32 = 0x524d_5157; // "RMQW"
const VERSION: u16 = 1;
pub(crate) const FORMAT: Format = Format { magic: MAGIC, version: VERSION, checked_bytes: 36 };
const SYNC_MARKER_BYTES: usize = 40;
const _: () = assert!(SYNC_MARKER_BYTES == FORMAT.header_bytes());
/// Size of the trailer block after a segment's entries.
pub(crate) const TRAILER_BYTES: u64 = 4096;
/// Offsets of the two sync marker slots in the trailer. They are in different sectors, so one survives a torn write.
pub(crate) const SYNC_MARKER_OFFSETS: [u64; 2] = [0, 2048];
/// Chunk size for copying and clearing. Each chunk takes a fraction of a millisecond, which bounds the delay for an
/// fsync of the tail.
const STEP_BYTES: u64 = 256 * 1024;
const _: () = {
    const SECTOR_BYTES: u64 = 512;
    let [first, second] = SYNC_MARKER_OFFSETS;
    assert!(first + SECTOR_BYTES <= high_water::OFFSET, "the mark has a sector of its own");
    assert!(high_water::OFFSET + SECTOR_BYTES <= second, "the mark has a sector of its own");
    assert!(second + SECTOR_BYTES <= TRAILER_BYTES, "both slots lie in the trailer");
    assert!(TRAILER_BYTES.is_multiple_of(PAGE_BYTES) && STEP_BYTES.is_multiple_of(PAGE_BYTES));
};

/// A sync marker (witness): a record of how far the log was durable at some earlier time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, PartialOrd, Ord)]
pub(crate) struct SyncMarker {
    /// End of the last durable entry.
    pub(crate) position: u64,
    /// Index of the last durable entry.
    pub(crate) index: u64,
}

pub(crate) fn encode_sync_marker(
    sequence: u64,
    sync_marker: SyncMarker,
) -> [u8; SYNC_MARKER_BYTES] {
    let mut out = [0; SYNC_MARKER_BYTES];
    out[8..16].copy_from_slice(&sequence.to_be_bytes());
    out[16..24].copy_from_slice(&sync_marker.position.to_be_bytes());
    out[24..32].copy_from_slice(&sync_marker.index.to_be_bytes());
    FORMAT.seal(&mut out);
    out
}

pub(crate) fn decode_sync_marker(bytes: &[u8]) -> Option<(u64, SyncMarker)> {
    let slot: &[u8; SYNC_MARKER_BYTES] = bytes.first_chunk()?;
    if !FORMAT.is_valid(slot) {
        return None;
    }
    Some((be64(slot, 8), SyncMarker { position: be64(slot, 16), index: be64(slot, 24) }))
}

/// A read guard for a segment. The segment's published bytes do not change while it exists.
pub(crate) struct ReadGuard {
    _readers: Arc<()>,
}

/// An open segment.
pub(crate) struct Segment<D: Disk> {
    /// Position of the first byte.
    pub(crate) start: u64,
    /// Bytes available to entries.
    pub(crate) bytes: u64,
    pub(crate) path: PathBuf,
    pub(crate) file: D::File,
    pub(crate) map: <D::File as DiskFile>::Map,
    /// Every reader of the file holds a clone.
    readers: Arc<()>,
    prepared: Prepared,
    witness_sequence: AtomicU64,
    /// The trailer was found unreadable.
    pub(crate) trailer_lost: bool,
    /// The high-water mark; present only in recycled files.
    high_water: Option<HighWater>,
}

impl<D: Disk> Segment<D> {
    /// Creates the segment that begins at `start`; its name is durable on return.
    pub(crate) fn create(disk: &D, dir: &Path, start: u64, bytes: u64) -> Result<Self, LogError> {
        let path = files::segment_path(dir, start);
        let file = disk.create(&path).during("create", &path)?;
        if let Err(error) = Self::lay_out(&file, bytes).during("extend", &path) {
            // Remove the file so that a retry can create it once the disk has free space.
            files::remove_if_exists(disk, &path)?;
            return Err(error);
        }
        file.sync_now().map_err(|source| LogError::sync(&path, source))?;
        files::sync_dir(disk, dir)?;
        Self::around(file, path, start, bytes, 0, Slots::default())
    }

    /// Makes the file of the segment that will begin at `start`, under a temporary name. After this, [`Self::place`]
    /// needs no room on the disk.
    pub(crate) fn provide(
        disk: &D,
        dir: &Path,
        start: u64,
        bytes: u64,
    ) -> Result<D::File, LogError> {
        let temporary = files::temporary_path(&files::segment_path(dir, start));
        files::remove_if_exists(disk, &temporary)?;
        let file = disk.create(&temporary).during("create", &temporary)?;
        if let Err(error) = Self::lay_out(&file, bytes).during("extend", &temporary) {
            files::remove_if_exists(disk, &temporary)?;
            return Err(error);
        }
        file.sync_now().map_err(|source| LogError::sync(&temporary, source))?;
        Ok(file)
    }

    /// Renames a precreated segment file to its final name; durable on return.
    pub(crate) fn place(
        disk: &D,
        dir: &Path,
        file: D::File,
        start: u64,
        bytes: u64,
    ) -> Result<Self, LogError> {
        let path = files::segment_path(dir, start);
        let temporary = files::temporary_path(&path);
        disk.rename(&temporary, &path).during("rename into place", &path)?;
        files::sync_dir(disk, dir)?;
        Self::around(file, path, start, bytes, 0, Slots::default())
    }

    /// Recycles the old segment file at `spare` as the segment that begins at `start`. The rename is durable on return.
    pub(crate) fn reuse(
        disk: &D,
        dir: &Path,
        spare: &Path,
        start: u64,
        bytes: u64,
    ) -> Result<Self, LogError> {
        let file = disk.open(spare).during("open", spare)?;
        let renew = || {
            file.write_zeros(0..PAGE_BYTES)?;
            file.write_zeros(bytes..bytes + TRAILER_BYTES)?;
            file.write_at(&high_water::encode(start, 0), bytes + high_water::OFFSET)
        };
        renew().during("renew", spare)?;
        file.sync_now().map_err(|source| LogError::sync(spare, source))?;
        drop(file);
        let path = files::segment_path(dir, start);
        disk.rename(spare, &path).during("rename into place", &path)?;
        files::sync_dir(disk, dir)?;
        tracing::debug!(file = %path.display(), "segment file recycled");
        Self::open(disk, dir, start, bytes)
    }

    /// Gives a new file its length and allocates the trailer.
    pub(crate) fn lay_out(file: &D::File, bytes: u64) -> std::io::Result<()> {
        file.set_len(bytes + TRAILER_BYTES)?;
        file.write_zeros(bytes..bytes + TRAILER_BYTES)
    }

    /// Opens an existing segment whose length was checked. Where its data ends is found later.
    pub(crate) fn open(disk: &D, dir: &Path, start: u64, bytes: u64) -> Result<Self, LogError> {
        let path = files::segment_path(dir, start);
        let file = disk.open(&path).during("open", &path)?;
        let slots = read_slots(&file, bytes).during("read", &path)?;
        let high_water = HighWater::read(&file, start, bytes).during("read", &path)?;
        Ok(Self { high_water, ..Self::around(file, path, start, bytes, bytes, slots)? })
    }

    /// Atomically replaces the file with a copy of its first `keep` bytes, followed by zeros.
    pub(crate) fn replace_by_prefix(
        &self,
        disk: &D,
        dir: &Path,
        keep: u64,
        sync_marker: SyncMarker,
    ) -> Result<Self, LogError> {
        let sequence = self.witness_sequence.load(Ordering::Relaxed) + 1;
        let mut buffer = vec![0; STEP_BYTES as usize];
        let file = files::replace(disk, dir, &self.path, |file| {
            Self::lay_out(file, self.bytes)?;
            let mut at = 0;
            while at < keep {
                let step = &mut buffer[..STEP_BYTES.min(keep - at) as usize];
                self.file.read_at(step, at)?;
                file.write_at(step, at)?;
                at += step.len() as u64;
            }
            let slot = SYNC_MARKER_OFFSETS[(sequence % 2) as usize];
            file.write_at(&encode_sync_marker(sequence, sync_marker), self.bytes + slot)
        })?;
        let slots = Slots { newest: Some((sequence, sync_marker)), lost: false };
        Self::around(file, self.path.clone(), self.start, self.bytes, keep, slots)
    }

    fn around(
        file: D::File,
        path: PathBuf,
        start: u64,
        bytes: u64,
        data_end: u64,
        slots: Slots,
    ) -> Result<Self, LogError> {
        let map = file.map(bytes).during("map", &path)?;
        Ok(Self {
            start,
            bytes,
            path,
            file,
            map,
            readers: Arc::new(()),
            prepared: Prepared::new(data_end),
            witness_sequence: AtomicU64::new(slots.newest.map_or(0, |(sequence, _)| sequence)),
            trailer_lost: slots.lost,
            high_water: None,
        })
    }

    /// Returns the segment's end position (exclusive).
    pub(crate) fn end(&self) -> u64 {
        self.start + self.bytes
    }

    /// Returns whether the file is recycled. If so, it needs no preallocation and has stale data after the tail.
    pub(crate) fn is_reused(&self) -> bool {
        self.high_water.is_some()
    }

    /// Returns the offset up to which an earlier process may have written entries, given that the log ends at `tail`.
    pub(crate) fn written_bound(&self, tail: u64) -> u64 {
        // A repair, or a release without high-water marks, may have written beyond the mark.
        let mark = self.high_water.as_ref().map(HighWater::found).filter(|mark| *mark >= tail);
        mark.unwrap_or(self.bytes)
    }

    /// Registers a reader. Call with the table locked, so that a truncation sees every reader.
    pub(crate) fn reading(&self) -> ReadGuard {
        ReadGuard { _readers: self.readers.clone() }
    }

    /// Returns whether the segment has an active reader or a live slice.
    pub(crate) fn is_being_read(&self) -> bool {
        let has_readers = Arc::strong_count(&self.readers) > 1;
        // The fence makes visible the slice taken by a reader that has just finished.
        fence(Ordering::Acquire);
        has_readers || self.map.has_slices()
    }

    /// Returns the offset up to which the segment is written, or preallocated in the given mode.
    pub(crate) fn prepared_to(&self, preparation: Preparation) -> u64 {
        self.prepared.end_of(preparation)
    }

    /// Records that nothing is written or preallocated after `offset`.
    pub(crate) fn set_data_end(&self, offset: u64) {
        if !self.is_reused() {
            self.prepared.forget_from(offset.next_multiple_of(PAGE_BYTES));
        }
    }

    /// Writes whole pages of entries, and makes them durable if `durable`.
    pub(crate) fn write(&self, pages: &[u8], offset: u64, durable: bool) -> Result<(), LogError> {
        let end = offset + pages.len() as u64;
        assert!(end <= self.bytes, "an entry never straddles a segment");
        debug_assert!(
            offset.is_multiple_of(PAGE_BYTES) && end.is_multiple_of(PAGE_BYTES),
            "direct I/O writes whole pages"
        );
        self.prepared.claim(offset..end);
        if let Some(high_water) = &self.high_water {
            high_water.raise_to(end, self.bytes, |mark| self.store_high_water(mark))?;
        }
        let written = self.file.write_pages(pages, offset, durable);
        written.map_err(|source| match LogError::io("write", &self.path, source) {
            // A failed durable write leaves the disk state unknown, just like a failed fsync.
            LogError::Io { file, source, .. } if durable => LogError::SyncFailed { file, source },
            error => error,
        })
    }

    fn store_high_water(&self, mark: u64) -> Result<(), LogError> {
        let (stored, at) = (high_water::encode(self.start, mark), self.bytes + high_water::OFFSET);
        self.file.write_at(&stored, at).during("write the trailer of", &self.path)?;
        self.sync()
    }

    /// Preallocates the segment up to `to`, and syncs it.
    pub(crate) fn prepare(&self, preparation: Preparation, to: u64) -> Result<(), LogError> {
        let to = to.next_multiple_of(PAGE_BYTES).min(self.bytes);
        self.prepared.extend(preparation, to, |range| match preparation {
            Preparation::Allocate => self.file.allocate(range).during("allocate", &self.path),
            Preparation::Fill => self.file.write_zeros(range).during("zero-fill", &self.path),
        })?;
        self.sync()
    }

    pub(crate) fn sync(&self) -> Result<(), LogError> {
        self.file.sync_now().map_err(|source| LogError::sync(&self.path, source))
    }

    /// Rewrites a range unchanged, so that the next fsync makes it durable even if a failed fsync left its pages marked
    /// clean.
    pub(crate) fn rewrite(&self, range: Range<u64>) -> Result<(), LogError> {
        let mut buffer = vec![0; STEP_BYTES.min(range.end.saturating_sub(range.start)) as usize];
        let mut at = range.start;
        while at < range.end {
            let step = &mut buffer[..STEP_BYTES.min(range.end - at) as usize];
            self.file.read_at(step, at).during("read", &self.path)?;
            self.file.write_at(step, at).during("rewrite", &self.path)?;
            at += step.len() as u64;
        }
        Ok(())
    }

    /// Zeroes each nonzero or unreadable page in a range that ends on a page boundary, and returns whether there was
    /// one. Other pages are not written, because filling holes would fail on a full disk.
    pub(crate) fn clear(&self, range: Range<u64>) -> Result<bool, LogError> {
        // Bypass the page cache: the range is mostly zeros that are not read again.
        let mut pages = Pages::zeroed(STEP_BYTES as usize);
        let (mut at, mut cleared) = (range.start, false);
        while let Some(data) = self.file.next_data(at).during("scan", &self.path)? {
            if data >= range.end {
                break;
            }
            // End on a page boundary, because an unreadable page must be overwritten whole.
            let end = (data + 1).next_multiple_of(STEP_BYTES).min(range.end);
            let begin = page_begin(data);
            let step = &mut pages.bytes()[..(end - begin) as usize];
            let read = self.file.read_pages(step, begin);
            if !was_readable(read).during("read", &self.path)? {
                self.read_page_by_page(step, begin)?;
            }
            step[..(data - begin) as usize].fill(0);
            let has_data = |page: &[u8]| page.iter().any(|&byte| byte != 0);
            let pages: Vec<bool> = step.chunks(PAGE_BYTES as usize).map(has_data).collect();
            let mut from = begin;
            for run in pages.chunk_by(|one, next| one == next) {
                let to = from + run.len() as u64 * PAGE_BYTES;
                if run[0] {
                    self.file.write_zeros(from.max(data)..to).during("clear", &self.path)?;
                    cleared = true;
                }
                from = to;
            }
            at = end;
        }
        Ok(cleared)
    }

    /// Reads pages one by one, filling unreadable ones with `0xff`.
    fn read_page_by_page(&self, pages: &mut [u8], begin: u64) -> Result<(), LogError> {
        for (page, at) in
            pages.chunks_mut(PAGE_BYTES as usize).zip((begin..).step_by(PAGE_BYTES as usize))
        {
            let read = self.file.read_pages(page, at);
            if !was_readable(read).during("read", &self.path)? {
                page.fill(0xff);
            }
        }
        Ok(())
    }

    /// Returns the newest sync marker in the trailer.
    pub(crate) fn sync_marker(&self) -> Result<Option<SyncMarker>, LogError> {
        let slots = read_slots(&self.file, self.bytes).during("read", &self.path)?;
        Ok(slots.newest.map(|(_, sync_marker)| sync_marker))
    }

    /// Zeroes the trailer if it is unreadable, so that sync markers can be written again.
    pub(crate) fn renew_lost_trailer(&self) -> Result<(), LogError> {
        if !self.trailer_lost {
            return Ok(());
        }
        let trailer = self.bytes..self.bytes + TRAILER_BYTES;
        self.file.write_zeros(trailer).during("renew the trailer of", &self.path)?;
        self.sync()
    }

    /// Writes a sync marker to the older slot. The next fsync makes it durable.
    pub(crate) fn write_sync_marker(&self, sync_marker: SyncMarker) -> Result<(), LogError> {
        let sequence = self.witness_sequence.fetch_add(1, Ordering::Relaxed) + 1;
        let offset = self.bytes + SYNC_MARKER_OFFSETS[(sequence % 2) as usize];
        self.file
            .write_at(&encode_sync_marker(sequence, sync_marker), offset)
            .during("write the trailer of", &self.path)
    }

    /// Overwrites both sync marker slots, before the log is truncated below what they record.
    pub(crate) fn lower_sync_marker(&self, sync_marker: SyncMarker) -> Result<(), LogError> {
        self.write_sync_marker(sync_marker)?;
        self.write_sync_marker(sync_marker)?;
        self.sync()
    }
}

/// What a trailer holds.
#[derive(Default)]
struct Slots {
    newest: Option<(u64, SyncMarker)>,
    /// Whether the trailer is unreadable.
    lost: bool,
}

fn read_slots<F: DiskFile>(file: &F, bytes: u64) -> std::io::Result<Slots> {
    let (mut newest, mut lost): (Option<(u64, SyncMarker)>, _) = (None, false);
    for offset in SYNC_MARKER_OFFSETS {
        let mut slot = [0; SYNC_MARKER_BYTES];
        lost |= !read_or_lost(file, &mut slot, bytes + offset)?;
        if let Some((sequence, sync_marker)) = decode_sync_marker(&slot)
            && newest.is_none_or(|(other, _)| sequence > other)
        {
            newest = Some((sequence, sync_marker));
        }
    }
    Ok(Slots { newest, lost })
}
