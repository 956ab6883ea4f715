//! A simulated disk with slow syncs, whose reads block until a test releases them.

use std::future::Future;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use raft_log::fault::{SimDisk, SimFile, SimLock, SimMap};
use raft_log::{Disk, DiskFile, DiskMap, Lane, PAGE_BYTES};
use tokio::sync::Notify;
use tokio::time::{Duration, sleep};

/// Maximum time for which a read is blocked.
const HELD_MAX: Duration = Duration::from_secs(30);

#[derive(Clone, Default)]
pub struct HeldDisk {
    disk: SimDisk,
    late_ms: Arc<AtomicU64>,
    refuses_members_file: Arc<AtomicBool>,
    reads: Arc<Gate>,
}

/// Blocks reads on the threads that make them.
#[derive(Default)]
struct Gate {
    shut: Mutex<bool>,
    opened: Condvar,
    /// Notified when a read blocks.
    met: Notify,
}

impl Gate {
    fn pass(&self) {
        let mut shut = self.shut.lock();
        while *shut {
            self.met.notify_one();
            // If the test itself hangs, the read ends, so that the test fails instead of blocking for ever.
            if self.opened.wait_for(&mut shut, HELD_MAX).timed_out() {
                return;
            }
        }
    }
}

/// Reads block as long as this guard exists.
pub struct HeldReads(Arc<Gate>);

impl HeldReads {
    /// Completes when a read blocks.
    pub async fn met(&self) {
        self.0.met.notified().await;
    }
}

impl Drop for HeldReads {
    fn drop(&mut self) {
        *self.0.shut.lock() = false;
        self.0.opened.notify_all();
    }
}

impl HeldDisk {
    /// Delays every sync by `late_ms`.
    pub fn delay(&self, late_ms: u64) {
        self.late_ms.store(late_ms, Ordering::Relaxed);
    }

    /// Sets whether creating the membership file fails with a disk-full error. Other writes succeed.
    pub fn refuse_members_file(&self, refuses: bool) {
        self.refuses_members_file.store(refuses, Ordering::Relaxed);
    }

    /// Blocks all reads until the guard is dropped.
    pub fn hold_reads(&self) -> HeldReads {
        *self.reads.shut.lock() = true;
        HeldReads(Arc::clone(&self.reads))
    }

    fn around(&self, file: SimFile) -> HeldFile {
        HeldFile { file, reads: Arc::clone(&self.reads) }
    }
}

impl Disk for HeldDisk {
    type File = HeldFile;
    type Lock = SimLock;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir_all(dir)
    }

    fn create(&self, path: &Path) -> io::Result<HeldFile> {
        let is_members_file = path.file_stem().is_some_and(|stem| stem == "members");
        if is_members_file && self.refuses_members_file.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(self.around(self.disk.create(path)?))
    }

    fn open(&self, path: &Path) -> io::Result<HeldFile> {
        Ok(self.around(self.disk.open(path)?))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk.exists(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.disk.list(dir)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk.remove(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<SimLock> {
        self.disk.lock(path)
    }

    fn offload<T: Send + 'static>(
        &self,
        lane: Lane,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send + 'static {
        let late_ms = match lane {
            Lane::Sync => self.late_ms.load(Ordering::Relaxed),
            Lane::Prepare => 0,
        };
        let done = self.disk.offload(lane, work);
        async move {
            if late_ms > 0 {
                sleep(Duration::from_millis(late_ms)).await;
            }
            done.await
        }
    }
}

pub struct HeldFile {
    file: SimFile,
    reads: Arc<Gate>,
}

impl DiskFile for HeldFile {
    type Map = HeldMap;

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.file.set_len(bytes)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        // Do not block short reads: the log reads its last partial page once, for its writer.
        if buffer.len() as u64 >= PAGE_BYTES {
            self.reads.pass();
        }
        self.file.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_at(bytes, offset)
    }

    fn write_pages(&self, pages: &[u8], offset: u64, durable: bool) -> io::Result<()> {
        self.file.write_pages(pages, offset, durable)
    }

    fn write_zeros(&self, range: Range<u64>) -> io::Result<()> {
        self.file.write_zeros(range)
    }

    fn map(&self, bytes: u64) -> io::Result<HeldMap> {
        Ok(HeldMap { map: self.file.map(bytes)?, reads: Arc::clone(&self.reads) })
    }

    fn sync_now(&self) -> io::Result<()> {
        self.file.sync_now()
    }

    fn next_data(&self, from: u64) -> io::Result<Option<u64>> {
        self.file.next_data(from)
    }
}

pub struct HeldMap {
    map: SimMap,
    reads: Arc<Gate>,
}

impl DiskMap for HeldMap {
    fn slice(&self, range: Range<u64>) -> Bytes {
        self.reads.pass();
        self.map.slice(range)
    }

    fn with<R>(&self, range: Range<u64>, look: impl FnOnce(&[u8]) -> R) -> R {
        self.reads.pass();
        self.map.with(range, look)
    }

    fn will_need(&self, range: Range<u64>) {
        self.map.will_need(range);
    }

    fn has_slices(&self) -> bool {
        self.map.has_slices()
    }
}
