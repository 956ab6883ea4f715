//! The replicated CommitLog: a segmented, checksummed, crash-safe log that is raft's `Storage`.
//!
//! The folders. Each uses only those above it in this list:
//! - `disk/`: what the log asks of a disk ([`Disk`]), the real disk, and one in memory that fails on demand.
//! - `files/`: the files of a log's directory, one kind of file each.
//! - `memory/`: what memory holds of a log, and the locks around it.
//! - `read/`: [`LogReader`], which reads from any thread.
//! - `write/`: [`Log`], which appends, syncs, truncates, installs snapshots and compacts.
//! - `storage/`: [`Log`] as raft's `Storage`.
//! - `scrub/`: finding damaged entries in a log in use, and mending them.
//! - `open/`: opening a directory: recovery of the log's end, and what is damaged before it.
//! - `repair/`: making a damaged log whole with what other members give, before it is used.
//! - `directories/`: [`SpreadDisk`], on which a log's segments lie in several directories.
//! - `stopped/`: [`StoppedLog`], which reads a directory and changes nothing.
//!
//! Beside the folders stand the stored form of an entry ([`entry`]), options, errors and number types.
//!
//! The invariant all of it serves: what a finished sync covered is there after any crash, unchanged
//! and in order, or opening the log fails and says where; and what was taken back never returns.
#![deny(missing_docs)]

mod directories;
mod disk;
pub mod entry;
mod error;
mod fatal;
mod files;
#[cfg(test)]
mod golden;
mod memory;
mod open;
mod options;
mod read;
mod released;
mod repair;
mod scrub;
mod stopped;
mod storage;
mod types;
mod write;

pub use directories::{Directories, DiskGauge, SpreadDisk};
pub use disk::{
    Disk, DiskFile, DiskMap, Lane, PAGE_BYTES, RealDisk, RealFile, SpareRoom, WATCHED_MAPS_MAX,
    bytes_being_freed, fault, start_thread, touch_what_the_kernel_could_not_read,
};
pub use entry::{ENTRY_HEADER_BYTES, EntryKind, StoredEntry};
pub use error::LogError;
pub use fatal::Fatal;
pub use files::former_keys::FormerKeysFile;
pub use files::hard_state::term_and_vote;
pub use files::heard::{Claim, Heard, HeardOf, heard_claims};
pub use files::history::{History, HistoryFile, HistoryRecord, HistoryState, Origin};
pub use files::members::{GroupMembers, MembersFile};
pub use files::noted::remove_unreadable_files;
pub use files::snapshot::{BoundarySnapshot, SnapshotStore};
pub use files::standing::{Past, Standing};
pub use memory::tail::ENTRY_MEMORY_BYTES;
pub use memory::wanted::{Asker, Brought, Wanted};
pub use open::Opened;
pub use open::damage::{Damage, DamageEnd, DamagedLog};
pub use open::headless::HeadlessLog;
pub use options::{LogOptions, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, payload_bytes_max};
pub use read::LogReader;
pub use read::fetch::Fetched;
pub use released::Membership;
pub use repair::patch::{Patch, PatchRefused, Patched};
pub use scrub::mend::{MendError, Mended};
pub use scrub::{DamagedEntry, Scrubbed};
pub use stopped::{
    Depth, Flaw, Found, LogIdentity, Overview, StoppedLog, StoredHardState, Walk, is_log_in_use,
};
pub use types::{Boundary, LogIndex, Position, Term};
pub use write::Log;
pub use write::heard::HeardFile;
pub use write::persist::SyncTicket;
