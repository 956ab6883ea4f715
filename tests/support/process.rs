//! A child process whose output can be awaited. It is killed when dropped.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{ChildStdin, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use raftmq_harness::supervisor::Supervised;
pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};

use super::poll;

const LOG_TAIL_LINES: usize = 40;
const STOP_LIMIT: Duration = Duration::from_secs(60);
const EXIT_LIMIT: Duration = Duration::from_secs(600);
const FULL_MEMBERS_LIMIT: Duration = Duration::from_secs(60);

/// A running child. Standard output can be awaited line by line; both outputs go to a file.
pub struct Process {
    name: String,
    supervised: Supervised,
    lines: Receiver<String>,
}

impl Process {
    /// Starts the command. Its output is appended to `log`.
    pub fn spawn(name: &str, mut command: Command, log: &Path) -> Process {
        let file = File::options().create(true).append(true).open(log).unwrap();
        let spawned = Supervised::spawn(&mut command, log, Some(Stdio::piped()));
        let mut supervised = spawned.unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let output = BufReader::new(supervised.child.stdout.take().unwrap());
        let (sender, lines) = channel();
        std::thread::spawn(move || copy_lines(output, file, |line| sender.send(line).is_ok()));
        Process { name: name.to_owned(), supervised, lines }
    }

    /// Waits for the next line that contains `part`. Panics if the process ends or the time is over before.
    pub fn await_line(&self, part: &str, limit: Duration) -> String {
        let deadline = Instant::now() + limit;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.lines.recv_timeout(left) {
                Ok(line) if line.contains(part) => return line,
                Ok(_) => {}
                Err(RecvTimeoutError::Timeout) => {
                    panic!("{}: no line with {part:?} after {limit:?}\n{}", self.name, self.tail())
                }
                Err(RecvTimeoutError::Disconnected) => {
                    panic!("{} ended before it said {part:?}\n{}", self.name, self.tail())
                }
            }
        }
    }

    /// The next line, or `None` when the process has closed its output. Panics when the time is over.
    pub fn next_line(&self, deadline: Instant) -> Option<String> {
        match self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => {
                panic!("{} took too long\n{}", self.name, self.tail())
            }
        }
    }

    /// Writes a line to the process's standard input.
    pub fn say(&mut self, line: &str) {
        let input: &mut ChildStdin = self.supervised.child.stdin.as_mut().unwrap();
        writeln!(input, "{line}").unwrap();
        input.flush().unwrap();
    }

    /// Sends SIGKILL without waiting for the end, so that a test can kill several processes at once.
    pub fn send_kill(&mut self) {
        self.supervised.child.kill().unwrap();
    }

    /// Sends SIGKILL and waits until the process is gone and its ports are free.
    pub fn kill(&mut self) {
        self.supervised.kill();
    }

    /// Sends SIGTERM, the orderly stop.
    pub fn terminate(&mut self) {
        self.supervised.signal(Signal::TERM).unwrap();
    }

    /// Sends SIGSTOP and waits until no thread of the process runs any more.
    pub fn pause(&mut self) {
        self.supervised.signal(Signal::STOP).unwrap();
        poll::until("the process is stopped", STOP_LIMIT, || {
            let stat =
                std::fs::read_to_string(format!("/proc/{}/stat", self.supervised.child.id()))
                    .unwrap();
            // The state follows the name in parentheses, which may contain anything.
            stat.rsplit(')').next().unwrap().trim_start().starts_with('T').then_some(())
        });
    }

    /// Sends SIGSTOP to a process whose watchdog will kill it.
    pub fn send_pause(&mut self) {
        self.supervised.signal(Signal::STOP).unwrap();
    }

    /// Sends SIGCONT.
    pub fn resume(&mut self) {
        self.supervised.signal(Signal::CONT).unwrap();
    }

    /// Waits for the process to end by itself. Panics if it hangs, so that its log is shown.
    pub fn wait(&mut self) -> ExitStatus {
        poll::until(&format!("{} has ended", self.name), EXIT_LIMIT, || self.ended())
    }

    /// The exit status, if the process has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.supervised.child.try_wait().unwrap()
    }

    pub fn id(&self) -> u32 {
        self.supervised.child.id()
    }

    /// Everything in the log, including the output of earlier processes with the same log.
    pub fn output(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.supervised.log).unwrap()).into_owned()
    }

    /// Whether the log contains a text, including the output of earlier processes.
    pub fn said(&self, part: &str) -> bool {
        self.output().contains(part)
    }

    /// The last lines of the log.
    pub fn tail(&self) -> String {
        let tail = self.supervised.tail(LOG_TAIL_LINES);
        format!("--- {}, last lines ---\n{tail}\n", self.name)
    }
}

/// Waits until `count` new members in a process count towards their groups' quorums. Killing another member earlier
/// would leave a group without a quorum.
pub fn await_full_members(broker: &Process, count: usize) {
    poll::until("each new member is a full one", FULL_MEMBERS_LIMIT, || {
        let became = broker.output().matches("this member is a full member again").count();
        (became >= count).then_some(())
    });
}

pub fn signal(signal: Signal, process: u32) {
    let sent = kill_process(Pid::from_raw(process.cast_signed()).unwrap(), signal);
    sent.unwrap_or_else(|error| panic!("{signal:?} for process {process}: {error}"));
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("{}", self.tail());
        }
    }
}

fn copy_lines(output: impl BufRead, mut file: File, mut pass_on: impl FnMut(String) -> bool) {
    for line in output.split(b'\n') {
        let Ok(line) = line else { return };
        let line = String::from_utf8_lossy(&line).trim_end().to_owned();
        let _ = writeln!(file, "{line}");
        // The pipe must be emptied even if the test awaits no lines any more.
        pass_on(line);
    }
}
