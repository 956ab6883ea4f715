//! The progress that delayed messages, timers and popped messages make when they stop waiting.

use std::fmt;
use std::sync::Arc;

use raftmq_protocol::timer;
use raftmq_protocol::topic::TopicConfig;

use crate::state::{AckedBatch, Command, TimerPlace, TimerProgress};
use crate::store::extent::Unit;

/// What a leader had applied when it read which timers wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TimersRead {
    /// How far timers had left.
    pub progress: TimerProgress,
    /// Number of messages that were ever stored in the timer topic.
    pub stored: u64,
    /// Store timestamp of the last entry.
    pub store_timestamp_ms: i64,
}

/// Moves the progress of timers on from where it was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimersAdvance {
    /// What was read.
    pub read: TimersRead,
    /// The progress from now on.
    pub until: TimerProgress,
    /// How many timers leave.
    pub left: u64,
    /// How many of those were recalled, and are left out for that.
    pub recalled: usize,
}

impl TimersRead {
    /// The place of a timer in the order of delivery, from its queue and what the index says.
    pub(crate) fn place(&self, queue_id: i32, unit: Unit) -> TimerPlace {
        let due_ms = timer::due_ms(queue_id, unit.tag_hash, self.store_timestamp_ms);
        TimerPlace { due_ms, position: unit.position }
    }
}

impl TimersAdvance {
    /// Whether the timers are stored again.
    pub(crate) fn rolls(&self) -> bool {
        self.until.rolled_to != self.read.progress.rolled_to
    }

    pub(crate) fn command(&self) -> Command {
        Command::advance_timers(self.read.progress, self.until, self.left)
    }
}

/// Popped messages that are visible again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revival {
    /// The messages.
    pub batches: Vec<AckedBatch>,
    /// Topics that the same entry creates if they do not exist.
    pub create_topics: Vec<Arc<TopicConfig>>,
}

/// The progress of messages that leave the place where they waited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advance {
    /// A delay level moves on.
    Level {
        /// The level's queue in the schedule topic.
        queue_id: i32,
        /// The offset in this queue at which the level stands.
        from: i64,
        /// The offset behind the last message that leaves.
        until: i64,
    },
    /// Timers are delivered, or stored again.
    Timers(TimersAdvance),
    /// Timers are recalled. They leave later, without a delivery.
    Recall(Vec<TimerPlace>),
    /// Popped messages become visible again.
    Revival(Revival),
}

impl fmt::Display for Advance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Advance::Level { queue_id, from, until } => {
                write!(f, "delayed messages {from} to {until} of queue {queue_id}")
            }
            Advance::Timers(advance) => write!(f, "{} timers", advance.left),
            Advance::Recall(timers) => write!(f, "{} recalled timers", timers.len()),
            Advance::Revival(revival) => {
                let messages: usize = revival.batches.iter().map(|one| one.distances.len()).sum();
                write!(f, "{messages} messages that nobody acknowledged")
            }
        }
    }
}
