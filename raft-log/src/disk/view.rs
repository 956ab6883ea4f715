//! A cache of memory maps: a file is mapped on first read, and unmapped when other files need its slot.
//!
//! The OS limits the total number of maps in a process (`vm.max_map_count`, 65,530 by default). Without eviction, a log
//! would need one per segment and one per index.
//!
//! Invariants: a slice returned to a reader keeps its map alive. If no map is available, the bytes are read into a
//! buffer instead, which only affects latency.

use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use memmap2::{Advice, MmapOptions, MmapRaw};

use super::budget::{Borrower, Budget, Slot};
use super::handle::Handle;
use super::scarce::is_resource_exhausted;
use super::watched::{MapRegistration, WATCHED_MAPS_MAX};
use super::{DiskMap, bus_error};

static MAPPED: Budget<View> = Budget::new();

/// Returns the maximum number of mapped files: no more than the SIGBUS handler can track, and a small share of the OS
/// limit, because threads and large allocations also use maps.
fn maps_max() -> usize {
    static MAX: OnceLock<usize> = OnceLock::new();
    *MAX.get_or_init(|| {
        let lent = std::fs::read_to_string("/proc/sys/vm/max_map_count").unwrap_or_default();
        let lent: usize = lent.trim().parse().unwrap_or(WATCHED_MAPS_MAX);
        (lent / 8).clamp(16, WATCHED_MAPS_MAX)
    })
}

/// A shared read-only view of a file's first bytes.
pub struct RealMap {
    view: Arc<View>,
}

struct View {
    handle: Arc<Handle>,
    bytes: usize,
    mapping: Mutex<Option<Arc<Mapping>>>,
    was_used: AtomicBool,
}

/// A mapping that is registered with the SIGBUS handler.
struct Mapping {
    /// Dropped first.
    _watched: Option<MapRegistration>,
    map: MmapRaw,
    _slot: Slot<View>,
    /// Keeps a removed file from being truncated, which happens once its last handle is dropped.
    _handle: Arc<Handle>,
}

/// A part of a mapping that keeps the mapping alive.
struct MapSlice {
    mapping: Arc<Mapping>,
    range: Range<usize>,
}

/// Borrows a range of a mapping.
fn look<'a>(map: &'a MmapRaw, range: &Range<usize>) -> &'a [u8] {
    assert!(range.start <= range.end && range.end <= map.len(), "slice outside of the mapping");
    // SAFETY: the range lies inside the mapping, which lives as long as the borrow, and mapped files
    // are never shrunk. Nobody writes to the range meanwhile: the log hands out published bytes
    // only, and replaces a published suffix in place only when no slice of the mapping is alive.
    unsafe { std::slice::from_raw_parts(map.as_ptr().add(range.start), range.len()) }
}

impl AsRef<[u8]> for MapSlice {
    fn as_ref(&self) -> &[u8] {
        look(&self.mapping.map, &self.range)
    }
}

impl RealMap {
    pub(super) fn of(handle: Arc<Handle>, bytes: u64) -> io::Result<RealMap> {
        let bytes = usize::try_from(bytes).map_err(io::Error::other)?;
        let (mapping, was_used) = (Mutex::new(None), AtomicBool::new(false));
        Ok(RealMap { view: Arc::new(View { handle, bytes, mapping, was_used }) })
    }
}

impl View {
    fn held(&self) -> MutexGuard<'_, Option<Arc<Mapping>>> {
        self.mapping.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the mapping, creating it if needed, or `None` if no map is available.
    fn mapping(self: &Arc<View>) -> io::Result<Option<Arc<Mapping>>> {
        if !self.was_used.load(Ordering::Relaxed) {
            self.was_used.store(true, Ordering::Relaxed);
        }
        let mut held = self.held();
        if held.is_none() && MAPPED.evict_below(maps_max()) {
            *held = self.map()?.map(Arc::new);
        }
        Ok(held.clone())
    }

    fn map(self: &Arc<View>) -> io::Result<Option<Mapping>> {
        bus_error::install();
        let opened = self.handle.get()?;
        let map = loop {
            match MmapOptions::new().len(self.bytes).map_raw_read_only(&opened.file) {
                Err(error) if is_resource_exhausted(&error) => {
                    if !MAPPED.evict_below(MAPPED.taken()) {
                        return Ok(None);
                    }
                }
                mapped => break mapped?,
            }
        };
        // Only a hint, so errors are ignored; see `read_ahead`.
        let _ = map.advise(Advice::Random);
        let watched = MapRegistration::new(map.as_ptr() as usize, map.len(), &self.handle.path());
        let slot = MAPPED.take_slot(Arc::downgrade(self));
        Ok(Some(Mapping { _watched: watched, map, _slot: slot, _handle: self.handle.clone() }))
    }

    /// Reads a range with a system call instead of through the mapping.
    fn read(&self, range: &Range<usize>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; range.len()];
        self.handle.get()?.file.read_exact_at(&mut bytes, range.start as u64)?;
        Ok(bytes)
    }
}

impl Borrower for View {
    fn evict_if_idle(&self, _: bool) {
        // If the lock is held, the mapping is in use.
        let Ok(mut held) = self.mapping.try_lock() else { return };
        let is_idle = held.as_ref().is_some_and(|mapping| Arc::strong_count(mapping) == 1);
        if is_idle && !self.was_used.swap(false, Ordering::Relaxed) {
            *held = None;
        }
    }
}

fn in_memory(range: Range<u64>) -> Range<usize> {
    let start = usize::try_from(range.start).expect("a mapping is smaller than the address space");
    let end = usize::try_from(range.end).expect("a mapping is smaller than the address space");
    start..end
}

impl DiskMap for RealMap {
    fn slice(&self, range: Range<u64>) -> Bytes {
        self.try_slice(range).unwrap_or_else(|error| panic!("a file cannot be read: {error}"))
    }

    fn with<R>(&self, range: Range<u64>, inspect: impl FnOnce(&[u8]) -> R) -> R {
        self.try_with(range, inspect)
            .unwrap_or_else(|error| panic!("a file cannot be read: {error}"))
    }

    fn try_slice(&self, range: Range<u64>) -> io::Result<Bytes> {
        let range = in_memory(range);
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        Ok(match self.view.mapping()? {
            Some(mapping) => Bytes::from_owner(MapSlice { mapping, range }),
            None => self.view.read(&range)?.into(),
        })
    }

    fn try_with<R>(&self, range: Range<u64>, inspect: impl FnOnce(&[u8]) -> R) -> io::Result<R> {
        let range = in_memory(range);
        Ok(match self.view.mapping()? {
            Some(mapping) => inspect(look(&mapping.map, &range)),
            None => inspect(&self.view.read(&range)?),
        })
    }

    fn will_need(&self, range: Range<u64>) {
        let range = in_memory(range);
        // Only a hint: pages that are not prefetched are loaded on access.
        if let Ok(Some(mapping)) = self.view.mapping() {
            let _ = mapping.map.advise_range(Advice::WillNeed, range.start, range.len());
        }
    }

    fn has_slices(&self) -> bool {
        self.view.held().as_ref().is_some_and(|mapping| Arc::strong_count(mapping) > 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Disk as _, DiskFile as _, RealDisk};

    /// Reads from each of many small files, most of which are closed and unmapped again meanwhile.
    #[test]
    fn reading_many_files_stays_within_the_mmap_and_descriptor_limits() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::new();
        let count = maps_max() + 200;
        let maps: Vec<_> = (0..count)
            .map(|nth| {
                let file = disk.create(&dir.path().join(nth.to_string())).unwrap();
                file.write_at(&(nth as u64).to_be_bytes(), 0).unwrap();
                file.sync_now().unwrap();
                file.map(8).unwrap()
            })
            .collect();
        let held = maps[0].slice(0..8);
        for _ in 0..2 {
            for (nth, map) in maps.iter().enumerate() {
                assert_eq!(map.slice(0..8)[..], (nth as u64).to_be_bytes());
            }
        }
        assert!(maps[0].has_slices(), "what was handed out stays");
        assert_eq!(held[..], 0_u64.to_be_bytes());
        let own = dir.path().to_str().unwrap().to_owned();
        let mapped = std::fs::read_to_string("/proc/self/maps").unwrap();
        let mapped = mapped.lines().filter(|line| line.contains(&own)).count();
        assert!(mapped <= maps_max(), "{mapped}");
        let open = std::fs::read_dir("/proc/self/fd").unwrap();
        let open = open.filter_map(|entry| std::fs::read_link(entry.unwrap().path()).ok());
        let open = open.filter(|path| path.starts_with(dir.path())).count();
        assert!(open < 600, "{open} are open");
    }

    #[test]
    fn the_read_fallback_for_mmap_returns_the_requested_range() {
        let dir = tempfile::tempdir().unwrap();
        let file = RealDisk::new().create(&dir.path().join("file")).unwrap();
        file.write_at(b"0123456789", 0).unwrap();
        let map = file.map(10).unwrap();
        assert_eq!(map.view.read(&(2..5)).unwrap(), b"234");
    }
}
