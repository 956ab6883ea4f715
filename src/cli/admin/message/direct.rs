//! Delivers a message directly to one consumer, even if it was already consumed.
//!
//! Only push consumers are targeted, because delivery needs a listener.

use raftmq_client::{Admin, ClientError, ReceivedMessage};
use raftmq_protocol::body::ConsumedDirectly;

use super::track::stored_at;
use crate::common::AdminError;
use crate::group::connection::brokers_of_group;
use crate::group::running;

/// Delivers the message to the consumer identified by group and client id, and returns the result.
pub async fn consume(
    admin: &Admin,
    message: &ReceivedMessage,
    (group, client_id): (&str, &str),
) -> Result<ConsumedDirectly, AdminError> {
    let brokers = brokers_of_group(admin, group, None).await?;
    let info = running::ask(admin, &brokers, group, client_id, false).await?;
    if !running::is_push(&info) {
        return Err(AdminError::NoListener(client_id.to_owned()));
    }
    let route = admin.route(&message.topic).await?;
    let leader = stored_at(&route, message).and_then(|broker| broker.master());
    let leader = leader.ok_or_else(|| ClientError::NoLeader(message.broker_name.clone()))?;
    Ok(admin.consume_directly(leader, group, client_id, message).await?)
}
