//! Unmodified official gRPC clients against a group of three brokers, as real processes.
//!
//! Each suite is a program in `tests/clients/v5/` that prints one line for each case, as those of `official.rs` do.
//! The leader is killed while it sends and consumes. A client that connects to one of several addresses gets all of
//! them, the leader's first. Others get that of a follower.
//!
//! One suite runs on a cluster with accounts, where it has a case more: a client with a wrong secret. The environment
//! variable `RAFTMQ_ACCOUNTS` changes that as in `official.rs`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::support::accounts::{self, Rights};
use crate::support::cluster::{Cluster, GRPC_PORT};
use crate::support::official::{self, play, prepared, suites};

const JAVA_CASES: usize = 14;
const PYTHON_CASES: usize = 18;
const NODE_CASES: usize = 8;
const RUST_CASES: usize = 7;
const GO_CASES: usize = 9;
/// Short intervals for transaction checks.
const SETTINGS: &str =
    "transactionTimeOut=1000\ntransactionCheckInterval=1000\nrecallMessageEnable=true\n";
/// Permissions that every suite needs to send and consume.
const CLIENT_RIGHTS: &Rights = &[
    ("Topic:V5*", "Pub,Sub"),
    ("Topic:bank%V5*", "Pub,Sub"),
    ("Topic:%DLQ%*", "Sub"),
    ("Group:*", "Sub"),
];
/// Timeout for a suite. Clients mostly wait for their own timers.
const SUITE_LIMIT: Duration = Duration::from_secs(600);

#[test]
fn python_client_5_1_2_sends_consumes_and_survives_a_failover() {
    let home = prepared("v5-python", &["python3"]);
    let name = "gRPC client for Python 5.1.2";
    run_suite(name, PYTHON_CASES, true, Connects::ToOne, |_, endpoints| {
        let mut command = Command::new(home.join("venv/bin/python"));
        command.arg(suites().join("v5/python/suite.py")).arg(endpoints);
        command
    });
}

#[test]
fn java_client_5_2_2_sends_consumes_and_survives_a_failover() {
    let home = prepared("v5-java", &["java", "mvn"]);
    run_suite(
        "gRPC client for Java 5.2.2",
        JAVA_CASES,
        false,
        Connects::ToOneOfSeveral,
        |directory, endpoints| {
            let class_path = format!("{0}/suite.jar:{0}/lib/*", home.display());
            let mut command = official::jvm();
            command.arg(format!("-Duser.home={}", directory.display()));
            command.args([
                "-Xmx256m",
                "-cp",
                &class_path,
                "org.raftmq.official.V5Suite",
                endpoints,
            ]);
            command
        },
    );
}

#[test]
fn node_client_1_0_8_sends_and_consumes() {
    let home = prepared("v5-node", &["node", "npm"]);
    let name = "gRPC client for Node.js 1.0.8";
    run_suite(name, NODE_CASES, false, Connects::ToOne, |_, endpoints| {
        let mut command = Command::new("node");
        command.arg(suites().join("v5/node/suite.js")).arg(endpoints);
        command.env("NODE_PATH", home.join("node_modules"));
        command
    });
}

#[test]
fn rust_client_5_0_0_sends_consumes_and_survives_a_failover() {
    let home = prepared("v5-rust", &["cargo"]);
    let name = "gRPC client for Rust 5.0.0";
    run_suite(name, RUST_CASES, false, Connects::ToOne, |_, endpoints| {
        let mut command = Command::new(home.join("debug/suite"));
        command.arg(endpoints);
        command
    });
}

#[test]
fn go_client_5_1_3_sends_consumes_and_survives_a_failover() {
    let home = prepared("v5-go", &["go"]);
    let name = "gRPC client for Go 5.1.3";
    run_suite(name, GO_CASES, false, Connects::ToOne, |directory, endpoints| {
        let mut command = Command::new(home.join("suite"));
        command.arg(endpoints).env("rocketmq.client.logRoot", directory);
        command
    });
}

/// Whether a client can be given several addresses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Connects {
    ToOneOfSeveral,
    ToOne,
}

/// The addresses for a client, separated by semicolons.
fn endpoints(cluster: &Cluster, connects: Connects) -> String {
    let leader = cluster.await_leader(None).0;
    let mut addresses = cluster.grpc_addresses().to_vec();
    addresses.rotate_left(leader);
    let addresses = match connects {
        Connects::ToOneOfSeveral => &addresses[..],
        Connects::ToOne => &addresses[1..2],
    };
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(";")
}

/// `program` gets the directory for the client's files and the addresses of members. The suite runs on a cluster with
/// accounts if it `usually` does, or if the environment says so.
fn run_suite(
    name: &str,
    mut cases: usize,
    usually: bool,
    connects: Connects,
    program: impl FnOnce(&Path, &str) -> Command,
) {
    let has_accounts = accounts::are_on(usually);
    let access = if has_accounts { accounts::SETTINGS } else { "" };
    let mut cluster =
        Cluster::start_with(&format!("{SETTINGS}grpcServerPort={GRPC_PORT}\n{access}"));
    if has_accounts {
        cases += 1;
        accounts::create_client(CLIENT_RIGHTS, |words| cluster.ask_admin(words));
    }
    let home = cluster.directory().join("client");
    std::fs::create_dir(&home).unwrap();
    let mut command = program(&home, &endpoints(&cluster, connects));
    command.envs(accounts::keys(has_accounts));
    play(name, cases, SUITE_LIMIT, (&home, command), |what, words| match what {
        "CREATE-TOPIC" => {
            let [topic, queues, kind] = words.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{words}")
            };
            let (update, kind) = ("updateTopic -c RaftCluster", format!("+message.type={kind}"));
            let mut words: Vec<&str> = update.split(' ').collect();
            words.extend(["-t", topic, "-r", queues, "-w", queues, "-a", &kind]);
            cluster.admin(&words);
            Some("created".to_owned())
        }
        "ADMIN" => {
            let printed = cluster.admin(&words.split(' ').collect::<Vec<_>>());
            Some(serde_json::to_string(&printed).unwrap())
        }
        "TRY-ADMIN" => {
            let answer = cluster.ask_admin(&words.split(' ').collect::<Vec<_>>());
            Some(serde_json::to_string(&answer.printed).unwrap())
        }
        "KILL-LEADER" => {
            let leader = cluster.await_leader(None).0;
            cluster.kill(leader);
            Some("killed".to_owned())
        }
        _ => None,
    });
}
