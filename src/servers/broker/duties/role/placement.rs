//! Reads from a name server which machines lead the cluster's groups, for `leaderBalanceEnable`.

use std::sync::Arc;

use raftmq_protocol::route::{BrokerData, ClusterInfo, MASTER_ID};
use raftmq_replication::succession::{Machines, Placement};
use tokio::time::{Duration, sleep};

use super::Leadership;
use crate::other_groups::brokers::cluster_info;

const PERIOD: Duration = Duration::from_secs(1);

/// Runs while the broker does. It is a task of its own, so that a silent name server delays no other handover.
pub async fn watch(leadership: Arc<Leadership>) {
    let member = &leadership.member;
    loop {
        sleep(PERIOD).await;
        let info = if member.serving() { cluster_info(member).await } else { None };
        let placement = info.map(|it| placement_of(&member.config.broker_name, it));
        *leadership.placement.lock() = placement.unwrap_or_default();
    }
}

/// Returns the machine of a member, which is the host of its address for clients.
pub(super) fn machine_of(address: &str) -> String {
    raftmq_config::split_host_port(address).map_or(address, |it| it.0).to_owned()
}

/// The groups of other clusters count too, because they load the same machines.
fn placement_of(own: &str, info: ClusterInfo) -> Placement {
    let led = |(name, mut group): (String, BrokerData)| {
        let leader = machine_of(&group.broker_addrs.remove(&MASTER_ID)?);
        let followers = group.broker_addrs.values().map(|it| machine_of(it)).collect();
        Some((name, Machines { leader, followers }))
    };
    let groups = info.broker_addr_table.into_iter().filter_map(led).collect();
    Placement { own: own.to_owned(), groups }
}
