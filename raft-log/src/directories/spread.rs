//! A disk wrapper that makes the segments of a log's additional directories appear in its primary directory.
//!
//! Invariant: a segment and its temporary file lie in one directory, so renaming never crosses file systems.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::DiskGauge;
use super::records::{marker_path, segment_of};
use crate::disk::{Disk, Lane, SpareRoom};
use crate::files;

/// Presents a log's directories as one. For a single-directory log it only forwards calls.
#[derive(Clone)]
pub struct SpreadDisk<D: Disk> {
    disk: D,
    spread: Option<Arc<Spread>>,
}

pub(super) struct Spread {
    pub first: PathBuf,
    /// Never empty.
    pub writable: Vec<PathBuf>,
    pub gauge: DiskGauge,
    pub places: Mutex<Placements>,
}

#[derive(Default)]
pub(super) struct Placements {
    /// Directory of each file stored outside the primary directory, by file name.
    pub files: BTreeMap<String, PathBuf>,
    /// Additional directories whose entries have changed since their last fsync.
    pub unsynced: BTreeSet<PathBuf>,
}

impl Spread {
    fn places(&self) -> MutexGuard<'_, Placements> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the additional directory that holds the file, if any.
    fn dir_of(&self, name: &str) -> Option<PathBuf> {
        self.places().files.get(name).cloned()
    }
}

impl<D: Disk> SpreadDisk<D> {
    pub(super) fn new(disk: D, spread: Option<Spread>) -> Self {
        Self { disk, spread: spread.map(Arc::new) }
    }

    /// Returns the directories that receive new segments. Empty for a single-directory log.
    pub fn writable(&self) -> &[PathBuf] {
        self.spread.as_ref().map_or(&[], |spread| &spread.writable)
    }

    /// Returns the file name and the segment's start position, if the path names a segment or its temporary file.
    fn segment<'a>(&self, path: &'a Path) -> Option<(&Spread, &'a str, u64)> {
        let spread = self.spread.as_deref().filter(|it| path.parent() == Some(&it.first))?;
        let name = path.file_name()?.to_str()?;
        Some((spread, name, segment_of(name.strip_suffix(".tmp").unwrap_or(name))?))
    }

    fn real(&self, path: &Path) -> PathBuf {
        let further =
            |(spread, name, _): (&Spread, &str, u64)| Some(spread.dir_of(name)?.join(name));
        self.segment(path).and_then(further).unwrap_or_else(|| path.to_owned())
    }

    /// Chooses the directory for a new segment file: the emptiest disk, then the directory with the fewest segments.
    fn place(&self, spread: &Spread, start: u64) -> io::Result<PathBuf> {
        let segment = files::segment_path(&spread.first, start);
        for path in [files::temporary_path(&segment), segment] {
            let real = self.real(&path);
            if self.disk.exists(&real)? {
                return Ok(real.parent().unwrap_or(&spread.first).to_owned());
            }
        }
        let mut rated = Vec::new();
        for dir in &spread.writable {
            let segments = self.disk.list(dir)?.iter().filter_map(|name| segment_of(name)).count();
            rated.push(((spread.gauge)(dir), segments, dir));
        }
        Ok(rated.into_iter().min().map_or(&spread.first, |(_, _, dir)| dir).clone())
    }

    /// Creates the marker file for a segment in an additional directory. The next fsync of the primary directory makes
    /// the marker durable.
    fn mark(&self, spread: &Spread, dir: &Path, start: u64) -> io::Result<()> {
        // A marker without its segment would keep the member from starting.
        self.disk.sync_dir(dir)?;
        let marker = marker_path(&spread.first, start);
        if self.disk.exists(&marker)? { Ok(()) } else { self.disk.create(&marker).map(drop) }
    }

    fn remove_by(&self, path: &Path, remove: fn(&D, &Path) -> io::Result<()>) -> io::Result<()> {
        let found = self.segment(path);
        let further = found.and_then(|(spread, name, _)| spread.dir_of(name));
        let (Some((spread, name, start)), Some(dir)) = (found, further) else {
            return remove(&self.disk, path);
        };
        let marker = marker_path(&spread.first, start);
        if segment_of(name).is_some() && self.disk.exists(&marker)? {
            self.disk.remove(&marker)?;
            self.disk.sync_dir(&spread.first)?;
        }
        remove(&self.disk, &dir.join(name))?;
        let mut places = spread.places();
        places.files.remove(name);
        places.unsynced.insert(dir);
        Ok(())
    }
}

impl<D: Disk> Disk for SpreadDisk<D> {
    type File = D::File;
    type Lock = D::Lock;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.disk.create_dir_all(dir)
    }

    fn make_private(&self, dir: &Path, is_stored: &dyn Fn(&str) -> bool) {
        self.disk.make_private(dir, is_stored);
    }

    fn create(&self, path: &Path) -> io::Result<D::File> {
        let Some((spread, name, start)) = self.segment(path) else { return self.disk.create(path) };
        let dir = self.place(spread, start)?;
        let file = self.disk.create(&dir.join(name))?;
        if dir == spread.first {
            return Ok(file);
        }
        if segment_of(name).is_some()
            && let Err(error) = self.mark(spread, &dir, start)
        {
            // Remove the file so that a retry can create it again.
            self.disk.remove(&dir.join(name))?;
            return Err(error);
        }
        spread.places().files.insert(name.to_owned(), dir);
        Ok(file)
    }

    fn open(&self, path: &Path) -> io::Result<D::File> {
        self.disk.open(&self.real(path))
    }

    fn open_to_read(&self, path: &Path) -> io::Result<D::File> {
        self.disk.open_to_read(&self.real(path))
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.disk.exists(&self.real(path))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = self.disk.list(dir)?;
        if let Some(spread) = self.spread.as_ref().filter(|spread| spread.first == dir) {
            names.extend(spread.places().files.keys().cloned());
            names.sort_unstable();
        }
        Ok(names)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.remove_by(path, D::remove)
    }

    fn remove_gradually(&self, path: &Path) -> io::Result<()> {
        self.remove_by(path, D::remove_gradually)
    }

    fn room_for_reuse(&self, path: &Path) -> io::Result<Option<SpareRoom>> {
        // A new segment belongs on the emptiest disk, and a recycled file cannot be renamed across disks.
        if self.spread.is_some() { Ok(None) } else { self.disk.room_for_reuse(path) }
    }

    fn further_directories(&self, dir: &Path) -> Vec<PathBuf> {
        let Some(spread) = self.spread.as_ref().filter(|spread| spread.first == dir) else {
            return Vec::new();
        };
        BTreeSet::from_iter(spread.places().files.values()).into_iter().cloned().collect()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (Some((spread, old, _)), Some((_, new, start))) =
            (self.segment(from), self.segment(to))
        else {
            return self.disk.rename(from, to);
        };
        let Some(dir) = spread.dir_of(old) else { return self.disk.rename(from, to) };
        self.disk.rename(&dir.join(old), &dir.join(new))?;
        {
            let mut places = spread.places();
            places.files.remove(old);
            places.files.insert(new.to_owned(), dir.clone());
        }
        self.mark(spread, &dir, start)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        if let Some(spread) = self.spread.as_ref().filter(|spread| spread.first == dir) {
            // Hold the lock so that no concurrent caller returns before this fsync completes.
            let mut places = spread.places();
            places.unsynced.iter().try_for_each(|further| self.disk.sync_dir(further))?;
            places.unsynced.clear();
        }
        self.disk.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<D::Lock> {
        self.disk.lock(path)
    }

    fn offload<T: Send + 'static>(
        &self,
        lane: Lane,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send + 'static {
        self.disk.offload(lane, work)
    }
}
