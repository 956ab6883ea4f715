//! Resumes status checks for transactions that were abandoned because no producer reported their outcome.
//!
//! Invariant: each transaction is resumed once. Its message is committed at most once, even if the command is repeated.

use raftmq_client::{Admin, ClientError};
use raftmq_protocol::names::TRANSACTION_GIVEN_UP_TOPIC;
use serde_json::json;

use super::find;
use super::track::stored_at;
use crate::arguments::ResumeCheckHalfMessageArgs;
use crate::common::{AdminError, print};

/// Resumes the transactions in order, and stops at the first failure.
pub async fn resume(
    admin: &Admin,
    arguments: &ResumeCheckHalfMessageArgs,
) -> Result<(), AdminError> {
    for id in &arguments.ids {
        let id = id.trim();
        let message = find(admin, Some(TRANSACTION_GIVEN_UP_TOPIC), None, id).await?.message;
        let route = admin.route(TRANSACTION_GIVEN_UP_TOPIC).await?;
        let leader = stored_at(&route, &message).and_then(|broker| broker.master());
        let leader = leader.ok_or_else(|| ClientError::NoLeader(message.broker_name.clone()))?;
        admin.resume_transaction(leader, &message).await?;
        let text = || format!("producers are asked again about message {id}\n");
        print(&arguments.common, text, || json!({ "msgId": id, "resumed": true }))?;
    }
    Ok(())
}
