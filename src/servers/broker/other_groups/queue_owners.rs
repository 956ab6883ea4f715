//! Sends requests to the groups that have the physical queues of a static topic.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use tokio::time::{Duration, Instant};

use super::OtherGroups;
use super::routes::route_of;
use crate::request::answer::{Failure, Outcome};

/// For how long an address is used without asking a name server again.
const FRESH: Duration = Duration::from_secs(1);
/// Request timeouts. Clients time out after 3 s, and pulls long-poll for at most 20 s.
const TIMEOUT: Duration = Duration::from_millis(2_600);
const PULL_TIMEOUT: Duration = Duration::from_secs(25);

/// An address of each group by its broker name, and when it was looked up.
#[derive(Default)]
pub struct GroupAddresses(Mutex<BTreeMap<String, (Instant, String)>>);

/// Sends a request to a broker group, possibly this one. The request keeps its user, whom that group authorizes.
pub async fn ask(
    other_groups: &OtherGroups,
    topic: &str,
    broker_name: &str,
    command: RemotingCommand,
) -> Outcome {
    let unreached = |why: &dyn std::fmt::Display| {
        Failure::unavailable(format!(
            "{broker_name}, which has a part of the queue, {why}; try again"
        ))
    };
    let address = address(other_groups, topic, broker_name)
        .await
        .ok_or_else(|| unreached(&"is not in the route"))?;
    let is_pull = matches!(command.code, request::PULL_MESSAGE | request::LITE_PULL_MESSAGE);
    let answer = other_groups
        .member
        .client
        .invoke(&address, command, if is_pull { PULL_TIMEOUT } else { TIMEOUT })
        .await;
    answer.map_err(|error| unreached(&format_args!("did not answer: {error}")))
}

async fn address(other_groups: &OtherGroups, topic: &str, broker_name: &str) -> Option<String> {
    let member = &other_groups.member;
    if broker_name == member.config.broker_name {
        return Some(member.identity.advertised_address.clone());
    }
    let known = other_groups.addresses.0.lock().get(broker_name).cloned();
    if let Some((_, address)) = known.as_ref().filter(|(at, _)| at.elapsed() < FRESH) {
        return Some(address.clone());
    }
    let mut brokers = route_of(&member.client, &member.registrar, topic)
        .await
        .map(|route| route.broker_datas)
        .into_iter()
        .flatten();
    // The lowest broker id is the leader's. Failing that, a follower forwards the request.
    let routed = brokers
        .find(|it| it.broker_name == broker_name)
        .and_then(|it| it.broker_addrs.into_values().next());
    let address = routed.or(known.map(|(_, address)| address))?;
    other_groups
        .addresses
        .0
        .lock()
        .insert(broker_name.to_owned(), (Instant::now(), address.clone()));
    Some(address)
}
