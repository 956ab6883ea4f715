//! With `grpcInternalHosts`, routes and assignments name the other members that serve.

use std::fs;
use std::time::Duration;

use raftmq_model::Proto;
use tokio::runtime::Runtime;

use crate::support::cluster::{BOOT_LIMIT, Cluster, GRPC_PORT};
use crate::support::grpc::Channel;
use crate::support::poll;

const TOPIC: &str = "Spread";

/// Returns the host of each queue in the route and in the assignment, for a client whose endpoint has this host.
async fn hosts(channel: &Channel, host: &str) -> [Vec<String>; 2] {
    let endpoints = || Proto::new().with(2, Proto::new().with_text(1, host).with_number(2, 8081));
    let topic = || Proto::new().with(1, Proto::named(TOPIC));
    let ask = async |method, request: Proto| {
        Proto(channel.call(method, &request.0, Duration::from_secs(30)).await.remove(0))
    };
    let host_of = |queue: Proto| queue.get(4).get(3).get(2).text(1);
    let route = ask("QueryRoute", topic().with(2, endpoints())).await;
    let assigned = topic().with(2, Proto::named("readers")).with(3, endpoints());
    let assigned = ask("QueryAssignment", assigned).await;
    [route.all(2).map(host_of).collect(), assigned.all(2).map(|it| host_of(it.get(1))).collect()]
}

#[test]
fn a_balancers_clients_get_the_other_members_endpoints_until_a_member_begins_to_stop() {
    let mut cluster = Cluster::start_with(&format!(
        "grpcServerPort={GRPC_PORT}\ngrpcInternalHosts=short; group\ndrainTimeoutMs=3600000\n\
         trustedNetworks=127.0.0.1"
    ));
    cluster.kill_all();
    let host = |member: usize| format!("127.0.0.{}", member + 1);
    for member in 0..3 {
        let file = cluster.directory().join(format!("broker-n{member}.conf"));
        let more = format!("\nbindAddress=0.0.0.0\nbrokerIP1={}\n", host(member));
        fs::write(&file, fs::read_to_string(&file).unwrap() + &more).unwrap();
    }
    cluster.restart_all(&[0, 1, 2]);
    poll::until("the topic is created", BOOT_LIMIT, || {
        let create = ["updateTopic", "-c", "RaftCluster", "-t", TOPIC, "-r", "3", "-w", "3"];
        cluster.ask_admin(&create).success().then_some(())
    });
    let runtime = Runtime::new().unwrap();
    let channel = runtime.block_on(Channel::connect(cluster.grpc_addresses()[0]));
    let await_hosts = |turn: &[String]| {
        poll::until(&format!("routes name {turn:?}"), BOOT_LIMIT, || {
            let [route, assigned] = runtime.block_on(hosts(&channel, "group"));
            (route.iter().eq(turn.iter().cycle().take(3)) && assigned == turn).then_some(())
        });
    };
    await_hosts(&[host(1), host(2)]);
    assert_eq!(runtime.block_on(hosts(&channel, "other")), [vec!["other"; 3], vec!["other"]]);
    // A consumer asks an endpoint of its route for its assignment.
    assert_eq!(runtime.block_on(hosts(&channel, &host(0)))[1], [0, 1, 2].map(host));

    cluster.process_mut(2).terminate();
    await_hosts(&[host(1)]);
    runtime.block_on(Channel::connect(cluster.grpc_addresses()[2]));

    cluster.process_mut(1).terminate();
    await_hosts(&[host(1), host(2)]);
}
