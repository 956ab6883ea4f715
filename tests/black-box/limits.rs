//! OS resource limits are handled like overload: a broker rejects excess clients, a log may have more files than the
//! open file limit, and no member exits.

use std::io::{ErrorKind, Read as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::support::cluster::{BOOT_LIMIT, Cluster, built};
use crate::support::disk::ROOMY_DISK;
use crate::support::load::Acknowledged;
use crate::support::poll;
use crate::support::ports::HeldPorts;
use crate::support::process::Process;
use crate::support::wire::{SUCCESS, Wire};
use rustix::process::{Pid, Resource, Rlimit, prlimit};

const TOPIC: &str = "Limits";
const LIMIT: Duration = Duration::from_secs(60);

/// Opens connections that send nothing.
fn idle(address: SocketAddr, count: usize) -> Vec<TcpStream> {
    (0..count).map(|_| TcpStream::connect(address).unwrap()).collect()
}

/// Whether the peer has reset the connection.
fn is_refused(mut connection: &TcpStream) -> bool {
    connection.set_nonblocking(true).unwrap();
    match connection.read(&mut [0]) {
        Ok(bytes) => panic!("an idle connection was told {bytes} bytes"),
        Err(error) => error.kind() != ErrorKind::WouldBlock,
    }
}

fn await_refused(connections: &[TcpStream]) {
    poll::until("clients are sent away", LIMIT, || {
        connections.iter().any(is_refused).then_some(())
    });
}

fn await_closed(connections: &[TcpStream]) {
    poll::until("strangers are sent away", LIMIT, || {
        let closed = connections.iter().filter(|connection| is_closed(connection)).count();
        (closed + 100 > connections.len()).then_some(())
    });
}

fn is_closed(mut connection: &TcpStream) -> bool {
    connection.set_nonblocking(true).unwrap();
    !matches!(connection.read(&mut [0]), Err(error) if error.kind() == ErrorKind::WouldBlock)
}

/// Starts the program with a limit on open files, as a shell sets it.
fn under_limit(limit: &str, role: &str, file: &Path) -> Process {
    let mut command = Command::new("sh");
    let script = format!("ulimit {limit} && exec \"$0\" \"$@\"");
    command.args(["-c", &script]).arg(built()).arg(role).arg("-c").arg(file);
    Process::spawn(role, command, &file.with_extension("log"))
}

#[test]
fn connections_beyond_the_open_file_limit_are_rejected_without_a_failover() {
    let mut cluster = Cluster::start();
    let (leader, _) = cluster.await_leader(None);
    let mut sender = cluster.connect(leader);
    sender.create_topic(TOPIC, 1).unwrap();
    let term = cluster.term_of(leader);
    for member in 0..3 {
        let process = Pid::from_raw(cluster.process(member).id().try_into().unwrap());
        let limit = Rlimit { current: Some(256), maximum: Some(256) };
        prlimit(process, Resource::Nofile, limit).unwrap();
    }
    let crowds: Vec<_> = (0..3).map(|member| idle(cluster.address(member), 300)).collect();
    crowds.iter().for_each(|crowd| await_refused(crowd));
    // Connections to the Raft ports are closed too, and do not disturb the members.
    let strangers: Vec<_> = (0..3).map(|member| idle(cluster.raft_address(member), 300)).collect();
    strangers.iter().for_each(|crowd| await_closed(crowd));

    let mut all = Acknowledged::default();
    for number in 0..200 {
        let body = format!("message {number}").into_bytes();
        sender.request_send(TOPIC, 0, &body).unwrap();
        let answer = sender.receive().unwrap();
        assert_eq!(answer.code, SUCCESS, "{answer:?}");
        all.add(0, answer.number("queueOffset"), body);
    }
    // `doctor` is a client too and is rejected, unless a member has closed a file since.
    let full = cluster.ask_admin(&["doctor"]);
    assert!(full.code > 0, "{full:?}");
    assert!(full.printed.contains("no room for more clients"), "{full:?}");

    drop(crowds);
    let said = poll::until("there is room again", LIMIT, || {
        let doctor = cluster.ask_admin(&["doctor"]);
        doctor.printed.contains("3 of 3 brokers answered").then_some(doctor.printed)
    });
    assert!(said.contains("it may have 256 files open"), "{said}");
    assert_eq!(cluster.term_of(leader), term, "nobody else had to lead");
    for member in 0..3 {
        assert_eq!(cluster.process_mut(member).ended(), None);
        let lines = cluster.process(member).output();
        let told = lines.lines().filter(|line| line.contains("there is no room for more clients"));
        assert!((1..10).contains(&told.count()), "one line for many");
    }
    all.assert_stored(&mut cluster.connect(leader), TOPIC, 1);
}

#[test]
fn the_soft_open_file_limit_is_raised_at_startup() {
    let directory = tempfile::tempdir().unwrap();
    let ports = HeldPorts::new(1);
    let file = directory.path().join("namesrv.conf");
    std::fs::write(&file, format!("listenPort={}\n", ports.numbers()[0])).unwrap();
    let name_server = under_limit("-Sn 64", "namesrv", &file);
    name_server.await_line("The Name Server boot success", BOOT_LIMIT);
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, ports.numbers()[0]));
    let mut clients: Vec<_> = (0..200).map(|_| Wire::connect(address).unwrap()).collect();
    for client in &mut clients {
        assert!(client.members("Nobody").unwrap().is_empty());
    }
}

#[test]
fn a_log_can_have_more_segments_than_the_open_file_limit() {
    const MESSAGES: usize = 1_200;
    let directory = tempfile::tempdir().unwrap();
    let ports = HeldPorts::new(2);
    let [client, peer] = ports.numbers()[..] else { panic!("two ports") };
    let store = directory.path().join("store");
    let file = directory.path().join("broker.conf");
    let settings = format!(
        "brokerName=One\nbrokerIP1=127.0.0.1\nlistenPort={client}\nstorePathRootDir={}\n\
         dLegerGroup=One\ndLegerPeers=n0-127.0.0.1:{peer}\ndLegerSelfId=n0\n\
         mappedFileSizeCommitLog=65536\n{ROOMY_DISK}",
        store.display()
    );
    std::fs::write(&file, settings).unwrap();
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, client));
    let start = || {
        let broker = under_limit("-n 128", "broker", &file);
        broker.await_line("boot success", BOOT_LIMIT);
        broker
    };
    let mut broker = start();
    let mut wire = poll::until("it leads", LIMIT, || {
        let mut wire = Wire::connect(address).unwrap();
        wire.create_topic(TOPIC, 1).ok().map(|()| wire)
    });
    let mut all = Acknowledged::default();
    for number in 0..MESSAGES {
        let body = [format!("message {number} ").as_bytes(), &[b'x'; 16_000]].concat();
        wire.request_send(TOPIC, 0, &body).unwrap();
        let answer = wire.receive().unwrap();
        assert_eq!(answer.code, SUCCESS, "{answer:?}");
        all.add(0, answer.number("queueOffset"), body);
    }
    all.assert_stored(&mut wire, TOPIC, 1);
    broker.kill();
    broker = start();
    all.assert_stored(&mut Wire::connect(address).unwrap(), TOPIC, 1);
    assert_eq!(broker.ended(), None);
    let is_segment =
        |name: &str| name.len() == 20 && name.bytes().all(|byte| byte.is_ascii_digit());
    let segments = walk(&store).into_iter().filter(|name| is_segment(name)).count();
    assert!(segments > 256, "{segments}");
}

#[test]
fn broker_memory_stays_bounded_when_clients_do_not_read_pull_responses() {
    const MESSAGES: usize = 24;
    const MESSAGE_BYTES: usize = 900_000;
    let settings = "memoryBudgetBytes=33554432\nmaxTransferBytesOnMessageInMemory=4194304";
    let cluster = Cluster::start_with(settings);
    let (leader, _) = cluster.await_leader(None);
    let mut sender = cluster.connect(leader);
    sender.create_topic(TOPIC, 1).unwrap();
    let mut all = Acknowledged::default();
    let mut send = |number: usize, bytes: usize| {
        let mut body = format!("message {number} ").into_bytes();
        body.resize(bytes, b'x');
        sender.request_send(TOPIC, 0, &body).unwrap();
        let answer = sender.receive().unwrap();
        assert_eq!(answer.code, SUCCESS, "{answer:?}");
        all.add(0, answer.number("queueOffset"), body);
    };
    (0..MESSAGES).for_each(|number| send(number, MESSAGE_BYTES));
    let before_mib = most_memory_mib(cluster.process(leader));
    // Each client leaves twenty answers of 4 MiB unread.
    let clients: Vec<_> = (0..100)
        .map(|_| {
            let mut client = cluster.connect(leader);
            (0..20).for_each(|from| client.request_pull(TOPIC, 0, from, 32).map(drop).unwrap());
            client
        })
        .collect();
    poll::until("some are disconnected", LIMIT, || {
        cluster.process(leader).said("clients that do not read their answers").then_some(())
    });
    (0..100).for_each(|number| send(MESSAGES + number, 100));
    let taken_mib = most_memory_mib(cluster.process(leader)) - before_mib;
    assert!(taken_mib < 200, "{taken_mib} MiB");
    drop(clients);
    all.assert_stored(&mut cluster.connect(leader), TOPIC, 1);
}

/// The peak memory of a process.
fn most_memory_mib(process: &Process) -> i64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.id())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    peak.trim().trim_end_matches(" kB").parse::<i64>().unwrap() / 1024
}

/// The names of all files below a directory.
fn walk(directory: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        match entry.file_type().unwrap().is_dir() {
            true => names.extend(walk(&entry.path())),
            false => names.push(entry.file_name().into_string().unwrap()),
        }
    }
    names
}
