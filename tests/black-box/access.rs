//! Authentication and authorization with real processes: who is admitted, which permission each request needs, and that
//! a failover changes neither.

use std::fmt::Write as _;
use std::time::Duration;

use crate::support::accounts::{ROOT, SETTINGS, create_user};
use crate::support::admin::{Answer, run, run_as};
use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::wire::Wire;
use raftmq_protocol::code::request;
use serde_json::{Value, json};

const ANN: (&str, &str) = ("ann", "ann-secret");
const NO_PERMISSION: i32 = 16;
const LIMIT: Duration = Duration::from_secs(30);

fn as_user(cluster: &Cluster, user: (&str, &str), words: &str) -> Answer {
    let name_servers = cluster.name_servers();
    let mut words: Vec<&str> = words.split(' ').collect();
    words.extend(["-n", &name_servers]);
    run_as(user, &words)
}

fn done(cluster: &Cluster, words: &str) -> String {
    let answer = as_user(cluster, ROOT, words);
    assert!(answer.success(), "{words}: {answer:?}");
    answer.printed
}

#[test]
fn acls_are_enforced_on_every_member_and_survive_a_failover() {
    let mut cluster = Cluster::start_with(SETTINGS);
    create_user(ANN, |words| cluster.ask_admin(words));
    done(&cluster, "updateTopic -c RaftCluster -t Orders -r 1 -w 1");
    done(&cluster, "updateTopic -c RaftCluster -t Salaries -r 1 -w 1");
    done(&cluster, "createAcl -c RaftCluster -s User:ann -r Topic:Orders -a Pub -d Allow");
    let send = |cluster: &Cluster, user, topic: &str| {
        as_user(cluster, user, &format!("sendMessage -t {topic} -p hello"))
    };
    let check = |cluster: &Cluster| {
        // The first answer may come from a member that has not applied the last change yet.
        poll::until("ann may send", LIMIT, || send(cluster, ANN, "Orders").success().then_some(()));
        for (user, topic, reason) in [
            (ANN, "Salaries", "User:ann has no permission to access Topic:Salaries"),
            (("ann", "wrong"), "Orders", "check signature failed"),
            (("bob", "ann-secret"), "Orders", "User:bob is not found"),
        ] {
            let refused = send(cluster, user, topic);
            assert!(!refused.success() && refused.problem.contains(reason), "{refused:?}");
        }
        let unsigned =
            run(&["sendMessage", "-t", "Orders", "-p", "x", "-n", &cluster.name_servers()]);
        assert!(unsigned.problem.contains("is not signed"), "{unsigned:?}");
    };
    let leader = cluster.await_leader(None).0;
    let never_seen = || {
        let figures = format!("brokerStatus -b {}", cluster.address(leader));
        let figures = done(&cluster, &figures);
        let line = figures.lines().find(|line| line.starts_with("usersNeverSeen"));
        line.is_some_and(|line| line.contains("ann"))
    };
    assert!(never_seen());
    check(&cluster);
    assert!(!never_seen());
    cluster.kill(leader);
    cluster.await_leader(Some(leader));
    check(&cluster);
    cluster.restart(leader);

    // A follower checks permissions locally.
    let (leader, _) = cluster.await_leader(None);
    let follower = cluster.address((leader + 1) % 3).to_string();
    let ask = |user| run_as(user, &["raftStatus", "-b", &follower]);
    poll::until("the follower knows ann", LIMIT, || {
        let refused = ask(ANN);
        assert!(!refused.success(), "{refused:?}");
        refused.problem.contains("Cluster:RaftCluster").then_some(())
    });
    assert!(ask(ROOT).success());

    done(&cluster, "updateUser -c RaftCluster -u ann -s disable");
    poll::until("ann is disabled", LIMIT, || {
        send(&cluster, ANN, "Orders").problem.contains("User:ann is disabled").then_some(())
    });
    let shown = done(&cluster, "listUser -c RaftCluster");
    assert!(shown.contains("ann") && !shown.contains("ann-secret"), "{shown}");

    let log: Value =
        serde_json::from_str(&done(&cluster, "auditLog -c RaftCluster -o json")).unwrap();
    let changes: Vec<String> = log.as_array().unwrap().iter().map(line).collect();
    let expected = [
        "root AUTH_CREATE_USER User:ann",
        "root UPDATE_AND_CREATE_TOPIC Topic:Orders",
        "root UPDATE_AND_CREATE_TOPIC Topic:Salaries",
        "root AUTH_UPDATE_ACL User:ann",
        "root AUTH_UPDATE_USER User:ann",
    ];
    assert_eq!(changes, expected);
    assert!(!log.to_string().contains("ann-secret"), "{log}");

    done(&cluster, "updateKvConfig -s shop -k color -v red");
    let recorded = poll::until("a change of the name server is recorded", LIMIT, || {
        let log = done(&cluster, "auditLog -c RaftCluster -o json");
        let log: Vec<Value> = serde_json::from_str(&log).unwrap();
        log.last().map(line).filter(|last| last.contains("PUT_KV_CONFIG"))
    });
    let expected =
        format!("root PUT_KV_CONFIG NameServer:{} KV:shop/color", cluster.name_servers());
    assert_eq!(recorded, expected);
}

#[test]
fn shortening_retention_requires_the_delete_permission() {
    let cluster = Cluster::start_with(SETTINGS);
    create_user(ANN, |words| cluster.ask_admin(words));
    let leader = cluster.address(cluster.await_leader(None).0);
    let grant = |rights| {
        done(
            &cluster,
            &format!("updateAcl -c RaftCluster -s User:ann -r Topic:* -a {rights} -d Allow"),
        )
    };
    let update = |words| as_user(&cluster, ANN, &format!("updateTopic -b {leader} -t {words}"));
    grant("Create,Update");
    for words in [
        "Plain",
        "Audit -a +reserve.time=1s",
        "Audit -a +reserve.time=365d",
        "State -a +cleanup.policy=COMPACTION",
    ] {
        assert!(update(words).success(), "{words}");
    }
    let shorter = [
        "Plain -a +reserve.time=1s",
        "Audit -a +reserve.time=30d",
        "Audit -a -reserve.time",
        "State -a -cleanup.policy",
    ];
    for words in shorter {
        assert!(update(words).problem.contains("no permission"), "{words}");
    }
    done(&cluster, "updateAcl -c RaftCluster -s User:ann -r Cluster:* -a Get,Update -d Allow");
    let keep = |hours| {
        as_user(
            &cluster,
            ANN,
            &format!("updateBrokerConfig -b {leader} -k fileReservedTime -v {hours}"),
        )
    };
    assert!(keep(1000).success());
    assert!(keep(999).problem.contains("no permission"));
    grant("Create,Update,Delete");
    assert!(keep(999).success());
    assert!(shorter.into_iter().all(|words| update(words).success()));
}

fn line(change: &Value) -> String {
    let text = |key: &str| change[key].as_str().unwrap().to_owned();
    format!("{} {} {}", text("user"), text("request"), text("resource"))
}

/// The fields by which requests name topics and groups.
fn fields() -> Value {
    json!({
        "topic": "T", "b": "T", "consumerGroup": "g", "group": "g", "groupName": "g", "srcGroup": "g",
        "destGroup": "g", "queueId": "0", "offset": "0", "timestamp": "0", "username": "nobody",
        "subject": "User:nobody", "address": "127.0.0.1",
    })
}

/// Builds a table of the responses to each request type: unsigned, with a bad signature, from a user without
/// permission, and from a super user. If `RAFTMQ_ACCESS_TABLE` is set, the table is written to that file.
#[test]
fn every_non_whitelisted_request_requires_a_valid_signature_and_permission() {
    let cluster = Cluster::start_with(SETTINGS);
    create_user(ANN, |words| cluster.ask_admin(words));
    let (leader, _) = cluster.await_leader(None);
    let name_server = cluster.name_servers().parse().unwrap();
    let mut table = String::new();
    for (server, address) in [("broker", cluster.address(leader)), ("name server", name_server)] {
        for code in request::ALL {
            let name = request::name(*code).unwrap();
            // This request is whitelisted, because the test needs it to find the leader.
            let is_open = *code == request::GET_BROKER_CLUSTER_INFO;
            let ask = |signer: Option<(&str, &str)>| {
                let mut wire = Wire::connect(address).unwrap();
                let answer = match signer {
                    Some(signer) => wire.call_as(signer, *code, fields(), b""),
                    None => wire.call(*code, fields(), b""),
                };
                answer.unwrap().code
            };
            let answers = [ask(None), ask(Some(("ann", "wrong"))), ask(Some(ANN)), ask(Some(ROOT))];
            let [unsigned, wrong, without, with] = answers;
            writeln!(
                table,
                "| {server} | {code} {name} | {unsigned} | {wrong} | {without} | {with} |"
            )
            .unwrap();
            if is_open {
                continue;
            }
            assert_eq!([unsigned, wrong], [NO_PERMISSION; 2], "{server}: {name}");
            assert_ne!(with, NO_PERMISSION, "{server}: {name}");
            // An empty body is rejected before the required permissions can be determined.
            assert_eq!(without, NO_PERMISSION, "{server}: {name}");
            if [request::TRANSFER_LEADER, request::DELETE_TOPIC_IN_BROKER].contains(code) {
                cluster.await_leader(None);
            }
        }
    }
    if let Ok(file) = std::env::var("RAFTMQ_ACCESS_TABLE") {
        std::fs::write(file, table).unwrap();
    }
}
