//! The broker side of [aliases](raftmq_protocol::alias): the leader picks the followers that get an alias, and
//! followers return empty query results so that tools neither count messages nor reset offsets twice.
//!
//! Invariant: a follower returns an empty result only if the route makes the caller query the leader too.

use std::sync::Arc;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::alias;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::route::BrokerData;

use super::answer::{Failure, Outcome, success_with};
use super::consume::assignment::stock_route_of;
use super::core::Core;

/// Returns the addresses of the followers that get an alias. A disconnected follower would only delay sends.
pub fn addresses(core: &Core) -> Vec<String> {
    let (members, status) = (core.members(), core.status.borrow());
    let has_aliases =
        status.serving && core.config.route_alias_enable && core.group_address().is_none();
    let reached = status
        .peers
        .iter()
        .filter(|peer| has_aliases && peer.connected && !members.is_standby(peer.id));
    reached.filter_map(|peer| peer.client_addr.clone()).collect()
}

/// Re-registers with the name servers whenever the set of followers with an alias changes.
pub async fn keep_registered(core: Arc<Core>) {
    let (mut status, mut told) = (core.status.clone(), Vec::new());
    while status.changed().await.is_ok() {
        let wanted = addresses(&core);
        if wanted != told {
            told = wanted;
            core.registrar.changed();
        }
    }
}

/// Returns an empty response if the query reached this member through its alias. RocketMQ's tools query every broker
/// name in a route and merge the results.
pub async fn empty_alias_response(core: &Core, command: &RemotingCommand) -> Option<Outcome> {
    // A command for one queue names its broker.
    let goes_to_every_name = || !matches!(command.ext_fields.get_i32("queueId"), Ok(Some(0..)));
    let nothing = match command.code {
        request::INVOKE_BROKER_TO_RESET_OFFSET if goes_to_every_name() => {
            Ok(success_with(r#"{"offsetTable":{}}"#))
        }
        request::QUERY_MESSAGE => {
            Err(Failure::new(response::QUERY_NOT_FOUND, "the leader answers for this alias"))
        }
        request::QUERY_CONSUME_TIME_SPAN => Ok(success_with(r#"{"consumeTimeSpanSet":[]}"#)),
        _ => return None,
    };
    is_alias_query(core, command).await.then_some(nothing)
}

async fn is_alias_query(core: &Core, command: &RemotingCommand) -> bool {
    let may_be = core.config.route_alias_enable
        && command.ext_fields.get(alias::WITHOUT).is_none()
        && core.leader_elsewhere().is_some();
    let Some(topic) = command.ext_fields.get("topic").filter(|_| may_be) else { return false };
    let Some(route) = stock_route_of(&core.client, &core.registrar, topic).await else {
        return false;
    };
    let master_of = |name: &str| {
        route.broker_datas.iter().find(|it| it.broker_name == name).and_then(BrokerData::master)
    };
    let name = &core.config.broker_name;
    let is_own = |alias: &String| master_of(alias) == Some(&core.identity.told_address);
    master_of(name).is_some() && alias::names(name).iter().any(is_own)
}
