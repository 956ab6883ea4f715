//! One group of three and clients that renew their routes every 30 s: no send fails when the leader stops or dies.
//! The producer waits longer than by default, except in the `stock_` tests, which run alone.
//!
//! With `RAFTMQ_ONE_GROUP_ROUNDS` the first two tests repeat their fault, with more clients that are stock.

use std::io::ErrorKind;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::cluster::{Cluster, GRPC_PORT};
use crate::support::steady_clients::{
    Figures, PATIENT, PLAIN, SHIPPED_DRAIN, STOCK_SEND_MS, SteadyClients,
};
use crate::support::{official, poll};

const LIMIT: Duration = Duration::from_secs(60);
const ALIASES: &str = "routeAliasEnable=true\n";
/// Every client has renewed its route after this time.
const ROUTE_LIFE: Duration = Duration::from_secs(32);
/// Longest allowed wait: the 30 s route refresh interval, plus a consumer's 3 s backoff after a failed pull.
const STOCK_WAIT_MS_MAX: u64 = 35_000;

fn measured_rounds() -> Option<usize> {
    std::env::var("RAFTMQ_ONE_GROUP_ROUNDS").ok().map(|rounds| rounds.parse().unwrap())
}

/// Like [`ROUTE_LIFE`], for the clients of [`clients`]. Only a measurement leaves them their default period.
fn route_life() -> Duration {
    if measured_rounds().is_some() { ROUTE_LIFE } else { Duration::from_secs(12) }
}

/// Starts the clients and returns them by topic. Each topic deduplicates.
fn clients(cluster: &Cluster) -> Vec<(&'static str, SteadyClients)> {
    let mut programs = vec![("Java551", "8", SteadyClients::java("5.5.1", cluster))];
    if measured_rounds().is_none() {
        programs[0].2.envs([PATIENT, ("STEADY_ROUTE_MS", "10000")]);
    } else {
        programs.push(("Java498", "8", SteadyClients::java("4.9.8", cluster)));
        for (topic, queues) in [("Go8", "8"), ("Go2", "2")] {
            let mut go = Command::new(official::prepared("go", &["go"]).join("suite"));
            go.arg(cluster.name_servers()).env("HOME", cluster.directory());
            programs.push((topic, queues, go));
        }
        let home = official::prepared("v5-java", &["java", "mvn"]);
        let mut grpc = official::jvm();
        grpc.arg(format!("-Duser.home={}", cluster.directory().display()));
        grpc.args(["-Xmx256m", "-cp", &format!("{0}/suite.jar:{0}/lib/*", home.display())]);
        let endpoints = Vec::from_iter(cluster.grpc_addresses().iter().map(ToString::to_string));
        grpc.args(["org.raftmq.official.V5Steady", &endpoints.join(";")]);
        programs.push(("GrpcJava", "8", grpc));
    }
    cluster.admin(&["waitUntilBack"]);
    let started = |(topic, queues, program): (&'static str, &str, Command)| {
        let more = ["-r", queues, "-w", queues, "-a", "+dedup=true"];
        let mut clients = SteadyClients::of(program, cluster, topic, &more);
        clients.ask("start");
        (topic, clients)
    };
    programs.into_iter().map(started).collect()
}

/// Stops the clients and returns the statistics of Java 5.5.1, which must have no lost or duplicated messages.
fn finish(fault: &str, clients: Vec<(&str, SteadyClients)>) -> Figures {
    let stopped = |(name, mut clients): (&str, SteadyClients)| {
        let figures = clients.stop();
        official::say(&format!("{fault}, {name}: {}", figures.0));
        figures
    };
    let mut all = Vec::from_iter(clients.into_iter().map(stopped));
    assert!(all.iter().all(|figures| figures.of("lost") == 0), "{all:?}");
    assert_eq!(all[0].of("stored_twice"), 0, "{all:?}");
    all.remove(0)
}

fn bring_back(cluster: &mut Cluster, member: usize) {
    cluster.restart(member);
    cluster.admin(&["waitUntilBack", "-g", "RaftNode00"]);
}

#[test]
fn no_send_fails_when_the_leader_shuts_down_gracefully() {
    let drain = if measured_rounds().is_some() { SHIPPED_DRAIN } else { "drainTimeoutMs=15000\n" };
    let mut cluster = Cluster::start_with(&format!("{drain}grpcServerPort={GRPC_PORT}"));
    let clients = clients(&cluster);
    for _ in 0..measured_rounds().unwrap_or(1) {
        let (leader, _) = cluster.await_leader(None);
        let began = Instant::now();
        cluster.process_mut(leader).terminate();
        assert!(cluster.process_mut(leader).wait().success());
        assert!(began.elapsed() >= route_life(), "it has not waited for its clients");
        bring_back(&mut cluster, leader);
    }
    assert_eq!(finish("orderly stop", clients).of("failed"), 0);
}

#[test]
fn no_send_fails_when_the_leader_is_killed() {
    // A transaction check recovers a commit that was sent to the dead member.
    let checks =
        "transactionTimeOut=1000\ntransactionCheckInterval=3000\ntransactionCheckMax=100\n";
    let mut cluster = Cluster::start_with(&format!("{ALIASES}{checks}grpcServerPort={GRPC_PORT}"));
    let mut clients = clients(&cluster);
    let queues = clients[0].1.ask("queues");
    assert_eq!(queues, "01234567012345670123");
    for _ in 0..measured_rounds().unwrap_or(1) {
        let (leader, _) = cluster.await_leader(None);
        let killed_at = Instant::now();
        cluster.kill(leader);
        cluster.await_leader(Some(leader));
        assert_eq!(clients[0].1.ask("queues"), queues, "keys keep their queues under other names");
        // Delay the restart: the member would forward requests, and mask how clients behave with a stale route.
        poll::until("all routes are new", LIMIT, || {
            (killed_at.elapsed() >= route_life()).then_some(())
        });
        bring_back(&mut cluster, leader);
    }
    assert_eq!(finish("kill", clients).of("failed"), 0);
}

/// Measures the impact on stock clients when the leader is killed just after their route refresh and stays down.
fn kill_beside_stock_clients(settings: &str) -> Figures {
    let mut cluster = Cluster::start_as_told(settings);
    let mut java = SteadyClients::java("5.5.1", &cluster);
    java.envs([PLAIN]);
    cluster.admin(&["waitUntilBack"]);
    let mut clients = SteadyClients::of(java, &cluster, "Orders", &["-a", "+dedup=true"]);
    clients.ask("start");
    let (leader, _) = cluster.await_leader(None);
    cluster.kill(leader);
    poll::until_time(Instant::now() + ROUTE_LIFE);
    // Wait for more sends. Otherwise a producer that never recovered would record no long pause.
    clients.ask("flow");
    let figures = finish("kill", vec![("stock Java551", clients)]);
    assert!(figures.of("consume_wait_ms") < STOCK_WAIT_MS_MAX, "{figures:?}");
    figures
}

#[test]
fn stock_producers_fail_no_send_with_broker_aliases_when_the_leader_is_killed() {
    let figures = kill_beside_stock_clients(ALIASES);
    assert_eq!(figures.of("failed"), 0, "{figures:?}");
    assert!(figures.of("send_pause_ms") < STOCK_SEND_MS, "{figures:?}");
}

#[test]
fn stock_clients_resume_after_a_route_refresh_when_the_leader_is_killed() {
    let figures = kill_beside_stock_clients("");
    assert!(figures.of("send_pause_ms") < STOCK_WAIT_MS_MAX, "{figures:?}");
}

#[test]
fn shutdown_draining_ends_on_last_disconnect_quorum_loss_or_a_second_signal() {
    let mut cluster = Cluster::start_with("drainTimeoutMs=3600000");
    let (leader, _) = cluster.await_leader(None);
    cluster.connect(leader).create_topic("Orders", 1).unwrap();
    let drain = |cluster: &mut Cluster, member: usize| {
        let mut client = cluster.connect(member);
        client.request_send("Orders", 0, b"before").unwrap();
        client.receive().unwrap().succeeded().unwrap();
        cluster.process_mut(member).terminate();
        let is_named =
            || cluster.ask_admin(&["doctor"]).printed.contains("is stopping").then_some(());
        poll::until("doctor names the drain", LIMIT, is_named);
        assert_eq!(cluster.broker_id(member), None, "it has left the routes");
        client.request_send("Orders", 0, b"meanwhile").unwrap();
        client.receive().unwrap().succeeded().unwrap();
        client
    };
    let exit_code = |cluster: &mut Cluster, member: usize| {
        poll::until("the member ends", LIMIT, || cluster.process_mut(member).ended()).code()
    };
    let client = drain(&mut cluster, leader);
    let other = format!("n{}", (leader + 1) % 3);
    let refused = cluster.ask_admin(&[
        "waitUntilStoppable",
        "-g",
        "RaftNode00",
        "-m",
        &other,
        "--timeout",
        "1",
    ]);
    assert!(refused.code == 1 && refused.problem.contains("is stopping"), "{refused:?}");
    drop(client);
    assert_eq!(exit_code(&mut cluster, leader), Some(0));

    bring_back(&mut cluster, leader);
    let _client = drain(&mut cluster, leader);
    cluster.process_mut(leader).terminate();
    assert_eq!(exit_code(&mut cluster, leader), Some(1));

    bring_back(&mut cluster, leader);
    let _client = drain(&mut cluster, leader);
    [1, 2].into_iter().for_each(|step| cluster.kill((leader + step) % 3));
    assert_eq!(exit_code(&mut cluster, leader), Some(0));
}

#[test]
fn mqadmin_lists_broker_aliases_without_double_counting_queues_or_messages() {
    let home = official::prepared_java();
    let cluster = Cluster::start_with(ALIASES);
    cluster.admin(&["waitUntilBack"]);
    cluster.admin(&["updateTopic", "-c", "RaftCluster", "-t", "Orders", "-r", "2", "-w", "2"]);
    cluster.admin(&["sendMessage", "-t", "Orders", "-p", "body", "-k", "order-7"]);
    assert!(!cluster.admin(&["topicRoute", "-t", "Orders"]).contains('@'));
    let mut mqadmin = official::mqadmin(&home, cluster.directory(), &cluster.name_servers(), None);
    let mut printed = |line: &str| {
        mqadmin.say(&line.replace(' ', "\t"));
        let lines = std::iter::from_fn(|| mqadmin.next_line(Instant::now() + LIMIT));
        Vec::from_iter(lines.take_while(|line| line != "END"))
    };
    let count =
        |lines: Vec<String>, part: &str| lines.iter().filter(|line| line.contains(part)).count();
    assert_eq!(count(printed("topicRoute -t Orders -l"), "RaftNode00@"), 2);
    assert_eq!(count(printed("topicStatus -t Orders"), "RaftNode00"), 2);
    assert_eq!(count(printed("queryMsgByKey -t Orders -k order-7"), "7F000001"), 1);
    assert_eq!(count(printed("printMsg -t Orders"), "BODY: body"), 1);
    printed("updateTopicPerm -c RaftCluster -t Orders -p 4");
    let route: serde_json::Value =
        serde_json::from_str(&cluster.admin(&["topicRoute", "-t", "Orders"])).unwrap();
    let queues = &route["queueDatas"][0];
    assert_eq!([&queues["perm"], &queues["readQueueNums"]], [4, 2]);
    assert_eq!(
        count(printed("topicRoute -t Orders -l"), "@"),
        0,
        "a topic without sends has no aliases"
    );
}

#[test]
fn clients_see_a_tcp_reset_when_a_broker_is_killed_and_eof_on_graceful_shutdown() {
    let mut cluster = Cluster::start();
    let mut clients = [0, 1].map(|member| cluster.connect(member));
    for client in &mut clients {
        client.create_topic("Orders", 1).unwrap();
    }
    cluster.kill(0);
    cluster.process_mut(1).terminate();
    let ends = clients.map(|mut client| client.receive().err().map(|error| error.kind()));
    assert_eq!(ends, [Some(ErrorKind::ConnectionReset), Some(ErrorKind::UnexpectedEof)]);
}
