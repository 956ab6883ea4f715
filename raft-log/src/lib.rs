//! The replicated CommitLog: a segmented, checksummed, crash-safe log that is raft's `Storage`.
//!
//! Each module uses only those above it in this list:
//! - `disk/`: the disk abstraction ([`Disk`]), the real disk, and an in-memory disk that injects faults.
//! - `files/`: the files of a log's directory, one module per kind.
//! - `memory/`: the log's in-memory state and its locks.
//! - `read/`: [`LogReader`], which reads from any thread.
//! - `write/`: [`Log`], which appends, syncs, truncates, installs snapshots and compacts.
//! - `storage/`: [`Log`] as raft's `Storage`.
//! - `scrub/`: finds and repairs corrupt entries while the log is in use.
//! - `open/`: opens a directory, recovers the log's tail and detects corruption before it.
//! - `repair/`: repairs a corrupt log with data from peers before the log is used, and refills its start later.
//! - `directories/`: [`SpreadDisk`], which spreads a log's segments over several directories.
//! - `stopped/`: [`StoppedLog`], read-only access to a log's directory.
//!
//! The top-level files define the on-disk entry format ([`entry`]), options, errors and numeric types.
//!
//! The central invariant: data covered by a completed fsync survives any crash, unchanged and in order, or else opening
//! the log fails and reports the location. Truncated entries never reappear.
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
mod repair;
mod scrub;
mod stopped;
mod storage;
mod types;
mod write;

pub use directories::{Directories, DiskGauge, SpreadDisk};
pub use disk::{
    Disk, DiskFile, DiskMap, Lane, PAGE_BYTES, RealDisk, RealFile, SpareRoom, bytes_being_freed,
    create_private_dir, fault, start_thread, touch_what_the_kernel_could_not_read,
};
pub use entry::{ENTRY_HEADER_BYTES, EntryKind, StoredEntry};
pub use error::LogError;
pub use fatal::Fatal;
pub use files::former_keys::FormerKeysFile;
pub use files::hard_state::term_and_vote;
pub use files::heard::{Claim, Heard, HeardOf, heard_claims};
pub use files::history::{Fork, History, HistoryFile, HistoryRecord, HistoryState, Origin};
pub use files::members::{GroupMembers, MembersFile};
pub use files::noted::remove_unreadable_files;
pub use files::recovery_state::{Past, RecoveryState};
pub use files::replace_file;
pub use files::snapshot::{
    BoundarySnapshot, SNAPSHOT_BYTES_MAX, SNAPSHOT_PIECE_BYTES, SnapshotCheck,
};
pub use files::snapshot_file::{SnapshotFile, SnapshotPieces};
pub use files::snapshot_store::{PendingSnapshot, SnapshotStore};
pub use files::snapshot_writer::{IncomingSnapshot, ReceivedSnapshot, SnapshotState};
pub use memory::tail::ENTRY_MEMORY_BYTES;
pub use memory::wanted::{Asker, Brought, Wanted};
pub use open::Opened;
pub use open::damage::{Damage, DamageEnd, DamagedLog};
pub use open::headless::HeadlessLog;
pub use options::{LogOptions, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, payload_bytes_max};
pub use read::LogReader;
pub use read::fetch::Fetched;
pub use repair::patch::{Patch, PatchRefused, Patched};
pub use repair::refill::{Refill, RefillError};
pub use scrub::mend::{MendError, Mended};
pub use scrub::{DamagedEntry, Scrubbed};
pub use stopped::{
    Depth, Flaw, Found, LogIdentity, Overview, StoppedLog, StoredHardState, Walk, is_log_in_use,
};
pub use types::{Boundary, LogIndex, Position, Term};
pub use write::Log;
pub use write::heard::HeardFile;
pub use write::persist::SyncTicket;
