//! A child process that removes the address as soon as its holder dies.
//!
//! Until the lease ends, the kernel would refuse connections at the address, and a refused gRPC client fails all
//! its calls for a second. Without the address, its attempt is repeated and reaches the next holder.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use crate::FloatingIp;

/// The subcommand that calls [`run`].
pub const SUBCOMMAND: &str = "address-guard";

/// Dropping it ends the child, and leaves the address as it is.
pub struct Guard(Child);

impl Guard {
    pub fn start(address: &FloatingIp) -> io::Result<Guard> {
        // This path stays valid when an upgrade replaces the program's file.
        let mut command = Command::new("/proc/self/exe");
        command.arg0("raftmq").args([
            SUBCOMMAND,
            "--",
            &address.ip.to_string(),
            &address.interface,
        ]);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().map(Guard)
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        // Fails only if the child has ended.
        _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Waits for the end of the parent process, which closes standard input.
pub fn run(address: &FloatingIp) -> io::Result<()> {
    io::copy(&mut io::stdin(), &mut io::sink())?;
    address.remove()
}
