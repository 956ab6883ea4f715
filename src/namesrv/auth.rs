//! Lets requests in whose senders have a right to them.
//!
//! A name server has no accounts. It knows what brokers sign with, and asks a broker about everybody else.
//!
//! Invariant: while no broker can be asked, only brokers are let in. A broker that lets everybody in has no say,
//! because everybody can create users there.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use raftmq_config::NamesrvConfig;
use raftmq_engine::access::guard::GuardOptions;
use raftmq_engine::access::{Accounts, Guard};
use raftmq_net::access_question::{self, Questions};
use raftmq_net::remoting::{Connection, RemotingClient, RemotingCommand, Request, RequestHandler};
use raftmq_net::request_limits;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::ended::NO_JUDGE;
use raftmq_protocol::front_end::IS_OPEN;
use raftmq_protocol::route::MASTER_ID;

use super::route_table::RouteTable;

/// How long one broker may take.
const BROKER_LIMIT: Duration = Duration::from_millis(800);
/// After so many brokers have not answered a question, the client is told to try again.
const FAILURES_MAX: usize = 3;

/// The brokers that can be asked.
pub(super) trait Brokers: Send + Sync + 'static {
    /// The addresses of the brokers that are asked about a request: see [`judges`].
    fn judges(&self, command: &RemotingCommand) -> Vec<String>;
}

/// Passes requests on that may be carried out.
pub(super) struct Authorizer<H> {
    guard: Guard,
    inner: Arc<H>,
    client: RemotingClient,
    questions: Questions,
}

/// The guard that a configuration asks for.
pub(super) fn guard(config: &NamesrvConfig) -> Guard {
    Guard::new(GuardOptions {
        authenticates: config.authentication_enabled,
        own: config.inner_client_authentication_credentials.clone(),
        open: config.authentication_whitelist.clone(),
        ..GuardOptions::default()
    })
}

impl<H: RequestHandler + Brokers> Authorizer<H> {
    /// Guards `inner`. `client` asks the brokers.
    pub(super) fn new(guard: Guard, inner: Arc<H>, client: RemotingClient) -> Authorizer<H> {
        Authorizer { guard, inner, client, questions: Questions::default() }
    }

    fn ask_brokers(&self, request: Request) {
        if let Err(limit) = request_limits::check(&request.command) {
            return request.responder.respond_error(response::INVALID_PARAMETER, limit.to_string());
        }
        let question = match self.questions.take(&request.command) {
            Ok(room) => room,
            Err(busy) => return request.responder.respond_error(response::SYSTEM_BUSY, busy),
        };
        let leaders = self.inner.judges(&request.command);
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

impl<H: RequestHandler + Brokers> RequestHandler for Authorizer<H> {
    fn handle(&self, request: Request) {
        let from = request.connection.peer_addr().ip();
        match self.guard.admit(&Accounts::default(), &request.command, from) {
            Ok(_) => self.inner.handle(request),
            // An unsigned request need not be shown to a broker.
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

/// What a client is told whose request is not let in; none if a broker would let it in.
async fn refusal(
    client: &RemotingClient,
    leaders: &[String],
    command: &RemotingCommand,
    from: IpAddr,
) -> Option<RemotingCommand> {
    let question = access_question::about(command, from);
    let (mut open, mut failed) = (0, 0);
    for leader in leaders {
        match client.invoke(leader, question.clone(), BROKER_LIMIT).await {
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
                tracing::debug!(leader, %error, "a broker could not be asked about a signature");
            }
        }
        if failed == FAILURES_MAX {
            break;
        }
    }
    if open == 0 || failed > 0 {
        return Some(RemotingCommand::error(response::SYSTEM_ERROR, NO_JUDGE));
    }
    // Whoever reaches such brokers may use them, so it may know where they are.
    let is_lookup =
        matches!(command.code, request::GET_ROUTEINFO_BY_TOPIC | request::GET_BROKER_CLUSTER_INFO);
    let remark = "no registered broker checks accounts: set authenticationEnabled on the brokers, or sign with \
                  innerClientAuthenticationCredentials";
    (!is_lookup).then(|| RemotingCommand::error(response::NO_PERMISSION, remark))
}

/// The brokers that are asked about a request, in order: the leader of each group, or else one of its members. Clusters
/// may share a name server and have different users, so the groups come first that the request is about.
pub(super) fn judges(table: &RouteTable, command: &RemotingCommand) -> Vec<String> {
    let field = |name| command.ext_fields.get(name).map(str::trim);
    let of_topic = field("topic").and_then(|topic| table.topics.get(topic));
    let is_concerned = |name: &str| {
        field("brokerName") == Some(name)
            || of_topic.is_some_and(|queues| queues.contains_key(name))
    };
    let mut all = Vec::from_iter(table.groups.iter().filter_map(|(name, group)| {
        let (id, address) = group.addresses.first_key_value()?;
        Some((name, address, *id != MASTER_ID))
    }));
    all.sort_by_key(|(_, _, is_unled)| *is_unled);
    let (mut judges, others): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|(name, ..)| is_concerned(name));
    // A route may be shown if all its groups are open, whatever other groups would say.
    let is_whole_route = command.code == request::GET_ROUTEINFO_BY_TOPIC
        && of_topic.is_some_and(|queues| queues.len() == judges.len());
    if !is_whole_route {
        judges.extend(others);
    }
    judges.into_iter().map(|(_, address, _)| address.clone()).collect()
}
