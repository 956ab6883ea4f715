//! Dispatches requests to their handlers by request code.
//!
//! Sends, pulls, commits and heartbeats run on the task that reads the connection, because they only look something
//! up and submit something. All other requests, and everything that has to wait, run on tasks of their own.
//!
//! Invariant: every request is answered exactly once, and one-way requests never. A request with an unknown code is
//! refused with a response.

use std::sync::Arc;

use futures_util::FutureExt as _;
use raftmq_net::remoting::{Connection, RemotingCommand, Request, RequestHandler};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::requests::{self, HandledBy, Handler, Inline, Task};
use tokio::time::Instant;

use super::handlers::call_handler;
use crate::access::auth::{self, Admitted};
use crate::access::current_accounts;
use crate::access::seen_users::Source;
use crate::member::audit_record::{self, Operator};
use crate::member::forward::{is_long_polling_pop, lead_or_forward};
use crate::member::{follower_read, repair_wait};
use crate::operate::aliases;
use crate::parts::Parts;
use crate::request::answer::{Failure, Outcome, refuse, respond};
use crate::request::long_names;
use crate::{clients, consume, gateways, produce, static_topics};

/// Handles the requests of clients, tools and other members to one broker.
pub struct Dispatcher {
    parts: Arc<Parts>,
}

impl Dispatcher {
    /// A dispatcher for one broker.
    pub fn new(parts: Arc<Parts>) -> Self {
        Dispatcher { parts }
    }
}

impl RequestHandler for Dispatcher {
    fn handle(&self, request: Request) {
        let (parts, peer) = (&self.parts, request.connection.peer_addr());
        let source = Source::Remoting(request.connection.id());
        if current_accounts::can_authorize_locally(&parts.access, &request.command) {
            let judged = auth::authorize(&parts.access, &request.command, peer, Some(source));
            return dispatch(parts, request, judged.map_err(Failure::from));
        }
        let parts = parts.clone();
        tokio::spawn(async move {
            let judged = current_accounts::authorize_at_leader(
                &parts.access,
                &request.command,
                peer,
                source,
            )
            .await;
            let connection = Arc::clone(&request.connection);
            dispatch(&parts, request, judged);
            // A delayed heartbeat must not re-register a client that has disconnected meanwhile.
            if connection.closing().now_or_never().is_some() {
                forget(&parts, &connection);
            }
        });
    }

    fn connection_closed(&self, connection: &Arc<Connection>) {
        forget(&self.parts, connection);
    }
}

fn dispatch(parts: &Arc<Parts>, mut request: Request, judged: Result<Admitted, Failure>) {
    let member = &parts.member;
    let command = &mut request.command;
    let within_quota = judged.and_then(|admitted| {
        auth::strip_untrusted_fields(command, &admitted);
        auth::take_quota(&parts.access, command, &admitted).map(|()| admitted)
    });
    let admitted = match within_quota {
        Ok(admitted) => admitted,
        Err(failure) => return refuse(request.responder, &failure),
    };
    parts.clients.drain.note(command, &request.connection, member.config.route_alias_enable);
    if matches!(
        command.code,
        request::PULL_MESSAGE | request::LITE_PULL_MESSAGE | request::UPDATE_CONSUMER_OFFSET
    ) {
        clients::lost_pulls::note(&parts.clients, command, &request.connection);
    }
    long_names::shorten(command);
    if let Some(logical) = static_topics::translate(member, command) {
        auth::sent_by(command, &admitted);
        return static_topics::serve(&parts.static_topics, request, logical);
    }
    let code = command.code;
    let inline = match requests::row(code).map(|row| row.handler) {
        Some(Handler::Inline(inline)) => inline,
        Some(Handler::Task(duty, task)) => {
            auth::sent_by(command, &admitted);
            return spawn(parts, request, duty, task, admitted);
        }
        Some(Handler::NameServer(_)) | None => {
            let remark = format!(" request type {code} not supported");
            return refuse(
                request.responder,
                &Failure::new(response::REQUEST_CODE_NOT_SUPPORTED, remark),
            );
        }
    };
    // A send on the leader never reads the sender fields, so skip the cost of adding them.
    if !member.serving() {
        auth::sent_by(command, &admitted);
    }
    match inline {
        Inline::SEND_MESSAGE | Inline::SEND_MESSAGE_V2 | Inline::SEND_BATCH_MESSAGE => {
            produce::send::handle(&parts.producing, request, &admitted);
        }
        Inline::PULL_MESSAGE | Inline::LITE_PULL_MESSAGE => {
            consume::pull::handle(&parts.consuming, request, admitted);
        }
        Inline::UPDATE_CONSUMER_OFFSET => consume::offsets::commit(&parts.consuming, request),
        Inline::HEART_BEAT => {
            clients::heartbeat::heartbeat(&parts.clients, request, &admitted.caller)
        }
        Inline::TELL_FRONT_END_CLIENTS => clients::heartbeat::front_end(&parts.clients, request),
        Inline::STORE_SUBSCRIPTIONS => clients::heartbeat::of_follower(member, request),
        Inline::RELAY_CONNECTION => {
            gateways::relay::handle(&parts.gateways, request, admitted.caller.is_super)
        }
    }
}

/// Forgets the clients of a connection that has ended.
fn forget(parts: &Arc<Parts>, connection: &Connection) {
    let departures = parts.clients.manager.connection_closed(connection.id());
    parts.access.seen_users.closed(Source::Remoting(connection.id()));
    parts.clients.front_ends.connection_closed(connection.id());
    parts.gateways.connection_closed(connection.id());
    parts.clients.lost_pulls.connection_closed(connection.id());
    parts.clients.drain.connection_closed(connection.id());
    consume::queue_locks::left(&parts.clients, departures, true);
    parts.consuming.long_polling.connection_closed(connection.id());
}

fn spawn(parts: &Arc<Parts>, request: Request, duty: HandledBy, task: Task, admitted: Admitted) {
    let (parts, began) = (parts.clone(), Instant::now());
    let Request { mut command, connection, responder } = request;
    if command.code == request::END_TRANSACTION {
        // Clients do not wait for a response to this request. The broker needs one nevertheless, to repeat the request
        // if the leader changes.
        command = command.with_answer();
    }
    if is_long_polling_pop(command.code) {
        // The request may be held for long, so it must not keep the connection's read buffer.
        command = command.detached();
    }
    tokio::spawn(async move {
        if let Some(nothing) = aliases::empty_alias_response(&parts.member, &command).await {
            return respond(responder, nothing);
        }
        let outcome = match duty {
            HandledBy::Anyone => process(&parts, task, &command, &connection, &admitted).await,
            HandledBy::AnyoneCurrent => {
                follower_read::serve(&parts.member, || {
                    process(&parts, task, &command, &connection, &admitted)
                })
                .await
            }
            HandledBy::Leader => {
                let peer = connection.peer_addr();
                let run = || process(&parts, task, &command, &connection, &admitted);
                lead_or_forward(&parts.member, &command, peer, began, run).await
            }
        };
        respond(responder, outcome);
    });
}

async fn process(
    parts: &Arc<Parts>,
    task: Task,
    command: &RemotingCommand,
    connection: &Arc<Connection>,
    admitted: &Admitted,
) -> Outcome {
    let operator = Operator::of(command, connection.peer_addr());
    let handled = repair_wait::retry(|| call_handler(parts, task, command, connection, admitted));
    audit_record::on_behalf(operator, handled).await
}
