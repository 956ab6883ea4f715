//! The schedule of a constant-rate load: message count, duration and kill times.

use std::time::{Duration, Instant};

/// Interval between kills.
pub const KILL_EVERY: Duration = Duration::from_secs(10);
/// Number of producers of each kind, enough to sustain the rate at 250 ms per send.
pub const PRODUCERS: usize = 12;
/// Default number of kills, as used in CI.
const KILLS: usize = 2;

#[derive(Clone, Copy)]
pub struct Plan {
    start: Instant,
    pub kills: usize,
    /// Number of messages of each kind.
    messages: usize,
}

impl Plan {
    /// Starts the schedule now. `messages` is the default for CI. `RAFTMQ_KILLS` and `RAFTMQ_MESSAGES` extend the run.
    pub fn start(messages: usize) -> Plan {
        let number = |name, usual| match std::env::var(name) {
            Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name} is no number: {text}")),
            Err(_) => usual,
        };
        let (kills, messages) =
            (number("RAFTMQ_KILLS", KILLS), number("RAFTMQ_MESSAGES", messages));
        Plan { start: Instant::now(), kills, messages }
    }

    pub fn duration(&self) -> Duration {
        KILL_EVERY * u32::try_from(self.kills).unwrap()
    }

    /// When the last message is to be sent.
    pub fn end(&self) -> Instant {
        self.start + self.duration()
    }

    /// Returns the time of a kill: the middle of its 10 s interval, so that messages flow before and after it.
    pub fn time_of_kill(&self, kill: usize) -> Instant {
        self.start + KILL_EVERY * u32::try_from(kill).unwrap() + KILL_EVERY / 2
    }

    /// How many messages one of the producers sends.
    pub fn share(&self, producer: usize) -> usize {
        (self.messages + PRODUCERS - 1 - producer) / PRODUCERS
    }

    /// Returns when a producer's next send is due.
    pub fn time_of(&self, sent: usize, share: usize) -> Instant {
        self.start + self.duration().mul_f64(sent as f64 / share as f64)
    }
}
