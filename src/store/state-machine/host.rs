//! The host services that a broker uses.
//!
//! Invariant: a broker accesses disk, derived files and memory, and exits, only through [`Host`]. So several brokers
//! can run in one process, each on its own simulated machine.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use raft_log::{Disk, RealDisk};
use raftmq_replication::{FatalHandler, exit};

use crate::store::StoreError;
use crate::store::checkpoint::{CheckpointStore, SledCheckpoint};
use crate::store::worker::Worker;

const CHECKPOINT_INTERVAL_BYTES: u64 = 16 << 20;

/// The space of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskSpace {
    /// Size of the file system.
    pub total_bytes: u64,
    /// Free space that this process may use.
    pub free_bytes: u64,
}

/// A broker's interface to its host machine.
pub trait Host {
    /// The host's disk type.
    type Disk: Disk;

    /// Returns the disk with the log and the indexes of the extents.
    fn disk(&self) -> Self::Disk;

    /// Opens the store for the state's checkpoint. The caller must hold the log's lock.
    ///
    /// # Errors
    /// When an old store cannot be used and a new one cannot be created.
    fn open_checkpoint(&self, dir: &Path) -> Result<Box<dyn CheckpointStore>, StoreError>;

    /// Bytes of log between two checkpoints. A restart replays about as much.
    fn checkpoint_interval_bytes(&self) -> u64 {
        CHECKPOINT_INTERVAL_BYTES
    }

    /// Starts the thread that writes derived files.
    ///
    /// # Errors
    /// When the system cannot start a thread.
    fn start_worker(&self) -> std::io::Result<Worker>;

    /// Memory in bytes.
    fn memory_bytes(&self) -> u64;

    /// Cores that this process may use.
    fn cores(&self) -> u64;

    /// Returns a boot id that changes with every power loss, or an empty string if there is none.
    fn boot(&self) -> String;

    /// Returns a function that tells how full the disk of a directory is, in percent.
    fn disk_gauge(&self) -> impl Fn(&Path) -> u8 + Send + Sync + 'static;

    /// Returns a function that tells the space of a directory's file system, or none if that is unknown.
    fn disk_space(&self) -> impl Fn(&Path) -> Option<DiskSpace> + Send + Sync + 'static {
        |_| None
    }

    /// Returns the id of the device that holds a directory, or will hold it once created; `None` if unknown.
    fn disk_of(&self, _directory: &Path) -> Option<u64> {
        None
    }

    /// Returns a function that tells the local hour of the day for a time in milliseconds since 1970.
    fn hour_of_day(&self) -> impl Fn(i64) -> u8 + Send + Sync + 'static {
        |timestamp_ms| hour_in(&TimeZone::UTC, timestamp_ms)
    }

    /// Returns the handler that ends the process when the member cannot continue.
    fn on_fatal(&self) -> FatalHandler;
}

/// The machine that this process runs on.
#[derive(Debug, Clone, Copy, Default)]
pub struct ThisMachine;

impl Host for ThisMachine {
    type Disk = RealDisk;

    fn disk(&self) -> RealDisk {
        RealDisk::default()
    }

    fn open_checkpoint(&self, dir: &Path) -> Result<Box<dyn CheckpointStore>, StoreError> {
        Ok(Box::new(SledCheckpoint::open(dir)?))
    }

    fn start_worker(&self) -> std::io::Result<Worker> {
        Worker::start("store")
    }

    /// Falls back to 1 GiB if the system does not report its memory.
    fn memory_bytes(&self) -> u64 {
        let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
        let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"));
        let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.trim().parse::<u64>().ok());
        kib.map_or(1 << 30, |kib| kib << 10)
    }

    /// Falls back to one core if the system does not report a count.
    fn cores(&self) -> u64 {
        std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64)
    }

    /// The kernel generates this id at every boot. So a data directory moved to another machine also sees a different
    /// boot id, as required.
    fn boot(&self) -> String {
        let drawn = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        drawn.trim().to_owned()
    }

    fn disk_gauge(&self) -> impl Fn(&Path) -> u8 + Send + Sync + 'static {
        used_percent
    }

    fn disk_space(&self) -> impl Fn(&Path) -> Option<DiskSpace> + Send + Sync + 'static {
        |directory| {
            let stat = rustix::fs::statvfs(directory).ok()?;
            let bytes = |blocks: u64| blocks.checked_mul(stat.f_frsize);
            Some(DiskSpace {
                total_bytes: bytes(stat.f_blocks)?,
                free_bytes: bytes(stat.f_bavail)?,
            })
        }
    }

    fn disk_of(&self, directory: &Path) -> Option<u64> {
        let directory = std::path::absolute(directory).ok()?;
        let is_there = directory.ancestors().find_map(|directory| directory.metadata().ok())?;
        Some(is_there.dev())
    }

    /// Uses the time zone in `TZ`, else that of the system, else UTC.
    fn hour_of_day(&self) -> impl Fn(i64) -> u8 + Send + Sync + 'static {
        |timestamp_ms| hour_in(&TimeZone::system(), timestamp_ms)
    }

    fn on_fatal(&self) -> FatalHandler {
        Arc::new(exit)
    }
}

/// Returns the hour of the day in a time zone; zero for a time that no calendar can represent.
fn hour_in(zone: &TimeZone, timestamp_ms: i64) -> u8 {
    let Ok(moment) = Timestamp::from_millisecond(timestamp_ms) else { return 0 };
    u8::try_from(zone.to_datetime(moment).hour()).unwrap_or(0)
}

/// Used space of the file system in percent; zero if it is unknown.
fn used_percent(directory: &Path) -> u8 {
    let Ok(stat) = rustix::fs::statvfs(directory) else { return 0 };
    // Space that is reserved for root counts as used, because this process cannot use it.
    let used = stat.f_blocks.saturating_sub(stat.f_bfree);
    let usable = used + stat.f_bavail;
    // Count pending deletions as free space. Otherwise retention would delete more messages while they complete.
    let being_freed = raft_log::bytes_being_freed(directory) / stat.f_frsize.max(1);
    let percent = (used.saturating_sub(being_freed) * 100).checked_div(usable).unwrap_or(0);
    u8::try_from(percent.min(100)).unwrap_or(100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_local_hour_respects_time_zone_and_daylight_saving_time() {
        let (winter, summer) = (1_709_208_000_000, 1_721_044_800_000); // noon in UTC, both
        for (name, hours) in
            [("UTC", (12, 12)), ("Asia/Shanghai", (20, 20)), ("Europe/Berlin", (13, 14))]
        {
            let zone = TimeZone::get(name).unwrap();
            assert_eq!((hour_in(&zone, winter), hour_in(&zone, summer)), hours, "{name}");
        }
    }

    #[test]
    fn a_missing_directory_resolves_to_the_disk_of_its_existing_ancestor() {
        let here = tempfile::tempdir().unwrap();
        let disk = ThisMachine.disk_of(here.path());
        assert!(disk.is_some());
        assert_eq!(ThisMachine.disk_of(&here.path().join("not/made/yet")), disk);
        assert_ne!(ThisMachine.disk_of(Path::new("/proc/not-made-yet")), disk);
    }

    #[test]
    fn disk_use_is_a_percentage() {
        assert!(used_percent(Path::new("/")) <= 100);
        assert_eq!(used_percent(Path::new("/no/such/directory")), 0);
    }
}
