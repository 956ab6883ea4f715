//! A file descriptor cache: files are opened on demand and closed when other files need the descriptors.
//!
//! A log has one file per segment and one per index, thousands in total, while a process may be limited to about a
//! thousand descriptors. So idle files may be closed, and are reopened on their next use.
//!
//! Invariants:
//! - A handle always refers to the same file, whatever happens to its path. Before the path is unlinked or replaced,
//!   the handle pins its file open. Reopening fails if the path refers to a different file.
//! - A file with unsynced writes stays open, so that the next fsync reports a failed write-back. If too many files are
//!   open, such a file is synced before it is closed, and any error is returned by the next sync.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};

use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

use super::budget::{Borrower, Budget, Slot};
use super::freeing::close_gradually;
use super::scarce::retry_on_exhaustion;

static OPEN: Budget<Handle> = Budget::new();

/// Returns the maximum number of files kept open. Each may use two descriptors. Most descriptors are left for other
/// uses, mainly client connections.
fn open_files_max() -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(limit / 24).unwrap_or(usize::MAX).clamp(8, 256)
}

/// Retries `attempt` while the process is out of OS resources, closing idle files to free descriptors.
pub(super) fn open_with_retry<T>(attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    retry_on_exhaustion(attempt, || OPEN.evict_below(OPEN.taken()))
}

/// A reference to an OS file, which is reopened on demand.
pub(super) struct Handle {
    number: u64,
    place: Mutex<HandleState>,
    was_used: AtomicBool,
    /// Incremented before and after each write that needs a later fsync.
    writes: AtomicU64,
    /// What `writes` was when the last successful sync began.
    synced: AtomicU64,
}

struct HandleState {
    path: PathBuf,
    /// Device and inode number, unique while the file exists.
    identity: (u64, u64),
    open: Option<Arc<OpenFile>>,
    /// Whether the path has been unlinked or now refers to another file.
    is_nameless: bool,
    /// Whether the file is freed incrementally when its last handle is dropped.
    is_freed_gradually: bool,
    /// An fsync error that has not been reported to a caller yet.
    unheard: Option<io::Error>,
}

/// An open file.
pub(super) struct OpenFile {
    pub(super) file: File,
    /// The same file, lazily opened for direct I/O. `None` if the file system does not support that.
    direct: OnceLock<Option<File>>,
    _slot: Slot<Handle>,
}

impl OpenFile {
    /// Returns the direct I/O descriptor. Buffered zero-filling would cost a copy, evict pages that consumers read, and
    /// delay every fsync of the tail.
    pub(super) fn direct(&self, handle: &Handle) -> Option<&File> {
        self.direct.get_or_init(|| open_direct(&self.file, &handle.path())).as_ref()
    }
}

/// Reopens the file for direct I/O through its descriptor, because the path may refer to another file by now. Without
/// `/proc`, falls back to the path if it still refers to this file.
fn open_direct(file: &File, path: &Path) -> Option<File> {
    let direct = i32::try_from(OFlags::DIRECT.bits()).ok()?;
    let by_descriptor = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
    let mut options = OpenOptions::new();
    options.read(true).write(true).custom_flags(direct);
    let open = |path: &Path| open_with_retry(|| options.open(path));
    let opened = open(&by_descriptor).or_else(|_| open(path)).ok()?;
    (identity(file).ok()? == identity(&opened).ok()?).then_some(opened)
}

fn identity(file: &File) -> io::Result<(u64, u64)> {
    let metadata = file.metadata()?;
    Ok((metadata.dev(), metadata.ino()))
}

impl Handle {
    /// Opens or creates a file with these options.
    pub(super) fn open(path: &Path, options: &OpenOptions) -> io::Result<Arc<Handle>> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        // Eviction is best effort: the file is opened even when over budget.
        OPEN.evict_below(open_files_max());
        let file = open_with_retry(|| options.open(path))?;
        let identity = identity(&file)?;
        let handle = Arc::new_cyclic(|handle: &Weak<Handle>| Handle {
            number: NEXT.fetch_add(1, Ordering::Relaxed),
            place: Mutex::new(HandleState {
                path: path.to_owned(),
                identity,
                open: Some(Arc::new(OpenFile::around(file, handle.clone()))),
                is_nameless: false,
                is_freed_gradually: false,
                unheard: None,
            }),
            was_used: AtomicBool::new(true),
            writes: AtomicU64::new(0),
            synced: AtomicU64::new(0),
        });
        names().insert((hash(path), handle.number), Arc::downgrade(&handle));
        // A concurrent removal did not see this handle, and may truncate the file.
        if !path.try_exists()? {
            return Err(Errno::NOENT.into());
        }
        Ok(handle)
    }

    fn place(&self) -> MutexGuard<'_, HandleState> {
        self.place.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the file's current path.
    pub(super) fn path(&self) -> PathBuf {
        self.place().path.clone()
    }

    /// The open file.
    pub(super) fn get(self: &Arc<Handle>) -> io::Result<Arc<OpenFile>> {
        self.opened(&mut self.place())
    }

    fn opened(self: &Arc<Handle>, place: &mut HandleState) -> io::Result<Arc<OpenFile>> {
        if !self.was_used.load(Ordering::Relaxed) {
            self.was_used.store(true, Ordering::Relaxed);
        }
        if let Some(opened) = &place.open {
            return Ok(opened.clone());
        }
        OPEN.evict_below(open_files_max());
        let mut options = OpenOptions::new();
        let file = open_with_retry(|| options.read(true).write(true).open(&place.path))?;
        if identity(&file)? != place.identity {
            let reason = format!("{} was replaced by a different file", place.path.display());
            return Err(io::Error::new(io::ErrorKind::NotFound, reason));
        }
        let opened = Arc::new(OpenFile::around(file, Arc::downgrade(self)));
        place.open = Some(opened.clone());
        Ok(opened)
    }

    /// Runs a write operation and marks the file as needing an fsync.
    pub(super) fn write<T>(
        self: &Arc<Handle>,
        write: impl FnOnce(&OpenFile) -> io::Result<T>,
    ) -> io::Result<T> {
        let opened = self.get()?;
        self.writes.fetch_add(1, Ordering::AcqRel);
        let written = write(&opened);
        self.writes.fetch_add(1, Ordering::AcqRel);
        written
    }

    /// Fsyncs the file.
    pub(super) fn sync(self: &Arc<Handle>) -> io::Result<()> {
        let opened = {
            let mut place = self.place();
            if let Some(error) = place.unheard.take() {
                return Err(error);
            }
            self.opened(&mut place)?
        };
        self.sync_opened(&opened)
    }

    fn sync_opened(&self, opened: &OpenFile) -> io::Result<()> {
        let writes = self.writes.load(Ordering::Acquire);
        opened.file.sync_data()?;
        self.synced.fetch_max(writes, Ordering::AcqRel);
        Ok(())
    }

    fn is_synced(&self) -> bool {
        self.synced.load(Ordering::Acquire) == self.writes.load(Ordering::Acquire)
    }

    /// Pins the file open. Call before its path is unlinked or replaced.
    fn pin_before_unlink(self: &Arc<Handle>) {
        let mut place = self.place();
        // A discarded log may have more files than the descriptor budget allows. Files being read are already open.
        if place.open.is_some() || OPEN.taken() < open_files_max() {
            // Ignore errors: a file that is already gone cannot be read anyway.
            let _ = self.opened(&mut place);
        }
        place.is_nameless = true;
    }
}

impl OpenFile {
    fn around(file: File, handle: Weak<Handle>) -> OpenFile {
        OpenFile { file, direct: OnceLock::new(), _slot: OPEN.take_slot(handle) }
    }
}

impl Borrower for Handle {
    fn evict_if_idle(&self, pressed: bool) {
        // If the lock is held, the file is in use.
        let Ok(mut place) = self.place.try_lock() else { return };
        let is_idle = place.open.as_ref().is_some_and(|opened| Arc::strong_count(opened) == 1);
        if !is_idle || place.is_nameless || self.was_used.swap(false, Ordering::Relaxed) {
            return;
        }
        if !self.is_synced() {
            if !pressed {
                return;
            }
            if let Some(Err(error)) = place.open.as_ref().map(|opened| self.sync_opened(opened)) {
                place.unheard = Some(error);
                return;
            }
        }
        place.open = None;
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        let mut place = self.place();
        let hash = hash(&place.path);
        let is_last = {
            let mut names = names();
            names.remove(&(hash, self.number));
            names.range((hash, 0)..=(hash, u64::MAX)).next().is_none()
        };
        if is_last
            && place.is_freed_gradually
            && let Some(opened) = place.open.take().and_then(Arc::into_inner)
        {
            close_gradually(opened.file, open_files_max());
        }
    }
}

type Names = BTreeMap<(u64, u64), Weak<Handle>>;

/// All handles, by their path's hash and their number.
fn names() -> MutexGuard<'static, Names> {
    static NAMES: Mutex<Names> = Mutex::new(BTreeMap::new());
    NAMES.lock().unwrap_or_else(PoisonError::into_inner)
}

fn hash(path: &Path) -> u64 {
    let mut hasher = DefaultHasher::new();
    path.hash(&mut hasher);
    hasher.finish()
}

fn handles_of(path: &Path) -> Vec<Arc<Handle>> {
    let hash = hash(path);
    let mut handles: Vec<_> = names()
        .range((hash, 0)..=(hash, u64::MAX))
        .filter_map(|(_, handle)| handle.upgrade())
        .collect();
    handles.retain(|handle| {
        let place = handle.place();
        place.path == path && !place.is_nameless
    });
    handles
}

/// Unlinks a file. Its handles remain usable.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    handles_of(path).iter().for_each(Handle::pin_before_unlink);
    std::fs::remove_file(path)
}

/// Unlinks a file. Its blocks are freed incrementally once its last handle is dropped.
pub(super) fn remove_gradually(path: &Path) -> io::Result<()> {
    // The file may have no handle. A file that cannot be opened is freed at once.
    let _handle = Handle::open(path, OpenOptions::new().read(true).write(true));
    for handle in handles_of(path) {
        handle.place().is_freed_gradually = true;
    }
    remove(path)
}

/// Renames a file, replacing any file at `to`.
pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    handles_of(to).iter().for_each(Handle::pin_before_unlink);
    let moved = handles_of(from);
    // Lock the handles so that none reopens the file by its old path.
    let mut places: Vec<_> = moved.iter().map(|handle| (handle.number, handle.place())).collect();
    std::fs::rename(from, to)?;
    for (number, place) in &mut places {
        place.path = to.to_owned();
        let mut names = names();
        if let Some(handle) = names.remove(&(hash(from), *number)) {
            names.insert((hash(to), *number), handle);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    fn create(path: &Path, content: &[u8]) -> Arc<Handle> {
        let mut options = OpenOptions::new();
        let handle = Handle::open(path, options.read(true).write(true).create_new(true)).unwrap();
        handle.write(|opened| opened.file.write_all_at(content, 0)).unwrap();
        handle
    }

    /// Runs two eviction sweeps on the handle, and returns whether its file was closed.
    fn gives_way(handle: &Handle) -> bool {
        handle.evict_if_idle(false);
        handle.evict_if_idle(false);
        handle.place().open.is_none()
    }

    fn content(handle: &Arc<Handle>) -> io::Result<[u8; 3]> {
        let mut bytes = [0; 3];
        handle.get()?.file.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }

    #[test]
    fn a_file_handle_is_not_evicted_while_unsynced_or_in_use() {
        let dir = tempfile::tempdir().unwrap();
        let handle = create(&dir.path().join("file"), b"one");
        assert!(!gives_way(&handle));
        handle.sync().unwrap();
        let used = handle.get().unwrap();
        assert!(!gives_way(&handle));
        drop(used);
        assert!(gives_way(&handle));
        assert_eq!(content(&handle).unwrap(), *b"one");
        // Far over budget, the file is synced so that it can be closed.
        handle.write(|opened| opened.file.write_all_at(b"two", 0)).unwrap();
        handle.evict_if_idle(true);
        handle.evict_if_idle(true);
        assert!(handle.place().open.is_none() && handle.is_synced());
        assert_eq!(content(&handle).unwrap(), *b"two");
    }

    #[test]
    fn an_evicted_handle_reads_the_same_file_after_a_rename_or_unlink() {
        let dir = tempfile::tempdir().unwrap();
        let [first, second] = ["first", "second"].map(|name| dir.path().join(name));
        let [one, two] = [(&first, b"one"), (&second, b"two")].map(|(path, content)| {
            let handle = create(path, content);
            handle.sync().unwrap();
            assert!(gives_way(&handle));
            handle
        });
        rename(&first, &second).unwrap();
        assert!(gives_way(&one) && !gives_way(&two));
        assert_eq!((content(&one).unwrap(), content(&two).unwrap()), (*b"one", *b"two"));
        assert!(gives_way(&one));
        remove(&second).unwrap();
        assert!(!gives_way(&one));
        assert_eq!(content(&one).unwrap(), *b"one");
        assert!(!second.exists());
    }

    #[test]
    fn reopening_an_evicted_handle_fails_if_the_file_was_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let [path, other] = ["file", "other"].map(|name| dir.path().join(name));
        let handle = create(&path, b"one");
        handle.sync().unwrap();
        assert!(gives_way(&handle));
        drop(create(&other, b"two"));
        std::fs::rename(&other, &path).unwrap();
        assert_eq!(content(&handle).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
