//! The client ids of a consumer group. Clients need them to distribute the group's queues.
//!
//! Clients send a heartbeat to each member every 30 s, so a member that has just started knows only some of them. A
//! client relying on that partial list would take queues that others still consume. Such a member therefore also
//! queries the other members, as does a member behind a load balancer, where each client may reach only one member.
//!
//! Invariant: while the other members are reachable, a restarted member lists every client that they know.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::future::join_all;
use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::ConsumerGroupHeader;
use raftmq_protocol::body::ConsumerIdList;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody;
use tokio::time::{Duration, timeout};

use super::Clients;
use crate::member::Member;
use crate::member::forward::{FORWARD_TIMEOUT, HOP, is_forwarded};
use crate::request::answer::{Failure, Outcome, success_with};
use crate::request::fields::header;

/// Within this time every running client sends a heartbeat. By default clients send one every thirty seconds.
const ALL_HEARD_AFTER: Duration = Duration::from_secs(45);
/// Timeout for querying another member. Well below the client's own 3 s timeout.
const PEER_LIMIT: Duration = Duration::from_millis(500);

/// The client ids of a consumer group.
pub async fn list(clients: &Clients, command: &RemotingCommand) -> Outcome {
    let group = &header::<ConsumerGroupHeader>(command)?.consumer_group;
    let knows_few = clients.member.identity.started_at.elapsed() < ALL_HEARD_AFTER
        || clients.member.has_own_consumers();
    let list = if knows_few && !is_forwarded(command) {
        clients
            .list_cache
            .of_all(&clients.manager, group, async || made_now(clients, group).await)
            .await
    } else {
        clients.list_cache.forget();
        clients.manager.id_list(group)
    };
    let none = || {
        let remark = format!("no consumer for this group, {group}");
        Failure::new(response::SYSTEM_ERROR, remark)
    };
    list.map(success_with).ok_or_else(none)
}

/// Reports a local change in a consumer group to the other members, so that they notify their clients to rebalance.
pub fn notify_members(member: &Member, group: &str) {
    if member.has_own_consumers() {
        let notice = RemotingCommand::request(request::NOTE_CONSUMERS_CHANGED)
            .with_ext("consumerGroup", group);
        member
            .members_elsewhere()
            .iter()
            .for_each(|at| member.client.invoke_oneway(at, notice.clone()));
    }
}

/// Returns the union of a consumer group's client ids across all members.
pub async fn of_all_members(clients: &Clients, group: &str) -> BTreeSet<String> {
    let elsewhere = known_to_others(&clients.member, group).await;
    let mut ids = clients.manager.consumer_ids(group);
    ids.extend(elsewhere);
    ids
}

async fn made_now(clients: &Clients, group: &str) -> Option<Bytes> {
    let consumer_id_list = Vec::from_iter(of_all_members(clients, group).await);
    (!consumer_id_list.is_empty()).then(|| ConsumerIdList { consumer_id_list }.encode())
}

async fn known_to_others(member: &Member, group: &str) -> Vec<String> {
    let command = RemotingCommand::request(request::GET_CONSUMER_LIST_BY_GROUP)
        .with_ext("consumerGroup", group)
        .with_ext(HOP, 1);
    let asked = member.members_elsewhere().into_iter().map(|address| {
        let command = command.clone();
        async move {
            // A member that knows no client, or does not respond, adds nothing. The RPC's own timeout is longer,
            // because its expiry resets the connection on which sends are forwarded.
            let asked = member.client.invoke(&address, command, FORWARD_TIMEOUT);
            let answer = timeout(PEER_LIMIT, asked).await.ok()?.ok()?;
            ConsumerIdList::decode(&answer.body).ok().map(|list| list.consumer_id_list)
        }
    });
    join_all(asked).await.into_iter().flatten().flatten().collect()
}
