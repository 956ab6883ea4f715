//! Lists the brokers of the cluster's other groups.

use std::sync::Arc;

use raftmq_config::BrokerConfig;
use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::route::ClusterInfo;
use tokio::time::{Duration, Instant};

use crate::member::Member;
use crate::member::registrar::Registrar;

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
        let addresses: Arc<[String]> =
            look_up(&member.config, &member.client, &member.registrar).await.into();
        *known = Some((Instant::now(), addresses.clone()));
        addresses
    }
}

async fn look_up(
    config: &BrokerConfig,
    client: &RemotingClient,
    registrar: &Registrar,
) -> Vec<String> {
    let own = (&config.broker_cluster_name, &config.broker_name);
    for name_server in &registrar.addresses() {
        let ask = RemotingCommand::request(request::GET_BROKER_CLUSTER_INFO)
            .with_ext(raftmq_protocol::alias::WITHOUT, true);
        let Ok(answer) = client.invoke(name_server, ask, LOOK_UP_TIMEOUT).await else {
            continue;
        };
        let Ok(info) = ClusterInfo::decode(&answer.body) else { continue };
        let others = info.broker_addr_table.into_values();
        let others = others.filter(|group| group.cluster == *own.0 && group.broker_name != *own.1);
        return others.flat_map(|group| group.broker_addrs.into_values()).collect();
    }
    Vec::new()
}
