//! The progress updates that accompany delivering delayed messages and timers, or requeuing popped messages.

use std::fmt;
use std::sync::Arc;

use raftmq_protocol::timer;
use raftmq_protocol::topic::TopicConfig;

use crate::state::{AckedBatch, Command, TimerPlace, TimerProgress};
use crate::store::extent::Unit;

/// The applied timer state at the time the leader read the pending timers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TimersRead {
    /// The timer delivery cursor.
    pub progress: TimerProgress,
    /// Number of messages that were ever stored in the timer topic.
    pub stored: u64,
    /// Store timestamp of the last entry.
    pub store_timestamp_ms: i64,
}

/// Advances the timer cursor from the value that was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimersAdvance {
    /// The timer state on which this advance is based.
    pub read: TimersRead,
    /// The new cursor.
    pub until: TimerProgress,
    /// Number of timers that the cursor passes.
    pub left: u64,
    /// Number of passed timers that were recalled and are therefore skipped.
    pub recalled: usize,
}

impl TimersRead {
    /// Computes a timer's sort key in delivery order from its queue id and index entry.
    pub(crate) fn place(&self, queue_id: i32, unit: Unit) -> TimerPlace {
        let due_ms = timer::due_ms(queue_id, unit.tag_hash, self.store_timestamp_ms);
        TimerPlace { due_ms, position: unit.position }
    }
}

impl TimersAdvance {
    /// Returns whether this advance rewrites timers so that they survive retention.
    pub(crate) fn rolls(&self) -> bool {
        self.until.rolled_to != self.read.progress.rolled_to
    }

    pub(crate) fn command(&self) -> Command {
        Command::advance_timers(self.read.progress, self.until, self.left)
    }
}

/// Popped messages whose visibility timeout has expired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revival {
    pub batches: Vec<AckedBatch>,
    /// Topics that the same entry creates if they do not exist.
    pub create_topics: Vec<Arc<TopicConfig>>,
}

/// A progress update for delayed messages, timers or unacked messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advance {
    /// Advances a delay level.
    Level {
        /// The level's queue in the schedule topic.
        queue_id: i32,
        /// The delay level's expected current offset.
        from: i64,
        /// The offset after the last delivered message.
        until: i64,
    },
    /// Delivers or rewrites timers.
    Timers(TimersAdvance),
    /// Recalls (cancels) timers. The cursor later passes them without delivery.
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
