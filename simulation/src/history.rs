//! The history of client operations and their results.
//!
//! A send has one of three outcomes. Stored: its location is known (for a delayed message, the location where it
//! waits). Failed: it is definitely not stored. Unknown: it may be stored once, several times or not at all. Each
//! message carries its number in its body.
//!
//! Invariant: the history holds only what a client can know. Times are those of the call and the return, in
//! virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use raftmq_client::ConsumeResult;

/// A queue of the topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Queue {
    /// The number of the broker group.
    pub group: usize,
    /// The queue id in that group.
    pub id: i32,
}

impl fmt::Display for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.group, self.id)
    }
}

/// The outcome of a send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Acknowledged.
    Stored {
        /// The queue.
        queue: Queue,
        /// The queue offset.
        offset: i64,
        /// The position in the group's log.
        position: i64,
        /// The number of attempts. Only the last attempt's response is known.
        attempts: u32,
    },
    /// Acknowledged, and delayed until it is due.
    Waits {
        /// The broker group.
        group: usize,
        /// The position in the group's log.
        position: i64,
    },
    /// Refused before the client sent anything.
    Failed,
    /// No response, or a response that leaves the outcome indeterminate.
    Unknown,
}

/// The send of one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Send {
    /// The message's number, unique in the run.
    pub message: u64,
    /// The time of the call.
    pub called: Duration,
    /// The time at which the call returned.
    pub returned: Duration,
    /// The outcome.
    pub outcome: Outcome,
}

impl Send {
    /// The group that acknowledged the message, and its position in that group's log.
    pub fn acknowledged(&self) -> Option<(usize, i64)> {
        match self.outcome {
            Outcome::Stored { queue, position, .. } => Some((queue.group, position)),
            Outcome::Waits { group, position } => Some((group, position)),
            Outcome::Failed | Outcome::Unknown => None,
        }
    }
}

/// A message handed to a listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    /// The message's number.
    pub message: u64,
    /// The queue.
    pub queue: Queue,
    /// The queue offset.
    pub offset: i64,
    /// The position in the log, as the broker reported it.
    pub position: i64,
}

/// How often listeners returned each consume result for one record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConsumeCounts {
    /// The message was consumed.
    pub consumed: u32,
    /// The listener requested redelivery.
    pub later: u32,
    /// The listener gave up on the message, without redelivery.
    pub given_up: u32,
}

#[derive(Default)]
struct Inner {
    /// Indexed by message number. `None` while the send is in flight.
    sends: Vec<Option<Send>>,
    deliveries: Vec<Delivery>,
    /// The numbers of the delivered messages.
    delivered: BTreeSet<u64>,
    /// The numbers of messages that were acknowledged and not delivered yet.
    owed: BTreeSet<u64>,
    /// Consume results, by broker group and log position.
    answers: BTreeMap<(usize, i64), ConsumeCounts>,
    /// Whether listeners return success for every message.
    is_calm: bool,
    /// Acknowledged messages, by group.
    acknowledged: Vec<u64>,
    last_acknowledged_call: Option<Duration>,
}

/// The history of one run; clones share it.
#[derive(Clone, Default)]
pub struct History {
    inner: Arc<Mutex<Inner>>,
}

impl History {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number for a new message.
    pub fn next_message(&self) -> u64 {
        let mut inner = self.inner();
        inner.sends.push(None);
        inner.sends.len() as u64 - 1
    }

    /// Records the outcome of a send.
    pub fn returned(&self, send: Send) {
        let mut inner = self.inner();
        if let Some((group, _)) = send.acknowledged() {
            let groups = inner.acknowledged.len().max(group + 1);
            inner.acknowledged.resize(groups, 0);
            inner.acknowledged[group] += 1;
            inner.last_acknowledged_call = inner.last_acknowledged_call.max(Some(send.called));
            if !inner.delivered.contains(&send.message) {
                inner.owed.insert(send.message);
            }
        }
        let at = send.message as usize;
        assert!(inner.sends[at].is_none(), "message {at} returned twice");
        inner.sends[at] = Some(send);
    }

    /// Records a delivery to a listener.
    pub fn delivered(&self, delivery: Delivery) {
        let mut inner = self.inner();
        inner.delivered.insert(delivery.message);
        inner.owed.remove(&delivery.message);
        inner.deliveries.push(delivery);
    }

    /// Records a listener's consume result for the record at a position of a group's log.
    pub fn answered(&self, group: usize, position: i64, answer: ConsumeResult) {
        let mut inner = self.inner();
        let answers = inner.answers.entry((group, position)).or_default();
        match answer {
            ConsumeResult::Success => answers.consumed += 1,
            ConsumeResult::Later | ConsumeResult::LaterAtLevel(_) => answers.later += 1,
            ConsumeResult::GiveUp => answers.given_up += 1,
        }
    }

    /// Returns the listeners' consume results for each record.
    pub fn answers(&self) -> BTreeMap<(usize, i64), ConsumeCounts> {
        self.inner().answers.clone()
    }

    /// Makes listeners return success for every message from now on.
    pub fn calm_down(&self) {
        self.inner().is_calm = true;
    }

    /// Returns whether listeners return success for every message.
    pub fn is_calm(&self) -> bool {
        self.inner().is_calm
    }

    /// The number of acknowledged messages.
    pub fn acknowledged(&self) -> u64 {
        self.inner().acknowledged.iter().sum()
    }

    /// The number of messages that a group acknowledged.
    pub fn acknowledged_by(&self, group: usize) -> u64 {
        self.inner().acknowledged.get(group).copied().unwrap_or(0)
    }

    /// Returns the latest start time of any acknowledged send.
    pub fn last_acknowledged_call(&self) -> Option<Duration> {
        self.inner().last_acknowledged_call
    }

    /// The number of deliveries.
    pub fn delivery_count(&self) -> usize {
        self.inner().deliveries.len()
    }

    /// All sends, ordered by message number. Those in flight count as unknown.
    pub fn sends(&self, now: Duration) -> Vec<Send> {
        let inner = self.inner();
        let under_way = |message| Send {
            message,
            called: Duration::ZERO,
            returned: now,
            outcome: Outcome::Unknown,
        };
        let numbered = (0..).zip(&inner.sends);
        numbered.map(|(number, send)| send.clone().unwrap_or_else(|| under_way(number))).collect()
    }

    /// The acknowledged sends whose message was not delivered yet.
    pub fn owed(&self) -> Vec<Send> {
        let inner = self.inner();
        let sends = inner.owed.iter().map(|message| inner.sends[*message as usize].clone());
        sends.flatten().collect()
    }

    /// All deliveries in their order.
    pub fn deliveries(&self) -> Vec<Delivery> {
        self.inner().deliveries.clone()
    }
}
