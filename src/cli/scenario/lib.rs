//! A fault-injection scenario: machines, their settings, a workload, a timeline of faults, and expectations. It is read
//! from a file or generated from a seed. The simulation and `raftmq chaos` run the same scenarios and produce the same
//! HTML report.
//!
//! This crate is internal to raftmq: any release may change it.

pub mod dice;
mod file;
pub mod page;
mod playback;
mod run_record;
mod settings;

use std::time::Duration;

use serde::Deserialize;

use self::dice::Dice;
pub use self::file::{DURATION_MAX, parse_duration, parse_fault};
pub use self::playback::{Change, Playback};
pub use self::run_record::{RunRecord, Traffic};
pub use self::settings::{Equipment, Settings};

/// Fault-free period at the start and end of a generated timeline. Consecutive faults are at least half this far apart.
const QUIET_PERIOD: Duration = Duration::from_secs(6);

/// A generated timeline kills the leader within this time.
const FIRST_MINUTE: Duration = Duration::from_secs(60);

/// How long `refuse-send` and `refuse-message` last by default. Stock clients give a send 3 s.
pub const REFUSAL: Duration = Duration::from_secs(4);

/// A fault-injection scenario: machines, workload, faults and expectations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scenario {
    /// The title, stating the question that the scenario tests.
    pub title: String,
    /// The settings of each machine's broker.
    pub machines: Vec<Settings>,
    /// The same for further broker groups on these machines.
    pub more_groups: Vec<Vec<Settings>>,
    /// The run's length, from the first acknowledged send to the end of all faults.
    pub duration: Duration,
    /// Target send rate of the verified workload.
    pub sends_per_second: u64,
    /// Size of the workload's message bodies.
    pub body_bytes: u64,
    /// The timeline of faults.
    pub faults: Vec<Fault>,
    /// The longest acceptable gap between acknowledged sends.
    pub longest_pause: Option<Duration>,
}

/// One fault of a timeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// When the fault begins.
    pub at: Duration,
    /// When the fault ends.
    pub until: Duration,
    /// The kind of fault.
    pub action: Action,
    /// The affected machines.
    pub target: Target,
    /// The added network or disk latency, or the time for which sends are refused.
    pub by: Duration,
    /// The fault's line in the scenario file; zero if it was generated from a seed.
    pub line: usize,
}

/// What a fault does. `docs/applications/chaos.md` describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    Kill,
    Restart,
    Freeze,
    Partition,
    Silence,
    Delay,
    LoseDisk,
    FlipBit,
    PowerLoss,
    SlowDisk,
    KillAfterCommit,
    KillBeforeCommit,
    KillDuringWork,
    Redeliver,
    DropTransactionCommit,
    DropTransactionRollback,
    DropAnswer,
    RefuseMessage,
    RefuseSend,
}

impl Action {
    /// The faults in the application's traffic. Each waits for a message that it can hit.
    pub const OF_APPLICATION: [Action; 9] = [
        Action::DropTransactionCommit,
        Action::DropTransactionRollback,
        Action::KillAfterCommit,
        Action::KillBeforeCommit,
        Action::KillDuringWork,
        Action::Redeliver,
        Action::DropAnswer,
        Action::RefuseMessage,
        Action::RefuseSend,
    ];

    /// The faults that can be injected into real processes without root.
    pub const REAL: [Action; 8] = {
        use Action::{Delay, FlipBit, Freeze, Kill, LoseDisk, Partition, Restart, Silence};
        [Kill, Restart, Freeze, Partition, Silence, Delay, LoseDisk, FlipBit]
    };

    /// Returns the action's name in scenario files.
    pub fn name(self) -> &'static str {
        match self {
            Action::Kill => "kill",
            Action::Restart => "restart",
            Action::Freeze => "freeze",
            Action::Partition => "partition",
            Action::Silence => "silence",
            Action::Delay => "delay",
            Action::LoseDisk => "lose-disk",
            Action::FlipBit => "flip-bit",
            Action::PowerLoss => "power-loss",
            Action::SlowDisk => "slow-disk",
            Action::KillAfterCommit => "kill-after-commit",
            Action::KillBeforeCommit => "kill-before-commit",
            Action::KillDuringWork => "kill-during-work",
            Action::Redeliver => "redeliver",
            Action::DropTransactionCommit => "drop-transaction-commit",
            Action::DropTransactionRollback => "drop-transaction-rollback",
            Action::RefuseMessage => "refuse-message",
            Action::DropAnswer => "drop-answer",
            Action::RefuseSend => "refuse-send",
        }
    }

    pub fn kills_application(self) -> bool {
        matches!(self, Action::KillAfterCommit | Action::KillBeforeCommit | Action::KillDuringWork)
    }

    /// Whether the fault refuses sends for some time.
    pub fn refuses(self) -> bool {
        matches!(self, Action::RefuseSend | Action::RefuseMessage)
    }

    pub fn needs_simulation(self) -> bool {
        matches!(self, Action::PowerLoss | Action::SlowDisk)
    }
}

/// The machines that a fault affects. Roles are resolved when the fault begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The most recent leader.
    Leader,
    /// The first member after the leader among those with the fewest active faults.
    Follower,
    /// The member with this number.
    Machine(usize),
    /// All members.
    All,
    NameServer,
    Application,
}

impl std::fmt::Display for Fault {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let target = match self.target {
            Target::Leader => "leader",
            Target::Follower => "follower",
            Target::Machine(number) => &format!("n{number}"),
            Target::All => "all",
            Target::NameServer => "name-server",
            Target::Application => "application",
        };
        write!(f, "{:>9.3} s  {target}: {}", self.at.as_secs_f64(), self.action.name())?;
        if self.until > self.at {
            write!(f, " for {:?}", self.until - self.at)?;
        }
        Ok(())
    }
}

impl Default for Scenario {
    fn default() -> Scenario {
        Scenario {
            title: String::new(),
            machines: vec![Settings::default(); 3],
            more_groups: Vec::new(),
            duration: Duration::ZERO,
            sends_per_second: 200,
            body_bytes: 1_024,
            faults: Vec::new(),
            longest_pause: None,
        }
    }
}

impl Scenario {
    /// Generates a random timeline of non-overlapping faults, whose first minute has the leader's death. For a given
    /// seed, a shorter timeline is a prefix of a longer one.
    pub fn drawn(seed: u64, duration: Duration) -> Scenario {
        let kills_leader = |it: &Fault| (it.action, it.target) == (Action::Kill, Target::Leader);
        let mut faults = Scenario::drawn_faults(seed, duration);
        if !Scenario::drawn_faults(seed, FIRST_MINUTE).iter().any(kills_leader)
            && let Some(first) = faults.first_mut()
        {
            (first.action, first.target) = (Action::Kill, Target::Leader);
        }
        let title = format!("The faults of seed {seed}");
        Scenario { title, duration, faults, ..Scenario::default() }
    }

    fn drawn_faults(seed: u64, duration: Duration) -> Vec<Fault> {
        let (mut dice, mut faults, mut at) = (Dice::of(seed, "timeline"), Vec::new(), QUIET_PERIOD);
        loop {
            let action = dice.pick(&Action::REAL);
            let target = match (action, dice.below(6)) {
                (Action::Kill, 0) => Target::All,
                (Action::Kill | Action::Silence, 1) => Target::NameServer,
                (_, 2 | 3) => Target::Follower,
                _ => Target::Leader,
            };
            let lasts_s = if action == Action::FlipBit { 0 } else { dice.between(1, 10) };
            let until = at + Duration::from_secs(lasts_s);
            if until + QUIET_PERIOD > duration {
                return faults;
            }
            let by = Duration::from_millis(dice.pick(&[20, 100, 400]));
            faults.push(Fault { at, until, action, target, by, line: 0 });
            at = until + QUIET_PERIOD / 2 + Duration::from_secs(dice.between(0, 8));
        }
    }

    /// Returns a failure message if the run's longest gap between acknowledged sends exceeds the expected limit.
    pub fn missed_by(&self, run_record: &RunRecord) -> Option<String> {
        let pause = run_record.longest_pause();
        let length = pause.end - pause.start;
        let expected = self.longest_pause.filter(|expected| length > *expected)?;
        Some(format!(
            "no send was acknowledged for {} ms from {:.3} s on, and at most {} ms are expected",
            length.as_millis(),
            pause.start.as_secs_f64(),
            expected.as_millis()
        ))
    }
}

/// Quotes a word for the shell, if needed.
pub fn quoted(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./:=,@+".contains(it);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests;
