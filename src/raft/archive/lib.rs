//! The log of a broker group in an object store: for backups, and for messages that have left the members' disks.
//!
//! An archive consists of *runs*. A run is a contiguous copy of one history's log from some segment on. It has *blocks*
//! of entries, a restore *point* with a snapshot at each segment's start, and a *tail* with the entries after the last
//! block. `docs/internals/archive.md` describes the objects.
//!
//! Invariants: only committed entries are written, and an object that is written again gets the same entries. So two
//! leaders need no lock. Every object is checked when it is read.
//!
//! This crate is internal to raftmq: any release may change it.

#[macro_use]
extern crate raftmq_base;

mod block;
mod cache;
mod choice;
#[cfg(not(madsim))]
mod credentials;
mod error;
mod facts;
mod head;
mod identity;
mod location;
#[cfg(any(test, madsim))]
pub mod memory;
#[cfg(not(madsim))]
mod multipart;
mod object;
mod prune;
#[cfg(not(madsim))]
mod remote;
mod run;
mod snapshot;
mod store;
#[cfg(test)]
mod tests;
mod walk;
mod writer;

pub use self::block::{Block, block_end, block_start};
pub use self::cache::{BlockCache, Miss};
pub use self::choice::{RunChoiceError, Runs, Target};
pub use self::error::{ArchiveError, Checked, checked};
pub use self::facts::{Manifest, Mark, Point, PointInTime, StateFacts};
pub use self::head::Head;
pub use self::location::{Bucket, Location};
pub use self::prune::Pruned;
pub use self::run::{Archive, Run, Traffic};
pub use self::store::{Answer, ObjectStore, Pieces};
pub use self::walk::Walk;
pub use self::writer::{GroupMetadata, Writer};
