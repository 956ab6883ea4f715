//! Repairs a member's log with the entries of its peers.
//!
//! A member whose log is damaged asks its peers for the missing entries, by index, on separate connections. The peer
//! reads them from its own log, verifies them, and adds its commit index. Entries that prove themselves correct (see
//! [`raft_log::Patch`]) are written in place.
//!
//! Before a start, `stage` repairs the log as a whole, and removes entries that the group gave up. In a running member
//! a scrub reads the log again and again. Damage that it or any reader finds is repaired entry by entry.
//! Until then only the readers of that entry wait.
//!
//! The snapshot at a log's start is fetched in the same way, by its position. Before a start there is no state to apply
//! entries to without it. In a running member, followers that need it wait.
//!
//! Invariant: a member whose raft node cannot wait for the repair neither votes nor acknowledges, because its raft node
//! does not run. It answers peers meanwhile, so that members with different damages repair each other.

mod ask;
mod mend;
mod source;
mod stage;
mod wire;

pub use stage::{MendedLog, mend_log, open_log};

pub(super) use mend::{Mender, scrub};
pub(super) use source::{EntrySource, LiveLog, serve};
