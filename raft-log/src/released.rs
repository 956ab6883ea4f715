//! Names and shapes that only the released public API still has. They never change, and the broker uses none of them.
//! Callers name every field of a struct, so no field can be added.

use std::collections::{BTreeMap, BTreeSet};

pub use crate::RecoveryState as Standing;
use crate::{Disk, GroupMembers, Log, LogError, MembersFile};

impl<D: Disk> Log<D> {
    /// See [`Log::recovery_state`].
    pub fn standing(&self) -> Standing {
        self.recovery_state()
    }

    /// See [`Log::set_recovery_state`].
    ///
    /// # Errors
    /// The same.
    pub fn set_standing(&mut self, standing: Standing) -> Result<(), LogError> {
        self.set_recovery_state(standing)
    }
}

/// [`GroupMembers`] without the standbys, which appear as former members.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Membership {
    /// See [`GroupMembers::version`].
    pub version: u64,
    /// See [`GroupMembers::voters`].
    pub voters: BTreeSet<u64>,
    /// See [`GroupMembers::outgoing`].
    pub outgoing: BTreeSet<u64>,
    /// See [`GroupMembers::goal`].
    pub goal: BTreeSet<u64>,
    /// See [`GroupMembers::addresses`].
    pub addresses: BTreeMap<u64, String>,
}

impl From<GroupMembers> for Membership {
    fn from(members: GroupMembers) -> Membership {
        let GroupMembers { version, voters, outgoing, goal, addresses, .. } = members;
        Membership { version, voters, outgoing, goal, addresses }
    }
}

impl Membership {
    fn current(&self) -> GroupMembers {
        let Membership { version, voters, outgoing, goal, addresses } = self.clone();
        GroupMembers { version, voters, outgoing, goal, addresses, standbys: BTreeSet::new() }
    }

    /// See [`GroupMembers::first`].
    pub fn first(voters: BTreeSet<u64>, addresses: BTreeMap<u64, String>) -> Membership {
        GroupMembers::first(voters, addresses).into()
    }

    /// See [`GroupMembers::members`].
    pub fn members(&self) -> BTreeSet<u64> {
        self.current().members()
    }

    /// See [`GroupMembers::is_member`].
    pub fn is_member(&self, id: u64) -> bool {
        self.current().is_member(id)
    }

    /// See [`GroupMembers::votes`].
    pub fn votes(&self, id: u64) -> bool {
        self.current().votes(id)
    }

    /// See [`GroupMembers::has_removed`].
    pub fn has_removed(&self, id: u64) -> bool {
        self.current().has_removed(id)
    }

    /// See [`GroupMembers::is_joint`].
    pub fn is_joint(&self) -> bool {
        self.current().is_joint()
    }

    /// See [`GroupMembers::is_changing`].
    pub fn is_changing(&self) -> bool {
        self.current().is_changing()
    }

    /// See [`GroupMembers::electorates`].
    pub fn electorates(&self) -> impl Iterator<Item = &BTreeSet<u64>> {
        std::iter::once(&self.voters).chain(self.is_joint().then_some(&self.outgoing))
    }

    /// See [`GroupMembers::is_quorum`].
    pub fn is_quorum(&self, counts: impl Fn(u64) -> bool) -> bool {
        self.current().is_quorum(counts)
    }

    /// See [`GroupMembers::is_majority`].
    pub fn is_majority(voters: &BTreeSet<u64>, counts: impl Fn(u64) -> bool) -> bool {
        GroupMembers::is_majority(voters, counts)
    }

    /// See [`GroupMembers::encode`].
    pub fn encode(&self) -> String {
        self.current().encode()
    }

    /// See [`GroupMembers::decode`].
    pub fn decode(text: &[u8]) -> Option<Membership> {
        GroupMembers::decode(text).map(Membership::from)
    }
}

impl<D: Disk> MembersFile<D> {
    /// The members without the standbys.
    ///
    /// # Errors
    /// As [`MembersFile::read`].
    pub fn load(&self) -> Result<Option<Membership>, LogError> {
        Ok(self.read()?.map(Membership::from))
    }

    /// Writes members without standbys.
    ///
    /// # Errors
    /// As [`MembersFile::write`].
    pub fn store(&self, membership: &Membership) -> Result<(), LogError> {
        self.write(&membership.current())
    }
}
