//! The broker side of [aliases](raftmq_protocol::alias): the leader picks the followers that get an alias, and
//! deduplicates offset resets. Followers return empty query results, so that tools count no message twice.
//!
//! Invariant: a follower returns an empty result only if the route makes the caller query the leader too.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::ResetOffsetHeader;
use raftmq_protocol::alias;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::route::BrokerData;
use tokio::time::{Duration, Instant};

use super::offset;
use crate::consume::assignment::stock_route_of;
use crate::core::Core;
use crate::member::forward;
use crate::request::answer::{Failure, Outcome, success_with};
use crate::request::fields::header;

/// The time in which a tool sends one reset to all broker names, with a timeout at a dead alias.
const RESET_WINDOW: Duration = Duration::from_secs(10);
/// Maximum number of remembered resets.
const RESETS_MAX: usize = 256;

/// The offset resets of the last [`RESET_WINDOW`], oldest first.
#[derive(Default)]
pub struct RecentResets(Mutex<VecDeque<Reset>>);

struct Reset {
    /// The caller and its arguments.
    key: (IpAddr, ResetOffsetHeader),
    /// The followers that have forwarded it. `None` is the leader's own name.
    paths: Vec<Option<SocketAddr>>,
    response: RemotingCommand,
    at: Instant,
}

/// Resets a group's offsets, unless the caller has just sent the same reset to another member. RocketMQ's tools send it
/// to every broker name in a route, and a running consumer would follow each of them.
pub async fn reset_once(core: &Core, command: &RemotingCommand, peer: SocketAddr) -> Outcome {
    let asked: ResetOffsetHeader = header(command)?;
    let goes_to_one_name = asked.queue_id >= 0 || command.ext_fields.get(alias::WITHOUT).is_some();
    if goes_to_one_name || addresses(core).is_empty() {
        return offset::reset(core, command).await;
    }
    let key = (forward::born_host(command, peer).ip(), asked);
    let (path, recent) =
        (forward::is_forwarded(command).then_some(peer), &core.consuming.recent_resets.0);
    let is_repeated = |it: &&mut Reset| {
        it.key == key && it.at.elapsed() < RESET_WINDOW && !it.paths.contains(&path)
    };
    if let Some(first) = recent.lock().iter_mut().find(is_repeated) {
        first.paths.push(path);
        return Ok(first.response.clone());
    }
    let response = offset::reset(core, command).await?;
    let mut recent = recent.lock();
    recent.retain(|it| {
        (&it.key.1.group, &it.key.1.topic) != (&key.1.group, &key.1.topic)
            && it.at.elapsed() < RESET_WINDOW
    });
    if recent.len() == RESETS_MAX {
        recent.pop_front();
    }
    recent.push_back(Reset {
        key,
        paths: vec![path],
        response: response.clone(),
        at: Instant::now(),
    });
    Ok(response)
}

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
    let nothing = match command.code {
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
