//! Backward-compatible public API for starting a member, and for memberships without standbys.
//!
//! These types and signatures never change, and raftmq itself does not use them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raft_log::{Disk, GroupMembers, Log, Membership};
use tokio::sync::watch;

use crate::history::{Bootstrap, Lineage};
use crate::machine::{Machine, Sequencer};
use crate::{
    ChangeError, Reconfiguration, Replica, ReplicaHandle, ReplicaMetrics, ReplicaOptions,
    StartError,
};

/// The stable public form of [`Reconfiguration::Members`].
#[derive(Debug, Clone, Default)]
pub struct MemberChange {
    /// The Raft ids and Raft addresses of new members.
    pub add: BTreeMap<u64, String>,
    /// The Raft ids of the members that leave.
    pub remove: BTreeSet<u64>,
}

impl<P> ReplicaHandle<P> {
    /// The released name of [`ReplicaHandle::metrics`].
    pub fn figures(&self) -> &ReplicaMetrics {
        self.metrics()
    }

    /// Like [`ReplicaHandle::group_members`], but with the type of the stable public API.
    pub fn members(&self) -> watch::Receiver<Arc<Membership>> {
        self.roster().released.0.subscribe()
    }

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

impl Lineage {
    /// The released name of [`Lineage::bootstrap`].
    pub fn founding(&self) -> Bootstrap {
        self.bootstrap()
    }

    /// The released name of [`Lineage::set_bootstrap`].
    pub fn set_founding(&self, bootstrap: Bootstrap) {
        self.set_bootstrap(bootstrap);
    }
}

impl Replica {
    /// Like [`Replica::start_as`], for a member that may bootstrap its group at once.
    ///
    /// # Errors
    /// When the settings contradict each other, the address for peers cannot be bound, or log and state machine cannot
    /// be aligned.
    pub async fn start<D, S, M>(
        options: ReplicaOptions,
        log: Log<D>,
        sequencer: S,
        machine: M,
    ) -> Result<ReplicaHandle<S::Proposal>, StartError>
    where
        D: Disk,
        S: Sequencer,
        M: Machine<Pending = S::Pending>,
    {
        Self::start_as(Bootstrap::Allowed, options, log, sequencer, machine).await
    }
}

/// Publishes each adopted membership in its released form, for [`ReplicaHandle::members`]. The roster calls it
/// directly, because a task that converts would lag behind [`ReplicaHandle::change_members`].
pub(crate) struct MembersFeed(watch::Sender<Arc<Membership>>);

impl MembersFeed {
    pub fn new(members: &GroupMembers) -> MembersFeed {
        MembersFeed(watch::Sender::new(Arc::new(members.clone().into())))
    }

    pub fn publish(&self, members: &GroupMembers) {
        self.0.send_replace(Arc::new(members.clone().into()));
    }
}
