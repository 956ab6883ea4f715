//! Makes commands, and says which feature level each needs.

use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::topic::TopicConfig;

use super::KeptSubscription;
use super::command::{
    AckMessages, AckedBatch, AdvanceSchedule, CheckTransactions, Command, CommitOffsets,
    CommittedOffset, DeleteGroup, DeleteTopic, EndTransaction, EnterLightQueues, ForgetLightQueues,
    ForgetTopics, KeepTransaction, Kind, LockQueues, OpenTransaction, QueueName, RaiseLevel,
    ReleaseLocks, Retain, SetAccount, SetSubscription, TopicSettings, group_settings,
    topic_settings,
};
use super::level;
use crate::access::Account;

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
        Kind::UpsertGroup(group_settings(config)).into()
    }

    /// Creates the group unless it exists.
    pub fn create_group_if_absent(config: &SubscriptionGroupConfig) -> Command {
        Kind::CreateGroupIfAbsent(group_settings(config)).into()
    }

    /// Removes the group, and its offsets when asked.
    pub fn delete_group(group: &str, clean_offset: bool) -> Command {
        Kind::DeleteGroup(DeleteGroup { group: group.to_owned(), clean_offset }).into()
    }

    /// Moves consumers' progress.
    pub fn commit_offsets(offsets: Vec<CommittedOffset>) -> Command {
        Kind::CommitOffsets(CommitOffsets { offsets }).into()
    }

    /// Sets consumers' progress; commits of what they consumed before are ignored until they pull
    /// from there.
    pub fn reset_offsets(offsets: Vec<CommittedOffset>) -> Command {
        Kind::ResetOffsets(CommitOffsets { offsets }).into()
    }

    /// A group pulls from where a reset put it: its commits count again.
    pub fn reset_taken(offset: CommittedOffset) -> Command {
        Kind::ResetsTaken(CommitOffsets { offsets: vec![offset] }).into()
    }

    /// Gives up everything below `position`, which must be a segment's boundary.
    pub fn retain(position: raft_log::Position) -> Command {
        Kind::Retain(Retain { position: position.0 }).into()
    }

    /// Gives a client the locks of queues that nobody else has, and renews its own.
    pub fn lock_queues(group: &str, client_id: &str, queues: Vec<QueueName>) -> Command {
        let (group, client_id) = (group.to_owned(), client_id.to_owned());
        Kind::LockQueues(LockQueues { group, client_id, queues, lease_time_ms: 0 }).into()
    }

    /// Takes those of a client's locks, all if none is named, that were granted until a time.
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

    /// Forgets where the queues of deleted topics ended.
    pub fn forget_topics(topics: Vec<String>) -> Command {
        Kind::ForgetTopics(ForgetTopics { topics }).into()
    }

    /// Has these records of the entry enter the light queues that they name.
    pub fn enter_light_queues(records: Vec<u32>) -> Command {
        Kind::EnterLightQueues(EnterLightQueues { records }).into()
    }

    /// Forgets light queues whose messages are all given up.
    pub fn forget_light_queues(queues: Vec<String>) -> Command {
        Kind::ForgetLightQueues(ForgetLightQueues { queues }).into()
    }

    /// Sets a user's account, or removes it, unless there were more than `changes` changes before.
    pub fn set_account(changes: u64, user: &str, account: Option<&Account>) -> Command {
        let account_json = account.map(|account| account.encode(user));
        Kind::SetAccount(SetAccount { changes, user: user.to_owned(), account_json }).into()
    }

    /// Says what a group subscribes to in a topic.
    pub fn set_subscription(group: &str, topic: &str, subscription: KeptSubscription) -> Command {
        let (group, topic) = (group.to_owned(), topic.to_owned());
        Kind::SetSubscription(SetSubscription { group, topic, subscription }).into()
    }

    /// Whether it creates the topic if that does not exist.
    pub fn creates(&self, topic: &str) -> bool {
        self.topic_settings().is_some_and(|settings| settings.topic == topic)
    }

    /// The settings with which it creates or changes a topic.
    pub fn topic_settings(&self) -> Option<&TopicSettings> {
        match self.kind.as_ref()? {
            Kind::UpsertTopic(settings) | Kind::CreateTopicIfAbsent(settings) => Some(settings),
            Kind::SetTopicRules(set) => Some(&set.settings),
            _ => None,
        }
    }

    /// The feature level that a member must know to apply it.
    pub fn level(&self) -> u32 {
        match &self.kind {
            Some(Kind::RaiseLevel(raise)) => raise.level,
            Some(Kind::ForgetTopics(_)) => level::CONTINUES_QUEUES,
            Some(
                Kind::OpenTransaction(_)
                | Kind::CheckTransactions(_)
                | Kind::EndTransaction(_)
                | Kind::KeepTransaction(_),
            ) => level::TRANSACTIONS,
            Some(Kind::AdvanceTimers(_) | Kind::RecallTimers(_)) => level::TIMERS,
            Some(
                Kind::PopMessages(_)
                | Kind::AckMessages(_)
                | Kind::ChangeInvisibleTime(_)
                | Kind::SetRequestMode(_),
            ) => level::POP,
            Some(Kind::EnterLightQueues(_) | Kind::ForgetLightQueues(_)) => level::LIGHT_QUEUES,
            Some(Kind::SetAccount(_)) => level::ACCOUNTS,
            Some(Kind::NoteChange(_)) => level::AUDIT,
            Some(Kind::BeginQueue(_) | Kind::AdvanceMirror(_)) => level::OWN_MIRROR_COMMANDS,
            Some(Kind::SetSubscription(_)) => level::SUBSCRIPTIONS,
            Some(Kind::SetRetired(_)) => level::RETIREMENT,
            Some(Kind::Offload(_) | Kind::MarkRestored(_)) => level::ARCHIVE,
            Some(Kind::MarkInputs(_)) => level::EXACTLY_ONCE,
            Some(Kind::SetTopicRules(_) | Kind::Expire(_) | Kind::Carry(_)) => level::TOPIC_RULES,
            Some(Kind::ChangeRows(_)) => level::GATEWAYS,
            Some(Kind::CarryQueued(_)) => level::CARRIED_QUEUES,
            Some(Kind::SetSettings(_)) => level::GROUP_SETTINGS,
            _ if self.queue_begin().is_some() => level::QUEUE_BEGINS,
            _ => 0,
        }
    }

    /// Opens the transaction of the half message at that offset; `resumes` is where one that was given up lies.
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

    /// Counts a check of each of these transactions; the next is due at a time.
    pub fn check_transactions(transactions: Vec<i64>, check_at_ms: i64) -> Command {
        Kind::CheckTransactions(CheckTransactions { transactions, check_at_ms }).into()
    }

    /// Ends a transaction for good.
    pub fn end_transaction(transaction: i64) -> Command {
        Kind::EndTransaction(EndTransaction { transaction }).into()
    }

    /// Keeps a transaction open; its half message lies at another offset from now on.
    pub fn keep_transaction(transaction: i64, half_offset: i64) -> Command {
        Kind::KeepTransaction(KeepTransaction { transaction, half_offset }).into()
    }

    /// Ends the flight of messages that were handed out.
    pub fn ack_messages(batches: Vec<AckedBatch>) -> Command {
        Kind::AckMessages(AckMessages { batches }).into()
    }

    /// Moves a delay level on from where it stands.
    pub fn advance_schedule(queue_id: i32, from: i64, until: i64) -> Command {
        Kind::AdvanceSchedule(AdvanceSchedule { queue_id, from, until }).into()
    }
}
