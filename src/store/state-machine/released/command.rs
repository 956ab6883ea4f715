//! Command types frozen for compatibility with the released API, and the functions that use them.

use bytes::{Bytes, BytesMut};
use raft_log::Position;
use raftmq_access::Account;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::topic::TopicConfig;

use crate::state::audit::AuditRecord;
use crate::state::command::{
    AckMessages, AdvanceSchedule, AdvanceTimers, ChangeInvisibleTime, CheckTransactions,
    CommitOffsets, DeleteGroup, DeleteTopic, EndTransaction, EnterLightQueues, ForgetLightQueues,
    ForgetTopics, GroupSettings, KeepTransaction, LockQueues, OpenTransaction, PopMessages,
    RaiseLevel, RecallTimers, ReleaseLocks, Retain, SetAccount, SetRequestMode, TopicSettings,
};
use crate::state::payload::{self, PayloadError};
use crate::state::{
    self, AckedBatch, CommittedOffset, Effects, Misfit, QueueName, QueueRun, State, TimerPlace,
    TimerProgress, Timers,
};

/// The highest feature level that the released API supports.
const RELEASED_LEVEL: u32 = 6;

/// The frozen public API version of [`state::CommandBatch`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct CommandBatch {
    /// Applied in this order, before the entry's records.
    #[prost(message, repeated, tag = "1")]
    pub commands: Vec<Command>,
    /// Store timestamp of the entry in milliseconds.
    #[prost(int64, tag = "2")]
    pub store_timestamp_ms: i64,
}

/// The frozen public API version of [`state::Command`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Command {
    /// `None` for a command that the released API cannot represent.
    #[prost(
        oneof = "Kind",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 24, 25, 30, 31, 32, 33, 40, 41, 50, 51"
    )]
    pub kind: Option<Kind>,
}

/// The frozen public API version of [`payload::Payload`].
#[derive(Debug, Clone)]
pub struct Payload {
    /// Its commands.
    pub batch: CommandBatch,
    /// How many records follow.
    pub record_count: u32,
    /// Distance of the first record from the payload's start.
    pub records_start: usize,
    pub records: Bytes,
}

macro_rules! kinds {
    ($($tag:tt $kind:ident($content:ident),)*) => {
        /// The frozen public API version of [`state::Kind`].
        #[derive(Clone, PartialEq, prost::Oneof)]
        pub enum Kind {
            $(#[prost(message, tag = $tag)] $kind($content),)*
        }

        impl From<Command> for state::Command {
            fn from(command: Command) -> state::Command {
                let kind = command.kind.map(|kind| match kind {
                    $(Kind::$kind(content) => state::Kind::$kind(content),)*
                });
                state::Command { kind }
            }
        }

        impl Command {
            pub(super) fn of(command: state::Command) -> Command {
                let kind = match command.for_level(RELEASED_LEVEL).kind {
                    $(Some(state::Kind::$kind(content)) => Some(Kind::$kind(content)),)*
                    _ => None,
                };
                Command { kind }
            }
        }
    };
}

kinds! {
    "1" UpsertTopic(TopicSettings),
    "2" CreateTopicIfAbsent(TopicSettings),
    "3" DeleteTopic(DeleteTopic),
    "4" UpsertGroup(GroupSettings),
    "5" CreateGroupIfAbsent(GroupSettings),
    "6" DeleteGroup(DeleteGroup),
    "7" CommitOffsets(CommitOffsets),
    "8" Retain(Retain),
    "10" LockQueues(LockQueues),
    "11" ReleaseLocks(ReleaseLocks),
    "12" ResetOffsets(CommitOffsets),
    "13" ResetsTaken(CommitOffsets),
    "9" AdvanceSchedule(AdvanceSchedule),
    "14" RaiseLevel(RaiseLevel),
    "15" ForgetTopics(ForgetTopics),
    "16" OpenTransaction(OpenTransaction),
    "17" CheckTransactions(CheckTransactions),
    "18" EndTransaction(EndTransaction),
    "19" KeepTransaction(KeepTransaction),
    "24" AdvanceTimers(AdvanceTimers),
    "25" RecallTimers(RecallTimers),
    "30" PopMessages(PopMessages),
    "31" AckMessages(AckMessages),
    "32" ChangeInvisibleTime(ChangeInvisibleTime),
    "33" SetRequestMode(SetRequestMode),
    "40" EnterLightQueues(EnterLightQueues),
    "41" ForgetLightQueues(ForgetLightQueues),
    "50" SetAccount(SetAccount),
    "51" NoteChange(AuditRecord),
}

macro_rules! constructors {
    ($($name:ident($($argument:ident: $of:ty),*);)*) => {
        impl Command {
            $(pub fn $name($($argument: $of),*) -> Command {
                Command::of(state::Command::$name($($argument),*))
            })*
        }
    };
}

constructors! {
    upsert_topic(config: &TopicConfig);
    create_topic_if_absent(config: &TopicConfig);
    delete_topic(topic: &str);
    upsert_group(config: &SubscriptionGroupConfig);
    create_group_if_absent(config: &SubscriptionGroupConfig);
    delete_group(group: &str, clean_offset: bool);
    commit_offsets(offsets: Vec<CommittedOffset>);
    reset_offsets(offsets: Vec<CommittedOffset>);
    reset_taken(offset: CommittedOffset);
    retain(position: Position);
    lock_queues(group: &str, client_id: &str, queues: Vec<QueueName>);
    release_locks(group: &str, client_id: &str, queues: Vec<QueueName>, granted_until_ms: i64);
    raise_level(level: u32);
    forget_topics(topics: Vec<String>);
    enter_light_queues(records: Vec<u32>);
    forget_light_queues(queues: Vec<String>);
    set_account(changes: u64, user: &str, account: Option<&Account>);
    open_transaction(transaction: i64, producer_group: &str, check_at_ms: i64, resumes: Option<i64>);
    check_transactions(transactions: Vec<i64>, check_at_ms: i64);
    end_transaction(transaction: i64);
    keep_transaction(transaction: i64, half_offset: i64);
    ack_messages(batches: Vec<AckedBatch>);
    advance_schedule(queue_id: i32, from: i64, until: i64);
    advance_timers(from: TimerProgress, until: TimerProgress, left: u64);
    recall_timers(timers: &[TimerPlace]);
    begin_queue(topic: &str, queue_id: i32, offset: i64);
}

impl Command {
    /// See [`state::Command::creates`].
    pub fn creates(&self, topic: &str) -> bool {
        state::Command::from(self.clone()).creates(topic)
    }

    /// See [`state::Command::level`].
    pub fn level(&self) -> u32 {
        state::Command::from(self.clone()).level()
    }
}

impl From<Kind> for Command {
    fn from(kind: Kind) -> Command {
        Command { kind: Some(kind) }
    }
}

impl CommandBatch {
    fn current(&self) -> state::CommandBatch {
        let commands = self.commands.iter().cloned().map(Into::into).collect();
        state::CommandBatch { commands, store_timestamp_ms: self.store_timestamp_ms }
    }
}

/// See [`payload::parse`].
pub fn parse(payload: &Bytes) -> Result<Payload, PayloadError> {
    let payload::Payload { batch, record_count, records_start, records } = payload::parse(payload)?;
    // Omit newer commands: nothing in the released API depends on them, and a command without a kind would void the
    // entry.
    let is_shown = |command: &state::Command| {
        command.level() < state::level::SUBSCRIPTIONS
            || matches!(command.kind, Some(state::Kind::RaiseLevel(_)))
    };
    let without_rules = |command: state::Command| match command.kind {
        Some(state::Kind::SetTopicRules(set)) => state::Kind::UpsertTopic(set.settings).into(),
        _ => command,
    };
    let commands = batch.commands.into_iter().map(without_rules).filter(is_shown);
    let commands = commands.map(Command::of).collect();
    let batch = CommandBatch { commands, store_timestamp_ms: batch.store_timestamp_ms };
    Ok(Payload { batch, record_count, records_start, records })
}

/// See [`payload::begin`].
pub fn begin(batch: &CommandBatch, record_count: usize, payload: &mut BytesMut) {
    payload::begin(&batch.current(), record_count, payload);
}

impl State {
    /// The frozen public API version of [`State::check_entry`].
    pub fn check(
        &self,
        at: Position,
        batch: &CommandBatch,
        runs: &[QueueRun],
    ) -> Result<(), Misfit> {
        self.check_entry(at, &batch.current(), runs)
    }

    /// The frozen public API version of [`State::apply_entry`].
    pub fn apply(&mut self, at: Position, batch: &CommandBatch, runs: &[QueueRun]) -> Effects {
        self.apply_entry(at, &batch.current(), runs)
    }
}

impl Timers {
    /// The frozen public API version of [`Timers::apply_command`].
    pub fn command(&mut self, command: &Command) {
        self.apply_command(&command.clone().into());
    }
}
