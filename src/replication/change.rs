//! The steps by which the members of a group change.
//!
//! A request sets a goal, and new members become learners. When they have caught up, the group enters joint consensus,
//! and then leaves it with the voters of the goal. Each membership says which step is next, so any leader goes on.
//!
//! Invariant: every quorum of a membership shares a member with every quorum of the next one.

use std::collections::{BTreeMap, BTreeSet};

use raft_log::Membership;

use super::MemberName;
use super::machine::Refusal;

/// More voters make every commit slower, and a group no safer in practice.
const VOTERS_MAX: usize = 9;
/// Addresses of members and former members. All of them have to fit a handshake.
const ADDRESSES_MAX: usize = 48;
/// The longest host name, with a port.
const ADDRESS_BYTES_MAX: usize = 260;

/// What an operator asks for. Asking again changes nothing.
#[derive(Debug, Clone, Default)]
pub struct MemberChange {
    /// The Raft ids and Raft addresses of new members.
    pub add: BTreeMap<u64, String>,
    /// The Raft ids of the members that leave.
    pub remove: BTreeSet<u64>,
}

/// Why a change of members did not begin.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The same request may succeed later, or at the leader.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The request does not fit the group. The text says what to do.
    #[error("{0}")]
    Unfit(String),
}

impl MemberChange {
    /// The membership with which this change begins; `None` if the group has that goal already.
    pub(super) fn begin(
        &self,
        current: &Membership,
        is_connected: impl Fn(u64) -> bool,
    ) -> Result<Option<Membership>, String> {
        let mut addresses = self.addresses_with(current)?;
        let is_reached = |voters: &BTreeSet<u64>| {
            self.add.keys().all(|id| voters.contains(id)) && self.remove.is_disjoint(voters)
        };
        if is_reached(&current.goal) {
            return Ok(None);
        }
        // A request that the present voters fulfil takes the change back.
        if current.is_changing() && (current.is_joint() || !is_reached(&current.voters)) {
            return Err(format!(
                "the members are being changed to {}: wait for that, or take it back by removing a learner",
                MemberName::list(&current.goal)
            ));
        }
        let goal = &(&current.voters | &self.add.keys().copied().collect()) - &self.remove;
        if !(1..=VOTERS_MAX).contains(&goal.len()) {
            return Err(format!("a group has 1 to {VOTERS_MAX} members, not {}", goal.len()));
        }
        if !Membership::is_majority(&goal, |id| is_connected(id) || !current.votes(id)) {
            return Err(format!(
                "no majority of {} runs: start the missing members, or remove those first",
                MemberName::list(&goal)
            ));
        }
        // A learner that never voted may come again with another address.
        addresses
            .retain(|id, _| goal.contains(id) || current.votes(*id) || current.has_removed(*id));
        let excess = addresses.len().saturating_sub(ADDRESSES_MAX);
        let is_former = |id: &u64, _: &mut String| !goal.contains(id) && !current.votes(*id);
        addresses.extract_if(.., is_former).take(excess).for_each(drop);
        Ok(Some(Membership { version: current.version + 1, goal, addresses, ..current.clone() }))
    }

    /// Checks the names and addresses of the request. Returns the group's addresses with the new ones.
    fn addresses_with(&self, current: &Membership) -> Result<BTreeMap<u64, String>, String> {
        let is_known = |id: u64| current.is_member(id) || current.has_removed(id);
        if let Some(id) = self.remove.iter().find(|id| !is_known(**id)) {
            let (name, members) = (MemberName(*id), MemberName::list(&current.members()));
            return Err(format!("the group has no member {name}: it has {members}"));
        }
        let mut addresses = current.addresses.clone();
        addresses.retain(|id, _| is_known(*id));
        for (&id, address) in &self.add {
            let name = MemberName(id);
            // Two processes under one name could both vote. At one address there is only one.
            let earlier = addresses.insert(id, address.clone());
            if self.remove.contains(&id) || earlier.is_some_and(|earlier| earlier != *address) {
                return Err(format!("the name {name} is taken: give the new member another one"));
            }
            let stays = |other: &u64| {
                (current.is_member(*other) || self.add.contains_key(other))
                    && !self.remove.contains(other)
            };
            let mut others = addresses.iter().filter(|(other, _)| **other != id && stays(other));
            if let Some((other, _)) = others.find(|(_, taken)| *taken == address) {
                let other = MemberName(*other);
                return Err(format!("{other} has the address {address}: give {name} its own"));
            }
        }
        let is_odd = |(id, address): &(&u64, &String)| {
            **id == 0 || address.len() > ADDRESS_BYTES_MAX || address.contains(char::is_whitespace)
        };
        match addresses.iter().find(is_odd) {
            Some((id, _)) => Err(format!("the address of {} must be host:port", MemberName(*id))),
            None => Ok(addresses),
        }
    }
}

/// The next step of a change that has begun: into joint consensus, or out of it.
pub(super) fn next_step(current: &Membership) -> Membership {
    let outgoing = if current.is_joint() { BTreeSet::new() } else { current.voters.clone() };
    mistake!(SkipsJointConsensus => let outgoing = BTreeSet::new());
    let (version, voters) = (current.version + 1, current.goal.clone());
    Membership { version, voters, outgoing, ..current.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(add: &[(u64, &str)], remove: &[u64]) -> MemberChange {
        let add = add.iter().map(|(id, address)| (*id, (*address).to_owned())).collect();
        MemberChange { add, remove: remove.iter().copied().collect() }
    }

    fn three() -> Membership {
        Membership::first([1, 2, 3].into(), change(&[(1, "a:1"), (2, "b:1"), (3, "c:1")], &[]).add)
    }

    fn begun(current: &Membership, change: &MemberChange) -> Membership {
        change.begin(current, |_| true).unwrap().unwrap()
    }

    #[test]
    fn a_replacement_has_three_steps_and_may_be_asked_for_at_each() {
        let replace = change(&[(4, "c:1")], &[3]);
        let learning = begun(&three(), &replace);
        assert!(learning.is_member(4) && !learning.votes(4) && learning.votes(3));
        let joint = next_step(&learning);
        assert!(joint.is_joint() && joint.votes(3) && joint.votes(4));
        let done = next_step(&joint);
        assert_eq!((done.version, done.members()), (3, [1, 2, 4].into()));
        assert!(done.has_removed(3) && !done.is_changing());
        for step in [learning, joint, done] {
            assert_eq!(replace.begin(&step, |_| true), Ok(None));
        }
    }

    #[test]
    fn removing_a_learner_takes_the_whole_change_back() {
        let learning = begun(&three(), &change(&[(4, "mistyped:1")], &[3]));
        assert_eq!(begun(&learning, &change(&[], &[4])), Membership { version: 2, ..three() });
    }

    #[test]
    fn unfit_requests_are_refused() {
        let learning = begun(&three(), &change(&[(4, "d:1")], &[3]));
        let joint = next_step(&learning);
        for (current, asked, expected) in [
            (&three(), change(&[], &[9]), "no member n8: it has n0, n1, n2"),
            (&three(), change(&[], &[1, 2, 3]), "1 to 9 members"),
            (&three(), change(&[], &[2]), "no majority of n0, n2 runs"),
            (&three(), change(&[(3, "d:1")], &[]), "n2 is taken"),
            (&three(), change(&[(3, "c:1")], &[3]), "n2 is taken"),
            (&three(), change(&[(4, "c:1")], &[]), "n2 has the address"),
            (&three(), change(&[(4, "d:1"), (5, "d:1")], &[]), "n3 has the address"),
            (&three(), change(&[(4, "d\ngoal=4:1")], &[]), "must be host:port"),
            (&learning, change(&[(5, "e:1")], &[]), "being changed to n0, n1, n3"),
            (&joint, change(&[], &[4]), "being changed"),
            (&next_step(&joint), change(&[(3, "e:1")], &[]), "n2 is taken"),
        ] {
            let refusal = asked.begin(current, |id| id != 3).unwrap_err();
            assert!(refusal.contains(expected), "{asked:?}: {refusal}");
        }
    }

    #[test]
    fn the_oldest_former_members_are_forgotten() {
        let replace = |current: Membership, id: u64| {
            next_step(&next_step(&begun(&current, &change(&[(id + 1, "c:1")], &[id]))))
        };
        let last = (3..100).fold(three(), replace);
        assert_eq!(last.addresses.len(), ADDRESSES_MAX);
        assert!(last.addresses.contains_key(&1) && last.has_removed(99) && !last.has_removed(3));
    }
}
