//! Kills this process when it hangs.
//!
//! A process that is stopped or starved of CPU keeps its connections, and the kernel still accepts data. Clients then
//! wait out their timeouts and have no time left for another broker, whereas they notice an exit immediately. So a
//! small watchdog process receives heartbeats from this one, and kills it if they stop for too long. The service
//! manager restarts it. Having no leader is better than having a hung one.
//!
//! Invariant: the watchdog does not outlive the watched process. Time in which the watchdog itself did not run, for
//! example while the machine was suspended, does not count.

use std::io::{self, Write as _};
use std::process::{Child, ChildStdin, Command, ExitCode, Stdio};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, getppid, kill_process};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout};

/// The subcommand that runs the watchdog process.
pub const SUBCOMMAND: &str = "watchdog";

/// Number of heartbeats per watchdog timeout.
const BEATS: u32 = 10;
/// The process id of the first process of a container. The kernel does not let other processes of the container kill
/// it.
const FIRST_PROCESS: u32 = 1;
/// The pause between the end of a watchdog and the start of the next.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// Starts a watchdog that kills this process when it hangs for `limit`.
///
/// # Errors
/// If the watchdog process or the heartbeat thread cannot be started.
pub fn start(limit: Duration) -> io::Result<()> {
    if std::process::id() == FIRST_PROCESS {
        let why = "the first process of a container cannot be killed from within; give it an init";
        return Err(io::Error::other(why));
    }
    let mut watcher = Watcher::spawn(limit)?;
    let beat = move || {
        loop {
            thread::park_timeout(limit / BEATS);
            if let Err(error) = watcher.beat() {
                tracing::warn!(%error, "the watchdog has ended; another one is started");
                watcher = watcher.succeed(limit);
            }
        }
    };
    thread::Builder::new().name("watchdog".to_owned()).spawn(beat)?;
    tracing::info!(?limit, "a watchdog kills this process if it hangs");
    Ok(())
}

/// The server's handle to its watchdog process.
struct Watcher {
    process: Child,
    beats: Option<ChildStdin>,
}

impl Watcher {
    fn spawn(limit: Duration) -> io::Result<Watcher> {
        let mut process = Command::new(std::env::current_exe()?)
            .args([SUBCOMMAND, &limit.as_millis().to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .spawn()?;
        Ok(Watcher { beats: process.stdin.take(), process })
    }

    fn beat(&mut self) -> io::Result<()> {
        match &mut self.beats {
            Some(beats) => beats.write_all(&[0]),
            None => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }

    /// Starts the next watchdog after this one has ended.
    fn succeed(mut self, limit: Duration) -> Watcher {
        loop {
            // The watchdog's last log line already says what the exit code says.
            let _ = self.process.wait();
            thread::park_timeout(RESTART_PAUSE);
            match Watcher::spawn(limit) {
                Ok(watcher) => return watcher,
                Err(error) => tracing::error!(%error, "no watchdog can be started"),
            }
        }
    }
}

/// Runs the watchdog process: reads heartbeats from standard input until EOF, and kills the parent if they stop.
pub fn run(limit: Duration) -> ExitCode {
    let Some(watched) = getppid() else { return ExitCode::FAILURE };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let silent = runtime.and_then(|runtime| runtime.block_on(hear(limit)));
    match silent {
        Ok(WatchOutcome::End) => ExitCode::SUCCESS,
        Ok(WatchOutcome::Silence) => {
            kill(watched, limit);
            ExitCode::SUCCESS
        }
        Err(error) => {
            tracing::error!(%error, "the watchdog cannot read heartbeats and exits");
            ExitCode::FAILURE
        }
    }
}

/// Why the wait for heartbeats ended.
enum WatchOutcome {
    /// The watched process has exited.
    End,
    /// No heartbeat arrived within the timeout.
    Silence,
}

async fn hear(limit: Duration) -> io::Result<WatchOutcome> {
    // These signals are meant for the watched process. The watchdog ends after that process.
    let _ignored = [signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?];
    let mut beats =
        Receiver::from_owned_fd(std::os::fd::AsFd::as_fd(&io::stdin()).try_clone_to_owned()?)?;
    let slice = limit / BEATS;
    let mut silence = Silence { slice, lasted: Duration::ZERO };
    let mut heard = [0; 64];
    while silence.lasted < limit {
        let began = Instant::now();
        match timeout(slice, beats.read(&mut heard)).await {
            Ok(Ok(0)) | Ok(Err(_)) => return Ok(WatchOutcome::End),
            Ok(Ok(_)) => silence.lasted = Duration::ZERO,
            Err(_) => silence.goes_on(began.elapsed()),
        }
    }
    Ok(WatchOutcome::Silence)
}

/// Time since the last heartbeat, counting only time in which the watchdog ran.
struct Silence {
    slice: Duration,
    lasted: Duration,
}

impl Silence {
    /// Adds a slice of time without a beat. If the slice took longer than planned, this process did not run
    /// meanwhile, and the excess does not count.
    fn goes_on(&mut self, took: Duration) {
        self.lasted += took.min(2 * self.slice);
    }
}

fn kill(watched: Pid, limit: Duration) {
    if getppid() != Some(watched) {
        return;
    }
    tracing::error!(process = %watched, ?limit, "the broker hangs and is killed");
    if let Err(error) = kill_process(watched, Signal::KILL) {
        tracing::error!(%error, "the broker cannot be killed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_watchdog_does_not_count_its_own_suspension_as_a_stall() {
        let slice = Duration::from_millis(50);
        let mut silence = Silence { slice, lasted: Duration::ZERO };
        silence.goes_on(slice);
        assert_eq!(silence.lasted, slice);
        silence.goes_on(Duration::from_secs(3600));
        assert_eq!(silence.lasted, 3 * slice);
    }
}
