//! Tests of `scenarios::file`.

use raftmq_config::FlushDiskType;
use raftmq_scenario::Scenario;
use simulation::cluster;
use simulation::scenarios::file::parameters;

#[test]
fn a_per_member_setting_does_not_affect_other_members() {
    let mut scenario = Scenario::default();
    let own = [("raftElectionTimeoutMs", "4000"), ("flushDiskType", "ASYNC_FLUSH")];
    scenario.machines[1].values.extend(own.map(|(key, value)| (key, value.to_owned())));
    let configs = cluster::first_configs(&parameters(&scenario, 0).unwrap()).unwrap();
    let taken = configs
        .iter()
        .map(|it| (it.raft_election_timeout_ms, it.flush_disk_type == FlushDiskType::AsyncFlush));
    assert_eq!(Vec::from_iter(taken), [(1_000, false), (4_000, true), (1_000, false)]);
}
