//! Lists the brokers of the cluster's other groups.

use std::sync::Arc;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::route::ClusterInfo;
use tokio::time::{Duration, Instant};

use crate::member::Member;

/// Timeout for asking one name server.
const LOOK_UP_TIMEOUT: Duration = Duration::from_millis(2_500);
/// After this time the brokers of other groups are looked up again.
pub const LOOK_UP_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The brokers of the cluster's other groups, from the last lookup at a name server.
#[derive(Default)]
pub struct Brokers(tokio::sync::Mutex<Option<(Instant, Arc<[String]>)>>);

impl Brokers {
    /// Returns the addresses of the other groups' brokers, cached briefly.
    pub async fn addresses(&self, member: &Member) -> Arc<[String]> {
        let mut known = self.0.lock().await;
        if let Some((looked_up, addresses)) = &*known
            && looked_up.elapsed() < LOOK_UP_AGAIN_AFTER
        {
            return addresses.clone();
        }
        let addresses: Arc<[String]> = look_up(member).await.into();
        *known = Some((Instant::now(), addresses.clone()));
        addresses
    }
}

async fn look_up(member: &Member) -> Vec<String> {
    let own = (&member.config.broker_cluster_name, &member.config.broker_name);
    let groups = cluster_info(member).await.unwrap_or_default().broker_addr_table.into_values();
    let others = groups.filter(|group| group.cluster == *own.0 && group.broker_name != *own.1);
    others.flat_map(|group| group.broker_addrs.into_values()).collect()
}

/// Returns the brokers that a name server lists. The name servers that have answered lately are asked first.
pub async fn cluster_info(member: &Member) -> Option<ClusterInfo> {
    let (mut name_servers, reached) = (member.registrar.addresses(), member.registrar.reached());
    name_servers.sort_by_key(|it| !reached.contains(it));
    for name_server in &name_servers {
        let ask = RemotingCommand::request(request::GET_BROKER_CLUSTER_INFO)
            .with_ext(raftmq_protocol::alias::WITHOUT, true);
        let answer = member.client.invoke(name_server, ask, LOOK_UP_TIMEOUT).await;
        if let Some(info) = answer.ok().and_then(|it| ClusterInfo::decode(&it.body).ok()) {
            return Some(info);
        }
    }
    None
}
