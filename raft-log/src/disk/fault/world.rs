//! The state of the fault-injecting disk: its files, their names, and the faults that are planned.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::io::Errno;

use super::inode::Inode;
use super::loss::BLOCK_BYTES;
use crate::disk::{LINE_TITLE, NOTE};

/// The disk's state, shared by its clones, open files and maps.
#[derive(Clone, Default)]
pub(super) struct SharedDiskState(Arc<Mutex<DiskState>>);

impl SharedDiskState {
    pub(super) fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs one disk call. Fails if a power loss has ended the caller's incarnation.
    pub(super) fn call<T>(
        &self,
        incarnation: u64,
        deed: impl FnOnce(&mut DiskState) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut world = self.lock();
        let power_goes = world.enter(incarnation)?;
        let done = deed(&mut world);
        if power_goes { Err(power_lost()) } else { done }
    }
}

/// Inode numbers by path. Paths are kept as strings, because comparing by component is much slower.
pub(super) type Names = BTreeMap<OsString, u64>;

pub(super) fn name_of(path: &Path) -> OsString {
    path.as_os_str().to_os_string()
}

/// A directory entry change that no directory sync has made durable yet.
pub(super) enum DirChange {
    Create { path: PathBuf, inode: u64 },
    Remove { path: PathBuf },
    Rename { from: PathBuf, to: PathBuf, inode: u64 },
}

impl DirChange {
    pub(super) fn apply(&self, names: &mut Names) {
        match self {
            Self::Create { path, inode } => drop(names.insert(name_of(path), *inode)),
            Self::Remove { path } => drop(names.remove(path.as_os_str())),
            Self::Rename { from, to, inode } => {
                names.remove(from.as_os_str());
                names.insert(name_of(to), *inode);
            }
        }
    }

    pub(super) fn inode(&self) -> Option<u64> {
        match self {
            Self::Create { inode, .. } | Self::Rename { inode, .. } => Some(*inode),
            Self::Remove { .. } => None,
        }
    }

    pub(super) fn dir(&self) -> PathBuf {
        let path = match self {
            Self::Create { path, .. } | Self::Remove { path } | Self::Rename { to: path, .. } => {
                path
            }
        };
        path.parent().unwrap_or(path).to_path_buf()
    }
}

#[derive(Default)]
pub(super) struct DiskState {
    pub(super) inodes: BTreeMap<u64, Inode>,
    pub(super) next_inode: u64,
    pub(super) names: Names,
    pub(super) durable_names: Names,
    /// Unsynced directory entry changes, by directory.
    pub(super) renamings: BTreeMap<PathBuf, Vec<DirChange>>,
    pub(super) locks: BTreeSet<PathBuf>,
    /// Incarnation number, incremented on power loss. Handles from earlier incarnations are invalid.
    pub(super) incarnation: u64,
    pub(super) calls: u64,
    pub(super) syncs: u64,
    pub(super) power_off_at: Option<u64>,
    pub(super) powered_off: bool,
    pub(super) fail_sync_at: Option<u64>,
    pub(super) fail_next_write: bool,
    /// Number of times each open fails before it succeeds.
    pub(super) refused_opens: u32,
    /// Attempts that were refused since the last one that succeeded.
    pub(super) refused: u32,
    /// Maximum number of allocated blocks.
    pub(super) capacity: Option<usize>,
    pub(super) slices_alive: bool,
    /// Whether reading an unreadable page through a map simulates a fatal SIGBUS.
    pub(super) maps_end: bool,
    pub(super) bus_error: Option<BusError>,
    /// The (inode, block) pairs that have caused a SIGBUS since they became unreadable.
    pub(super) ended_by: BTreeSet<(u64, usize)>,
}

/// A simulated SIGBUS: a mapped page was unreadable, so the process exits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BusError {
    /// The file.
    pub file: PathBuf,
    /// The page's first byte.
    pub offset: u64,
    /// Whether the same unrepaired page has caused a SIGBUS before.
    pub again: bool,
}

impl DiskState {
    /// Simulates a read through a memory map, which may raise SIGBUS.
    pub(super) fn touch(&mut self, inode: u64, range: &Range<u64>) {
        if !self.maps_end || self.bus_error.is_some() {
            return;
        }
        let Some(block) = self.inodes[&inode].first_unreadable(range) else { return };
        let path = self.names.iter().find(|(_, named)| **named == inode);
        let Some(file) = path.map(|(path, _)| PathBuf::from(path)) else { return };
        let offset = (block * BLOCK_BYTES) as u64;
        let again = !self.ended_by.insert((inode, block));
        self.record_unreadable_page(&file, offset);
        self.bus_error = Some(BusError { file, offset, again });
    }

    /// Durably records the unreadable page in the note file, as the real SIGBUS handler does.
    pub(super) fn record_unreadable_page(&mut self, file: &Path, offset: u64) {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let line = format!("\n{LINE_TITLE} {offset} {BLOCK_BYTES} {name}\n");
        let note = file.with_file_name(NOTE.to_string_lossy().as_ref());
        let named = self.names.get(note.as_os_str()).copied();
        let inode = named.unwrap_or_else(|| {
            self.next_inode += 1;
            self.inodes.insert(self.next_inode, Inode::default());
            self.rename(DirChange::Create { path: note.clone(), inode: self.next_inode });
            self.next_inode
        });
        let end = self.inodes[&inode].live.len();
        self.file(inode).write(line.as_bytes(), end);
        self.file(inode).sync();
        self.sync_names(note.parent().unwrap_or(&note));
    }

    pub(super) fn sync_names(&mut self, dir: &Path) {
        for renaming in self.renamings.remove(dir).unwrap_or_default() {
            renaming.apply(&mut self.durable_names);
        }
    }

    /// Starts a disk call. Returns `true` if the call is to take effect and the power then fails.
    pub(super) fn enter(&mut self, incarnation: u64) -> io::Result<bool> {
        if self.powered_off || incarnation != self.incarnation {
            return Err(power_lost());
        }
        self.calls += 1;
        if self.power_off_at == Some(self.calls) {
            self.powered_off = true;
            return Ok(true);
        }
        Ok(false)
    }

    /// Called on every open attempt. Injects descriptor or memory exhaustion.
    pub(super) fn lend(&mut self) -> io::Result<()> {
        if self.refused >= self.refused_opens {
            self.refused = 0;
            return Ok(());
        }
        self.refused += 1;
        let lacks = if self.refused.is_multiple_of(2) { Errno::NOMEM } else { Errno::MFILE };
        Err(lacks.into())
    }

    pub(super) fn inode(&mut self, path: &Path) -> io::Result<u64> {
        self.names.get(path.as_os_str()).copied().ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    pub(super) fn file(&mut self, inode: u64) -> &mut Inode {
        self.inodes.get_mut(&inode).expect("inodes live as long as their handles' incarnation")
    }

    /// Returns the number of allocated blocks. A removed file counts until its directory is synced.
    pub(super) fn used(&self) -> usize {
        let named: BTreeSet<u64> =
            self.names.values().chain(self.durable_names.values()).copied().collect();
        named.iter().map(|inode| self.inodes[inode].allocated.len()).sum()
    }

    /// Allocates space for a write and returns how many of its bytes fit.
    pub(super) fn allocate(&mut self, inode: u64, offset: usize, bytes: usize) -> usize {
        let blocks = offset / BLOCK_BYTES..(offset + bytes).div_ceil(BLOCK_BYTES);
        let Some(capacity) = self.capacity else {
            self.file(inode).allocated.extend(blocks);
            return bytes;
        };
        let mut left = capacity.saturating_sub(self.used());
        let file = self.file(inode);
        for block in blocks {
            if file.allocated.contains(&block) {
                continue;
            }
            if left == 0 {
                return (block * BLOCK_BYTES).saturating_sub(offset).min(bytes);
            }
            file.allocated.insert(block);
            left -= 1;
        }
        bytes
    }

    pub(super) fn write(&mut self, inode: u64, bytes: &[u8], offset: u64) -> io::Result<()> {
        let offset = usize::try_from(offset).map_err(io::Error::other)?;
        if std::mem::take(&mut self.fail_next_write) {
            // A failed write may still be partly applied.
            self.file(inode).write(&bytes[..bytes.len() / 2], offset);
            return Err(eio());
        }
        if self.file(inode).would_read_unreadable(offset, bytes.len()) {
            return Err(unreadable());
        }
        let fits = self.allocate(inode, offset, bytes.len());
        self.file(inode).write(&bytes[..fits], offset);
        if fits < bytes.len() { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }

    pub(super) fn read(&self, inode: u64, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let begin = usize::try_from(offset).map_err(io::Error::other)?;
        if self.inodes[&inode].is_unreadable(begin, buffer.len()) {
            return Err(unreadable());
        }
        let live = &self.inodes[&inode].live;
        let bytes = live.get(begin..begin + buffer.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(bytes);
        Ok(())
    }

    /// Reads whole blocks as direct I/O does. The cache then does not hide a repair that a failed sync has lost.
    pub(super) fn read_directly(
        &self,
        inode: u64,
        blocks: &mut [u8],
        offset: u64,
    ) -> io::Result<()> {
        self.read(inode, blocks, offset)?;
        let file = &self.inodes[&inode];
        for (block, bytes) in (offset as usize / BLOCK_BYTES..).zip(blocks.chunks_mut(BLOCK_BYTES))
        {
            if !file.has_lost_repair(block) {
                continue;
            }
            if file.unreadable.contains(&block) {
                return Err(unreadable());
            }
            let medium = file.durable.iter().skip(block * BLOCK_BYTES);
            bytes.iter_mut().zip(medium).for_each(|(byte, durable)| *byte = *durable);
        }
        Ok(())
    }

    pub(super) fn sync(&mut self, inode: u64) -> io::Result<()> {
        self.syncs += 1;
        if self.fail_sync_at == Some(self.syncs) {
            self.file(inode).fail_sync();
            return Err(eio());
        }
        self.file(inode).sync();
        Ok(())
    }

    pub(super) fn rename(&mut self, renaming: DirChange) {
        renaming.apply(&mut self.names);
        self.renamings.entry(renaming.dir()).or_default().push(renaming);
    }
}

pub(super) fn power_lost() -> io::Error {
    io::Error::other("power lost")
}

/// The error of a simulated device failure.
#[derive(Debug, thiserror::Error)]
#[error("input/output error (injected)")]
struct Injected;

pub(super) fn eio() -> io::Error {
    io::Error::other(Injected)
}

/// Returns the kernel's error for an unreadable sector.
pub(super) fn unreadable() -> io::Error {
    Errno::IO.into()
}

/// Returns whether the error is an injected fault other than a power loss.
pub fn is_injected(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<Injected>())
}
