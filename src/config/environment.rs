//! The values that a configuration takes from the machine.
//!
//! Only this file of `config` reads the process and the machine. So tests and the simulation read the same text in the
//! same way everywhere.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::PathBuf;

const DISCARD_PORT: u16 = 9;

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
            ip: source_towards(([192, 0, 2, 1], DISCARD_PORT).into())
                .map_or_else(|| "127.0.0.1".to_owned(), |ip| ip.to_string()),
            home,
            namesrv_addr: std::env::var("NAMESRV_ADDR").unwrap_or_default(),
        }
    }

    /// Returns whether a host is this machine. [`Environment::fixed`] has only its own address.
    pub(crate) fn is_own(&self, host: &str) -> bool {
        let is_local =
            |to: SocketAddr| to.ip().is_loopback() || source_towards(to) == Some(to.ip());
        let resolved = || {
            (host.trim_matches(['[', ']']), DISCARD_PORT).to_socket_addrs().into_iter().flatten()
        };
        host == self.ip || *self != Environment::fixed() && resolved().any(is_local)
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

/// The source address of packets to a host. Connecting a datagram socket sends nothing; it only looks up the route.
fn source_towards(host: SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if host.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect(host).ok()?;
    Some(socket.local_addr().ok()?.ip()).filter(|ip| !ip.is_unspecified())
}
