//! The journal of the application's traffic: one line of JSON for each event of a message.

use std::fs::File;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;

use raftmq_base::output;
use serde::{Deserialize, Serialize};

/// The journal has this much of a body.
const BODY_BYTES_MAX: usize = 4 << 10;
const EXAMPLE_CHARACTERS_MAX: usize = 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Protocol {
    Remoting,
    Grpc,
    Mqtt,
    Amqp,
}

impl Protocol {
    pub(super) fn name(self) -> &'static str {
        match self {
            Protocol::Remoting => "remoting",
            Protocol::Grpc => "grpc",
            Protocol::Mqtt => "mqtt",
            Protocol::Amqp => "amqp",
        }
    }
}

/// What happened to a message. `docs/applications/chaos.md` describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Event {
    Acknowledged,
    Refused,
    AnswerDropped,
    Unanswered,
    Unconfirmed,
    Delivered,
    Committed,
    CommitDropped,
    Returned,
    TransactionCommitted,
    TransactionRolledBack,
    TransactionEndDropped,
}

/// What identifies a message to the application.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Message {
    pub topic: String,
    pub id: String,
    pub keys: Vec<String>,
    pub body: String,
    /// Equal for a send and its repetition, which may have another id.
    #[serde(skip)]
    pub fingerprint: u64,
    /// Whether the send opens a transaction.
    #[serde(skip)]
    pub is_half: bool,
}

/// A line of the journal.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Entry {
    pub at_ms: u64,
    pub event: Event,
    pub protocol: Protocol,
    /// The consumer group, AMQP queue or MQTT client. Empty for a send.
    pub group: String,
    #[serde(flatten)]
    pub message: Message,
    /// The fault that began last.
    pub fault: Option<String>,
}

pub(super) fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

impl Message {
    pub(super) fn new(topic: &str, id: &str, keys: Vec<String>, body: &[u8]) -> Message {
        Message {
            topic: topic.to_owned(),
            id: id.to_owned(),
            body: String::from_utf8_lossy(&body[..body.len().min(BODY_BYTES_MAX)]).into_owned(),
            fingerprint: hash((topic, &keys, body)),
            keys,
            is_half: false,
        }
    }
}

impl std::fmt::Display for Message {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let body = String::from_iter(self.body.chars().take(EXAMPLE_CHARACTERS_MAX));
        let parts = [
            ("topic", &self.topic),
            ("key", &self.keys.join(" ")),
            ("id", &self.id),
            ("body", &body),
        ];
        let parts =
            parts.iter().filter(|it| !it.1.is_empty()).map(|(name, it)| format!("{name} {it}"));
        f.write_str(&output::escaped(&Vec::from_iter(parts).join(", ")))
    }
}

impl Entry {
    /// Appends the line with one write, because a test may read the journal while it grows.
    pub(super) fn write(&self, mut file: &File) -> io::Result<()> {
        file.write_all((serde_json::to_string(self)? + "\n").as_bytes())
    }
}

pub(super) fn read(path: &Path) -> io::Result<impl Iterator<Item = io::Result<Entry>>> {
    let lines = BufReader::new(File::options().read(true).open(path)?).lines();
    Ok(lines.map(|line| Ok(serde_json::from_str(&line?)?)))
}
