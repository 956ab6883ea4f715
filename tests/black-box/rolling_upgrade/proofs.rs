//! A group with accounts stays whole during an upgrade, and demands the servers' secret from the next level on.

use super::{LEVEL, LIMIT, MEMBERS, RELEASED_LEVEL, lead, released, stop};
use crate::rollout::{prepare_round, servers_secret};
use crate::support::cluster::{Cluster, built};
use crate::support::steady::STEADY;
use crate::support::{accounts, poll};

const RAISE: [&str; 3] = ["raiseFeatureLevel", "-c", "RaftCluster"];

fn group_of_the_release(settings: &str) -> Cluster {
    let cluster =
        Cluster::start_of(&released(), &format!("{STEADY}{}{settings}", accounts::SETTINGS));
    await_level(&cluster, RELEASED_LEVEL);
    cluster
}

fn await_level(cluster: &Cluster, level: u64) {
    poll::until(&format!("all members are at level {level}"), LIMIT, || {
        let members = cluster.await_equal_logs(LIMIT);
        members.iter().all(|it| it["featureLevel"] == level).then_some(())
    });
}

fn add_lines(cluster: &Cluster, member: usize, lines: &str) {
    let file = cluster.directory().join(format!("broker-n{member}.conf"));
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap() + lines).unwrap();
}

fn empty_store(cluster: &Cluster, member: usize) {
    std::fs::remove_dir_all(cluster.directory().join(format!("store-n{member}"))).unwrap();
}

#[test]
fn a_member_with_an_empty_disk_joins_a_group_of_the_release_and_can_go_back() {
    let mut cluster = group_of_the_release("");
    for round in [0, 1] {
        let answer = prepare_round(&cluster, round);
        assert!(answer.success(), "{answer:?}");
    }
    assert!(prepare_round(&cluster, 2).problem.contains("Round 1"));

    stop(&mut cluster, 2);
    empty_store(&cluster, 2);
    for program in [built(), &released(), built()] {
        cluster.restart_as(2, program);
        lead(&cluster, 2);
        await_level(&cluster, RELEASED_LEVEL);
        stop(&mut cluster, 2);
    }
}

#[test]
fn the_level_rises_only_when_every_member_has_proved_the_secret_and_then_keeps_the_release_out() {
    let mut cluster = group_of_the_release("featureLevelRaiseAfterMs=1000\n");
    // These accounts let the servers' requests pass, so that only the Raft port notices the difference.
    for (name, secret) in [("members", "m-secret"), ("others", "n-secret")] {
        cluster.admin(&[
            "createUser",
            "-c",
            "RaftCluster",
            "-u",
            name,
            "-p",
            secret,
            "-t",
            "Super",
        ]);
    }
    add_lines(&cluster, 2, &servers_secret(3).replace("members", "others"));
    for member in 0..MEMBERS {
        stop(&mut cluster, member);
        cluster.restart(member);
        await_level(&cluster, RELEASED_LEVEL);
    }
    lead(&cluster, 0);
    let refused = cluster.ask_admin(&RAISE);
    let named = format!("member {} has not proved", cluster.peers(super::BROKER_NAME, [2]));
    assert!(!refused.success() && refused.problem.contains(&named), "{refused:?}");
    let peers = &cluster.raft_status_of(0)["peers"];
    assert_eq!([&peers[0]["hasProvedSecret"], &peers[1]["hasProvedSecret"]], [true, false]);
    await_level(&cluster, RELEASED_LEVEL);

    add_lines(&cluster, 2, &servers_secret(0));
    stop(&mut cluster, 2);
    cluster.restart(2);
    await_level(&cluster, LEVEL);

    stop(&mut cluster, 2);
    empty_store(&cluster, 2);
    cluster.restart_as(2, &released());
    for member in [0, 2] {
        poll::until("both sides name the fault", LIMIT, || {
            cluster.process(member).said("only peers that prove the servers' secret").then_some(())
        });
    }
    assert_eq!(cluster.raft_status_of(2)["lastIndex"], 0);
}
