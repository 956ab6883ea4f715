//! Checks that a delayed message reaches its queue exactly once and never early, across leader changes and clock jumps.
//!
//! Checked against the log at the end. A message waits in the queue of its delay level, and is delivered as a new
//! record. Waiting records with the same level, target queue, message and attempt must be delivered in order, once per
//! stored copy. Each delivered record's store timestamp is later by at least the level's delay.
//!
//! Messages that are still waiting need not be delivered: a send without a response may be stored after all
//! acknowledged messages were delivered. Retention must not drop a delayed message.

use std::collections::BTreeMap;

use raftmq_protocol::names::SCHEDULE_TOPIC;
use raftmq_state_machine::state::Schedule;

use super::Findings;
use super::equal_logs::Stored;
use crate::history::{Outcome, Send};

pub const LOST: &str = "an acknowledged message that is delayed is stored";
pub const ONCE: &str = "a delayed message comes once";
pub const EARLY: &str = "a delayed message does not come before its time";
pub const MISSING: &str = "a delayed message comes";

/// The records of one group's log.
pub struct Delayed<'a> {
    /// The records, ordered by position.
    pub stored: &'a [Stored],
    /// Topics that operators delete and shrink. Delayed messages for them may be dropped or go to another queue.
    pub deleted: &'a [&'a str],
    /// The delay of each delay level.
    pub levels_ms: [i64; 3],
    /// The delivery cursor of each delay level.
    pub schedule: &'a Schedule,
    /// Extracts a message's number from its body.
    pub number_of: &'a dyn Fn(&[u8]) -> Option<u64>,
}

/// (level, topic, queue, attempt, message number)
type DelayKey<'a> = (i32, &'a str, i32, i32, u64);

impl Delayed<'_> {
    /// Compares the waiting records with the delivered ones.
    pub fn judge(&self, group: usize, sends: &[Send], findings: &Findings) {
        let mut waiting: BTreeMap<DelayKey<'_>, Vec<&Stored>> = BTreeMap::new();
        let mut came: BTreeMap<DelayKey<'_>, Vec<&Stored>> = BTreeMap::new();
        let mut at = BTreeMap::new();
        let queue =
            |topic: &str, queue_id| if self.deleted.contains(&topic) { 0 } else { queue_id };
        for record in self.stored {
            let Some(level) = record.delay_level else { continue };
            let number = (self.number_of)(&record.body);
            match (&record.waits_for, number) {
                (Some((topic, queue_id)), Some(number)) => {
                    let queue_id = queue(topic, *queue_id);
                    let key = (level, topic.as_str(), queue_id, record.reconsume_times, number);
                    waiting.entry(key).or_default().push(record);
                    at.insert(record.position, number);
                }
                (None, Some(number)) if record.topic != SCHEDULE_TOPIC => {
                    let (topic, queue_id) =
                        (record.topic.as_str(), queue(&record.topic, record.queue_id));
                    let key = (level, topic, queue_id, record.reconsume_times, number);
                    came.entry(key).or_default().push(record);
                }
                _ => findings.report(LOST, format!("{record:?} is no message that waits")),
            }
        }
        for send in sends {
            let Outcome::Waits { group: of, position } = send.outcome else { continue };
            if of == group && at.get(&position) != Some(&send.message) {
                let found = at.get(&position);
                let what = format!("message {} at {position}: {found:?} is there", send.message);
                findings.report(LOST, what);
            }
        }
        for (key, came) in &came {
            let waiting = waiting.get(key).map_or(&[][..], Vec::as_slice);
            self.compare(key, waiting, came, findings);
        }
        for (key, waiting) in &waiting {
            let came = came.get(key).map_or(0, Vec::len);
            let excused = |record: &&&Stored| {
                self.deleted.contains(&key.1)
                    || record.offset >= self.schedule.next(record.queue_id)
            };
            if came + waiting.iter().filter(excused).count() < waiting.len() {
                let what = format!("{key:?} waited {} times and came {came} times", waiting.len());
                findings.report(MISSING, what);
            }
        }
    }

    fn compare(
        &self,
        key: &DelayKey<'_>,
        waiting: &[&Stored],
        came: &[&Stored],
        findings: &Findings,
    ) {
        if came.len() > waiting.len() {
            let what = format!("{key:?} waited {} times, came {}", waiting.len(), came.len());
            findings.report(ONCE, what);
        }
        for (waited, came) in waiting.iter().zip(came) {
            // Queue 0 belongs to level 1.
            let level =
                usize::try_from(waited.queue_id).ok().filter(|_| waited.queue_id == key.0 - 1);
            let Some(delay_ms) = level.and_then(|level| self.levels_ms.get(level)) else {
                findings.report(EARLY, format!("{key:?} waits at another level: {waited:?}"));
                continue;
            };
            let waited_ms = came.store_timestamp_ms - waited.store_timestamp_ms;
            if waited_ms < *delay_ms || came.position <= waited.position {
                let what = format!("{key:?} came after {waited_ms} ms, not {delay_ms}");
                findings.report(EARLY, what);
            }
        }
    }
}
