//! What happened in a run, as its page shows it. Times count from the run's beginning.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// Sends are counted in steps of this length.
pub(crate) const STEP: Duration = Duration::from_millis(100);
/// The label of the times in which a machine leads.
pub(crate) const LEADS: &str = "leads";

/// A time in which a machine led, or had a fault.
#[derive(Debug, Clone)]
pub(crate) struct Span {
    pub machine: usize,
    pub label: &'static str,
    pub from: Duration,
    pub until: Option<Duration>,
}

/// See the module.
#[derive(Debug, Clone, Default)]
pub struct Chronicle {
    pub(crate) members: usize,
    pub(crate) spans: Vec<Span>,
    /// The spans that have not ended.
    open: BTreeMap<(usize, &'static str), usize>,
    /// The sends that were acknowledged, and the others, in each step.
    pub(crate) sends: Vec<[u32; 2]>,
    /// The lines of the story.
    pub story: Vec<(Duration, String)>,
    pub(crate) faults_left_out: usize,
    last_acknowledged: Option<Duration>,
    longest_pause: Range<Duration>,
}

impl Chronicle {
    /// For a group of so many members, and a name server.
    pub fn new(members: usize) -> Chronicle {
        Chronicle { members, ..Chronicle::default() }
    }

    /// The name of a member, or of the name server after them.
    pub fn name_of(&self, machine: usize) -> String {
        if machine < self.members { format!("n{machine}") } else { "name-server".to_owned() }
    }

    /// Says whether something holds for a machine from now on. Returns whether it held before.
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

    /// Says who leads from now on.
    pub fn set_leader(&mut self, at: Duration, leader: Option<usize>) {
        for machine in 0..self.members {
            self.set(machine, LEADS, at, leader == Some(machine));
        }
    }

    /// Counts a send that has returned. Sends are entered in the order of their times.
    pub fn count_send(&mut self, at: Duration, is_acknowledged: bool) {
        let step = (at.as_millis() / STEP.as_millis()) as usize;
        self.sends.resize(self.sends.len().max(step + 1), [0; 2]);
        self.sends[step][usize::from(!is_acknowledged)] += 1;
        if let Some(last) = self.last_acknowledged
            && at - last > self.longest_pause.end - self.longest_pause.start
        {
            self.longest_pause = last..at;
        }
        self.last_acknowledged = self.last_acknowledged.max(is_acknowledged.then_some(at));
    }

    /// The longest time without an acknowledged send, after the first one.
    pub fn longest_pause(&self) -> Range<Duration> {
        self.longest_pause.clone()
    }

    /// The figures of the run, each with its name.
    pub fn figures(&self) -> Vec<(&'static str, String)> {
        let sum =
            |kind: usize| self.sends.iter().map(|it| u64::from(it[kind])).sum::<u64>().to_string();
        let pause = self.longest_pause.end - self.longest_pause.start;
        let mut figures = vec![
            ("acknowledged", sum(0)),
            ("failed sends", sum(1)),
            ("longest pause", format!("{} ms", pause.as_millis())),
        ];
        if self.faults_left_out > 0 {
            figures.push(("left out", format!("{} of the faults", self.faults_left_out)));
        }
        figures
    }
}
