//! Transfers leadership to the member named by `preferredLeaderId`, so that the leaders of several groups stay spread
//! over the nodes. A leader also transfers if it cannot reach half of its name servers and another member reaches more,
//! if its config lacks the group's archive and another member's has it, or if its disk is full and another is not.
//!
//! Invariant: only a serving leader transfers, and only to a member that has been connected and caught up for a while,
//! never to one that is flapping or stopping. The criteria never undo each other's transfers, and name servers that no
//! member reaches cause none.

use std::sync::Arc;

use futures_util::future::join_all;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use raftmq_protocol::liveness::NAME_SERVERS_REACHED;
use raftmq_replication::{MemberName, PeerStatus, ReplicaStatus};
use tokio::time::{Duration, sleep};

use crate::core::Core;
use crate::disk::DISK_IS_FULL;
use crate::group_settings::LACKS_ARCHIVE;

const POLL_PERIOD: Duration = Duration::from_secs(1);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of consecutive checks that must find the same member eligible. They outlast a shutdown without a drain.
const FIT_POLLS: u32 = 5;
/// A member may lack this many entries and still count as up to date.
const LAG_ENTRIES_MAX: u64 = 256;

/// Checks once a second whether leadership should be transferred.
pub async fn keep_preferred(core: Arc<Core>) {
    let preferred = core.config.preferred_raft_ids();
    let mut fit = (None, 0);
    loop {
        sleep(POLL_PERIOD).await;
        let candidate = if core.is_stopping() { None } else { successor(&core, &preferred).await };
        fit = if candidate == fit.0 { (candidate, fit.1 + 1) } else { (candidate, 1) };
        let (Some(member), FIT_POLLS..) = fit else { continue };
        fit = (None, 0);
        match core.replica.transfer_leader(Some(member)).await {
            Ok(leader) => {
                tracing::info!(
                    broker = core.config.broker_name, leader = %MemberName(leader),
                    name_servers_reached = core.registrar.reached(), "preferred leader leads"
                );
            }
            Err(refusal) => {
                tracing::info!(
                    broker = core.config.broker_name, member = %MemberName(member), %refusal,
                    "preferred leader does not lead yet"
                );
            }
        }
    }
}

/// The member that should lead instead of this one, for any of the reasons.
async fn successor(core: &Core, preferred: &[u64]) -> Option<u64> {
    let status = core.status.borrow().clone();
    let (own, all) = (core.registrar.reached(), core.registrar.addresses().len());
    let (lacks_archive, is_full) = (core.lacks_archive(), core.disk.is_full());
    if !lacks_archive
        && !is_full
        && !misses_half_of_name_servers(own, all)
        && better_leader(&status, preferred).is_none()
    {
        return None;
    }
    let fit = status
        .peers
        .iter()
        .filter(|peer| can_take_over(&status, peer) && !core.replica.is_fuller(peer.id));
    let asked = fit.map(|peer| async move {
        let question = RemotingCommand::request(request::RAFT_STATUS);
        let answer = core.client.invoke(peer.client_addr.as_ref()?, question, STATUS_TIMEOUT).await;
        let fields = answer.ok()?.ext_fields;
        // Earlier releases report none of these fields.
        let reached =
            fields.get(NAME_SERVERS_REACHED).and_then(|it| it.parse().ok()).unwrap_or(own);
        Some(Candidate {
            id: peer.id,
            reached,
            lacks_archive: fields.get(LACKS_ARCHIVE) == Some("true"),
            is_full: fields.get(DISK_IS_FULL).map_or(is_full, |it| it == "true"),
        })
    });
    let mut members = vec![Candidate { id: status.member, reached: own, lacks_archive, is_full }];
    members.extend(join_all(asked).await.into_iter().flatten());
    better_leader(&status, &ranked(preferred, members, all))
}

struct Candidate {
    id: u64,
    /// The number of name servers that the candidate can reach.
    reached: usize,
    lacks_archive: bool,
    is_full: bool,
}

fn misses_half_of_name_servers(reached: usize, name_servers: usize) -> bool {
    reached < name_servers && reached * 2 <= name_servers
}

/// Ranks the members by suitability as leader. `members` must start with the current leader.
fn ranked(preferred: &[u64], mut members: Vec<Candidate>, all: usize) -> Vec<u64> {
    // The sort is stable, so among equals the leader stays.
    members.sort_by_key(|Candidate { id, reached, lacks_archive, is_full }| {
        let missed = if misses_half_of_name_servers(*reached, all) { all - reached } else { 0 };
        let preference = preferred.iter().position(|it| it == id).unwrap_or(usize::MAX);
        // The archive comes before free space, because retention waits for the archive.
        (missed, *lacks_archive, *is_full, preference)
    });
    members.into_iter().map(|member| member.id).collect()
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
    fn leader_choice_ranks_name_server_reachability_above_the_preferred_leader_setting() {
        let first = |preferred: &[u64], reached: [usize; 3]| {
            let member =
                |(id, reached)| Candidate { id, reached, lacks_archive: false, is_full: false };
            ranked(preferred, (1..).zip(reached).map(member).collect(), 3)[0]
        };
        assert_eq!(first(&[1], [0, 3, 3]), 2);
        assert_eq!(first(&[1, 3], [1, 2, 2]), 3);
        assert_eq!(first(&[], [2, 3, 3]), 1, "most name servers know the leader");
        assert_eq!(first(&[], [0, 0, 0]), 1, "all name servers are down");
        assert_eq!(first(&[2], [3, 1, 3]), 1, "the preferred member would hand back");
        assert_eq!(first(&[2], [0, 0, 0]), 2);
    }

    #[test]
    fn a_preferred_leader_with_a_full_disk_ranks_below_members_with_free_space() {
        let first = |preferred: &[u64], full: [bool; 3]| {
            let member =
                |(id, is_full)| Candidate { id, reached: 1, lacks_archive: false, is_full };
            ranked(preferred, (1..).zip(full).map(member).collect(), 1)[0]
        };
        assert_eq!(first(&[2], [false, true, false]), 1);
        assert_eq!(first(&[1], [true, false, false]), 2);
        assert_eq!(first(&[], [true; 3]), 1, "a transfer would gain nothing");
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
}
