//! The body of an extent's file, checked block by block as it is read.
//!
//! A pull needs a few pages of a file that has megabytes. A check of the whole file would make the first pull in each
//! part of the log read those megabytes.
//!
//! Invariant: after reading a corrupt block, a reader sees [`Blocks::is_damaged`] return true and discards its result.
//! The flag is never cleared for that file.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::{BufMut as _, Bytes};
use crc32fast::Hasher;

use super::unit::be_u32;

/// Log2 of the block size. A block is the part of the body within one page of the file.
const BLOCK_BITS: u32 = 12;
const CRC_BYTES: usize = 4;
const WORD_BITS: usize = u64::BITS as usize;

const _: () = assert!(1 << BLOCK_BITS == 4_096, "stored files have a checksum for each 4 KiB");
const _: () = assert!(CRC_BYTES == size_of::<u32>(), "a checksum is a CRC-32");

/// How a body is divided, and where its checksums are.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    body: Range<usize>,
    block_bits: u32,
    checksums_at: usize,
    /// The checksum seed, which ties the blocks to their file.
    seed: u32,
}

impl Layout {
    /// Returns the layout with page-sized blocks, whose checksums follow the body.
    pub(super) fn of_pages(body: Range<usize>, seed: u32) -> Layout {
        Layout { checksums_at: body.end, body, block_bits: BLOCK_BITS, seed }
    }

    /// Returns the layout with a single block, whose checksum precedes the body.
    pub(super) fn of_whole(body: Range<usize>, checksum_at: usize) -> Layout {
        Layout { body, block_bits: usize::BITS - 1, checksums_at: checksum_at, seed: 0 }
    }

    /// Returns the length of the file.
    pub(super) fn file_bytes(&self) -> usize {
        self.body.end.max(self.checksums_at + self.count() * CRC_BYTES)
    }

    /// Appends the checksums to a file that ends with its body.
    pub(super) fn append_checksums(&self, file: &mut Vec<u8>) {
        for block in 0..self.count() {
            let checksum = self.checksum(file, block);
            file.put_u32(checksum);
        }
    }

    fn count(&self) -> usize {
        ((self.body.end - 1) >> self.block_bits) + 1
    }

    fn checksum(&self, file: &[u8], block: usize) -> u32 {
        let begin = (block << self.block_bits).max(self.body.start);
        let end = ((block + 1) << self.block_bits).min(self.body.end);
        // Seeding with the block number detects misplaced blocks.
        let mut hasher = Hasher::new_with_initial(self.seed ^ block as u32);
        hasher.update(&file[begin..end]);
        hasher.finalize()
    }
}

/// A file's content, with the verification status of its blocks.
#[derive(Debug)]
pub(super) struct Blocks {
    pub(super) content: Bytes,
    layout: Layout,
    is_damaged: AtomicBool,
    /// One bit for each block that was found intact.
    intact: Box<[AtomicU64]>,
}

impl Blocks {
    /// Wraps unverified content, whose length must match the layout.
    pub(super) fn new(content: Bytes, layout: Layout) -> Blocks {
        assert_eq!(content.len(), layout.file_bytes(), "the caller has checked the length");
        let intact = (0..layout.count().div_ceil(WORD_BITS)).map(|_| AtomicU64::new(0)).collect();
        Blocks { content, layout, is_damaged: AtomicBool::new(false), intact }
    }

    /// Forces each block to be verified again on its next use.
    pub(super) fn doubt(&self) {
        self.intact.iter().for_each(|word| word.store(0, Ordering::Relaxed));
    }

    /// Returns a range of the body, verifying any blocks not yet verified.
    pub(super) fn read(&self, range: Range<usize>) -> &[u8] {
        if !range.is_empty() {
            let bits = self.layout.block_bits;
            (range.start >> bits..=(range.end - 1) >> bits).for_each(|block| self.check(block));
        }
        &self.content[range]
    }

    /// Returns whether all blocks are intact.
    pub(super) fn are_intact(&self) -> bool {
        (0..self.layout.count()).for_each(|block| self.check(block));
        !self.is_damaged()
    }

    /// Returns whether a corrupt block has been read.
    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Acquire)
    }

    fn check(&self, block: usize) {
        let (word, bit) = (&self.intact[block / WORD_BITS], 1 << (block % WORD_BITS));
        if word.load(Ordering::Relaxed) & bit != 0 || self.is_damaged() {
            return;
        }
        let stored = be_u32(&self.content, self.layout.checksums_at + block * CRC_BYTES);
        if self.layout.checksum(&self.content, block) != stored {
            self.is_damaged.store(true, Ordering::Release);
        } else {
            word.fetch_or(bit, Ordering::Relaxed);
        }
    }
}
