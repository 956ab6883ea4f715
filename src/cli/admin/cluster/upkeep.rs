//! `cleanExpiredCQ`, `cleanUnusedTopic` and `deleteExpiredCommitLog`: trigger cleanup on brokers.

use raftmq_client::{Admin, Upkeep};
use serde_json::json;

use crate::arguments::{BrokerSelectorArgs, UpkeepArgs};
use crate::common::{AdminError, brokers, print};

pub async fn run(admin: &Admin, arguments: &UpkeepArgs, upkeep: Upkeep) -> Result<(), AdminError> {
    let UpkeepArgs { broker, cluster, .. } = arguments;
    let place = BrokerSelectorArgs { broker: broker.clone(), cluster: cluster.clone() };
    let brokers = brokers(admin, &place, false).await?;
    let addresses: Vec<String> = brokers.into_iter().map(|broker| broker.address).collect();
    for address in &addresses {
        admin.upkeep(address, upkeep).await?;
    }
    print(&arguments.common, || "success\n".to_owned(), || json!({"brokers": addresses}))
}
