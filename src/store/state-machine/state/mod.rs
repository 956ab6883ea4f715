//! The deterministic state of a broker group, as a function of its committed log.
//!
//! [`State::apply_entry`] applies one committed entry. Invariant: no clock, no I/O, and no ordering that depends on
//! anything but the entries. So members that applied the same entries produce a byte-identical [`State::snapshot`].

mod accounts;
pub mod audit;
pub mod command;
mod constructors;
mod continued_queues;
mod cow_map;
mod defaults;
mod done_inputs;
mod early_starts;
mod fit;
mod gateways;
mod groups;
mod invariants;
mod kept_queues;
pub mod level;
mod light_queues;
mod locks;
mod offsets;
pub mod payload;
mod popped;
mod popped_in_order;
mod popped_items;
mod queues;
mod request_modes;
mod retirement;
mod schedule;
mod settings;
mod snapshot;
mod snapshot_stream;
mod storage;
mod subscriptions;
mod time_rewinds;
mod timers;
mod topic_rules;
mod topics;
mod transaction_items;
mod transactions;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use raft_log::Position;
use raftmq_access::Accounts;
use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::{gateway, light_queue, lite_topic};

use self::audit::Audit;
use self::snapshot::Key;
use self::storage::Storage;
use self::topics::{Ended, bump};

pub use self::command::{
    AckedBatch, ChangeInvisibleTime, Command, CommandBatch, CommittedOffset, Kind, PopMessages,
    QueueName, SetRequestMode, SetRetired,
};
pub(crate) use self::continued_queues::QueueBegin;
pub use self::defaults::{
    DefaultTopics, default_groups, default_topics, schedule_topic, trace_topic,
};
pub use self::done_inputs::{DoneInputs, InputState, MarkInputs, Pipeline, PipelineInputs};
pub use self::fit::{Misfit, VoidEntries};
pub use self::gateways::{ChangeRows, Row, Rows};
pub use self::groups::Groups;
pub use self::kept_queues::{Carry, Expire, KeptQueue, KeptQueues, RewrittenRange};
pub use self::level::{LEVEL, LEVEL_FLOOR};
pub use self::light_queues::{LIGHT_QUEUE_ID, LightQueue, LightQueues};
pub use self::locks::{GroupLocks, LOCK_BELIEF_MS, LOCK_LIFE_MS, Locks, QueueLock};
pub use self::offsets::{Offsets, QueueProgress};
pub use self::popped::{BatchId, GroupQueue, POP_MESSAGES_MAX, Popped, PoppedBatch};
pub use self::popped_in_order::PoppedInOrder;
pub use self::queues::QueueOffsets;
pub use self::request_modes::RequestModes;
pub use self::schedule::Schedule;
pub use self::settings::{SetSettings, StoredSetting, StoredSettings};
pub use self::snapshot::{Change, SnapshotError};
pub use self::storage::{MarkRestored, Restore, Tier};
pub use self::subscriptions::{StoredSubscription, Subscriptions};
pub use self::time_rewinds::{RewindTime, TimeRewinds};
pub use self::timers::{TimerPlace, TimerProgress, Timers};
pub use self::topic_rules::{EnabledRules, TopicRules};
pub use self::topics::{Topic, Topics};
pub use self::transactions::{Transaction, Transactions};

/// Adjacent records of one queue in an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueRun {
    /// The topic, or the light queue.
    pub topic: Arc<str>,
    /// The queue; [`LIGHT_QUEUE_ID`] for a light queue.
    pub queue_id: i32,
    /// Queue offset of the first record.
    pub first_offset: i64,
    /// Number of records.
    pub count: u32,
}

/// The effects of an applied entry that other components must be notified of.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Effects {
    /// Topics created, changed or removed.
    pub topics_changed: Vec<Arc<str>>,
    /// Groups created, changed or removed.
    pub groups_changed: Vec<Arc<str>>,
    /// The new start of the retained log, if retention advanced.
    pub retain: Option<Position>,
}

/// A broker group's replicated state: everything except the messages themselves.
///
/// A clone is cheap, because every map that can grow large is a [`cow_map::CowMap`].
#[derive(Debug, Clone, Default)]
pub struct State {
    topics: Topics,
    groups: Groups,
    offsets: Offsets,
    locks: Locks,
    offsets_version: DataVersion,
    schedule: Schedule,
    transactions: Transactions,
    timers: Timers,
    light_queues: LightQueues,
    popped: Popped,
    request_modes: RequestModes,
    subscriptions: Subscriptions,
    early_starts: early_starts::EarlyStarts,
    done_inputs: DoneInputs,
    kept_queues: KeptQueues,
    gateways: [Rows; 2],
    accounts: Arc<Accounts>,
    settings: Arc<StoredSettings>,
    audit: Audit,
    min_position: Position,
    last_store_timestamp_ms: i64,
    time_rewinds: TimeRewinds,
    retired_at_ms: Option<i64>,
    storage: Storage,
    level: u32,
    voids: VoidEntries,
    /// The items changed since the last checkpoint. Topics also have a `dirty` flag, for a fast check.
    changed: BTreeSet<Key>,
    /// The bytes that were written to gateways' rows among those changes. No other item is large.
    changed_row_bytes: usize,
    /// Whether the state already violated an invariant when it was restored. Set in debug builds only.
    came_broken: bool,
}

impl State {
    /// Applies the committed entry at position `at`: its commands, then its records.
    ///
    /// # Panics
    /// When the entry is inconsistent with the state. Call [`State::check_entry`] first.
    pub fn apply_entry(
        &mut self,
        at: Position,
        batch: &CommandBatch,
        runs: &[QueueRun],
    ) -> Effects {
        let mut effects = Effects::default();
        self.advance_time(batch.store_timestamp_ms);
        inject_bug!(AppliesWithClock => self.last_store_timestamp_ms = raftmq_base::clock::now_ms());
        self.storage.note_entry(self.last_store_timestamp_ms);
        for command in &batch.commands {
            self.command(at, command, &mut effects);
        }
        for run in runs {
            self.advance(at, run);
        }
        effects
    }

    /// Returns the topics and their queues.
    pub fn topics(&self) -> &Topics {
        &self.topics
    }

    pub fn groups(&self) -> &Groups {
        &self.groups
    }

    /// Returns the consumer offsets.
    pub fn offsets(&self) -> &Offsets {
        &self.offsets
    }

    /// Returns the version of the consumer offsets.
    pub fn offsets_version(&self) -> DataVersion {
        self.offsets_version
    }

    /// Returns the delivery progress of the delay levels.
    pub fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    pub fn light_queues(&self) -> &LightQueues {
        &self.light_queues
    }

    /// Returns the feature level that all members of the group know, see [`level`].
    pub fn level(&self) -> u32 {
        self.level
    }

    /// Returns the position before which retention has deleted all messages.
    pub fn min_position(&self) -> Position {
        self.min_position
    }

    /// Returns the store timestamp of the last entry; only a [`RewindTime`] has a lower one.
    pub fn last_store_timestamp_ms(&self) -> i64 {
        self.last_store_timestamp_ms
    }

    /// Returns whether no entry with a payload was applied yet.
    pub(crate) fn is_untouched(&self) -> bool {
        self.last_store_timestamp_ms == 0
    }

    fn advance(&mut self, at: Position, run: &QueueRun) {
        if run.queue_id == LIGHT_QUEUE_ID {
            self.light_queues.advance(at, run);
            self.changed.insert(Key::LightQueue(Arc::clone(&run.topic)));
            return;
        }
        let Some(topic) = self.topics.by_name.get_mut(&*run.topic) else {
            panic!("the log holds messages of topic {}, which does not exist there", run.topic);
        };
        topic.queues.advance(run.queue_id, run.first_offset, run.count);
        if !topic.dirty {
            topic.dirty = true;
            self.changed.insert(Key::Topic(Arc::clone(&run.topic)));
        }
    }

    fn command(&mut self, at: Position, command: &Command, effects: &mut Effects) {
        match &command.kind {
            Some(Kind::UpsertTopic(settings)) => {
                self.set_topic(at, settings, true, effects);
            }
            Some(Kind::CreateTopicIfAbsent(settings)) => {
                self.set_topic(at, settings, false, effects);
            }
            Some(Kind::DeleteTopic(delete)) => self.delete_topic(at, &delete.topic, effects),
            Some(Kind::UpsertGroup(settings)) => self.set_group(settings, true, effects),
            Some(Kind::CreateGroupIfAbsent(settings)) => self.set_group(settings, false, effects),
            Some(Kind::DeleteGroup(delete)) => self.delete_group(delete, effects),
            Some(Kind::CommitOffsets(commit)) => self.commit_offsets(commit),
            Some(Kind::ResetOffsets(reset)) => match command.queue_begin() {
                Some(_) if self.level >= level::QUEUE_BEGINS => self.begin_queue(command),
                _ => self.reset_offsets(reset),
            },
            Some(Kind::BeginQueue(_)) => self.begin_queue(command),
            Some(Kind::AdvanceMirror(advance)) => self.commit_offsets(&advance.as_commit()),
            Some(Kind::ResetsTaken(taken)) => self.resets_taken(taken),
            Some(Kind::LockQueues(lock)) => self.lock_queues(lock),
            Some(Kind::ReleaseLocks(release)) => self.release_locks(release),
            Some(Kind::Retain(retain)) => self.retain(Position(retain.position), effects),
            Some(Kind::AdvanceSchedule(advance)) => {
                self.schedule.advance(advance.queue_id, advance.from, advance.until);
                self.changed.insert(Key::Schedule);
            }
            Some(Kind::RaiseLevel(raise)) => self.raise_level(at, raise.level),
            Some(Kind::ForgetTopics(forget)) => self.forget_topics(&forget.topics),
            Some(Kind::OpenTransaction(opened)) => self.open_transaction(at, opened),
            Some(Kind::CheckTransactions(checked)) => self.check_transactions(checked),
            Some(Kind::EndTransaction(ended)) => self.end_transaction(ended),
            Some(Kind::KeepTransaction(kept)) => self.keep_transaction(at, kept),
            Some(Kind::AdvanceTimers(_) | Kind::RecallTimers(_)) => self.timers_command(command),
            // The records are applied afterwards, as queue runs.
            Some(Kind::EnterLightQueues(_)) => {}
            Some(Kind::ForgetLightQueues(forget)) => self.forget_light_queues(&forget.queues),
            Some(Kind::PopMessages(pop)) => self.pop_messages(pop),
            Some(Kind::AckMessages(ack)) => self.ack_messages(&ack.batches),
            Some(Kind::ChangeInvisibleTime(change)) => self.change_invisible_time(change),
            Some(Kind::SetRequestMode(command)) => self.set_request_mode(command),
            Some(Kind::SetSubscription(command)) => self.set_subscription(command),
            Some(Kind::NoteStart(command)) => self.note_start(command),
            Some(Kind::SetRetired(command)) => self.set_retired(command),
            Some(Kind::Offload(tier)) => self.offload(tier),
            Some(Kind::MarkRestored(_)) => self.mark_restored(at),
            Some(Kind::MarkInputs(mark)) => self.mark_inputs(at, mark),
            Some(Kind::SetTopicRules(set)) => self.set_topic_rules(at, set, effects),
            Some(Kind::Expire(expire)) => self.expire(expire),
            Some(Kind::Carry(carry) | Kind::CarryQueued(carry)) => self.apply_rewrite(carry),
            Some(Kind::ChangeRows(change)) => self.change_rows(change),
            Some(Kind::SetSettings(set)) => self.set_settings(set),
            Some(Kind::RewindTime(rewind)) => {
                self.rewind_time(at, rewind.to_ms);
                self.timers_command(command);
            }
            Some(Kind::SetAccount(command)) => self.set_account(command),
            Some(Kind::NoteChange(record)) => self.note_change(record),
            None => panic!("{}", Misfit::Unknown),
        }
    }

    fn retain(&mut self, position: Position, effects: &mut Effects) {
        if position <= self.min_position {
            return;
        }
        self.min_position = position;
        self.storage.retain(position);
        self.voids.forget_below(position);
        self.retain_transactions(position);
        self.retain_done_inputs(position);
        self.retain_kept_queues(position);
        effects.retain = Some(position);
    }

    /// A level above [`LEVEL`] does not come from a log, because [`payload::parse`] refuses its entry.
    fn raise_level(&mut self, at: Position, level: u32) {
        if level > self.level {
            self.level = level;
            tracing::info!(level, %at, "the group's feature level is raised");
        }
    }

    fn set_topic(
        &mut self,
        at: Position,
        settings: &command::TopicSettings,
        replace: bool,
        effects: &mut Effects,
    ) {
        let Some(config) = decode_config(&settings.topic, &settings.config_json) else { return };
        let name: Arc<str> = Arc::from(settings.topic.as_str());
        let changed = if replace {
            let now_ms =
                (self.level >= level::CLOSING_TIMES).then_some(self.last_store_timestamp_ms);
            self.topics.upsert(&name, config, at, now_ms)
        } else {
            self.topics.insert(&name, config, at)
        };
        if changed {
            bump(&mut self.topics.version, self.last_store_timestamp_ms);
            if self.level >= level::CONTINUES_QUEUES {
                // Recreating a deleted topic removes its saved end offsets.
                self.changed.insert(Key::Ended(Arc::clone(&name)));
            }
            self.topic_changed(Arc::clone(&name));
            effects.topics_changed.push(name);
        }
    }

    fn topic_changed(&mut self, name: Arc<str>) {
        if let Some(topic) = self.topics.by_name.get_mut(&name) {
            topic.dirty = true;
        }
        self.changed.insert(Key::Topic(name));
    }

    fn delete_topic(&mut self, at: Position, topic: &str, effects: &mut Effects) {
        if self.level >= level::WHOLE_DELETIONS {
            let lite_topics = self.light_queues.below(topic);
            if !lite_topics.is_empty() {
                self.forget_light_queues(&lite_topics);
            }
        }
        let Some((name, removed)) = self.topics.by_name.remove_entry(topic) else { return };
        if self.level >= level::CONTINUES_QUEUES && !removed.queues.as_slice().is_empty() {
            let ended = Ended { queues: removed.queues, position: at };
            self.topics.ended.insert(Arc::clone(&name), ended);
            self.changed.insert(Key::Ended(Arc::clone(&name)));
        }
        for group in self.offsets.remove_topic(topic) {
            self.changed.insert(Key::Offsets(group, Arc::clone(&name)));
        }
        self.remove_locks_of_topic(topic);
        self.end_popped_where(|queue| *queue.topic == *topic);
        self.forget_request_modes(|_, named| *named == *topic);
        self.forget_subscriptions_to(&name);
        self.forget_early_starts(|_, named| named == topic);
        self.forget_kept_queues(&name);
        self.forget_pipelines(|it| it.topic == topic || it.output_topic == topic);
        bump(&mut self.topics.version, self.last_store_timestamp_ms);
        self.changed.insert(Key::Topic(Arc::clone(&name)));
        effects.topics_changed.push(name);
    }

    /// Removes light queues. A lite topic's consumer offsets are removed too, so groups restart at its next message.
    fn forget_light_queues(&mut self, queues: &[String]) {
        let forgotten: BTreeSet<Arc<str>> = self.light_queues.forget(queues).into_iter().collect();
        // Skip the search for gateway queues, which are removed often and have no consumer groups.
        if self.level >= level::LITE_TOPICS && !forgotten.iter().all(|name| gateway::is_queue(name))
        {
            self.end_popped_where(|queue| forgotten.contains(&queue.topic));
            let is_lite = |name: &Arc<str>| lite_topic::is_queue(name) && forgotten.contains(name);
            for (group, topic) in self.offsets.remove_where(lite_topic::QUEUE_PREFIX, is_lite) {
                self.changed.insert(Key::Offsets(group, topic));
            }
        }
        for queue in forgotten.iter().filter(|name| gateway::is_queue(name)) {
            self.forget_kept_queues(queue);
        }
        self.changed.extend(forgotten.into_iter().map(Key::LightQueue));
        self.changed.insert(Key::LightQueuesBegin);
    }

    fn forget_topics(&mut self, topics: &[String]) {
        for topic in topics {
            if let Some((name, _)) = self.topics.ended.remove_entry(topic.as_str()) {
                self.changed.insert(Key::Ended(name));
            }
        }
    }

    fn set_group(
        &mut self,
        settings: &command::GroupSettings,
        replace: bool,
        effects: &mut Effects,
    ) {
        let Some(config) = decode_config(&settings.group, &settings.config_json) else { return };
        let name: Arc<str> = Arc::from(settings.group.as_str());
        let changed = if replace {
            self.groups.upsert(&name, config)
        } else {
            self.groups.insert(&name, config)
        };
        if changed {
            bump(&mut self.groups.version, self.last_store_timestamp_ms);
            self.changed.insert(Key::Group(Arc::clone(&name)));
            effects.groups_changed.push(name);
        }
    }

    fn delete_group(&mut self, delete: &command::DeleteGroup, effects: &mut Effects) {
        let name: Arc<str> = Arc::from(delete.group.as_str());
        if self.groups.by_name.remove(&name).is_some() {
            bump(&mut self.groups.version, self.last_store_timestamp_ms);
            self.changed.insert(Key::Group(Arc::clone(&name)));
            effects.groups_changed.push(Arc::clone(&name));
        }
        self.remove_locks_of_group(&name);
        inject_bug!(ForgetsFlights => self.end_popped_where(|queue| queue.group == name));
        if delete.clean_offset || self.level < level::WHOLE_DELETIONS {
            self.end_popped_where(|queue| queue.group == name);
        } else {
            // The committed offsets are already past the unacked messages, so those are kept as part of the group's
            // progress.
            self.end_popped_in_order(&name);
        }
        self.forget_request_modes(|group, _| *group == *name);
        self.forget_subscriptions_of(&name);
        self.forget_early_starts(|group, _| *group == *name);
        if delete.clean_offset {
            self.forget_pipelines(|it| it.group == delete.group);
            for topic in self.offsets.remove_group(&name) {
                self.changed.insert(Key::Offsets(Arc::clone(&name), topic));
            }
        }
    }

    fn commit_offsets(&mut self, commit: &command::CommitOffsets) {
        for offset in &commit.offsets {
            // A commit that raced with its topic's deletion must not leave an orphaned offset.
            if !self.has_offsets(&offset.topic) {
                continue;
            }
            let stands =
                self.offsets.reset(&offset.group, &offset.topic, offset.queue_id).is_some();
            inject_bug!(CommitsUndoResets => let stands = false);
            if stands {
                continue;
            }
            self.set_offset(offset);
        }
    }

    /// Returns whether groups may have offsets in a topic. A consumer may know of a light queue before its first
    /// message.
    fn has_offsets(&self, topic: &str) -> bool {
        let is_light = self.level >= level::LIGHT_QUEUES && light_queue::is_light(topic);
        is_light || self.topics.get(topic).is_some()
    }

    fn set_offset(&mut self, offset: &CommittedOffset) {
        let is_first = self.offsets.progress(&offset.group, &offset.topic).is_none();
        let set = self.offsets.set(&offset.group, &offset.topic, offset.queue_id, offset.offset);
        if let Some((group, topic)) = set {
            if is_first
                && self.level >= level::SUBSCRIPTION_STARTS
                && let Some(start) = self.take_start(&group, &topic)
            {
                self.offsets.set_start(&group, &topic, start);
            }
            bump(&mut self.offsets_version, self.last_store_timestamp_ms);
            self.changed.insert(Key::Offsets(group, topic));
        }
    }

    fn reset_offsets(&mut self, reset: &command::CommitOffsets) {
        for offset in &reset.offsets {
            if !self.has_offsets(&offset.topic) {
                continue;
            }
            self.set_offset(offset);
            self.reopen_inputs(offset);
            let names = self.offsets.names(&offset.group, &offset.topic);
            self.offsets.set_pending_reset(names.clone(), offset.queue_id, offset.offset);
            self.changed.insert(Key::Offsets(names.0.clone(), names.1.clone()));
            let (group, topic) = names;
            self.end_popped(GroupQueue { group, topic, queue_id: offset.queue_id });
        }
    }

    fn resets_taken(&mut self, taken: &command::CommitOffsets) {
        for offset in &taken.offsets {
            let CommittedOffset { group, topic, queue_id, offset } = offset;
            if self.offsets.taken(group, topic, *queue_id, *offset) {
                let (group, topic) = self.offsets.names(group, topic);
                self.changed.insert(Key::Offsets(group, topic));
            }
        }
    }
}

fn decode_config<T: serde::de::DeserializeOwned>(name: &str, json: &[u8]) -> Option<T> {
    serde_json::from_slice(json)
        .inspect_err(
            |error| tracing::error!(name, %error, "settings that do not decode are skipped"),
        )
        .ok()
}
