//! Constructors for commands, and the feature level that each command needs.

use raftmq_access::Account;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::topic::TopicConfig;

use super::StoredSubscription;
use super::command::{
    AckMessages, AckedBatch, AdvanceSchedule, CheckTransactions, Command, CommitOffsets,
    CommittedOffset, DeleteGroup, DeleteTopic, EndTransaction, EnterLightQueues, ForgetLightQueues,
    ForgetTopics, KeepTransaction, KeptPassword, Kind, LockQueues, NoteStart, OpenTransaction,
    QueueName, RaiseLevel, ReleaseLocks, Retain, SetAccount, SetSubscription, TopicSettings,
    consumer_group_settings, topic_settings,
};
use super::level;

impl Command {
    /// Creates the topic or replaces its settings.
    pub fn upsert_topic(config: &TopicConfig) -> Command {
        Kind::UpsertTopic(topic_settings(config)).into()
    }

    /// Creates the topic unless it exists.
    pub fn create_topic_if_absent(config: &TopicConfig) -> Command {
        Kind::CreateTopicIfAbsent(topic_settings(config)).into()
    }

    /// Removes the topic with its queues and the offsets committed on it.
    pub fn delete_topic(topic: &str) -> Command {
        Kind::DeleteTopic(DeleteTopic { topic: topic.to_owned() }).into()
    }

    /// Creates the group or replaces its settings.
    pub fn upsert_group(config: &SubscriptionGroupConfig) -> Command {
        Kind::UpsertGroup(consumer_group_settings(config)).into()
    }

    /// Creates the group unless it exists.
    pub fn create_group_if_absent(config: &SubscriptionGroupConfig) -> Command {
        Kind::CreateGroupIfAbsent(consumer_group_settings(config)).into()
    }

    /// Removes the group, and its offsets when asked.
    pub fn delete_group(group: &str, clean_offset: bool) -> Command {
        Kind::DeleteGroup(DeleteGroup { group: group.to_owned(), clean_offset }).into()
    }

    /// Commits consumer offsets.
    pub fn commit_offsets(offsets: Vec<CommittedOffset>) -> Command {
        Kind::CommitOffsets(CommitOffsets { offsets }).into()
    }

    /// Resets consumer offsets. Offset commits are then ignored until the group pulls from the reset offset.
    pub fn reset_offsets(offsets: Vec<CommittedOffset>) -> Command {
        Kind::ResetOffsets(CommitOffsets { offsets }).into()
    }

    /// Clears a pending offset reset once the group pulls from there, so that its commits apply again.
    pub fn reset_taken(offset: CommittedOffset) -> Command {
        Kind::ResetsTaken(CommitOffsets { offsets: vec![offset] }).into()
    }

    /// Deletes everything before `position`, which must be a segment boundary.
    pub fn retain(position: raft_log::Position) -> Command {
        Kind::Retain(Retain { position: position.0 }).into()
    }

    /// Grants a client the queue locks that no other client holds, and renews those it already has.
    pub fn lock_queues(group: &str, client_id: &str, queues: Vec<QueueName>) -> Command {
        let (group, client_id) = (group.to_owned(), client_id.to_owned());
        Kind::LockQueues(LockQueues { group, client_id, queues, lease_time_ms: 0 }).into()
    }

    /// Releases a client's locks that were granted at or before `granted_until_ms`. Empty `queues` means all queues.
    pub fn release_locks(
        group: &str,
        client_id: &str,
        queues: Vec<QueueName>,
        granted_until_ms: i64,
    ) -> Command {
        let (group, client_id) = (group.to_owned(), client_id.to_owned());
        Kind::ReleaseLocks(ReleaseLocks { group, client_id, queues, granted_until_ms }).into()
    }

    /// Raises the group to a feature level that all its members know.
    pub fn raise_level(level: u32) -> Command {
        Kind::RaiseLevel(RaiseLevel { level }).into()
    }

    /// Drops the saved end offsets of deleted topics' queues.
    pub fn forget_topics(topics: Vec<String>) -> Command {
        Kind::ForgetTopics(ForgetTopics { topics }).into()
    }

    /// Dispatches these records of the entry to the light queues listed in their properties.
    pub fn enter_light_queues(records: Vec<u32>) -> Command {
        Kind::EnterLightQueues(EnterLightQueues { records }).into()
    }

    /// Removes light queues whose messages have all been deleted.
    pub fn forget_light_queues(queues: Vec<String>) -> Command {
        Kind::ForgetLightQueues(ForgetLightQueues { queues }).into()
    }

    /// Sets or removes a user's account, if the account change counter still equals `changes`.
    pub fn set_account(changes: u64, user: &str, account: Option<&Account>) -> Command {
        let account_json = account.map(|it| Account { previous: None, ..it.clone() }.encode(user));
        let previous_password =
            account.and_then(|it| it.previous.as_ref()).map(|it| KeptPassword {
                password: it.password.secret().expose().to_owned(),
                until_ms: it.until_ms,
            });
        let user = user.to_owned();
        Kind::SetAccount(SetAccount { changes, user, account_json, previous_password }).into()
    }

    /// Sets a consumer group's subscription to a topic.
    pub fn set_subscription(group: &str, topic: &str, subscription: StoredSubscription) -> Command {
        let (group, topic) = (group.to_owned(), topic.to_owned());
        Kind::SetSubscription(SetSubscription { group, topic, subscription }).into()
    }

    /// Records that a consumer group subscribes to a topic now.
    pub fn note_start(group: &str, topic: &str) -> Command {
        Kind::NoteStart(NoteStart { group: group.to_owned(), topic: topic.to_owned() }).into()
    }

    /// Returns whether this command creates `topic` if it is missing.
    pub fn creates(&self, topic: &str) -> bool {
        self.topic_settings().is_some_and(|settings| settings.topic == topic)
    }

    /// Returns the topic settings, if this command creates or updates a topic.
    pub fn topic_settings(&self) -> Option<&TopicSettings> {
        match self.kind.as_ref()? {
            Kind::UpsertTopic(settings) | Kind::CreateTopicIfAbsent(settings) => Some(settings),
            Kind::SetTopicRules(set) => Some(&set.settings),
            _ => None,
        }
    }

    /// Returns the feature level that a member needs to apply this command.
    #[deny(
        clippy::wildcard_enum_match_arm,
        reason = "an older member would skip a new command that has no level, instead of stopping"
    )]
    pub fn level(&self) -> u32 {
        let Some(kind) = &self.kind else { return 0 };
        match kind {
            Kind::RaiseLevel(raise) => raise.level,
            Kind::ResetOffsets(_) if self.queue_begin().is_some() => level::QUEUE_BEGINS,
            Kind::UpsertTopic(_)
            | Kind::CreateTopicIfAbsent(_)
            | Kind::DeleteTopic(_)
            | Kind::UpsertGroup(_)
            | Kind::CreateGroupIfAbsent(_)
            | Kind::DeleteGroup(_)
            | Kind::CommitOffsets(_)
            | Kind::Retain(_)
            | Kind::LockQueues(_)
            | Kind::ReleaseLocks(_)
            | Kind::ResetOffsets(_)
            | Kind::ResetsTaken(_)
            | Kind::AdvanceSchedule(_) => 0,
            Kind::ForgetTopics(_) => level::CONTINUES_QUEUES,
            Kind::OpenTransaction(_)
            | Kind::CheckTransactions(_)
            | Kind::EndTransaction(_)
            | Kind::KeepTransaction(_) => level::TRANSACTIONS,
            Kind::AdvanceTimers(_) | Kind::RecallTimers(_) => level::TIMERS,
            Kind::PopMessages(_)
            | Kind::AckMessages(_)
            | Kind::ChangeInvisibleTime(_)
            | Kind::SetRequestMode(_) => level::POP,
            Kind::EnterLightQueues(_) | Kind::ForgetLightQueues(_) => level::LIGHT_QUEUES,
            Kind::SetAccount(set) if set.previous_password.is_some() => level::PREVIOUS_PASSWORDS,
            Kind::SetAccount(_) => level::ACCOUNTS,
            Kind::NoteChange(_) => level::AUDIT,
            Kind::BeginQueue(_) | Kind::AdvanceMirror(_) => level::OWN_MIRROR_COMMANDS,
            Kind::SetSubscription(_) => level::SUBSCRIPTIONS,
            Kind::SetRetired(_) => level::RETIREMENT,
            Kind::Offload(_) | Kind::MarkRestored(_) => level::ARCHIVE,
            Kind::MarkInputs(_) => level::EXACTLY_ONCE,
            Kind::SetTopicRules(_) | Kind::Expire(_) | Kind::Carry(_) => level::TOPIC_RULES,
            Kind::ChangeRows(_) => level::GATEWAYS,
            Kind::CarryQueued(_) => level::REWRITTEN_QUEUES,
            Kind::SetSettings(_) => level::GROUP_SETTINGS,
            Kind::RewindTime(_) => level::TIME_REWINDS,
            Kind::NoteStart(_) => level::EARLY_STARTS,
        }
    }

    /// Opens the transaction of the half message at offset `transaction`. `resumes` is the offset of an abandoned
    /// transaction's message, if this resumes one.
    pub fn open_transaction(
        transaction: i64,
        producer_group: &str,
        check_at_ms: i64,
        resumes: Option<i64>,
    ) -> Command {
        let producer_group = producer_group.to_owned();
        let opened = OpenTransaction { transaction, producer_group, check_at_ms, resumes };
        Kind::OpenTransaction(opened).into()
    }

    /// Records a status check of each transaction, and schedules the next for `check_at_ms`.
    pub fn check_transactions(transactions: Vec<i64>, check_at_ms: i64) -> Command {
        Kind::CheckTransactions(CheckTransactions { transactions, check_at_ms }).into()
    }

    /// Ends a transaction for good.
    pub fn end_transaction(transaction: i64) -> Command {
        Kind::EndTransaction(EndTransaction { transaction }).into()
    }

    /// Keeps a transaction open after its half message was rewritten at `half_offset`.
    pub fn keep_transaction(transaction: i64, half_offset: i64) -> Command {
        Kind::KeepTransaction(KeepTransaction { transaction, half_offset }).into()
    }

    /// Acks popped messages.
    pub fn ack_messages(batches: Vec<AckedBatch>) -> Command {
        Kind::AckMessages(AckMessages { batches }).into()
    }

    /// Advances a delay level's next offset from `from` to `until`.
    pub fn advance_schedule(queue_id: i32, from: i64, until: i64) -> Command {
        Kind::AdvanceSchedule(AdvanceSchedule { queue_id, from, until }).into()
    }
}
