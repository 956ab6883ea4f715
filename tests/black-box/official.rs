//! Unmodified official clients against three nodes with three groups, as real processes.
//!
//! Each suite is a program in `tests/clients/` that prints one line for each case. The test starts the
//! cluster, creates a topic for a client that cannot, and kills the node that leads the first group when the
//! suite asks for it. Then it compares the number of passed cases with the expected one. Cases for which a
//! client lacks the feature are reported and not counted.
//!
//! Some suites run with authentication, and their clients have only the permissions listed here. Such a suite has one
//! extra case per kind of client, with a wrong secret. `RAFTMQ_ACCOUNTS=all` enables authentication for every suite,
//! `RAFTMQ_ACCOUNTS=none` for none. With authentication, clients that support TLS also use it.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use crate::support::accounts::{self, Rights};
use crate::support::certificates::{Authority, lines};
use crate::support::nodes::{GROUPS, Nodes};
use crate::support::official::{JAVA_TLS, java, play, prepared, suites};

/// Only Java 5 has a call that recalls a message, and consumers that pop.
const JAVA_CASES: [(&str, usize); 2] = [("4.9.8", 64), ("5.5.1", 66)];
const PYTHON_CASES: usize = 21;
const GO_CASES: usize = 22;
const NODE_CASES: usize = 16;
const RUST_CASES: usize = 24;
/// The Rust client reads this interval only from the environment. Its default is 20 s.
const RUST_REBALANCE: (&str, &str) = ("rocketmq.client.rebalance.waitInterval", "2000");
/// Short delays: retries begin at the third level. Producers are soon asked about transactions, for as long as
/// a suite runs.
const SETTINGS: &str = "messageDelayLevel=1s 3s 1s 1s 1s\n\
                        transactionTimeOut=1000\ntransactionCheckInterval=1000\ntransactionCheckMax=900\n\
                        recallMessageEnable=true\nenableLmq=true\nenableMultiDispatch=true\n";
/// Permissions that every suite needs: send, consume, and read dead letters.
const CLIENT_RIGHTS: &Rights = &[
    ("Topic:Official*", "Pub,Sub"),
    ("Group:Official*", "Sub"),
    ("Topic:%DLQ%Official*", "Sub"),
    // The template for automatically created topics.
    ("Topic:TBW102", "Pub"),
];
/// Extra permissions for admin clients, which create, change and read topics and groups.
const OPERATOR_RIGHTS: &Rights = &[
    ("Topic:Official*", "Pub,Sub,Create,Update,Delete,Get"),
    ("Group:Official*", "Sub,Create,Update,Get"),
    // Clients of 4.x view a message without naming its topic.
    ("Topic:*", "List,Get"),
    ("Group:*", "List"),
    ("Cluster:RaftCluster", "Get"),
];
const JAVA_SIGNING: Signing = Signing {
    usually: false,
    cases: 2,
    rights: &[
        // A client with a namespace prefixes its topic and group names with it.
        ("Topic:tenant-*", "Pub,Sub"),
        ("Group:tenant-*", "Sub"),
        ("Topic:%DLQ%tenant-*", "Sub"),
        ("Topic:%LMQ%*", "Sub"),
        ("Topic:RaftCluster_REPLY_TOPIC", "Pub"),
        ("Topic:RMQ_SYS_TRACE_TOPIC", "Pub,Get"),
    ],
    is_operator: true,
    open: "",
    tls: Some(JAVA_TLS),
};
/// A suite whose clients only send and consume.
const PLAIN_SIGNING: Signing =
    Signing { usually: false, cases: 1, rights: &[], is_operator: false, open: "", tls: None };
/// Timeout for a suite. Clients mostly wait for their own timers, so suites may run concurrently.
const SUITE_LIMIT: Duration = Duration::from_secs(900);

/// How a suite runs on a cluster with accounts.
#[derive(Clone, Copy)]
struct Signing {
    /// Whether the suite uses authentication, unless the environment overrides that.
    usually: bool,
    /// Number of cases that run only with authentication.
    cases: usize,
    /// Permissions needed in addition to `CLIENT_RIGHTS`.
    rights: &'static Rights,
    /// Whether the suite also needs `OPERATOR_RIGHTS`.
    is_operator: bool,
    /// The codes of requests that the client does not sign.
    open: &'static str,
    /// The environment variable that enables TLS in the client, if supported.
    tls: Option<(&'static str, &'static str)>,
}

#[test]
fn java_client_4_9_8_sends_consumes_and_survives_a_failover() {
    java_client("4.9.8", JAVA_SIGNING);
}

#[test]
fn java_client_5_5_1_sends_consumes_and_survives_a_failover() {
    java_client("5.5.1", Signing { usually: true, ..JAVA_SIGNING });
}

/// Its wheel has a library for x86_64 only.
#[cfg(target_arch = "x86_64")]
#[test]
fn cpp_client_through_python_sends_consumes_and_survives_a_failover() {
    let home = prepared("python", &["python3"]);
    let program = home.join("venv/bin/python");
    let name = "C++ client through PyPI rocketmq 0.4.4";
    let signing = Signing { usually: true, ..PLAIN_SIGNING };
    run_suite(name, PYTHON_CASES, signing, |_, name_servers| {
        let mut command = Command::new(program);
        command.arg(suites().join("python/suite.py")).arg(name_servers);
        command
    });
}

#[test]
fn go_client_2_1_2_sends_consumes_and_survives_a_failover() {
    let home = prepared("go", &["go"]);
    // Go's admin clients and pull consumers do not sign their name server requests.
    let signing = Signing { usually: true, is_operator: true, open: ",105", ..PLAIN_SIGNING };
    run_suite("Go client 2.1.2", GO_CASES, signing, |_, name_servers| {
        let mut command = Command::new(home.join("suite"));
        command.arg(name_servers);
        command
    });
}

#[test]
fn node_client_3_12_0_sends_consumes_and_survives_a_failover() {
    let home = prepared("node", &["node", "npm"]);
    run_suite("Node client 3.12.0", NODE_CASES, PLAIN_SIGNING, |_, name_servers| {
        let mut command = Command::new("node");
        command.arg(suites().join("node/suite.js")).arg(name_servers);
        command.env("NODE_PATH", home.join("node_modules"));
        command
    });
}

#[test]
fn rust_client_1_0_0_sends_consumes_and_survives_a_failover() {
    let home = prepared("rust", &["cargo"]);
    let rights = &[("Topic:Official*", "Pub,Sub,Create")];
    let signing = Signing { usually: true, rights, ..PLAIN_SIGNING };
    run_suite("Rust client 1.0.0", RUST_CASES, signing, |_, name_servers| {
        let mut command = Command::new(home.join("debug/suite"));
        command.arg(name_servers).env(RUST_REBALANCE.0, RUST_REBALANCE.1);
        command
    });
}

fn java_client(version: &str, signing: Signing) {
    let home = prepared(&format!("java-{version}"), &["java", "mvn"]);
    let cases = JAVA_CASES.into_iter().find(|(known, _)| *known == version).unwrap().1;
    run_suite(&format!("Java client {version}"), cases, signing, |directory, name_servers| {
        java(&home, "Main", directory, name_servers)
    });
}

/// `program` gets the directory for the client's files and the addresses of the name servers.
fn run_suite(
    name: &str,
    mut cases: usize,
    signing: Signing,
    program: impl FnOnce(&Path, &str) -> Command,
) {
    let has_accounts = accounts::are_on(signing.usually);
    let certificates = tempfile::tempdir().unwrap();
    let mut settings = SETTINGS.to_owned();
    if has_accounts {
        settings += &format!("{}{}\n", accounts::SETTINGS.trim_end(), signing.open);
    }
    let tls = signing.tls.filter(|_| has_accounts);
    if tls.is_some() {
        let authority = Authority::new(certificates.path(), "authority");
        // The test's own requests are in plain text.
        settings += "tls.server.mode=permissive\ntls.server.need.client.auth=none\n";
        settings += &lines("tls.server", &authority.sign("server"), &authority);
    }
    let mut nodes = Nodes::start_with(&settings);
    if has_accounts {
        cases += signing.cases;
        let operator = if signing.is_operator { OPERATOR_RIGHTS } else { &[] };
        let rights = [CLIENT_RIGHTS, signing.rights, operator].concat();
        accounts::create_client(&rights, |words| nodes.admin(words));
    }
    let home = nodes.directory().join("client");
    std::fs::create_dir(&home).unwrap();
    let mut command = program(&home, &nodes.name_servers());
    command.envs(accounts::keys(has_accounts)).envs(tls);
    play(name, cases, SUITE_LIMIT, (&home, command), |what, words| match what {
        "CREATE-TOPIC" => {
            let (topic, queues) = words.split_once(' ').unwrap();
            nodes.create_topic(topic, queues);
            Some("created".to_owned())
        }
        "LEADERS" => Some(nodes.leader_addresses().join(" ")),
        "KILL-LEADER" => {
            let leader = nodes.await_leader(GROUPS[0]);
            nodes.process_mut(leader).kill();
            Some("killed".to_owned())
        }
        _ => None,
    });
}
