//! The effective configuration, as the built program prints it, and consistency checks for a whole group.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use super::{Problems, expect, root};

/// The program under test.
pub const PATH: &str = env!("CARGO_BIN_EXE_raftmq");
/// The default of `trustedNetworks`.
pub const NETWORKS_VARIABLE: &str = "RAFTMQ_TRUSTED_NETWORKS";
/// The keys in which members of one group may differ.
const OWN_KEYS: &[&str] = &["dLegerSelfId", "storePathDLedgerCommitLog"];
/// Number of members that bootstrap a group. Further members join it.
const INITIAL_MEMBERS: usize = 3;

/// Every key with its effective value.
pub type InForce = BTreeMap<String, String>;

/// A temporary file with this text.
pub fn in_file(text: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}

/// Runs the program with `arguments`, substituting `path` for the file after `-c`. Returns the effective configuration,
/// or the program's errors and warnings.
pub fn in_force(arguments: &[&str], path: &Path) -> Result<InForce, String> {
    in_force_with("", arguments, path)
}

/// Like [`in_force`], with this value of [`NETWORKS_VARIABLE`].
pub fn in_force_with(networks: &str, arguments: &[&str], path: &Path) -> Result<InForce, String> {
    let at = arguments.iter().position(|word| *word == "-c").map(|at| at + 1);
    let Some(at) = at.filter(|at| *at < arguments.len()) else {
        return Err(format!("{arguments:?}: no configuration"));
    };
    let mut command = Command::new(PATH);
    command.args(&arguments[..at]).arg(path).args(&arguments[at + 1..]).arg("-p");
    command.env_remove("RUST_LOG").env_remove("NAMESRV_ADDR").current_dir(root());
    command.env(NETWORKS_VARIABLE, networks);
    let output = command.stdin(Stdio::null()).output().unwrap();
    let complaint = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() || !complaint.trim().is_empty() {
        return Err(format!("{arguments:?}: {}: {complaint}", output.status));
    }
    let printed = String::from_utf8(output.stdout).unwrap();
    let pairs = printed.lines().filter(|line| !line.starts_with('#'));
    let pairs = pairs.filter_map(|line| line.split_once('='));
    Ok(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
}

/// Like [`in_force`], with the configuration as text.
pub fn text_in_force(arguments: &[&str], text: &str) -> Result<InForce, String> {
    in_force(arguments, in_file(text).path())
}

/// Checks one group whose members run on `hosts` and register with `name_servers`. Clients reach it at
/// `group_host`.
pub fn check_group(
    problems: &mut Problems,
    members: &[InForce],
    hosts: &[String],
    name_servers: &[String],
    group_host: &str,
) {
    let Some(first) = members.first() else { return problems.push("no brokers".to_owned()) };
    let count = members.len();
    expect(problems, count == hosts.len(), || format!("{count} members, {} places", hosts.len()));
    let port = raft_port(first);
    let peers: Vec<_> =
        hosts.iter().enumerate().map(|(i, host)| format!("n{i}-{host}:{port}")).collect();
    let required = [
        ("namesrvAddr", name_servers.join(";")),
        ("brokerName", first["dLegerGroup"].clone()),
        ("metricsExporterType", "PROM".to_owned()),
        ("groupAddress", format!("{group_host}:{}", first["listenPort"])),
        ("routeAliasEnable", "false".to_owned()),
    ];
    for (number, member) in members.iter().enumerate() {
        let joins = number >= INITIAL_MEMBERS;
        let listed = peers.iter().take(INITIAL_MEMBERS).chain(peers.get(number).filter(|_| joins));
        let listed = Vec::from_iter(listed.cloned()).join(";");
        let place = [("dLegerPeers", listed), ("raftJoinsGroup", joins.to_string())];
        for (key, wanted) in required.iter().chain(&place) {
            let value = &member[*key];
            expect(problems, value == wanted, || {
                format!("member {number}: {key}={value}, not {wanted}")
            });
        }
        let own = &member["dLegerSelfId"];
        expect(problems, *own == format!("n{number}"), || format!("member {number}: is {own}"));
        for (key, value) in member.iter().filter(|(key, _)| !OWN_KEYS.contains(&key.as_str())) {
            let same = *value == first[key] || place.iter().any(|(own, _)| own == key);
            expect(problems, same, || format!("member {number}: {key}={value} differs"));
        }
    }
}

/// The ports for remoting, for its VIP channel, and for gRPC.
pub fn client_ports(member: &InForce) -> [String; 3] {
    let remoting: u16 = member["listenPort"].parse().unwrap();
    [remoting.to_string(), (remoting - 2).to_string(), member["grpcServerPort"].clone()]
}

/// The port of the group's Raft connections.
pub fn raft_port(member: &InForce) -> String {
    member["dLegerPeers"].rsplit(':').next().unwrap().to_owned()
}

/// The directory or file in which the process stores its data.
pub fn store(in_force: &InForce) -> &str {
    in_force.get("storePathRootDir").unwrap_or_else(|| &in_force["kvConfigPath"])
}
