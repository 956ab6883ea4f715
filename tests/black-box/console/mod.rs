//! Web console tests: the UI in a real browser, HTTP requests that the UI never sends, and dead letters.

mod browser;
mod dead_letters;
mod port;
mod shop;

use std::process::Command;
use std::time::Duration;

use crate::support::cluster::{BOOT_LIMIT, Cluster, built};
use crate::support::process::Process;

const LIMIT: Duration = Duration::from_secs(90);

/// Starts `raftmq console`, and waits until it serves.
fn console(cluster: &Cluster, port: u16, flags: &[&str]) -> Process {
    let mut command = Command::new(built());
    command.args(["console", "-n", &cluster.name_servers(), "-l", &port.to_string()]).args(flags);
    let console = Process::spawn("console", command, &cluster.directory().join("console.log"));
    console.await_line(&format!("The console is at http://127.0.0.1:{port}/"), BOOT_LIMIT);
    console
}
