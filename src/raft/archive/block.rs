//! An archive block: the entries that start in a fixed range of a segment, each with its original log header.
//!
//! A block's name is computed from a position, so readers need no lookup table, however large the archive is.

use bytes::Bytes;
use raft_log::entry::decode_entry;
use raft_log::{ENTRY_HEADER_BYTES, EntryKind, Position, StoredEntry};

use crate::facts::Span;
use crate::{ArchiveError, Mark};

/// Log bytes per block: large enough to amortize request latency, and small enough to fetch for one message.
const BLOCK_BYTES: u64 = 4 << 20;
/// Minimum number of blocks per segment, so that small segments are split too.
const BLOCKS_IN_SEGMENT_MIN: u64 = 4;

fn block_bytes(segment_bytes: u64) -> u64 {
    BLOCK_BYTES.min(segment_bytes / BLOCKS_IN_SEGMENT_MIN)
}

/// Returns the start of the block that contains `position`.
pub fn block_start(segment_bytes: u64, position: u64) -> u64 {
    position - position % segment_bytes % block_bytes(segment_bytes)
}

/// Returns the end of the block that begins at `start`.
pub fn block_end(segment_bytes: u64, start: u64) -> u64 {
    (start + block_bytes(segment_bytes)).min(start - start % segment_bytes + segment_bytes)
}

/// The verified entries of one block. Empty if an earlier entry or padding covers the block's whole range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// The last log entry before this block.
    pub before: Mark,
    /// The last log entry up to the end of this block.
    pub last: Mark,
    /// The entries, in their order.
    pub entries: Vec<StoredEntry>,
}

impl Block {
    pub(crate) fn decode(name: &str, span: Span, mut body: Bytes) -> Result<Block, ArchiveError> {
        let (mut entries, mut last) = (Vec::new(), span.before);
        while !body.is_empty() {
            let (header, crc, payload) = decode_entry(&body).map_err(|damage| {
                ArchiveError::damaged(name, format!("after entry {}, {damage}", last.index))
            })?;
            let follows = header.index.checked_sub(1) == Some(last.index);
            if header.kind == EntryKind::Padding || !follows || header.previous_crc != last.crc {
                return Err(ArchiveError::damaged(name, "its entries are not contiguous"));
            }
            let stored = body.split_to(ENTRY_HEADER_BYTES as usize + payload.len());
            entries.push(StoredEntry::new(&header, stored.slice(ENTRY_HEADER_BYTES as usize..)));
            last = Mark { index: header.index, term: header.term, crc };
        }
        match last == span.last {
            true => Ok(Block { before: span.before, last, entries }),
            false => Err(ArchiveError::damaged(name, "its entries do not match its metadata")),
        }
    }

    /// The last entry that begins at or before a position.
    pub fn entry_at_or_before(&self, position: Position) -> Option<&StoredEntry> {
        self.entries[..self.entries.partition_point(|entry| entry.position <= position)].last()
    }

    /// Returns the block's approximate size in memory.
    pub fn bytes(&self) -> usize {
        let beside = size_of::<StoredEntry>() + ENTRY_HEADER_BYTES as usize;
        size_of::<Block>() + self.entries.iter().map(|it| beside + it.payload.len()).sum::<usize>()
    }
}
