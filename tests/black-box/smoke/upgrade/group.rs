//! A group of three that cannot be upgraded member by member is stopped, and starts with this version.

use super::LIMIT;
use crate::support::cluster::{Cluster, built};
use crate::support::fixtures::{
    self, LEVEL_FLOOR, NUMBERED_MESSAGES, assert_numbered, send_numbered,
};
use crate::support::poll;

#[test]
fn a_stopped_group_of_release_0_1_1_starts_and_has_every_message() {
    start_and_check(&mut fixtures::stopped_group_at_level_14(), LEVEL_FLOOR);
}

/// The log has two terms. One member stops before the last message, as in a group that is stopped under load.
#[test]
fn the_group_fixture_generator_writes_a_valid_group() {
    let writer = fixtures::writer();
    let mut cluster = Cluster::start_of(&writer, &fixtures::group_settings());
    let (first, _) = cluster.await_leader(None);
    // The settings forbid an automatic raise, which a new group of an earlier release would wait for.
    poll::until("the group has the writer's level", LIMIT, || {
        cluster.ask_admin(&["raiseFeatureLevel", "-c", "RaftCluster"]);
        let members = cluster.raft_status()?;
        members.iter().all(|it| it["featureLevel"] == it["knownFeatureLevel"]).then_some(())
    });
    let level = cluster.raft_status_of(first)["featureLevel"].as_u64().unwrap().max(LEVEL_FLOOR);
    send_numbered(&mut cluster.connect(first), 0..NUMBERED_MESSAGES / 2);
    cluster.kill(first);
    let (second, _) = cluster.await_leader(Some(first));
    cluster.restart_as(first, &writer);
    send_numbered(&mut cluster.connect(second), NUMBERED_MESSAGES / 2..NUMBERED_MESSAGES - 1);
    cluster.await_equal_logs(LIMIT);
    stop(&mut cluster, first);
    send_numbered(&mut cluster.connect(second), NUMBERED_MESSAGES - 1..NUMBERED_MESSAGES);
    for member in (0..3).filter(|member| *member != first) {
        stop(&mut cluster, member);
    }
    fixtures::keep("RAFTMQ_KEEP_GROUP", cluster.directory(), &["store-n0", "store-n1", "store-n2"]);
    cluster.replace_name_server(built());
    start_and_check(&mut cluster, level);
}

fn stop(cluster: &mut Cluster, member: usize) {
    let process = cluster.process_mut(member);
    process.terminate();
    assert!(process.wait().success(), "{}", process.tail());
}

fn start_and_check(cluster: &mut Cluster, level: u64) {
    cluster.restart_all(&[0, 1, 2]);
    let (leader, _) = cluster.await_leader(None);
    assert_eq!(cluster.raft_status_of(leader)["featureLevel"], level);
    assert_numbered(&mut cluster.connect(leader), NUMBERED_MESSAGES);
    send_numbered(&mut cluster.connect(leader), NUMBERED_MESSAGES..NUMBERED_MESSAGES + 1);
    for (member, status) in cluster.await_equal_logs(LIMIT).iter().enumerate() {
        assert_eq!(status["featureLevel"], level);
        assert_numbered(&mut cluster.connect(member), NUMBERED_MESSAGES + 1);
    }
}
