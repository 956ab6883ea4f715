//! Non-fatal warnings about a valid configuration.

use tracing::{info, warn};

use super::error::quote_or_comment_hint;
use super::ignored::{self, IgnoredKeys};
use super::{KeySpec, Properties};

/// A configuration warning, logged at startup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Warning {
    /// The key is unknown, most likely because of a typing error.
    Unknown {
        /// Its name, or its line if it may be part of a secret.
        key: String,
        /// The most similar known key.
        similar: Option<&'static str>,
    },
    /// The key belongs to RocketMQ and has no effect here.
    NoEffect {
        key: String,
        /// Why it has no effect.
        reason: &'static str,
        /// Whether the user probably relies on the key, which warrants a warning.
        missed: bool,
    },
    /// The key occurs more than once; the last value counts.
    Duplicate { key: String },
    /// Delayed messages may outlive the retention time.
    DelayOutlivesMessage {
        /// The longest delay of `messageDelayLevel`, in hours.
        delay_hours: i64,
        /// `fileReservedTime`.
        reserved_hours: u64,
    },
    /// The configured way to export metrics is not supported.
    NotExported {
        /// `metricsExporterType`.
        exporter: String,
    },
    /// The broker name that clients see differs from the Raft group name that identifies the members and their data.
    NamesDiffer {
        /// `brokerName`.
        broker_name: String,
        /// `dLegerGroup`.
        group: String,
    },
    /// The broker runs as a single-member group, because no Raft group is configured.
    Alone,
    /// A value is coerced to a different one, as in RocketMQ.
    CountsAs {
        key: String,
        value: String,
        /// The value that is used instead.
        counts_as: String,
    },
    /// A string value contains quotes or a trailing comment, which are treated as part of the value.
    TakenWhole { key: String, value: String },
    /// Messages of `maxMessageSize` are rejected, because `memoryBudgetBytes` is too small for them.
    MessageExceedsFrame {
        /// `maxMessageSize`.
        max_message_size: usize,
    },
    /// `storePathDLedgerCommitLog` lists several directories.
    OneDirectory {
        /// The directory that holds the log.
        used: String,
    },
}

impl Warning {
    /// The warnings about the keys of `properties`.
    pub(crate) fn of_keys(
        properties: &Properties,
        known: &'static [KeySpec],
        ignored: &'static [IgnoredKeys],
    ) -> Vec<Warning> {
        let mention = |key: &str| match similar(key, known).is_some() || ignored::is_known(key) {
            true => key.to_owned(),
            false => properties.mention(key),
        };
        let mut warnings = Vec::new();
        for (key, _) in properties.iter() {
            if known.iter().any(|spec| spec.names().any(|name| name == key)) {
                continue;
            }
            let group = ignored.iter().find(|group| group.keys.contains(&key));
            warnings.push(match group {
                Some(IgnoredKeys { reason, missed, .. }) => {
                    Warning::NoEffect { key: key.to_owned(), reason, missed: *missed }
                }
                None => Warning::Unknown { key: mention(key), similar: similar(key, known) },
            });
        }
        let duplicates = properties.duplicates().iter();
        warnings.extend(duplicates.map(|key| Warning::Duplicate { key: mention(key) }));
        warnings
    }

    /// Writes the warning to the log.
    pub fn log(&self, origin: &str) {
        match self {
            Warning::Unknown { key, similar: Some(similar) } => {
                warn!(origin, key, "unknown key; did you mean {similar}?");
            }
            Warning::Unknown { key, similar: None } => warn!(origin, key, "unknown key"),
            Warning::NoEffect { key, reason, missed: true } => {
                warn!(origin, key, reason, "key has no effect here");
            }
            Warning::NoEffect { key, reason, missed: false } => {
                info!(origin, key, reason, "key has no effect here");
            }
            Warning::Duplicate { key } => {
                warn!(origin, key, "key given twice, the last one counts")
            }
            Warning::DelayOutlivesMessage { delay_hours, reserved_hours } => warn!(
                origin,
                delay_hours,
                reserved_hours,
                "a delay of messageDelayLevel is not shorter than fileReservedTime: many such \
                 messages keep old segments on the disk until they are due"
            ),
            Warning::NotExported { exporter } => warn!(
                origin,
                exporter,
                "this metricsExporterType is not supported: no metrics are exported; use PROM"
            ),
            Warning::NamesDiffer { broker_name, group } => warn!(
                origin,
                broker_name,
                group,
                "brokerName and dLegerGroup differ; clients see brokerName, the log carries \
                 dLegerGroup, and all members need the same pair"
            ),
            Warning::Alone => warn!(
                origin,
                "no Raft group is named: this broker is a group of one, and nothing is replicated. \
                 docs/start/master-slave.md leads to a group of three with the data kept"
            ),
            Warning::CountsAs { key, value, counts_as } => {
                warn!(origin, key, value, counts_as, "invalid value replaced, as in RocketMQ");
            }
            Warning::TakenWhole { key, value } => {
                let advice = quote_or_comment_hint(value).trim_start_matches("; ");
                warn!(
                    origin,
                    key, value, advice, "quotes and comments are part of the value, as in RocketMQ"
                );
            }
            Warning::MessageExceedsFrame { max_message_size } => warn!(
                origin,
                max_message_size,
                "the largest messages are refused all the same, because memoryBudgetBytes has no room for them: \
                 make it eight times maxMessageSize, or remove the key"
            ),
            Warning::OneDirectory { used } => warn!(
                origin,
                used,
                "storePathDLedgerCommitLog lists several directories, but the whole log lies in one: see that \
                 its disk is large enough, or messages are deleted early"
            ),
        }
    }
}

/// The known key that differs by at most two edits. Upper and lower case count as equal.
fn similar(key: &str, known: &'static [KeySpec]) -> Option<&'static str> {
    let names = known.iter().flat_map(KeySpec::names);
    let lower = key.to_ascii_lowercase();
    let distances =
        names.map(|name| (strsim::levenshtein(&lower, &name.to_ascii_lowercase()), name));
    distances.filter(|(distance, _)| *distance <= 2).min().map(|(_, name)| name)
}
