//! Writing what was appended into its segments: whole pages, past the page cache.
//!
//! The page in which the log ends is written again with every group. The bytes before the new ones stay the same,
//! so a torn write of the page changes no byte that was durable.
//!
//! Invariants: pieces are written in the order in which they were appended. When a durable write returns, its
//! pieces and all that was written before are durable.

use std::sync::Arc;

use bytes::Bytes;

use crate::disk::{Disk, DiskFile, PAGE_BYTES, Pages};
use crate::entry::HEADER;
use crate::error::{IoContext, LogError};
use crate::files::segment::Segment;

/// Bytes gathered for one write; few in a simulation, whose groups are small.
const BUFFER_BYTES: usize = if cfg!(madsim) { 16 << 10 } else { 1 << 20 };
const PAGE: usize = PAGE_BYTES as usize;
static ZEROS: [u8; PAGE] = [0; PAGE];

/// One entry on its way into its segment, or the header that says that the segment's rest is empty.
pub(crate) struct Piece<D: Disk> {
    pub(crate) segment: Arc<Segment<D>>,
    pub(crate) offset: u64,
    pub(crate) header: [u8; HEADER],
    pub(crate) payload: Bytes,
    /// Length with the zeros behind the payload.
    pub(crate) stored_bytes: u64,
}

impl<D: Disk> Piece<D> {
    /// Position of its first byte.
    pub(crate) fn position(&self) -> u64 {
        self.segment.start + self.offset
    }

    /// Position behind it.
    pub(crate) fn end(&self) -> u64 {
        self.position() + self.stored_bytes
    }
}

/// Pages on their way to a segment.
struct PageBuffer {
    pages: Pages,
    filled: usize,
}

impl PageBuffer {
    fn new() -> Self {
        Self { pages: Pages::zeroed(BUFFER_BYTES + PAGE), filled: 0 }
    }

    /// The first `bytes` bytes.
    fn bytes(&mut self, bytes: usize) -> &mut [u8] {
        &mut self.pages.bytes()[..bytes]
    }

    /// Takes as much as fits; returns the rest.
    fn take<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let count = bytes.len().min(BUFFER_BYTES - self.filled);
        let (now, rest) = bytes.split_at(count);
        self.pages.bytes()[self.filled..self.filled + count].copy_from_slice(now);
        self.filled += count;
        rest
    }

    /// Adds at least so many zeros, and more up to the end of a page.
    fn pad_page(&mut self, zeros_min: usize) {
        let padded = (self.filled + zeros_min).next_multiple_of(PAGE);
        self.pages.bytes()[self.filled..padded].fill(0);
        self.filled = padded;
    }
}

/// Where the next byte goes.
struct Place<D: Disk> {
    segment: Arc<Segment<D>>,
    /// Offset in the segment of the buffer's first byte, the beginning of a page.
    page_offset: u64,
}

/// Writes groups. It remembers the page in which the log ends.
pub(crate) struct GroupWriter<D: Disk> {
    buffer: PageBuffer,
    place: Option<Place<D>>,
    /// Segments with bytes that are written and not durable.
    unsynced: Vec<Arc<Segment<D>>>,
}

impl<D: Disk> GroupWriter<D> {
    pub(crate) fn new() -> Self {
        Self { buffer: PageBuffer::new(), place: None, unsynced: Vec::new() }
    }

    /// The log was cut: what is remembered of its end is void.
    pub(crate) fn forget(&mut self) {
        self.place = None;
        self.unsynced.clear();
    }

    /// The log was cut at this position. Something before it may be written and not durable.
    pub(crate) fn forget_from(&mut self, position: u64) {
        self.place = None;
        self.unsynced.retain(|segment| segment.start <= position);
    }

    /// Something else was written to this segment. The next durable write covers it too.
    pub(crate) fn covers(&mut self, segment: &Arc<Segment<D>>) {
        if !self.unsynced.iter().any(|known| Arc::ptr_eq(known, segment)) {
            self.unsynced.push(segment.clone());
        }
    }

    /// Writes pieces; durable on return when told so. After an error the same ones can be written again.
    pub(crate) fn write(&mut self, pieces: &[Piece<D>], durable: bool) -> Result<(), LogError> {
        let written = self.write_runs(pieces, durable);
        if written.is_err() {
            self.place = None;
        }
        written
    }

    fn write_runs(&mut self, pieces: &[Piece<D>], durable: bool) -> Result<(), LogError> {
        let mut pieces = pieces.iter().peekable();
        while let Some(piece) = pieces.next() {
            self.seek(piece)?;
            self.put(&piece.segment, &piece.header)?;
            self.put(&piece.segment, &piece.payload)?;
            let mut zeros = piece.stored_bytes as usize - HEADER - piece.payload.len();
            while zeros > 0 {
                self.put(&piece.segment, &ZEROS[..zeros.min(PAGE)])?;
                zeros = zeros.saturating_sub(PAGE);
            }
            let goes_on = pieces.peek().is_some_and(|next| next.position() == piece.end());
            if !goes_on || pieces.peek().is_some_and(|next| next.offset == 0) {
                self.end_run(durable)?;
            }
        }
        if durable {
            for segment in self.unsynced.drain(..) {
                segment.sync()?;
            }
        }
        Ok(())
    }

    /// Makes the buffer continue where the piece begins.
    fn seek(&mut self, piece: &Piece<D>) -> Result<(), LogError> {
        if let Some(place) = &self.place
            && Arc::ptr_eq(&place.segment, &piece.segment)
            && place.page_offset + self.buffer.filled as u64 == piece.offset
        {
            return Ok(());
        }
        let page_offset = piece.offset - piece.offset % PAGE_BYTES;
        let kept = (piece.offset - page_offset) as usize;
        let segment = piece.segment.clone();
        let page = self.buffer.bytes(kept);
        segment.file.read_at(page, page_offset).during("read", &segment.path)?;
        self.buffer.filled = kept;
        self.place = Some(Place { segment, page_offset });
        Ok(())
    }

    fn put(&mut self, segment: &Arc<Segment<D>>, mut bytes: &[u8]) -> Result<(), LogError> {
        while !bytes.is_empty() {
            bytes = self.buffer.take(bytes);
            if self.buffer.filled == BUFFER_BYTES {
                self.covers(segment);
                self.write_buffer(false)?;
                if let Some(place) = &mut self.place {
                    place.page_offset += BUFFER_BYTES as u64;
                }
                self.buffer.filled = 0;
            }
        }
        Ok(())
    }

    /// Writes what the buffer holds, and keeps the last page if it is not full.
    fn end_run(&mut self, durable: bool) -> Result<(), LogError> {
        let filled = self.buffer.filled;
        let Some(Place { segment, page_offset }) = &self.place else { return Ok(()) };
        let (segment, left) = (segment.clone(), segment.bytes - page_offset - filled as u64);
        // A start looks for a header behind the last entry. It must not find the body of an old message there.
        let zeros_min = if segment.is_reused() { left.min(HEADER as u64) as usize } else { 0 };
        if filled + zeros_min == 0 {
            return Ok(());
        }
        // A segment with earlier bytes to sync is synced as a whole afterwards.
        let at_once = durable && !self.unsynced.iter().any(|known| Arc::ptr_eq(known, &segment));
        if !at_once {
            self.covers(&segment);
        }
        self.buffer.pad_page(zeros_min);
        self.write_buffer(at_once)?;
        let full = filled - filled % PAGE;
        self.buffer.bytes(filled).copy_within(full.., 0);
        self.buffer.filled = filled - full;
        if let Some(place) = &mut self.place {
            place.page_offset += full as u64;
        }
        Ok(())
    }

    fn write_buffer(&mut self, durable: bool) -> Result<(), LogError> {
        let Some(place) = &self.place else { return Ok(()) };
        let (segment, offset) = (place.segment.clone(), place.page_offset);
        let filled = self.buffer.filled;
        segment.write(self.buffer.bytes(filled), offset, durable)
    }
}
