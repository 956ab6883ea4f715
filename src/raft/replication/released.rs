//! Backward-compatible public API for membership changes, without standbys.
//!
//! Invariant: these types and signatures never change, and raftmq itself does not use them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raft_log::Membership;

use crate::{ChangeError, Reconfiguration, ReplicaHandle};

/// The stable public form of [`Reconfiguration::Members`].
#[derive(Debug, Clone, Default)]
pub struct MemberChange {
    /// The Raft ids and Raft addresses of new members.
    pub add: BTreeMap<u64, String>,
    /// The Raft ids of the members that leave.
    pub remove: BTreeSet<u64>,
}

impl<P> ReplicaHandle<P> {
    /// Calls [`ReplicaHandle::reconfigure`] with the types of the stable public API.
    ///
    /// # Errors
    /// Same as `reconfigure`.
    pub async fn change_members(
        &self,
        MemberChange { add, remove }: MemberChange,
    ) -> Result<Arc<Membership>, ChangeError> {
        let members = self.reconfigure(Reconfiguration::Members { add, remove }).await?;
        Ok(Arc::new(Arc::unwrap_or_clone(members).into()))
    }
}
