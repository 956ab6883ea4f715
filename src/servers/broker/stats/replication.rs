//! How far the other members are behind this one.

use raft_log::{LogIndex, Position};
use raftmq_replication::{PeerStatus, ReplicaStatus};
use raftmq_state_machine::GroupView;

use crate::member::Member;

/// Number of log bytes searched for a store timestamp. Entries that open a term or change membership have none.
const TIME_SEARCH_BYTES: usize = 64 << 10;

/// For each standby, the age of the oldest applied entry that it lacks. Only the leader knows that.
pub fn standbys_behind_ms(member: &Member) -> Vec<(u64, i64)> {
    let (members, status) = (member.members(), member.status.borrow().clone());
    let behind = |peer: &PeerStatus| {
        // A new leader has no match index for a disconnected member.
        let is_unknown = !peer.connected && peer.matched == LogIndex(0);
        let held = if is_unknown { member.replica.claimed_by(peer.id) } else { peer.matched };
        let lacked = (held < status.applied).then(|| position_after(&member.view, &status, held));
        let stored_ms = lacked.and_then(|at| {
            member.view.stored_ms_from(at.max(status.first_position), TIME_SEARCH_BYTES)
        });
        (peer.id, stored_ms.map_or(0, |ms| (member.replica.now_ms() - ms).max(0)))
    };
    status
        .peers
        .iter()
        .filter(|peer| status.serving && members.is_standby(peer.id))
        .map(behind)
        .collect()
}

/// Returns the log position just after an entry.
pub fn position_after(view: &GroupView, status: &ReplicaStatus, index: LogIndex) -> Position {
    if index >= status.last_index {
        return status.last_position;
    }
    if index < status.first_index {
        return Position(0);
    }
    view.position_of(LogIndex(index.0 + 1)).unwrap_or(status.last_position)
}
