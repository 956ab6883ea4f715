//! Proposals that store messages again after they waited or were mirrored, and their outcomes.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use raftmq_protocol::timer;
use raftmq_protocol::topic::TopicConfig;
use raftmq_replication::machine::{Refusal, Urgency};
use smallvec::SmallVec;

use super::messages::{MessagesProposal, NewMessage};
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

/// Called with the outcome of a delivery; must not block.
pub type DeliveryReply = Box<dyn FnOnce(DeliveryOutcome) + Send>;

/// Messages of one delay level, or timers, that are due.
pub struct DeliveryProposal {
    /// The progress that the messages make.
    pub advance: Advance,
    /// The time at which the last of the messages is due.
    pub due_ms: i64,
    /// The messages.
    pub messages: Vec<DueMessages>,
    /// Called with the outcome.
    pub reply: DeliveryReply,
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

/// The due messages for one queue of one topic, in the order in which they waited.
pub struct DueMessages {
    /// The topic to which they were sent.
    pub topic: Arc<str>,
    /// The queue of that topic.
    pub queue_id: i32,
    /// The messages, at least one.
    pub messages: SmallVec<[NewMessage; 1]>,
}

/// The outcome of a delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// Committed, and visible to consumers.
    Delivered {
        /// Number of messages that were dropped because their topic was deleted while they waited.
        discarded: usize,
    },
    /// The progress stands elsewhere by now, the messages are not due yet, or a topic of theirs is being created again.
    /// Nothing was written.
    Void,
    /// The delivery was refused.
    Refused(Refusal),
}

impl DeliveryProposal {
    pub(crate) fn weight(&self) -> usize {
        self.messages.iter().flat_map(|due| &due.messages).map(NewMessage::weight).sum()
    }

    pub(crate) fn urgency(&self) -> Urgency {
        match &self.advance {
            // Retention waits for this.
            Advance::Timers(advance) if advance.rolls() => Urgency::MakesRoom,
            Advance::Recall(_) => Urgency::Small,
            Advance::Timers(_) | Advance::Level { .. } | Advance::Revival(_) => Urgency::Ordinary,
        }
    }
}

impl From<DueMessages> for MessagesProposal {
    fn from(due: DueMessages) -> MessagesProposal {
        let DueMessages { topic, queue_id, mut messages } = due;
        messages.iter_mut().for_each(NewMessage::forget_wait);
        // The producers were answered when the messages began to wait.
        MessagesProposal {
            topic,
            create_topics: Vec::new(),
            messages,
            queue_id,
            reply: Box::new(drop),
        }
    }
}

/// Copies for one queue.
pub struct Copies {
    /// The name that the mirror gives to the cluster from which it copies.
    pub origin: Arc<str>,
    /// The offsets at the origin that are done with these copies.
    pub span: Range<i64>,
    /// The queue and the copies; none if the span has nothing to copy.
    pub due: DueMessages,
    /// Called with the outcome.
    pub reply: DeliveryReply,
}
