//! The recorded events of a scenario run, for its HTML report. Times are relative to the start of the run.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

/// Width of the time buckets in which sends are counted.
pub(crate) const STEP: Duration = Duration::from_millis(100);
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSES_MAX: usize = 100_000;
/// Answers that a dead leader sent may still arrive for this long after its death.
const LATE_RESPONSE_WINDOW: Duration = Duration::from_millis(200);
/// Label of the intervals in which a machine is leader.
pub(crate) const LEADS: &str = "leads";

/// An interval in which a machine was leader or had a fault.
#[derive(Debug, Clone)]
pub(crate) struct Span {
    pub machine: usize,
    pub label: &'static str,
    pub from: Duration,
    pub until: Option<Duration>,
}

/// An event of the application that has a lane in the report.
#[derive(Debug, Clone, Copy)]
pub enum Traffic {
    Acknowledged,
    Failed,
    Delivered,
    Redelivered,
}

/// The record of a run: leadership and fault intervals, send counts, and an event log.
#[derive(Debug, Clone, Default)]
pub struct RunRecord {
    pub(crate) members: usize,
    pub(crate) spans: Vec<Span>,
    /// The spans that have not ended.
    open: BTreeMap<(usize, &'static str), usize>,
    /// Counts of acknowledged and failed sends per time bucket.
    pub(crate) sends: Vec<[u32; 2]>,
    /// The same for the application's sends, and then for its first and its repeated deliveries.
    pub(crate) application: [Vec<[u32; 2]>; 2],
    /// The timestamped lines of the event log.
    pub story: Vec<(Duration, String)>,
    pub(crate) faults_left_out: usize,
    last_acknowledged: Option<Duration>,
    longest_pause: Range<Duration>,
    /// The times of at least `PAUSE_MIN` between two acknowledged sends, the latest `PAUSES_MAX`.
    pauses: VecDeque<Range<Duration>>,
}

impl RunRecord {
    /// Creates an empty record for a group with `members` members, plus a name server.
    pub fn new(members: usize) -> RunRecord {
        RunRecord { members, ..RunRecord::default() }
    }

    /// Returns a machine's display name. The name server is numbered after the members.
    pub fn name_of(&self, machine: usize) -> String {
        match machine.checked_sub(self.members) {
            None => format!("n{machine}"),
            Some(0) => "name-server".to_owned(),
            Some(_) => "application".to_owned(),
        }
    }

    /// Opens or closes a machine's interval with this label. Returns whether it was open before.
    pub fn set(&mut self, machine: usize, label: &'static str, at: Duration, is_on: bool) -> bool {
        let open = self.open.get(&(machine, label)).copied();
        match open {
            None if is_on => {
                self.open.insert((machine, label), self.spans.len());
                self.spans.push(Span { machine, label, from: at, until: None });
            }
            Some(span) if !is_on => {
                self.open.remove(&(machine, label));
                self.spans[span].until = Some(at);
            }
            _ => {}
        }
        open.is_some()
    }

    /// Records the leader from time `at` on.
    pub fn set_leader(&mut self, at: Duration, leader: Option<usize>) {
        for machine in 0..self.members {
            self.set(machine, LEADS, at, leader == Some(machine));
        }
    }

    /// Counts a completed send. Calls must be in time order.
    pub fn count_send(&mut self, at: Duration, is_acknowledged: bool) {
        count(&mut self.sends, at, usize::from(!is_acknowledged));
        if let Some(last) = self.last_acknowledged
            && at - last > self.longest_pause.end - self.longest_pause.start
        {
            self.longest_pause = last..at;
        }
        let last = self.last_acknowledged.filter(|last| is_acknowledged && at - *last >= PAUSE_MIN);
        self.pauses.extend(last.map(|last| last..at));
        self.pauses.drain(..self.pauses.len().saturating_sub(PAUSES_MAX));
        self.last_acknowledged = self.last_acknowledged.max(is_acknowledged.then_some(at));
    }

    pub fn count_traffic(&mut self, at: Duration, event: Traffic) {
        count(&mut self.application[event as usize / 2], at, event as usize % 2);
    }

    /// The number of faults that took effect, counting one for each machine.
    pub fn faults(&self) -> usize {
        self.spans.iter().filter(|span| span.label != LEADS).count()
    }

    /// The sums of the application's lanes, if it had traffic.
    pub fn application_statistics(&self) -> Vec<(&'static str, String)> {
        let sum = |at: usize| {
            self.application[at / 2].iter().map(|it| u64::from(it[at % 2])).sum::<u64>().to_string()
        };
        let names = ["app sends", "app failures", "app received", "app repeats"].into_iter();
        names
            .zip((0..).map(sum))
            .filter(|_| self.application.iter().any(|it| !it.is_empty()))
            .collect()
    }

    /// The longest time without an acknowledged send, after the first one.
    pub fn longest_pause(&self) -> Range<Duration> {
        self.longest_pause.clone()
    }

    /// The time from a leader's death to the end of the pause that it caused.
    pub fn outage_from(&self, died_at: Duration) -> Option<Duration> {
        let near = self
            .pauses
            .iter()
            .filter(|it| it.end > died_at && it.start < died_at + LATE_RESPONSE_WINDOW);
        Some(near.max_by_key(|it| it.end - it.start)?.end - died_at)
    }

    /// Returns the run's summary statistics as name-value pairs.
    pub fn statistics(&self) -> Vec<(&'static str, String)> {
        let sum =
            |kind: usize| self.sends.iter().map(|it| u64::from(it[kind])).sum::<u64>().to_string();
        let pause = self.longest_pause.end - self.longest_pause.start;
        let mut statistics = vec![
            ("acknowledged", sum(0)),
            ("failed sends", sum(1)),
            ("longest pause", format!("{} ms", pause.as_millis())),
        ];
        if self.faults_left_out > 0 {
            statistics.push(("left out", format!("{} of the faults", self.faults_left_out)));
        }
        statistics
    }
}

fn count(steps: &mut Vec<[u32; 2]>, at: Duration, kind: usize) {
    let step = (at.as_millis() / STEP.as_millis()) as usize;
    steps.resize(steps.len().max(step + 1), [0; 2]);
    steps[step][kind] += 1;
}
