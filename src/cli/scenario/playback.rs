//! Plays back a timeline: reports when faults begin and end, and which are active on each machine.
//!
//! Machines are numbered from zero, and the name server and the application come after the members.
//!
//! Faults may overlap. A machine is healthy again only when all its faults have ended.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Action, Fault, RunRecord, Scenario, Target};

/// A fault begins or ends on one machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    /// What the fault does.
    pub action: Action,
    /// The machine's number.
    pub machine: usize,
    /// False at the fault's end.
    pub begins: bool,
}

impl Change {
    /// Counts a fault that was skipped because it cannot be injected, or could destroy the last copy of a message.
    /// Returns its event log line.
    pub fn left_out(self, run_record: &mut RunRecord) -> String {
        run_record.faults_left_out += 1;
        let reason = match self.action {
            Action::Restart => "the member does not run",
            _ => "the log is too short or a member lacks a part",
        };
        format!("n{}: {} is left out, because {reason}", self.machine, self.action.name())
    }
}

/// Tracks the pending and active faults of a timeline.
pub struct Playback {
    members: usize,
    /// Pending faults in reverse order, so that the next one is last.
    coming: Vec<Fault>,
    /// Active faults, keyed by machine and by the number of faults that began before.
    lasting: BTreeMap<(usize, usize), Fault>,
    begun: usize,
}

impl Playback {
    /// Creates a playback positioned before the first fault.
    pub fn new(scenario: &Scenario) -> Playback {
        let mut coming = scenario.faults.clone();
        coming.sort_by_key(|fault| fault.at);
        coming.reverse();
        Playback { members: scenario.machines.len(), coming, lasting: BTreeMap::new(), begun: 0 }
    }

    /// Advances to `now`, measured from the timeline's start, and returns the faults that began or ended. `leader` is
    /// the most recent leader.
    pub fn advance(&mut self, now: Duration, leader: usize) -> Vec<Change> {
        let ended = self.lasting.extract_if(.., |_, fault| fault.until <= now);
        let ended =
            ended.map(|((machine, _), it)| Change { action: it.action, machine, begins: false });
        let mut changes = Vec::from_iter(ended);
        while let Some(fault) = self.coming.pop_if(|fault| fault.at <= now) {
            for machine in self.machines_of(fault.target, leader) {
                changes.push(Change { action: fault.action, machine, begins: true });
                self.lasting.insert((machine, self.begun), fault.clone());
            }
            self.begun += 1;
        }
        changes
    }

    fn machines_of(&self, target: Target, leader: usize) -> Vec<usize> {
        let followers = (1..self.members).map(|step| (leader + step) % self.members);
        match target {
            Target::Leader => vec![leader],
            Target::Follower => {
                Vec::from_iter(followers.min_by_key(|it| self.faults_of(*it).count()))
            }
            Target::Machine(number) => vec![number],
            Target::All => (0..self.members).collect(),
            Target::NameServer => vec![self.members],
            Target::Application => vec![self.members + 1],
        }
    }

    fn faults_of(&self, machine: usize) -> impl Iterator<Item = &Fault> {
        self.lasting.range((machine, 0)..(machine + 1, 0)).map(|(_, fault)| fault)
    }

    /// Adds a fault whose times count from `now`.
    pub fn add(&mut self, now: Duration, fault: Fault) {
        let fault = Fault { at: now + fault.at, until: now + fault.until, ..fault };
        self.coming.insert(self.coming.partition_point(|it| it.at > fault.at), fault);
    }

    /// Drops the pending faults, and lets the active ones end at the next [`Playback::advance`].
    pub fn heal(&mut self) {
        self.coming.clear();
        self.lasting.values_mut().for_each(|fault| fault.until = Duration::ZERO);
    }

    /// The time from `now` in which no fault is active.
    pub fn calm_for(&self, now: Duration) -> Duration {
        let until = self.coming.last().map_or(Duration::MAX, |fault| fault.at);
        if self.lasting.is_empty() { until.saturating_sub(now) } else { Duration::ZERO }
    }

    /// Whether every fault has begun and ended.
    pub fn is_over(&self) -> bool {
        self.coming.is_empty() && self.lasting.is_empty()
    }

    /// Whether a machine has such a fault now.
    pub fn has(&self, machine: usize, action: Action) -> bool {
        self.faults_of(machine).any(|fault| fault.action == action)
    }

    /// Whether a machine's process must not be started now.
    pub fn is_down(&self, machine: usize) -> bool {
        use Action::{Kill, LoseDisk, PowerLoss, Restart};
        [Kill, Restart, LoseDisk, PowerLoss].into_iter().any(|action| self.has(machine, action))
    }

    /// Returns the latency currently added to a machine's network or disk.
    pub fn slower_by(&self, machine: usize, action: Action) -> Duration {
        self.faults_of(machine).filter(|fault| fault.action == action).map(|fault| fault.by).sum()
    }

    /// Whether traffic between two machines is blocked. A number above the name server's denotes the clients.
    pub fn is_cut(&self, one: usize, other: usize) -> bool {
        let either = |action| self.has(one, action) || self.has(other, action);
        either(Action::Silence) || either(Action::Partition) && one.max(other) < self.members
    }

    /// Records a fault change that has taken effect, and returns its event log line.
    pub fn record(
        &self,
        change: Change,
        at: Duration,
        run_record: &mut RunRecord,
    ) -> Option<String> {
        let Change { action, machine, begins } = change;
        let was_on =
            run_record.set(machine, action.name(), at, begins || self.has(machine, action));
        let (name, fault) = (run_record.name_of(machine), action.name());
        // These faults get no end event, because the member recovers at its own pace.
        let has_end = !matches!(action, Action::Restart | Action::LoseDisk | Action::FlipBit);
        match begins {
            true => Some(format!("{name}: {fault}")),
            false => (was_on && has_end).then(|| format!("{name}: {fault} is over")),
        }
    }
}
