//! Starts, signals and reaps the server processes of `quickstart`, `chaos` and the process tests.
//!
//! Invariant: a child is killed when it is dropped. If this process ends without that, a server stops by itself.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use raftmq_daemon::stop::OWNED_FLAG;
use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::{SignalKind, signal};

/// Watermarks for a workstation, whose disk is often fuller than a server's may be.
pub(crate) const WORKSTATION_DISK: (&str, &str) = ("diskMaxUsedSpaceRatio", "95");
/// The keys that give a server its credentials. A name server needs those of the brokers to register a group with
/// accounts.
pub(crate) const CREDENTIAL_KEYS: [&str; 2] =
    ["innerClientAuthenticationCredentials", "initAuthenticationUser"];
const LOG_TAIL_BYTES: u64 = 64 << 10;

/// A child process with its log file.
pub struct Supervised {
    /// Its standard input is a pipe, whose end tells a server that this process has ended.
    pub child: Child,
    pub log: PathBuf,
}

impl Supervised {
    /// Starts a command. Its output is appended to `log`, unless `stdout` takes the standard output.
    pub fn spawn(
        command: &mut Command,
        log: &Path,
        stdout: Option<Stdio>,
    ) -> io::Result<Supervised> {
        let file = File::options().create(true).append(true).open(log);
        let file = file.map_err(|error| io::Error::other(format!("{}: {error}", log.display())))?;
        command
            .stdin(Stdio::piped())
            .stderr(file.try_clone()?)
            .stdout(stdout.unwrap_or(file.into()));
        Ok(Supervised { child: command.spawn()?, log: log.to_owned() })
    }

    /// Sends a signal, unless the child has ended: its id may have been reused.
    pub fn signal(&mut self, signal: Signal) -> io::Result<()> {
        if self.child.try_wait()?.is_none() {
            kill_process(Pid::from_child(&self.child), signal)?;
        }
        Ok(())
    }

    /// Sends SIGKILL and waits until the process is gone and its ports are free.
    pub fn kill(&mut self) {
        // Both fail only if it is gone already.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }

    /// The last lines of the log.
    pub fn tail(&self, count: usize) -> String {
        let mut bytes = Vec::new();
        let read = File::options().read(true).open(&self.log).and_then(|mut file| {
            file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LOG_TAIL_BYTES)))?;
            file.read_to_end(&mut bytes)
        });
        let text = String::from_utf8_lossy(&bytes);
        let lines = Vec::from_iter(text.lines());
        read.map_or_else(
            |error| error.to_string(),
            |_| lines[lines.len().saturating_sub(count)..].join("\n"),
        )
    }
}

impl Drop for Supervised {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The servers of a local cluster. The members are numbered from zero, and the name server comes last.
pub(crate) struct Supervisor {
    files: Vec<Vec<PathBuf>>,
    servers: Vec<Option<Supervised>>,
}

impl Supervisor {
    /// Takes each machine's configuration files, and starts nothing yet.
    pub(crate) fn new(files: Vec<Vec<PathBuf>>) -> Supervisor {
        Supervisor { servers: files.iter().map(|_| None).collect(), files }
    }

    pub(crate) fn start(&mut self, machine: usize) -> io::Result<()> {
        let (files, mut command) = (&self.files[machine], Command::new(std::env::current_exe()?));
        command.arg(if machine + 1 < self.files.len() { "broker" } else { "namesrv" });
        command.args(files.iter().flat_map(|file| [Path::new("-c"), file]));
        // With its own process group, a frozen child is resumed by the kernel when this process exits.
        command.arg(format!("--{OWNED_FLAG}")).process_group(0);
        let log = files[0].with_extension("log");
        self.servers[machine] = Some(Supervised::spawn(&mut command, &log, None)?);
        Ok(())
    }

    pub(crate) fn pid(&self, machine: usize) -> Option<u32> {
        Some(self.servers[machine].as_ref()?.child.id())
    }

    pub(crate) fn signal(&mut self, machine: usize, signal: Signal) -> io::Result<()> {
        self.servers[machine].as_mut().map_or(Ok(()), |server| server.signal(signal))
    }

    pub(crate) fn kill(&mut self, machine: usize) {
        self.servers[machine] = None;
    }

    /// Takes the next server that has ended by itself, with its machine and its exit status.
    pub(crate) fn reap(&mut self) -> Option<(usize, ExitStatus, Supervised)> {
        self.servers.iter_mut().enumerate().find_map(|(machine, server)| {
            Some((machine, server.as_mut()?.child.try_wait().ok()??, server.take()?))
        })
    }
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
