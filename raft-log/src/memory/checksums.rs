//! Checksums of the parts of large entries, so that a reader of one record need not check its whole entry.
//!
//! The payload's running checksum is cached after each block. A range of blocks is intact if continuing the checksum
//! from the value before the range yields the value after it.
//!
//! The cached values come from the same pass that verified the entry. They are expected checksums, not proof that the
//! bytes are still intact. Evicting them changes no result.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use crc32fast::Hasher;

use crate::entry::{ENTRY_HEADER_BYTES, EntryDamage, EntryHeader, HEADER};

/// Size of the blocks that readers verify. The checksums take 0.4 % of the bytes that they cover.
const BLOCK_BYTES: usize = 1 << 10;
/// Minimum blocks in an entry whose checksums are cached. Verifying a smaller entry costs about as much as a lookup.
const KEPT_BLOCKS_MIN: usize = 4;
/// Approximate memory overhead per cached entry, excluding the checksum values.
const OVERHEAD_BYTES: usize = 200;

/// The expected per-block checksums of an entry.
pub(crate) struct EntryChecksums {
    pub(crate) header: EntryHeader,
    /// The checksum of the payload up to the end of each block but the last. Empty for a small entry, which is one
    /// block.
    running: Box<[u32]>,
}

impl EntryChecksums {
    /// Returns the checksum of a small entry, which is verified whole on each read, or `None` if the entry is too
    /// large.
    pub(crate) fn of_small(header: EntryHeader) -> Option<Self> {
        let is_small = (header.payload_bytes as usize) < KEPT_BLOCKS_MIN * BLOCK_BYTES;
        is_small.then(|| Self { header, running: Box::default() })
    }

    /// Checks a payload against its header.
    pub(crate) fn derive(header: EntryHeader, payload: &[u8]) -> Result<Self, EntryDamage> {
        let mut hasher = Hasher::new();
        let behind = |block| {
            hasher.update(block);
            hasher.clone().finalize()
        };
        let mut running: Vec<u32> = payload.chunks(BLOCK_BYTES).map(behind).collect();
        if running.pop().unwrap_or(0) != header.payload_crc {
            return Err(EntryDamage::PayloadChecksum);
        }
        Ok(Self { header, running: running.into() })
    }

    /// The positions of the entry: header, payload and alignment.
    pub(crate) fn stored(&self) -> Range<u64> {
        self.header.position..self.header.position + self.header.stored_bytes()
    }

    /// Returns the position range of the payload.
    pub(crate) fn payload(&self) -> Range<u64> {
        let begin = self.header.position + ENTRY_HEADER_BYTES;
        begin..begin + u64::from(self.header.payload_bytes)
    }

    /// Returns the blocks that cover `part`, a non-empty range of the payload.
    pub(crate) fn blocks_around(&self, part: &Range<u64>) -> Blocks {
        let payload = self.payload();
        let block_of = |position: u64| {
            ((position - payload.start) as usize / BLOCK_BYTES).min(self.running.len())
        };
        let begin_of = |block: usize| payload.start + (block * BLOCK_BYTES) as u64;
        let (first, last) = (block_of(part.start), block_of(part.end - 1));
        let (end, behind) = match self.running.get(last) {
            Some(behind) => (begin_of(last + 1), *behind),
            None => (payload.end, self.header.payload_crc),
        };
        let before = first.checked_sub(1).map_or(0, |block| self.running[block]);
        Blocks { positions: begin_of(first)..end, before, behind }
    }

    fn memory_bytes(&self) -> usize {
        OVERHEAD_BYTES + HEADER + size_of_val(&*self.running)
    }
}

/// Neighbouring blocks of a payload.
pub(crate) struct Blocks {
    pub(crate) positions: Range<u64>,
    before: u32,
    behind: u32,
}

impl Blocks {
    /// Returns whether the concatenation of `pieces` matches the blocks' checksum.
    pub(crate) fn are(&self, pieces: [&[u8]; 3]) -> bool {
        let mut hasher = Hasher::new_with_initial(self.before);
        pieces.into_iter().for_each(|piece| hasher.update(piece));
        hasher.finalize() == self.behind
    }
}

/// The checksums of the large entries that were read from files last.
pub(crate) struct ChecksumCache {
    by_position: BTreeMap<u64, Arc<EntryChecksums>>,
    /// Positions of the cached entries, in eviction order.
    oldest_first: VecDeque<u64>,
    memory_bytes: usize,
    memory_bytes_max: usize,
    cuts: u64,
}

impl ChecksumCache {
    pub(crate) fn new(memory_bytes_max: usize) -> Self {
        let (by_position, oldest_first) = Default::default();
        Self { by_position, oldest_first, memory_bytes: 0, memory_bytes_max, cuts: 0 }
    }

    /// Returns the cached checksums of the entry that contains `position`.
    pub(crate) fn around(&self, position: u64) -> Option<Arc<EntryChecksums>> {
        let (_, entry) = self.by_position.range(..=position).next_back()?;
        entry.stored().contains(&position).then(|| Arc::clone(entry))
    }

    /// Returns the number of truncations so far.
    pub(crate) fn cuts(&self) -> u64 {
        self.cuts
    }

    /// Caches an entry's checksums, unless the log was truncated since the reader saw the counter `cuts`.
    pub(crate) fn keep(&mut self, entry: &Arc<EntryChecksums>, cuts: u64) {
        let position = entry.header.position;
        if cuts != self.cuts || self.by_position.contains_key(&position) {
            return;
        }
        while self.memory_bytes + entry.memory_bytes() > self.memory_bytes_max
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            let forgotten = self.by_position.remove(&oldest);
            self.memory_bytes -= forgotten.map_or(0, |forgotten| forgotten.memory_bytes());
        }
        self.memory_bytes += entry.memory_bytes();
        self.by_position.insert(position, Arc::clone(entry));
        self.oldest_first.push_back(position);
        debug_assert_eq!(
            self.oldest_first.len(),
            self.by_position.len(),
            "each entry can be evicted"
        );
    }

    /// Invalidates cached checksums from `position` on. Call while the table is locked for the truncation.
    pub(crate) fn cut(&mut self, position: u64) {
        self.cuts += 1;
        let forgotten = self.by_position.split_off(&position);
        self.memory_bytes -= forgotten.values().map(|entry| entry.memory_bytes()).sum::<usize>();
        if !forgotten.is_empty() {
            self.oldest_first.retain(|kept| *kept < position);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use raft::eraftpb::Entry;

    use super::*;

    fn entry_at(position: u64) -> Arc<EntryChecksums> {
        let entry = Entry { index: 1, data: vec![7; 9_000].into(), ..Entry::default() };
        Arc::new(EntryChecksums::derive(EntryHeader::of(&entry, position, 0), &entry.data).unwrap())
    }

    #[test]
    fn a_full_checksum_cache_evicts_its_oldest_entry() {
        let mut known = ChecksumCache::new(3 * entry_at(0).memory_bytes());
        let positions = [30_000, 0, 20_000, 10_000];
        positions.into_iter().for_each(|position| known.keep(&entry_at(position), 0));
        let kept = positions.map(|position| known.around(position + 100).is_some());
        assert_eq!(kept, [false, true, true, true]);
        assert!(known.around(9_500).is_none(), "it lies between two of them");
    }

    #[test]
    fn log_truncation_drops_stale_checksums_from_the_cache() {
        let mut known = ChecksumCache::new(1 << 20);
        let cuts = known.cuts();
        known.keep(&entry_at(0), cuts);
        known.keep(&entry_at(10_000), cuts);
        known.cut(10_000);
        known.keep(&entry_at(20_000), cuts);
        assert_eq!([0, 10_000, 20_000].map(|at| known.around(at).is_some()), [true, false, false]);
        assert_eq!(known.memory_bytes, entry_at(0).memory_bytes());
    }
}
