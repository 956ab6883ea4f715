//! A disk in memory that loses power, tears writes, fails, fills up and runs out of open files, all from a seed.
//!
//! The model:
//! - Written bytes stay in a cache of 512-byte sectors until their file is synced. On power loss, each unsynced sector
//!   is lost or kept independently.
//! - Directory entries are durable only after a directory sync. Each unsynced create, rename and remove is lost or kept
//!   independently.
//! - A failed sync marks its sectors clean without making them durable, so a later sync succeeds without them, as on
//!   Linux.
//! - A page can become unreadable until a write of the whole page reaches the medium. A partial write fails, because it
//!   has to read the rest first.
//! - Reading an unreadable page through a map returns the cached bytes. Optionally it simulates SIGBUS instead: the
//!   note file is written as by a real process, and the test harness is notified.
//! - Opening a file can fail for lack of descriptors or memory. The disk retries with the same code as the real disk
//!   (see `scarce`).
//!
//! Faults are scheduled by call count, so power can be cut at any disk call. The same calls and seed always give the
//! same disk state.
//!
//! Invariant: this disk guarantees no more than the contract of [`Disk`], and violates it only when a test requests
//! that.

mod file;
mod inode;
mod loss;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::future::Future;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::MutexGuard;

pub use self::file::{SimFile, SimMap};
use self::inode::Inode;
pub use self::loss::Loss;
use self::loss::{BLOCK_BYTES, SplitMix64};
pub use self::world::{BusError, is_injected};
use self::world::{DirChange, DiskState, SharedDiskState, name_of, power_lost};
use super::scarce::retry_on_exhaustion;
use super::{Disk, Lane};

/// A fault-injecting disk. Clones share its state. Work for [`Lane::Prepare`] runs immediately, work for [`Lane::Sync`]
/// when its future is first polled.
#[derive(Clone, Default)]
pub struct SimDisk {
    world: SharedDiskState,
}

impl SimDisk {
    /// An empty disk without faults.
    pub fn new() -> Self {
        Self::default()
    }

    fn world(&self) -> MutexGuard<'_, DiskState> {
        self.world.lock()
    }

    fn now<T>(&self, deed: impl FnOnce(&mut DiskState) -> io::Result<T>) -> io::Result<T> {
        let incarnation = self.world().incarnation;
        self.world.call(incarnation, deed)
    }

    /// Runs `open`, retrying on resource exhaustion as the real disk does.
    fn open_with_retry<T>(&self, open: impl Fn(&mut DiskState) -> io::Result<T>) -> io::Result<T> {
        let attempt = || {
            self.now(|world| {
                world.lend()?;
                open(world)
            })
        };
        // Retry immediately: the simulated disk never sleeps.
        retry_on_exhaustion(attempt, || true)
    }

    /// Makes every later open fail `attempts` times, for lack of descriptors or memory, before it succeeds.
    pub fn refuse_opens(&self, attempts: u32) {
        self.world().refused_opens = attempts;
    }

    /// How many calls the disk has seen.
    pub fn calls(&self) -> u64 {
        self.world().calls
    }

    /// How many file syncs the disk has seen.
    pub fn syncs(&self) -> u64 {
        self.world().syncs
    }

    /// Cuts the power during the `nth` call from now on. That call's change may or may not survive.
    pub fn power_off_at_call(&self, nth: u64) {
        let mut world = self.world();
        world.power_off_at = Some(world.calls + nth);
    }

    /// Cancels a scheduled power loss.
    pub fn keep_power(&self) {
        self.world().power_off_at = None;
    }

    /// Whether the power is gone.
    pub fn is_powered_off(&self) -> bool {
        self.world().powered_off
    }

    /// Cuts the power if it is still on, and restarts with the surviving data. Invalidates existing handles and clears
    /// scheduled faults, but keeps the capacity.
    pub fn restart(&self, loss: Loss) {
        let mut world = self.world();
        let mut dice = SplitMix64(if let Loss::Torn(seed) = loss { seed } else { 0 });
        if loss != Loss::Nothing {
            for renaming in std::mem::take(&mut world.renamings).into_values().flatten() {
                if matches!(loss, Loss::Torn(_)) && dice.coin() {
                    renaming.apply(&mut world.durable_names);
                }
            }
            world.names = world.durable_names.clone();
        }
        let named = world.names.values().chain(world.durable_names.values());
        let pending = world.renamings.values().flatten().filter_map(DirChange::inode);
        let named: BTreeSet<u64> = named.copied().chain(pending).collect();
        world.inodes.retain(|inode, _| named.contains(inode));
        for inode in world.inodes.values_mut() {
            inode.lose_power(loss, &mut dice);
        }
        world.locks.clear();
        world.incarnation += 1;
        world.powered_off = false;
        world.power_off_at = None;
        world.fail_sync_at = None;
        world.fail_next_write = false;
        world.refused_opens = 0;
        world.bus_error = None;
    }

    /// Sets whether reading an unreadable page through a map simulates a fatal SIGBUS.
    pub fn end_by_maps(&self, maps_end: bool) {
        self.world().maps_end = maps_end;
    }

    /// Returns whether a simulated SIGBUS is pending for the current process.
    pub fn has_bus_error(&self) -> bool {
        self.world().bus_error.is_some()
    }

    /// Takes the pending simulated SIGBUS, if the current process has read an unreadable page.
    pub fn take_bus_error(&self) -> Option<BusError> {
        self.world().bus_error.take()
    }

    /// Returns a copy of the disk as it would be after losing all unsynced data right now.
    pub fn medium(&self) -> SimDisk {
        let copy = SimDisk::new();
        {
            let (world, mut other) = (self.world(), copy.world());
            for (name, inode) in &world.durable_names {
                let durable = world.inodes[inode].durable.clone();
                let file = Inode { live: durable.clone(), durable, ..Inode::default() };
                other.inodes.insert(*inode, file);
                other.names.insert(name.clone(), *inode);
                other.durable_names.insert(name.clone(), *inode);
            }
            other.next_inode = world.next_inode;
        }
        copy
    }

    /// Erases the whole disk and invalidates existing handles.
    pub fn wipe(&self) {
        let mut world = self.world();
        let (incarnation, calls, syncs) = (world.incarnation + 1, world.calls, world.syncs);
        let (capacity, maps_end) = (world.capacity, world.maps_end);
        *world =
            DiskState { incarnation, calls, syncs, capacity, maps_end, ..DiskState::default() };
    }

    /// Makes the `nth` file sync from now on fail: its bytes count as clean and are not durable.
    pub fn fail_sync(&self, nth: u64) {
        let mut world = self.world();
        world.fail_sync_at = Some(world.syncs + nth);
    }

    /// Makes the pages durable that had a flipped bit or were unreadable, and whose repair was lost in a failed sync.
    /// Other lost writes, and repairs that were never synced, stay as they are.
    pub fn persist_failed_repairs(&self) {
        self.world().inodes.values_mut().for_each(Inode::persist_failed_repairs);
    }

    /// Makes the next write fail halfway.
    pub fn fail_next_write(&self) {
        self.world().fail_next_write = true;
    }

    /// Cancels all scheduled faults except a power loss.
    pub fn forget_failures(&self) {
        let mut world = self.world();
        world.fail_sync_at = None;
        world.fail_next_write = false;
        world.refused_opens = 0;
    }

    /// Returns a new disk with durable copies of the given directories, each under a new path.
    pub fn copy_of(&self, renamed: &[(&Path, &Path)]) -> SimDisk {
        let copy = SimDisk::new();
        {
            let (world, mut other) = (self.world(), copy.world());
            for (path, inode) in &world.names {
                let moved = renamed
                    .iter()
                    .find_map(|(from, to)| Some(to.join(Path::new(path).strip_prefix(from).ok()?)));
                let Some(moved) = moved else { continue };
                let name = name_of(&moved);
                let live = world.inodes[inode].live.clone();
                let flipped = world.inodes[inode].flipped.clone();
                let file = Inode { durable: live.clone(), live, flipped, ..Inode::default() };
                other.inodes.insert(*inode, file);
                other.names.insert(name.clone(), *inode);
                other.durable_names.insert(name, *inode);
            }
            other.next_inode = world.next_inode;
        }
        copy
    }

    /// Replaces this disk's contents with a durable copy of `other`, and invalidates existing handles.
    pub fn become_copy_of(&self, other: &SimDisk) {
        self.wipe();
        let copied = other.copy_of(&[(Path::new("/"), Path::new("/"))]);
        let (mut world, mut copied) = (self.world(), copied.world());
        world.inodes = std::mem::take(&mut copied.inodes);
        world.names = std::mem::take(&mut copied.names);
        world.durable_names = std::mem::take(&mut copied.durable_names);
        world.next_inode = copied.next_inode;
    }

    /// Checksums of all files, by name, as a reader sees them now.
    pub fn contents(&self) -> BTreeMap<OsString, u32> {
        let world = self.world();
        let checksum = |inode: &u64| crc32fast::hash(&world.inodes[inode].live);
        world.names.iter().map(|(name, inode)| (name.clone(), checksum(inode))).collect()
    }

    /// Makes the page that contains `offset` unreadable until it is fully rewritten and synced, and drops it from the
    /// cache. Returns false if the byte does not exist.
    pub fn lose_page(&self, path: &Path, offset: u64) -> bool {
        let mut world = self.world();
        let Some(inode) = world.names.get(path.as_os_str()).copied() else { return false };
        let (file, at) = (world.file(inode), offset as usize);
        if at >= file.live.len() {
            return false;
        }
        file.unreadable.insert(at / BLOCK_BYTES);
        file.rewritten.remove(&(at / BLOCK_BYTES));
        world.ended_by.remove(&(inode, at / BLOCK_BYTES));
        true
    }

    /// Returns whether the file has an unreadable page.
    pub fn has_lost_pages(&self, path: &Path) -> bool {
        let world = self.world();
        let inode = world.names.get(path.as_os_str());
        inode.is_some_and(|inode| !world.inodes[inode].unreadable.is_empty())
    }

    /// Returns the files with unreadable pages, including removed files that a power loss would bring back.
    pub fn files_with_lost_pages(&self) -> BTreeSet<PathBuf> {
        let world = self.world();
        let named = world.names.iter().chain(&world.durable_names);
        let lost = named.filter(|(_, inode)| !world.inodes[*inode].unreadable.is_empty());
        lost.map(|(name, _)| PathBuf::from(name)).collect()
    }

    /// Limits the additional space that files may allocate, in 4096-byte blocks; `None` removes the limit. Overwrites
    /// need no free space.
    pub fn set_capacity_bytes(&self, more: Option<u64>) {
        let mut world = self.world();
        world.capacity = more.map(|bytes| world.used() + bytes as usize / BLOCK_BYTES);
    }

    /// Inverts one bit of a file, on the medium and in the cache. False when there is no such byte.
    pub fn flip_bit(&self, path: &Path, offset: u64, bit: u32) -> bool {
        let mut world = self.world();
        let Some(inode) = world.names.get(path.as_os_str()).copied() else { return false };
        let (file, at) = (world.file(inode), offset as usize);
        let Some(byte) = file.live.get_mut(at) else { return false };
        file.flipped.push((at, *byte));
        *byte ^= 1 << (bit % 8);
        if let Some(byte) = file.durable.get_mut(at) {
            *byte ^= 1 << (bit % 8);
        }
        true
    }

    /// Sets the result of [`super::DiskMap::has_slices`] for all maps.
    pub fn set_slices_alive(&self, alive: bool) {
        self.world().slices_alive = alive;
    }

    /// Calls `look` with the durable bytes of a file range, clamped to the file's durable length.
    pub fn durable<R>(
        &self,
        path: &Path,
        range: Range<u64>,
        look: impl FnOnce(&[u8]) -> R,
    ) -> Option<R> {
        let world = self.world();
        let durable = &world.inodes[world.durable_names.get(path.as_os_str())?].durable;
        let end = usize::try_from(range.end).ok()?.min(durable.len());
        Some(look(durable.get(usize::try_from(range.start).ok()?..end)?))
    }

    /// The bytes of a file as a reader sees them now.
    pub fn content(&self, path: &Path) -> Option<Vec<u8>> {
        let world = self.world();
        let inode = world.names.get(path.as_os_str())?;
        Some(world.inodes[inode].live.clone())
    }
}

#[cfg(madsim)]
thread_local! {
    /// Injected bug for simulations: partial reads of entries skip checksum verification.
    pub static BELIEVES_FILES: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
    /// Injected bug for simulations: the online repair of an entry omits its sync.
    pub static REPAIRS_WITHOUT_SYNC: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// Holds a lock until dropped or the power goes.
pub struct SimLock {
    disk: SimDisk,
    path: PathBuf,
    incarnation: u64,
}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut world = self.disk.world();
        if world.incarnation == self.incarnation {
            world.locks.remove(&self.path);
        }
    }
}

impl Disk for SimDisk {
    type File = SimFile;
    type Lock = SimLock;

    fn create_dir_all(&self, _dir: &Path) -> io::Result<()> {
        self.now(|_| Ok(()))
    }

    fn create(&self, path: &Path) -> io::Result<SimFile> {
        let (incarnation, inode) = self.open_with_retry(|world| {
            if world.names.contains_key(path.as_os_str()) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            world.next_inode += 1;
            let inode = world.next_inode;
            world.inodes.insert(inode, Inode::default());
            world.rename(DirChange::Create { path: path.to_path_buf(), inode });
            Ok((world.incarnation, inode))
        })?;
        Ok(SimFile { world: self.world.clone(), inode, incarnation })
    }

    fn open(&self, path: &Path) -> io::Result<SimFile> {
        let (incarnation, inode) =
            self.open_with_retry(|world| Ok((world.incarnation, world.inode(path)?)))?;
        Ok(SimFile { world: self.world.clone(), inode, incarnation })
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.now(|world| Ok(world.names.contains_key(path.as_os_str())))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.open_with_retry(|world| {
            let mut prefix = name_of(dir);
            if !prefix.as_encoded_bytes().ends_with(b"/") {
                prefix.push("/");
            }
            let below = world.names.range(prefix.clone()..).map(|(path, _)| path);
            let inside = below
                .map_while(|path| path.as_encoded_bytes().strip_prefix(prefix.as_encoded_bytes()));
            let names = inside.filter(|name| !name.contains(&b'/'));
            Ok(names.map(|name| String::from_utf8_lossy(name).into_owned()).collect())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.now(|world| {
            world.inode(path)?;
            world.rename(DirChange::Remove { path: path.to_path_buf() });
            Ok(())
        })
    }

    fn room_for_reuse(&self, _path: &Path) -> io::Result<Option<super::SpareRoom>> {
        Ok(Some(super::SpareRoom::default()))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.now(|world| {
            let inode = world.inode(from)?;
            let (from, to) = (from.to_path_buf(), to.to_path_buf());
            world.rename(DirChange::Rename { from, to, inode });
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.open_with_retry(|world| {
            world.sync_names(dir);
            Ok(())
        })
    }

    fn lock(&self, path: &Path) -> io::Result<SimLock> {
        let incarnation =
            self.open_with_retry(|world| match world.locks.insert(path.to_path_buf()) {
                true => Ok(world.incarnation),
                false => Err(io::ErrorKind::WouldBlock.into()),
            })?;
        Ok(SimLock { disk: self.clone(), path: path.to_path_buf(), incarnation })
    }

    fn offload<T: Send + 'static>(
        &self,
        lane: Lane,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send + 'static {
        let (done, waiting) = match lane {
            Lane::Prepare => (Some(work()), None),
            Lane::Sync => (None, Some(work)),
        };
        async move {
            match (done, waiting) {
                (Some(done), _) => Ok(done),
                (None, Some(work)) => Ok(work()),
                (None, None) => Err(power_lost()),
            }
        }
    }
}
