//! Handles sends: single messages, batches, and messages that clients send to retry topics.
//!
//! A send is checked and proposed on the task that reads the connection. The task that applies its entry answers it.
//! A send that has waited for a leader or for a repair takes the same way, through [`store`].
//!
//! Message bodies stay slices of the received frame until the sequencer copies them into the entry.
//!
//! Invariant: success is answered only for messages that are committed and applied. If the outcome is unknown, the
//! response has a code on which clients send again.

pub mod check;
mod destination;
mod messages;
mod receipt;

use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use raftmq_access::Principal;
use raftmq_net::remoting::header::SendHeader;
use raftmq_net::remoting::{RemotingCommand, Request};
use raftmq_protocol::code::response;
use raftmq_replication::machine::Refusal;
use raftmq_state_machine::{Stored, WriteError, WriteOutcome, Written};
use tokio::time::Instant;

use self::check::{CheckedSend, check};
use super::{Producing, forwarding, reply};
use crate::access::auth::{self, Admitted};
use crate::member::logical_queues::{LogicalQueue, logical_queue};
use crate::member::{Member, forward, repair_wait};
use crate::request::answer::{Failure, refuse};

/// A send request after its header was parsed.
struct SendRequest<'a> {
    /// The fields of the request.
    header: SendHeader<'a>,
    /// One message, or an encoded batch.
    body: &'a Bytes,
    /// The address of the producer.
    born_host: SocketAddr,
    /// The queue as the producer knows it, if the topic is static.
    logical: Option<LogicalQueue>,
    is_oneway: bool,
}

impl<'a> SendRequest<'a> {
    fn read(
        member: &Member,
        command: &'a RemotingCommand,
        peer: SocketAddr,
    ) -> Result<SendRequest<'a>, Failure> {
        let header = SendHeader::decode(command.code, &command.ext_fields)?;
        let born_host = forward::born_host(command, peer);
        let logical = member.view.has_rules().then(|| logical_queue(command)).flatten();
        Ok(SendRequest {
            header,
            body: &command.body,
            born_host,
            logical,
            is_oneway: forward::was_oneway(command),
        })
    }
}

/// Handles a send request.
pub fn handle(producing: &Arc<Producing>, mut request: Request, admitted: &Admitted) {
    if let Err(failure) = reply::note_requester(&producing.clients, &request, &admitted.caller) {
        return refuse(request.responder, &failure);
    }
    let code = request.command.code;
    let principal = || admitted.principal(&producing.access, code);
    if producing.member.serving() && !producing.forwarding.has_backlog() {
        store(producing, request, principal, None);
    } else {
        auth::sent_by(&mut request.command, admitted);
        forwarding::submit(producing, request, principal());
    }
}

/// Checks a send on the leader, and proposes it. `began` is the arrival time of a send that has waited for a leader.
pub(super) fn store(
    producing: &Arc<Producing>,
    request: Request,
    principal: impl Fn() -> Principal,
    began: Option<Instant>,
) {
    match check(producing, &request, &principal) {
        Err(failure) if failure.awaits_repair => {
            let (principal, began) = (principal(), began.unwrap_or_else(Instant::now));
            let producing = producing.clone();
            // On a task of its own, so that the later sends of the connection do not wait for the repair.
            tokio::spawn(async move {
                let attempt = || ready(check(&producing, &request, || principal.clone()));
                let checked = repair_wait::retry(attempt).await;
                propose(&producing, request, checked, Some(began));
            });
        }
        checked => propose(producing, request, checked, began),
    }
}

/// Proposes a send that has passed its checks, and answers the request in any case.
fn propose(
    producing: &Arc<Producing>,
    request: Request,
    checked: Result<CheckedSend, Failure>,
    began: Option<Instant>,
) {
    let CheckedSend { permit, mut write, receipt } = match checked {
        Ok(checked) => checked,
        Err(failure) => return fail(&producing.member, request, &failure),
    };
    let own = producing.clone();
    write.reply = Box::new(move |outcome| match stored(outcome) {
        Ok(stored) => request.responder.respond_with(response::SUCCESS, |fields| {
            receipt.write(own.member.identity.address, &stored, fields);
        }),
        Err(WriteError::Stale | WriteError::Refused(Refusal::NotLeader { .. })) => {
            // The sender was already authorized, so the retry needs no permission checks.
            let began = began.unwrap_or_else(Instant::now);
            own.forwarding.retry(request, Principal::UNRESTRICTED, began);
        }
        Err(error) => {
            let failure = failure_of(&own.member, error, &request.command);
            fail(&own.member, request, &failure);
        }
    });
    producing.member.submit(permit, write);
}

fn fail(member: &Member, request: Request, failure: &Failure) {
    member.stats.put_failed.count(1, 0);
    refuse(request.responder, failure);
}

fn stored(outcome: WriteOutcome) -> Result<Stored, WriteError> {
    match outcome? {
        Written::Stored(stored) => Ok(stored),
        Written::Applied { .. } => unreachable!("a send has at least one message"),
    }
}

fn failure_of(member: &Member, error: WriteError, command: &RemotingCommand) -> Failure {
    match (error, SendHeader::decode(command.code, &command.ext_fields)) {
        (WriteError::TopicNotFound, Ok(header)) => Failure::no_topic(header.topic),
        (error, _) => member.why_failed(error),
    }
}
