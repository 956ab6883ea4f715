//! Forwards requests that only the leader may carry out, over one hop.
//!
//! Clients learn of a new leader only every thirty seconds, so requests often reach a member that does not lead. That
//! member forwards the request with a mark, and returns the leader's response. A marked request is never forwarded
//! again. While there is no leader, the request waits for an election, for much less time than the client's own limit.
//!
//! Invariant: a request is tried again only if the first attempt certainly had no effect: there was no connection,
//! or the other member answered that it does not lead. A request is not tried after its client has given it up.

use std::future::Future;
use std::net::SocketAddr;

use raftmq_access::quota::ASKED_BY;
use raftmq_base::read_lock::Watched;
use raftmq_net::remoting::{InvokeError, RemotingCommand};
use raftmq_protocol::code::{request, response};
use tokio::time::{Duration, Instant, timeout};

use super::Member;
use super::logical_queues::check_translated;
use crate::request::answer::{Failure, NOT_LEADER, Outcome, success};

/// The longest wait before the leader is looked up again.
pub const POLL_PERIOD: Duration = Duration::from_millis(20);
/// The field that marks a forwarded request.
pub const HOP: &str = "raftHop";
/// Address of the client that a forwarded request came from.
const BORN_HOST: &str = "raftBornHost";
/// Request field: the client has sent the request one-way.
const WAS_ONEWAY: &str = "raftOneway";

/// How long a request waits for a leader.
const ELECTION_WAIT: Duration = Duration::from_millis(1500);
/// How long a forwarded request waits for a leader. The forwarding member soon learns of the new leader and retries.
const FORWARDED_WAIT: Duration = Duration::from_millis(200);
/// The limit for all waiting and forwarding of one request. Clients time out after three seconds.
pub const FORWARD_TIMEOUT: Duration = Duration::from_millis(2600);
/// Timeout for a forwarded pull. Exceeds the longest long poll.
const FORWARD_PULL_TIMEOUT: Duration = Duration::from_secs(25);

/// Returns whether a request came from another member.
pub fn is_forwarded(command: &RemotingCommand) -> bool {
    command.ext_fields.get(HOP).is_some()
}

/// Strips the request fields that only another member or a front end may set.
pub fn unmark(command: &mut RemotingCommand) {
    command.ext_fields.remove(ASKED_BY);
    command.ext_fields.remove(HOP);
    command.ext_fields.remove(BORN_HOST);
}

/// The client's address: that of the connection, or the one that a forwarding member added.
pub fn born_host(command: &RemotingCommand, peer: SocketAddr) -> SocketAddr {
    if !is_forwarded(command) {
        return peer;
    }
    command.ext_fields.get(BORN_HOST).and_then(|text| text.parse().ok()).unwrap_or(peer)
}

/// Executes a request if this member leads, and otherwise forwards it to the leader. `run` may be called again after it
/// failed with [`Failure::not_leader`], which promises that it had no effect.
///
/// `began` is the time at which the request arrived. After the client has given the request up, it must not take
/// effect any more: the client may have sent something newer to the next leader.
pub async fn lead_or_forward<F, R>(
    member: &Member,
    command: &RemotingCommand,
    peer: SocketAddr,
    began: Instant,
    run: F,
) -> Outcome
where
    F: Fn() -> R,
    R: Future<Output = Outcome>,
{
    let deadline = began + election_wait(command);
    let mut status = member.status.clone();
    loop {
        status.mark_unchanged();
        let left = FORWARD_TIMEOUT.saturating_sub(began.elapsed());
        if left.is_zero() {
            return Err(no_leader());
        }
        if member.serving() {
            check_translated(&member.view, command)?;
            match run().await {
                Err(failure) if failure.not_leader => {}
                outcome => return outcome,
            }
        } else if !is_forwarded(command)
            && let Some(leader) = member.leader_elsewhere()
            && let Some(outcome) =
                forward_once(member, command, peer, &leader, left + hold(command)).await
        {
            return outcome;
        }
        if !changed_before(&mut status, deadline).await {
            return Err(no_leader());
        }
    }
}

/// How long a request waits for a leader.
pub fn election_wait(command: &RemotingCommand) -> Duration {
    if is_forwarded(command) { FORWARDED_WAIT } else { ELECTION_WAIT }
}

/// Waits until a member other than `leader` leads. Otherwise a producer would exhaust its three attempts within a
/// millisecond on aliased followers that have not yet noticed the leader's failure.
pub async fn await_successor(member: &Member, leader: &str, deadline: Instant) {
    let mut status = member.status.clone();
    while !member.serving()
        && member.leader_elsewhere().is_none_or(|known| known == leader)
        && changed_before(&mut status, deadline).await
    {}
}

/// Returns how long the leader may hold a request: its long-polling time plus the maximum read throttling.
fn hold(command: &RemotingCommand) -> Duration {
    if !is_long_polling_pop(command.code) {
        return Duration::ZERO;
    }
    let asked_ms = command.ext_fields.get("pollTime").and_then(|text| text.parse().ok());
    pop_hold(asked_ms.unwrap_or(0)) + THROTTLE_MAX
}

/// Forwards a pull that this member cannot answer with certainty. `None` if this member leads by now and can answer
/// it.
pub async fn forward_pull(
    member: &Member,
    command: &RemotingCommand,
    peer: SocketAddr,
) -> Option<Outcome> {
    let deadline = Instant::now() + ELECTION_WAIT;
    let mut status = member.status.clone();
    loop {
        status.mark_unchanged();
        if member.serving() {
            return None;
        }
        if let Some(leader) = member.leader_elsewhere()
            && let Some(outcome) =
                forward_once(member, command, peer, &leader, FORWARD_PULL_TIMEOUT).await
        {
            return Some(outcome);
        }
        if !changed_before(&mut status, deadline).await {
            return Some(Err(no_leader()));
        }
    }
}

/// Returns the error for a request that timed out waiting for a leader.
pub fn no_leader() -> Failure {
    Failure {
        not_leader: true,
        ..Failure::unavailable("the group has no leader at the moment; send it again")
    }
}

async fn changed_before<T>(status: &mut Watched<T>, deadline: Instant) -> bool {
    // The status does not show every change: the leader's address arrives with its connection, and a newly elected
    // leader may not know yet that it leads. So the caller checks again after a short time.
    let left = deadline.saturating_duration_since(Instant::now());
    match timeout(left.min(POLL_PERIOD), status.changed()).await {
        Ok(Ok(())) => true,
        Ok(Err(_)) => false,
        Err(_) => left > POLL_PERIOD,
    }
}

/// A copy of a request for another member, which must not forward it again. `born_host` is the client's address.
pub fn marked(command: &RemotingCommand, born_host: SocketAddr) -> RemotingCommand {
    debug_assert!(!is_forwarded(command), "a request is forwarded over one hop");
    command.clone().with_ext(HOP, 1).with_ext(BORN_HOST, born_host.to_string())
}

/// Forwards a request once. `None` if the attempt certainly had no effect.
async fn forward_once(
    member: &Member,
    command: &RemotingCommand,
    peer: SocketAddr,
    leader: &str,
    timeout: Duration,
) -> Option<Outcome> {
    // Do not count read index requests: members send them even without client traffic.
    if command.code != request::GET_READ_INDEX {
        member.stats.forwarded.count(1, 0);
    }
    let forwarded = marked(command, peer);
    if command.is_oneway() {
        member.client.invoke_oneway(leader, forwarded);
        return Some(Ok(success()));
    }
    outcome_of(leader, member.client.invoke(leader, forwarded, timeout).await)
}

/// Converts the leader's response into the client's outcome. Returns `None` if the attempt certainly had no effect.
pub fn outcome_of(leader: &str, answer: Result<RemotingCommand, InvokeError>) -> Option<Outcome> {
    match answer {
        Ok(answer)
            if answer.code == response::SERVICE_NOT_AVAILABLE
                && answer.ext_fields.get(NOT_LEADER).is_some() =>
        {
            None
        }
        Ok(answer) => Some(Ok(answer)),
        Err(InvokeError::Connect { .. } | InvokeError::Overloaded) => None,
        Err(error) => {
            let remark = format!("the leader at {leader} did not answer: {error}; send it again");
            Some(Err(Failure::unavailable(remark)))
        }
    }
}

/// Asks for a response, and notes if the client does not.
pub fn with_answer(command: RemotingCommand) -> RemotingCommand {
    if command.is_oneway() { command.with_ext(WAS_ONEWAY, true).with_answer() } else { command }
}

/// Whether the client waits for no response.
pub fn was_oneway(command: &RemotingCommand) -> bool {
    command.is_oneway() || command.ext_fields.get(WAS_ONEWAY).is_some()
}

/// The longest time for which a request is held, whatever its client asks.
const POP_HOLD_MAX: Duration = Duration::from_secs(20);

/// Returns whether requests with this code wait for messages.
pub fn is_long_polling_pop(code: i32) -> bool {
    matches!(code, request::POP_MESSAGE | request::POP_LITE_MESSAGE | request::NOTIFICATION)
}

/// How long a request is held.
pub fn pop_hold(poll_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(poll_ms).unwrap_or(0)).min(POP_HOLD_MAX)
}

/// Maximum throttling delay. Shorter than any client's timeout.
pub const THROTTLE_MAX: Duration = Duration::from_secs(5);
