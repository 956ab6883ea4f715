//! The status that a member publishes about itself and its peers.

use raft_log::{LogIndex, Position, Term};

/// The role of a member in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Role {
    /// The member follows a leader, or waits for one.
    #[default]
    Follower,
    /// The member stands for election, or holds a pre-vote.
    Candidate,
    /// The member is the leader.
    Leader,
    /// The member lost its votes or log entries. It does not campaign until its log is complete again.
    Recovering,
}

/// How the leader replicates to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PeerState {
    /// Not known, because this member does not lead.
    #[default]
    Unknown,
    /// The leader looks for the last entry on which both logs agree.
    Probe,
    /// The leader sends entries.
    Replicate,
    /// The leader sends a snapshot.
    Snapshot,
}

/// A peer as this member sees it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PeerStatus {
    /// The peer's raft id.
    pub id: u64,
    /// Highest index known to be stored on the peer; zero when this member does not lead.
    pub matched: LogIndex,
    /// How the leader replicates to the peer.
    pub state: PeerState,
    /// Whether this member's connection to the peer is open.
    pub connected: bool,
    /// Whether the peer is eligible for leadership, according to its last report.
    pub may_lead: bool,
    /// The peer's client-facing address, once it has been announced.
    pub client_addr: Option<String>,
    /// The highest feature level that the peer supports, from the last handshake. Zero before the first handshake.
    pub level: u32,
    /// Whether the peer proved, in the last handshake, the secret with which this member signs. `None` if this member
    /// has no secret, or the peer did not answer or runs release 0.1.2.
    pub has_proved_secret: Option<bool>,
    /// Whether the peer showed a member certificate in the last handshake.
    pub has_certificate: bool,
    /// Whether the peer has accounts, according to the last handshake.
    pub has_accounts: bool,
}

/// A member's published status. Changes of role, term, leader, `serving` and connectivity are published immediately;
/// indexes and positions at every tick.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReplicaStatus {
    /// The member's raft id.
    pub member: u64,
    /// The member's role.
    pub role: Role,
    /// The member's current term.
    pub term: Term,
    /// The leader known to the member; may be the member itself.
    pub leader: Option<u64>,
    /// The member leads and has applied everything up to the first entry of its own term. A broker serves clients
    /// only once its state is confirmed too, so its own copy of this status sets the field later.
    pub serving: bool,
    /// Highest committed index.
    pub commit: LogIndex,
    /// Highest applied index.
    pub applied: LogIndex,
    /// First index kept in the log.
    pub first_index: LogIndex,
    /// Last index in the log.
    pub last_index: LogIndex,
    /// Where the log begins.
    pub first_position: Position,
    /// Where the log ends.
    pub last_position: Position,
    /// The other members.
    pub peers: Vec<PeerStatus>,
}

impl ReplicaStatus {
    /// Returns whether new entries replicate to the peer immediately: it is connected, and raft need not probe its log
    /// first.
    ///
    /// After a connection broke, raft probes the peer until the peer answers an append. Raft appends nothing to a peer
    /// that has all entries. So while there are no writes, such a peer stays in the probing state.
    pub fn reaches(&self, peer: &PeerStatus) -> bool {
        peer.connected && (peer.state == PeerState::Replicate || peer.matched >= self.last_index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connected_caught_up_peer_counts_as_reachable_even_in_probe_state() {
        let status = ReplicaStatus { last_index: LogIndex(10), ..ReplicaStatus::default() };
        let peer = |connected, state, matched| PeerStatus {
            id: 2,
            matched: LogIndex(matched),
            state,
            connected,
            ..PeerStatus::default()
        };
        assert!(status.reaches(&peer(true, PeerState::Replicate, 3)));
        assert!(status.reaches(&peer(true, PeerState::Probe, 10)));
        assert!(!status.reaches(&peer(true, PeerState::Probe, 9)));
        assert!(!status.reaches(&peer(false, PeerState::Replicate, 10)));
    }
}
