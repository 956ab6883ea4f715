//! Two machines made of network namespaces: the test's own, and one for the servers. They need no root, and have no
//! link to any other network.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, thread};

use tempfile::TempDir;

use crate::support::cluster::BOOT_LIMIT;
use crate::support::process::Process;

/// The address of the test's machine.
pub const CLIENT: &str = "192.0.2.2";
/// The first address of the servers' machine, which has those of all members in the samples.
pub const SERVER: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 10);

/// Set for the copy of a test that runs in the namespaces.
const INSIDE: &str = "RAFTMQ_TEST_IN_NAMESPACES";

/// The servers' machine.
pub struct Machine {
    holder: Process,
    folder: TempDir,
}

/// Runs the calling test again in new namespaces, and there calls `test`.
pub fn in_namespaces(test: impl FnOnce(&Machine)) {
    if env::var_os(INSIDE).is_some() {
        return test(&Machine::new());
    }
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net"]).arg(env::current_exe().unwrap());
    command.args(["--exact", thread::current().name().unwrap(), "--nocapture"]).env(INSIDE, "1");
    let output = command.output().expect("unshare is installed");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() && said.contains(" 1 passed"), "{said}");
}

impl Machine {
    fn new() -> Machine {
        let (folder, mut command) = (tempfile::tempdir().unwrap(), Command::new("unshare"));
        command.args(["--net", "sh", "-c", "echo ready; exec cat"]);
        let holder = Process::spawn("the machine", command, &folder.path().join("machine.log"));
        holder.await_line("ready", BOOT_LIMIT);
        let script = format!(
            "PATH=$PATH:/usr/sbin:/sbin
             ip link set lo up
             ip link add name cable type veth peer name eth0 netns {pid}
             ip address add {CLIENT}/24 dev cable
             ip link set cable up
             ip route add 10.77.0.0/24 dev cable
             there() {{ nsenter --target {pid} --net ip \"$@\"; }}
             there link set lo up
             for last in 10 11 12; do there address add 10.77.0.$last/24 dev eth0; done
             there link set eth0 up
             there route add default dev eth0",
            pid = holder.id()
        );
        let output = Command::new("sh").args(["-ec", &script]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        Machine { holder, folder }
    }

    /// Returns a new, empty home directory.
    pub fn home(&self) -> PathBuf {
        tempfile::tempdir_in(&self.folder).unwrap().keep()
    }

    /// Returns a command that runs the program on this machine.
    pub fn raftmq(&self, home: &Path, arguments: &[&str]) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.holder.id().to_string(), "--net"]);
        command.arg(env!("CARGO_BIN_EXE_raftmq")).args(arguments);
        command.current_dir(home).env("HOME", home).env_remove("RAFTMQ_TRUSTED_NETWORKS");
        command
    }

    /// Returns the TCP ports that listen beyond loopback, each with an address at which the test reaches it.
    pub fn ports(&self) -> BTreeSet<SocketAddr> {
        assert!(self.sockets("udp", "07").is_empty(), "no probe speaks UDP");
        let reachable = |(ip, port): (IpAddr, u16)| {
            SocketAddr::new(if ip.is_unspecified() { SERVER.into() } else { ip }, port)
        };
        self.sockets("tcp", "0A").into_iter().map(reachable).collect()
    }

    /// Reads the local addresses of the sockets in a state from the kernel's tables, except those on loopback.
    fn sockets(&self, protocol: &str, state: &str) -> Vec<(IpAddr, u16)> {
        let table = |version| {
            let path = format!("/proc/{}/net/{protocol}{version}", self.holder.id());
            fs::read_to_string(path).unwrap_or_default()
        };
        let socket = |line: &str| {
            let [_, local, _, found, ..] = Vec::from_iter(line.split_whitespace())[..] else {
                return None;
            };
            let (words, port) = local.split_once(':').filter(|_| found == state)?;
            let word = |at| u32::from_str_radix(&words[at..at + 8], 16).unwrap().to_ne_bytes();
            let bytes = Vec::from_iter((0..words.len()).step_by(8).flat_map(word));
            let ip = match <[u8; 4]>::try_from(&bytes[..]) {
                Ok(four) => IpAddr::from(four),
                Err(_) => Ipv6Addr::from(<[u8; 16]>::try_from(bytes).unwrap()).to_canonical(),
            };
            (!ip.is_loopback()).then(|| (ip, u16::from_str_radix(port, 16).unwrap()))
        };
        (table("") + &table("6")).lines().filter_map(socket).collect()
    }
}
