//! Runs a command of `raftmq admin`.

use std::ffi::OsStr;
use std::process::Command;

use super::cluster::built;

/// What a command printed, and its exit code.
#[derive(Debug)]
pub struct Answer {
    pub code: i32,
    pub printed: String,
    /// Standard error.
    pub problem: String,
}

impl Answer {
    pub fn success(&self) -> bool {
        self.code == 0
    }
}

/// Runs a command that names its own name servers, if it needs them.
pub fn run(words: &[impl AsRef<OsStr>]) -> Answer {
    answer(command(words))
}

/// Runs a command with these name servers, unless it names others. It signs if there is a user.
pub fn run_at(
    name_servers: &str,
    user: Option<(&str, &str)>,
    words: &[impl AsRef<OsStr>],
) -> Answer {
    let mut command = command(words);
    command.env("NAMESRV_ADDR", name_servers);
    if let Some(user) = user {
        sign(&mut command, user);
    }
    answer(command)
}

/// Runs a command that signs as a user.
pub fn run_as(user: (&str, &str), words: &[impl AsRef<OsStr>]) -> Answer {
    let mut command = command(words);
    sign(&mut command, user);
    answer(command)
}

fn sign(command: &mut Command, (user, secret): (&str, &str)) {
    command.env("RAFTMQ_ACCESS_KEY", user).env("RAFTMQ_SECRET_KEY", secret);
}

fn command(words: &[impl AsRef<OsStr>]) -> Command {
    let mut command = Command::new(built());
    command.arg("admin").args(words);
    command
}

fn answer(mut command: Command) -> Answer {
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let code = output.status.code().unwrap_or_else(|| panic!("{command:?}: {}", output.status));
    Answer { code, printed: text(output.stdout), problem: text(output.stderr) }
}
