//! Which entries of a log in use are known to be damaged.
//!
//! Invariant: nobody reads an entry that is known to be damaged.

use std::collections::BTreeMap;

use bytes::Bytes;

/// Entries that are known to be damaged, by position.
#[derive(Default)]
pub(crate) struct DamagedEntries(BTreeMap<u64, DamagedRange>);

struct DamagedRange {
    end: u64,
    index: u64,
    /// A verified copy of the entry from a peer, held until the pages that it shares with other entries can be written.
    held: Option<Bytes>,
}

impl DamagedEntries {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the start of the first corrupt entry that ends after `position`.
    pub(crate) fn first_ending_after(&self, position: u64) -> Option<u64> {
        let around = self.0.range(..=position).next_back();
        let around = around.filter(|(_, extent)| extent.end > position).map(|(&begin, _)| begin);
        around.or_else(|| self.0.range(position..).next().map(|(&begin, _)| begin))
    }

    /// Holds the replacement bytes for the corrupt entry at `position` until its pages can be written.
    pub(crate) fn hold(&mut self, position: u64, bytes: Bytes) {
        if let Some(extent) = self.0.get_mut(&position) {
            extent.held = Some(bytes);
        }
    }

    /// Returns the pending replacement bytes for the corrupt entry at `position`, if any.
    pub(crate) fn held(&self, position: u64) -> Option<&Bytes> {
        self.0.get(&position)?.held.as_ref()
    }

    /// Returns the positions of corrupt entries that overlap `from..to` and have a pending replacement.
    pub(crate) fn waiting(&self, from: u64, to: u64) -> Vec<u64> {
        let within = self.0.range(..to).rev().take_while(|(_, extent)| extent.end > from);
        within.filter(|(_, extent)| extent.held.is_some()).map(|(&begin, _)| begin).collect()
    }

    /// Adds a damaged entry. False when it is known already.
    pub(crate) fn insert(&mut self, position: u64, end: u64, index: u64) -> bool {
        let vacant = !self.0.contains_key(&position);
        if vacant {
            self.0.insert(position, DamagedRange { end, index, held: None });
        }
        vacant
    }

    /// Marks the entry at `position` as repaired.
    pub(crate) fn remove(&mut self, position: u64) {
        self.0.remove(&position);
    }

    /// Drops entries from `index` on, after a truncation.
    pub(crate) fn cut(&mut self, index: u64) {
        self.0.retain(|_, extent| extent.index < index);
    }

    /// Drops entries before `position`, after a compaction.
    pub(crate) fn compact(&mut self, position: u64) {
        self.0 = self.0.split_off(&position);
    }

    /// Yields each corrupt entry's position and index, and whether a replacement is pending.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, u64, bool)> {
        self.0.iter().map(|(&position, extent)| (position, extent.index, extent.held.is_some()))
    }
}
