//! A term has at most one leader.

use std::collections::BTreeMap;

use raftmq_replication::{ReplicaStatus, Role};

use super::Findings;

const INVARIANT: &str = "one leader in a term";

/// The leader of each term.
#[derive(Default)]
pub struct OneLeader {
    leaders: BTreeMap<u64, u64>,
}

impl OneLeader {
    /// Checks a member's status against the known leader of its term.
    pub fn seen(&mut self, status: &ReplicaStatus, findings: &Findings) {
        if status.role != Role::Leader {
            return;
        }
        let leader = *self.leaders.entry(status.term.0).or_insert(status.member);
        if leader != status.member {
            let (term, member) = (status.term, status.member);
            findings.report(INVARIANT, format!("{leader} and {member} both lead in term {term}"));
        }
    }

    /// The number of terms with a leader.
    pub fn terms(&self) -> usize {
        self.leaders.len()
    }
}
