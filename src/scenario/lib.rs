//! A scenario: machines, their settings, a load, a timeline of faults, and what is expected. A file gives it, or a seed
//! draws it. The simulation and `raftmq chaos` play the same value, and show the run on the same page.
//!
//! This crate is internal to raftmq: any release may change it.

mod chronicle;
pub mod dice;
mod file;
pub mod page;
mod playback;
mod settings;

use std::time::Duration;

use serde::Deserialize;

pub use self::chronicle::Chronicle;
use self::dice::Dice;
pub use self::file::parse_duration;
pub use self::playback::{Change, Playback};
pub use self::settings::{Equipment, Settings};

/// A drawn timeline has no fault for so long at its beginning and its end, and at least half of it between two.
const CALM: Duration = Duration::from_secs(6);

/// See the crate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scenario {
    /// The question that it answers.
    pub title: String,
    /// The settings of each machine's broker.
    pub machines: Vec<Settings>,
    /// From the first acknowledged send to the end of all faults.
    pub duration: Duration,
    /// The rate at which the checked load tries to send.
    pub sends_per_second: u64,
    /// The size of its bodies.
    pub body_bytes: u64,
    /// The timeline.
    pub faults: Vec<Fault>,
    /// The longest time without an acknowledged send that is expected.
    pub longest_pause: Option<Duration>,
}

/// One fault of a timeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// When it begins.
    pub at: Duration,
    /// When it ends.
    pub until: Duration,
    /// What happens.
    pub action: Action,
    /// To whom.
    pub target: Target,
    /// The delay of a network or a disk.
    pub by: Duration,
    /// Its line in the file; zero if it was drawn.
    pub line: usize,
}

/// What a fault does. `docs/chaos.md` describes each.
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
}

impl Action {
    /// Those that real processes can suffer without root.
    pub const REAL: [Action; 8] = {
        use Action::{Delay, FlipBit, Freeze, Kill, LoseDisk, Partition, Restart, Silence};
        [Kill, Restart, Freeze, Partition, Silence, Delay, LoseDisk, FlipBit]
    };

    /// The name in a file.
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
        }
    }
}

/// Whom a fault hits. Roles count as they are when it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The member that has led last.
    Leader,
    /// The next member after it that has no other fault.
    Follower,
    /// The member with this number.
    Machine(usize),
    /// All members.
    All,
    NameServer,
}

impl Default for Scenario {
    fn default() -> Scenario {
        Scenario {
            title: String::new(),
            machines: vec![Settings::default(); 3],
            duration: Duration::ZERO,
            sends_per_second: 200,
            body_bytes: 1_024,
            faults: Vec::new(),
            longest_pause: None,
        }
    }
}

impl Scenario {
    /// One fault after the other. A longer duration begins with the faults of a shorter one.
    pub fn drawn(seed: u64, duration: Duration) -> Scenario {
        let (mut dice, mut faults, mut at) = (Dice::of(seed, "timeline"), Vec::new(), CALM);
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
            if until + CALM > duration {
                let title = format!("The faults of seed {seed}");
                return Scenario { title, duration, faults, ..Scenario::default() };
            }
            let by = Duration::from_millis(dice.pick(&[20, 100, 400]));
            faults.push(Fault { at, until, action, target, by, line: 0 });
            at = until + CALM / 2 + Duration::from_secs(dice.between(0, 8));
        }
    }

    /// Says how a run's longest pause misses what is expected, if it does.
    pub fn missed_by(&self, chronicle: &Chronicle) -> Option<String> {
        let pause = chronicle.longest_pause();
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

/// A word as a shell reads it back unchanged.
pub fn quoted(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./:=,@+".contains(it);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests;
