//! The JSON metadata of archive objects.

use raft_log::{Boundary, StoredEntry};
use serde::{Deserialize, Serialize};

/// Identifies a log prefix by its last entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Mark {
    /// The entry's index.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
    /// The entry's header checksum, which covers the whole log up to it.
    pub crc: u32,
}

impl Mark {
    /// Returns the mark for the log prefix extended by `entry`.
    #[must_use]
    pub fn followed_by(self, entry: &StoredEntry) -> Mark {
        Mark { index: entry.index.0, term: entry.term.0, crc: entry.header(self.crc).encode().1 }
    }
}

impl From<Boundary> for Mark {
    fn from(boundary: Boundary) -> Mark {
        Mark { index: boundary.index.0, term: boundary.term.0, crc: boundary.chain_crc }
    }
}

/// A point in time in the log: an entry's index and timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PointInTime {
    /// The entry's index.
    pub index: u64,
    /// The last store timestamp up to and including the entry.
    pub stored_ms: i64,
}

/// Describes the log range that an archive run held at some time.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// The log's history, as `raft_log::History::encode` writes it.
    pub history: String,
    /// The size of the log's segments.
    pub segment_bytes: u64,
    /// The position at which the run begins.
    pub first_position: u64,
    /// The earliest restorable point. Before it, the group still retained segments older than this run's start.
    pub whole_from: PointInTime,
    /// Blocks hold the entries that begin below this position.
    pub blocks_end: u64,
    /// The last entry stored in a completed block.
    pub in_blocks: Mark,
    /// The last entry.
    pub end: Mark,
    /// The last store timestamp up to `end`.
    pub last_stored_ms: i64,
    /// The store timestamp of the last entry with messages, if it is known. Earlier versions omit this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_message_ms: Option<i64>,
    /// The version of the group's membership.
    pub members_version: u64,
    /// The former master keys, wrapped.
    pub former_keys: Vec<u8>,
    /// The last entry that the group had applied when the run began. Earlier versions leave it out.
    #[serde(default)]
    pub began_index: u64,
    /// The runs that hold the group's offloaded segments (tiered storage). Earlier versions omit this field.
    #[serde(default)]
    pub tiers: Vec<String>,
}

/// The parts of the earlier log that the state at a segment's start depends on.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StateFacts {
    /// The last store timestamp before the segment.
    pub stored_ms: i64,
    /// Messages were kept from this position on.
    pub kept_from: u64,
    /// Members had the log on their disks from this position on.
    pub local_from: u64,
    /// The runs that hold the offloaded log between `kept_from` and `local_from`.
    pub tiers: Vec<String>,
}

/// A restore point at a segment's start. The run has a snapshot there, unless it is the log's first position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    /// The run's manifest as of the segment's start. Used as a fallback if the tail is corrupt.
    pub manifest: Manifest,
    /// See [`StateFacts`].
    pub state: StateFacts,
}

impl Point {
    /// The segment's first position.
    pub fn position(&self) -> u64 {
        self.manifest.blocks_end
    }

    /// The last entry before the segment.
    pub fn point_in_time(&self) -> PointInTime {
        PointInTime { index: self.manifest.end.index, stored_ms: self.state.stored_ms }
    }
}

/// The entry range of a block or tail chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    pub before: Mark,
    pub last: Mark,
}

/// The metadata of the newest tail chunk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TailMetadata {
    pub manifest: Manifest,
    pub span: Span,
    /// Names of the tail chunks between the last block and this chunk, oldest first.
    pub earlier: Vec<String>,
}

/// The low-water mark of an archive run after pruning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Floor {
    /// Objects below this position are removed, or about to be.
    pub position: u64,
    /// The earliest restorable point in time.
    pub whole_from: PointInTime,
}
