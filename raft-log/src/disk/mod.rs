//! The log's disk abstraction: two narrow traits, with a real and a fault-injecting implementation.
//!
//! Every implementation keeps this contract:
//! - Written bytes are visible to `read_at` and to maps at once. They are durable after a sync of the file.
//! - A name that was created, renamed or removed is durable after a sync of its directory.
//! - A file that is mapped is never shrunk.
//! - After a failed sync the caller must stop, because nobody knows what the disk holds.

mod budget;
mod bus_error;
pub mod fault;
mod freeing;
mod handle;
mod modes;
mod pages;
mod real;
mod scarce;
mod view;
mod watched;

use std::future::Future;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use rustix::io::Errno;

pub use bus_error::touch_what_the_kernel_could_not_read;
pub(crate) use bus_error::{LINE_TITLE, NOTE};
pub use freeing::{SpareRoom, bytes_being_freed};
pub use modes::create_private_dir;
pub(crate) use pages::{Pages, page_begin};
pub use real::{RealDisk, RealFile};
pub(crate) use scarce::is_resource_exhausted;
pub use scarce::start_thread;

/// Returns whether the error means unreadable data: a bad sector, or a checksum mismatch in the device or file system.
/// The data is lost, but the range can be overwritten.
pub fn is_unreadable(error: &io::Error) -> bool {
    let code = error.raw_os_error();
    // A medium error is reported as one of the first two codes, depending on the read path.
    let said = [Errno::IO, Errno::NODATA, Errno::ILSEQ, Errno::BADMSG, Errno::UCLEAN];
    code.is_some_and(|code| said.iter().any(|said| said.raw_os_error() == code))
}

/// Like [`DiskFile::read_at`], but returns false if the data is unreadable.
pub(crate) fn read_or_lost<F: DiskFile>(
    file: &F,
    bytes: &mut [u8],
    offset: u64,
) -> io::Result<bool> {
    was_readable(file.read_at(bytes, offset))
}

/// Maps a successful read to true and an unreadable-data error to false.
pub(crate) fn was_readable(read: io::Result<()>) -> io::Result<bool> {
    match read {
        Err(error) if is_unreadable(&error) => Ok(false),
        read => read.map(|()| true),
    }
}

/// Page size and alignment of direct I/O.
pub const PAGE_BYTES: u64 = 4096;

/// Selects which of the log's two background threads runs a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// Group commit fsyncs, which acknowledgements wait for.
    Sync,
    /// Preallocation ahead of the tail, and other background work.
    Prepare,
}

/// A file system. Cheap to clone; clones share the background threads.
pub trait Disk: Clone + Send + Sync + 'static {
    /// An open file.
    type File: DiskFile;
    /// An exclusive directory lock, released on drop.
    type Lock: Send + Sync + 'static;

    /// Creates a directory and its parents; succeeds when it exists. Like a new file, it gives "others" no rights.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// Removes the rights of "others" from the entries of `dir` whose names `is_stored` accepts. `dir` itself changes
    /// only if it holds nothing else, and is no mount point, home directory or the like. A failure is only logged.
    fn make_private(&self, _dir: &Path, _is_stored: &dyn Fn(&str) -> bool) {}
    /// Creates a file for reading and writing; fails when the name exists.
    fn create(&self, path: &Path) -> io::Result<Self::File>;
    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<Self::File>;
    /// Opens an existing file that is only read, so that it may be on a read-only medium.
    fn open_to_read(&self, path: &Path) -> io::Result<Self::File> {
        self.open(path)
    }
    /// Whether the name exists.
    fn exists(&self, path: &Path) -> io::Result<bool>;
    /// The names of the files in a directory, sorted.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;
    /// Unlinks a file. Open handles and maps stay readable.
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Like [`Disk::remove`], for a large file whose space is not urgently needed. The disk may free it incrementally,
    /// so that fsyncs of other files do not stall.
    fn remove_gradually(&self, path: &Path) -> io::Result<()> {
        self.remove(path)
    }
    /// Returns a guard if an obsolete file may be recycled (renamed and overwritten) instead of removed. The file's
    /// space counts as free while the guard lives.
    fn room_for_reuse(&self, _path: &Path) -> io::Result<Option<SpareRoom>> {
        Ok(None)
    }

    /// The other directories whose files appear in `dir`.
    fn further_directories(&self, _dir: &Path) -> Vec<PathBuf> {
        Vec::new()
    }

    /// Renames within a directory, replacing `to` when it exists.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Makes a directory's entries durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Takes the lock file at `path`; [`io::ErrorKind::WouldBlock`] when another owner has it.
    fn lock(&self, path: &Path) -> io::Result<Self::Lock>;
    /// Runs blocking work in the background, in submission order within each lane. An error means that the work has not
    /// run and never will.
    fn offload<T: Send + 'static>(
        &self,
        lane: Lane,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = io::Result<T>> + Send + 'static;
}

/// An open file, shared by one writer and many readers.
pub trait DiskFile: Send + Sync + 'static {
    /// A read-only view.
    type Map: DiskMap;

    /// Length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Whether the file has no bytes.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Extends the file with a hole that reads as zeros.
    fn set_len(&self, bytes: u64) -> io::Result<()>;
    /// Fills `buffer` from `offset` on; fails when the file ends before.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    /// Reads whole pages from the medium, bypassing the page cache if possible. The offset, length and address of
    /// `pages` must be multiples of [`PAGE_BYTES`].
    fn read_pages(&self, pages: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_at(pages, offset)
    }
    /// Writes all of `bytes`.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Writes whole pages that will not be read soon, bypassing the page cache if possible. The offset, length and
    /// address of `pages` must be multiples of [`PAGE_BYTES`]. If `durable`, these pages and all earlier direct writes
    /// are durable on return.
    fn write_pages(&self, pages: &[u8], offset: u64, durable: bool) -> io::Result<()>;
    /// Zero-fills a large range that will not be read soon, possibly bypassing the page cache. The range must have no
    /// concurrent writer.
    fn write_zeros(&self, range: Range<u64>) -> io::Result<()>;
    /// Allocates disk space for a range that holds only zeros. The range must have no concurrent writer.
    fn allocate(&self, range: Range<u64>) -> io::Result<()> {
        self.write_zeros(range)
    }
    /// A read-only view of the first `bytes` bytes; later writes show through.
    fn map(&self, bytes: u64) -> io::Result<Self::Map>;
    /// Makes everything written so far durable, blocking the caller.
    fn sync_now(&self) -> io::Result<()>;
    /// The first offset at or after `from` that may hold anything but zeros; none when the rest is a hole.
    fn next_data(&self, from: u64) -> io::Result<Option<u64>>;
}

/// A shared read-only view of a file.
pub trait DiskMap: Send + Sync + 'static {
    /// Returns a slice that stays readable after the file is closed and removed. The range must not be written while
    /// the slice lives.
    fn slice(&self, range: Range<u64>) -> Bytes;
    /// Calls `look` with the bytes of a range. Same precondition as [`DiskMap::slice`].
    fn with<R>(&self, range: Range<u64>, look: impl FnOnce(&[u8]) -> R) -> R;
    /// Fallible version of [`DiskMap::slice`].
    ///
    /// # Errors
    /// When the file cannot be read.
    fn try_slice(&self, range: Range<u64>) -> io::Result<Bytes> {
        Ok(self.slice(range))
    }
    /// Fallible version of [`DiskMap::with`].
    ///
    /// # Errors
    /// When the file cannot be read.
    fn try_with<R>(&self, range: Range<u64>, look: impl FnOnce(&[u8]) -> R) -> io::Result<R> {
        Ok(self.with(range, look))
    }
    /// The range will be read soon: an implementation may begin to fetch it.
    fn will_need(&self, range: Range<u64>);
    /// Whether slices of this view are still alive somewhere.
    fn has_slices(&self) -> bool;
}
