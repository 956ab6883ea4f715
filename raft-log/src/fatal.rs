//! Why a process that owns a log must stop, and the exit code that says so.
//!
//! Invariant: after a fatal error the log rejects all writes, because disk and memory may have diverged. The caller
//! exits the process and never retries.

use std::fmt;

/// A condition that ends the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(i32)]
pub enum Fatal {
    /// An fsync failed. The kernel still marks the pages clean, so further writes are unsafe.
    FsyncFailed = 2,
    /// Bytes that were once durable are damaged or gone.
    LogCorrupt = 3,
    /// The file system is full, or a quota is used up.
    DiskFull = 4,
    /// The disk refused a read or a write.
    DiskFailed = 5,
    /// The directory belongs to another member, group or cluster, was created with other settings, or is encrypted with
    /// another key.
    WrongIdentity = 6,
    /// Another process owns the directory.
    AlreadyRunning = 7,
    /// A newer program has written the directory.
    NewerFormat = 8,
    /// A mapped page or a committed entry due to be applied is unreadable, or a disk call ran out of memory. The next
    /// startup repairs the page before it is needed. This is the only condition that a restart fixes.
    PageUnreadable = 9,
}

impl Fatal {
    /// The exit code of the process.
    pub fn exit_code(self) -> i32 {
        self as i32
    }

    /// What the operator should do now.
    pub fn advice(self) -> &'static str {
        match self {
            Self::FsyncFailed => {
                "check the device and the kernel log; restart only when the disk is sound, the log recovers by itself"
            }
            Self::LogCorrupt => {
                "keep the directory for inspection, start this member with an empty one and let it fetch the log from its peers"
            }
            Self::DiskFull => "free space on the file system of the store directory, then restart",
            Self::DiskFailed => {
                "check the device and the kernel log, and replace the disk if it fails again"
            }
            Self::WrongIdentity => {
                "point the configuration at the directory of this very member, or correct the member, group and cluster names, or the key that the reason names"
            }
            Self::NewerFormat => {
                "start the version that ran here last, or a newer one; nothing in the directory was changed"
            }
            Self::PageUnreadable => {
                "start again: the lost page is then fetched from the other members or rebuilt; \
                 replace the disk if that happens often"
            }
            Self::AlreadyRunning => "stop the other process that uses the directory",
        }
    }
}

impl fmt::Display for Fatal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?} (exit code {}): {}", self.exit_code(), self.advice())
    }
}
