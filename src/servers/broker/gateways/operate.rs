//! Executes an operator's change of sessions, retained messages or queues.

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::gateway::operation::{BODY_BYTES_MAX, Done, Operation};

use super::Gateways;
use crate::access::audit;
use crate::request::answer::{Failure, Outcome, success_with};

/// Runs an admin operation on a gateway, and responds once its last step is applied.
pub async fn operate(gateways: &Gateways, command: &RemotingCommand) -> Outcome {
    if command.body.len() > BODY_BYTES_MAX {
        return Err(Failure::invalid(format!("an operation has at most {BODY_BYTES_MAX} bytes")));
    }
    let operation: Operation = serde_json::from_slice(&command.body)
        .map_err(|error| Failure::invalid(error.to_string()))?;
    let gateway = operation.gateway();
    // Confirm leadership explicitly: an operation that changes nothing commits no entry that would prove it.
    gateways.member.read_barrier().await?;
    let unserved = || {
        Failure::unavailable(format!(
            "this group serves no {} now: see gatewayStatus",
            gateway.name()
        ))
    };
    let (link, mut answer) =
        (gateways.of(gateway).inbox.order(operation).ok_or_else(unserved)?, Vec::new());
    while let Some(bytes) = link.next().await {
        answer.extend(bytes);
    }
    let done: Done = serde_json::from_slice(&answer).map_err(|_| {
        Failure::unavailable(
            "the leader has changed, so the operation may be incomplete: run it again",
        )
    })?;
    if done.count > 0 || done.problems.is_empty() {
        let asked = String::from_utf8_lossy(&command.body).into_owned();
        audit::note(&gateways.member, asked, None, Some(format!("count={}", done.count))).await;
    }
    Ok(success_with(done.encode()))
}
