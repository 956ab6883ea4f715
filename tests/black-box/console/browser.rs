//! Runs the suites of `tests/console/` in Chromium, and does for them what a browser cannot.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use raftmq_model::amqp;
use raftmq_model::mqtt::Connect;
use raftmq_protocol::code::request::{
    UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, UPDATE_AND_CREATE_TOPIC_LIST,
};
use raftmq_protocol::code::response::SERVICE_NOT_AVAILABLE;
use serde_json::{Value, json};

use super::shop::Shop;
use super::{LIMIT, console};
use crate::doctor::hold_queue;
use crate::storage::Vault;
use crate::support::certificates::{self, Authority};
use crate::support::cluster::{Cluster, GATEWAYS, GRPC_PORT};
use crate::support::gateways::{amqp_at, mqtt_at};
use crate::support::ports::HeldPorts;
use crate::support::steady::STEADY;
use crate::support::{accounts, official, poll};

const SUITE_LIMIT: Duration = Duration::from_secs(600);

struct Browser {
    suites: PathBuf,
    chromium: PathBuf,
}

impl Browser {
    fn prepared() -> Browser {
        official::required("npm");
        let chromium = official::required("chromium");
        let suites = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/console");
        let output = Command::new(suites.join("prepare")).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Browser { suites, chromium }
    }

    fn play(
        &self,
        suite: &str,
        cases: usize,
        url: &str,
        mut answer: impl FnMut(&str, &[String]) -> Value,
    ) {
        let home = tempfile::tempdir().unwrap();
        let mut node = Command::new("node");
        node.arg(self.suites.join(format!("{suite}.js"))).arg(url).arg(&self.chromium);
        let name = format!("console, {suite}");
        official::play(&name, cases, SUITE_LIMIT, (home.path(), node), |what, words| {
            Some(answer(what, &serde_json::from_str::<Vec<String>>(words).ok()?).to_string())
        });
    }
}

fn admin(cluster: &Cluster, words: &[String]) -> Value {
    let words: Vec<&str> = words.iter().map(String::as_str).chain(["--output=json"]).collect();
    serde_json::from_str(&cluster.ask_admin(&words).printed).unwrap_or_default()
}

#[test]
fn every_console_page_works_in_a_browser_and_shows_a_failover() {
    let browser = Browser::prepared();
    let vault = Vault::new();
    let storage = vault.archive_line() + &vault.key_line();
    let (mut cluster, held) = (
        Cluster::start_with(&format!("{GATEWAYS}{storage}stuckQueueAfterMs=100")),
        HeldPorts::new(1),
    );
    let (shop, port) = (Shop::open(&cluster, false), held.numbers()[0]);
    let mut server = console(&cluster, port, &[]);
    browser.play("operate", 27, &format!("http://127.0.0.1:{port}/"), |what, words| {
        match what {
            "ADMIN" => return admin(&cluster, words),
            "REDELIVERED" => return shop.redelivered().into(),
            "KILL" => cluster.kill(words[0].trim_start_matches('n').parse().unwrap()),
            "BLOCK" => hold_queue(&cluster, "ledger", "Orders"),
            "UNBLOCK" => drop(cluster.admin(&[
                "deleteSubGroup",
                "-c",
                "RaftCluster",
                "-g",
                "ledger",
                "-r",
                "true",
            ])),
            "CONNECT" => {
                let session = Connect { client_id: &words[0], expiry_s: 600, ..Connect::default() };
                mqtt_at(cluster.mqtt_addresses()[0], session);
                amqp_at(cluster.amqp_addresses()[0], ("", "")).ask(&amqp::declare_queue(
                    &words[0],
                    amqp::DURABLE,
                    &[],
                ));
            }
            "STOP" => server.kill(),
            "START" => server = console(&cluster, port, &[]),
            other => panic!("the suite asks for {other}"),
        }
        Value::Null
    });
}

#[test]
fn the_embedded_web_console_supports_login_and_stops_when_its_broker_is_killed() {
    let browser = Browser::prepared();
    let files = tempfile::tempdir().unwrap();
    let authority = Authority::new(files.path(), "authority");
    let tls = certificates::lines("tls.server", &authority.sign("server"), &authority);
    let tls = format!(
        "{tls}tls.enable=true\ntls.server.mode=permissive\ntls.server.need.client.auth=require\n"
    );
    // The port that the cluster holds for gRPC is not used otherwise.
    let mut cluster =
        Cluster::start_with(&format!("{}{tls}consolePort={GRPC_PORT}", accounts::SETTINGS));
    accounts::create_user(("stranger", "stranger-secret"), |words| cluster.ask_admin(words));
    let address = cluster.grpc_addresses()[0];
    poll::until("the console serves", LIMIT, || TcpStream::connect(address).ok());
    browser.play("accounts", 6, &format!("https://{address}/"), |_, words| admin(&cluster, words));
    cluster.kill(0);
    poll::until("the console has ended", LIMIT, || TcpStream::connect(address).err());
}

#[test]
fn the_web_console_searches_and_sorts_ten_thousand_topics_and_consumer_groups() {
    let browser = Browser::prepared();
    let (cluster, held) = (Cluster::start_with(STEADY), HeldPorts::new(1));
    let mut wire = cluster.connect(cluster.await_leader(None).0);
    for (code, list, key) in [
        (UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, "groupConfigList", "groupName"),
        (UPDATE_AND_CREATE_TOPIC_LIST, "topicConfigList", "topicName"),
    ] {
        let all: Vec<Value> = (0..10_000).map(|at| json!({key: format!("many-{at}")})).collect();
        // A debug build can take over a second for 1,000 topics, and on a busy machine its leader then hands over.
        for some in all.chunks(100) {
            let body = json!({list: some}).to_string();
            let answer = poll::until("a leader answers", LIMIT, || {
                let answer = wire.call(code, json!({}), body.as_bytes()).unwrap();
                (answer.code != SERVICE_NOT_AVAILABLE).then_some(answer)
            });
            answer.succeeded().unwrap();
        }
    }
    let port = held.numbers()[0];
    let _server = console(&cluster, port, &[]);
    browser.play("many", 2, &format!("http://127.0.0.1:{port}/"), |_, _| Value::Null);
}
