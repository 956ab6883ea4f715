//! Whether an entry fits the state.
//!
//! A leader whose own state was damaged may assign offsets that do not continue their queues. Such an entry is
//! committed like any other, and every member meets it, at each start again. It is void on all of them: nothing
//! of it is applied or visible, and its place is remembered, so that indexes that are made from the log leave
//! it out too.
//!
//! Invariant: the answer is a function of the state and the entry, so members that agreed before agree on it.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use raft_log::{LogIndex, Position};

use super::command::{Command, CommandBatch, Kind};
use super::{Effects, LIGHT_QUEUE_ID, QueueRun, State, TimerProgress, level};

/// So many runs are compared with each other sooner than looked up.
const FEW_RUNS: usize = 16;

/// Why an entry is void.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    /// Its messages do not continue their queue.
    #[error(
        "it assigns offset {first_offset} of queue {queue_id} of topic {topic}, but {next} is next"
    )]
    Queue {
        /// The topic.
        topic: Arc<str>,
        /// The queue.
        queue_id: i32,
        /// What the entry assigns.
        first_offset: i64,
        /// What comes next.
        next: i64,
    },
    /// Its messages belong to no topic.
    #[error("it holds messages of topic {topic}, which does not exist there")]
    Topic {
        /// The topic.
        topic: Arc<str>,
    },
    /// It delivers from where a delay level does not stand.
    #[error("it delivers {from}..{until} of delay queue {queue_id}, but {next} is next")]
    Schedule {
        /// The level's queue.
        queue_id: i32,
        /// Where the entry begins.
        from: i64,
        /// Where it ends.
        until: i64,
        /// Where the level stands.
        next: i64,
    },
    /// It opens a transaction that is open, or ends, checks or keeps one that is not.
    #[error("it takes transaction {transaction} for {expected}, which it is not")]
    Transaction {
        /// The transaction.
        transaction: i64,
        /// What it is not.
        expected: &'static str,
    },
    /// It resumes a transaction a second time.
    #[error(
        "it opens transaction {transaction} for one that was given up and has been resumed before"
    )]
    Resumed {
        /// What it opens.
        transaction: i64,
    },
    /// It delivers timers, or stores them again, from where their progress does not stand.
    #[error("it moves timers on from {from:?} to {until:?}, but they stand at {next:?}")]
    Timers {
        /// Where the entry begins.
        from: TimerProgress,
        /// Where it ends.
        until: TimerProgress,
        /// Where they stand.
        next: TimerProgress,
    },
    /// It holds something that no version writes.
    #[error("it holds a command of no known kind")]
    Unknown,
}

/// Places of void entries that the log still has.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VoidEntries(BTreeMap<LogIndex, Position>);

impl VoidEntries {
    /// Each of them, with where it begins.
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
    /// Whether an entry that begins at `at` can be applied here; it is void if not.
    ///
    /// # Errors
    /// What does not fit.
    pub fn check_entry(
        &self,
        at: Position,
        batch: &CommandBatch,
        runs: &[QueueRun],
    ) -> Result<(), Misfit> {
        self.transactions.check(&batch.commands)?;
        self.timers.check(&batch.commands)?;
        if batch.commands.iter().any(decides_fit) || names_a_queue_twice(runs) {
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

    /// As much of the state as such an entry can meet, to try it on.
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
            if decides_fit(command) {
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

/// Whether what fits behind a command depends on it.
fn decides_fit(command: &Command) -> bool {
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

/// The topic that a command creates, changes or deletes.
fn topic_of(command: &Command) -> Option<&str> {
    if let Some(settings) = command.topic_settings() {
        return Some(&settings.topic);
    }
    match &command.kind {
        Some(Kind::DeleteTopic(delete)) => Some(&delete.topic),
        _ => command.queue_begin().map(|begin| begin.topic),
    }
}

/// Leaders lay an entry's messages out queue by queue, so one that does not is worth a closer look.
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
