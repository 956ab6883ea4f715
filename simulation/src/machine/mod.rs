//! A simulated machine: a disk, storage for checkpoints, and the process that runs on it.
//!
//! Invariant: when a process exits, its writes stay in the machine's page cache. After a power loss, only synced data
//! is guaranteed to remain. No other state survives.

mod checkpoint;
mod disk;
mod injected_bug;
pub mod keys;
pub mod segments;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_log::Fatal;
use raft_log::fault::{Loss, SimDisk};
use raftmq_broker::Host;
use raftmq_replication::FatalHandler;
use raftmq_state_machine::store::StoreError;
use raftmq_state_machine::store::checkpoint::CheckpointStore;
use raftmq_state_machine::store::worker::Worker;

pub use checkpoint::{CheckpointStorage, Saved};
pub use disk::{DiskSpeed, DiskThrottle, TimedDisk};
pub use injected_bug::InjectedBug;

use crate::dice::Dice;
use crate::parameters::LEAN_USED_PERCENT;

/// The memory that every simulated machine reports.
const MEMORY_BYTES: u64 = 1 << 30;
const CORES: u64 = 2;

/// A simulated machine. Clones are the same machine.
#[derive(Clone)]
pub struct Machine {
    /// The machine's name.
    pub name: String,
    /// The disk without delays, for the checks.
    pub disk: SimDisk,
    /// The disk with the key file.
    pub system_disk: SimDisk,
    /// The speed of the disk.
    pub pace: DiskThrottle,
    /// The checkpoint stores, by directory.
    checkpoints: Arc<Mutex<BTreeMap<PathBuf, CheckpointStorage>>>,
    checkpoint_interval_bytes: u64,
    /// The bug injected into this run.
    bug: Option<InjectedBug>,
    dice: Arc<Mutex<Dice>>,
    /// The disk use that the machine reports.
    used_percent: Arc<AtomicU8>,
    /// Whether the disk has been too full in this phase of the run.
    pub was_full: Arc<AtomicBool>,
    /// Another machine's disk, if it is mounted instead of this machine's.
    foreign: Arc<Mutex<Option<SimDisk>>>,
    /// The number of power losses so far.
    boots: Arc<AtomicU64>,
    /// With `ASYNC_FLUSH`, acknowledged entries may be only in the page cache.
    answers_unsynced: bool,
    /// The fatal error that the process reported.
    fatal: Arc<Mutex<Option<Fatal>>>,
    /// How much of its member's data the disk retains, by group. A new disk counts as holding nothing.
    memories: Arc<Mutex<Vec<Memory>>>,
    /// The members that may have a wrong state, by group.
    false_states: Arc<Mutex<BTreeMap<usize, FalseState>>>,
    /// Copies of the disk's durable content from each loss of possibly acknowledged data. Cleared once the members have
    /// fully recovered.
    lost: Arc<Mutex<Vec<SimDisk>>>,
}

/// How much of a member's votes and acknowledged entries its disk still holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Memory {
    /// Nothing, for a while after the disk was lost.
    Nothing,
    /// Only the votes, for a while after a power loss with `ASYNC_FLUSH`, or one that may have torn a write.
    Votes,
    All,
}

/// The range of applied indexes at which an injected fault may have made a state diverge.
#[derive(Debug, Clone, Copy)]
struct FalseState {
    /// The highest index at which a snapshot on this machine has the correct state. Later snapshots were taken from the
    /// diverged state.
    right_until: u64,
    last: u64,
}

impl Machine {
    /// A machine with an empty disk, for one member of each group.
    pub fn new(
        name: &str,
        groups: usize,
        seed: u64,
        pace: DiskSpeed,
        checkpoint_interval_bytes: u64,
        answers_unsynced: bool,
        bug: Option<InjectedBug>,
    ) -> Machine {
        let disk = SimDisk::new();
        disk.end_by_maps(true);
        Machine {
            name: name.to_owned(),
            disk,
            system_disk: SimDisk::new(),
            pace: DiskThrottle::new(pace, Dice::of(seed, &format!("disk of {name}"))),
            checkpoints: Arc::default(),
            checkpoint_interval_bytes,
            bug,
            dice: Arc::new(Mutex::new(Dice::of(seed, &format!("power of {name}")))),
            used_percent: Arc::default(),
            foreign: Arc::default(),
            boots: Arc::default(),
            answers_unsynced,
            fatal: Arc::default(),
            was_full: Arc::default(),
            memories: Arc::new(Mutex::new(vec![Memory::Nothing; groups])),
            false_states: Arc::default(),
            lost: Arc::default(),
        }
    }

    /// The host for a broker of a process that starts now.
    pub fn boot(&self) -> Boot {
        let disk = self.foreign().clone().unwrap_or_else(|| self.disk.clone());
        Boot {
            disk: TimedDisk::new(disk, self.system_disk.clone(), self.pace.clone(), self.bug),
            machine: self.clone(),
        }
    }

    fn checkpoints(&self) -> MutexGuard<'_, BTreeMap<PathBuf, CheckpointStorage>> {
        self.checkpoints.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn memories(&self) -> MutexGuard<'_, Vec<Memory>> {
        self.memories.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lost(&self) -> MutexGuard<'_, Vec<SimDisk>> {
        self.lost.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Saves a copy of the durable content, because part of it is about to be lost.
    fn note_loss(&self) {
        let medium = self.disk.medium();
        self.lost().push(medium);
    }

    /// Returns the current disk, and the copies saved at each data loss that is not yet recovered.
    pub fn disks(&self) -> Vec<SimDisk> {
        let mut disks = vec![self.disk.clone()];
        disks.extend(self.lost().iter().cloned());
        disks
    }

    /// Records a process start. After a data loss the members may discard the remaining data, so a copy is saved.
    pub fn process_starts(&self) {
        if !self.has_all_data() {
            self.note_loss();
        }
    }

    fn foreign(&self) -> MutexGuard<'_, Option<SimDisk>> {
        self.foreign.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Mounts another machine's disk for the next process, or this machine's disk if `None`.
    pub fn mount(&self, foreign: Option<SimDisk>) {
        *self.foreign() = foreign;
    }

    /// Whether another machine's disk is mounted.
    pub fn has_foreign_disk(&self) -> bool {
        self.foreign().is_some()
    }

    /// Sets the disk use that the machine reports.
    pub fn fill(&self, used_percent: u8) {
        self.used_percent.store(used_percent, Ordering::Relaxed);
        self.was_full.fetch_or(used_percent >= LEAN_USED_PERCENT, Ordering::Relaxed);
    }

    /// Limits the disk's free space. `None` removes the limit.
    pub fn limit_free_space(&self, room_bytes: Option<u64>) {
        self.disk.set_capacity_bytes(room_bytes);
        self.was_full.fetch_or(room_bytes.is_some(), Ordering::Relaxed);
    }

    /// The process has ended, but the machine still runs.
    pub fn process_ended(&self) {
        self.checkpoints().values().for_each(CheckpointStorage::process_ended);
        self.disk.restart(Loss::Nothing);
        if let Some(foreign) = &*self.foreign() {
            foreign.restart(Loss::Nothing);
        }
    }

    /// Replaces the disk by an empty one.
    pub fn lose_disk(&self) {
        self.note_loss();
        for home in self.checkpoints().values() {
            home.process_ended();
            home.lose();
        }
        self.disk.wipe();
        self.memories().fill(Memory::Nothing);
    }

    /// Records that a group's member has lost votes or log data on this disk.
    pub fn forgot(&self, group: usize) {
        self.note_loss();
        self.memories()[group] = Memory::Nothing;
    }

    /// Makes the checkpoint of the broker in this directory unreadable. Returns false if there is none.
    pub fn lose_checkpoint(&self, root: &Path) -> bool {
        let homes = self.checkpoints();
        let home = homes.get(&root.join("checkpoint"));
        home.inspect(|home| home.lose_pages()).is_some()
    }

    /// Damages the checkpoint of the broker in this directory. Returns false if there is none.
    pub fn damage_checkpoint(&self, root: &Path, dice: &mut Dice) -> bool {
        self.checkpoints().get(&root.join("checkpoint")).is_some_and(|home| home.damage(dice))
    }

    /// Makes the next process start with a diverged state for the group whose broker is in `root`. `snapshot` is the
    /// index of its log's newest snapshot. Returns false if there is no checkpoint.
    pub fn falsify(&self, group: usize, root: &Path, snapshot: u64, dice: &mut Dice) -> bool {
        let home = self.checkpoints().get(&root.join("checkpoint")).cloned();
        let falsified = home.is_some_and(|home| home.falsify(dice));
        if falsified {
            let wrong = FalseState { right_until: snapshot, last: u64::MAX };
            self.false_states().insert(group, wrong);
        }
        falsified
    }

    fn false_states(&self) -> MutexGuard<'_, BTreeMap<usize, FalseState>> {
        self.false_states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a member started to rebuild its state at applied index `last`, from its own snapshot at index
    /// `snapshot` or, if `None`, from a peer's. Its own snapshot may have been taken from the diverged state.
    pub fn state_rebuilt(&self, group: usize, last: u64, snapshot: Option<u64>) {
        if let Some(wrong) = self.false_states().get_mut(&group)
            && snapshot.is_none_or(|index| index <= wrong.right_until)
        {
            wrong.last = last;
        }
    }

    /// Returns whether this machine's state of a group may have diverged at an applied index.
    pub fn has_diverged_state(&self, group: usize, index: u64) -> bool {
        self.false_states().get(&group).is_some_and(|wrong| index <= wrong.last)
    }

    /// A copy of the disk, as it would be after the end of the process.
    pub fn back_up(&self) -> Backup {
        let disk = self.disk.copy_of(&[(Path::new("/"), Path::new("/"))]);
        let homes = self.checkpoints();
        let homes = homes.iter().map(|(dir, home)| (dir.clone(), home.copy())).collect();
        Backup { disk, checkpoints: homes }
    }

    /// Replaces the disk by an earlier copy.
    pub fn restore(&self, backup: &Backup) {
        self.note_loss();
        for (dir, home) in &*self.checkpoints() {
            home.process_ended();
            match backup.checkpoints.get(dir) {
                Some(saved) => home.put_back(saved),
                None => home.lose(),
            }
        }
        self.disk.become_copy_of(&backup.disk);
        self.memories().fill(Memory::Nothing);
    }

    /// Records that a group's member has recovered from data loss and participates normally again.
    pub fn mark_recovered(&self, group: usize) {
        self.memories()[group] = Memory::All;
        if self.has_all_data() {
            self.lost().clear();
        }
    }

    /// Returns whether the disk holds all votes and acknowledged entries of a group's member.
    pub fn has_group_data(&self, group: usize) -> bool {
        self.memories()[group] == Memory::All
    }

    /// Returns whether the disk holds all votes and acknowledged entries of all its members.
    pub fn has_all_data(&self) -> bool {
        self.memories().iter().all(|memory| *memory == Memory::All)
    }

    /// Simulates a power cycle.
    pub fn lose_power(&self) {
        let mut dice = self.dice.lock().unwrap_or_else(PoisonError::into_inner);
        for home in self.checkpoints().values() {
            home.process_ended();
            home.lose_power(&mut dice);
        }
        // Often the hardest case, where everything unsynced is lost; else a random part of it.
        let loss = if dice.one_in(3) { Loss::All } else { Loss::Torn(dice.roll()) };
        let may_be_torn = matches!(loss, Loss::Torn(_));
        self.disk.restart(loss);
        self.boots.fetch_add(1, Ordering::Relaxed);
        if self.answers_unsynced || may_be_torn {
            let mut memories = self.memories();
            memories.iter_mut().for_each(|memory| *memory = (*memory).min(Memory::Votes));
        }
    }

    /// The fatal error that the process reported since the last call.
    pub fn take_fatal(&self) -> Option<Fatal> {
        self.fatal.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

/// A copy of a machine's disk.
pub struct Backup {
    disk: SimDisk,
    checkpoints: BTreeMap<PathBuf, Saved>,
}

/// A machine as the host of one process.
pub struct Boot {
    disk: TimedDisk,
    machine: Machine,
}

impl Host for Boot {
    type Disk = TimedDisk;

    fn disk(&self) -> TimedDisk {
        self.disk.clone()
    }

    fn open_checkpoint(&self, dir: &Path) -> Result<Box<dyn CheckpointStore>, StoreError> {
        Ok(Box::new(self.machine.checkpoints().entry(dir.to_path_buf()).or_default().open()))
    }

    fn checkpoint_interval_bytes(&self) -> u64 {
        self.machine.checkpoint_interval_bytes
    }

    fn start_worker(&self) -> std::io::Result<Worker> {
        Ok(Worker::inline())
    }

    fn memory_bytes(&self) -> u64 {
        MEMORY_BYTES
    }

    fn cores(&self) -> u64 {
        CORES
    }

    fn boot(&self) -> String {
        if self.machine.bug == Some(InjectedBug::BootsAlike) {
            return "always".to_owned();
        }
        self.machine.boots.load(Ordering::Relaxed).to_string()
    }

    fn disk_gauge(&self) -> impl Fn(&Path) -> u8 + Send + Sync + 'static {
        let used_percent = Arc::clone(&self.machine.used_percent);
        move |_| used_percent.load(Ordering::Relaxed)
    }

    fn on_fatal(&self) -> FatalHandler {
        let fatal = Arc::clone(&self.machine.fatal);
        Arc::new(move |reason| {
            *fatal.lock().unwrap_or_else(PoisonError::into_inner) = Some(reason);
        })
    }
}
