//! Runs the user's application, or the user's check.
//!
//! It runs in its own process group, which is terminated as a whole.

use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use std::{fs, io};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

/// Grace period for the application to commit its offsets and exit.
pub(super) const STOP_LIMIT: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(20);
/// Exit code of a shell or JVM after SIGTERM.
const EXIT_TERMINATED: i32 = 143;

/// The running application. Dropping it kills its process group.
pub(super) struct Application {
    pub child: Child,
    pub group: Option<Pid>,
}

pub(super) fn is_orderly(status: ExitStatus) -> bool {
    matches!(status.code(), Some(0 | EXIT_TERMINATED))
        || status.signal() == Some(Signal::TERM.as_raw())
}

impl Application {
    /// Spawns a command, which must not be empty.
    pub(super) fn start(
        command: &[OsString],
        environment: &[(&str, String)],
        stdout: Stdio,
    ) -> io::Result<Application> {
        let child = Command::new(&command[0])
            .args(&command[1..])
            .envs(environment.to_vec())
            .stdin(Stdio::null())
            .stdout(stdout)
            .process_group(0)
            .spawn();
        let child = child.map_err(|error| {
            io::Error::other(format!("{:?} cannot be started: {error}", command[0]))
        })?;
        Ok(Application { group: child.id().and_then(|id| Pid::from_raw(id.cast_signed())), child })
    }

    /// Sends SIGTERM and returns the exit status if all processes of the application exit in time.
    pub(super) async fn stop(mut self) -> Option<ExitStatus> {
        self.signal(Signal::TERM);
        self.signal(Signal::CONT);
        let stopping = async {
            let status = self.child.wait().await.ok();
            // Poll the process group: a wrapper script exits before its child, and only a parent can wait.
            while self.is_running() {
                sleep(POLL_PERIOD).await;
            }
            status
        };
        timeout(STOP_LIMIT, stopping).await.ok()?
    }

    /// Zombies do not count: in a container, nobody may reap them.
    pub(super) fn is_running(&self) -> bool {
        let group = Pid::as_raw(self.group).to_string();
        fs::read_dir("/proc").into_iter().flatten().flatten().any(|process| {
            let stat = fs::read_to_string(process.path().join("stat")).unwrap_or_default();
            let fields = Vec::from_iter(stat.rsplit(')').next().unwrap_or_default().split_whitespace());
            // The main thread is a zombie while the others still hold the files.
            matches!(fields[..], [state, _, its, ..] if its == group && (state != "Z" || fields.get(17) != Some(&"1")))
        })
    }

    pub(super) fn signal(&self, signal: Signal) {
        // The group may be empty already.
        let _ = self.group.map(|group| kill_process_group(group, signal));
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}
