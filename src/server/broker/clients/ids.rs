//! The client ids of a consumer group. Clients need them to distribute the group's queues.
//!
//! Clients send heartbeats to each member every half minute. So a member that has just started knows only a few of
//! them. A client that relied on its list would take queues that others still consume. So such a member asks the
//! other members too.
//!
//! Invariant: while the other members can be reached, a restart hides no client that they know.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures_util::future::join_all;
use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::ConsumerGroupHeader;
use raftmq_protocol::body::ConsumerIdList;
use raftmq_protocol::code::response;
use raftmq_protocol::fastjson::JsonBody;
use tokio::time::Duration;

use crate::broker::answer::{Failure, Outcome, success_with};
use crate::broker::core::Core;
use crate::broker::fields::header;
use crate::broker::forward::{HOP, is_forwarded};

/// Within this time every running client sends a heartbeat. By default clients send one every thirty seconds.
const ALL_HEARD_AFTER: Duration = Duration::from_secs(45);
/// Much less than the three seconds that a client waits for the answer.
const PEER_LIMIT: Duration = Duration::from_millis(500);

/// The client ids of a consumer group.
pub async fn list(core: &Core, command: &RemotingCommand) -> Outcome {
    let group = &header::<ConsumerGroupHeader>(command)?.consumer_group;
    let list = if core.identity.started_at.elapsed() < ALL_HEARD_AFTER && !is_forwarded(command) {
        core.known_lists
            .of_all(&core.clients, group, async || made_now(core, group, command).await)
            .await
    } else {
        core.known_lists.forget();
        core.clients.id_list(group)
    };
    let none = || {
        let remark = format!("no consumer for this group, {group}");
        Failure::new(response::SYSTEM_ERROR, remark)
    };
    list.map(success_with).ok_or_else(none)
}

async fn made_now(core: &Core, group: &str, command: &RemotingCommand) -> Option<Bytes> {
    let elsewhere = known_to_others(core, command).await;
    let mut ids: BTreeSet<String> = core.clients.consumer_ids(group);
    ids.extend(elsewhere);
    let consumer_id_list: Vec<_> = ids.into_iter().collect();
    (!consumer_id_list.is_empty()).then(|| ConsumerIdList { consumer_id_list }.encode())
}

async fn known_to_others(core: &Core, command: &RemotingCommand) -> Vec<String> {
    let mut command = command.clone();
    command.ext_fields.insert(HOP, 1);
    let asked = core.members_elsewhere().into_iter().map(|address| {
        let command = command.clone();
        async move {
            // A member that knows no client, or does not answer, adds nothing.
            let answer = core.client.invoke(&address, command, PEER_LIMIT).await.ok()?;
            ConsumerIdList::decode(&answer.body).ok().map(|list| list.consumer_id_list)
        }
    });
    join_all(asked).await.into_iter().flatten().flatten().collect()
}
