//! Queries the name servers and brokers of a cluster.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use raftmq_base::clock;
use raftmq_client::{Admin, Ask, BrokerAddress};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::front_end::REFUSED_ADDRESSES;
use tokio::time::{Duration, Instant};

use super::facts::{Broker, BrokerReport, ClusterState};
use super::{address, gateways, messages};
use crate::catalog::Catalog;

/// How long a name server that has just answered may take for one more request.
const NAME_SERVER_TIMEOUT: Duration = Duration::from_secs(3);

/// Queries all name servers and brokers, including brokers known only to their peers.
pub(super) async fn gather(admin: &Admin) -> ClusterState {
    let asked = admin
        .name_servers()
        .iter()
        .map(|address| async move { (address.clone(), admin.brokers_known_to(address).await) });
    let mut facts = ClusterState::default();
    let mut todo = BTreeMap::new();
    for (address, answer) in join_all(asked).await {
        let problem = answer.as_ref().err().map(ToString::to_string);
        let addresses =
            |brokers: &Vec<BrokerAddress>| brokers.iter().map(|it| it.address.clone()).collect();
        facts.listed.extend(answer.as_ref().ok().map(addresses));
        for broker in answer.into_iter().flatten() {
            todo.insert(broker.address, broker.broker_name);
        }
        facts.name_servers.push((address, problem));
    }
    let answering = facts.name_servers.iter().filter(|(_, problem)| problem.is_none());
    let ended = join_all(answering.clone().map(|(address, _)| admin.ended_known_to(address))).await;
    let listing = async |(address, _): &(String, _)| {
        Some((address.clone(), admin.groups_known_to(Some(address)).await.ok()?))
    };
    facts.listings = join_all(answering.clone().map(listing)).await.into_iter().flatten().collect();
    let fenced = join_all(answering.map(|(address, _)| admin.fenced_known_to(address))).await;
    facts.ended = ended.into_iter().flatten().flatten().collect();
    facts.fenced = fenced.into_iter().flatten().flatten().collect();
    while !todo.is_empty() {
        let asked = std::mem::take(&mut todo).into_iter().map(|(address, group)| async move {
            let said = ask(admin, &address).await;
            (address, Broker { group, said })
        });
        for (address, broker) in join_all(asked).await {
            facts.brokers.insert(address, broker);
        }
        for said in facts.brokers.values().filter_map(|broker| broker.said.as_ref().ok()) {
            for address in said.status.peers.iter().filter_map(|peer| peer.client_addr.as_ref()) {
                if !facts.brokers.contains_key(address) {
                    todo.insert(address.clone(), said.status.broker_name.clone());
                }
            }
        }
    }
    if facts.brokers.values().any(|broker| broker.said.is_err()) {
        // Whom the others still hear after the timeout tells a frozen member from an unreachable one.
        let again = facts.brokers.iter_mut().map(|(address, broker)| async move {
            let said = broker.said.as_mut().ok()?;
            said.runtime = admin.runtime_info(address).await.ok()?;
            Some(())
        });
        join_all(again).await;
    }
    facts
}

/// Adds the checks that scan every topic, which are too expensive for `status`.
pub(super) async fn run_deep_checks(admin: &Admin, mut facts: ClusterState) -> ClusterState {
    facts.dialed = address::dial(admin, &facts).await;
    facts.refused_by_name_servers = refused_by_name_servers(admin, &facts).await;
    let groups: BTreeSet<_> = facts.brokers.values().map(|broker| &broker.group).collect();
    let has_several = groups.len() > 1;
    let answered = facts
        .brokers
        .iter_mut()
        .filter_map(|(address, it)| Some((address, it.said.as_mut().ok()?)));
    let asked = answered.map(|(address, said)| async move {
        let is_retired = said.runtime.get("retired").is_some_and(|it| it == "true");
        let looked = async {
            if has_several && said.status.serving && !is_retired {
                said.catalog = Some(Catalog::of(admin, address).await?.into());
            }
            // A member without a leader cannot authorize the request.
            if said.status.leader.is_some() {
                said.unreadable = messages::unreadable(admin, address).await?;
            }
            Ok::<(), raftmq_client::ClientError>(())
        };
        let refusal =
            looked.await.err().filter(|error| error.code() == Some(response::NO_PERMISSION));
        said.unchecked = refusal.map(|error| error.to_string());
    });
    join_all(asked).await;
    facts
}

async fn refused_by_name_servers(admin: &Admin, facts: &ClusterState) -> BTreeMap<String, String> {
    let ask = Ask::new(request::GET_NAMESRV_CONFIG);
    let refused = async |(address, _): &(String, _)| {
        let answer = admin.ask_within(address, &ask, NAME_SERVER_TIMEOUT).await.ok()?;
        Some((address.clone(), answer.text(REFUSED_ADDRESSES)?.to_owned()))
    };
    let answering = facts.name_servers.iter().filter(|(_, problem)| problem.is_none());
    join_all(answering.map(refused)).await.into_iter().flatten().collect()
}

async fn ask(admin: &Admin, address: &str) -> Result<BrokerReport, String> {
    let problem = |error: raftmq_client::ClientError| error.to_string();
    let (asked_at, asked_at_ms) = (Instant::now(), clock::now_ms());
    let status = admin.raft_status(address).await.map_err(problem)?;
    let round_trip_ms = i64::try_from(asked_at.elapsed().as_millis()).unwrap_or(i64::MAX);
    let runtime = admin.runtime_info(address).await.map_err(problem)?;
    let config = admin.broker_config(address).await.map_err(problem)?;
    let clock_ahead_ms = status.timestamp_ms - (asked_at_ms + round_trip_ms / 2);
    let stuck = if status.serving { messages::stuck(admin, address).await } else { Vec::new() };
    let gateways =
        if status.serving { gateways::reports(admin, address).await } else { Vec::new() };
    let clock_error_ms = round_trip_ms / 2 + 1;
    Ok(BrokerReport {
        status,
        runtime,
        config,
        clock_ahead_ms,
        clock_error_ms,
        stuck,
        gateways,
        ..BrokerReport::default()
    })
}
