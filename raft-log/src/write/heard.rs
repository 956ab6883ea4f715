//! Reads and replaces an open log's file of peer claims (each peer's reported term and last index).

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::disk::{Disk, Lane};
use crate::error::LogError;
use crate::files;
use crate::files::heard::{HeardOf, encode, heard_claims};
use crate::memory::Shared;
use crate::write::persist::SyncTicket;

/// The file that records each peer's reported term and last index.
pub struct HeardFile<D: Disk> {
    shared: Arc<Shared<D>>,
}

impl<D: Disk> HeardFile<D> {
    pub(crate) fn new(shared: Arc<Shared<D>>) -> Self {
        HeardFile { shared }
    }

    /// Returns the file's contents, or an empty map if it is missing or unreadable.
    pub fn load(&self) -> HeardOf {
        let path = self.shared.dir.join(files::HEARD);
        let read = || -> Result<Option<HeardOf>, LogError> {
            if !files::exists(&self.shared.disk, &path)? {
                return Ok(Some(HeardOf::new()));
            }
            Ok(heard_claims(&files::read_all(&self.shared.disk, &path)?))
        };
        match read() {
            Ok(Some(all)) => all,
            Ok(None) => {
                tracing::warn!(
                    file = %path.display(),
                    "the file is damaged: discarding the recorded log progress of peers"
                );
                HeardOf::new()
            }
            Err(error) => {
                tracing::warn!(
                    %error,
                    "a file cannot be read: discarding the recorded log progress of peers"
                );
                HeardOf::new()
            }
        }
    }

    /// Replaces the file in the background. It is durable when the future succeeds, except that a full disk leaves the
    /// old file in place.
    pub fn store(&self, all: &HeardOf) -> SyncTicket {
        let (shared, text) = (self.shared.clone(), encode(all));
        let done = self.shared.disk.offload(Lane::Prepare, move || {
            let _background = shared.background();
            // Check under the lock that closing takes: after close, another log instance may own the files.
            if shared.closed.load(Ordering::Acquire) {
                return Err(LogError::Closed);
            }
            shared.check_writable()?;
            match write(&shared.disk, &shared.dir, &text) {
                Err(LogError::NoSpace { .. }) => Ok(()),
                written => shared.latch(written),
            }
        });
        SyncTicket::of(async move { done.await.unwrap_or(Err(LogError::Closed)) })
    }
}

fn write<D: Disk>(disk: &D, dir: &Path, text: &str) -> Result<(), LogError> {
    files::replace_with(disk, dir, &dir.join(files::HEARD), &[text.as_bytes()]).map(drop)
}
