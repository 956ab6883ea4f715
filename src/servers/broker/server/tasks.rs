//! Starts the tasks that run for as long as the broker does.

use std::sync::Arc;

use raft_log::{Disk, LogReader};
use raftmq_grpc::FrontEnd;
use raftmq_net::remoting::{ClientOptions, RemotingClient, Security};
use tokio::spawn;
use tokio::task::JoinHandle;

use super::{failover, periodic, role_change};
use crate::access::current_accounts;
use crate::clients::notify;
use crate::consume::{flush, pull};
use crate::duties::consistency::comparison;
use crate::duties::registration::{aliases, history, name_servers};
use crate::duties::role::{handover, level_raise, placement};
use crate::group_address::kernel::FloatingIp;
use crate::group_address::{check, hold};
use crate::parts::Parts;
use crate::produce::forwarding;
use crate::stats::sample;

/// Starts the registration with the name servers.
pub(super) fn register(parts: &Parts, security: &Security) -> JoinHandle<()> {
    spawn(name_servers::run(parts.registration.clone(), own_client(security)))
}

pub(super) fn of_every_member<D: Disk>(
    parts: &Arc<Parts>,
    log: LogReader<D>,
) -> Vec<JoinHandle<()>> {
    vec![
        spawn(pull::answer_woken(parts.consuming.clone())),
        spawn(forwarding::run(parts.producing.clone())),
        spawn(periodic::sweep(parts.clone())),
        spawn(notify::notify_consumers(parts.clients.clone())),
        spawn(periodic::doubt_indexes(parts.member.clone())),
        spawn(flush::flush_commits(parts.consuming.clone())),
        spawn(role_change::follow_role(parts.clone())),
        spawn(history::allow(parts.storage.clone())),
        spawn(comparison::keep(parts.consistency.clone(), parts.storage.clone(), log)),
        spawn(handover::run(parts.leadership.clone())),
        spawn(level_raise::raise_in_time(parts.member.clone())),
        spawn(level_raise::require_proofs(parts.member.clone())),
    ]
}

/// Starts the tasks that move clients to a member that can serve them. `front_end` serves those of gRPC.
pub(super) fn for_failover(
    parts: &Arc<Parts>,
    front_end: Option<Arc<FrontEnd>>,
) -> Vec<JoinHandle<()>> {
    let mut tasks = vec![spawn(failover::follow_leader(parts.clone(), front_end.clone()))];
    let spreading =
        front_end.clone().filter(|_| !parts.member.config.grpc_internal_hosts.is_empty());
    tasks.extend(
        spreading.map(|it| spawn(failover::publish_member_endpoints(parts.member.clone(), it))),
    );
    tasks.extend(front_end.map(|it| spawn(failover::shed_grpc_clients(parts.clients.clone(), it))));
    tasks
}

/// Starts the tasks that only some configurations need.
pub(super) fn as_configured(parts: &Parts, security: &Security) -> Vec<JoinHandle<()>> {
    let (member, mut tasks) = (&parts.member, Vec::new());
    if parts.access.authorizer.authenticates() {
        tasks.push(spawn(current_accounts::confirm(parts.access.clone())));
    }
    // The simulation has no console.
    if cfg!(not(madsim)) {
        tasks.push(spawn(sample::copy_leader_timeline(member.clone())));
    }
    if member.config.leader_balance_enable {
        tasks.push(spawn(placement::watch(parts.leadership.clone())));
    }
    if member.config.route_alias_enable {
        tasks.push(spawn(aliases::keep_registered(member.clone())));
    }
    if member.group_address().is_some() && member.config.group_address_check_enable {
        tasks.push(spawn(check::run(parts.group_address.clone(), security.clone())));
    }
    tasks
}

/// Starts the task that holds the group's address whenever this member may.
pub(super) fn hold_address(
    parts: &Parts,
    address: FloatingIp,
    security: &Security,
) -> JoinHandle<()> {
    spawn(hold::run(parts.group_address.clone(), address, own_client(security)))
}

/// A client with connections of its own, so that its timeouts reset none that other tasks use.
fn own_client(security: &Security) -> RemotingClient {
    RemotingClient::secured(ClientOptions::default(), security.clone(), None)
}
