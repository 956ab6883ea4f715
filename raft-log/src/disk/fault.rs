//! A disk in memory that loses power, tears writes, fails, fills up and runs out of open files, all from a seed.
//!
//! What it models:
//! - Written bytes live in a cache of 512-byte sectors until their file is synced. When power is lost, every
//!   unsynced sector is lost or kept by itself.
//! - Names are durable only after a sync of their directory. Creations, renames and removals that were not synced
//!   are each lost or kept.
//! - A sync that fails leaves its sectors clean and not durable, so that a later sync succeeds without them. This
//!   is what Linux does.
//! - A page may become unreadable, until all of it is written at once and that write reaches the medium. A write of
//!   a part of the page fails, because it has to read the rest first.
//! - A process that reads an unreadable page under a map gets what the cache had. If asked for, it ends instead: it
//!   leaves the note that a real process leaves, and whoever plays the process is told.
//! - The machine may refuse to open a file, for want of descriptors or of memory. The disk tries again, with the
//!   same code as the real one (see `scarce`).
//!
//! Everything is counted in disk calls, so power can be cut at any of them, and the same calls with the same seed
//! give the same disk.
//!
//! Invariant: it is never kinder than the contract of [`Disk`], and never breaks it unless told to.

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
use self::loss::{BLOCK_BYTES, Dice};
pub use self::world::{BusError, is_injected};
use self::world::{Renaming, SharedWorld, World, name_of, power_lost};
use super::scarce::patiently;
use super::{Disk, Lane};

/// A hostile disk. Clones share it. Work for [`Lane::Prepare`] is done at once, work for
/// [`Lane::Sync`] when its future is first polled.
#[derive(Clone, Default)]
pub struct SimDisk {
    world: SharedWorld,
}

impl SimDisk {
    /// An empty disk without faults.
    pub fn new() -> Self {
        Self::default()
    }

    fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock()
    }

    fn now<T>(&self, deed: impl FnOnce(&mut World) -> io::Result<T>) -> io::Result<T> {
        let life = self.world().life;
        self.world.call(life, deed)
    }

    /// Opens something as the real disk does: it tries until the machine has what that takes.
    fn open_patiently<T>(&self, open: impl Fn(&mut World) -> io::Result<T>) -> io::Result<T> {
        let attempt = || {
            self.now(|world| {
                world.lend()?;
                open(world)
            })
        };
        // The next attempt follows at once: nothing here waits for a clock.
        patiently(attempt, || true)
    }

    /// From now on the machine refuses so many attempts to open a file before it lets one succeed, for want of
    /// descriptors or of memory.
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

    /// The power does not go during a call that was named before.
    pub fn keep_power(&self) {
        self.world().power_off_at = None;
    }

    /// Whether the power is gone.
    pub fn is_powered_off(&self) -> bool {
        self.world().powered_off
    }

    /// Loses power, if that has not happened yet, and starts again with what survived. Handles from
    /// before are dead. Planned faults are forgotten, the capacity stays.
    pub fn restart(&self, loss: Loss) {
        let mut world = self.world();
        let mut dice = Dice(if let Loss::Torn(seed) = loss { seed } else { 0 });
        if loss != Loss::Nothing {
            for renaming in std::mem::take(&mut world.renamings).into_values().flatten() {
                if matches!(loss, Loss::Torn(_)) && dice.coin() {
                    renaming.apply(&mut world.durable_names);
                }
            }
            world.names = world.durable_names.clone();
        }
        let named = world.names.values().chain(world.durable_names.values());
        let pending = world.renamings.values().flatten().filter_map(Renaming::inode);
        let named: BTreeSet<u64> = named.copied().chain(pending).collect();
        world.inodes.retain(|inode, _| named.contains(inode));
        for inode in world.inodes.values_mut() {
            inode.lose_power(loss, &mut dice);
        }
        world.locks.clear();
        world.life += 1;
        world.powered_off = false;
        world.power_off_at = None;
        world.fail_sync_at = None;
        world.fail_next_write = false;
        world.refused_opens = 0;
        world.bus_error = None;
    }

    /// Whether a process that reads a lost page under a map ends, from now on.
    pub fn end_by_maps(&self, maps_end: bool) {
        self.world().maps_end = maps_end;
    }

    /// Whether the present process met a lost page, of which nobody has been told yet.
    pub fn has_bus_error(&self) -> bool {
        self.world().bus_error.is_some()
    }

    /// What ends the present process, if it met a lost page.
    pub fn take_bus_error(&self) -> Option<BusError> {
        self.world().bus_error.take()
    }

    /// A copy of what this disk would hold if power went right now and took everything that it may.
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

    /// Everything on the disk is gone, for good. Handles from before are dead.
    pub fn wipe(&self) {
        let mut world = self.world();
        let (life, calls, syncs) = (world.life + 1, world.calls, world.syncs);
        let (capacity, maps_end) = (world.capacity, world.maps_end);
        *world = World { life, calls, syncs, capacity, maps_end, ..World::default() };
    }

    /// Makes the `nth` file sync from now on fail: its bytes count as clean and are not durable.
    pub fn fail_sync(&self, nth: u64) {
        let mut world = self.world();
        world.fail_sync_at = Some(world.syncs + nth);
    }

    /// Makes the next write fail halfway.
    pub fn fail_next_write(&self) {
        self.world().fail_next_write = true;
    }

    /// Forgets all planned faults but a loss of power.
    pub fn forget_failures(&self) {
        let mut world = self.world();
        world.fail_sync_at = None;
        world.fail_next_write = false;
        world.refused_opens = 0;
    }

    /// Another disk that holds, durably, what some directories of this one do, each under another name.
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
                let file = Inode { durable: live.clone(), live, ..Inode::default() };
                other.inodes.insert(*inode, file);
                other.names.insert(name.clone(), *inode);
                other.durable_names.insert(name, *inode);
            }
            other.next_inode = world.next_inode;
        }
        copy
    }

    /// Everything on the disk is gone, and what another holds, durably, is in its place. Handles from
    /// before are dead.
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

    /// Makes the page of a file in which a byte lies unreadable, until it is written whole and synced. What a
    /// cache had of it is gone. False when there is no such byte.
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

    /// Whether the medium lacks some page of a file.
    pub fn has_lost_pages(&self, path: &Path) -> bool {
        let world = self.world();
        let inode = world.names.get(path.as_os_str());
        inode.is_some_and(|inode| !world.inodes[inode].unreadable.is_empty())
    }

    /// The files that lack some page and are there, or are there again when power goes now.
    pub fn files_with_lost_pages(&self) -> BTreeSet<PathBuf> {
        let world = self.world();
        let named = world.names.iter().chain(&world.durable_names);
        let lost = named.filter(|(_, inode)| !world.inodes[*inode].unreadable.is_empty());
        lost.map(|(name, _)| PathBuf::from(name)).collect()
    }

    /// Bounds the space that files may take beyond what they take now, in blocks of 4096 bytes; `None`
    /// for no bound. What was written once may be written again without room.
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
        *byte ^= 1 << (bit % 8);
        if let Some(byte) = file.durable.get_mut(at) {
            *byte ^= 1 << (bit % 8);
        }
        true
    }

    /// What maps answer to [`super::DiskMap::has_slices`].
    pub fn set_slices_alive(&self, alive: bool) {
        self.world().slices_alive = alive;
    }

    /// Lends what a range of a file, or the part of it that there is, would be if power went right now.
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
    /// A mistake that simulations have the log make: parts of entries leave their files unchecked.
    pub static BELIEVES_FILES: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// Holds a lock until dropped or the power goes.
pub struct SimLock {
    disk: SimDisk,
    path: PathBuf,
    life: u64,
}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut world = self.disk.world();
        if world.life == self.life {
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
        let (life, inode) = self.open_patiently(|world| {
            if world.names.contains_key(path.as_os_str()) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            world.next_inode += 1;
            let inode = world.next_inode;
            world.inodes.insert(inode, Inode::default());
            world.rename(Renaming::Create { path: path.to_path_buf(), inode });
            Ok((world.life, inode))
        })?;
        Ok(SimFile { world: self.world.clone(), inode, life })
    }

    fn open(&self, path: &Path) -> io::Result<SimFile> {
        let (life, inode) = self.open_patiently(|world| Ok((world.life, world.inode(path)?)))?;
        Ok(SimFile { world: self.world.clone(), inode, life })
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.now(|world| Ok(world.names.contains_key(path.as_os_str())))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.open_patiently(|world| {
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
            world.rename(Renaming::Remove { path: path.to_path_buf() });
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
            world.rename(Renaming::Rename { from, to, inode });
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.open_patiently(|world| {
            world.sync_names(dir);
            Ok(())
        })
    }

    fn lock(&self, path: &Path) -> io::Result<SimLock> {
        let life = self.open_patiently(|world| match world.locks.insert(path.to_path_buf()) {
            true => Ok(world.life),
            false => Err(io::ErrorKind::WouldBlock.into()),
        })?;
        Ok(SimLock { disk: self.clone(), path: path.to_path_buf(), life })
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
