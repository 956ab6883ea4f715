//! What an entry can ask of the state besides carrying messages.
//!
//! Invariant: a command holds everything its effect depends on. Nothing is looked up outside the
//! state when it is applied, so every member draws the same conclusion from the same bytes.

use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::topic::TopicConfig;

use super::audit::AuditRecord;
use super::done_inputs::MarkInputs;
use super::gateways::ChangeRows;
use super::kept_queues::{Carry, Expire};
use super::settings::SetSettings;
use super::storage::{MarkRestored, Tier};
use super::subscriptions::KeptSubscription;
use super::topic_rules::SetTopicRules;

/// All commands of one entry, with the time the leader gave it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CommandBatch {
    /// Applied in this order, before the entry's records.
    #[prost(message, repeated, tag = "1")]
    pub commands: Vec<Command>,
    /// Store timestamp of the entry in milliseconds; never goes backwards in the log.
    #[prost(int64, tag = "2")]
    pub store_timestamp_ms: i64,
}

/// One change of the state.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Command {
    /// Absent only when a newer version wrote a kind that this one does not know.
    #[prost(
        oneof = "Kind",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 24, 25, 30, 31, 32, 33, 40, 41, 50, 51, 60, 61, 62, 63, 64, 65, 70, 71, 72, 73, 80, 81, 90"
    )]
    pub kind: Option<Kind>,
}

/// The kinds of commands.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Kind {
    /// Creates the topic or replaces its settings.
    #[prost(message, tag = "1")]
    UpsertTopic(TopicSettings),
    /// Creates the topic unless it exists.
    #[prost(message, tag = "2")]
    CreateTopicIfAbsent(TopicSettings),
    /// Removes the topic, its queues and the offsets committed on it.
    #[prost(message, tag = "3")]
    DeleteTopic(DeleteTopic),
    /// Creates the group or replaces its settings.
    #[prost(message, tag = "4")]
    UpsertGroup(GroupSettings),
    /// Creates the group unless it exists.
    #[prost(message, tag = "5")]
    CreateGroupIfAbsent(GroupSettings),
    /// Removes the group.
    #[prost(message, tag = "6")]
    DeleteGroup(DeleteGroup),
    /// Moves consumers' progress.
    #[prost(message, tag = "7")]
    CommitOffsets(CommitOffsets),
    /// Gives up everything below a position.
    #[prost(message, tag = "8")]
    Retain(Retain),
    /// Gives a client the locks of queues that nobody else has.
    #[prost(message, tag = "10")]
    LockQueues(LockQueues),
    /// Takes a client's locks.
    #[prost(message, tag = "11")]
    ReleaseLocks(ReleaseLocks),
    /// Sets consumers' progress, which stays until the group pulls from there. Also a former [`Kind::BeginQueue`].
    #[prost(message, tag = "12")]
    ResetOffsets(CommitOffsets),
    /// The group pulls from where these resets put it.
    #[prost(message, tag = "13")]
    ResetsTaken(CommitOffsets),
    /// Moves a delay level on, behind the messages of it that this entry delivers.
    #[prost(message, tag = "9")]
    AdvanceSchedule(AdvanceSchedule),
    /// All members know this feature level.
    #[prost(message, tag = "14")]
    RaiseLevel(RaiseLevel),
    /// Forgets where the queues of deleted topics ended.
    #[prost(message, tag = "15")]
    ForgetTopics(ForgetTopics),
    /// Opens a transaction, whose half message this entry holds.
    #[prost(message, tag = "16")]
    OpenTransaction(OpenTransaction),
    /// Counts that producers are asked what became of transactions.
    #[prost(message, tag = "17")]
    CheckTransactions(CheckTransactions),
    /// Ends a transaction. If it was committed, this entry holds its message.
    #[prost(message, tag = "18")]
    EndTransaction(EndTransaction),
    /// Keeps a transaction open whose half message is to be given up: this entry holds a copy.
    #[prost(message, tag = "19")]
    KeepTransaction(KeepTransaction),
    /// Moves the progress of timers on, behind those that this entry delivers or stores again.
    #[prost(message, tag = "24")]
    AdvanceTimers(AdvanceTimers),
    /// Timers that are not to be delivered.
    #[prost(message, tag = "25")]
    RecallTimers(RecallTimers),
    /// Hands messages of a queue out to a consumer group, and moves its offset on behind them.
    #[prost(message, tag = "30")]
    PopMessages(PopMessages),
    /// Ends the flight of messages that were handed out. If a consumer did not ask for this, the entry holds copies.
    #[prost(message, tag = "31")]
    AckMessages(AckMessages),
    /// Makes a message in flight visible at another time.
    #[prost(message, tag = "32")]
    ChangeInvisibleTime(ChangeInvisibleTime),
    /// Says whether a group pulls or pops the messages of a topic.
    #[prost(message, tag = "33")]
    SetRequestMode(SetRequestMode),
    /// Names the records of this entry that enter light queues.
    #[prost(message, tag = "40")]
    EnterLightQueues(EnterLightQueues),
    /// Forgets light queues whose messages are all given up.
    #[prost(message, tag = "41")]
    ForgetLightQueues(ForgetLightQueues),
    /// Creates, replaces or removes a user with its rights.
    #[prost(message, tag = "50")]
    SetAccount(SetAccount),
    /// Records what an operator changes with this entry.
    #[prost(message, tag = "51")]
    NoteChange(AuditRecord),
    /// Lets a queue without messages begin at a higher offset.
    #[prost(message, tag = "60")]
    BeginQueue(BeginQueue),
    /// Moves a mirror's progress on, behind the copies that this entry holds.
    #[prost(message, tag = "61")]
    AdvanceMirror(AdvanceMirror),
    /// Says what a consumer group subscribes to in a topic.
    #[prost(message, tag = "62")]
    SetSubscription(SetSubscription),
    /// Retires this broker group, or takes that back.
    #[prost(message, tag = "63")]
    SetRetired(SetRetired),
    /// Lets members remove a part of the log from their disks. Its messages are kept in the archive.
    #[prost(message, tag = "64")]
    Offload(Tier),
    /// The log before this entry was restored from a backup, and its continuation of that time is given up.
    #[prost(message, tag = "65")]
    MarkRestored(MarkRestored),
    /// Notes the inputs whose outputs this entry holds.
    #[prost(message, tag = "70")]
    MarkInputs(MarkInputs),
    /// Creates the topic or replaces its settings, and gives it rules of its own.
    #[prost(message, tag = "71")]
    SetTopicRules(SetTopicRules),
    /// Gives up the oldest messages of a topic's queues.
    #[prost(message, tag = "72")]
    Expire(Expire),
    /// The records of this entry replace a part of their queue. They keep their offsets.
    #[prost(message, tag = "73")]
    Carry(Carry),
    /// Sets and removes rows of the gateway for MQTT or AMQP.
    #[prost(message, tag = "80")]
    ChangeRows(ChangeRows),
    /// As [`Kind::Carry`], for a gateway's queue. The records stay out of their topics.
    #[prost(message, tag = "81")]
    CarryQueued(Carry),
    /// Changes settings of the group.
    #[prost(message, tag = "90")]
    SetSettings(SetSettings),
}

/// A topic's settings in the JSON that the admin protocol uses: one codec wherever they are kept.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TopicSettings {
    /// Name of the topic.
    #[prost(string, tag = "1")]
    pub topic: String,
    /// The `TopicConfig` as JSON.
    #[prost(bytes = "vec", tag = "2")]
    pub config_json: Vec<u8>,
}

/// See [`Kind::DeleteTopic`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct DeleteTopic {
    /// Name of the topic.
    #[prost(string, tag = "1")]
    pub topic: String,
}

/// A consumer group's settings in the JSON that the admin protocol uses.
#[derive(Clone, PartialEq, prost::Message)]
pub struct GroupSettings {
    /// Name of the group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The `SubscriptionGroupConfig` as JSON.
    #[prost(bytes = "vec", tag = "2")]
    pub config_json: Vec<u8>,
}

/// See [`Kind::DeleteGroup`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct DeleteGroup {
    /// Name of the group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// Whether its committed offsets go too.
    #[prost(bool, tag = "2")]
    pub clean_offset: bool,
}

/// See [`Kind::CommitOffsets`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct CommitOffsets {
    /// Applied in order: the last one for a queue wins, a lower value included.
    #[prost(message, repeated, tag = "1")]
    pub offsets: Vec<CommittedOffset>,
}

/// Progress of one group in one queue.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CommittedOffset {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The topic.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// The queue.
    #[prost(int32, tag = "3")]
    pub queue_id: i32,
    /// Offset of the next message to consume.
    #[prost(int64, tag = "4")]
    pub offset: i64,
}

/// See [`Kind::BeginQueue`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct BeginQueue {
    /// The topic.
    #[prost(string, tag = "1")]
    pub topic: String,
    /// The queue.
    #[prost(int32, tag = "2")]
    pub queue_id: i32,
    /// Offset of its first message.
    #[prost(int64, tag = "3")]
    pub offset: i64,
}

/// See [`Kind::AdvanceMirror`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct AdvanceMirror {
    /// The name that the mirror gives to the cluster from which it copies.
    #[prost(string, tag = "1")]
    pub origin: String,
    /// The topic.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// The queue.
    #[prost(int32, tag = "3")]
    pub queue_id: i32,
    /// Offset at the origin of the next message to copy.
    #[prost(int64, tag = "4")]
    pub offset: i64,
}

/// See [`Kind::Retain`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Retain {
    /// First position that stays.
    #[prost(uint64, tag = "1")]
    pub position: u64,
}

/// See [`Kind::LockQueues`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct LockQueues {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// Who asks.
    #[prost(string, tag = "2")]
    pub client_id: String,
    /// For what.
    #[prost(message, repeated, tag = "3")]
    pub queues: Vec<QueueName>,
    /// When, in lease time: the leader says it where it writes the entry.
    #[prost(int64, tag = "4")]
    pub lease_time_ms: i64,
}

/// See [`Kind::ReleaseLocks`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ReleaseLocks {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// Whose locks.
    #[prost(string, tag = "2")]
    pub client_id: String,
    /// Which; all when there are none.
    #[prost(message, repeated, tag = "3")]
    pub queues: Vec<QueueName>,
    /// A lock that was granted or renewed after this, in lease time, stays.
    #[prost(int64, tag = "4")]
    pub granted_until_ms: i64,
}

/// A queue of this broker group.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct QueueName {
    /// Its topic.
    #[prost(string, tag = "1")]
    pub topic: String,
    /// Its number.
    #[prost(int32, tag = "2")]
    pub queue_id: i32,
}

/// See [`Kind::AdvanceSchedule`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct AdvanceSchedule {
    /// The level's queue in the schedule topic.
    #[prost(int32, tag = "1")]
    pub queue_id: i32,
    /// Offset in it at which the level stands.
    #[prost(int64, tag = "2")]
    pub from: i64,
    /// Offset at which it stands from now on.
    #[prost(int64, tag = "3")]
    pub until: i64,
}

/// See [`Kind::RaiseLevel`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct RaiseLevel {
    /// The group's level from now on.
    #[prost(uint32, tag = "1")]
    pub level: u32,
}

/// See [`Kind::ForgetTopics`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ForgetTopics {
    /// Their names; one that exists again is left alone.
    #[prost(string, repeated, tag = "1")]
    pub topics: Vec<String>,
}

/// See [`Kind::OpenTransaction`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct OpenTransaction {
    /// Offset of its half message, which names it.
    #[prost(int64, tag = "1")]
    pub transaction: i64,
    /// Whose members may end it, and are asked for its outcome.
    #[prost(string, tag = "2")]
    pub producer_group: String,
    /// When they are asked first.
    #[prost(int64, tag = "3")]
    pub check_at_ms: i64,
    /// The transaction was given up and left its message at this offset of its topic; it is resumed.
    #[prost(int64, optional, tag = "4")]
    pub resumes: Option<i64>,
}

/// See [`Kind::CheckTransactions`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct CheckTransactions {
    /// Which.
    #[prost(int64, repeated, tag = "1")]
    pub transactions: Vec<i64>,
    /// When they are due again.
    #[prost(int64, tag = "2")]
    pub check_at_ms: i64,
}

/// See [`Kind::EndTransaction`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct EndTransaction {
    /// Which.
    #[prost(int64, tag = "1")]
    pub transaction: i64,
}

/// See [`Kind::KeepTransaction`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct KeepTransaction {
    /// Which.
    #[prost(int64, tag = "1")]
    pub transaction: i64,
    /// Offset of the copy.
    #[prost(int64, tag = "2")]
    pub half_offset: i64,
}

/// See [`Kind::AdvanceTimers`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct AdvanceTimers {
    /// Where the progress stands.
    #[prost(message, optional, tag = "1")]
    pub from: Option<TimerMark>,
    /// Where it stands from now on.
    #[prost(message, optional, tag = "2")]
    pub until: Option<TimerMark>,
    /// How many timers leave.
    #[prost(uint64, tag = "3")]
    pub left: u64,
}

/// The progress of timers.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TimerMark {
    /// When the last one that was delivered was due.
    #[prost(int64, tag = "1")]
    pub due_ms: i64,
    /// Position at which it waited.
    #[prost(uint64, tag = "2")]
    pub position: u64,
    /// Those below this position were stored again.
    #[prost(uint64, tag = "3")]
    pub rolled_to: u64,
}

/// See [`Kind::RecallTimers`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct RecallTimers {
    /// When each is due.
    #[prost(int64, repeated, tag = "1")]
    pub due_ms: Vec<i64>,
    /// Position at which each waits.
    #[prost(uint64, repeated, tag = "2")]
    pub positions: Vec<u64>,
}

/// See [`Kind::EnterLightQueues`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct EnterLightQueues {
    /// Their numbers in the entry, from zero on. Their properties name the queues and offsets.
    #[prost(uint32, repeated, tag = "1")]
    pub records: Vec<u32>,
}

/// See [`Kind::ForgetLightQueues`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ForgetLightQueues {
    /// Their names.
    #[prost(string, repeated, tag = "1")]
    pub queues: Vec<String>,
}

/// See [`Kind::PopMessages`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct PopMessages {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The topic.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// The queue.
    #[prost(int32, tag = "3")]
    pub queue_id: i32,
    /// The group's committed offset, if it has one.
    #[prost(int64, optional, tag = "4")]
    pub from: Option<i64>,
    /// Its offset from now on.
    #[prost(int64, tag = "5")]
    pub until: i64,
    /// When the messages are handed out.
    #[prost(int64, tag = "6")]
    pub pop_time_ms: i64,
    /// How long they are invisible.
    #[prost(int64, tag = "7")]
    pub invisible_ms: i64,
    /// Offset of the first of them.
    #[prost(int64, tag = "8")]
    pub start_offset: i64,
    /// The distance of each from the first, in ascending order. Messages that a filter left out are not among them.
    #[prost(uint32, repeated, tag = "9")]
    pub distances: Vec<u32>,
    /// Set for a pop in order: the same for each repetition of one pop, or empty.
    #[prost(string, optional, tag = "10")]
    pub attempt_id: Option<String>,
}

/// See [`Kind::AckMessages`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct AckMessages {
    /// The messages, by batch.
    #[prost(message, repeated, tag = "1")]
    pub batches: Vec<AckedBatch>,
}

/// Messages that one pop handed out from one queue, or some of them.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AckedBatch {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The topic.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// The queue.
    #[prost(int32, tag = "3")]
    pub queue_id: i32,
    /// When they were handed out.
    #[prost(int64, tag = "4")]
    pub pop_time_ms: i64,
    /// Offset of the first message of the pop.
    #[prost(int64, tag = "5")]
    pub start_offset: i64,
    /// The distance of each message from the first.
    #[prost(uint32, repeated, tag = "6")]
    pub distances: Vec<u32>,
}

/// See [`Kind::ChangeInvisibleTime`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ChangeInvisibleTime {
    /// The message, alone in its batch.
    #[prost(message, optional, tag = "1")]
    pub message: Option<AckedBatch>,
    /// Its pop time from now on.
    #[prost(int64, tag = "2")]
    pub pop_time_ms: i64,
    /// How long it is invisible from then on.
    #[prost(int64, tag = "3")]
    pub invisible_ms: i64,
}

/// See [`Kind::SetRequestMode`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetRequestMode {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The topic.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// Set if the group pops: with how many other consumers one shares its queues.
    #[prost(int32, optional, tag = "3")]
    pub pops_sharing: Option<i32>,
}

/// See [`Kind::SetSubscription`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetSubscription {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The topic.
    #[prost(string, tag = "2")]
    pub topic: String,
    /// It replaces the group's subscription to the topic.
    #[prost(message, required, tag = "3")]
    pub subscription: KeptSubscription,
}

/// See [`Kind::SetRetired`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetRetired {
    /// Whether the group is retired from now on.
    #[prost(bool, tag = "1")]
    pub is_retired: bool,
}

/// See [`Kind::SetAccount`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetAccount {
    /// How many changes of accounts came before. If there were others, this one has no effect.
    #[prost(uint64, tag = "1")]
    pub changes: u64,
    /// The user's name.
    #[prost(string, tag = "2")]
    pub user: String,
    /// The account as JSON; none to remove it.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub account_json: Option<Vec<u8>>,
}

pub(crate) fn topic_settings(config: &TopicConfig) -> TopicSettings {
    TopicSettings { topic: config.topic_name.clone(), config_json: to_json(config) }
}

pub(crate) fn group_settings(config: &SubscriptionGroupConfig) -> GroupSettings {
    GroupSettings { group: config.group_name.clone(), config_json: to_json(config) }
}

/// The JSON under which a config is kept.
pub(super) fn to_json<T: serde::Serialize>(config: &T) -> Vec<u8> {
    serde_json::to_vec(config).expect("configs have text keys only, which always encode")
}

impl From<Kind> for Command {
    fn from(kind: Kind) -> Command {
        Command { kind: Some(kind) }
    }
}
