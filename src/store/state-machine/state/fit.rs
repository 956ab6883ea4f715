//! Validates an entry against the state before it is applied.
//!
//! A leader with a corrupt state may assign offsets that do not continue their queues. Such an entry commits like any
//! other, and every member encounters it, including on each replay. It is void on all members: none of it is applied or
//! visible, and its position is recorded so that rebuilt indexes skip it too.
//!
//! Invariant: validity is a function of the state and the entry, so members with equal states agree on it.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use raft_log::{LogIndex, Position};

use super::command::{Command, CommandBatch, Kind};
use super::{Effects, LIGHT_QUEUE_ID, QueueRun, State, TimerProgress, level};

/// Maximum number of runs compared pairwise, which for so few is faster than a hash set.
const FEW_RUNS: usize = 16;

/// Why an entry is void.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    /// The entry's messages do not start at their queue's next offset.
    #[error(
        "it assigns offset {first_offset} of queue {queue_id} of topic {topic}, but {next} is next"
    )]
    Queue {
        topic: Arc<str>,
        queue_id: i32,
        /// The first offset that the entry assigns.
        first_offset: i64,
        /// The queue's actual next offset.
        next: i64,
    },
    /// The entry holds messages of a topic that does not exist.
    #[error("it holds messages of topic {topic}, which does not exist there")]
    Topic { topic: Arc<str> },
    /// The entry's delivery does not start at the delay level's next offset.
    #[error("it delivers {from}..{until} of delay queue {queue_id}, but {next} is next")]
    Schedule {
        /// The delay level's queue.
        queue_id: i32,
        /// The first offset that the entry delivers.
        from: i64,
        /// The end of the delivered range, exclusive.
        until: i64,
        /// The delay level's actual next offset.
        next: i64,
    },
    /// The entry opens an already open transaction, or ends, checks or keeps one that is not open.
    #[error("it expects transaction {transaction} to be {expected}, but it is not")]
    Transaction {
        transaction: i64,
        /// The transaction status that the entry expected.
        expected: &'static str,
    },
    /// The entry resumes an abandoned transaction a second time.
    #[error(
        "it opens transaction {transaction} to resume an abandoned one that has been resumed before"
    )]
    Resumed {
        /// The transaction that the entry opens.
        transaction: i64,
    },
    /// The entry delivers or rewrites timers, but does not start at the current timer cursor.
    #[error("it advances the timer cursor from {from:?} to {until:?}, but it is at {next:?}")]
    Timers {
        /// The cursor that the entry expects.
        from: TimerProgress,
        /// The cursor that the entry would set.
        until: TimerProgress,
        /// The actual cursor.
        next: TimerProgress,
    },
    /// The entry holds a command of an unknown kind.
    #[error("it holds a command of no known kind")]
    Unknown,
}

/// The indexes and positions of the void entries still in the log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VoidEntries(BTreeMap<LogIndex, Position>);

impl VoidEntries {
    /// Iterates over the void entries' indexes and positions.
    pub fn iter(&self) -> impl Iterator<Item = (LogIndex, Position)> + '_ {
        self.0.iter().map(|(index, position)| (*index, *position))
    }

    pub(super) fn forget_below(&mut self, position: Position) {
        self.0.retain(|_, at| *at >= position);
    }
}

impl FromIterator<(LogIndex, Position)> for VoidEntries {
    fn from_iter<T: IntoIterator<Item = (LogIndex, Position)>>(entries: T) -> VoidEntries {
        VoidEntries(entries.into_iter().collect())
    }
}

impl State {
    /// Checks that the entry at position `at` can be applied to this state. Otherwise the entry is void.
    ///
    /// # Errors
    /// The inconsistency that makes the entry void.
    pub fn check_entry(
        &self,
        at: Position,
        batch: &CommandBatch,
        runs: &[QueueRun],
    ) -> Result<(), Misfit> {
        self.transactions.check(&batch.commands)?;
        self.timers.check(&batch.commands)?;
        if batch.commands.iter().any(affects_validity) || names_a_queue_twice(runs) {
            return self.part_of(batch, runs).try_apply(at, batch, runs);
        }
        for run in runs {
            self.check_run(run)?;
        }
        Ok(())
    }

    /// Remembers a void entry.
    pub fn leave_out(&mut self, index: LogIndex, at: Position) {
        self.voids.0.insert(index, at);
    }

    /// Entries that are void.
    pub fn void_entries(&self) -> &VoidEntries {
        &self.voids
    }

    /// Copies the part of the state that an entry can touch, for a dry run.
    fn part_of(&self, batch: &CommandBatch, runs: &[QueueRun]) -> State {
        let named =
            batch.commands.iter().filter_map(topic_of).chain(runs.iter().map(|r| &*r.topic));
        let forgotten = batch.commands.iter().filter_map(|command| match &command.kind {
            Some(Kind::ForgetLightQueues(forget)) => Some(&forget.queues),
            _ => None,
        });
        let deleted = batch.commands.iter().filter_map(|command| match &command.kind {
            Some(Kind::DeleteTopic(delete)) => Some(self.light_queues.below(&delete.topic)),
            _ => None,
        });
        let lite_topics: Vec<String> = deleted.flatten().collect();
        let light = forgotten.flatten().chain(&lite_topics).map(String::as_str);
        let light = light.chain(runs.iter().map(|run| &*run.topic));
        let mut part = State {
            level: self.level,
            schedule: self.schedule.clone(),
            light_queues: self.light_queues.part(light),
            ..State::default()
        };
        for name in named {
            self.topics.copy(name, &mut part.topics);
        }
        part
    }

    fn try_apply(
        mut self,
        at: Position,
        batch: &CommandBatch,
        runs: &[QueueRun],
    ) -> Result<(), Misfit> {
        for command in &batch.commands {
            match &command.kind {
                None => return Err(Misfit::Unknown),
                Some(Kind::AdvanceSchedule(advance)) => {
                    let (queue_id, from, until) = (advance.queue_id, advance.from, advance.until);
                    let next = self.schedule.next(queue_id);
                    if next != from || from >= until || queue_id < 0 {
                        return Err(Misfit::Schedule { queue_id, from, until, next });
                    }
                }
                Some(_) => {}
            }
            if affects_validity(command) {
                self.command(at, command, &mut Effects::default());
            }
        }
        for run in runs {
            self.check_run(run)?;
            self.advance(at, run);
        }
        Ok(())
    }

    fn check_run(&self, run: &QueueRun) -> Result<(), Misfit> {
        let QueueRun { topic, queue_id, first_offset, .. } = run;
        let (queue_id, first_offset) = (*queue_id, *first_offset);
        if queue_id == LIGHT_QUEUE_ID {
            let next = self.light_queues.next_offset(topic);
            if next == first_offset && self.level >= level::LIGHT_QUEUES {
                return Ok(());
            }
            return Err(Misfit::Queue { topic: Arc::clone(topic), queue_id, first_offset, next });
        }
        let Some(known) = self.topics.get(topic) else {
            return Err(Misfit::Topic { topic: Arc::clone(topic) });
        };
        let next = known.queues.next(queue_id);
        if next == first_offset && queue_id >= 0 {
            return Ok(());
        }
        Err(Misfit::Queue { topic: Arc::clone(topic), queue_id, first_offset, next })
    }
}

/// Returns whether a command affects the validity of the rest of its entry.
fn affects_validity(command: &Command) -> bool {
    match &command.kind {
        None
        | Some(
            Kind::AdvanceSchedule(_)
            | Kind::RaiseLevel(_)
            | Kind::ForgetTopics(_)
            | Kind::ForgetLightQueues(_),
        ) => true,
        _ => topic_of(command).is_some(),
    }
}

/// Returns the topic that a command creates, changes or deletes.
fn topic_of(command: &Command) -> Option<&str> {
    if let Some(settings) = command.topic_settings() {
        return Some(&settings.topic);
    }
    match &command.kind {
        Some(Kind::DeleteTopic(delete)) => Some(&delete.topic),
        _ => command.queue_begin().map(|begin| begin.topic),
    }
}

/// Returns whether a queue has several runs. Leaders group an entry's messages by queue, so such an entry needs a dry
/// run.
fn names_a_queue_twice(runs: &[QueueRun]) -> bool {
    if runs.len() <= FEW_RUNS {
        let same = |one: &QueueRun, other: &QueueRun| {
            one.queue_id == other.queue_id && *one.topic == *other.topic
        };
        return (1..runs.len()).any(|i| runs[..i].iter().any(|earlier| same(earlier, &runs[i])));
    }
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let mut seen = HashSet::with_capacity_and_hasher(runs.len(), hasher);
    !runs.iter().all(|run| seen.insert((&*run.topic, run.queue_id)))
}
