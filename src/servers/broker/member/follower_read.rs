//! Answers requests from a follower's own state, which lags behind the leader's.
//!
//! A client may name a topic, a group or a message that the leader has acknowledged and the follower has not applied.
//! So a follower that would refuse a request first asks the leader for a read index, waits until it has applied that
//! index, and tries again. Requests that succeed cost the leader nothing.
//!
//! Invariant: a rejection is based on state as fresh as the leader's, unless the follower cannot catch up in time.

use std::future::Future;

use raft_log::LogIndex;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use raftmq_replication::ReplicaHandle;
use raftmq_state_machine::Write;
use tokio::time::{Duration, Instant, timeout};

use super::Member;
use super::forward::lead_or_forward;
use crate::request::answer::{Outcome, success};

/// The response field that carries the read index.
const INDEX: &str = "index";
/// How long a follower waits to catch up. Clients time out after 3 s.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(2);

/// Executes a request on this member. `run` must be safe to repeat after a failure.
pub async fn serve<R: Future<Output = Outcome>>(member: &Member, run: impl Fn() -> R) -> Outcome {
    let may_lag = !member.serving() && member.is_member();
    match run().await {
        Err(_) if may_lag => {
            // If there is no leader, or it does not support read index requests, fall back on the local state.
            let _ = timeout(CATCH_UP_LIMIT, catch_up(member)).await;
            run().await
        }
        outcome => outcome,
    }
}

/// Serves a follower's read index request: returns an index that covers everything acknowledged so far.
pub async fn read_index(replica: &ReplicaHandle<Write>) -> Outcome {
    Ok(success().with_ext(INDEX, replica.read_index().await?.0))
}

/// Waits until this member has applied everything acknowledged before the call. Returns `None` if it cannot confirm
/// that.
pub async fn catch_up(member: &Member) -> Option<()> {
    let question = RemotingCommand::request(request::GET_READ_INDEX);
    let (own, now) = (member.identity.address, Instant::now());
    let answer =
        lead_or_forward(member, &question, own, now, || read_index(&member.replica)).await.ok()?;
    let index = LogIndex(answer.ext_fields.get(INDEX)?.parse().ok()?);
    // The status changes within a tick after an entry is applied.
    member.status.clone().wait_for(|_| member.view.applied() >= index).await.ok().map(drop)
}
