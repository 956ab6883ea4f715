//! The state of the disk that holds the log.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64, Ordering};

use parking_lot::Mutex;
use raft_log::Position;
use raftmq_state_machine::host::DiskSpace;
use tokio::sync::Notify;

use super::live_data::LiveDataKind;

/// `RAFT_STATUS` response field: the member's disk is so full that it would refuse sends as leader.
pub const DISK_IS_FULL: &str = "diskIsFull";

/// Returns the space of the file system that holds a directory.
type SpaceGauge = Box<dyn Fn(&Path) -> Option<DiskSpace> + Send + Sync>;

/// Usage and retention status of the log's disk.
pub struct LogDisk {
    is_full: AtomicBool,
    used_percent: AtomicU8,
    earliest_stored_ms: AtomicI64,
    space: SpaceGauge,
    retention_asked: Notify,
    retention_waits: AtomicBool,
    held_by: Mutex<Option<LiveDataKind>>,
    leaving_below: AtomicU64,
    /// How often this member, as leader, has removed messages before their time.
    pub early_removals: AtomicU64,
}

impl LogDisk {
    /// Creates the state with no measurements yet. `space` measures the file system.
    pub fn new(space: impl Fn(&Path) -> Option<DiskSpace> + Send + Sync + 'static) -> LogDisk {
        LogDisk {
            is_full: AtomicBool::new(false),
            used_percent: AtomicU8::new(0),
            earliest_stored_ms: AtomicI64::new(-1),
            space: Box::new(space),
            retention_asked: Notify::new(),
            retention_waits: AtomicBool::new(false),
            held_by: Mutex::default(),
            leaving_below: AtomicU64::new(0),
            early_removals: AtomicU64::new(0),
        }
    }

    /// Returns whether sends are refused because the disk is full.
    pub fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Acquire)
    }

    /// Returns whether messages pin the oldest segment.
    pub fn retention_waits(&self) -> bool {
        self.retention_waits.load(Ordering::Acquire)
    }

    /// What has kept retention from removing anything at its last attempt.
    pub fn held_by(&self) -> Option<LiveDataKind> {
        *self.held_by.lock()
    }

    /// Sets [`LogDisk::retention_waits`] and [`LogDisk::held_by`].
    pub fn note_retention(&self, waits: bool, held_by: Option<LiveDataKind>) {
        self.retention_waits.store(waits, Ordering::Release);
        *self.held_by.lock() = held_by;
    }

    /// Messages below this position are about to be removed, so no pop hands them out.
    pub fn leaving_below(&self) -> Position {
        Position(self.leaving_below.load(Ordering::Acquire))
    }

    /// Sets [`LogDisk::leaving_below`]; zero if no message is about to be removed.
    pub fn note_leaving_below(&self, position: Position) {
        self.leaving_below.store(position.0, Ordering::Release);
    }

    /// Used space in percent.
    pub fn used_percent(&self) -> u8 {
        self.used_percent.load(Ordering::Relaxed)
    }

    /// Records how full the disk is and whether sends are refused because of that. Logs a change.
    pub fn note_use(&self, used_percent: u8, is_full: bool) {
        self.used_percent.store(used_percent, Ordering::Relaxed);
        if self.is_full.swap(is_full, Ordering::AcqRel) != is_full {
            tracing::warn!(full = is_full, used_percent, "disk watermark crossed");
        }
    }

    /// Store timestamp of the oldest message, -1 if there is none.
    pub fn earliest_stored_ms(&self) -> i64 {
        self.earliest_stored_ms.load(Ordering::Relaxed)
    }

    /// Records when the oldest message was stored.
    pub fn note_earliest(&self, stored_ms: Option<i64>) {
        self.earliest_stored_ms.store(stored_ms.unwrap_or(-1), Ordering::Relaxed);
    }

    /// The space of the file system that holds a directory.
    pub fn space(&self, directory: &Path) -> Option<DiskSpace> {
        (self.space)(directory)
    }

    /// Asks for expired messages to be removed now, on behalf of an operator.
    pub fn ask_for_retention(&self) {
        self.retention_asked.notify_one();
    }

    /// Waits until an operator asks for expired messages to be removed.
    pub async fn retention_asked(&self) {
        self.retention_asked.notified().await;
    }
}
