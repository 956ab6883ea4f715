//! A majority has voted for every leader, and these votes are on disks, not only in page caches.
//!
//! Checked when a leader is first seen and at intervals after that, in the data that each simulated disk would
//! keep if power failed at that moment. A voter may have moved to a later term since, but never back, or it
//! could vote twice. For a member that lost its disk, or the votes on it, the votes that it had given before
//! count.

use std::collections::BTreeMap;
use std::path::Path;

use raft_log::fault::SimDisk;
use raftmq_replication::{ReplicaStatus, Role};

use super::Findings;
use super::one_membership::Memberships;
use crate::machine::Machine;

const INVARIANT: &str = "a leader's votes are durable on a majority";
const FILE: &str = "hard-state";
const FILE_BYTES: u64 = 8192;
/// The placeholder vote that a member stores after a disk loss, for a term in which it may have voted.
const NOBODY: u64 = u64::MAX;

/// A leader is checked again after it was seen this many times.
const AGAIN_AFTER: u32 = 16;

/// The leaders whose votes were checked.
#[derive(Default)]
pub struct DurableVotes {
    /// How often each leader was seen, by (leader, term).
    seen: BTreeMap<(u64, u64), u32>,
}

impl DurableVotes {
    /// Observes a member's status, and checks its votes if it is the leader. `disks` are the machines of all members
    /// with their log directories.
    pub fn seen<'a>(
        &mut self,
        status: &ReplicaStatus,
        disks: impl ExactSizeIterator<Item = (&'a Machine, &'a Path)>,
        memberships: &Memberships,
        findings: &Findings,
    ) {
        if status.role != Role::Leader {
            return;
        }
        // A sole voter wins without sending a message. Nothing depends on its vote until it serves.
        if !status.serving && memberships.is_quorum(|number| number as u64 + 1 == status.member) {
            return;
        }
        let count = self.seen.entry((status.member, status.term.0)).or_default();
        if count.is_multiple_of(AGAIN_AFTER) {
            check(status, disks, memberships, findings);
        }
        *count += 1;
    }
}

/// Checks the disks of all members for the votes that made this member leader.
fn check<'a>(
    status: &ReplicaStatus,
    disks: impl ExactSizeIterator<Item = (&'a Machine, &'a Path)>,
    memberships: &Memberships,
    findings: &Findings,
) {
    let promised: Vec<Vec<(u64, u64)>> =
        disks.map(|(machine, dir)| promised(machine, dir)).collect();
    let (leader, term) = (status.member, status.term.0);
    if !memberships.was_quorum(|number| is_bound(&promised[number], leader, term)) {
        let what = format!(
            "{leader} leads in term {term}, and no quorum is bound by it; (term, vote) on \
             disks: {promised:?}"
        );
        findings.report(INVARIANT, what);
    }
}

/// Returns the (term, vote) pairs on a machine's disk and on the disks that it has lost.
fn promised(machine: &Machine, dir: &Path) -> Vec<(u64, u64)> {
    machine.disks().iter().filter_map(|disk| durable(disk, dir)).collect()
}

/// Returns whether a member with these stored votes voted for the leader of a term, or can no longer vote in that term.
/// A vote cast before a disk loss takes precedence over one stored afterwards.
fn is_bound(promised: &[(u64, u64)], leader: u64, term: u64) -> bool {
    let mut given =
        promised.iter().filter(|(at, vote)| *at == term && *vote != 0 && *vote != NOBODY);
    if let Some((_, vote)) = given.next() {
        return *vote == leader;
    }
    promised.iter().any(|(at, vote)| *at > term || (*at == term && *vote == NOBODY))
}

/// The term and the vote that a disk would keep after a loss of power.
fn durable(disk: &SimDisk, dir: &Path) -> Option<(u64, u64)> {
    let found = disk.durable(&dir.join(FILE), 0..FILE_BYTES, raft_log::term_and_vote);
    let (term, vote) = found??;
    Some((term.0, vote))
}
