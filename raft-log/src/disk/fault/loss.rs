//! Seeded random choice of the data that a power loss destroys.

pub(super) const SECTOR_BYTES: usize = 512;
pub(super) const BLOCK_BYTES: usize = 4096;

/// What happens to unsynced sectors and directory entries on power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// All unsynced data is lost.
    All,
    /// Nothing is lost: only the process crashed. Unsynced data remains unsynced.
    Nothing,
    /// Each sector and directory entry is lost or kept at random, using this seed. Some files lose or keep all unsynced
    /// data.
    Torn(u64),
}

/// A seeded random number generator (splitmix64).
#[derive(Debug, Clone)]
pub(super) struct SplitMix64(pub(super) u64);

impl SplitMix64 {
    pub(super) fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(super) fn coin(&mut self) -> bool {
        self.roll() & 1 == 1
    }
}
