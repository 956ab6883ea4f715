//! The fault-injecting disk, with simulated delays.
//!
//! Invariant: the jobs of one I/O lane run in order, each after its own delay, even if the caller stops waiting. Jobs
//! still pending when the process exits never run.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raft_log::fault::{SimDisk, SimLock};
use raft_log::{Disk, Lane};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::injected_bug::{BuggyFile, InjectedBug};
use super::keys::KEY_FILE;
use crate::dice::Dice;

/// How often the disk checks whether it is still stalled.
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How fast a disk is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskSpeed {
    /// The shortest time for a job, in microseconds.
    pub least_us: u64,
    /// The longest time for a job, in microseconds.
    pub most_us: u64,
    /// The disk completes no job.
    pub stalled: bool,
    /// The machine is out of file descriptors, memory maps or memory, so file creation blocks.
    pub short: bool,
}

/// The present speed of a machine's disk. Clones share it.
#[derive(Clone)]
pub struct DiskThrottle {
    inner: Arc<Mutex<(DiskSpeed, Dice)>>,
}

impl DiskThrottle {
    /// Creates a latency source with its own random stream.
    pub fn new(pace: DiskSpeed, dice: Dice) -> DiskThrottle {
        DiskThrottle { inner: Arc::new(Mutex::new((pace, dice))) }
    }

    fn inner(&self) -> MutexGuard<'_, (DiskSpeed, Dice)> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the speed.
    pub fn set(&self, change: impl FnOnce(&mut DiskSpeed)) {
        change(&mut self.inner().0);
    }

    /// Returns whether the machine is out of file descriptors.
    pub fn is_short(&self) -> bool {
        self.inner().0.short
    }

    async fn wait(&self, lane: Lane) {
        let delay = {
            let (pace, dice) = &mut *self.inner();
            Duration::from_micros(dice.between(pace.least_us, pace.most_us))
        };
        sleep(delay).await;
        let waits = |pace: &DiskSpeed| pace.stalled || pace.short && lane == Lane::Prepare;
        while waits(&self.inner().0) {
            sleep(STALL_POLL_INTERVAL).await;
        }
    }
}

type Job = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// A task is working on the jobs.
    busy: bool,
}

/// A machine's disk, as one process uses it.
#[derive(Clone)]
pub struct TimedDisk {
    disk: SimDisk,
    system_disk: SimDisk,
    pace: DiskThrottle,
    bug: Option<InjectedBug>,
    sync: Arc<Mutex<Queue>>,
    prepare: Arc<Mutex<Queue>>,
}

impl TimedDisk {
    /// The disk for a process that starts now.
    pub fn new(
        disk: SimDisk,
        system_disk: SimDisk,
        pace: DiskThrottle,
        bug: Option<InjectedBug>,
    ) -> TimedDisk {
        TimedDisk { disk, system_disk, pace, bug, sync: Arc::default(), prepare: Arc::default() }
    }
}

async fn work_off(queue: Arc<Mutex<Queue>>, lane: Lane, pace: DiskThrottle) {
    loop {
        let job = {
            let mut queue = queue.lock().unwrap_or_else(PoisonError::into_inner);
            let job = queue.jobs.pop_front();
            queue.busy = job.is_some();
            job
        };
        let Some(job) = job else { return };
        pace.wait(lane).await;
        job();
    }
}

impl Disk for TimedDisk {
    type File = BuggyFile;
    type Lock = SimLock;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir_all(dir)
    }

    fn create(&self, path: &Path) -> io::Result<BuggyFile> {
        Ok(BuggyFile::new(self.disk.create(path)?, path, self.bug))
    }

    fn open(&self, path: &Path) -> io::Result<BuggyFile> {
        let disk = if path == KEY_FILE { &self.system_disk } else { &self.disk };
        Ok(BuggyFile::new(disk.open(path)?, path, self.bug))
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

    fn room_for_reuse(&self, path: &Path) -> io::Result<Option<raft_log::SpareRoom>> {
        self.disk.room_for_reuse(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        if self.bug == Some(InjectedBug::NamesNotSynced) {
            return Ok(());
        }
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
        let shared = match lane {
            Lane::Sync => &self.sync,
            Lane::Prepare => &self.prepare,
        };
        let (tell, told) = oneshot::channel();
        let idle = {
            let mut queue = shared.lock().unwrap_or_else(PoisonError::into_inner);
            // The caller may no longer wait for the result.
            queue.jobs.push_back(Box::new(move || drop(tell.send(work()))));
            !std::mem::replace(&mut queue.busy, true)
        };
        if idle {
            tokio::spawn(work_off(Arc::clone(shared), lane, self.pace.clone()));
        }
        async move { told.await.map_err(|_| io::Error::other("the process ended first")) }
    }
}
