//! One file of the fault-injecting disk: its durable and its cached contents.
//!
//! Invariant: the medium changes only by a sync, and by a loss of power that keeps some of the cache.

use std::collections::BTreeSet;
use std::ops::Range;

use super::loss::{BLOCK_BYTES, Loss, SECTOR_BYTES, SplitMix64};

#[derive(Default)]
pub(super) struct Inode {
    pub(super) live: Vec<u8>,
    pub(super) durable: Vec<u8>,
    /// Sectors written since the last sync.
    pub(super) dirty: BTreeSet<usize>,
    /// Blocks that take up space.
    pub(super) allocated: BTreeSet<usize>,
    /// Blocks that are unreadable on the medium.
    pub(super) unreadable: BTreeSet<usize>,
    /// Unreadable blocks that have since been fully overwritten, and so can be read from the cache.
    pub(super) rewritten: BTreeSet<usize>,
    /// The bytes in which a bit was flipped, as (offset, value before the flip).
    pub(super) flipped: Vec<(usize, u8)>,
    /// Damaged blocks that are repaired only in the cache, because the repair's sync failed.
    pub(super) failed_repairs: BTreeSet<usize>,
}

impl Inode {
    /// Whether some of these bytes can neither be read nor found in the cache.
    pub(super) fn is_unreadable(&self, offset: usize, bytes: usize) -> bool {
        let blocks = offset / BLOCK_BYTES..(offset + bytes).div_ceil(BLOCK_BYTES);
        self.unreadable.range(blocks).any(|block| !self.rewritten.contains(block))
    }

    /// The first block with one of these bytes that can neither be read nor found in the cache.
    pub(super) fn first_unreadable(&self, range: &Range<u64>) -> Option<usize> {
        let (begin, end) = (range.start as usize, range.end as usize);
        let mut blocks = self.unreadable.range(begin / BLOCK_BYTES..end.div_ceil(BLOCK_BYTES));
        blocks.find(|block| !self.rewritten.contains(block)).copied()
    }

    /// Whether a write of these bytes would have to read an unreadable block first.
    pub(super) fn would_read_unreadable(&self, offset: usize, bytes: usize) -> bool {
        let end = offset + bytes;
        let cut = |at: usize| !at.is_multiple_of(BLOCK_BYTES) && self.is_unreadable(at, 1);
        bytes > 0 && (cut(offset) || (end < self.live.len() && cut(end)))
    }

    pub(super) fn write(&mut self, bytes: &[u8], offset: usize) {
        let end = offset + bytes.len();
        let whole = offset.div_ceil(BLOCK_BYTES)..end / BLOCK_BYTES;
        self.rewritten.extend(self.unreadable.iter().filter(|block| whole.contains(block)));
        if self.live.len() < end {
            self.live.resize(end, 0);
        }
        self.live[offset..end].copy_from_slice(bytes);
        self.dirty.extend(offset / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES));
    }

    pub(super) fn keep_sector(&mut self, sector: usize) {
        let begin = sector * SECTOR_BYTES;
        let end = (begin + SECTOR_BYTES).min(self.live.len());
        if begin < end {
            if self.durable.len() < end {
                self.durable.resize(end, 0);
            }
            self.durable[begin..end].copy_from_slice(&self.live[begin..end]);
        }
    }

    pub(super) fn sync(&mut self) {
        self.durable.resize(self.live.len(), 0);
        let dirty = std::mem::take(&mut self.dirty);
        self.keep(&dirty);
    }

    /// Marks all sectors clean without making them durable, and records the repairs among them.
    pub(super) fn fail_sync(&mut self) {
        let dirty = std::mem::take(&mut self.dirty);
        let restored = self.flipped.iter().filter(|(at, before)| {
            self.live.get(*at) == Some(before) && self.durable.get(*at) != Some(before)
        });
        let rewritten = self.rewritten.iter().map(|block| block * BLOCK_BYTES);
        let repaired = restored.map(|(at, _)| *at).chain(rewritten);
        let failed = repaired.filter(|at| dirty.contains(&(at / SECTOR_BYTES)));
        self.failed_repairs.extend(failed.map(|at| at / BLOCK_BYTES));
    }

    /// Whether a failed sync has lost the repair of this block, and nothing was written to the block since.
    pub(super) fn has_lost_repair(&self, block: usize) -> bool {
        let each = BLOCK_BYTES / SECTOR_BYTES;
        self.failed_repairs.contains(&block)
            && self.dirty.range(block * each..(block + 1) * each).next().is_none()
    }

    pub(super) fn persist_failed_repairs(&mut self) {
        let each = BLOCK_BYTES / SECTOR_BYTES;
        let blocks = std::mem::take(&mut self.failed_repairs).into_iter();
        self.keep(&blocks.flat_map(|block| block * each..(block + 1) * each).collect());
    }

    /// Makes sectors durable; a block all of whose sectors are among them can be read again.
    pub(super) fn keep(&mut self, sectors: &BTreeSet<usize>) {
        for sector in sectors {
            self.keep_sector(*sector);
        }
        let each = BLOCK_BYTES / SECTOR_BYTES;
        let whole = |block: &usize| sectors.range(block * each..(block + 1) * each).count() == each;
        self.failed_repairs.retain(|block| !whole(block));
        let mended: Vec<usize> =
            self.rewritten.iter().filter(|block| whole(block)).copied().collect();
        for block in mended {
            self.unreadable.remove(&block);
            self.rewritten.remove(&block);
        }
    }

    pub(super) fn lose_power(&mut self, loss: Loss, dice: &mut SplitMix64) {
        match loss {
            Loss::All => {}
            Loss::Nothing => return,
            Loss::Torn(_) => match dice.roll() % 4 {
                0 => {}
                1 => self.sync(),
                _ => {
                    if dice.coin() {
                        self.durable.resize(self.live.len(), 0);
                    }
                    let mut kept = std::mem::take(&mut self.dirty);
                    kept.retain(|_| dice.coin());
                    self.keep(&kept);
                }
            },
        }
        self.dirty.clear();
        self.rewritten.clear();
        self.failed_repairs.clear();
        self.live = self.durable.clone();
    }
}
