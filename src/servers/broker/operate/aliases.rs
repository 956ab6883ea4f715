//! Serves tools that reach this group under its [aliases](raftmq_protocol::alias) too. The leader deduplicates offset
//! resets. Followers return empty query results, so that tools count no message twice.
//!
//! Invariant: a follower returns an empty result only if the route makes the caller query the leader too.

use std::net::SocketAddr;

use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::ResetOffsetHeader;
use raftmq_protocol::alias;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::route::BrokerData;

use super::offset;
use crate::duties::registration::aliases::addresses;
use crate::member::{Member, forward};
use crate::other_groups::routes::stock_route_of;
use crate::parts::Parts;
use crate::request::answer::{Failure, Outcome, success_with};
use crate::request::fields::header;

/// Resets a group's offsets, unless the caller has just sent the same reset to another member. RocketMQ's tools send it
/// to every broker name in a route, and a running consumer would follow each of them.
pub async fn reset_once(parts: &Parts, command: &RemotingCommand, peer: SocketAddr) -> Outcome {
    let asked: ResetOffsetHeader = header(command)?;
    let goes_to_one_name = asked.queue_id >= 0 || command.ext_fields.get(alias::WITHOUT).is_some();
    if goes_to_one_name || addresses(&parts.member).is_empty() {
        return offset::reset(parts, command).await;
    }
    let key = (forward::born_host(command, peer).ip(), asked);
    let path = forward::is_forwarded(command).then_some(peer);
    if let Some(response) = parts.consuming.recent_resets.repeated(&key, path) {
        return Ok(response);
    }
    let response = offset::reset(parts, command).await?;
    parts.consuming.recent_resets.remember(key, path, response.clone());
    Ok(response)
}

/// Returns an empty response if the query reached this member through its alias. RocketMQ's tools query every broker
/// name in a route and merge the results.
pub async fn empty_alias_response(member: &Member, command: &RemotingCommand) -> Option<Outcome> {
    let nothing = match command.code {
        request::QUERY_MESSAGE => {
            Err(Failure::new(response::QUERY_NOT_FOUND, "the leader answers for this alias"))
        }
        request::QUERY_CONSUME_TIME_SPAN => Ok(success_with(r#"{"consumeTimeSpanSet":[]}"#)),
        _ => return None,
    };
    is_alias_query(member, command).await.then_some(nothing)
}

async fn is_alias_query(member: &Member, command: &RemotingCommand) -> bool {
    let may_be = member.config.route_alias_enable
        && command.ext_fields.get(alias::WITHOUT).is_none()
        && member.leader_elsewhere().is_some();
    let Some(topic) = command.ext_fields.get("topic").filter(|_| may_be) else { return false };
    let Some(route) = stock_route_of(&member.client, &member.registrar, topic).await else {
        return false;
    };
    let master_of = |name: &str| {
        route.broker_datas.iter().find(|it| it.broker_name == name).and_then(BrokerData::master)
    };
    let name = &member.config.broker_name;
    let is_own = |alias: &String| master_of(alias) == Some(&member.identity.advertised_address);
    master_of(name).is_some() && alias::names(name).iter().any(is_own)
}
