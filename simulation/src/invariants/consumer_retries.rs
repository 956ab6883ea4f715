//! Checks that a message that a consumer sent back is redelivered or dead-lettered, and that committed offsets cover
//! only messages that were consumed or sent back.
//!
//! At the end, the log is compared with the listeners' consume results. An attempt is identified by the original
//! message's position and the number of failed attempts. Each result other than success sends the message back, with
//! retries until a broker accepts it.
//!
//! So an attempt has at most one retry or dead-letter record per unsuccessful result, and at least one for each of its
//! unconsumed records below the committed offset. Messages that retention removed are not counted.

use std::collections::BTreeMap;

use super::Findings;
use super::equal_logs::Stored;
use crate::history::{ConsumeCounts, Queue};

pub const COVERED: &str = "progress covers only what was consumed or taken back";
pub const TOO_OFTEN: &str = "a message is taken back as often as it was sent back";
pub const DEAD: &str = "a message is dead after its last attempt or when it was given up";
pub const BEYOND: &str = "no message has more attempts than allowed";
const OTHER: &str = "what comes again is what was sent back";

/// The data of one group to compare.
pub struct RetryCheck<'a> {
    /// The number of the group.
    pub group: usize,
    /// The group's records, ordered by position.
    pub stored: &'a [Stored],
    /// The topic, the retry topic, and the dead letter topic.
    pub topics: [&'a str; 3],
    /// The committed offsets in the topic and in the retry topic.
    pub progress: [BTreeMap<i32, i64>; 2],
    /// The listeners' consume results for each record, by position.
    pub answers: &'a BTreeMap<(usize, i64), ConsumeCounts>,
    /// The maximum number of retries.
    pub attempts_max: i32,
    /// The position below which retention removed the log.
    pub given_up: i64,
}

/// (position of the original message, number of failed attempts)
type Attempt = (i64, i32);

#[derive(Default)]
struct Tally {
    answers: ConsumeCounts,
    /// Records that the committed offset covers although no listener consumed them.
    owed: u32,
    /// The number of retry records that follow this attempt. `dead` counts the dead letters.
    retried: u32,
    dead: u32,
}

impl RetryCheck<'_> {
    /// Compares the records with the consume results.
    pub fn judge(&self, findings: &Findings) {
        let mut tallies: BTreeMap<Attempt, Tally> = BTreeMap::new();
        let [topic, retry, dead] = self.topics;
        let mut bodies = BTreeMap::new();
        for record in self.stored {
            let is_first = record.topic == topic;
            let origin = if is_first { record.position } else { record.origin.unwrap_or(-1) };
            if is_first {
                bodies.insert(origin, &record.body);
            } else if record.topic == retry || record.topic == dead {
                self.compare_body(record, bodies.get(&origin).copied(), findings);
            }
            let times = record.reconsume_times;
            let waits = record.waits_for.as_ref().is_some_and(|(topic, _)| topic == retry);
            if waits || record.topic == dead {
                let before = tallies.entry((origin, times - 1)).or_default();
                before.retried += u32::from(waits);
                before.dead += u32::from(!waits);
            } else if is_first || record.topic == retry {
                let tally = tallies.entry((origin, times)).or_default();
                self.count(record, &self.progress[usize::from(!is_first)], tally);
            }
        }
        for (attempt, tally) in &tallies {
            self.weigh(*attempt, tally, findings);
        }
    }

    fn count(&self, record: &Stored, progress: &BTreeMap<i32, i64>, tally: &mut Tally) {
        let answers = self.answers.get(&(self.group, record.position)).copied().unwrap_or_default();
        tally.answers.consumed += answers.consumed;
        tally.answers.later += answers.later;
        tally.answers.given_up += answers.given_up;
        let is_covered = progress.get(&record.queue_id).is_some_and(|at| record.offset < *at);
        let is_owed = is_covered && answers.consumed == 0 && record.position >= self.given_up;
        tally.owed += u32::from(is_owed);
    }

    fn compare_body(&self, record: &Stored, first: Option<&Vec<u8>>, findings: &Findings) {
        if first != Some(&record.body) {
            let Queue { group, id } = Queue { group: self.group, id: record.queue_id };
            let what = format!("{}'s {group}/{id}:{} is another", record.topic, record.offset);
            findings.report(OTHER, what);
        }
    }

    fn weigh(&self, (origin, times): Attempt, tally: &Tally, findings: &Findings) {
        let Tally { answers, owed, retried, dead } = tally;
        let name = format!("attempt {times} of the message at {}:{origin}", self.group);
        if *owed > retried + dead {
            let what = format!("{name}: {owed} records are covered, {retried} follow, {dead} dead");
            findings.report(COVERED, what);
        }
        if retried + dead > answers.later + answers.given_up {
            let what = format!("{name}: {retried} follow, {dead} are dead, {answers:?}");
            findings.report(TOO_OFTEN, what);
        }
        let last = times >= self.attempts_max;
        if *dead > answers.given_up && !last {
            findings.report(DEAD, format!("{name}: {dead} are dead, {answers:?}"));
        }
        if *retried > 0 && last {
            findings.report(BEYOND, format!("{name}: {retried} follow"));
        }
    }
}
