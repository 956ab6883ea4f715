//! Retries on exhaustion of OS resources: open files, memory maps, threads and memory.
//!
//! Hitting an OS limit counts as overload, not as a disk failure. The call is retried until it completes.

use std::io;
use std::thread;
use std::time::Duration;

use rustix::io::Errno;

/// Backoff before the next attempt, if no resource could be released.
const PAUSE: Duration = Duration::from_millis(20);
/// Number of failed attempts per logged warning.
const ATTEMPTS_PER_LINE: u32 = 500;

/// Returns whether the error is a temporary lack of descriptors, memory or threads.
pub(crate) fn is_resource_exhausted(error: &io::Error) -> bool {
    let scarce = [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOBUFS, Errno::AGAIN];
    error.raw_os_error().is_some_and(|code| scarce.iter().any(|known| known.raw_os_error() == code))
}

/// Retries `attempt` while it fails on an OS limit. If `make_room` returns true, it has released a resource and the
/// retry is immediate.
pub(super) fn retry_on_exhaustion<T>(
    mut attempt: impl FnMut() -> io::Result<T>,
    make_room: impl Fn() -> bool,
) -> io::Result<T> {
    let mut failed = 0;
    loop {
        match attempt() {
            Err(error) if is_resource_exhausted(&error) => {
                if make_room() {
                    continue;
                }
                if failed % ATTEMPTS_PER_LINE == 0 {
                    tracing::warn!(
                        %error,
                        "the process is out of file descriptors, memory maps or memory; retrying"
                    );
                }
                failed += 1;
                // Poll, because the OS does not notify when resources become available.
                thread::park_timeout(PAUSE);
            }
            done => return done,
        }
    }
}

/// Spawns a thread, retrying while the OS is out of threads or memory.
///
/// # Errors
/// When spawning fails for a reason other than a lack of threads or memory.
pub fn start_thread(
    name: &str,
    run: impl FnOnce() + Send + 'static,
) -> io::Result<thread::JoinHandle<()>> {
    // A failed spawn drops its closure, so `run` is shared between attempts.
    let run = std::sync::Arc::new(std::sync::Mutex::new(Some(run)));
    let attempt = || {
        let run = run.clone();
        thread::Builder::new().name(name.to_owned()).spawn(move || {
            let run = run.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take();
            if let Some(run) = run {
                run();
            }
        })
    };
    retry_on_exhaustion(attempt, || false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_exhaustion_is_retried_but_an_io_error_is_not() {
        let mut answers = [Errno::MFILE, Errno::NOMEM, Errno::AGAIN].into_iter();
        let tried = retry_on_exhaustion(
            || answers.next().map_or(Ok(7), |error| Err(error.into())),
            || true,
        );
        assert_eq!(tried.unwrap(), 7);
        let refused: io::Result<()> = retry_on_exhaustion(|| Err(Errno::IO.into()), || true);
        assert_eq!(refused.unwrap_err().raw_os_error(), Some(Errno::IO.raw_os_error()));
    }

    #[test]
    fn start_thread_runs_its_closure() {
        let (done, result) = std::sync::mpsc::channel();
        start_thread("test", move || done.send(7).unwrap()).unwrap().join().unwrap();
        assert_eq!(result.recv(), Ok(7));
    }
}
