//! Runs the manual's operating procedures, with the commands and settings taken from its pages.

mod disasters;
mod page;
mod secured;
mod site;
mod storage;

use std::path::Path;

use page::blocks;
use site::{BROKER_FILES, SAMPLE_FILE, Site};

use crate::support::cluster::{BROKER_NAME, built};
use crate::support::process::Process;
use crate::support::steady_clients::STOCK_SEND_MS;

fn switch_accounts_on(site: &mut Site) {
    let [credentials, users, at_brokers, at_name_servers] =
        blocks("deploy/security.md", "Switching accounts on");
    site.round_of_name_servers(&credentials);
    site.round_of_brokers(&credentials);
    site.run(&format!("echo SECRET | {users}"));
    site.change_clients("sign orders SECRET");
    site.variables = vec![("RAFTMQ_ACCESS_KEY", "admin"), ("RAFTMQ_SECRET_KEY", "ANOTHER-SECRET")];
    site.round_of_brokers(&at_brokers);
    site.round_of_name_servers(&at_name_servers);
    assert!(!site.try_run("RAFTMQ_SECRET_KEY=wrong raftmq admin sendMessage -t OrdersAnew -p x").0);
    site.finish("accounts on");
}

#[test]
fn the_runbooks_for_enabling_authentication_and_rotating_secrets_work() {
    let mut site = Site::open(built());
    switch_accounts_on(&mut site);

    let [keep, show, end] = blocks("deploy/security.md", "Replacing a user's password");
    site.run(&format!("echo NEW-SECRET | {keep}"));
    site.change_clients("sign orders NEW-SECRET");
    assert!(site.run(&show).contains("old"));
    site.run(&end);
    let old =
        "RAFTMQ_ACCESS_KEY=orders RAFTMQ_SECRET_KEY=SECRET raftmq admin topicRoute -t OrdersAnew";
    assert!(site.try_run(old).1.contains("check signature failed"));
    site.finish("a user's password");

    for round in blocks::<3>("deploy/security.md", "Replacing the servers' secret") {
        site.round_of_brokers(&round);
        site.round_of_name_servers(&round);
    }
    assert!(
        !site
            .try_run(
                "RAFTMQ_ACCESS_KEY=cluster RAFTMQ_SECRET_KEY=A-LONG-SECRET raftmq admin topicList"
            )
            .0
    );
    site.finish("the servers' secret");
}

#[test]
fn the_runbooks_for_enabling_tls_and_rotating_a_certificate_work() {
    let mut site = Site::open(built());
    let [authority, certificate] = blocks("deploy/security.md", "# Certificates");
    site.run(&format!("{authority}{certificate}"));
    let [own, trust, enforcing] = blocks("deploy/security.md", "Only TLS");
    for lines in [own, trust] {
        site.round_of_name_servers(&lines);
        site.round_of_brokers(&lines);
    }
    site.change_clients("tls");
    site.variables = vec![("TLS_ENABLE", "true"), ("TLS_TRUST_CERT_PATH", "authority.crt")];
    site.round_of_brokers(&enforcing);
    site.round_of_name_servers(&enforcing);
    let (_, said) = site.try_run("env -u TLS_ENABLE -u TLS_TRUST_CERT_PATH raftmq admin doctor");
    assert!(said.contains("takes only TLS"), "{said}");
    site.finish("TLS on");

    let ends =
        |site: &Site| site.run("raftmq admin brokerStatus -c RaftCluster | grep certificatesEndMs");
    let before = ends(&site);
    site.run(&certificate);
    assert_ne!(ends(&site), before);
    site.finish("a certificate");
}

#[test]
fn the_runbook_for_enabling_tls_between_members_works() {
    let mut site = Site::open(built());
    let [authority, certificate] = blocks("deploy/security.md", "# Certificates");
    site.run(
        &format!("{authority}{certificate}")
            .replace("authority.", "members-authority.")
            .replace("server.", "member."),
    );
    let [files, permissive] = blocks("deploy/security.md", "Members of a group");
    site.round_of_brokers(&format!("{files}{permissive}"));
    for (member, file) in BROKER_FILES.iter().enumerate() {
        let text = std::fs::read_to_string(site.path(file)).unwrap();
        std::fs::write(site.path(file), text.replace(&permissive, "")).unwrap();
        site.restart(member, built());
    }
    site.run("raftmq admin status");
    site.finish("TLS between members");
}

#[test]
fn the_runbooks_for_replacing_a_machine_and_recovering_from_quorum_loss_work() {
    let mut site = Site::open(built());
    let address = site.free_address();
    site.names.push(("10.77.0.13:40911".to_owned(), address));
    let [joins, replace] = blocks("operate/members.md", "Replace a machine");
    let mut new = site.start_another("n3", &joins);
    let printed = site.run(&replace);
    let lines = Vec::from_iter(printed.lines().filter(|line| line.contains('='))).join("\n");
    [BROKER_FILES[0], BROKER_FILES[1], "n3.conf"].iter().for_each(|file| site.add(file, &lines));
    site.cluster.process_mut(2).terminate();
    assert!(site.cluster.process_mut(2).wait().success());
    site.finish("replace a machine");

    // Sends fail without a majority, and what the survivor lacks is lost. So the clients pause.
    site.clients.stop();
    site.run("raftmq admin waitUntilBack");
    new.kill();
    for member in [0, 1] {
        site.cluster.kill(member);
    }
    std::fs::remove_dir_all(site.path("store-n0")).unwrap();
    // Here n1 survives, and the other members are n0 and n3.
    let [check, recover, add] = blocks("recover/recovery.md", "A majority is lost").map(|block| {
        block.replace(SAMPLE_FILE, BROKER_FILES[1]).replace("n1-10.77.0.11", "n3-10.77.0.13")
    });
    assert!(site.run(check.lines().next().unwrap().trim_start_matches("$ ")).contains("whole"));
    site.run(&format!("echo {BROKER_NAME} | {recover}"));
    site.cluster.restart(1);
    site.run(&format!("raftmq admin waitUntilBack -g {BROKER_NAME}"));
    site.clients.ask("start");
    std::fs::remove_dir_all(site.path("n3")).unwrap();
    site.cluster.restart(0);
    let _new = site.start_another("n3", "dLegerSelfId=n3");
    site.run(&add);
    site.finish("recover");
    site.run("raftmq admin waitUntilStoppable -g RaftNode00 -m n1");
}

fn start_second_group(site: &mut Site) -> Process {
    let peers = site.free_address();
    site.start_another(
        "broker-b",
        &format!("brokerName=broker-b\ndLegerGroup=broker-b\ndLegerPeers=n0-{peers}"),
    )
}

#[test]
fn a_broker_group_is_added_and_the_first_one_is_retired() {
    let mut site = Site::open(built());
    switch_accounts_on(&mut site);
    site.run(
        "raftmq admin updateTopic -c RaftCluster -t Ledger -a +message.type=FIFO
         raftmq admin updateSubGroup -c RaftCluster -g reports -r 3
         raftmq admin updateTopic -c RaftCluster -t Reports -r 1 -w 1
         raftmq admin setConsumeMode -c RaftCluster -t Reports -g reports -m POP -q 1
         raftmq admin sendMessage -t Ledger -p unread",
    );
    let _new = start_second_group(&mut site);
    let [add] = blocks("operate/members.md", "Add a broker group");
    site.run(add.lines().next().unwrap());
    assert!(site.try_run("raftmq admin doctor").1.contains("and refuses them: orders"));
    assert!(site.run(&add).contains("(--allTopics takes them): Ledger"));
    let said = site.try_run("raftmq admin doctor").1;
    assert!(
        said.contains("lacks topics that RaftNode00 has: Ledger\n") && !said.contains("differ"),
        "{said}"
    );
    assert!(
        site.run("raftmq admin auditLog -c RaftCluster")
            .matches("Group:reports Topic:Reports")
            .count()
            == 2
    );
    site.finish("add a broker group");

    let [retire] = blocks("operate/members.md", "Retire a broker group");
    let (may_go, said) = site.try_run(&retire);
    assert!(!may_go && said.contains("no other group takes sends for Ledger"), "{said}");
    assert!(site.run("raftmq admin addBrokerGroup -g broker-b --allTopics").contains("0 users"));
    let (may_go, said) = site.try_run(&retire.replace(" --wait", ""));
    assert!(
        !may_go && said.contains("1 unread") && said.contains("old routes are served"),
        "{said}"
    );
    // Neither a new leader nor a topic update makes the retired group writable again.
    site.run("raftmq admin transferLeader -g RaftNode00\nraftmq admin waitUntilBack\nraftmq admin updateTopic -c RaftCluster -t Reports");
    assert!(site.run(&retire.replace("--wait", "--wait --ignoreUnread")).contains("It may go"));
    let route: serde_json::Value =
        serde_json::from_str(&site.run("raftmq admin topicRoute -t Reports")).unwrap();
    assert_eq!([&route["queueDatas"][0]["perm"], &route["queueDatas"][1]["perm"]], [4, 6]);
    site.run(&format!("raftmq admin addWritePerm -b {BROKER_NAME}"));
    let send = format!("raftmq admin sendMessage -t Reports -p late -b {BROKER_NAME} -i 0");
    assert!(site.try_run(&send).1.contains("is retired"));
    site.run(&format!("raftmq admin retireBrokerGroup -g RaftNode00 --undo\n{send}"));
    assert!(site.run(&retire.replace("--wait", "--wait --ignoreUnread")).contains("2 unread"));
    for member in 0..3 {
        site.cluster.process_mut(member).terminate();
    }
    assert!((0..3).all(|member| site.cluster.process_mut(member).wait().success()));
    site.finish("retire a broker group");
    let said = site.try_run("raftmq admin doctor").1;
    assert!(said.contains(&format!("info    {BROKER_NAME}: it was closed")), "{said}");
}

/// Most procedures consist of rolling restarts. With stock clients each restart takes 35 s, so this test covers only
/// the hardest case.
#[test]
fn stock_clients_notice_no_restart_of_the_name_server_and_the_leader() {
    let mut site = Site::open_stock();
    site.round_of_name_servers("");
    site.restart(site.cluster.await_leader(None).0, built());
    let figures = site.finish("restarts, stock clients");
    for pause in ["send_pause_ms", "consume_wait_ms"] {
        assert!(figures.of(pause) < STOCK_SEND_MS, "{figures:?}");
    }
}

#[test]
fn stock_clients_move_from_a_retired_group_to_a_new_one() {
    let mut site = Site::open_stock();
    let _new = start_second_group(&mut site);
    let [add] = blocks("operate/members.md", "Add a broker group");
    let [retire] = blocks("operate/members.md", "Retire a broker group");
    assert!(site.run(&format!("{add}{retire}")).contains("It may go"));
    site.clients.ask("flow");
    site.finish("retire a broker group, stock clients");
}

/// Upgrades a group from the program of a release.
pub fn upgrade_from(released: &Path) {
    let mut site = Site::open(released);
    let [raise] = blocks("operate/upgrading.md", "Upgrade a group");
    site.round_of_name_servers("");
    for member in 0..3 {
        site.restart(member, built());
    }
    site.run(&raise);
    site.finish("upgrade");
}
