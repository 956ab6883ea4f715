//! A TLS configuration that is reloaded when its files change.
//!
//! If the changed files are unusable, the previous configuration stays active and the reason is logged. New handshakes
//! use the current configuration; existing connections are unaffected.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

use super::certificate::TlsError;

/// How often new connections look for changed files.
const POLL_PERIOD: Duration = Duration::from_secs(1);

type Make<T> = Box<dyn Fn() -> Result<T, TlsError> + Send + Sync>;

pub(super) struct Reloadable<T> {
    files: Vec<PathBuf>,
    make: Make<T>,
    state: Mutex<State<T>>,
}

struct State<T> {
    current: Arc<T>,
    seen: Vec<Option<FileVersion>>,
    looked: Instant,
}

/// File metadata used to detect changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct FileVersion {
    modified: Option<SystemTime>,
    bytes: u64,
    /// Needed because orchestrators swap a symlink, and the new file may have the same modification time.
    inode: u64,
}

impl<T: Send + Sync + 'static> Reloadable<T> {
    /// Loads the initial configuration. Only errors of this first load are returned; reload errors are logged.
    pub fn new(
        files: Vec<PathBuf>,
        make: impl Fn() -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Arc<Self>, TlsError> {
        // Read the metadata first, so that the next poll detects a file that changes during loading.
        let seen = seen(&files);
        let current = Arc::new(make()?);
        let state = Mutex::new(State { current, seen, looked: Instant::now() });
        Ok(Arc::new(Reloadable { files, make: Box::new(make), state }))
    }

    /// The configuration for a new connection.
    pub async fn current(self: &Arc<Self>) -> Arc<T> {
        {
            let mut state = self.state.lock();
            if self.files.is_empty() || state.looked.elapsed() < POLL_PERIOD {
                return Arc::clone(&state.current);
            }
            state.looked = Instant::now();
        }
        let renewed = Arc::clone(self);
        // Fails only on a panic, which aborts the process, or on runtime shutdown.
        let _ = tokio::task::spawn_blocking(move || renewed.poll()).await;
        Arc::clone(&self.state.lock().current)
    }

    fn poll(&self) {
        let seen = seen(&self.files);
        if self.state.lock().seen == seen {
            return;
        }
        let files: Vec<_> = self.files.iter().map(|file| file.display().to_string()).collect();
        let files = files.join(", ");
        let made = (self.make)();
        let mut state = self.state.lock();
        state.seen = seen;
        match made {
            Ok(made) => {
                state.current = Arc::new(made);
                tracing::info!(files, "changed TLS files are in use for new connections");
            }
            Err(error) => {
                let reason = error.to_string();
                tracing::warn!(
                    files,
                    reason,
                    "changed TLS files cannot be used; the last ones stay"
                );
            }
        }
    }
}

fn seen(files: &[PathBuf]) -> Vec<Option<FileVersion>> {
    let poll = |file| {
        let data = fs::metadata(file).ok()?;
        Some(FileVersion { modified: data.modified().ok(), bytes: data.len(), inode: data.ino() })
    };
    files.iter().map(poll).collect()
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "an operator's files")]
mod tests {
    use super::*;
    use crate::tls::CertificateError;

    #[tokio::test]
    async fn the_tls_file_reloader_keeps_the_loaded_value_if_the_new_file_is_invalid() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("number");
        fs::write(&file, "1").unwrap();
        let read = file.clone();
        let renewed = Reloadable::new(vec![file.clone()], move || {
            let text = fs::read_to_string(&read).unwrap();
            let bad = |reason: std::num::ParseIntError| CertificateError::File {
                file: read.display().to_string(),
                reason: reason.to_string(),
            };
            Ok(text.parse::<u32>().map_err(bad)?)
        });
        let renewed = renewed.unwrap();
        assert_eq!(*renewed.current().await, 1);
        for (text, expected) in [("twenty", 1), ("300", 300)] {
            fs::write(&file, text).unwrap();
            renewed.poll();
            assert_eq!(*renewed.current().await, expected);
        }
    }
}
