//! What can go wrong with a log, in words that an operator can act on.
//!
//! Invariant: either the request was invalid and the log is unchanged, or [`LogError::fatal`] returns the reason to
//! stop and the log rejects all further writes.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::is_resource_exhausted;
use crate::fatal::Fatal;
use crate::types::{LogIndex, Position};

/// Any failure of the log. Cloneable, because a latched failure is returned to every later caller.
#[derive(Debug, Clone, thiserror::Error)]
pub enum LogError {
    /// Durable data is corrupt or missing. The log was not truncated, since other members hold intact copies.
    #[error("{} is damaged at position {position}: {reason}", file.display())]
    Corrupt {
        /// The file concerned.
        file: PathBuf,
        /// Log position of the corruption.
        position: Position,
        /// Description of the corruption.
        reason: String,
    },
    /// A sync failed; the log accepts no further writes in this process.
    #[error("cannot make {} durable, no further write is accepted: {source}", file.display())]
    SyncFailed {
        /// The file concerned.
        file: PathBuf,
        /// The system's error.
        source: Arc<io::Error>,
    },
    /// The disk is full.
    #[error("no space left to write {}: {source}", file.display())]
    NoSpace {
        /// The file concerned.
        file: PathBuf,
        /// The system's error.
        source: Arc<io::Error>,
    },
    /// Any other failure of the disk.
    #[error("cannot {action} {}: {source}", file.display())]
    Io {
        /// The failed operation, as a verb.
        action: &'static str,
        /// The file concerned.
        file: PathBuf,
        /// The system's error.
        source: Arc<io::Error>,
    },
    /// The directory is not this member's.
    #[error("{} is not this member's log: {reason}", dir.display())]
    WrongIdentity {
        /// The log's directory.
        dir: PathBuf,
        /// Which field differs, and how.
        reason: String,
    },
    /// A newer release wrote a format that this release cannot read. Nothing was modified.
    #[error(
        "{} has format {version}, which this program does not know: a newer one has run here",
        file.display()
    )]
    NewerFormat {
        /// The file concerned.
        file: PathBuf,
        /// The file's format version.
        version: u32,
    },
    /// Another process holds the directory's lock.
    #[error("{} is in use by another process", dir.display())]
    Locked {
        /// The log's directory.
        dir: PathBuf,
    },
    /// The options contradict themselves.
    #[error("log options: {0}")]
    Options(String),
    /// An entry does not fit into a segment.
    #[error("an entry of {payload_bytes} bytes exceeds the {payload_bytes_max} a segment can hold")]
    EntryTooLarge {
        /// Size of the entry's payload.
        payload_bytes: usize,
        /// The largest payload possible.
        payload_bytes_max: usize,
    },
    /// The entries handed to append do not continue the log.
    #[error("entries cannot be appended: {0}")]
    BadAppend(String),
    /// A snapshot cannot be installed or read.
    #[error("snapshot: {0}")]
    BadSnapshot(String),
    /// The requested data precedes the log's first entry.
    #[error("position {position} (index {index}) was compacted away")]
    Compacted {
        /// The first retained index.
        index: LogIndex,
        /// The first retained position.
        position: Position,
    },
    /// The requested data is not in the log (yet).
    #[error("{what} {number} is not in the log")]
    Unavailable {
        /// `position` or `index`.
        what: &'static str,
        /// The requested position or index.
        number: u64,
    },
    /// The log was closed while the work was waiting.
    #[error("the log is closed")]
    Closed,
}

impl LogError {
    /// The reason to end the process, when there is one.
    pub fn fatal(&self) -> Option<Fatal> {
        match self {
            Self::Corrupt { .. } => Some(Fatal::LogCorrupt),
            Self::SyncFailed { .. } => Some(Fatal::FsyncFailed),
            Self::NoSpace { .. } => Some(Fatal::DiskFull),
            // Resource exhaustion is transient, so use the exit code that requests a restart.
            Self::Io { source, .. } if is_resource_exhausted(source) => Some(Fatal::PageUnreadable),
            Self::Io { .. } => Some(Fatal::DiskFailed),
            Self::WrongIdentity { .. } => Some(Fatal::WrongIdentity),
            Self::NewerFormat { .. } => Some(Fatal::NewerFormat),
            Self::Locked { .. } => Some(Fatal::AlreadyRunning),
            Self::Options(_)
            | Self::EntryTooLarge { .. }
            | Self::BadAppend(_)
            | Self::BadSnapshot(_)
            | Self::Compacted { .. }
            | Self::Unavailable { .. }
            | Self::Closed => None,
        }
    }

    pub(crate) fn io(action: &'static str, file: &Path, source: io::Error) -> Self {
        let (file, source) = (file.to_path_buf(), Arc::new(source));
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Self::NoSpace { file, source }
            }
            _ => Self::Io { action, file, source },
        }
    }

    pub(crate) fn sync(file: &Path, source: io::Error) -> Self {
        Self::SyncFailed { file: file.to_path_buf(), source: Arc::new(source) }
    }

    pub(crate) fn corrupt(file: &Path, position: u64, reason: impl Into<String>) -> Self {
        Self::Corrupt {
            file: file.to_path_buf(),
            position: Position(position),
            reason: reason.into(),
        }
    }
}

/// Adds the file and the operation to the error of an [`io::Result`].
pub(crate) trait IoContext<T> {
    fn during(self, action: &'static str, file: &Path) -> Result<T, LogError>;
}

impl<T> IoContext<T> for io::Result<T> {
    fn during(self, action: &'static str, file: &Path) -> Result<T, LogError> {
        self.map_err(|source| LogError::io(action, file, source))
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn resource_exhaustion_is_not_classified_as_a_disk_failure() {
        let fatal = |error: Errno| LogError::io("open", Path::new("segment"), error.into()).fatal();
        for scarce in [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::AGAIN] {
            assert_eq!(fatal(scarce), Some(Fatal::PageUnreadable), "{scarce}");
        }
        assert_eq!(fatal(Errno::IO), Some(Fatal::DiskFailed));
        assert_eq!(fatal(Errno::NOSPC), Some(Fatal::DiskFull));
    }
}
