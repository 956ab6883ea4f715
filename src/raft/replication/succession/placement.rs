//! Where the leaders of all groups are, for [`Reason::Balance`](super::Reason::Balance).
//!
//! Groups do not talk to each other. All leaders read the same placement from a name server, and derive from it the
//! same order in which they may move. The first move changes the placement, and so lets the others count anew.

use std::collections::{BTreeMap, BTreeSet};

/// The machines of a group's members.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Machines {
    pub leader: String,
    pub followers: BTreeSet<String>,
}

/// The groups that have a leader, as one of them sees them. Empty if its leader does not balance.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Placement {
    /// The name of that group.
    pub own: String,
    pub groups: BTreeMap<String, Machines>,
}

impl Placement {
    /// How many groups beside the own one a machine leads.
    pub fn other_leads(&self, machine: &str) -> u64 {
        let others = self.groups.iter().filter(|(name, _)| **name != self.own);
        others.filter(|(_, it)| it.leader == machine).count() as u64
    }

    /// How many groups may move before the own one: those of busier machines, and then those with earlier names.
    pub(super) fn turn(&self) -> u32 {
        let mut leads = BTreeMap::<&String, u64>::new();
        self.groups.values().for_each(|it| *leads.entry(&it.leader).or_default() += 1);
        let of = |machine: &String| leads.get(machine).copied().unwrap_or(0);
        let could_move = |it: &Machines| it.followers.iter().any(|to| of(to) + 2 <= of(&it.leader));
        let mut movers = Vec::from_iter(self.groups.iter().filter(|(_, it)| could_move(it)));
        movers.sort_by_key(|(_, it)| std::cmp::Reverse(of(&it.leader)));
        movers.iter().take_while(|(name, _)| **name != self.own).count() as u32
    }
}
