//! Whether this member's state agrees with that of the group.
//!
//! Invariant: a member serves as leader only in a term in which its state was confirmed.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use raft_log::{LogIndex, Term};
use raftmq_base::read_lock::Watched;
use raftmq_replication::ReplicaStatus;
use tokio::sync::watch;

/// Reports that this member's state has diverged from the group's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Distrust {
    /// The last log index at which a majority had the same state.
    pub agreed: LogIndex,
    /// The state had already been rebuilt from the log.
    pub rebuilt: bool,
}

/// The results of comparing this member's state with those of the others.
pub struct Agreement {
    /// This member's Raft role, whether or not its state is verified.
    pub(super) role: Watched<ReplicaStatus>,
    /// The term in which this member may act as leader.
    pub(super) confirmed: watch::Sender<Term>,
    /// The last log index at which a majority had this member's state.
    pub(super) agreed: AtomicU64,
    /// A log index at which another member reports a different state.
    pub(super) questioned: watch::Sender<LogIndex>,
    /// The state was rebuilt from the log, because it had differed from that of the others.
    pub(super) rebuilt: bool,
    pub(super) distrust: watch::Sender<Option<Distrust>>,
    is_archive_checked: AtomicBool,
}

impl Agreement {
    /// Creates the tracker for a member with this Raft role.
    pub fn new(role: Watched<ReplicaStatus>, rebuilt: bool) -> Agreement {
        Agreement {
            role,
            confirmed: watch::Sender::new(Term(0)),
            agreed: AtomicU64::new(0),
            questioned: watch::Sender::new(LogIndex(0)),
            rebuilt,
            distrust: watch::Sender::new(None),
            is_archive_checked: AtomicBool::new(false),
        }
    }

    /// The role that the rest of the broker sees. It is `serving` only if the state was confirmed.
    pub fn confirmed_role(&self) -> Watched<ReplicaStatus> {
        let (mut role, mut confirmed) = (self.role.clone(), self.confirmed.subscribe());
        let (shown, seen) = watch::channel(role.borrow().clone());
        tokio::spawn(async move {
            loop {
                let mut status = role.borrow_and_update().clone();
                status.serving &= status.term == *confirmed.borrow_and_update();
                shown.send_if_modified(|shown| {
                    let changed = *shown != status;
                    *shown = status;
                    changed
                });
                let ended = tokio::select! {
                    changed = role.changed() => changed.is_err(),
                    changed = confirmed.changed() => changed.is_err(),
                    () = shown.closed() => true,
                };
                if ended {
                    return;
                }
            }
        });
        seen.into()
    }

    /// Waits until the state is found to be wrong.
    pub async fn distrusted(&self) -> Distrust {
        let mut distrust = self.distrust.subscribe();
        match distrust.wait_for(Option::is_some).await.map(|found| *found) {
            Ok(Some(distrust)) => distrust,
            _ => std::future::pending().await,
        }
    }

    /// Returns whether a leader has asked the archive since all members last started. Members tell each other, so that
    /// no later election waits for the archive.
    pub(super) fn is_archive_checked(&self) -> bool {
        self.is_archive_checked.load(Ordering::Acquire)
    }

    pub(super) fn note_archive_checked(&self, is_archive_checked: bool) {
        self.is_archive_checked.fetch_or(is_archive_checked, Ordering::AcqRel);
    }

    pub(super) fn agree(&self, index: LogIndex) {
        self.agreed.fetch_max(index.0, Ordering::AcqRel);
    }

    /// The term in which this member leads and has applied all earlier entries, but in which its state is not
    /// confirmed.
    pub(super) fn unconfirmed_term(&self) -> Option<Term> {
        self.unconfirmed_term_of(&self.role.borrow())
    }

    fn unconfirmed_term_of(&self, role: &ReplicaStatus) -> Option<Term> {
        (role.serving && role.term != *self.confirmed.borrow()).then_some(role.term)
    }

    /// Waits until this member leads in a term in which its state is not verified yet.
    pub(super) async fn elected(&self) -> Result<(), watch::error::RecvError> {
        let mut role = self.role.clone();
        role.wait_for(|role| self.unconfirmed_term_of(role).is_some()).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn waiting_for_an_election_does_not_deadlock_status_updates() {
        let (tell, role) = watch::channel(ReplicaStatus::default());
        let agreement = Arc::new(Agreement::new(role.into(), false));
        let waiting = agreement.clone();
        let waiting = tokio::spawn(async move { waiting.elected().await });
        for term in 1..200_000 {
            tell.send_modify(|status| status.term = Term(term));
            if term % 64 == 0 {
                tokio::task::yield_now().await;
            }
        }
        tell.send_modify(|status| status.serving = true);
        waiting.await.unwrap().unwrap();
    }
}
