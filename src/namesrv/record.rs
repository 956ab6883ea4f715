//! Has a broker record what operators change here. A name server keeps no record of its own.
//!
//! Invariant: no change waits for its record. The log of this process names every change, also one that no broker
//! records.

use std::time::Duration;

use raftmq_net::remoting::{RemotingClient, RemotingCommand, Request, signature};
use raftmq_protocol::code::{request, response};

/// How long one broker may take.
const BROKER_LIMIT: Duration = Duration::from_secs(3);
/// The most brokers that are asked to record one change.
const BROKERS_MAX: usize = 3;

/// What an operator's request has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// What was changed, such as `Route:Orders`.
    pub resource: String,
    /// What it was; empty if it did not exist.
    pub before: String,
    /// What it is now; empty if it does not exist any more.
    pub after: String,
}

impl Change {
    /// A change, unless everything is as it was.
    pub fn new(resource: String, before: String, after: String) -> Option<Change> {
        (before != after).then_some(Change { resource, before, after })
    }

    /// What a broker gets, to record this change by `request`. `is_signed` says whether its signature was checked.
    pub fn note(&self, request: &Request, is_signed: bool) -> RemotingCommand {
        let (command, connection) = (&request.command, &request.connection);
        let user = command.ext_fields.get(signature::ACCESS_KEY).filter(|_| is_signed);
        RemotingCommand::request(request::NOTE_CHANGE)
            .with_ext("user", user.unwrap_or_default())
            .with_ext("address", connection.peer_addr().to_string())
            .with_ext("request", request::name(command.code).unwrap_or_default())
            .with_ext(
                "resource",
                format!("NameServer:{} {}", connection.local_addr(), self.resource),
            )
            .with_ext("before", self.before.as_str())
            .with_ext("after", self.after.as_str())
    }
}

/// Hands the note to the first of these brokers that takes it.
pub async fn record(client: RemotingClient, leaders: Vec<String>, note: RemotingCommand) {
    let field = |name| note.ext_fields.get(name).unwrap_or_default();
    let (user, address, request) = (field("user"), field("address"), field("request"));
    let (resource, before, after) = (field("resource"), field("before"), field("after"));
    tracing::info!(user, address, request, resource, before, after, "an operator's change");
    for leader in leaders.iter().take(BROKERS_MAX) {
        let problem = match client.invoke(leader, note.clone(), BROKER_LIMIT).await {
            Ok(answer) if answer.code == response::SUCCESS => return,
            Ok(answer) => answer.remark.unwrap_or_default(),
            Err(error) => error.to_string(),
        };
        tracing::warn!(leader, resource, problem, "a broker has not recorded an operator's change");
    }
}
