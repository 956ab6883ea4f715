//! Members behind a load balancer, where a client may reach any member. tests/machines uses a real balancer.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use raftmq_model::{amqp, mqtt};
use serde_json::{Value, json};

use crate::support::cluster::{Cluster, GATEWAYS, GRPC_PORT};
use crate::support::gateways::Link;
use crate::support::poll;
use crate::support::wire::{Answer, Wire};

/// No test connects to the address.
const BALANCED: &str = "groupAddress=mq.invalid:10911\ngroupAddressOnly=true\ngroupAddressCheckEnable=false\n\
     trustedNetworks=192.0.2.0/24\n";
const LIMIT: Duration = Duration::from_secs(60);
const NOT_AVAILABLE: i32 = 14;
const IDS_CHANGED: i32 = 40;

/// A cluster with the topic `Orders`, and its members with the leader first.
fn start(settings: &str) -> (Cluster, [usize; 3]) {
    let cluster = Cluster::start_with(settings);
    let leader = cluster.await_leader(None).0;
    cluster.connect(leader).create_topic("Orders", 2).unwrap();
    cluster.await_equal_logs(LIMIT);
    (cluster, [0, 1, 2].map(|step| (leader + step) % 3))
}

/// Like `Wire::call`, but skips the notifications that a consumer receives.
fn call(wire: &mut Wire, code: i32, ext: Value, body: &str) -> Answer {
    let opaque = wire.request(code, ext, body.as_bytes()).unwrap();
    std::iter::repeat_with(|| wire.receive().unwrap()).find(|it| it.opaque == opaque).unwrap()
}

fn join(wire: &mut Wire, client_id: &str) {
    let subscription =
        json!({ "topic": "Orders", "subString": "*", "subVersion": 7, "expressionType": "TAG" });
    let consumer = json!({ "groupName": "reader", "subscriptionDataSet": [subscription] });
    let heartbeat = json!({ "clientID": client_id, "consumerDataSet": [consumer] });
    call(wire, 34, json!({}), &heartbeat.to_string()).succeeded().unwrap();
}

fn listed(wire: &mut Wire) -> Value {
    let body = call(wire, 38, json!({ "consumerGroup": "reader" }), "").body;
    serde_json::from_slice::<Value>(&body).unwrap_or_default()["consumerIdList"].take()
}

/// A pull that names no subscription, and may be parked.
fn pull(hold_ms: u32) -> Value {
    json!({
        "consumerGroup": "reader", "topic": "Orders", "queueId": "0", "queueOffset": "0", "maxMsgNums": "1",
        "sysFlag": "2", "commitOffset": "0", "suspendTimeoutMillis": hold_ms.to_string(), "subVersion": "7",
        "expressionType": "TAG",
    })
}

#[test]
fn a_follower_forwards_the_sends_of_a_connection_in_their_order() {
    let (cluster, [_, follower, _]) = start("");
    let mut wire = cluster.connect(follower);
    for _ in 0..40 {
        (0..50).for_each(|_| drop(wire.request_send("Orders", 0, b"step")));
        for _ in 0..50 {
            let answer = wire.receive().unwrap().succeeded().unwrap();
            assert_eq!(answer.number("queueOffset") + 1, i64::from(answer.opaque));
        }
    }
}

#[test]
fn consumers_connected_to_different_followers_join_the_same_group() {
    let (cluster, members) = start(BALANCED);
    let [mut at_leader, mut first, mut second] = members.map(|member| cluster.connect(member));
    (at_leader.language, first.language) = ("GO", "GO");
    join(&mut first, "first");
    assert_eq!(call(&mut at_leader, 11, pull(1), "").code, 19, "the leader has the subscription");
    let mut name_server = Wire::connect(cluster.name_servers().parse().unwrap()).unwrap();
    let route: Value = poll::until("the retry topic has a route", LIMIT, || {
        serde_json::from_slice(
            &call(&mut name_server, 105, json!({ "topic": "%RETRY%reader" }), "").body,
        )
        .ok()
    });
    assert_eq!(route["brokerDatas"][0]["brokerAddrs"], json!({ "0": "mq.invalid:10911" }));

    let mut await_list = |ids: Value| {
        poll::until("the list", LIMIT, || (listed(&mut at_leader) == ids).then_some(()))
    };
    join(&mut second, "second");
    await_list(json!(["first", "second"]));
    assert_eq!(first.receive().unwrap().code, IDS_CHANGED);
    drop(second);
    await_list(json!(["first"]));
    assert_eq!(first.receive().unwrap().code, IDS_CHANGED);
}

#[test]
fn an_offset_commit_on_a_new_connection_without_a_pull_triggers_a_consumer_rebalance() {
    let (cluster, [leader, ..]) = start(BALANCED);
    let mut former = cluster.connect(leader);
    join(&mut former, "one");
    for language in ["GO", "JAVA"] {
        let mut back = cluster.connect(leader);
        back.language = language;
        let commit = json!({ "consumerGroup": "reader", "topic": "Orders", "queueId": "0", "commitOffset": "0" });
        back.request(15, commit, b"").unwrap();
        while back.receive().unwrap().code != IDS_CHANGED {}
        assert_eq!(listed(&mut back), json!(["raftmq@rebalance"]));
        assert_eq!(listed(&mut former), json!(["one"]));
        while back.receive().unwrap().code != IDS_CHANGED {}
        assert_eq!(listed(&mut back), json!(["one"]));
    }
}

#[test]
fn a_go_consumer_that_pulls_only_its_retry_queue_after_a_reconnect_is_rebalanced() {
    let (cluster, [leader, ..]) = start(BALANCED);
    let (mut former, mut back) = (cluster.connect(leader), cluster.connect(leader));
    join(&mut former, "go");
    back.language = "GO";
    let mut retries = pull(1);
    retries["topic"] = "%RETRY%reader".into();
    for code in [15, 11] {
        back.request(code, retries.clone(), b"").unwrap();
    }
    while back.receive().unwrap().code != IDS_CHANGED {}
    assert_eq!(listed(&mut back), json!(["raftmq@rebalance"]));
}

#[test]
fn a_draining_broker_does_not_trigger_a_rebalance_of_a_go_consumer() {
    let (mut cluster, [leader, ..]) = start(&format!("{BALANCED}drainTimeoutMs=35000"));
    let (mut former, mut back) = (cluster.connect(leader), cluster.connect(leader));
    join(&mut former, "go");
    back.language = "GO";
    call(&mut back, 11, pull(1), "");
    cluster.process_mut(leader).terminate();
    poll::until("the member sends its clients away", LIMIT, || {
        cluster.process(leader).said("sent away").then_some(())
    });
    let commit = json!({ "consumerGroup": "reader", "topic": "Orders", "queueId": "1", "commitOffset": "0" });
    // On a busy machine the connection may have ended already.
    let _ = back.request(15, commit, b"");
    while let Ok(heard) = back.receive() {
        assert_ne!(heard.code, IDS_CHANGED);
    }
}

#[test]
fn an_isolated_member_disconnects_clients_until_it_has_a_leader() {
    let (mut cluster, [leader, follower, alone]) =
        start(&format!("{BALANCED}grpcServerPort={GRPC_PORT}\nproxyProtocolAddresses=127.0.0.1"));
    let (mut consumer, grpc) = (cluster.connect(alone), cluster.grpc_addresses()[alone]);
    let await_grpc = |is_served| {
        poll::until("the gRPC port", LIMIT, || {
            (serves(grpc, "", HTTP2).is_some() == is_served).then_some(())
        });
    };
    join(&mut consumer, "reader");
    cluster.await_equal_logs(LIMIT);
    await_grpc(true);
    [leader, follower].into_iter().for_each(|member| cluster.process_mut(member).pause());
    poll::until("a parked pull fails", LIMIT, || {
        (call(&mut consumer, 11, pull(20_000), "").code == NOT_AVAILABLE).then_some(())
    });
    assert_eq!(consumer.receive().unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
    await_grpc(false);
    assert!(serves(grpc, &header("192.0.2.7"), HTTP2).is_some(), "a balancer's last resort");
    cluster.process_mut(follower).resume();
    await_grpc(true);
    cluster.process_mut(leader).resume();
}

const HTTP2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

fn header(client: &str) -> String {
    format!("PROXY TCP4 {client} 192.0.2.100 4711 1\r\n")
}

/// Sends `header` and `opening`, and returns the connection if the server responds.
fn serves(address: SocketAddr, header: &str, opening: &[u8]) -> Option<Link<u8>> {
    let mut link =
        Link::over(TcpStream::connect(address).unwrap(), |bytes| Some((*bytes.first()?, 1)));
    link.ask(&[header.as_bytes(), opening].concat()).map(|_| link)
}

#[test]
fn every_port_uses_the_proxy_protocol_client_address_from_a_trusted_balancer() {
    const CONNECTIONS_MAX: usize = 20;
    let (cluster, [leader, follower, _]) = start(&format!(
        "{GATEWAYS}grpcServerPort={GRPC_PORT}\nproxyProtocolAddresses=127.0.0.1\n\
         clientConnectionsMax={CONNECTIONS_MAX}\ntrustedNetworks=192.0.2.0/24"
    ));
    let mut stream = TcpStream::connect(cluster.address(follower)).unwrap();
    stream.write_all(header("192.0.2.7").as_bytes()).unwrap();
    let mut producer = Wire::over(stream).unwrap();
    producer.request_send("Orders", 0, b"named").unwrap();
    let id = &producer.receive().unwrap().succeeded().unwrap().ext["msgId"];
    assert!(cluster.admin(&["queryMsgById", "-t", "Orders", "-i", id]).contains("192.0.2.7:4711"));

    let connect =
        |number| mqtt::Connect { client_id: &format!("c{number}"), ..Default::default() }.encode();
    let openings: [(_, &dyn Fn(usize) -> Vec<u8>); 4] = [
        (cluster.address(leader), &|_| b"\0\0\0\x11\0\0\0\x0d{\"code\":9001}".to_vec()),
        (cluster.grpc_addresses()[leader], &|_| HTTP2.to_vec()),
        (cluster.mqtt_addresses()[leader], &connect),
        (cluster.amqp_addresses()[leader], &|_| amqp::opening(("guest", "guest"))),
    ];
    for (address, opening) in openings {
        let from = |client, number| serves(address, &header(client), &opening(number));
        let served = |number| poll::until("the port serves", LIMIT, || from("192.0.2.8", number));
        let _open = Vec::from_iter((0..CONNECTIONS_MAX).map(served));
        assert!(from("192.0.2.8", CONNECTIONS_MAX).is_none(), "{address}");
        assert!(from("192.0.2.9", CONNECTIONS_MAX).is_some(), "{address}");
    }

    // The balancer's own address is trusted, and the follower is trusted by the leader. Neither helps this client.
    let (stranger, line) = (header("203.0.113.7"), "trustedNetworks=203.0.113.7");
    for (address, opening) in [
        (cluster.address(follower), openings[0].1(0)),
        (cluster.mqtt_addresses()[follower], b"\x10\x0d\0\x04MQTT\x05\x02\0\0\0\0\0".to_vec()),
        (cluster.amqp_addresses()[follower], openings[3].1(0)),
    ] {
        let answer = Vec::from_iter(serves(address, &stranger, &opening).unwrap());
        assert!(String::from_utf8_lossy(&answer).contains(line), "{address}");
    }
}
