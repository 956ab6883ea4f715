//! The first steps of a RocketMQ user: the `broker.conf` that comes with RocketMQ, and tools that read the
//! broker's figures.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use crate::support::cluster::{BOOT_LIMIT, raftmq};
use crate::support::disk::ROOMY_DISK;
use crate::support::poll;
use crate::support::ports::{HeldPorts, OWN_PORTS};
use crate::support::wire::{SUCCESS, Wire};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);
const TOPIC: &str = "First";
const GET_BROKER_RUNTIME_INFO: i32 = 28;
const GET_ROUTEINFO_BY_TOPIC: i32 = 105;
const DELETE_TOPIC_IN_BROKER: i32 = 215;
const GET_SYSTEM_TOPIC_LIST_FROM_BROKER: i32 = 305;
/// The units that `rocketmq-exporter` knows.
const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];

fn connect(port: u16) -> Wire {
    Wire::connect(SocketAddr::from((Ipv4Addr::LOCALHOST, port))).unwrap()
}

fn body(wire: &mut Wire, code: i32) -> Value {
    let answer = wire.call(code, json!({}), b"").unwrap().succeeded().unwrap();
    serde_json::from_slice(&answer.body).unwrap()
}

#[test]
fn a_rocketmq_broker_conf_starts_a_working_single_node_broker() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    // The Raft port is the client port + 1.
    let ports = HeldPorts::with_steps(&[1, 2, 3, 4]);
    let [client, raft, names, second, third] = ports.numbers()[..] else { panic!("five ports") };
    let settings = format!("listenPort={names}\nkvConfigPath={}/kv\n", directory.display());
    std::fs::write(directory.join("namesrv.conf"), settings).unwrap();
    let name_server = raftmq(directory, "namesrv", &["namesrv.conf".to_owned()]);
    name_server.await_line("boot success", BOOT_LIMIT);
    let file = format!(
        "brokerClusterName = DefaultCluster\nbrokerName = broker-a\nbrokerId = 0\ndeleteWhen = 04\n\
         fileReservedTime = 48\nbrokerRole = ASYNC_MASTER\nflushDiskType = ASYNC_FLUSH\n\
         brokerIP1 = localhost\nlistenPort = {client}\nnamesrvAddr = 127.0.0.1:{names}\n\
         storePathRootDir = {}/store\n{OWN_PORTS}{ROOMY_DISK}",
        directory.display()
    );
    std::fs::write(directory.join("broker.conf"), &file).unwrap();
    let mut broker = raftmq(directory, "broker", &["broker.conf".to_owned()]);
    broker.await_line(&format!("[broker-a, localhost:{client}] boot success"), BOOT_LIMIT);
    assert!(broker.said("nothing is replicated"));

    let mut wire = connect(client);
    poll::until("the broker leads", LIMIT, || wire.create_topic(TOPIC, 1).ok());
    wire.request_send(TOPIC, 0, b"hello").unwrap();
    assert_eq!(wire.receive().unwrap().code, SUCCESS);
    let route = poll::until("the name server knows the topic", LIMIT, || {
        let asked = connect(names).call(GET_ROUTEINFO_BY_TOPIC, json!({"topic": TOPIC}), b"");
        asked.unwrap().succeeded().ok()
    });
    let route = String::from_utf8(route.body).unwrap();
    assert!(route.contains(&format!("\"localhost:{client}\"")), "a name stays a name: {route}");

    let reply_topic = "DefaultCluster_REPLY_TOPIC";
    poll::until("the first leader has created the system topics", LIMIT, || {
        let system = body(&mut wire, GET_SYSTEM_TOPIC_LIST_FROM_BROKER);
        system["topicList"].as_array().unwrap().contains(&json!(reply_topic)).then_some(())
    });
    let refused = wire.call(DELETE_TOPIC_IN_BROKER, json!({"topic": reply_topic}), b"").unwrap();
    assert!(refused.remark.contains("conflict with system topic"), "{refused:?}");

    let runtime = body(&mut wire, GET_BROKER_RUNTIME_INFO);
    let figures: BTreeMap<String, String> =
        serde_json::from_value(runtime["table"].clone()).unwrap();
    assert_readable(&figures);

    // Two new members would be a majority without the old one, and could lead a second group of the same name.
    broker.kill();
    let group = format!(
        "dLegerGroup=broker-a\ndLegerSelfId=n0\n\
         dLegerPeers=n0-127.0.0.1:{raft};n1-127.0.0.1:{second};n2-127.0.0.1:{third}\n"
    );
    std::fs::write(directory.join("broker.conf"), format!("{file}{group}")).unwrap();
    let mut broker = raftmq(directory, "broker", &["broker.conf".to_owned()]);
    assert_eq!(broker.wait().code(), Some(1));
    assert!(broker.said("add the others with raftmq admin addMember"), "{}", broker.tail());
}

#[test]
fn startup_rejects_a_rocketmq_store_and_leaves_it_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let store = directory.join("store");
    std::fs::create_dir_all(store.join("commitlog")).unwrap();
    std::fs::write(store.join("checkpoint"), [0; 4096]).unwrap();
    let ports = HeldPorts::with_steps(&[1]);
    let file = format!(
        "brokerName=broker-a\nbrokerIP1=127.0.0.1\nlistenPort={}\nstorePathRootDir={}\n{OWN_PORTS}",
        ports.numbers()[0],
        store.display()
    );
    std::fs::write(directory.join("broker.conf"), file).unwrap();
    let mut broker = raftmq(directory, "broker", &["broker.conf".to_owned()]);
    assert_eq!(broker.wait().code(), Some(1));
    assert!(broker.said("holds RocketMQ's own store"), "{}", broker.tail());
    let names = std::fs::read_dir(&store).unwrap().map(|file| file.unwrap().file_name());
    let names: std::collections::BTreeSet<_> = names.collect();
    assert_eq!(names, ["checkpoint", "commitlog"].map(Into::into).into());
}

/// Parses the values as `rocketmq-exporter` does. It exports no figures of a broker if one of them cannot be
/// parsed.
fn assert_readable(figures: &BTreeMap<String, String>) {
    let size = |text: &str| {
        let (number, unit) = text.split_once(' ').unwrap_or_else(|| panic!("no unit: {text:?}"));
        assert!(UNITS.contains(&unit), "{text:?}");
        number.parse::<f64>().unwrap()
    };
    let capacity = figures["commitLogDirCapacity"].strip_prefix("Total : ").unwrap();
    let (total, free) = capacity.strip_suffix('.').unwrap().split_once(", Free : ").unwrap();
    assert!(size(total) > 0.0 && size(free) >= 0.0);
    assert_eq!(size(&figures["remainHowManyDataToFlush"]), 0.0);
    for rates in ["putTps", "getMissTps", "getTransferedTps", "getTotalTps", "getFoundTps"] {
        let parsed: Vec<f64> =
            figures[rates].split(' ').map(|rate| rate.parse().unwrap()).collect();
        assert_eq!(parsed.len(), 3, "{rates}");
    }
    let times = figures["putMessageDistributeTime"].trim().split(' ');
    let counts = times.map(|part| part.split_once("]:").unwrap().1.parse::<u64>().unwrap());
    assert!(counts.sum::<u64>() > 0, "something was written: {figures:?}");
}
