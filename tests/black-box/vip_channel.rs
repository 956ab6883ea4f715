//! Old clients use the VIP channel, a port two below a broker's own. A broker serves them there, but leaves the
//! port to a program that is configured to listen on it.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::cluster::{BOOT_LIMIT, raftmq};
use crate::support::disk::ROOMY_DISK;
use crate::support::official::{java, prepared, say};
use crate::support::poll;
use crate::support::ports::HeldPorts;
use crate::support::process::Process;
use crate::support::wire::{SUCCESS, Wire};
use serde_json::json;

const TOPIC: &str = "VipChannel";
const GET_ROUTEINFO_BY_TOPIC: i32 = 105;
const LIMIT: Duration = Duration::from_secs(60);
const CLIENT_LIMIT: Duration = Duration::from_secs(180);
const OLD_CLIENT: &str = "4.3.0";

fn local(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Starts a group of one member.
fn broker(directory: &Path, name: &str, listen_port: u16, raft_port: u16, more: &str) -> Process {
    let settings = format!(
        "brokerName={name}\nbrokerIP1=127.0.0.1\nlistenPort={listen_port}\nstorePathRootDir={}\n\
         dLegerGroup={name}\ndLegerPeers=n0-127.0.0.1:{raft_port}\ndLegerSelfId=n0\n\
         mappedFileSizeCommitLog=67108864\n{ROOMY_DISK}{more}",
        directory.join(name).display()
    );
    let file = format!("{name}.conf");
    std::fs::write(directory.join(&file), settings).unwrap();
    let broker = raftmq(directory, "broker", &[file]);
    broker.await_line("boot success", BOOT_LIMIT);
    broker
}

/// Creates the topic on the broker that listens on this port.
fn create_topic(port: u16) {
    poll::until("the broker leads", LIMIT, || {
        Wire::connect(local(port)).unwrap().create_topic(TOPIC, 1).ok()
    });
}

fn send(port: u16) -> i64 {
    let mut wire = Wire::connect(local(port)).unwrap();
    wire.request_send(TOPIC, 0, b"hello").unwrap();
    let answer = wire.receive().unwrap();
    assert_eq!(answer.code, SUCCESS, "{answer:?}");
    answer.number("queueOffset")
}

#[test]
fn a_broker_releases_its_vip_channel_port_when_another_broker_needs_to_listen_on_it() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let ports = HeldPorts::with_steps(&[2, 3, 4]);
    let [below, own, raft, other_raft] = ports.numbers()[..] else { panic!("four ports") };
    let mut upper = broker(directory, "upper", own, raft, "");
    create_topic(own);
    assert_eq!((send(own), send(below), send(own)), (0, 1, 2), "both ports are one server's");
    // A connection to the lower port survives when another broker takes over the port.
    let mut early = Wire::connect(local(below)).unwrap();

    let mut lower = broker(directory, "lower", below, other_raft, "");
    create_topic(below);
    assert_eq!((send(below), send(own)), (0, 3), "each port is its own broker's");
    assert_eq!(early.max_offset(TOPIC, 0).unwrap(), 4);
    assert!(upper.said("goes to another program of this machine"));

    // While the lower broker is down, its clients must not reach the upper one.
    lower.kill();
    upper.kill();
    let upper = broker(directory, "upper", own, raft, "");
    assert!(Wire::connect(local(below)).is_err());
    assert!(upper.said("has been in other use on this machine"));
    let _lower = broker(directory, "lower", below, other_raft, "");
    assert_eq!(send(below), 1);
}

#[test]
fn an_old_java_client_sends_and_consumes_with_its_defaults() {
    let home = prepared(&format!("java-{OLD_CLIENT}"), &["java", "mvn"]);
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let ports = HeldPorts::with_steps(&[2, 3, 4]);
    let [_below, own, raft, name_server] = ports.numbers()[..] else { panic!("four ports") };
    let settings = format!("listenPort={name_server}\nkvConfigPath={}/kv\n", directory.display());
    std::fs::write(directory.join("namesrv.conf"), settings).unwrap();
    let names = raftmq(directory, "namesrv", &["namesrv.conf".to_owned()]);
    names.await_line("boot success", BOOT_LIMIT);
    let name_servers = local(name_server).to_string();
    let more = format!("namesrvAddr={name_servers}\n");
    let _broker = broker(directory, "one", own, raft, &more);
    // This client asks for a template topic that only brokers of its own version offer.
    create_topic(own);
    poll::until("the name server knows the topic", LIMIT, || {
        let mut names = Wire::connect(local(name_server)).unwrap();
        let route = names.call(GET_ROUTEINFO_BY_TOPIC, json!({"topic": TOPIC}), b"").unwrap();
        (route.code == SUCCESS).then_some(())
    });

    let mut command = java(&home, "VipChannel", directory, &name_servers);
    // The client's Netty is older than Java's module system.
    command.env("JDK_JAVA_OPTIONS", "--add-opens=java.base/java.nio=ALL-UNNAMED");
    let client = Process::spawn("Java client", command, &directory.join("client.log"));
    let deadline = Instant::now() + CLIENT_LIMIT;
    let mut passed = 0;
    while let Some(line) = client.next_line(deadline) {
        assert!(!line.starts_with("FAIL"), "{line}\n{}", client.tail());
        passed += usize::from(line.starts_with("PASS"));
    }
    say(&format!("Java client {OLD_CLIENT} with the VIP channel: {passed} of 2 cases passed"));
    assert_eq!(passed, 2, "{}", client.tail());
}
