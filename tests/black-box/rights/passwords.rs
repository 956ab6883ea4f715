//! Rotating a user's password, and what operators and other users can see of accounts.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::{Command, Stdio};

use raftmq_model::mqtt::Connect;
use raftmq_model::{amqp, mqtt};
use raftmq_protocol::code::{request, response};
use serde_json::{Value, json};

use super::link::{Browser, GRPC_OK, Grpc, LIMIT, Remoting, Signer, blocking};
use super::paths::{ANN, GRPC_UNAUTHORIZED, ROOT, grpc_send, site};
use super::site::{OPERATOR, Site};
use super::tenants::sending;
use crate::support::cluster::{Cluster, built};
use crate::support::gateways::{Link, amqp_at, mqtt_at};
use crate::support::steady_clients::{PLAIN, SteadyClients};
use crate::support::{accounts, poll};

const NEW: Signer<'static> = Signer(Some(("ann", "new-secret")));
const RULES: [&str; 2] = ["-r Topic:Pay -a Pub", "-r Cluster:RaftCluster -a Get"];

fn json_of(site: &Site, line: &str) -> Value {
    serde_json::from_str(&site.order(&format!("{line} -c RaftCluster -o json"))).unwrap()
}

fn send(server: &mut Remoting, signer: Signer<'_>) -> i32 {
    server.call(signer, request::SEND_MESSAGE_V2, sending("Pay", ""), b"x").code
}

fn route(site: &Site, signer: Signer<'_>) -> i32 {
    let fields = json!({"topic": "Pay"});
    Remoting::to(site.name_server()).call(signer, request::GET_ROUTEINFO_BY_TOPIC, fields, b"").code
}

/// Returns each connection of `ann` as its password, protocol and member.
fn connections(site: &Site) -> BTreeSet<String> {
    let report = json_of(site, "userConnection -u ann");
    let line = |it: &Value| {
        ["password", "protocol", "member"].map(|key| it[key].as_str().unwrap()).join(" ")
    };
    report["connections"].as_array().unwrap().iter().map(line).collect()
}

#[test]
fn both_passwords_hold_in_every_protocol_and_operators_see_who_uses_which() {
    let mut site = site(3, &RULES);
    site.start_console();
    for _ in 0..2 {
        site.order("updateUser -c RaftCluster -u ann -p new-secret --keepOldPassword 24h");
    }
    let third = site.admin("updateUser -c RaftCluster -u ann -p third --keepOldPassword 24h");
    assert!(third.problem.contains("--dropOldPassword first"), "{third:?}");
    let (mut leader, mut follower) = (Remoting::to(site.broker(0)), Remoting::to(site.broker(1)));
    assert_eq!(send(&mut leader, NEW), 0);
    poll::until("the follower has the rules", LIMIT, || {
        (send(&mut follower, ANN) == 0).then_some(())
    });
    assert_eq!(route(&site, ANN), 0);
    let mut front = Grpc::to(site.grpc(0));
    assert_eq!(grpc_send(&mut front, ANN, "c"), GRPC_OK);
    let device = mqtt_at(site.mqtt(1), Connect { user: ANN.0, ..Connect::default() });
    let mut application = amqp_at(site.amqp(0), ANN.0.unwrap());
    let expected = [
        "current remoting n0",
        "old amqp n0",
        "old grpc n0",
        "old mqtt n0",
        "old nameServer n0",
        "old remoting n1",
    ];
    assert_eq!(Vec::from_iter(connections(&site)), expected);
    drop((device, follower));
    poll::until("closed connections are not listed", LIMIT, || {
        (connections(&site).len() == 4).then_some(())
    });
    let report = json_of(&site, "userConnection -u ann");
    assert_eq!(report["lastUse"]["old"]["protocol"], "amqp", "{report}");
    assert_eq!(
        report["oldPasswordUntilMs"],
        json_of(&site, "getUser -u ann")[0]["oldPasswordUntilMs"]
    );
    let signs_in = |signer| Browser::at(site.console(), signer).call("session", b"null").0 == 200;
    assert!(signs_in(ANN) && signs_in(NEW));

    site.order("updateUser -c RaftCluster -u ann --dropOldPassword");
    assert_eq!([send(&mut leader, ANN), route(&site, ANN)], [response::NO_PERMISSION; 2]);
    assert_eq!([send(&mut leader, NEW), route(&site, NEW)], [0; 2]);
    poll::until("the front end's approval ends", LIMIT, || {
        (grpc_send(&mut front, ANN, "c") == GRPC_UNAUTHORIZED).then_some(())
    });
    assert!(!signs_in(ANN));
    application.by_ref().for_each(drop);
    site.order("updateUser -c RaftCluster -u ann -p third");
    let log = json_of(&site, "auditLog");
    assert!(!log.to_string().contains("-secret") && !log.to_string().contains("third"), "{log}");
    let change = |record: &Value| {
        let after: Value = serde_json::from_str(record["after"].as_str()?).ok()?;
        Some(after["password"].as_str()?.split(" until").next()?.to_owned())
    };
    let expected = [
        "changed; the old one is valid",
        "the old one is valid",
        "the old one is dropped",
        "changed",
    ];
    assert_eq!(Vec::from_iter(log.as_array().unwrap().iter().filter_map(change)), expected);

    site.processes[3].kill();
    let partial = site.admin("userConnection -c RaftCluster -u ann");
    assert!(!partial.success() && partial.problem.contains("n2 of broker-b"), "{partial:?}");
    assert!(partial.printed.contains("No old password is valid."), "{partial:?}");
}

#[test]
fn the_log_names_the_user_and_the_request_of_a_refusal_in_every_protocol() {
    let site = site(1, &[]);
    drop(mqtt_at(site.mqtt(0), Connect { user: ANN.0, ..Connect::default() }));
    drop(amqp_at(site.amqp(0), ANN.0.unwrap()));
    for user in ["device", "application", "service"] {
        site.order(&format!("createUser -c RaftCluster -u {user} -p secret"));
    }
    let mut broker = Remoting::to(site.broker(0));
    for number in 0..50 {
        send(&mut broker, Signer::of((&format!("{number}\nforged{}", "x".repeat(5_000)), "wrong")));
    }
    send(&mut broker, Signer::of(("ann", "wrong")));
    grpc_send(&mut Grpc::to(site.grpc(0)), Signer::of(("service", "wrong")), "c");
    let connect = Connect { user: Some(("device", "wrong")), ..Connect::default() };
    Link::over(blocking(site.mqtt(0)).into_inner(), mqtt::decode).ask(&connect.encode());
    let mut application = Link::over(blocking(site.amqp(0)).into_inner(), amqp::decode);
    application.send(&amqp::opening(("application", "wrong")));
    for (user, request) in [
        ("ann", "SEND_MESSAGE_V2"),
        ("service", "SendMessage"),
        ("device", "mqtt"),
        ("application", "amqp"),
    ] {
        let line = format!(r#"user="{user}" from=127.0.0.2 request="{request}""#);
        poll::until(&line, LIMIT, || site.processes[1].output().contains(&line).then_some(()));
    }
    let log = site.processes[1].output();
    assert!(log.lines().all(|line| line.len() < 2_000 && !line.starts_with("forged")), "{log}");
}

#[test]
fn a_user_reads_its_own_account_and_needs_list_for_those_of_others() {
    let site = site(1, &["-r Topic:*,Group:* -a List", RULES[1]]);
    site.order("createUser -c RaftCluster -u idle-user -p secret");
    site.order("createUser -c RaftCluster -u device-user -p secret");
    let _device = mqtt_at(
        site.mqtt(0),
        Connect { user: Some(("device-user", "secret")), ..Connect::default() },
    );
    site.order("updateUser -c RaftCluster -u ann -p new-secret --keepOldPassword 1h");
    let mut broker = Remoting::to(site.broker(0));
    let mut read = |signer, code, user: &str| {
        let fields = json!({
            "username": user, "subject": format!("User:{user}"), "raftOldPasswords": true,
            "statsName": "GATEWAY_TABLE", "statsKey": "all",
        });
        let answer = broker.call(signer, code, fields, b"");
        (answer.code == 0).then(|| String::from_utf8(answer.body).unwrap())
    };
    let own = read(ANN, request::AUTH_GET_USER, "ann").unwrap();
    assert!(own.contains("untilMs") && !own.contains("secret"), "{own}");
    assert!(read(ROOT, request::AUTH_GET_USER, "ann").unwrap().contains("ann-secret"));
    assert!(read(ANN, request::AUTH_GET_ACL, "ann").unwrap().contains("Cluster:RaftCluster"));
    for may_list in [false, true] {
        for code in [
            request::AUTH_GET_USER,
            request::AUTH_GET_ACL,
            request::AUTH_LIST_USER,
            request::AUTH_LIST_ACL,
            request::GET_AUDIT_LOG,
            request::GET_USER_CONNECTIONS,
        ] {
            assert_eq!(read(ANN, code, "idle-user").is_some(), may_list, "{code}");
        }
        for (code, user) in [
            (request::GET_BROKER_RUNTIME_INFO, "idle-user"),
            (request::VIEW_BROKER_STATS_DATA, "device-user"),
        ] {
            assert_eq!(read(ANN, code, "").unwrap().contains(user), may_list, "{code}");
        }
        site.order(
            "createAcl -c RaftCluster -s User:ann -r Cluster:RaftCluster -a Get,List -d Allow",
        );
    }
}

#[test]
fn only_a_command_that_needs_a_password_reads_standard_input() {
    let site = site(1, &[]);
    let script = r#"
        "$0" admin createUser -c RaftCluster -u bob <<< 'first' &&
        "$0" admin updateUser -c RaftCluster -u bob <<< 'second' &&
        "$0" admin updateUser -c RaftCluster -u bob --keepOldPassword 1h <<< 'third' &&
        ! "$0" admin updateUser -c RaftCluster -u bob < /dev/null &&
        "$0" admin updateUser -c RaftCluster -u ann -s disable &&
        "$0" admin updateUser -c RaftCluster -u ann --dropOldPassword &&
        cat"#;
    let mut shell = Command::new("bash");
    shell.arg("-c").arg(script).arg(built()).env("NAMESRV_ADDR", site.name_server().to_string());
    shell.envs([("RAFTMQ_ACCESS_KEY", OPERATOR.0), ("RAFTMQ_SECRET_KEY", OPERATOR.1)]);
    let mut shell = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    shell.stdin.take().unwrap().write_all(b"unread\n").unwrap();
    let output = shell.wait_with_output().unwrap();
    assert!(output.status.success() && output.stdout.ends_with(b"unread\n"), "{output:?}");
    let mut broker = Remoting::to(site.broker(0));
    let is_valid = |password| {
        let own = json!({"username": "bob"});
        broker.call(Signer::of(("bob", password)), request::AUTH_GET_USER, own, b"").code == 0
    };
    assert_eq!(["first", "second", "third"].map(is_valid), [false, true, true]);
}

#[test]
fn stock_clients_fail_no_send_while_their_password_is_rotated() {
    let cluster = Cluster::start_with(accounts::SETTINGS);
    let order =
        |line: &str| cluster.admin(&Vec::from_iter(line.split(' ').chain(["-c", "RaftCluster"])));
    cluster.admin(&["waitUntilBack"]);
    accounts::create_user(("orders", "old"), |words| cluster.ask_admin(words));
    order("createAcl -s User:orders -r Topic:*,Group:* -a Pub,Sub -d Allow");
    let start = |topic, password: &str| {
        let mut java = SteadyClients::java("5.5.1", &cluster);
        java.envs([PLAIN]);
        let mut clients = SteadyClients::of(java, &cluster, topic, &[]);
        clients.ask(&format!("sign orders {password}"));
        clients.ask("start");
        clients
    };
    let uses_old = || {
        let report: Value =
            serde_json::from_str(&order("userConnection -u orders -o json")).unwrap();
        let is_old = |it: &Value| it["password"] == "old" && it["protocol"] == "remoting";
        report["connections"].as_array().unwrap().iter().any(is_old)
    };
    let mut before = start("Before", "old");
    poll::until("the group has the level of old passwords", LIMIT, || {
        cluster.ask_admin(&["raiseFeatureLevel", "-c", "RaftCluster"]).success().then_some(())
    });
    order("updateUser -u orders -p new --keepOldPassword 1h");
    let mut after = start("After", "new");
    before.ask("flow");
    assert!(uses_old());
    let mut figures = vec![before.stop()];
    drop(before);
    poll::until("no client uses the old password", LIMIT, || (!uses_old()).then_some(()));
    order("updateUser -u orders --dropOldPassword");
    after.ask("flow");
    figures.push(after.stop());
    assert!(figures.iter().all(|it| it.of("failed") == 0 && it.of("lost") == 0), "{figures:?}");
}
