//! Configurations and data directories that a process must refuse. It ends at once, without a panic, and its
//! error names what is wrong.

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::cluster::BOOT_LIMIT;
use crate::support::poll;
use crate::support::ports::HeldPorts;
use crate::support::process::Process;

const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn a_configuration_with_a_missing_or_contradictory_key_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let ports = HeldPorts::new(4);
    let good = settings(&ports, folder.path(), "G", 0);
    // (key, its new value or "-" for no such line, what the error names)
    let cases = [
        ("dLegerSelfId", "n7", "dLegerSelfId"),
        ("dLegerSelfId", "-", "dLegerSelfId"),
        ("dLegerGroup", "-", "dLegerGroup"),
        ("dLegerPeers", "-", "dLegerPeers"),
        ("dLegerPeers", "n0-127.0.0.1:4001;n0-127.0.0.1:4002", "n0"),
        ("dLegerPeers", "n0-127.0.0.1", "dLegerPeers"),
        ("listenPort", "70000", "listenPort"),
        ("flushDiskType", "SOMETIMES", "flushDiskType"),
    ];
    for (key, value, named) in cases {
        let changed = good.lines().filter_map(|line| match line.starts_with(key) {
            true if value == "-" => None,
            true => Some(format!("{key}={value}\n")),
            false => Some(format!("{line}\n")),
        });
        refused("broker", folder.path(), &changed.collect::<String>(), named);
    }
}

#[test]
fn no_kind_of_server_starts_with_a_file_that_protects_less_than_it_seems_to() {
    let folder = tempfile::tempdir().unwrap();
    let ports = HeldPorts::new(4);
    let good = settings(&ports, folder.path(), "G", 0);
    for server in ["broker", "namesrv", "proxy"] {
        let text = format!("{good}\nnamesrvAddr=127.0.0.1:1\nauthenticationEnable=true\n");
        refused(server, folder.path(), &text, "write authenticationEnabled");
    }
    for server in ["broker", "proxy"] {
        let text = format!("{good}\nnamesrvAddr=127.0.0.1:1\nbindAddress=0.0.0.0\n");
        refused(server, folder.path(), &text, "trustedNetworks is missing");
    }
}

#[test]
fn startup_fails_with_the_name_of_a_missing_config_file() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
    command.args(["broker", "-c", "no-such.conf"]).current_dir(folder.path());
    ends_naming(command, folder.path(), "no-such.conf");
}

#[test]
fn startup_fails_with_the_number_of_a_port_in_use() {
    let folder = tempfile::tempdir().unwrap();
    let ports = HeldPorts::new(4);
    let taken = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)).unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    refused("namesrv", folder.path(), &format!("listenPort={port}\n"), &port);

    let good = settings(&ports, folder.path(), "G", 0);
    let changed = good.lines().map(|line| match line.starts_with("listenPort") {
        true => format!("listenPort={port}\n"),
        false => format!("{line}\n"),
    });
    refused("broker", folder.path(), &changed.collect::<String>(), &port);
}

#[test]
fn a_data_directory_of_another_member_or_group_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let ports = HeldPorts::new(4);
    std::fs::write(folder.path().join("own.conf"), settings(&ports, folder.path(), "G", 0))
        .unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
    command.args(["broker", "-c", "own.conf"]).current_dir(folder.path());
    let mut owner = Process::spawn("owner", command, &folder.path().join("owner.log"));
    owner.await_line("boot success", BOOT_LIMIT);
    owner.kill();

    let store = folder.path().join("store").display().to_string();
    refused("broker", folder.path(), &settings(&ports, folder.path(), "H", 0), &store);
    // Members may share a root directory, in which each has its own log. Here n1 finds the log of n0.
    let log = |member| folder.path().join("store").join(format!("dledger-n{member}"));
    std::fs::rename(log(0), log(1)).unwrap();
    refused("broker", folder.path(), &settings(&ports, folder.path(), "G", 1), &store);
}

/// No interface has this address, and yet a connection to it would not leave the machine.
const ELSEWHERE: &str = "0.0.0.0";

#[test]
fn a_member_keeps_the_name_in_its_store_and_exits_restartably_without_its_address() {
    let folder = tempfile::tempdir().unwrap();
    let (ports, store) = (HeldPorts::new(3), folder.path().join("store"));
    let broker = |hosts: [&str; 2], flags: &[&str]| {
        let [client, first, second] = ports.numbers()[..] else { unreachable!() };
        let text = format!(
            "dLegerGroup=G\ndLegerPeers=n0-{}:{first};n1-{}:{second}\nlistenPort={client}\n\
             storePathRootDir={}\nmappedFileSizeCommitLog=1048576\ntrustedNetworks=127.0.0.1\n",
            hosts[0],
            hosts[1],
            store.display()
        );
        std::fs::write(folder.path().join("shared.conf"), text).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
        command.args(flags).args(["-c", "shared.conf"]).current_dir(folder.path());
        command
    };
    let exit_codes = |hosts, named| {
        [&["broker"][..], &["broker", "-p"]]
            .map(|flags| ends_naming(broker(hosts, flags), folder.path(), named))
    };
    assert_eq!(exit_codes([ELSEWHERE; 2], "no member in dLegerPeers has an address"), [1, 78]);

    assert!(broker(["127.0.0.1", ELSEWHERE], &["init"]).output().unwrap().status.success());
    assert_eq!(exit_codes([ELSEWHERE; 2], "has the log of n0, but no member"), [1, 78]);
    assert_eq!(exit_codes([ELSEWHERE, "127.0.0.1"], "has the address of n1"), [1, 78]);
    assert!(!store.join("dledger-n1").exists());

    // Both addresses are this machine's, so only the store can give the name.
    let command = broker(["127.0.0.1"; 2], &["broker"]);
    let member = Process::spawn("n0", command, &folder.path().join("n0.log"));
    member.await_line("boot success", BOOT_LIMIT);
    assert!(!store.join("dledger-n1").exists());
}

/// The configuration of one member of a group of three.
fn settings(ports: &HeldPorts, folder: &Path, group: &str, member: usize) -> String {
    let ports = ports.numbers();
    let store = folder.join("store");
    format!(
        "brokerClusterName=C\nbrokerName={group}\nbrokerIP1=127.0.0.1\nlistenPort={0}\n\
         namesrvAddr=127.0.0.1:9\nstorePathRootDir={1}\nenableDLegerCommitLog=true\n\
         dLegerGroup={group}\n\
         dLegerPeers=n0-127.0.0.1:{2};n1-127.0.0.1:{3};n2-127.0.0.1:{4}\n\
         dLegerSelfId=n{member}\nflushDiskType=SYNC_FLUSH\nmappedFileSizeCommitLog=1048576\n",
        ports[0],
        store.display(),
        ports[1],
        ports[2],
        ports[3],
    )
}

fn refused(role: &str, folder: &Path, text: &str, named: &str) {
    std::fs::write(folder.join("bad.conf"), text).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
    command.args([role, "-c", "bad.conf"]).current_dir(folder);
    ends_naming(command, folder, named);
}

/// Returns the exit code.
fn ends_naming(mut command: Command, folder: &Path, named: &str) -> i32 {
    let log = folder.join("bad.log");
    let file = std::fs::File::create(&log).unwrap();
    command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file);
    let mut child = command.spawn().unwrap();
    let status = poll::until_or_none(LIMIT, || child.try_wait().unwrap());
    let said = std::fs::read_to_string(&log).unwrap();
    let Some(status) = status else {
        child.kill().unwrap();
        child.wait().unwrap();
        panic!("goes on although {named} is wrong: {said}");
    };
    assert!(said.contains(named), "the error does not name {named}: {said}");
    assert!(!said.contains("panicked"), "{said}");
    status.code().filter(|code| *code != 0).unwrap_or_else(|| panic!("ended with {status}: {said}"))
}
