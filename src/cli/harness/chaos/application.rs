//! Runs the user's application, or one of the user's shell commands.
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

/// The ids of the processes of a group. Zombies do not count: in a container, nobody may reap them.
pub(super) fn processes_of(group: Pid) -> impl Iterator<Item = u32> {
    let group = Pid::as_raw(Some(group)).to_string();
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(move |process| {
        let id = process.file_name().to_str()?.parse().ok()?;
        let stat = fs::read_to_string(process.path().join("stat")).ok()?;
        let fields = Vec::from_iter(stat.rsplit(')').next()?.split_whitespace());
        // The main thread is a zombie while the others still hold the files.
        let is_alive = fields.first() != Some(&"Z") || fields.get(17) != Some(&"1");
        (fields.get(2) == Some(&&*group) && is_alive).then_some(id)
    })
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

    /// Spawns a shell command.
    pub(super) fn shell(
        command: &str,
        environment: &[(&str, String)],
        stdout: Stdio,
    ) -> io::Result<Application> {
        Application::start(&["sh", "-c", command].map(Into::into), environment, stdout)
    }

    /// Sends SIGTERM and returns the exit status if all processes of the application exit in time.
    pub(super) async fn stop(mut self, limit: Duration) -> Option<ExitStatus> {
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
        timeout(limit, stopping).await.ok()?
    }

    pub(super) fn is_running(&self) -> bool {
        self.group.is_some_and(|group| processes_of(group).next().is_some())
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
