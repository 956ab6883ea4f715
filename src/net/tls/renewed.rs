//! A configuration that is made from files, and made again when they change.
//!
//! Invariant: if the changed files cannot be used, the last configuration stays, and the log says why. New handshakes
//! use what is current, and existing connections go on.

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

pub(super) struct Renewed<T> {
    files: Vec<PathBuf>,
    make: Make<T>,
    state: Mutex<State<T>>,
}

struct State<T> {
    current: Arc<T>,
    seen: Vec<Option<Seen>>,
    looked: Instant,
}

/// What tells one version of a file from the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Seen {
    modified: Option<SystemTime>,
    bytes: u64,
    /// Orchestrators replace a link, and the new file may be as old as the last one.
    inode: u64,
}

impl<T: Send + Sync + 'static> Renewed<T> {
    /// Makes the first configuration. Only its errors reach the caller.
    pub fn new(
        files: Vec<PathBuf>,
        make: impl Fn() -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Arc<Self>, TlsError> {
        // Taken first: a file that changes while it is read differs from this at the next look.
        let seen = seen(&files);
        let current = Arc::new(make()?);
        let state = Mutex::new(State { current, seen, looked: Instant::now() });
        Ok(Arc::new(Renewed { files, make: Box::new(make), state }))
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
        // The only errors are a panic, which ends the process, and the end of the runtime.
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

fn seen(files: &[PathBuf]) -> Vec<Option<Seen>> {
    let poll = |file| {
        let data = fs::metadata(file).ok()?;
        Some(Seen { modified: data.modified().ok(), bytes: data.len(), inode: data.ino() })
    };
    files.iter().map(poll).collect()
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "an operator's files")]
mod tests {
    use super::*;
    use crate::tls::CertificateError;

    #[tokio::test]
    async fn an_unusable_change_keeps_what_was() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("number");
        fs::write(&file, "1").unwrap();
        let read = file.clone();
        let renewed = Renewed::new(vec![file.clone()], move || {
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
            assert_ne!(*renewed.current().await, 0, "it is not time to look");
            renewed.poll();
            assert_eq!(*renewed.current().await, expected);
        }
    }
}
