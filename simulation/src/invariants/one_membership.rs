//! Checks that all members see the same sequence of memberships, that the quorums of consecutive memberships overlap,
//! and that a member uses a membership only once it is durable.
//!
//! Other checks use this module to decide which members form a quorum.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_log::GroupMembers;

use super::Findings;
use crate::machine::Machine;

const ONE_HISTORY: &str = "a group has one history of members";
const OVERLAP: &str = "quorums overlap while members change";
const DURABLE: &str = "a membership is durable before it is used";

/// The memberships that were seen on a group's disks, by version. Clones share them.
#[derive(Clone)]
pub struct Memberships {
    seen: Arc<Mutex<BTreeMap<u64, GroupMembers>>>,
    /// Each machine with the path of its membership file. Empty in a run without membership changes.
    files: Arc<[(Machine, PathBuf)]>,
    findings: Findings,
}

impl Memberships {
    /// Creates the tracker for a group bootstrapped by the first `initial_members` machines.
    pub fn new(
        initial_members: usize,
        files: Vec<(Machine, PathBuf)>,
        findings: Findings,
    ) -> Memberships {
        let first = GroupMembers::first((1..=initial_members as u64).collect(), BTreeMap::new());
        Memberships {
            seen: Arc::new(Mutex::new([(0, first)].into())),
            files: files.into(),
            findings,
        }
    }

    /// The newest membership.
    pub fn newest(&self) -> GroupMembers {
        self.look().values().next_back().cloned().unwrap_or_default()
    }

    /// Whether voters have become standbys.
    pub fn has_switched(&self) -> bool {
        self.look().values().any(|members| !members.outgoing.is_disjoint(&members.standbys))
    }

    /// Returns whether these machines are a quorum of the newest membership or of its predecessor, which committed the
    /// newest.
    pub fn is_quorum(&self, counts: impl Fn(usize) -> bool) -> bool {
        self.look().values().rev().take(2).any(|members| is_quorum_of(members, &counts))
    }

    /// Whether these machines were a quorum at any time.
    pub fn was_quorum(&self, counts: impl Fn(usize) -> bool) -> bool {
        self.look().values().any(|members| is_quorum_of(members, &counts))
    }

    /// Checks that the membership that a running member uses is durable.
    pub fn is_used(&self, number: usize, used: &GroupMembers) {
        if used.version > 0 && self.on_disk(number).is_none_or(|kept| kept.version < used.version) {
            self.findings.report(DURABLE, format!("n{number} goes by {used:?}"));
        }
    }

    fn on_disk(&self, number: usize) -> Option<GroupMembers> {
        let (machine, path) = &self.files[number];
        machine.disk.durable(path, 0..u32::MAX.into(), GroupMembers::decode)?
    }

    fn look(&self) -> MutexGuard<'_, BTreeMap<u64, GroupMembers>> {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let found = (0..self.files.len()).filter_map(|number| self.on_disk(number));
        for found in found.filter(|found| found.version > 0) {
            match (seen.get(&found.version), seen.get(&(found.version - 1))) {
                (Some(known), _) if *known != found => {
                    self.findings.report(ONE_HISTORY, format!("{known:?} and {found:?}"));
                }
                (None, Some(before)) if can_split(before, &found, self.files.len()) => {
                    self.findings.report(OVERLAP, format!("{before:?}, then {found:?}"));
                }
                _ => {}
            }
            seen.entry(found.version).or_insert(found);
        }
        seen
    }
}

fn is_quorum_of(members: &GroupMembers, counts: impl Fn(usize) -> bool) -> bool {
    members.is_quorum(|id| counts(id as usize - 1))
}

/// Whether some machines are a quorum of one membership, and the rest a quorum of the other.
fn can_split(one: &GroupMembers, other: &GroupMembers, machines: usize) -> bool {
    (0..1_u32 << machines).any(|side| {
        let is_here = |number: usize| side & (1 << number) != 0;
        is_quorum_of(one, is_here) && is_quorum_of(other, |number| !is_here(number))
    })
}
