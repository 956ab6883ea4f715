//! What the objects of a run say of themselves, as JSON.

use raft_log::{Boundary, StoredEntry};
use serde::{Deserialize, Serialize};

/// The log up to an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Mark {
    /// The entry's index.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// Its header checksum, which vouches for the whole log up to it.
    pub crc: u32,
}

impl Mark {
    /// The log with one more entry.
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

/// An entry, and the log's time there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Moment {
    /// The entry's index.
    pub index: u64,
    /// The last store timestamp up to it.
    pub stored_ms: i64,
}

/// How far a run reached at some time.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// The log's history, as `raft_log::History::encode` writes it.
    pub history: String,
    /// The size of the log's segments.
    pub segment_bytes: u64,
    /// The position at which the run begins.
    pub first_position: u64,
    /// From here on, the run has all segments that the group had. Before, the group still had older ones.
    pub whole_from: Moment,
    /// Blocks hold the entries that begin below this position.
    pub blocks_end: u64,
    /// The last entry in blocks.
    pub in_blocks: Mark,
    /// The last entry.
    pub end: Mark,
    /// The last store timestamp up to that entry.
    pub last_stored_ms: i64,
    /// The version of the group's membership.
    pub members_version: u64,
    /// The former master keys, wrapped.
    pub former_keys: Vec<u8>,
    /// The last entry that the group had applied when the run began. Earlier versions leave it out.
    #[serde(default)]
    pub began_index: u64,
    /// The runs that hold the group's tiers. Earlier versions leave them out.
    #[serde(default)]
    pub tiers: Vec<String>,
}

/// What the state at a segment's start needs of the log before it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StateFacts {
    /// The last store timestamp before the segment.
    pub stored_ms: i64,
    /// Messages were kept from this position on.
    pub kept_from: u64,
    /// Members had the log on their disks from this position on.
    pub local_from: u64,
    /// The runs that hold the log between these two.
    pub tiers: Vec<String>,
}

/// A segment's start. Unless that is the log's first position, the run has the snapshot there.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    /// The run as it was at the segment's start. It stands in for a tail that is damaged.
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
    pub fn moment(&self) -> Moment {
        Moment { index: self.manifest.end.index, stored_ms: self.state.stored_ms }
    }
}

/// The entries of a block or of a piece of the tail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    pub before: Mark,
    pub last: Mark,
}

/// The newest piece of the tail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TailFacts {
    pub manifest: Manifest,
    pub span: Span,
    /// The pieces between the last block and this one, oldest first.
    pub earlier: Vec<String>,
}

/// What pruning has left of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Floor {
    /// Objects below this position are removed, or about to be.
    pub position: u64,
    /// The earliest moment that can be restored.
    pub whole_from: Moment,
}
