//! Spawns this executable as a child server, for `quickstart` and `chaos`.
//!
//! Invariant: the child is killed when it is dropped. If this process ends without that, the child stops by itself.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use raftmq_daemon::stop::OWNED_FLAG;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, ChildStdin, Command};
use tokio::signal::unix::{SignalKind, signal};

/// Watermarks for a workstation, whose disk is often fuller than a server's may be.
pub(crate) const WORKSTATION_DISK: (&str, &str) = ("diskMaxUsedSpaceRatio", "95");

/// A child server process.
pub(crate) struct Server {
    pub child: Child,
    /// The child's log file, next to its configuration file.
    pub log: PathBuf,
    /// The child's standard input. Nothing is written to it; when it ends, the child knows that this process has
    /// ended.
    _tie: Option<ChildStdin>,
}

impl Server {
    /// Starts `namesrv` or `broker`.
    pub(crate) fn start(subcommand: &str, config: &Path) -> io::Result<Server> {
        let log = config.with_extension("log");
        let output = File::options().create(true).append(true).open(&log);
        let output =
            output.map_err(|error| io::Error::other(format!("{}: {error}", log.display())))?;
        let mut child = Command::new(std::env::current_exe()?)
            .args([subcommand, &format!("--{OWNED_FLAG}"), "-c"])
            .arg(config)
            .stdin(Stdio::piped())
            .stdout(output.try_clone()?)
            .stderr(output)
            // With its own process group, a frozen child is resumed by the kernel when this process exits.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        // `Child::wait` would close the pipe if the child still held it.
        let tie = child.stdin.take();
        Ok(Server { child, log, _tie: tie })
    }

    /// Sends a signal, unless the child has ended.
    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(pid_of(&self.child).map_or(Ok(()), |pid| kill_process(pid, signal))?)
    }
}

/// Returns the child's pid, or `None` once it is reaped, because the pid may have been reused.
pub(crate) fn pid_of(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.cast_signed())
}

/// Waits for Ctrl-C or SIGTERM. From the call on, neither ends the process.
pub(crate) fn interrupted() -> impl Future<Output = ()> {
    let signals = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()));
    async {
        match signals {
            (Ok(mut interrupt), Ok(mut terminate)) => tokio::select! {
                biased;
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            },
            // Without these handlers the signals end the process as usual.
            _ => std::future::pending().await,
        }
    }
}
