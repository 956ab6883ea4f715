//! Non-fatal warnings about a valid configuration.

use tracing::{info, warn};

use super::ignored::IgnoredKeys;
use super::{KeySpec, Properties};

/// A configuration warning. Callers match on this enum exhaustively, so add new kinds to [`Remark`](super::Remark)
/// instead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// The key is unknown, most likely because of a typing error.
    Unknown {
        /// The key.
        key: String,
        /// The most similar known key.
        similar: Option<&'static str>,
    },
    /// The key belongs to RocketMQ and has no effect here.
    NoEffect {
        /// The key.
        key: String,
        /// Why it has no effect.
        reason: &'static str,
        /// Whether the user probably relies on the key, which warrants a warning.
        missed: bool,
    },
    /// The key occurs more than once; the last value counts.
    Duplicate {
        /// The key.
        key: String,
    },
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
}

impl Finding {
    /// The findings about the keys of `properties`.
    pub fn of_keys(
        properties: &Properties,
        known: &'static [KeySpec],
        ignored: &'static [IgnoredKeys],
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (key, _) in properties.iter() {
            if known.iter().any(|spec| spec.names().any(|name| name == key)) {
                continue;
            }
            let group = ignored.iter().find(|group| group.keys.contains(&key));
            findings.push(match group {
                Some(IgnoredKeys { reason, missed, .. }) => {
                    Finding::NoEffect { key: key.to_owned(), reason, missed: *missed }
                }
                None => Finding::Unknown { key: key.to_owned(), similar: similar(key, known) },
            });
        }
        let duplicates = properties.duplicates().iter();
        findings.extend(duplicates.map(|key| Finding::Duplicate { key: key.clone() }));
        findings
    }

    /// Writes the finding to the log.
    pub fn log(&self, origin: &str) {
        match self {
            Finding::Unknown { key, similar: Some(similar) } => {
                warn!(origin, key, "unknown key; did you mean {similar}?");
            }
            Finding::Unknown { key, similar: None } => warn!(origin, key, "unknown key"),
            Finding::NoEffect { key, reason, missed: true } => {
                warn!(origin, key, reason, "key has no effect here");
            }
            Finding::NoEffect { key, reason, missed: false } => {
                info!(origin, key, reason, "key has no effect here");
            }
            Finding::Duplicate { key } => {
                warn!(origin, key, "key given twice, the last one counts")
            }
            Finding::DelayOutlivesMessage { delay_hours, reserved_hours } => warn!(
                origin,
                delay_hours,
                reserved_hours,
                "a delay of messageDelayLevel is not shorter than fileReservedTime: many such \
                 messages keep old segments on the disk until they are due"
            ),
            Finding::NotExported { exporter } => warn!(
                origin,
                exporter,
                "this metricsExporterType is not supported: no metrics are exported; use PROM"
            ),
            Finding::NamesDiffer { broker_name, group } => warn!(
                origin,
                broker_name,
                group,
                "brokerName and dLegerGroup differ; clients see brokerName, the log carries \
                 dLegerGroup, and all members need the same pair"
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
