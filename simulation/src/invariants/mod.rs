//! The invariant checks, one per file, and the violations (findings) that they report.
//!
//! Invariant: a check examines what a run left behind (disks, histories, states), never a member's report that
//! something was done. It only adds findings.

pub mod accurate_timestamps;
pub mod answered_when_full;
pub mod archived_in_time;
pub mod bounded_memory;
pub mod checked_when_due;
pub mod consumer_retries;
pub mod delayed_once;
pub mod derived_files;
pub mod durable_offsets;
pub mod durable_topics;
pub mod durable_votes;
pub mod equal_logs;
pub mod equal_state;
pub mod exclusive_locks;
pub mod has_route;
pub mod light_queues;
pub mod monotonic_timestamps;
pub mod newest_registration;
pub mod no_false_disk_loss;
pub mod no_gap;
pub mod no_plaintext;
pub mod no_split_brain;
pub mod offsets_after_delivery;
pub mod one_leader;
pub mod one_membership;
pub mod pop_leases;
pub mod quorum_durable;
pub mod readable;
pub mod retention_time;
pub mod retired_keys;
pub mod sent_bytes;
pub mod stored_once;
pub mod timer_delivery;
pub mod topic_incarnations;
pub mod transaction_outcomes;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The maximum number of violations kept. The first ones are the most informative.
const KEPT: usize = 20;

/// An invariant violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The check that failed.
    pub invariant: &'static str,
    /// What the check saw.
    pub what: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.what)
    }
}

/// The invariant violations of one run. Clones share them.
#[derive(Clone, Default)]
pub struct Findings {
    inner: Arc<Mutex<Vec<Finding>>>,
}

impl Findings {
    fn inner(&self) -> MutexGuard<'_, Vec<Finding>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reports a violation.
    pub fn report(&self, invariant: &'static str, what: String) {
        let mut findings = self.inner();
        if findings.len() < KEPT {
            findings.push(Finding { invariant, what });
        }
    }

    /// Returns whether no violation was reported.
    pub fn is_empty(&self) -> bool {
        self.inner().is_empty()
    }

    /// Returns the recorded violations.
    pub fn all(&self) -> Vec<Finding> {
        self.inner().clone()
    }
}
