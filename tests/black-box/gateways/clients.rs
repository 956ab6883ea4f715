//! Unmodified clients of MQTT and AMQP, and the first examples of the manual.

use std::path::Path;
use std::process::Command;

use super::*;
use crate::support::accounts::{self, ROOT};
use crate::support::certificates::{Authority, lines};
use crate::support::cluster::GRPC_PORT;
use crate::support::official::{java, play, prepared, suites};

const SUITE_LIMIT: Duration = Duration::from_secs(900);

/// The addresses of all members, the leader's first.
fn listed(cluster: &Cluster, addresses: &[SocketAddr], show: fn(&SocketAddr) -> String) -> String {
    let leader = cluster.await_leader(None).0;
    Vec::from_iter(addresses.iter().cycle().skip(leader).take(addresses.len()).map(show)).join(",")
}

/// Runs a suite. A member killed at the suite's request is restarted before the next kill.
fn run(name: &str, cases: usize, mut cluster: Cluster, command: Command) {
    let (home, mut dead) = (cluster.directory().join("client"), None);
    std::fs::create_dir(&home).unwrap();
    play(name, cases, SUITE_LIMIT, (&home, command), |what, _| {
        (what == "KILL-LEADER").then(|| {
            let leader = cluster.await_leader(dead).0;
            dead.replace(leader).into_iter().for_each(|member| cluster.restart(member));
            cluster.kill(leader);
            "killed".to_owned()
        })
    });
}

/// Runs a suite in Python on a cluster with accounts and TLS.
fn run_python(suite: &str, cases: usize, addresses: fn(&Cluster) -> &[SocketAddr]) {
    let home = prepared("gateways-python", &["python3"]);
    let files = tempfile::tempdir().unwrap();
    let authority = Authority::new(files.path(), "authority");
    let tls = lines("tls.server", &authority.sign("localhost"), &authority);
    // Certificates for the suites' user, the cluster's internal user, and an unknown user.
    ["client", "members", "stranger"].into_iter().for_each(|name| drop(authority.sign(name)));
    let identity = "tls.server.need.client.auth=optional\ngatewayCertificateIdentity=true\n";
    let cluster =
        start(&format!("amqpVirtualHosts=/; other\n{tls}{identity}{}", accounts::SETTINGS));
    accounts::create_client(&[("Topic:*,Group:*", "Pub,Sub")], |words| cluster.ask_admin(words));
    order(&cluster, "updateTopic -t Secret");
    order(&cluster, "createAcl -s User:client -r Topic:Secret -a Pub,Sub -d Deny");
    await_gateways(&cluster, ROOT);
    let mut command = Command::new(home.join("venv/bin/python"));
    command.arg(suites().join(format!("gateways/{suite}.py"))).envs(accounts::keys(true));
    command
        .arg(listed(&cluster, addresses(&cluster), |it| it.port().to_string()))
        .arg(&authority.file);
    run(suite, cases, cluster, command);
}

#[test]
fn the_paho_client_suite_passes_against_the_mqtt_gateway() {
    run_python("mqtt_suite", 7, Cluster::mqtt_addresses);
}

#[test]
fn the_pika_and_celery_suite_passes_against_the_amqp_gateway() {
    run_python("amqp_suite", 9, Cluster::amqp_addresses);
}

#[test]
fn spring_amqp_and_java_clients_interoperate_across_all_four_protocols() {
    let home = prepared("gateways-java", &["java", "mvn"]);
    let cluster = start(&format!("grpcServerPort={GRPC_PORT}\n"));
    order(&cluster, "updateTopic -t Crossing -r 1 -w 1");
    await_gateways(&cluster, ROOT);
    let mut command = java(&home, "Gateways", cluster.directory(), &cluster.name_servers());
    let all = [cluster.grpc_addresses(), cluster.mqtt_addresses(), cluster.amqp_addresses()];
    command.args(all.map(|addresses| listed(&cluster, addresses, ToString::to_string)));
    run("gateways in Java", 22, cluster, command);
}

#[test]
fn php_amqplib_and_nestjs_work_with_the_amqp_gateway() {
    let home = prepared("gateways-node", &["php", "node", "npm"]);
    for (program, script) in [("php", "amqplib.php"), ("node", "nest.js")] {
        let (cluster, mut command) = (start(""), Command::new(program));
        await_gateways(&cluster, ANYBODY);
        let port = cluster.amqp_addresses()[follower(&cluster)].port().to_string();
        command
            .arg(suites().join("gateways").join(script))
            .arg(port)
            .env("NODE_PATH", home.join("node_modules"));
        run(script, 1, cluster, command);
    }
}

/// Returns the first code block in the given language from a docs page.
fn block(page: &str, language: &str) -> String {
    let text =
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs").join(page))
            .unwrap();
    let (_, rest) = text.split_once(&format!("```{language}\n")).unwrap();
    rest.split_once("```").unwrap().0.to_owned()
}

#[test]
fn the_mqtt_and_amqp_doc_examples_print_the_documented_output() {
    let home = prepared("gateways-python", &["python3", "mosquitto_sub"]);
    let cluster = start("");
    await_gateways(&cluster, ROOT);
    let (python, follower) = (home.join("venv/bin/python"), follower(&cluster));
    for (page, language, program, (usual, own)) in [
        (
            "applications/mqtt.md",
            "sh",
            Path::new("sh"),
            ("1883", cluster.mqtt_addresses()[follower]),
        ),
        ("applications/amqp.md", "python", &python, ("5672", cluster.amqp_addresses()[follower])),
    ] {
        let example = block(page, language).replace(usual, &own.port().to_string());
        let output =
            Command::new("timeout").arg("60").arg(program).args(["-c", &example]).output().unwrap();
        let problem = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            block(page, "text"),
            "{page}: {problem}"
        );
    }
}
