//! Lets requests in whose senders have a right to them.
//!
//! A name server has no accounts. It knows what brokers sign with, and asks a broker about everybody else.
//!
//! Invariant: while no broker can be asked, only brokers are let in. The questions to brokers are
//! limited in number, so that a crowd of strangers costs the brokers little.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use raftmq_engine::access::guard::GuardOptions;
use raftmq_engine::access::{Accounts, Guard};
use raftmq_net::remoting::{
    Connection, RemotingClient, RemotingCommand, Request, RequestHandler, frame,
};
use raftmq_protocol::code::{request, response};
use tokio::sync::Semaphore;

use crate::config::NamesrvConfig;

/// The most questions that wait for brokers. Further clients are told to try again.
const QUESTIONS_MAX: usize = 256;
/// How long one broker may take.
const BROKER_LIMIT: Duration = Duration::from_millis(800);
/// The most brokers that are asked about one request.
const BROKERS_MAX: usize = 3;

/// The brokers that can be asked.
pub(super) trait Brokers: Send + Sync + 'static {
    /// The addresses of the brokers that lead.
    fn leaders(&self) -> Vec<String>;
}

/// Passes requests on that may be carried out.
pub(super) struct Authorizer<H> {
    guard: Guard,
    inner: Arc<H>,
    client: RemotingClient,
    questions: Arc<Semaphore>,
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
        let questions = Arc::new(Semaphore::new(QUESTIONS_MAX));
        Authorizer { guard, inner, client, questions }
    }

    fn ask_brokers(&self, request: Request) {
        let busy = "too many requests wait for the check of their signature; try again";
        let Ok(question) = Arc::clone(&self.questions).try_acquire_owned() else {
            return request.responder.respond_error(response::SYSTEM_BUSY, busy);
        };
        let leaders = self.inner.leaders();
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
    let mut checked = BytesMut::new();
    frame::encode(command, &mut checked);
    let question = RemotingCommand::request(request::CHECK_ACCESS)
        .with_ext("address", from.to_string())
        .with_body(checked.freeze());
    for leader in leaders.iter().take(BROKERS_MAX) {
        match client.invoke(leader, question.clone(), BROKER_LIMIT).await {
            Ok(answer) if answer.code == response::SUCCESS => return None,
            Ok(answer) if answer.code == response::NO_PERMISSION => {
                let remark = answer.remark.unwrap_or_default();
                return Some(RemotingCommand::error(response::NO_PERMISSION, remark));
            }
            Ok(answer) => {
                tracing::warn!(
                    leader,
                    code = answer.code,
                    remark = answer.remark,
                    "a broker cannot check signatures"
                );
            }
            Err(error) => {
                tracing::debug!(leader, %error, "a broker could not be asked about a signature")
            }
        }
    }
    let remark = "no broker can check the signature at the moment; try again";
    Some(RemotingCommand::error(response::SYSTEM_ERROR, remark))
}
