//! Forwards admin changes to a broker's audit log. A name server has no audit log of its own.
//!
//! A change never waits for its audit record. Every change is also written to this process's log, even if no broker
//! records it.

use std::time::Duration;

use raftmq_net::remoting::{RemotingClient, RemotingCommand, Request, signature};
use raftmq_protocol::code::{request, response};

/// Timeout of an audit request to one broker.
const BROKER_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of brokers tried for one audit record.
const BROKERS_MAX: usize = 3;

/// What an operator's request has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The changed resource, such as `Route:Orders`.
    pub resource: String,
    /// The old value; empty if the resource did not exist.
    pub before: String,
    /// The new value; empty if the resource was deleted.
    pub after: String,
}

impl Change {
    /// Returns a change, or `None` if the old and new values are equal.
    pub fn new(resource: String, before: String, after: String) -> Option<Change> {
        (before != after).then_some(Change { resource, before, after })
    }

    /// Builds the audit request for this change, which `request` made. `is_signed` is whether that request's signature
    /// was verified.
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

/// Logs the change and sends its audit record to the first of `leaders` that accepts it.
pub async fn record(client: RemotingClient, leaders: Vec<String>, note: RemotingCommand) {
    let field = |name| note.ext_fields.get(name).unwrap_or_default();
    let (user, address, request) = (field("user"), field("address"), field("request"));
    let (resource, before, after) = (field("resource"), field("before"), field("after"));
    tracing::info!(user, address, request, resource, before, after, "an operator's change");
    for leader in leaders.iter().take(BROKERS_MAX) {
        let problem = match client.invoke(leader, note.clone(), BROKER_TIMEOUT).await {
            Ok(answer) if answer.code == response::SUCCESS => return,
            Ok(answer) => answer.remark.unwrap_or_default(),
            Err(error) => error.to_string(),
        };
        tracing::warn!(leader, resource, problem, "a broker has not recorded an operator's change");
    }
}
