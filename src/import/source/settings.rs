//! The directory `config` of a RocketMQ store: topics, groups, their offsets, and how far waiting messages are.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Buf as _;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use super::files;
use crate::import::error::ImportError;
use crate::protocol::body::RequestModeBody;
use crate::protocol::group::SubscriptionGroupConfig;
use crate::protocol::topic::TopicConfig;
use crate::protocol::{fastjson, light_queue, names};
use crate::text_file;

/// The directories of features that are not imported, with the words for the report.
const DIRECTORIES_NOT_TAKEN: [(&str, &str); 6] = [
    ("config/users", "users and their rights (config/users)"),
    ("config/topics", "topics in RocksDB (config/topics); topics.json is used"),
    ("config/rdb", "settings and offsets in RocksDB (config/rdb); the JSON files are used"),
    (
        "config/metadata",
        "settings and offsets in RocksDB (config/metadata); the JSON files are used",
    ),
    ("kvStore", "unacknowledged popped messages that are noted in RocksDB (kvStore)"),
    ("compaction/compactionLog", "messages that only a compacted topic still has (compaction)"),
];
/// The same for tables, each with its file.
const TABLES_NOT_TAKEN: [(&str, &str, &str); 3] = [
    ("tieredStoreMetadata.json", "topicMetadataTable", "messages that only tiered storage has"),
    ("topicQueueMapping.json", "topicQueueMappingInfoMap", "the queue mappings of static topics"),
    ("subscriptionGroup.json", "forbiddenTable", "topics that a group is forbidden to read"),
];

#[derive(Debug, Default)]
pub struct Settings {
    /// The topics that are imported, by their whole names.
    pub topics: BTreeMap<String, TopicConfig>,
    /// The other topics, with the reason.
    pub refused_topics: BTreeMap<String, &'static str>,
    pub groups: BTreeMap<String, SubscriptionGroupConfig>,
    /// By `topic@group` and queue.
    offsets: BTreeMap<String, BTreeMap<i32, i64>>,
    /// By topic and group.
    pub request_modes: BTreeMap<String, BTreeMap<String, RequestModeBody>>,
    /// For each delay level, the offset of its first waiting message.
    pub delay_offsets: BTreeMap<i32, i64>,
    /// The timer wheel has taken in the timers below this offset, and delivered those that were due before this time.
    pub timer_offset: i64,
    pub timer_read_ms: i64,
}

impl Settings {
    pub fn read(root: &Path, without_topics: &[String]) -> Result<Settings, ImportError> {
        let mut settings = Settings {
            groups: table(root, "subscriptionGroup.json", "subscriptionGroupTable")?,
            offsets: table(root, "consumerOffset.json", "offsetTable")?,
            request_modes: table(root, "messageRequestMode.json", "messageRequestModeMap")?,
            delay_offsets: table(root, "delayOffset.json", "offsetTable")?,
            ..Settings::default()
        };
        let topics: BTreeMap<String, TopicConfig> = table(root, "topics.json", "topicConfigTable")?;
        if topics.is_empty() {
            let reason = "it is missing or names no topic".to_owned();
            return Err(ImportError::Settings { path: root.join("config/topics.json"), reason });
        }
        for (name, mut config) in topics.into_iter().filter(|(name, _)| !is_internal(name)) {
            config.topic_name = names::kept_topic(name.clone());
            let is_unwanted = without_topics.contains(&name);
            if let Some(reason) = is_unwanted.then_some("--without-topic").or(refusal(&config)) {
                settings.refused_topics.insert(name, reason);
            } else {
                settings.topics.insert(name, config);
            }
        }
        let path = root.join("config/timercheck");
        let checkpoint = files::if_present(std::fs::read(&path), &path)?.unwrap_or_default();
        if let Some(mut fields) = checkpoint.get(..3 * size_of::<i64>()) {
            let (read_ms, _flushed, offset) =
                (fields.get_i64(), fields.get_i64(), fields.get_i64());
            (settings.timer_read_ms, settings.timer_offset) = (read_ms, offset);
        }
        Ok(settings)
    }

    pub fn offset(&self, topic: &str, group: &str, queue_id: i32) -> Option<i64> {
        self.offsets.get(&format!("{topic}@{group}"))?.get(&queue_id).copied()
    }

    /// Topic, group, queue and offset of what groups have committed in imported topics.
    pub fn offsets(&self) -> impl Iterator<Item = (&str, &str, i32, i64)> {
        let named =
            self.offsets.iter().filter_map(|(key, queues)| Some((key.split_once('@')?, queues)));
        let all = named.flat_map(|((topic, group), queues)| {
            queues.iter().map(move |(queue_id, offset)| (topic, group, *queue_id, *offset))
        });
        all.filter(|(topic, _, queue_id, offset)| {
            self.topics.contains_key(*topic) && is_place(*queue_id, *offset)
        })
    }
}

/// Whether a queue can have this number and offset. No checksum protects them in RocketMQ's files.
pub fn is_place(queue_id: i32, offset: i64) -> bool {
    u16::try_from(queue_id).is_ok() && (0..i64::MAX / 2).contains(&offset)
}

/// Whether a broker keeps the topic for itself. raftmq creates its own.
pub fn is_internal(topic: &str) -> bool {
    let own = [
        names::AUTO_CREATE_TOPIC,
        names::SCHEDULE_TOPIC,
        names::TRANSACTION_HALF_TOPIC,
        names::TRANSACTION_OP_TOPIC,
    ];
    own.contains(&topic) || topic.starts_with(names::SYSTEM_TOPIC_PREFIX)
}

fn refusal(config: &TopicConfig) -> Option<&'static str> {
    if names::validate_topic(&config.topic_name).is_err() {
        return Some("raftmq does not allow its name");
    }
    let has_batches = config.attributes.get("queue.type").is_some_and(|kind| kind == "BatchCQ");
    has_batches.then_some("its queue.type is BatchCQ")
}

/// The features that a store has used and that are not imported.
pub fn features_not_taken(root: &Path) -> Result<Vec<&'static str>, ImportError> {
    let mut features = Vec::new();
    for (directory, feature) in DIRECTORIES_NOT_TAKEN {
        if !files::names(&root.join(directory))?.is_empty() {
            features.push(feature);
        }
    }
    for (file, key, feature) in TABLES_NOT_TAKEN {
        if !table::<BTreeMap<String, IgnoredAny>>(root, file, key)?.is_empty() {
            features.push(feature);
        }
    }
    if files::names(&root.join("consumequeue"))?.iter().any(|topic| light_queue::is_light(topic)) {
        features.push("light queues and lite topics; their messages are in the parent topics");
    }
    Ok(features)
}

/// One table of a JSON file. As in RocketMQ, the backup stands in for a file that is missing or empty.
fn table<T: DeserializeOwned + Default>(
    root: &Path,
    file: &str,
    key: &str,
) -> Result<T, ImportError> {
    for name in [file.to_owned(), format!("{file}.bak")] {
        let path = root.join("config").join(name);
        let text = files::if_present(text_file::read(&path), &path)?.unwrap_or_default();
        if !text.is_empty() {
            let failed = |reason| ImportError::Settings { path: path.clone(), reason };
            let tables = fastjson::decode::<BTreeMap<String, Value>>(text.as_bytes(), "file");
            let table = tables.map_err(|error| failed(error.to_string()))?.remove(key);
            let table = serde_json::from_value::<Option<T>>(table.unwrap_or_default());
            return Ok(table.map_err(|error| failed(error.to_string()))?.unwrap_or_default());
        }
    }
    Ok(T::default())
}
