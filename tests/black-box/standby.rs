//! A second site follows as standbys. The procedures are those of `docs/recover/standby.md`.

use std::process::Command;

use raftmq_protocol::code::request::UPDATE_CONSUMER_OFFSET;
use raftmq_protocol::code::response::PULL_OFFSET_MOVED;
use serde_json::json;

use crate::history::{
    GROUP, LIMIT, QUEUES, TOPIC, assert_served, await_copy, listed, lose_disk, run, send, served,
};
use crate::support::cluster::{BROKER_NAME, Cluster, GATEWAYS, built};
use crate::support::every_feature::{self, Leader};
use crate::support::fleet::Fleet;
use crate::support::load::{Acknowledged, Load};
use crate::support::poll;
use crate::support::wire::Wire;

const EAST: [usize; 3] = [0, 1, 2];
const WEST: [usize; 3] = [3, 4, 5];

fn two_sites() -> (Fleet, Acknowledged) {
    let (mut fleet, acknowledged) = served(3);
    WEST.into_iter().for_each(|machine| fleet.start(machine));
    add_standbys(&fleet, WEST);
    (fleet, acknowledged)
}

fn add_standbys(fleet: &Fleet, site: [usize; 3]) {
    let printed = fleet.order(&format!("addStandby -g {GROUP} -m {}", fleet.peers(GROUP, site)));
    assert!(printed.contains(&fleet.peers(GROUP, 0..6)), "{printed}");
    fleet.order(&format!("waitUntilBack -g {GROUP}"));
}

fn switch_to(site: [usize; 3]) -> String {
    format!("switchSite -g {GROUP} --to {}", site.map(|machine| format!("n{machine}")).join(";"))
}

fn leader(fleet: &Fleet) -> Wire {
    Wire::connect(fleet.address(GROUP, fleet.await_leader(GROUP))).unwrap()
}

fn seconds_behind(fleet: &Fleet) -> Vec<f64> {
    let found = fleet.admin("doctor").printed;
    found
        .split("lacks the last ")
        .skip(1)
        .map(|rest| rest.split(' ').next().unwrap().parse().unwrap())
        .collect()
}

#[test]
fn a_switch_to_the_standby_site_and_back_loses_no_message() {
    let (fleet, mut acknowledged) = two_sites();
    fleet.await_members(GROUP, &EAST);
    assert_eq!(fleet.order("raftStatus").matches("standby").count(), 3);
    let refused = fleet.admin(&format!("transferLeader --brokerName {GROUP} --member n3"));
    assert!(refused.problem.contains("run raftmq admin switchSite"), "{refused:?}");
    for (round, from, to) in [(1, EAST, WEST), (2, WEST, EAST)] {
        // This producer keeps its old route.
        let load =
            Load::start(fleet.address(GROUP, fleet.await_leader(GROUP)), TOPIC, QUEUES, round);
        let printed = fleet.order(&switch_to(to));
        assert_eq!(fleet.order(&switch_to(to)), printed);
        from.into_iter().for_each(|machine| fleet.await_role(GROUP, machine, "Standby"));
        let enough = load.acknowledged() + 200;
        poll::until("sends go on", LIMIT, || (load.acknowledged() >= enough).then_some(()));
        load.finish(&mut acknowledged);
        assert_served(&fleet, &to, &acknowledged);
    }
    let recorded = fleet.order("auditLog -c RaftCluster");
    assert!(recorded.contains("n3, n4, n5; standbys n0, n1, n2"), "{recorded}");
}

#[test]
fn standbys_that_are_down_block_no_sends_and_do_not_count_toward_quorum() {
    let (mut fleet, mut acknowledged) = two_sites();
    lose_disk(&mut fleet, 2);
    let stoppable =
        |member| fleet.admin(&format!("waitUntilStoppable -g {GROUP} -m {member} --timeout 3"));
    poll::until("a standby may stop", LIMIT, || stoppable("n3").success().then_some(()));
    assert_eq!(stoppable("n1").code, 1);
    WEST.into_iter().for_each(|machine| fleet.kill(machine));
    send(&fleet, 1, &mut acknowledged);
    fleet.start(2);
    fleet.await_members(GROUP, &EAST);
    let refused = fleet.admin(&switch_to(WEST));
    assert!(refused.problem.contains("the standby n3 does not answer"), "{refused:?}");
    let are_behind =
        || (seconds_behind(&fleet).iter().filter(|it| **it >= 1.0).count() == 3).then_some(());
    poll::until("doctor counts the seconds", LIMIT, are_behind);
    WEST.into_iter().for_each(|machine| fleet.start(machine));
    poll::until("they catch up", LIMIT, || (seconds_behind(&fleet) == [0.0; 3]).then_some(()));
    acknowledged.assert_stored(&mut Wire::connect(fleet.address(GROUP, 5)).unwrap(), TOPIC, QUEUES);
}

#[test]
fn a_failed_site_is_fenced_exports_unreplicated_messages_and_rejoins_as_standby() {
    let (mut fleet, mut acknowledged) = two_sites();
    let offset =
        json!({"consumerGroup": "reader", "topic": TOPIC, "queueId": "0", "commitOffset": "0"});
    leader(&fleet).pull(TOPIC, 0, 0).unwrap();
    leader(&fleet).call(UPDATE_CONSUMER_OFFSET, offset, b"").unwrap().succeeded().unwrap();
    send(&fleet, 1, &mut acknowledged);
    await_copy(&fleet, 3);
    WEST.into_iter().for_each(|machine| fleet.kill(machine));
    let mut missing = Acknowledged::default();
    send(&fleet, 2, &mut missing);
    let (last_leader, consumed) =
        (fleet.await_leader(GROUP), leader(&fleet).max_offset(TOPIC, 0).unwrap());
    assert!(!run(&fleet, "recover --yes", &[3], "").0, "the first site runs");
    EAST.into_iter().for_each(|machine| fleet.kill(machine));

    let (is_done, said) = run(&fleet, "recover --yes", &[3], "");
    assert!(is_done, "{said}");
    let end = said.split_once("--lost-after ").unwrap().1.split(' ').next().unwrap();
    let peers = fleet.peers(GROUP, 0..6);
    let settings = format!("dLegerPeers={peers}\nraftJoinsGroup=true\nrestoreQuietMs=0\n");
    let start_empty = |fleet: &mut Fleet, machine: usize| {
        std::fs::remove_dir_all(fleet.directory().join(format!("n{machine}"))).unwrap();
        fleet.start_with(machine, &settings);
    };
    fleet.start_with(3, &settings);
    [4, 5].into_iter().for_each(|machine| start_empty(&mut fleet, machine));
    fleet.await_leader(GROUP);
    fleet.order(&format!("addMember -g {GROUP} -m {}", fleet.peers(GROUP, [4, 5])));
    // Grow the queue past the offset of a consumer that had read beyond the recovered end.
    let mut wire = leader(&fleet);
    for round in 3.. {
        send(&fleet, round, &mut acknowledged);
        if wire.max_offset(TOPIC, 0).unwrap() > consumed {
            break;
        }
    }
    wire.request_pull(TOPIC, 0, consumed, 1).unwrap();
    let answer = wire.receive().unwrap();
    assert_eq!((answer.code, answer.number("nextBeginOffset")), (PULL_OFFSET_MOVED, 0));

    EAST.into_iter().for_each(|machine| fleet.start(machine));
    EAST.into_iter().for_each(|machine| fleet.await_role(GROUP, machine, "Fenced"));
    EAST.into_iter().for_each(|machine| fleet.kill(machine));
    assert!(listed(&fleet, last_leader, &format!("--lost-after {end}")) == missing);
    let of_later_terms = listed(&fleet, last_leader, "--lost-after 0:999999999");
    assert!(of_later_terms == listed(&fleet, last_leader, &format!("-t {TOPIC}")));
    EAST.into_iter().for_each(|machine| start_empty(&mut fleet, machine));
    add_standbys(&fleet, EAST);
    fleet.order(&switch_to(EAST));
    assert_served(&fleet, &EAST, &acknowledged);
}

#[test]
fn a_standby_has_the_state_of_every_feature_after_switchover_and_recovery() {
    let (shared, segment_bytes) = (tempfile::tempdir().unwrap(), 1 << 20);
    let features = every_feature::settings(shared.path());
    let mut cluster = Cluster::start_with(&format!(
        "{GATEWAYS}{features}mappedFileSizeCommitLog={segment_bytes}\nmaxMessageSize=262144\nrestoreQuietMs=0\n"
    ));
    let leader = |cluster: &Cluster, at: usize| {
        poll::until("the member leads", LIMIT, || cluster.leader().filter(|it| *it == at));
        Leader::of(cluster, at)
    };
    let switch = |to| cluster.ask_admin(&["switchSite", "-g", BROKER_NAME, "--to", to]).success();
    poll::until("the new group has its feature level", LIMIT, || switch("n0").then_some(()));
    leader(&cluster, 0).write(segment_bytes);
    assert!(switch("n1"));
    leader(&cluster, 1).check();
    cluster.admin(&["waitUntilBack", "-g", BROKER_NAME]);
    cluster.kill_all();
    let mut recover = Command::new(built());
    recover.args(["recover", "--yes", "-c"]).arg(cluster.directory().join("broker-n2.conf"));
    let done = recover.current_dir(cluster.directory()).output().unwrap();
    assert!(done.status.success(), "{done:?}");
    cluster.restart(2);
    leader(&cluster, 2).check();
}
