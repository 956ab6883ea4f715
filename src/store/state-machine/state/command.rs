//! The state machine commands that an entry can contain besides messages.
//!
//! Invariant: a command holds everything its effect depends on. Applying it reads nothing outside the state, so the
//! result is the same on every member.

use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::topic::TopicConfig;

use super::audit::AuditRecord;
use super::done_inputs::MarkInputs;
use super::gateways::ChangeRows;
use super::kept_queues::{Carry, Expire};
use super::settings::SetSettings;
use super::storage::{MarkRestored, Tier};
use super::subscriptions::StoredSubscription;
use super::time_rewinds::RewindTime;
use super::topic_rules::SetTopicRules;

/// All commands of one entry, with the time the leader gave it. The tags 3 and 15 are taken: see [`super::payload`].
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
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 24, 25, 30, 31, 32, 33, 40, 41, 50, 51, 60, 61, 62, 63, 64, 65, 70, 71, 72, 73, 80, 81, 90, 91, 92"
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
    /// Commits consumer offsets.
    #[prost(message, tag = "7")]
    CommitOffsets(CommitOffsets),
    /// Deletes everything before a log position.
    #[prost(message, tag = "8")]
    Retain(Retain),
    /// Grants a client the queue locks that no other client holds.
    #[prost(message, tag = "10")]
    LockQueues(LockQueues),
    /// Releases a client's queue locks.
    #[prost(message, tag = "11")]
    ReleaseLocks(ReleaseLocks),
    /// Resets consumer offsets, pinning them until the group pulls from there. Also the legacy encoding of
    /// [`Kind::BeginQueue`].
    #[prost(message, tag = "12")]
    ResetOffsets(CommitOffsets),
    /// Clears pending offset resets, because the group now pulls from the reset offsets.
    #[prost(message, tag = "13")]
    ResetsTaken(CommitOffsets),
    /// Advances a delay level past the messages that this entry delivers.
    #[prost(message, tag = "9")]
    AdvanceSchedule(AdvanceSchedule),
    /// Raises the group's feature level to one that all members support.
    #[prost(message, tag = "14")]
    RaiseLevel(RaiseLevel),
    /// Drops the saved end offsets of deleted topics' queues.
    #[prost(message, tag = "15")]
    ForgetTopics(ForgetTopics),
    /// Opens a transaction, whose half message this entry holds.
    #[prost(message, tag = "16")]
    OpenTransaction(OpenTransaction),
    /// Records a status check of transactions with their producers.
    #[prost(message, tag = "17")]
    CheckTransactions(CheckTransactions),
    /// Ends a transaction. If it was committed, this entry holds its message.
    #[prost(message, tag = "18")]
    EndTransaction(EndTransaction),
    /// Keeps a transaction open whose half message retention is about to delete. This entry holds a copy.
    #[prost(message, tag = "19")]
    KeepTransaction(KeepTransaction),
    /// Advances the timer cursor past the timers that this entry delivers or rewrites.
    #[prost(message, tag = "24")]
    AdvanceTimers(AdvanceTimers),
    /// Cancels timers.
    #[prost(message, tag = "25")]
    RecallTimers(RecallTimers),
    /// Pops messages of a queue for a consumer group, and advances the group's offset past them.
    #[prost(message, tag = "30")]
    PopMessages(PopMessages),
    /// Acks popped messages. If the ack does not come from a consumer, the entry holds copies for redelivery.
    #[prost(message, tag = "31")]
    AckMessages(AckMessages),
    /// Changes the visibility timeout of an unacked message.
    #[prost(message, tag = "32")]
    ChangeInvisibleTime(ChangeInvisibleTime),
    /// Sets whether a group pulls or pops the messages of a topic.
    #[prost(message, tag = "33")]
    SetRequestMode(SetRequestMode),
    /// Lists the records of this entry that are dispatched to light queues.
    #[prost(message, tag = "40")]
    EnterLightQueues(EnterLightQueues),
    /// Removes light queues whose messages have all been deleted.
    #[prost(message, tag = "41")]
    ForgetLightQueues(ForgetLightQueues),
    /// Creates, replaces or removes a user with its permissions.
    #[prost(message, tag = "50")]
    SetAccount(SetAccount),
    /// Adds an audit record for the admin change in this entry.
    #[prost(message, tag = "51")]
    NoteChange(AuditRecord),
    /// Raises the start offset of an unused queue.
    #[prost(message, tag = "60")]
    BeginQueue(BeginQueue),
    /// Advances a mirror's progress past the mirrored records in this entry.
    #[prost(message, tag = "61")]
    AdvanceMirror(AdvanceMirror),
    /// Sets a consumer group's subscription to a topic.
    #[prost(message, tag = "62")]
    SetSubscription(SetSubscription),
    /// Sets or clears this broker group's retired flag.
    #[prost(message, tag = "63")]
    SetRetired(SetRetired),
    /// Lets members remove a part of the log from their disks. Its messages are kept in the archive.
    #[prost(message, tag = "64")]
    Offload(Tier),
    /// Marks that the preceding log was restored from a backup, and that the entries that originally followed it are
    /// abandoned.
    #[prost(message, tag = "65")]
    MarkRestored(MarkRestored),
    /// Marks as done the pipeline inputs whose outputs this entry holds.
    #[prost(message, tag = "70")]
    MarkInputs(MarkInputs),
    /// Creates the topic or replaces its settings, and sets its per-topic rules.
    #[prost(message, tag = "71")]
    SetTopicRules(SetTopicRules),
    /// Expires the oldest messages of a topic's queues.
    #[prost(message, tag = "72")]
    Expire(Expire),
    /// The records of this entry replace a part of their queue. They keep their offsets.
    #[prost(message, tag = "73")]
    Carry(Carry),
    /// Sets and deletes key-value rows in the state of the MQTT or AMQP gateway.
    #[prost(message, tag = "80")]
    ChangeRows(ChangeRows),
    /// Like [`Kind::Carry`], for a gateway queue. The records do not reappear in their topics.
    #[prost(message, tag = "81")]
    CarryQueued(Carry),
    /// Changes settings of the group.
    #[prost(message, tag = "90")]
    SetSettings(SetSettings),
    /// Sets the log's time back. The entry holds nothing else.
    #[prost(message, tag = "91")]
    RewindTime(RewindTime),
    /// Records that a consumer group subscribes to a topic now, unless its start there is known.
    #[prost(message, tag = "92")]
    NoteStart(NoteStart),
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
    /// Whether to delete the group's committed offsets too.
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
    #[prost(string, tag = "2")]
    pub topic: String,
    #[prost(int32, tag = "3")]
    pub queue_id: i32,
    /// Offset of the next message to consume.
    #[prost(int64, tag = "4")]
    pub offset: i64,
}

/// See [`Kind::BeginQueue`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct BeginQueue {
    #[prost(string, tag = "1")]
    pub topic: String,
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
    #[prost(string, tag = "2")]
    pub topic: String,
    #[prost(int32, tag = "3")]
    pub queue_id: i32,
    /// Offset at the origin of the next message to copy.
    #[prost(int64, tag = "4")]
    pub offset: i64,
}

/// See [`Kind::Retain`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Retain {
    /// First position to retain.
    #[prost(uint64, tag = "1")]
    pub position: u64,
}

/// See [`Kind::LockQueues`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct LockQueues {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The client that requests the locks.
    #[prost(string, tag = "2")]
    pub client_id: String,
    /// The queues to lock.
    #[prost(message, repeated, tag = "3")]
    pub queues: Vec<QueueName>,
    /// The grant time on the lease clock, set by the leader when it writes the entry.
    #[prost(int64, tag = "4")]
    pub lease_time_ms: i64,
}

/// See [`Kind::ReleaseLocks`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ReleaseLocks {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The client that holds the locks.
    #[prost(string, tag = "2")]
    pub client_id: String,
    /// The queues to unlock. Empty means all.
    #[prost(message, repeated, tag = "3")]
    pub queues: Vec<QueueName>,
    /// Locks granted or renewed after this lease time are not released.
    #[prost(int64, tag = "4")]
    pub granted_until_ms: i64,
}

/// A queue of this broker group.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct QueueName {
    #[prost(string, tag = "1")]
    pub topic: String,
    #[prost(int32, tag = "2")]
    pub queue_id: i32,
}

/// See [`Kind::AdvanceSchedule`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct AdvanceSchedule {
    /// The delay level's queue in the schedule topic.
    #[prost(int32, tag = "1")]
    pub queue_id: i32,
    /// The delay level's expected current offset.
    #[prost(int64, tag = "2")]
    pub from: i64,
    /// The delay level's new offset.
    #[prost(int64, tag = "3")]
    pub until: i64,
}

/// See [`Kind::RaiseLevel`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct RaiseLevel {
    /// The group's new feature level.
    #[prost(uint32, tag = "1")]
    pub level: u32,
}

/// See [`Kind::ForgetTopics`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ForgetTopics {
    /// The topic names. A topic that has been recreated is skipped.
    #[prost(string, repeated, tag = "1")]
    pub topics: Vec<String>,
}

/// See [`Kind::OpenTransaction`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct OpenTransaction {
    /// The transaction id: the offset of its half message.
    #[prost(int64, tag = "1")]
    pub transaction: i64,
    /// The producer group that may end the transaction and receives its status checks.
    #[prost(string, tag = "2")]
    pub producer_group: String,
    /// Time of the first status check.
    #[prost(int64, tag = "3")]
    pub check_at_ms: i64,
    /// If this resumes an abandoned transaction, the offset of its message in the topic of abandoned transactions.
    #[prost(int64, optional, tag = "4")]
    pub resumes: Option<i64>,
}

/// See [`Kind::CheckTransactions`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct CheckTransactions {
    /// The transaction ids.
    #[prost(int64, repeated, tag = "1")]
    pub transactions: Vec<i64>,
    /// Time of the next status check.
    #[prost(int64, tag = "2")]
    pub check_at_ms: i64,
}

/// See [`Kind::EndTransaction`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct EndTransaction {
    /// The transaction id.
    #[prost(int64, tag = "1")]
    pub transaction: i64,
}

/// See [`Kind::KeepTransaction`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct KeepTransaction {
    /// The transaction id.
    #[prost(int64, tag = "1")]
    pub transaction: i64,
    /// Offset of the rewritten half message.
    #[prost(int64, tag = "2")]
    pub half_offset: i64,
}

/// See [`Kind::AdvanceTimers`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct AdvanceTimers {
    /// The expected current timer cursor.
    #[prost(message, optional, tag = "1")]
    pub from: Option<TimerMark>,
    /// The new timer cursor.
    #[prost(message, optional, tag = "2")]
    pub until: Option<TimerMark>,
    /// Number of timer records that stop being pending.
    #[prost(uint64, tag = "3")]
    pub left: u64,
}

/// The delivery cursor of timers.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TimerMark {
    /// Due time of the last delivered timer.
    #[prost(int64, tag = "1")]
    pub due_ms: i64,
    /// Log position of the last delivered timer.
    #[prost(uint64, tag = "2")]
    pub position: u64,
    /// Timers before this position have been rewritten.
    #[prost(uint64, tag = "3")]
    pub rolled_to: u64,
}

/// See [`Kind::RecallTimers`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct RecallTimers {
    /// The due time of each timer.
    #[prost(int64, repeated, tag = "1")]
    pub due_ms: Vec<i64>,
    /// The log position of each timer.
    #[prost(uint64, repeated, tag = "2")]
    pub positions: Vec<u64>,
}

/// See [`Kind::EnterLightQueues`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct EnterLightQueues {
    /// The zero-based indexes of the records in the entry. Their properties hold the queues and offsets.
    #[prost(uint32, repeated, tag = "1")]
    pub records: Vec<u32>,
}

/// See [`Kind::ForgetLightQueues`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ForgetLightQueues {
    /// The queue names.
    #[prost(string, repeated, tag = "1")]
    pub queues: Vec<String>,
}

/// See [`Kind::PopMessages`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct PopMessages {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    #[prost(string, tag = "2")]
    pub topic: String,
    #[prost(int32, tag = "3")]
    pub queue_id: i32,
    /// The group's committed offset, if it has one.
    #[prost(int64, optional, tag = "4")]
    pub from: Option<i64>,
    /// The group's new committed offset.
    #[prost(int64, tag = "5")]
    pub until: i64,
    #[prost(int64, tag = "6")]
    pub pop_time_ms: i64,
    /// The visibility timeout.
    #[prost(int64, tag = "7")]
    pub invisible_ms: i64,
    /// Offset of the first popped message.
    #[prost(int64, tag = "8")]
    pub start_offset: i64,
    /// Each message's offset relative to `start_offset`, ascending. Filtered-out messages are omitted.
    #[prost(uint32, repeated, tag = "9")]
    pub distances: Vec<u32>,
    /// Set for an ordered pop: an id shared by all retries of that pop, or empty.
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

/// Some or all of the messages that one pop delivered from one queue.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AckedBatch {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    #[prost(string, tag = "2")]
    pub topic: String,
    #[prost(int32, tag = "3")]
    pub queue_id: i32,
    #[prost(int64, tag = "4")]
    pub pop_time_ms: i64,
    /// Offset of the first message of the pop.
    #[prost(int64, tag = "5")]
    pub start_offset: i64,
    /// Each message's offset relative to `start_offset`.
    #[prost(uint32, repeated, tag = "6")]
    pub distances: Vec<u32>,
}

/// See [`Kind::ChangeInvisibleTime`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct ChangeInvisibleTime {
    /// The message, as a batch of one.
    #[prost(message, optional, tag = "1")]
    pub message: Option<AckedBatch>,
    /// The message's new pop time.
    #[prost(int64, tag = "2")]
    pub pop_time_ms: i64,
    /// The visibility timeout, counted from the new pop time.
    #[prost(int64, tag = "3")]
    pub invisible_ms: i64,
}

/// See [`Kind::SetRequestMode`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetRequestMode {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    #[prost(string, tag = "2")]
    pub topic: String,
    /// Set in POP mode: the number of other consumers with which each consumer shares its queues.
    #[prost(int32, optional, tag = "3")]
    pub pops_sharing: Option<i32>,
}

/// See [`Kind::SetSubscription`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetSubscription {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    #[prost(string, tag = "2")]
    pub topic: String,
    /// The group's new subscription to the topic.
    #[prost(message, required, tag = "3")]
    pub subscription: StoredSubscription,
}

/// See [`Kind::NoteStart`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct NoteStart {
    /// The consumer group.
    #[prost(string, tag = "1")]
    pub group: String,
    #[prost(string, tag = "2")]
    pub topic: String,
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
    /// The expected value of the account change counter. On a mismatch, the command has no effect.
    #[prost(uint64, tag = "1")]
    pub changes: u64,
    /// The user's name.
    #[prost(string, tag = "2")]
    pub user: String,
    /// The account as JSON, without a previous password; `None` to remove it.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub account_json: Option<Vec<u8>>,
    /// With it, the command has the level [`super::level::PREVIOUS_PASSWORDS`].
    #[prost(message, optional, tag = "4")]
    pub previous_password: Option<KeptPassword>,
}

/// A replaced password that stays valid for a time.
#[derive(Clone, PartialEq, prost::Message)]
#[prost(skip_debug)]
pub struct KeptPassword {
    #[prost(string, tag = "1")]
    pub password: String,
    /// The time of the log from which it is invalid.
    #[prost(int64, tag = "2")]
    pub until_ms: i64,
}

impl std::fmt::Debug for KeptPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeptPassword").field("until_ms", &self.until_ms).finish_non_exhaustive()
    }
}

pub(crate) fn topic_settings(config: &TopicConfig) -> TopicSettings {
    TopicSettings { topic: config.topic_name.clone(), config_json: to_json(config) }
}

pub(crate) fn consumer_group_settings(config: &SubscriptionGroupConfig) -> GroupSettings {
    GroupSettings { group: config.group_name.clone(), config_json: to_json(config) }
}

/// Encodes a config as the JSON in which it is stored.
pub(super) fn to_json<T: serde::Serialize>(config: &T) -> Vec<u8> {
    serde_json::to_vec(config).expect("configs have text keys only, which always encode")
}

impl From<Kind> for Command {
    fn from(kind: Kind) -> Command {
        Command { kind: Some(kind) }
    }
}
