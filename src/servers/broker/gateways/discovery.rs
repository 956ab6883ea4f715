//! Discovers the group that serves MQTT or AMQP when the name server (RocketMQ's, or an earlier release's) does not
//! report it.

use futures_util::future::join_all;
use raftmq_config::Properties;
use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};
use tokio::time::{Duration, sleep};

use super::Gateways;
use crate::core::Core;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Minimum interval between searches. Registrations trigger them, and every new topic causes a registration.
const PAUSE: Duration = Duration::from_secs(5);

/// Queries the other groups after each registration with a name server that is unaware of gateways, until one of them
/// has an MQTT or AMQP port.
pub async fn discover(core: &Core) {
    while !super::has_port(&core.config) && core.gateways.other_group.lock().is_none() {
        core.gateways.discovery_is_due.notified().await;
        let brokers = core.producing.other_groups.addresses(core).await;
        let answers = join_all(
            brokers.iter().map(|broker| name_if_serving(&core.gateways, &core.client, broker)),
        )
        .await;
        match answers.into_iter().flatten().next() {
            Some(group) => *core.gateways.other_group.lock() = Some(group),
            None => sleep(PAUSE).await,
        }
    }
}

async fn name_if_serving(
    gateways: &Gateways,
    client: &RemotingClient,
    broker: &str,
) -> Option<String> {
    let ask = RemotingCommand::request(request::GET_BROKER_CONFIG);
    let answer = client.invoke(broker, ask, ANSWER_TIMEOUT).await.ok()?;
    if answer.code != response::SUCCESS {
        if gateways.unserved.lock().is_due(broker.to_owned()) {
            tracing::warn!(
                broker,
                reason = answer.remark,
                "cannot learn whether another group serves MQTT or AMQP: create this group's inner user there"
            );
        }
        return None;
    }
    let config = Properties::parse(str::from_utf8(&answer.body).ok()?).ok()?;
    let value = |key| config.get(key);
    let has_port = ["mqttPort", "amqpPort"].into_iter().filter_map(value).any(|port| port != "0");
    value("brokerName").filter(|_| has_port).map(str::to_owned)
}
