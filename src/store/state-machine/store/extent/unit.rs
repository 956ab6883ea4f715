//! The index entries ("units") of a consume queue, and their runs of consecutive offsets.
//!
//! Invariant: within a run, queue offsets are consecutive and positions increase. The index is unaware of topic
//! incarnations. A recreated topic usually continues its offsets, and so continues the run. Only an index entry's
//! position identifies its incarnation.

use std::ops::Range;

use raft_log::Position;

use super::blocks::Blocks;
use super::chain::{Chain, ChainedRun};

/// A consume queue index entry: the location of one message in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unit {
    /// Position of the record.
    pub position: Position,
    /// The record's length in bytes.
    pub size: u32,
    /// Hash of the record's tags, zero without tags. In the timer topic it says when the record is due, see
    /// [`raftmq_protocol::timer`].
    pub tag_hash: i32,
}

/// Bytes of an index entry in an extent file: distance from the extent's start, size, tag hash.
pub(super) const FILE_UNIT_BYTES: usize = 12;

const _: () = assert!(FILE_UNIT_BYTES == 3 * size_of::<u32>(), "a stored unit is three words");

/// The index entries of a run, in memory or in a file.
#[derive(Debug, Clone, Copy)]
pub(super) enum Units<'a> {
    Memory { chain: &'a Chain, run: &'a ChainedRun },
    File { blocks: &'a Blocks, at: usize, count: usize, extent_start: u64 },
}

impl Units<'_> {
    pub(super) fn len(&self) -> usize {
        match self {
            Units::Memory { run, .. } => run.len(),
            Units::File { count, .. } => *count,
        }
    }

    pub(super) fn get(&self, i: usize) -> Unit {
        match self {
            Units::Memory { chain, run } => chain.get(run, i),
            Units::File { blocks, at, extent_start, .. } => {
                let at = at + i * FILE_UNIT_BYTES;
                let bytes = blocks.read(at..at + FILE_UNIT_BYTES);
                Unit {
                    position: Position(extent_start + u64::from(be_u32(bytes, 0))),
                    size: be_u32(bytes, 4),
                    tag_hash: be_u32(bytes, 8).cast_signed(),
                }
            }
        }
    }

    /// Calls `visit` with the index entries in `range` and their numbers, oldest first, until it returns `false` or the
    /// file is found corrupt.
    pub(super) fn visit(&self, range: Range<usize>, mut visit: impl FnMut(usize, Unit) -> bool) {
        match self {
            Units::Memory { chain, run } => chain.visit(run, range, visit),
            Units::File { blocks, .. } => {
                for i in range {
                    let unit = self.get(i);
                    if blocks.is_damaged() || !visit(i, unit) {
                        return;
                    }
                }
            }
        }
    }

    /// Returns the number of the first index entry at or after `position`, or the length if there is none.
    pub(super) fn first_at_or_above(&self, position: Position) -> usize {
        // The usual case needs no page of the file.
        let is_all =
            matches!(self, Units::File { extent_start, .. } if *extent_start >= position.0);
        if is_all || self.len() == 0 || self.get(0).position >= position {
            return 0;
        }
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low + (high - low) / 2;
            if self.get(middle).position < position {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }
}

/// Consecutive offsets of one queue within one extent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Run<'a> {
    pub(super) first_offset: i64,
    pub(super) units: Units<'a>,
}

impl Run<'_> {
    /// Returns the offset after the last one.
    pub(super) fn end_offset(&self) -> i64 {
        self.first_offset + self.units.len() as i64
    }

    /// Returns the offsets in the run that belong to the topic that was created at `created`.
    pub(super) fn offsets_since(&self, created: Position) -> Range<i64> {
        let former = self.units.first_at_or_above(created);
        inject_bug!(HidesNewLife => if former > 0 { return 0..0 });
        self.first_offset + former as i64..self.end_offset()
    }

    /// Returns whether the run has index entries of the topic that was created at `created`.
    pub(super) fn visible_from(&self, created: Position) -> bool {
        !self.offsets_since(created).is_empty()
    }
}

pub(super) fn be_u32(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

pub(super) fn be_u64(bytes: &[u8], at: usize) -> u64 {
    u64::from_be_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}
