//! Checks that a queue lock has one holder at a time, according to the responses that clients received.
//!
//! A client relies on a granted lock for 30 s after the response, or until it unlocks the queue or exits. Its request
//! timeout is shorter than the 3 s that brokers allow for. Wall clock skew and jumps have no effect. A disconnected
//! client keeps its locks for the full lease only if `queueLockReturnMs` is set accordingly.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raftmq_state_machine::state::LOCK_BELIEF_MS;

use super::Findings;
use crate::history::Queue;

const INVARIANT: &str = "a queue's lock has one holder";

/// The time until which each client relies on its lock of a queue.
type Holders = BTreeMap<Queue, BTreeMap<String, Duration>>;

/// The locks on which clients rely. Clones share them.
#[derive(Clone, Default)]
pub struct ExclusiveLocks {
    holders: Arc<Mutex<Holders>>,
}

impl ExclusiveLocks {
    fn holders(&self) -> MutexGuard<'_, Holders> {
        self.holders.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks a lock response: the client requested the queues `asked` and was granted `held`.
    pub fn told(
        &self,
        client: &str,
        (asked, held): (&BTreeSet<Queue>, &BTreeSet<Queue>),
        now: Duration,
        findings: &Findings,
    ) {
        let mut holders = self.holders();
        for queue in asked {
            let of_queue = holders.entry(*queue).or_default();
            of_queue.remove(client);
            if !held.contains(queue) {
                continue;
            }
            for (other, until) in of_queue.iter().filter(|(_, until)| **until > now) {
                let what = format!(
                    "{queue} is {client}'s at {now:?}, and {other} goes by its lock until {until:?}"
                );
                findings.report(INVARIANT, what);
            }
            let until = now + Duration::from_millis(LOCK_BELIEF_MS.unsigned_abs());
            of_queue.insert(client.to_owned(), until);
        }
    }

    /// A client no longer relies on its locks of these queues.
    pub fn release(&self, client: &str, queues: impl IntoIterator<Item = Queue>) {
        let mut holders = self.holders();
        for queue in queues {
            holders.entry(queue).or_default().remove(client);
        }
    }
}
