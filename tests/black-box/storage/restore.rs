//! Restores from the archive, after all machines were destroyed.

use super::*;
use crate::support::cluster::GATEWAYS;
use crate::support::every_feature::{self, Leader};
use crate::support::official;
use crate::support::steady_clients::SteadyClients;

const SETTINGS: &str = "mappedFileSizeCommitLog=262144\nextentBytes=65536\nrestoreQuietMs=6000\n\
                        transactionTimeOut=1000\ntransactionCheckInterval=1000\ntransactionCheckMax=100\n";

/// The official Java client compares each restore with what it saw at that time, under load.
#[test]
fn a_point_in_time_restore_reproduces_the_state_that_clients_saw_at_that_time() {
    let vault = Vault::new();
    let mut cluster =
        Cluster::start_with(&format!("{SETTINGS}{}{}", vault.archive_line(), vault.key_line()));
    let home = official::prepared_java();
    let java = official::java(&home, "Restored", cluster.directory(), &cluster.name_servers());
    let mut clients = SteadyClients::of(java, &cluster, TOPIC, &["-r", "2", "-w", "2"]);
    cluster.admin(&["updateSubGroup", "-c", "RaftCluster", "-g", "poppers"]);
    cluster.admin(&[
        "setConsumeMode",
        "-c",
        "RaftCluster",
        "-t",
        TOPIC,
        "-g",
        "poppers",
        "-m",
        "POP",
        "-q",
        "0",
    ]);
    clients.ask("start");
    let moments = [(); 4].map(|()| clients.ask("moment"));
    poll::until("the archive has the third moment", LIMIT, || {
        let listed = raftmq(&cluster, &["backup", "list", "-c", "broker-n0.conf", "-o", "json"]);
        let runs: serde_json::Value = serde_json::from_str(&listed.printed).ok()?;
        let (_, third_ms) = moments[2].split_once(' ')?;
        (runs[0]["last"]["storedMs"].as_i64()? > third_ms.parse().ok()?).then_some(())
    });
    destroy(&mut cluster);
    clients.ask("halt");
    let earlier = moments[..3].iter().rev().map(|moment| moment.split_once(' ').unwrap().0);
    for to in ["last"].into_iter().chain(earlier) {
        destroy(&mut cluster);
        let said = raftmq(&cluster, &["restore", "-c", "broker-n0.conf", "--to", to]);
        assert!(said.success(), "{said:?}");
        let restored = said.printed.split(' ').nth(4).unwrap();
        start_restored(&mut cluster);
        let compared =
            clients.ask(&format!("compare {}", if to == "last" { restored } else { to }));
        official::say(&format!("restored to {to}: {compared}"));
        assert!(compared.starts_with("differences=0 "), "{compared}");
    }
}

#[test]
fn a_restore_recovers_the_state_of_every_feature() {
    let (shared, segment_bytes) = (tempfile::tempdir().unwrap(), 1 << 20);
    let features = every_feature::settings(shared.path());
    let mut cluster = Cluster::start_with(&format!(
        "{STEADY}{GATEWAYS}{features}mappedFileSizeCommitLog={segment_bytes}\nmaxMessageSize=262144\nrestoreQuietMs=0\n"
    ));
    Leader::of(&cluster, leader(&cluster)).write(segment_bytes);
    await_archived(&cluster);
    destroy(&mut cluster);
    for disk in ["disk1", "disk2"] {
        std::fs::remove_dir_all(cluster.directory().join(disk)).unwrap();
    }
    let said = raftmq(&cluster, &["restore", "-c", FILE, "--to", "last"]);
    assert!(said.success(), "{said:?}");
    start_restored(&mut cluster);
    await_indexes(&cluster);
    Leader::of(&cluster, 0).check();
}
