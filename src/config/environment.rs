//! The values that a configuration takes from the machine.
//!
//! Invariant: only this file of `config` reads the process and the machine. So tests and the simulation read the
//! same text in the same way everywhere.

use std::net::UdpSocket;
use std::path::PathBuf;

/// Defaults that depend on the machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Environment {
    /// The default of `brokerName`.
    pub host_name: String,
    /// The default of `brokerIP1`.
    pub ip: String,
    /// The default parent directory of stores.
    pub home: PathBuf,
    /// The default of `namesrvAddr`.
    pub namesrv_addr: String,
}

impl Environment {
    pub fn of_process() -> Environment {
        let home = std::env::var_os("HOME").map_or_else(|| PathBuf::from("."), PathBuf::from);
        Environment {
            host_name: host_name(),
            ip: outward_ip().unwrap_or_else(|| "127.0.0.1".to_owned()),
            home,
            namesrv_addr: std::env::var("NAMESRV_ADDR").unwrap_or_default(),
        }
    }

    /// An environment that is the same on every machine.
    pub fn fixed() -> Environment {
        Environment {
            host_name: "localhost".to_owned(),
            ip: "127.0.0.1".to_owned(),
            home: PathBuf::from("."),
            namesrv_addr: String::new(),
        }
    }
}

fn host_name() -> String {
    let from_kernel = std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
    let name = from_kernel.or_else(|| std::env::var("HOSTNAME").ok()).unwrap_or_default();
    let name = name.trim();
    if name.is_empty() { "localhost".to_owned() } else { name.to_owned() }
}

/// The source address of packets to other hosts. Connecting a datagram socket sends nothing; it only looks up the
/// route.
fn outward_ip() -> Option<String> {
    let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
    socket.connect("192.0.2.1:9").ok()?;
    let ip = socket.local_addr().ok()?.ip();
    (!ip.is_unspecified()).then(|| ip.to_string())
}
