//! Transfers leadership to the member named by `preferredLeaderId`, so that the leaders of several groups stay spread
//! over the nodes. A leader also transfers to a member with a lower [handicap](super::candidate).
//!
//! Invariant: only a serving leader transfers. Unless its clients are waiting, the successor has been connected and
//! caught up for a while, and is neither flapping nor stopping.

use std::sync::Arc;

use futures_util::future::join_all;
use raftmq_net::remoting::{ExtFields, RemotingCommand};
use raftmq_protocol::code::request;
use raftmq_replication::{MemberName, PeerStatus, ReplicaStatus};
use tokio::time::{Duration, Instant, timeout};

use super::Leadership;
use super::candidate::{self, Candidate, Handicap};
use crate::group_address::{self, Reach};

const POLL_PERIOD: Duration = Duration::from_secs(1);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of consecutive checks that must find the same member eligible. They outlast a shutdown without a drain.
const FIT_POLLS: u32 = 5;
/// How long each poll of a [`Backoff`] is remembered. Longer than a poll at every member of a group.
const BACKOFF_MEMORY: Duration = Duration::from_secs(30);
/// A member may lack this many entries and still count as up to date.
const LAG_ENTRIES_MAX: u64 = 256;

/// Slows repeated handovers down. Stalls and packet loss may come from the load, which moves with the lead.
#[derive(Default)]
struct Backoff(Option<(u32, Instant)>);

impl Backoff {
    /// The number of consecutive checks that must find the trouble.
    fn polls(&self) -> u32 {
        let is_recent = |(polls, at): &(u32, Instant)| at.elapsed() < BACKOFF_MEMORY * *polls;
        self.0.filter(is_recent).map_or(1, |(polls, _)| polls)
    }

    fn handed_over(&mut self) {
        self.0 = Some((self.polls().saturating_mul(2), Instant::now()));
    }
}

/// Checks once a second whether leadership should be transferred.
pub async fn keep_preferred(leadership: Arc<Leadership>) {
    let mut fit = (None, 0);
    let mut backoff = Backoff::default();
    loop {
        _ = timeout(POLL_PERIOD, leadership.group_address.reach_fell.notified()).await;
        let found = if leadership.member.is_stopping() || !leadership.member.serving() {
            None
        } else {
            successor(&leadership).await
        };
        let candidate = found.map(|(id, ..)| id);
        fit = if candidate == fit.0 { (candidate, fit.1 + 1) } else { (candidate, 1) };
        let Some((member, is_urgent, handicap)) = found else { continue };
        let may_be_load = is_urgent
            && leadership.group_address.reach() != Reach::Silent
            && !group_address::is_lacking(&leadership.member);
        if may_be_load && fit.1 < backoff.polls() || !is_urgent && fit.1 < FIT_POLLS {
            continue;
        }
        fit = (None, 0);
        tracing::info!(
            broker = leadership.member.config.broker_name,
            ?handicap,
            "another member is preferred or fitter to lead"
        );
        match leadership.member.replica.transfer_leader(Some(member)).await {
            Ok(leader) => {
                if may_be_load {
                    backoff.handed_over();
                }
                tracing::info!(
                    broker = leadership.member.config.broker_name, leader = %MemberName(leader),
                    name_servers_reached = leadership.member.registrar.reached(), "preferred leader leads"
                );
            }
            // The handover's own messages are lost on such a link.
            Err(_) if is_urgent && leadership.group_address.reach() >= Reach::Lossy => {
                backoff.handed_over();
                leadership.member.replica.resign().await;
            }
            Err(refusal) => {
                tracing::info!(
                    broker = leadership.member.config.broker_name, member = %MemberName(member), %refusal,
                    "preferred leader does not lead yet"
                );
            }
        }
    }
}

/// Returns the member that should lead instead, whether clients are waiting for that, and this member's handicap.
async fn successor(leadership: &Leadership) -> Option<(u64, bool, Handicap)> {
    let member = &leadership.member;
    let (status, members, mut report) =
        (member.status.borrow().clone(), member.members(), ExtFields::default());
    candidate::describe(leadership, &mut report);
    let own = Candidate::read(status.member, &report, &report);
    if own.handicap == Handicap::default() && better_leader(&status, &own.preferred).is_none() {
        return None;
    }
    let is_willing =
        |peer: &PeerStatus| can_take_over(&status, peer) && !member.replica.is_fuller(peer.id);
    // A member whose disk was slow or is full still serves more than a leader that serves nobody.
    let is_last_resort = |peer: &PeerStatus| {
        own.handicap.is_outage() && members.votes(peer.id) && status.reaches(peer)
    };
    let ask = async |peer: &PeerStatus| {
        let question = RemotingCommand::request(request::RAFT_STATUS);
        let answer = member
            .client
            .invoke(peer.client_addr.as_ref()?, question, STATUS_TIMEOUT)
            .await
            .ok()?;
        let other = Candidate::read(peer.id, &answer.ext_fields, &report);
        (is_willing(peer) || other.handicap.ends_outage_of(own.handicap)).then_some(other)
    };
    let mut asked =
        Vec::from_iter(status.peers.iter().filter(|peer| is_willing(peer) || is_last_resort(peer)));
    // The first among equals is chosen.
    asked.sort_by_key(|peer| !is_willing(peer));
    let asked = Vec::from_iter(asked.into_iter().map(|peer| ask(peer)));
    let others = Vec::from_iter(join_all(asked).await.into_iter().flatten());
    let next = own.successor(&others)?;
    let is_urgent = next.handicap.ends_outage_of(own.handicap);
    if is_urgent {
        tracing::warn!(broker = member.config.broker_name, handicap = ?own.handicap, "this leader cannot serve");
    }
    Some((next.id, is_urgent, own.handicap))
}

/// The member that should lead instead of this one: the first fit member of `preferred`, unless this member comes
/// before it.
fn better_leader(status: &ReplicaStatus, preferred: &[u64]) -> Option<u64> {
    let mut before = preferred.iter().copied().take_while(|id| *id != status.member);
    before.find(|id| status.peers.iter().any(|peer| peer.id == *id && can_take_over(status, peer)))
}

fn can_take_over(status: &ReplicaStatus, peer: &PeerStatus) -> bool {
    status.serving
        && peer.may_lead
        && status.reaches(peer)
        && peer.matched.0 + LAG_ENTRIES_MAX >= status.last_index.0
}

#[cfg(test)]
mod tests {
    use raft_log::LogIndex;
    use raftmq_replication::PeerState;

    use super::*;

    fn status(serving: bool, peers: &[(u64, bool, PeerState, u64)]) -> ReplicaStatus {
        let peers = peers.iter().map(|(id, connected, state, matched)| PeerStatus {
            id: *id,
            connected: *connected,
            may_lead: true,
            state: *state,
            matched: LogIndex(*matched),
            client_addr: None,
            level: 0,
        });
        ReplicaStatus {
            member: 1,
            serving,
            last_index: LogIndex(1_000),
            peers: peers.collect(),
            ..ReplicaStatus::default()
        }
    }

    #[test]
    fn leadership_moves_only_to_a_more_preferred_connected_and_caught_up_member() {
        use PeerState::{Probe, Replicate};
        let two_fit = status(true, &[(2, true, Replicate, 1_000), (3, true, Replicate, 990)]);
        for (preferred, expected) in [
            (&[] as &[u64], None),
            (&[1], None),
            (&[1, 2], None),
            (&[2], Some(2)),
            (&[3, 2], Some(3)),
            (&[3, 1], Some(3)),
            (&[4], None),
        ] {
            assert_eq!(better_leader(&two_fit, preferred), expected, "{preferred:?}");
        }
        // No entry was appended since the member reconnected.
        let at_rest = status(true, &[(2, true, Probe, 1_000)]);
        assert_eq!(better_leader(&at_rest, &[2]), Some(2));
        for unfit in
            [(2, false, Replicate, 1_000), (2, true, Probe, 990), (2, true, Replicate, 700)]
        {
            assert_eq!(better_leader(&status(true, &[unfit]), &[2]), None, "{unfit:?}");
            let next = status(true, &[unfit, (3, true, Replicate, 1_000)]);
            assert_eq!(better_leader(&next, &[2, 3]), Some(3), "the next one is taken: {unfit:?}");
        }
        let deposed = ReplicaStatus { serving: false, ..two_fit };
        assert_eq!(better_leader(&deposed, &[2]), None);
    }

    #[tokio::test(start_paused = true)]
    async fn each_handover_under_load_doubles_the_wait_until_a_quiet_time() {
        let mut backoff = Backoff::default();
        for polls in [1, 2, 4] {
            assert_eq!(backoff.polls(), polls);
            backoff.handed_over();
        }
        tokio::time::advance(BACKOFF_MEMORY * 8).await;
        assert_eq!(backoff.polls(), 1);
    }
}
