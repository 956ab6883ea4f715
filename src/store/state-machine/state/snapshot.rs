//! Encodes the state as key-value items, the format of snapshots and checkpoints.
//!
//! Invariant: equal states give equal bytes. Entries are written in the order of their keys, every
//! value is a function of the state alone, and maps are ordered.

use std::sync::Arc;

use prost::Message as _;
use raft_log::{LogIndex, Position};
use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::gateway::Gateway;

use super::State;
use super::command::to_json;
use super::done_inputs::Pipeline;
use super::level::LEVEL;
use super::locks::QueueLock;
use super::offsets::SubscriptionStart;
use super::popped::GroupQueue;
use super::settings::StoredSettings;
use super::storage::Storage;
use super::time_rewinds::TimeRewinds;
use super::topic_rules::EnabledRules;
use super::topics::{Ended, Topic};

/// The format version at feature level 0. Each level increments it, so a program rejects the state of a group at a
/// level that it does not support.
const FORMAT: u32 = 1;

const _: () = assert!(FORMAT.checked_add(LEVEL).is_some(), "each known level has a format");
const _: () = assert!(Gateway::ALL.len() == 2, "only the item kinds 70 and 71 hold gateways' rows");

/// The key of a state item.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Meta,
    Topic(Arc<str>),
    Group(Arc<str>),
    Offsets(Arc<str>, Arc<str>),
    Schedule,
    Locks(Arc<str>),
    Ended(Arc<str>),
    /// A range of open transactions.
    Transactions(i64),
    ResumedTransactions,
    Timers,
    RecalledTimers,
    Popped(GroupQueue),
    RequestModes(Arc<str>),
    Subscription(Arc<str>, Arc<str>),
    EarlyStart(Arc<str>, Arc<str>),
    LightQueue(Arc<str>),
    LightQueuesBegin,
    Account(Arc<str>),
    Audit(u64),
    /// A pipeline's bitmap chunk by number, or for `None` its metadata.
    DoneInputs(Arc<Pipeline>, Option<i64>),
    /// A queue's rewritten range by last offset, or for `None` the queue's bounds.
    KeptQueue(Arc<str>, i32, Option<i64>),
    Row(Gateway, Arc<str>),
}

/// A snapshot or checkpoint that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// The bytes do not decode.
    #[error("the state does not decode ({0}): it is damaged or of a newer version")]
    Decode(String),
    /// Readable, but of another format.
    #[error("the state has format {0}, which this version does not read")]
    Format(u32),
    /// Written by a newer program.
    #[error("the state has format {0}, this program knows {newest}: a newer one has run here", newest = FORMAT + LEVEL)]
    Newer(u32),
}

/// A changed state item: its key and value, or `None` if it was deleted.
pub type Change = (Vec<u8>, Option<Vec<u8>>);

#[derive(Clone, PartialEq, prost::Message)]
struct MetaValue {
    #[prost(uint64, tag = "1")]
    min_position: u64,
    #[prost(int64, tag = "2")]
    last_store_timestamp_ms: i64,
    #[prost(int64, tag = "3")]
    topics_counter: i64,
    #[prost(int64, tag = "4")]
    topics_timestamp_ms: i64,
    #[prost(int64, tag = "5")]
    groups_counter: i64,
    #[prost(int64, tag = "6")]
    groups_timestamp_ms: i64,
    #[prost(int64, tag = "7")]
    offsets_counter: i64,
    #[prost(int64, tag = "8")]
    offsets_timestamp_ms: i64,
    #[prost(uint32, tag = "9")]
    format: u32,
    #[prost(int64, tag = "10")]
    lease_time_ms: i64,
    #[prost(uint64, repeated, tag = "11")]
    void_indexes: Vec<u64>,
    #[prost(uint64, repeated, tag = "12")]
    void_positions: Vec<u64>,
    #[prost(uint64, tag = "13")]
    account_changes: u64,
    #[prost(int64, optional, tag = "14")]
    retired_at_ms: Option<i64>,
    #[prost(message, optional, tag = "15")]
    storage: Option<Storage>,
    #[prost(btree_map = "string, message", tag = "16")]
    settings: StoredSettings,
    #[prost(message, optional, tag = "17")]
    time_rewinds: Option<TimeRewinds>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct TopicValue {
    #[prost(bytes = "vec", tag = "1")]
    config_json: Vec<u8>,
    #[prost(uint64, tag = "2")]
    created_position: u64,
    #[prost(int64, repeated, tag = "3")]
    next_offsets: Vec<i64>,
    #[prost(int64, repeated, tag = "4")]
    first_offsets: Vec<i64>,
    #[prost(message, optional, boxed, tag = "5")]
    given_rules: Option<Box<EnabledRules>>,
    #[prost(int64, optional, tag = "6")]
    closed_at_ms: Option<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct EndedValue {
    #[prost(uint64, tag = "1")]
    position: u64,
    #[prost(int64, repeated, tag = "2")]
    next_offsets: Vec<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct OffsetsValue {
    #[prost(int32, repeated, tag = "1")]
    queue_ids: Vec<i32>,
    #[prost(int64, repeated, tag = "2")]
    offsets: Vec<i64>,
    #[prost(int32, repeated, tag = "3")]
    reset_queue_ids: Vec<i32>,
    #[prost(int64, repeated, tag = "4")]
    reset_offsets: Vec<i64>,
    #[prost(message, optional, tag = "5")]
    start: Option<SubscriptionStart>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ScheduleValue {
    /// By queue id.
    #[prost(int64, repeated, tag = "1")]
    next: Vec<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct LocksValue {
    #[prost(message, repeated, tag = "1")]
    locks: Vec<LockValue>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct LockValue {
    #[prost(string, tag = "1")]
    topic: String,
    #[prost(int32, tag = "2")]
    queue_id: i32,
    #[prost(string, tag = "3")]
    client_id: String,
    #[prost(int64, tag = "4")]
    granted_ms: i64,
}

impl Key {
    fn encode(&self) -> Vec<u8> {
        match self {
            Key::Meta => vec![0],
            Key::Topic(name) => [&[1], name.as_bytes()].concat(),
            Key::Group(name) => [&[2], name.as_bytes()].concat(),
            // Names contain no control characters, so a zero byte separates group and topic.
            Key::Offsets(group, topic) => [&[3], group.as_bytes(), &[0], topic.as_bytes()].concat(),
            Key::Schedule => vec![4],
            Key::Locks(group) => [&[5], group.as_bytes()].concat(),
            Key::Ended(name) => [&[6], name.as_bytes()].concat(),
            // Fixed width, so that keys sort numerically.
            Key::Transactions(item) => [&[7], format!("{item:016x}").as_bytes()].concat(),
            Key::ResumedTransactions => vec![8],
            Key::Timers => vec![12],
            Key::RecalledTimers => vec![13],
            Key::RequestModes(group) => [&[21], group.as_bytes()].concat(),
            Key::Subscription(group, topic) => {
                [&[22], group.as_bytes(), &[0], topic.as_bytes()].concat()
            }
            Key::EarlyStart(group, topic) => {
                [&[23], group.as_bytes(), &[0], topic.as_bytes()].concat()
            }
            Key::Popped(queue) => [&[20], queue.item_name().as_bytes()].concat(),
            Key::LightQueue(name) => [&[40], name.as_bytes()].concat(),
            Key::LightQueuesBegin => vec![41],
            Key::Account(user) => [&[50], user.as_bytes()].concat(),
            Key::Audit(number) => [&[51], format!("{number:016x}").as_bytes()].concat(),
            Key::DoneInputs(pipeline, number) => numbered(60, &pipeline.item_name(), *number),
            Key::KeptQueue(topic, queue_id, last) => {
                numbered(61, &format!("{topic}\0{queue_id}"), *last)
            }
            Key::Row(gateway, key) => [&[70 + *gateway as u8], key.as_bytes()].concat(),
        }
    }
}

fn numbered(kind: u8, name: &str, number: Option<i64>) -> Vec<u8> {
    let number = number.map(|number| format!("\0{number:019}")).unwrap_or_default();
    [&[kind], name.as_bytes(), number.as_bytes()].concat()
}

impl State {
    /// Rebuilds the state from its key-value items.
    ///
    /// # Errors
    /// When an item does not decode, or the format version is missing.
    pub fn from_entries(
        entries: impl Iterator<Item = (Vec<u8>, Vec<u8>)>,
    ) -> Result<State, SnapshotError> {
        let mut state = State::default();
        let mut format = 0;
        for (key, value) in entries {
            inject_bug!(RestoresHalf => if key.first() == Some(&3) { continue });
            if key == [0] {
                let meta = MetaValue::decode(&value[..]).map_err(decode_error)?;
                // Check the format first, because the remaining items of another format may not decode.
                check_format(meta.format)?;
                format = meta.format;
                state.read_meta(&meta);
            } else {
                state.read_entry(&key, &value)?;
            }
        }
        check_format(format)?;
        state.note_if_broken();
        Ok(state)
    }

    /// Iterates over all encoded state items, in key order.
    pub fn entries(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> + '_ {
        self.keys().filter_map(|key| {
            let value = self.value(&key)?;
            Some((key.encode(), value))
        })
    }

    /// Iterates over the keys of all state items. Some keys may have no value.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> + '_ {
        let meta = std::iter::once(Key::Meta);
        let topics = self.topics.iter().map(|(name, _)| Key::Topic(Arc::clone(name)));
        let groups = self.groups.iter().map(|(name, _)| Key::Group(Arc::clone(name)));
        let offsets =
            self.offsets.iter().map(|(g, t, _)| Key::Offsets(Arc::clone(g), Arc::clone(t)));
        let schedule = std::iter::once(Key::Schedule);
        let locks = self.locks.iter().map(|(group, _)| Key::Locks(Arc::clone(group)));
        let ended = self.topics.ended.keys().map(|name| Key::Ended(Arc::clone(name)));
        let keys = meta.chain(topics).chain(groups).chain(offsets).chain(schedule);
        let transactions = self.transactions.items().map(Key::Transactions);
        let last = [Key::ResumedTransactions, Key::Timers, Key::RecalledTimers];
        let popped = self.popped.queues().map(|(queue, _)| Key::Popped(queue));
        let keys = keys.chain(locks).chain(ended).chain(transactions).chain(last).chain(popped);
        let modes = self.request_modes.groups().map(|group| Key::RequestModes(Arc::clone(group)));
        let keys =
            keys.chain(modes).chain(self.subscriptions.keys()).chain(self.early_starts.keys());
        let light = self.light_queues.names().map(|name| Key::LightQueue(Arc::clone(name)));
        let keys = keys.chain(light).chain([Key::LightQueuesBegin]);
        let accounts = self.accounts.iter().map(|(user, _)| Key::Account(Arc::clone(user)));
        let keys = keys.chain(accounts).chain(self.audit.numbers().map(Key::Audit));
        keys.chain(self.done_inputs.keys()).chain(self.kept_queues.keys()).chain(self.row_keys())
    }

    /// Returns a lower bound on the number of changed items other than topics.
    pub(crate) fn non_topic_change_count(&self) -> usize {
        self.changed.len().saturating_sub(self.topics.by_name.len())
    }

    /// Returns the bytes that were written to gateways' rows since the changes were last taken.
    pub(crate) fn changed_row_bytes(&self) -> usize {
        self.changed_row_bytes
    }

    /// Returns the items changed since the last call.
    pub fn take_changes(&mut self) -> Vec<Change> {
        self.assert_item(&Key::Meta);
        self.changed_row_bytes = 0;
        let mut keys = std::mem::take(&mut self.changed);
        for key in &keys {
            self.assert_item(key);
            if let Key::Topic(name) = key
                && let Some(topic) = self.topics.by_name.get_mut(name)
            {
                topic.dirty = false;
            }
        }
        keys.insert(Key::Meta);
        keys.iter().map(|key| (key.encode(), self.value(key))).collect()
    }

    /// Returns a checksum of the whole state.
    pub fn digest(&self) -> u32 {
        crc32fast::hash(&self.snapshot())
    }

    fn value(&self, key: &Key) -> Option<Vec<u8>> {
        match key {
            Key::Meta => Some(self.meta_value().encode_to_vec()),
            Key::Topic(name) => self.topics.get(name).map(|topic| {
                let value = TopicValue {
                    config_json: to_json(&*topic.config),
                    created_position: topic.created_position.0,
                    next_offsets: topic.queues.as_slice().to_vec(),
                    first_offsets: topic.begins.as_slice().to_vec(),
                    given_rules: topic.given_rules.clone(),
                    closed_at_ms: topic.closed_at_ms,
                };
                value.encode_to_vec()
            }),
            Key::Group(name) => self.groups.get(name).map(|config| to_json(&**config)),
            Key::Offsets(group, topic) => self.offsets.progress(group, topic).map(|progress| {
                let resets = self.offsets.resets_in(group, topic).into_iter().flatten();
                let (reset_queue_ids, reset_offsets) = resets.unzip();
                let value = OffsetsValue {
                    queue_ids: progress.keys().copied().collect(),
                    offsets: progress.values().copied().collect(),
                    reset_queue_ids,
                    reset_offsets,
                    start: self.offsets.recorded_start(group, topic),
                };
                value.encode_to_vec()
            }),
            // Absent until the first delivery, as in what older versions wrote.
            Key::Schedule => (!self.schedule.as_slice().is_empty())
                .then(|| ScheduleValue { next: self.schedule.as_slice().to_vec() }.encode_to_vec()),
            Key::Locks(group) => self.locks.of_group(group).map(|locks| {
                let locks = locks.iter().map(|((topic, queue_id), lock)| LockValue {
                    topic: topic.to_string(),
                    queue_id: *queue_id,
                    client_id: lock.client_id.to_string(),
                    granted_ms: lock.granted_ms,
                });
                LocksValue { locks: locks.collect() }.encode_to_vec()
            }),
            Key::Ended(name) => self.topics.ended.get(name).map(|ended| {
                let next_offsets = ended.queues.as_slice().to_vec();
                EndedValue { position: ended.position.0, next_offsets }.encode_to_vec()
            }),
            Key::Transactions(item) => self.transactions.encode_item(*item),
            Key::ResumedTransactions => self.transactions.encode_resumed(),
            Key::Timers => self.timers.encode_progress(),
            Key::RecalledTimers => self.timers.encode_recalled(),
            Key::Popped(queue) => self.popped.encode_item(queue),
            Key::RequestModes(group) => self.request_modes.encode_group(group),
            Key::Subscription(group, topic) => self.subscriptions.encode(group, topic),
            Key::EarlyStart(group, topic) => {
                self.early_starts.get(group, topic).map(|it| it.encode_to_vec())
            }
            Key::LightQueue(name) => self.light_queues.encode(name),
            Key::LightQueuesBegin => self.light_queues.encode_begin(),
            Key::Account(user) => self.accounts.get(user).map(|account| account.encode(user)),
            Key::Audit(number) => self.audit.encode(*number),
            Key::DoneInputs(pipeline, number) => self.done_inputs.encode(pipeline, *number),
            Key::KeptQueue(topic, queue_id, last) => {
                self.kept_queues.encode(topic, *queue_id, *last)
            }
            Key::Row(gateway, key) => self.rows(*gateway).get(key).map(|value| value.to_vec()),
        }
    }

    fn meta_value(&self) -> MetaValue {
        MetaValue {
            min_position: self.min_position.0,
            last_store_timestamp_ms: self.last_store_timestamp_ms,
            time_rewinds: Some(self.time_rewinds.clone())
                .filter(|it| *it != TimeRewinds::default()),
            topics_counter: self.topics.version.counter,
            topics_timestamp_ms: self.topics.version.timestamp,
            groups_counter: self.groups.version.counter,
            groups_timestamp_ms: self.groups.version.timestamp,
            offsets_counter: self.offsets_version.counter,
            offsets_timestamp_ms: self.offsets_version.timestamp,
            format: self.format(),
            lease_time_ms: self.locks.lease_time_ms(),
            void_indexes: self.voids.iter().map(|(index, _)| index.0).collect(),
            void_positions: self.voids.iter().map(|(_, position)| position.0).collect(),
            account_changes: self.accounts.changes(),
            retired_at_ms: self.retired_at_ms,
            storage: self.storage.if_used(),
            settings: (*self.settings).clone(),
        }
    }

    pub(super) fn format(&self) -> u32 {
        FORMAT + self.level
    }

    fn read_meta(&mut self, meta: &MetaValue) {
        let version =
            |counter, timestamp| DataVersion { counter, timestamp, ..DataVersion::default() };
        self.level = meta.format - FORMAT;
        let indexes = meta.void_indexes.iter().copied().map(LogIndex);
        self.voids = indexes.zip(meta.void_positions.iter().copied().map(Position)).collect();
        self.min_position = Position(meta.min_position);
        self.settings = Arc::new(meta.settings.clone());
        self.retired_at_ms = meta.retired_at_ms;
        self.storage = meta.storage.clone().unwrap_or_default();
        self.last_store_timestamp_ms = meta.last_store_timestamp_ms;
        self.time_rewinds = meta.time_rewinds.clone().unwrap_or_default();
        self.locks.restore_lease_time(meta.lease_time_ms);
        self.topics.version = version(meta.topics_counter, meta.topics_timestamp_ms);
        self.groups.version = version(meta.groups_counter, meta.groups_timestamp_ms);
        Arc::make_mut(&mut self.accounts).restore_changes(meta.account_changes);
        self.offsets_version = version(meta.offsets_counter, meta.offsets_timestamp_ms);
    }

    fn read_entry(&mut self, key: &[u8], value: &[u8]) -> Result<(), SnapshotError> {
        let (&kind, name) =
            key.split_first().ok_or_else(|| SnapshotError::Decode("empty key".to_owned()))?;
        let name = std::str::from_utf8(name).map_err(decode_error)?;
        match kind {
            1 => self.read_topic(name, value)?,
            2 => {
                let config = serde_json::from_slice(value).map_err(decode_error)?;
                self.groups.by_name.insert(Arc::from(name), Arc::new(config));
            }
            3 => self.read_offsets(name, value)?,
            4 => {
                let value = ScheduleValue::decode(value).map_err(decode_error)?;
                self.schedule = value.next.into();
            }
            5 => self.read_locks(name, value)?,
            6 => {
                let value = EndedValue::decode(value).map_err(decode_error)?;
                let position = Position(value.position);
                let ended = Ended { queues: value.next_offsets.into(), position };
                self.topics.ended.insert(Arc::from(name), ended);
            }
            7 => self.transactions.read_item(value).map_err(decode_error)?,
            8 => self.transactions.read_resumed(value).map_err(decode_error)?,
            12 => self.timers.read_progress(value).map_err(decode_error)?,
            13 => self.timers.read_recalled(value).map_err(decode_error)?,
            20 => self.popped.read_item(name, value)?,
            21 => self.request_modes.read_group(name, value).map_err(decode_error)?,
            22 | 23 => {
                let (group, topic) = name.split_once('\0').ok_or_else(|| {
                    SnapshotError::Decode("subscription without topic".to_owned())
                })?;
                match kind {
                    22 => self.subscriptions.read(group, topic, value).map_err(decode_error)?,
                    _ => self.early_starts.read(group, topic, value).map_err(decode_error)?,
                }
            }
            40 => self.light_queues.read(name, value).map_err(decode_error)?,
            41 => self.light_queues.read_begin(value).map_err(decode_error)?,
            50 => self.read_account(name, value).map_err(decode_error)?,
            51 => {
                let number = u64::from_str_radix(name, 16).map_err(decode_error)?;
                self.audit.read(number, value).map_err(decode_error)?;
            }
            60 => self.done_inputs.read(name, value)?,
            61 => self.kept_queues.read(name, value)?,
            70 | 71 => self.gateways[usize::from(kind - 70)].set(&Arc::from(name), Some(value)),
            other => return Err(SnapshotError::Decode(format!("unknown kind {other}"))),
        }
        Ok(())
    }

    fn read_topic(&mut self, name: &str, value: &[u8]) -> Result<(), SnapshotError> {
        let value = TopicValue::decode(value).map_err(decode_error)?;
        let config = serde_json::from_slice(&value.config_json).map_err(decode_error)?;
        let topic = Topic {
            config: Arc::new(config),
            created_position: Position(value.created_position),
            queues: value.next_offsets.into(),
            begins: value.first_offsets.into(),
            given_rules: value.given_rules,
            closed_at_ms: value.closed_at_ms,
            dirty: false,
        };
        self.topics.by_name.insert(Arc::from(name), topic);
        Ok(())
    }

    fn read_offsets(&mut self, name: &str, value: &[u8]) -> Result<(), SnapshotError> {
        let (group, topic) = name
            .split_once('\0')
            .ok_or_else(|| SnapshotError::Decode("offsets without topic".to_owned()))?;
        let value = OffsetsValue::decode(value).map_err(decode_error)?;
        let progress = value.queue_ids.into_iter().zip(value.offsets).collect();
        let resets = value.reset_queue_ids.into_iter().zip(value.reset_offsets).collect();
        self.offsets.restore(group, topic, progress, resets);
        if let Some(start) = value.start {
            self.offsets.set_start(group, topic, start);
        }
        Ok(())
    }

    fn read_locks(&mut self, name: &str, value: &[u8]) -> Result<(), SnapshotError> {
        let value = LocksValue::decode(value).map_err(decode_error)?;
        let locks = value.locks.into_iter().map(|lock| {
            let (client_id, granted_ms) = (Arc::from(lock.client_id), lock.granted_ms);
            ((Arc::from(lock.topic), lock.queue_id), QueueLock { client_id, granted_ms })
        });
        self.locks.restore(name, locks.collect());
        Ok(())
    }
}

pub(super) fn check_format(format: u32) -> Result<(), SnapshotError> {
    match format {
        0 => Err(SnapshotError::Format(0)),
        newer if newer > FORMAT + LEVEL => Err(SnapshotError::Newer(newer)),
        _ => Ok(()),
    }
}

pub(super) fn decode_error(error: impl std::fmt::Display) -> SnapshotError {
    SnapshotError::Decode(error.to_string())
}
