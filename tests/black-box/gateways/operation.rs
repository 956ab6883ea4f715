//! What operators do with a group that serves MQTT and AMQP.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};

use rustix::process::{Pid, Resource, Rlimit, Signal, kill_process, prlimit};

use super::*;
use crate::support::cluster::BROKER_NAME;
use crate::support::fleet::Fleet;
use crate::support::ports::HeldPorts;
use crate::support::wire::Wire;

const NO_PERMISSION: i32 = 16;

fn pid(cluster: &mut Cluster, member: usize) -> Pid {
    Pid::from_raw(cluster.process(member).id().try_into().unwrap()).unwrap()
}

#[test]
fn admin_imports_amqp_definitions_purges_queues_and_deletes_mqtt_state() {
    let cluster = start("");
    let (mut lamp, mut application) = (device(&cluster, "lamp"), application(&cluster));
    let run =
        |line: &str| cluster.ask_admin(&Vec::from_iter(line.split(' ').chain(["-g", BROKER_NAME])));
    let export = json!({
        "policies": [{"name": "retry"}],
        "bindings": [{"source": "x", "destination": "q", "destination_type": "queue", "routing_key": "a.*"}],
        "queues": [
            {"name": "q", "vhost": "/", "durable": true, "arguments": {"x-max-length": 2}},
            {"name": "q", "vhost": "unknown", "durable": true},
        ],
        "exchanges": [{"name": "x", "vhost": "/", "type": "topic", "durable": true}],
    });
    let file = cluster.directory().join("definitions.json");
    std::fs::write(&file, format!("\u{feff}{export}")).unwrap();
    for (command, printed) in
        [("purgeQueue", "messages purged: 2"), ("deleteQueue", "with the queue: 2")]
    {
        let answer = run(&format!("importDefinitions -f {}", file.display()));
        assert!(!answer.success() && answer.printed.contains("declared: 3"), "{answer:?}");
        assert!(
            ["\"retry\" of policies", "amqpVirtualHosts"]
                .iter()
                .all(|it| answer.problem.contains(it))
        );
        application.send(&amqp::publish("x", "a.b", "m").repeat(3));
        assert_eq!(
            application.ask(&amqp::declare_queue("q", amqp::PASSIVE, &[])),
            Some(Event::Declared(2))
        );
        assert!(run(&format!("{command} -q q")).printed.contains(printed));
    }
    assert!(run("purgeQueue -q q").problem.contains("no queue \"q\""));
    lamp.ask(&Publish { is_retained: true, ..Publish::new("home/lamp", "on", 1) }.encode());
    for count in [1, 0] {
        assert_eq!(
            run("deleteRetained -t home/#").printed,
            format!("retained messages deleted: {count}\n")
        );
        assert_eq!(run("deleteSession -i lamp").success(), count == 1);
    }
    assert_eq!(lamp.next(), Some(Packet::Disconnect(0x98)));
    assert!(order(&cluster, "auditLog").contains(r#"{"deleteSession":"lamp"}"#));
}

#[test]
fn a_stopping_broker_sends_mqtt_and_amqp_clients_a_shutdown_reason_code() {
    let mut cluster = start("");
    let leader = cluster.await_leader(None).0;
    for member in [(leader + 1) % 3, leader] {
        let mut device = mqtt_at(cluster.mqtt_addresses()[member], Connect::default());
        let mut application = amqp_at(cluster.amqp_addresses()[member], ANYBODY);
        kill_process(pid(&mut cluster, member), Signal::TERM).unwrap();
        assert_eq!(
            (device.next(), application.next()),
            (Some(Packet::Disconnect(0x8b)), Some(Event::Closed(320)))
        );
    }
}

#[test]
fn mqtt_connections_cannot_exhaust_file_descriptors_needed_for_admin_requests() {
    let mut cluster = start("");
    await_gateways(&cluster, ANYBODY);
    let (leader, limit) =
        (cluster.await_leader(None).0, Rlimit { current: Some(256), maximum: Some(256) });
    prlimit(Some(pid(&mut cluster, leader)), Resource::Nofile, limit).unwrap();
    let devices = Vec::from_iter((0..256).map_while(|_| {
        let mut link =
            Link::over(TcpStream::connect(cluster.mqtt_addresses()[leader]).ok()?, mqtt::decode);
        link.ask(&Connect::default().encode()).map(|_| link)
    }));
    assert!((1..256).contains(&devices.len()));
    [(); 20]
        .map(|()| cluster.connect(leader))
        .iter_mut()
        .for_each(|wire| wire.create_topic("Open", 1).unwrap());
}

/// Starts a proxy to a name server that hides, by renaming them, the fields that RocketMQ's name server does not send.
fn without_extensions(name_server: String) -> SocketAddr {
    fn answer(mut server: &TcpStream, mut client: &TcpStream) -> std::io::Result<()> {
        let mut length = [0; 4];
        server.read_exact(&mut length)?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        server.read_exact(&mut frame)?;
        for field in ["gatewayGroup", "raftTakesHeartbeats"] {
            if let Some(at) = frame.windows(field.len()).position(|it| it == field.as_bytes()) {
                frame[at] = b'_';
            }
        }
        client.write_all(&[&length, &frame[..]].concat())
    }
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(server) = TcpStream::connect(&name_server) else { continue };
            let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            std::thread::spawn(move || {
                _ = std::io::copy(&mut from, &mut to);
                to.shutdown(std::net::Shutdown::Both)
            });
            std::thread::spawn(move || while answer(&server, &client).is_ok() {});
        }
    });
    address
}

#[test]
fn a_broker_rejects_sends_to_mqtt_clients_when_another_raft_group_runs_the_gateway() {
    refuses_for_another_group(Fleet::bootstrap(&["a", "b"], 1));
}

#[test]
fn a_broker_discovers_another_raft_groups_mqtt_gateway_via_a_plain_name_server() {
    let fleet = Fleet::bootstrap(&["a", "b"], 1);
    let file = fleet.directory().join("n0-b.conf");
    let lines = std::fs::read_to_string(&file).unwrap();
    let name_server = lines.lines().rev().find_map(|it| it.strip_prefix("namesrvAddr=")).unwrap();
    let relay = without_extensions(name_server.to_owned());
    std::fs::write(file, format!("{lines}\nnamesrvAddr={relay}\nregisterNameServerPeriod=3000\n"))
        .unwrap();
    refuses_for_another_group(fleet);
}

fn refuses_for_another_group(mut fleet: Fleet) {
    let ports = HeldPorts::new(2);
    fleet.order("updateTopic -c RaftCluster -t Home");
    let send = |fleet: &Fleet, group, origin| {
        let mut wire = Wire::connect(fleet.address(group, 0)).ok()?;
        wire.request_send_with("Home", 0, &[("originMqttTopic", origin)], b"open").ok()?;
        Some(wire.receive().ok()?.code)
    };
    let give_port = |fleet: &mut Fleet, group: &str, port: u16| {
        let file = fleet.directory().join(format!("n0-{group}.conf"));
        let lines = std::fs::read_to_string(&file).unwrap();
        std::fs::write(file, format!("{lines}\nmqttPort={port}\n")).unwrap();
        fleet.kill_all();
        fleet.restart(0);
    };
    assert_eq!(send(&fleet, "b", "Home/door"), Some(0));
    give_port(&mut fleet, "a", ports.numbers()[0]);
    poll::until("b refuses", LIMIT, || {
        send(&fleet, "b", "Home/door").filter(|it| *it == NO_PERMISSION)
    });
    assert_eq!([send(&fleet, "a", "Home/door"), send(&fleet, "b", "Forwarded/door")], [Some(0); 2]);
    give_port(&mut fleet, "b", ports.numbers()[1]);
    poll::until("doctor names both", LIMIT, || {
        fleet.admin("doctor").printed.contains("serves MQTT or AMQP beside a").then_some(())
    });
}
