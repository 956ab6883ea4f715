//! The high-water mark of a recycled segment file: an upper bound on what was written since recycling.
//!
//! A recycled file has stale entries after the log's tail. They cannot be mistaken for new ones, because each stores
//! its position and a file is only reused for later positions. But recovery must clear writes torn by a crash, and the
//! mark saves it from clearing the rest of the file.
//!
//! Invariant: no entry is written at or after the durable mark. A file without a valid mark is cleared to its end.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::disk::{DiskFile, read_or_lost};
use crate::entry::be64;
use crate::files::format::Format;

const MAGIC: u32 = 0x524d_5155; // "RMQU"
const VERSION: u16 = 1;
pub(crate) const FORMAT: Format = Format { magic: MAGIC, version: VERSION, checked_bytes: 24 };
const MARK_BYTES: usize = 28;
const _: () = assert!(MARK_BYTES == FORMAT.header_bytes());
/// Offset of the mark in the trailer, in a different sector from the sync markers.
pub(crate) const OFFSET: u64 = 1024;
/// Maximum advance of the mark at a time. Each advance costs an fsync, and recovery clears up to one step.
const STEP_BYTES_MAX: u64 = 16 << 20;
const STEPS_MIN: u64 = 8;

/// The stored form of a mark at `offset` in the segment that begins at `start`.
pub(crate) fn encode(start: u64, offset: u64) -> [u8; MARK_BYTES] {
    let mut out = [0; MARK_BYTES];
    out[8..16].copy_from_slice(&start.to_be_bytes());
    out[16..24].copy_from_slice(&offset.to_be_bytes());
    FORMAT.seal(&mut out);
    out
}

/// The high-water mark of an open segment.
pub(crate) struct HighWater {
    /// The mark read from the trailer when the segment was opened.
    found: u64,
    /// The mark that this process has synced. After a failed fsync, `found` may exist only in the page cache.
    durable: AtomicU64,
}

impl HighWater {
    /// Reads the mark from the trailer of the segment at `start` of size `bytes`. Returns `None` if it is not valid.
    pub(crate) fn read<F: DiskFile>(file: &F, start: u64, bytes: u64) -> io::Result<Option<Self>> {
        let mut mark = [0; MARK_BYTES];
        let is_valid = read_or_lost(file, &mut mark, bytes + OFFSET)?
            && FORMAT.is_valid(&mark)
            && be64(&mark, 8) == start;
        let found = be64(&mark, 16).min(bytes);
        Ok(is_valid.then(|| Self { found, durable: AtomicU64::new(0) }))
    }

    /// The mark when the segment was opened.
    pub(crate) fn found(&self) -> u64 {
        self.found
    }

    /// Calls `store` to persist a higher mark if a write ending at `end` would exceed the current one.
    pub(crate) fn raise_to<E>(
        &self,
        end: u64,
        segment_bytes: u64,
        store: impl FnOnce(u64) -> Result<(), E>,
    ) -> Result<(), E> {
        if end <= self.durable.load(Ordering::Acquire) {
            return Ok(());
        }
        let step_bytes = (segment_bytes / STEPS_MIN).min(STEP_BYTES_MAX);
        let mark = (end + step_bytes).next_multiple_of(crate::PAGE_BYTES).min(segment_bytes);
        debug_assert!(end <= mark, "no entry is written beyond the mark");
        store(mark)?;
        self.durable.store(mark, Ordering::Release);
        Ok(())
    }
}
