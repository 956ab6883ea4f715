//! Changes of members in their released shape, which has no standbys.
//!
//! Invariant: the shapes never change, and the program itself uses none of this.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raft_log::Membership;

use crate::{ChangeError, Reconfiguration, ReplicaHandle};

/// The released shape of [`Reconfiguration::Members`].
#[derive(Debug, Clone, Default)]
pub struct MemberChange {
    /// The Raft ids and Raft addresses of new members.
    pub add: BTreeMap<u64, String>,
    /// The Raft ids of the members that leave.
    pub remove: BTreeSet<u64>,
}

impl<P> ReplicaHandle<P> {
    /// The released shape of [`ReplicaHandle::reconfigure`].
    ///
    /// # Errors
    /// The same.
    pub async fn change_members(
        &self,
        MemberChange { add, remove }: MemberChange,
    ) -> Result<Arc<Membership>, ChangeError> {
        let members = self.reconfigure(Reconfiguration::Members { add, remove }).await?;
        Ok(Arc::new(Arc::unwrap_or_clone(members).into()))
    }
}
