//! The real disk: direct I/O writes, fsyncs on a dedicated thread, and read-only memory maps.
//!
//! Log writes bypass the page cache. Allocating, copying, tracking and writing back a cached page costs more than the
//! write itself, and after a failed write-back the cache would mark the page clean. Maps stay coherent: a direct write
//! evicts the page from the cache, and no range is read before its write has returned.
//!
//! Invariants:
//! - Bytes reach a file only through write calls, so errors come back as [`io::Error`].
//! - Maps are for reading. Storing through a map dirties whole folios and reports errors as a signal.
//! - A page that cannot be read under a map ends the process (see `bus_error`).
//!
//! Each [`RealDisk::new`] owns two background threads. Give every log its own disk, so that one log's preallocation
//! never delays another's fsync.

use std::fs::{File, OpenOptions, TryLockError};
use std::future::Future;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt as _};
use std::path::Path;
use std::sync::{Arc, OnceLock, mpsc};

use futures_channel::oneshot;
use rustix::fs::{FallocateFlags, SeekFrom, fallocate};
use rustix::io::{Errno, ReadWriteFlags, retry_on_intr};

use super::handle::{self, Handle, OpenFile, open_with_retry};
use super::scarce::start_thread;
use super::view::RealMap;
use super::{Disk, DiskFile, Lane, PAGE_BYTES, SpareRoom, is_unreadable, modes};

type Work = Box<dyn FnOnce() + Send>;

/// A disk backed by the OS file system.
#[derive(Clone, Default)]
pub struct RealDisk {
    helpers: Arc<Helpers>,
}

#[derive(Default)]
struct Helpers {
    sync: OnceLock<mpsc::Sender<Work>>,
    prepare: OnceLock<mpsc::Sender<Work>>,
}

impl Helpers {
    /// Queues a job. The channel is unbounded, but a log has at most a few group syncs and one preallocation
    /// outstanding.
    fn submit(&self, lane: Lane, work: Work) {
        let (cell, name) = match lane {
            Lane::Sync => (&self.sync, "log-sync"),
            Lane::Prepare => (&self.prepare, "log-prepare"),
        };
        let queue = cell.get_or_init(|| {
            let (sender, receiver) = mpsc::channel::<Work>();
            let run = move || {
                while let Ok(work) = receiver.recv() {
                    work();
                }
            };
            // If the thread cannot start, the receiver is dropped and every submitted job fails without running.
            if let Err(error) = start_thread(name, run) {
                tracing::error!(%error, thread = name, "cannot start a thread of the log");
            }
            sender
        });
        // A failed send drops the job and its result sender, so the future returns an error.
        let _ = queue.send(work);
    }

    fn run<T: Send + 'static>(
        &self,
        lane: Lane,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send + 'static {
        let (done, result) = oneshot::channel();
        self.submit(
            lane,
            Box::new(move || {
                // The caller may have dropped the receiver.
                let _ = done.send(work());
            }),
        );
        async move { result.await.map_err(|_| io::Error::other("the disk's helper thread is gone")) }
    }
}

impl RealDisk {
    /// A disk with helper threads of its own, started when first needed.
    pub fn new() -> Self {
        Self::default()
    }
}

/// Holds a lock file until dropped.
pub struct RealLock {
    _file: File,
}

impl Disk for RealDisk {
    type File = RealFile;
    type Lock = RealLock;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        modes::create_dir_all(dir)
    }

    fn make_private(&self, dir: &Path, is_stored: &dyn Fn(&str) -> bool) {
        modes::make_private(dir, is_stored);
    }

    fn create(&self, path: &Path) -> io::Result<RealFile> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true).mode(modes::FILE);
        Ok(RealFile { handle: Handle::open(path, &options)? })
    }

    fn open(&self, path: &Path) -> io::Result<RealFile> {
        let handle = Handle::open(path, OpenOptions::new().read(true).write(true))?;
        Ok(RealFile { handle })
    }

    fn open_to_read(&self, path: &Path) -> io::Result<RealFile> {
        Ok(RealFile { handle: Handle::open(path, OpenOptions::new().read(true))? })
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in open_with_retry(|| std::fs::read_dir(dir))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        handle::remove(path)
    }

    fn remove_gradually(&self, path: &Path) -> io::Result<()> {
        handle::remove_gradually(path)
    }

    fn room_for_reuse(&self, path: &Path) -> io::Result<Option<SpareRoom>> {
        SpareRoom::of(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        handle::rename(from, to)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        open_with_retry(|| OpenOptions::new().read(true).open(dir))?.sync_all()
    }

    fn lock(&self, path: &Path) -> io::Result<RealLock> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false).mode(modes::FILE);
        let file = open_with_retry(|| options.open(path))?;
        match file.try_lock() {
            Ok(()) => Ok(RealLock { _file: file }),
            Err(TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn offload<T: Send + 'static>(
        &self,
        lane: Lane,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send + 'static {
        self.helpers.run(lane, work)
    }
}

/// An OS file, opened on demand.
pub struct RealFile {
    handle: Arc<Handle>,
}

const ZEROS_BYTES: usize = 256 * 1024;

/// A zero buffer aligned for direct I/O.
#[repr(align(4096))]
struct Zeros([u8; ZEROS_BYTES]);
static ZEROS: Zeros = Zeros([0; ZEROS_BYTES]);

fn write_directly(
    file: &File,
    mut pages: &[u8],
    mut offset: u64,
    durable: bool,
) -> Result<(), Errno> {
    // `DSYNC` needs one call instead of a write and an fsync, and avoids a full cache flush on disks that support it.
    let flags = if durable { ReadWriteFlags::DSYNC } else { ReadWriteFlags::empty() };
    while !pages.is_empty() {
        match rustix::io::pwritev2(file, &[IoSlice::new(pages)], offset, flags) {
            Ok(0) => return Err(Errno::IO),
            Ok(written) => {
                pages = &pages[written..];
                offset += written as u64;
            }
            Err(Errno::INTR) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

impl DiskFile for RealFile {
    type Map = RealMap;

    fn len(&self) -> io::Result<u64> {
        Ok(self.handle.get()?.file.metadata()?.len())
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.handle.write(|opened| opened.file.set_len(bytes))
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let opened = self.handle.get()?;
        open_with_retry(|| opened.file.read_exact_at(buffer, offset))
    }

    fn read_pages(&self, pages: &mut [u8], offset: u64) -> io::Result<()> {
        let opened = self.handle.get()?;
        match opened.direct(&self.handle).map(|direct| direct.read_exact_at(pages, offset)) {
            Some(Ok(())) => Ok(()),
            // No buffered fallback: the page cache might hide that the medium has lost the data.
            Some(Err(error)) if is_unreadable(&error) => Err(error),
            // A file system may accept `O_DIRECT` on open but reject direct reads.
            Some(Err(_)) | None => opened.file.read_exact_at(pages, offset),
        }
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.handle.write(|opened| open_with_retry(|| opened.file.write_all_at(bytes, offset)))
    }

    fn write_pages(&self, pages: &[u8], offset: u64, durable: bool) -> io::Result<()> {
        let write = |opened: &OpenFile| {
            if let Some(direct) = opened.direct(&self.handle) {
                match open_with_retry(|| Ok(write_directly(direct, pages, offset, durable)?)) {
                    // A file system may accept `O_DIRECT` on open but reject direct writes.
                    Err(error) if is_unsupported(&error) => {}
                    written => return written,
                }
            }
            opened.file.write_all_at(pages, offset)?;
            if durable { opened.file.sync_data() } else { Ok(()) }
        };
        if durable { write(&*self.handle.get()?) } else { self.handle.write(write) }
    }

    fn write_zeros(&self, range: Range<u64>) -> io::Result<()> {
        self.handle.write(|opened| write_zeros(&self.handle, opened, range))
    }

    fn allocate(&self, range: Range<u64>) -> io::Result<()> {
        let allocate = |opened: &OpenFile| {
            let bytes = range.end - range.start;
            let allocated = retry_on_intr(|| {
                fallocate(&opened.file, FallocateFlags::empty(), range.start, bytes)
            });
            Ok(allocated?)
        };
        match self.handle.write(allocate) {
            // The file system does not support `fallocate`.
            Err(error) if is_unsupported(&error) => self.write_zeros(range),
            allocated => allocated,
        }
    }

    fn map(&self, bytes: u64) -> io::Result<RealMap> {
        RealMap::of(self.handle.clone(), bytes)
    }

    fn sync_now(&self) -> io::Result<()> {
        self.handle.sync()
    }

    fn next_data(&self, from: u64) -> io::Result<Option<u64>> {
        match rustix::fs::seek(&self.handle.get()?.file, SeekFrom::Data(from)) {
            Ok(offset) => Ok(Some(offset)),
            Err(rustix::io::Errno::NXIO) => Ok(None),
            // The file system cannot report holes, so treat everything as data.
            Err(rustix::io::Errno::INVAL | rustix::io::Errno::OPNOTSUPP) => Ok(Some(from)),
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns whether the error means that the file system or the kernel does not support the operation.
/// Linux before 4.6 has no `pwritev2`.
fn is_unsupported(error: &io::Error) -> bool {
    let code = error.raw_os_error();
    [Errno::INVAL, Errno::OPNOTSUPP, Errno::NOSYS]
        .iter()
        .any(|refusal| Some(refusal.raw_os_error()) == code)
}

fn write_zeros(handle: &Handle, opened: &OpenFile, range: Range<u64>) -> io::Result<()> {
    let aligned = range.start.next_multiple_of(PAGE_BYTES).min(range.end);
    let mut at = range.start;
    while at < range.end {
        let stop = if at < aligned { aligned } else { range.end };
        let step = (stop - at).min(ZEROS_BYTES as u64);
        let zeros = &ZEROS.0[..step as usize];
        let whole = at >= aligned && step.is_multiple_of(PAGE_BYTES);
        // A file system may accept `O_DIRECT` on open but reject direct writes.
        let done =
            whole && opened.direct(handle).is_some_and(|file| file.write_all_at(zeros, at).is_ok());
        if !done {
            opened.file.write_all_at(zeros, at)?;
        }
        at += step;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_system_call_is_not_a_disk_failure() {
        assert!(is_unsupported(&Errno::NOSYS.into()));
        assert!(!is_unsupported(&Errno::IO.into()));
    }
}
