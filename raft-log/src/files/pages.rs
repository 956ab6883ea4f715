//! Whole-page reads and writes of a segment, with direct I/O.
//!
//! A page with a bad sector cannot be partly written, because the rest would have to be read first. Writing the whole
//! page makes it readable again.
//!
//! Invariant: a page write preserves the bytes around the new data. If they are unreadable, the caller either supplies
//! them or accepts that they become zeros.

use crate::disk::{Disk, DiskFile, PAGE_BYTES, Pages, page_begin, read_or_lost};
use crate::error::{IoContext, LogError};
use crate::files::segment::Segment;

/// Reads bytes `from..to`, bypassing the page cache.
pub(crate) fn read<D: Disk>(segment: &Segment<D>, from: u64, to: u64) -> std::io::Result<Vec<u8>> {
    let (begin, end) = (page_begin(from), to.next_multiple_of(PAGE_BYTES));
    let mut pages = Pages::zeroed(usize::try_from(end - begin).map_err(std::io::Error::other)?);
    segment.file.read_pages(pages.bytes(), begin)?;
    Ok(pages.into_part((from - begin) as usize..(to - begin) as usize))
}

/// A pending write to a segment, extended to whole pages with the existing surrounding bytes.
pub(crate) struct PagePatch {
    begin: u64,
    pages: Pages,
    /// Whether the first page's bytes before the new data were unreadable and are now zeros.
    pub(crate) lost_before: bool,
    /// Whether the last page's bytes after the new data were unreadable and are now zeros.
    pub(crate) lost_behind: bool,
}

impl PagePatch {
    /// Prepares a write of `bytes` at `offset`, reading the rest of the first and last page.
    pub(crate) fn around<D: Disk>(
        segment: &Segment<D>,
        offset: u64,
        bytes: &[u8],
    ) -> Result<Self, LogError> {
        let (begin, to) = (page_begin(offset), offset + bytes.len() as u64);
        let end = to.next_multiple_of(PAGE_BYTES);
        let mut pages =
            Pages::zeroed(usize::try_from(end - begin).expect("smaller than a segment"));
        let mut edge = |page: u64| {
            let at = usize::try_from(page - begin).expect("smaller than a segment");
            let held = &mut pages.bytes()[at..at + PAGE_BYTES as usize];
            let there = read_or_lost(&segment.file, held, page).during("read", &segment.path);
            there.inspect(|there| {
                if !there {
                    held.fill(0);
                }
            })
        };
        let lost_before = offset > begin && !edge(begin)?;
        let lost_behind = to < end && !edge(end - PAGE_BYTES)?;
        let at = usize::try_from(offset - begin).expect("within a page");
        pages.bytes()[at..at + bytes.len()].copy_from_slice(bytes);
        Ok(Self { begin, pages, lost_before, lost_behind })
    }

    /// Sets the bytes that precede the new data in the first page.
    pub(crate) fn put_before(&mut self, bytes: &[u8]) {
        self.pages.bytes()[..bytes.len()].copy_from_slice(bytes);
    }

    /// Sets the bytes that follow the new data in the last page.
    pub(crate) fn put_after(&mut self, bytes: &[u8]) {
        // Nothing to set if the page was dropped.
        let Some(begin) = self.pages.len().checked_sub(bytes.len()) else { return };
        self.pages.bytes()[begin..].copy_from_slice(bytes);
    }

    /// Excludes the first page from the write.
    pub(crate) fn drop_first_page(&mut self) {
        self.begin += PAGE_BYTES;
        self.pages.drop_first();
    }

    /// Excludes the last page from the write.
    pub(crate) fn drop_last_page(&mut self) {
        self.pages.drop_last();
    }

    /// Writes the pages. They are not durable until the segment is synced.
    pub(crate) fn write<D: Disk>(mut self, segment: &Segment<D>) -> Result<(), LogError> {
        if self.pages.len() == 0 {
            return Ok(());
        }
        let written = segment.file.write_pages(self.pages.bytes(), self.begin, false);
        written.during("repair", &segment.path)
    }
}
