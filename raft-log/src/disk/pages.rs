//! Page-aligned buffers for direct I/O.

use std::ops::Range;

use super::PAGE_BYTES;

/// A buffer aligned for direct I/O.
pub(crate) struct Pages {
    memory: Vec<u8>,
    shift: usize,
    bytes: usize,
}

impl Pages {
    /// Allocates a zeroed buffer. `bytes` must be a multiple of the page size.
    pub(crate) fn zeroed(bytes: usize) -> Self {
        let memory = vec![0; bytes + PAGE_BYTES as usize];
        let shift = memory.as_ptr().align_offset(PAGE_BYTES as usize);
        Self { memory, shift, bytes }
    }

    pub(crate) fn bytes(&mut self) -> &mut [u8] {
        &mut self.memory[self.shift..self.shift + self.bytes]
    }

    /// Returns the length in bytes.
    pub(crate) fn len(&self) -> usize {
        self.bytes
    }

    /// Drops the first page.
    pub(crate) fn drop_first(&mut self) {
        self.shift += PAGE_BYTES as usize;
        self.bytes -= PAGE_BYTES as usize;
    }

    /// Drops the last page, if any.
    pub(crate) fn drop_last(&mut self) {
        self.bytes = self.bytes.saturating_sub(PAGE_BYTES as usize);
    }

    /// Converts a range of the buffer into a vector.
    pub(crate) fn into_part(mut self, part: Range<usize>) -> Vec<u8> {
        self.memory.truncate(self.shift + part.end);
        self.memory.drain(..self.shift + part.start);
        self.memory
    }
}

/// Rounds `offset` down to a page boundary.
pub(crate) fn page_begin(offset: u64) -> u64 {
    offset - offset % PAGE_BYTES
}
