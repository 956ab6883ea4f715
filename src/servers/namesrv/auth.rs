//! Authenticates and authorizes requests to the name server.
//!
//! A name server has no user accounts. It verifies the brokers' own credentials itself, and delegates the check of all
//! other callers to a broker.
//!
//! Invariant: while no broker is reachable, only brokers are admitted. A broker with authentication disabled cannot
//! authorize a request, because anyone can create users on it.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use raftmq_access::authorizer::AuthorizerOptions;
use raftmq_access::{Accounts, Authorizer};
use raftmq_config::NamesrvConfig;
use raftmq_net::access_question::{self, Questions};
use raftmq_net::remoting::{Connection, RemotingClient, RemotingCommand, Request, RequestHandler};
use raftmq_net::request_limits;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::ended::NO_AUTHORIZING_BROKER;
use raftmq_protocol::front_end::IS_OPEN;
use raftmq_protocol::route::MASTER_ID;

use super::service::Service;

/// Timeout of an access check at one broker.
const BROKER_TIMEOUT: Duration = Duration::from_millis(800);
/// Number of brokers that may fail an access check request before the client gets a retryable error.
const FAILURES_MAX: usize = 3;

/// Supplies the brokers to which access checks are delegated.
pub(super) trait Brokers: Send + Sync + 'static {
    /// Returns the addresses of the brokers that can authorize a request: see [`authorizing_brokers`].
    fn authorizing_brokers(&self, command: &RemotingCommand) -> Vec<String>;
}

/// A request handler that forwards only authorized requests to the inner handler.
pub(super) struct AuthorizingHandler<H> {
    authorizer: Authorizer,
    inner: Arc<H>,
    client: RemotingClient,
    questions: Questions,
}

/// Builds the access guard from the configuration.
pub(super) fn authorizer(config: &NamesrvConfig) -> Authorizer {
    Authorizer::new(AuthorizerOptions {
        authenticates: config.authentication_enabled,
        own: config.inner_client_authentication_credentials.clone(),
        open: config.authentication_whitelist.clone(),
        ..AuthorizerOptions::default()
    })
}

impl<H: RequestHandler + Brokers> AuthorizingHandler<H> {
    /// Wraps `inner` with access checks. `client` sends the delegated checks to brokers.
    pub(super) fn new(
        authorizer: Authorizer,
        inner: Arc<H>,
        client: RemotingClient,
    ) -> AuthorizingHandler<H> {
        AuthorizingHandler { authorizer, inner, client, questions: Questions::default() }
    }

    fn ask_brokers(&self, request: Request) {
        if let Err(limit) = request_limits::check(&request.command) {
            return request.responder.respond_error(response::INVALID_PARAMETER, limit.to_string());
        }
        let question = match self.questions.take(&request.command) {
            Ok(room) => room,
            Err(busy) => return request.responder.respond_error(response::SYSTEM_BUSY, busy),
        };
        let leaders = self.inner.authorizing_brokers(&request.command);
        let (inner, client) = (Arc::clone(&self.inner), self.client.clone());
        tokio::spawn(async move {
            let from = request.connection.peer_addr().ip();
            let refusal = refusal(&client, &leaders, &request.command, from).await;
            drop(question);
            match refusal {
                None => inner.handle(request),
                Some(refusal) => request.responder.respond(refusal),
            }
        });
    }
}

impl<H: RequestHandler + Brokers> RequestHandler for AuthorizingHandler<H> {
    fn handle(&self, request: Request) {
        let from = request.connection.peer_addr().ip();
        match self.authorizer.admit(&Accounts::default(), &request.command, from) {
            Ok(_) => self.inner.handle(request),
            // An unsigned request can be rejected without consulting a broker.
            Err(denied) if !raftmq_net::remoting::signature::is_signed(&request.command) => {
                request.responder.respond_error(denied.code, denied.remark);
            }
            Err(_) => self.ask_brokers(request),
        }
    }

    fn connection_closed(&self, connection: &Arc<Connection>) {
        self.inner.connection_closed(connection);
    }
}

/// Delegates the access check to brokers. Returns the error response for the client, or `None` if the request is
/// allowed.
async fn refusal(
    client: &RemotingClient,
    leaders: &[String],
    command: &RemotingCommand,
    from: IpAddr,
) -> Option<RemotingCommand> {
    let question = access_question::about(command, from);
    let (mut open, mut failed) = (0, 0);
    for leader in leaders {
        match client.invoke(leader, question.clone(), BROKER_TIMEOUT).await {
            Ok(answer) if answer.ext_fields.get(IS_OPEN).is_some() => open += 1,
            Ok(answer) if answer.code == response::SUCCESS => return None,
            Ok(answer)
                if matches!(answer.code, response::NO_PERMISSION | response::INVALID_PARAMETER) =>
            {
                return Some(RemotingCommand::error(
                    answer.code,
                    answer.remark.unwrap_or_default(),
                ));
            }
            Ok(answer) => {
                failed += 1;
                let (code, remark) = (answer.code, answer.remark);
                tracing::warn!(leader, code, remark, "a broker cannot check signatures");
            }
            Err(error) => {
                failed += 1;
                tracing::debug!(leader, %error, "signature check request to a broker failed");
            }
        }
        if failed == FAILURES_MAX {
            break;
        }
    }
    if open == 0 || failed > 0 {
        return Some(RemotingCommand::error(response::SYSTEM_ERROR, NO_AUTHORIZING_BROKER));
    }
    // All these brokers have authentication disabled, so anyone may use them and may also look up their addresses.
    let is_lookup =
        matches!(command.code, request::GET_ROUTEINFO_BY_TOPIC | request::GET_BROKER_CLUSTER_INFO);
    let remark = "no registered broker checks accounts: set authenticationEnabled on the brokers, or sign with \
                  innerClientAuthenticationCredentials";
    (!is_lookup).then(|| RemotingCommand::error(response::NO_PERMISSION, remark))
}

/// Returns the brokers to consult for an access check, in order: each group's leader, or another member if it has none.
/// The groups that the request refers to come first, because clusters that share a name server may have different
/// users.
pub(super) fn authorizing_brokers(service: &Service, command: &RemotingCommand) -> Vec<String> {
    let (table, may_authenticate) = (&service.table, service.known.may_authenticate());
    let field = |name| command.ext_fields.get(name).map(str::trim);
    let of_topic = field("topic").and_then(|topic| table.topics.get(topic));
    let is_concerned = |name: &str| {
        field("brokerName") == Some(name)
            || of_topic.is_some_and(|queues| queues.contains_key(name))
    };
    let mut all = Vec::from_iter(table.groups.iter().filter_map(|(name, group)| {
        let (id, address) = group.addresses.first_key_value()?;
        may_authenticate(name).then_some((name, address, *id != MASTER_ID))
    }));
    all.sort_by_key(|(_, _, is_unled)| *is_unled);
    let (mut authorizing_brokers, others): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|(name, ..)| is_concerned(name));
    // A route is public if all of its groups have authentication disabled, so other groups are not consulted.
    let is_whole_route = command.code == request::GET_ROUTEINFO_BY_TOPIC
        && of_topic.is_some_and(|queues| queues.len() == authorizing_brokers.len());
    if !is_whole_route {
        authorizing_brokers.extend(others);
    }
    authorizing_brokers.into_iter().map(|(_, address, _)| address.clone()).collect()
}
