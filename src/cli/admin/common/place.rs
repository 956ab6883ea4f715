//! Resolves the brokers that a command targets.

use raftmq_client::{Admin, BrokerAddress};
use raftmq_protocol::route::MASTER_ID;

use super::AdminError;
use crate::arguments::BrokerSelectorArgs;

/// Returns the given broker, or the cluster's leaders (all members with `followers_too`).
pub async fn brokers(
    admin: &Admin,
    place: &BrokerSelectorArgs,
    followers_too: bool,
) -> Result<Vec<BrokerAddress>, AdminError> {
    if let Some(address) = &place.broker {
        return Ok(vec![BrokerAddress {
            cluster: String::new(),
            broker_name: String::new(),
            broker_id: MASTER_ID,
            address: address.clone(),
        }]);
    }
    let mut brokers = admin.brokers(place.cluster.as_deref()).await?;
    brokers.retain(|broker| followers_too || broker.broker_id == MASTER_ID);
    if brokers.is_empty() {
        return Err(AdminError::NoMaster(place.cluster.clone().unwrap_or_default()));
    }
    Ok(brokers)
}
