//! Checks that a timer message is delivered exactly once, never early, and never after an acknowledged recall.
//!
//! Checked at the end against all committed entries, including those that retention has removed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Findings;

pub const ONCE: &str = "a message with a delivery time comes once";
pub const EARLY: &str = "a message does not come before its delivery time";
pub const RECALLED: &str = "a recalled message does not come";

/// The recall status of a timer message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Recall {
    /// No recall was requested.
    #[default]
    Never,
    /// A recall was requested, and may have failed.
    Unknown,
    /// The broker confirmed that the message will not be delivered.
    Acknowledged,
}

#[derive(Debug, Clone, Default)]
struct Timer {
    due_ms: i64,
    is_stored: bool,
    recall: Recall,
}

/// The messages of a run that have a delivery time, by number; clones share them.
#[derive(Clone, Default)]
pub struct TimerTracker {
    inner: Arc<Mutex<Vec<Timer>>>,
}

/// A delivered timer message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeliveredTimer {
    /// The message's number. `None` if no producer sent this message.
    pub number: Option<u64>,
    /// When the message was stored in its target topic.
    pub store_timestamp_ms: i64,
}

impl TimerTracker {
    fn inner(&self) -> MutexGuard<'_, Vec<Timer>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, number: u64, change: impl FnOnce(&mut Timer)) {
        let number = usize::try_from(number).expect("messages are few");
        change(&mut self.inner()[number]);
    }

    /// Records a timer message that is about to be sent. Returns its number.
    pub fn asks(&self, due_ms: i64) -> u64 {
        let mut inner = self.inner();
        inner.push(Timer { due_ms, ..Timer::default() });
        inner.len() as u64 - 1
    }

    /// A send was acknowledged.
    pub fn is_stored(&self, number: u64) {
        self.change(number, |timer| timer.is_stored = true);
    }

    /// Updates a message's recall status.
    pub fn recalls(&self, number: u64, recall: Recall) {
        self.change(number, |timer| timer.recall = recall);
    }

    /// Compares the scheduled messages with the delivered ones.
    pub fn judge(&self, came: &[DeliveredTimer], findings: &Findings) {
        let mut times: BTreeMap<usize, usize> = BTreeMap::new();
        let inner = self.inner();
        for DeliveredTimer { number, store_timestamp_ms } in came {
            let number = number.and_then(|number| usize::try_from(number).ok());
            let Some((number, timer)) = number.and_then(|n| Some((n, inner.get(n)?))) else {
                findings.report(ONCE, "there is one that nobody sent".to_owned());
                continue;
            };
            *times.entry(number).or_default() += 1;
            if *store_timestamp_ms < timer.due_ms {
                let early_ms = timer.due_ms - store_timestamp_ms;
                findings.report(EARLY, format!("reminder {number} came {early_ms} ms early"));
            }
        }
        for (number, timer) in inner.iter().enumerate() {
            let times = times.get(&number).copied().unwrap_or(0);
            let must_come = timer.is_stored && timer.recall == Recall::Never;
            if times > 1 || (times == 0 && must_come) {
                findings.report(ONCE, format!("reminder {number} came {times} times"));
            }
            if times > 0 && timer.recall == Recall::Acknowledged {
                findings.report(RECALLED, format!("reminder {number} came"));
            }
        }
    }
}
