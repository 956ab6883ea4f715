//! Newtypes for position, index and term, and `Boundary`, which combines them.

use std::fmt;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// A physical offset in the log, in bytes since the log's first byte ever.
    Position
}
number! {
    /// The raft index of an entry; the first entry ever has index 1.
    LogIndex
}
number! {
    /// A raft term.
    Term
}

/// The end of a log prefix: the last entry's index and term, the next position, and the checksum that the next entry
/// chains to. At a segment start, this is what a snapshot needs to replace the prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Boundary {
    /// Index of the last entry before the boundary.
    pub index: LogIndex,
    /// Term of the last entry before the boundary.
    pub term: Term,
    /// The first position after the boundary.
    pub position: Position,
    /// Header checksum of the last entry before the boundary.
    pub chain_crc: u32,
}
