//! The values that a configuration takes from the machine.
//!
//! Only this file of `config` reads the process and the machine. So tests and the simulation read the same text in the
//! same way everywhere.

use std::fs::DirEntry;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::{Path, PathBuf};

use raftmq_net::networks::Networks;

use super::broker_rules::{LOG_DIRECTORY_PREFIX, given};
use super::setting::member_number;
use super::start::TRUSTED_NETWORKS;
use super::{Problem, Properties, Setting as _};

const DISCARD_PORT: u16 = 9;
const TRUSTED_NETWORKS_VARIABLE: &str = "RAFTMQ_TRUSTED_NETWORKS";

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
    /// The default of `trustedNetworks`.
    pub trusted_networks: String,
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
            trusted_networks: std::env::var_os(TRUSTED_NETWORKS_VARIABLE)
                .unwrap_or_default()
                .display()
                .to_string(),
        }
    }

    /// Sets `trustedNetworks` in a file that lacks it.
    pub(crate) fn complete(&self, file: &mut Properties) -> Result<(), Problem> {
        let value = &self.trusted_networks;
        if !value.is_empty() && !given(file, TRUSTED_NETWORKS) {
            let key = TRUSTED_NETWORKS_VARIABLE.to_owned();
            Networks::parse(value).map_err(|expected| Problem::Value {
                key,
                value: value.clone(),
                expected,
            })?;
            file.set(TRUSTED_NETWORKS, value);
        }
        Ok(())
    }

    /// Returns whether `ip` is only the fallback of a machine without a default route, as while its network is late.
    pub(crate) fn lacks_network(&self) -> bool {
        self.ip == Environment::fixed().ip && *self != Environment::fixed()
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

    /// Returns the names of the members whose logs are in a store, in order. [`Environment::fixed`] has no stores.
    ///
    /// A directory's name counts and not its file `identity`, which may be the one that is missing or damaged.
    pub(crate) fn members_stored_in(&self, root: &Path) -> Vec<String> {
        if *self == Environment::fixed() {
            return Vec::new();
        }
        let member_of = |entry: DirEntry| {
            let name = entry.file_name().to_str()?.strip_prefix(LOG_DIRECTORY_PREFIX)?.to_owned();
            let is_used = || match std::fs::read_dir(entry.path()) {
                // An operator may have only created the directory, or mounted an empty file system there.
                Ok(mut files) => {
                    files.any(|file| !file.is_ok_and(|it| it.file_name() == "lost+found"))
                }
                // A log may be behind wrong permissions, or on a volume that is not mounted yet.
                Err(error) => error.kind() != ErrorKind::NotADirectory,
            };
            (member_number(&name).is_some() && is_used()).then_some(name)
        };
        let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
        let mut names = Vec::from_iter(entries.filter_map(member_of));
        names.sort();
        names
    }

    /// An environment that is the same on every machine.
    pub fn fixed() -> Environment {
        Environment {
            host_name: "localhost".to_owned(),
            ip: "127.0.0.1".to_owned(),
            home: PathBuf::from("."),
            namesrv_addr: String::new(),
            trusted_networks: String::new(),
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

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "the test makes a real store")]
mod tests {
    use super::*;

    #[test]
    fn only_used_directories_with_a_members_name_count_as_logs() {
        let root = tempfile::tempdir().unwrap();
        for directory in ["dledger-n0", "dledger-n1/lost+found"] {
            std::fs::create_dir_all(root.path().join(directory)).unwrap();
        }
        for directory in ["dledger-n3", "dledger-n2", "dledger-n4.old", "dledger-group-n5"] {
            std::fs::create_dir(root.path().join(directory)).unwrap();
            std::fs::write(root.path().join(directory).join("history"), "").unwrap();
        }
        std::os::unix::fs::symlink("not-mounted", root.path().join("dledger-n6")).unwrap();
        let machine = Environment { ip: "10.0.0.1".to_owned(), ..Environment::fixed() };
        assert_eq!(machine.members_stored_in(root.path()), ["n2", "n3", "n6"]);
        assert!(machine.members_stored_in(&root.path().join("absent")).is_empty());
        assert!(Environment::fixed().members_stored_in(root.path()).is_empty());
    }
}
