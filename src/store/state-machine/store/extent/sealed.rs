//! The index file of a closed extent. Its metadata is always in memory, its content only while in use.
//!
//! A log of a tebibyte has thousands of extents, and a process may have only a limited number of open files and maps.
//!
//! A reopened file is verified again, because it may have been corrupted on disk meanwhile.

use std::sync::Arc;

use parking_lot::Mutex;

use super::file::ExtentFile;
use super::open::EntryMark;

/// An extent's file, open or not.
pub(super) struct SealedFile {
    last_entry: EntryMark,
    store_times_ms: Option<(i64, i64)>,
    content: Mutex<Option<Arc<ExtentFile>>>,
}

impl SealedFile {
    /// Creates a handle from the file's metadata. The content is not kept open.
    pub(super) fn of(content: &ExtentFile) -> SealedFile {
        SealedFile {
            last_entry: content.last_entry(),
            store_times_ms: content.store_times_ms(),
            content: Mutex::new(None),
        }
    }

    /// Returns the last entry that begins in the extent.
    pub(super) fn last_entry(&self) -> EntryMark {
        self.last_entry
    }

    /// Returns the store timestamps of the first and last record; `None` when there is no record.
    pub(super) fn store_times_ms(&self) -> Option<(i64, i64)> {
        self.store_times_ms
    }

    /// Forces the checksums to be verified again, after a reader found an inconsistency or a long time has passed.
    pub(super) fn doubt(&self) {
        if let Some(file) = &*self.content.lock() {
            file.doubt();
        }
    }

    /// Returns the content, and whether the file had to be opened.
    pub(super) fn content<E>(
        &self,
        open: impl FnOnce() -> Result<ExtentFile, E>,
    ) -> Result<(Arc<ExtentFile>, bool), E> {
        let mut content = self.content.lock();
        if let Some(file) = &*content {
            return Ok((Arc::clone(file), false));
        }
        let file = Arc::new(open()?);
        *content = Some(Arc::clone(&file));
        Ok((file, true))
    }

    /// Closes the file. A reader keeps the content until it has finished.
    pub(super) fn close(&self) {
        self.content.lock().take();
    }
}
