//! A group with a leader has a route: the name server names that leader and the group's queues.
//!
//! A client polls the route throughout the run. A response is checked only if the leader and the network path to the
//! name server have been stable for long enough.

use std::sync::Arc;
use std::time::Duration;

use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::names::SCHEDULE_TOPIC;
use raftmq_protocol::route::TopicRouteData;
use tokio::time::{Instant, sleep};

use super::Findings;
use crate::clients;
use crate::cluster::{self, Cluster, NAME_SERVER, Running};
use crate::workload::TOPIC;

const INVARIANT: &str = "a group with a leader has a route";
/// The grace period after a leader change. A leader tries to register at least every three seconds, and a deposed
/// leader steps down sooner.
const LEADER_SETTLES: Duration = Duration::from_secs(5);
/// The grace period after a network fault. The simulated network retransmits after up to ten seconds, and then a
/// registration may need a retry.
const NETWORK_SETTLES: Duration = Duration::from_secs(15);
/// The polling interval, shorter than any fault.
const POLL_INTERVAL: Duration = Duration::from_millis(40);
const ASK_EVERY: Duration = Duration::from_millis(500);

/// The leader of a group and its term, if nothing keeps it from registering.
fn able_leader(cluster: &Cluster, group: usize) -> Option<(usize, u64)> {
    let number = cluster.leader(group)?;
    let member = &cluster.members[number];
    let is_able =
        member.running() == Running::Up && !member.is_stopping() && !member.machine.pace.is_short();
    is_able.then_some((number, member.status(group)?.term.0))
}

/// Watches the route of a group for ever.
pub async fn watch(cluster: Arc<Cluster>, group: usize) {
    let client = clients::remoting();
    let is_reachable = || {
        cluster.has_name_server()
            && cluster.network.reachable_for(cluster.name_server) >= NETWORK_SETTLES
    };
    let (mut known, mut next) = (None, Instant::now());
    loop {
        sleep(POLL_INTERVAL).await;
        let leader = able_leader(&cluster, group);
        if leader != known {
            (known, next) = (leader, Instant::now() + LEADER_SETTLES);
        }
        let Some((number, _)) = leader.filter(|_| Instant::now() >= next && is_reachable()) else {
            continue;
        };
        next = Instant::now() + ASK_EVERY;
        if let Some(Err(what)) = ask(&client, TOPIC, group, number).await
            && is_reachable()
            && able_leader(&cluster, group) == leader
        {
            cluster.findings.report(INVARIANT, what);
        }
    }
}

/// Waits until the name server's route points to a newly elected leader.
pub async fn comes(findings: Findings, group: usize, number: usize) {
    let (client, began) = (clients::remoting(), Instant::now());
    loop {
        match ask(&client, SCHEDULE_TOPIC, group, number).await {
            Some(Ok(())) => return,
            wrong if began.elapsed() >= LEADER_SETTLES => {
                return findings.report(INVARIANT, format!("{wrong:?}"));
            }
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Queries a topic's route and checks that it points to a machine. Returns `None` if there is no response.
async fn ask(
    client: &RemotingClient,
    topic: &str,
    group: usize,
    number: usize,
) -> Option<Result<(), String>> {
    let command = RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC)
        .with_ext("topic", topic)
        .with_ext(raftmq_protocol::alias::WITHOUT, true);
    let answer = client.invoke(NAME_SERVER, command, ASK_EVERY).await.ok()?;
    let route = (answer.code == response::SUCCESS).then(|| TopicRouteData::decode(&answer.body));
    let route = route.and_then(Result::ok).unwrap_or_default();
    let (name, address) = (cluster::group_name(group), cluster::client_address(group, number));
    Some(match leads_to(&route, name, &address) {
        true => Ok(()),
        false => Err(format!("n{number} leads {name}; the answer is {}, {route:?}", answer.code)),
    })
}

/// Returns whether a route lists a group's queues, and this address as the group's leader.
pub fn leads_to(route: &TopicRouteData, name: &str, address: &str) -> bool {
    let mut brokers = route.broker_datas.iter();
    brokers.any(|broker| broker.broker_name == name && broker.master() == Some(address))
        && route.queue_datas.iter().any(|queues| queues.broker_name == name)
}
