//! The released forms of a [`Warning`]. Programs match on [`Finding`] exhaustively, so it cannot grow.

use crate::ignored::IgnoredKeys;
use crate::{KeySpec, Properties, Warning};

/// A configuration warning of a kind that the first release had.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// The key is unknown, most likely because of a typing error.
    Unknown {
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
}

/// A configuration warning.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remark {
    /// A finding of [`Configuration::from_properties`](super::Configuration::from_properties).
    Finding(Finding),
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

impl Finding {
    /// The findings about the keys of `properties`.
    pub fn of_keys(
        properties: &Properties,
        known: &'static [KeySpec],
        ignored: &'static [IgnoredKeys],
    ) -> Vec<Finding> {
        findings(remarks(Warning::of_keys(properties, known, ignored)))
    }

    /// Writes the finding to the log.
    pub fn log(&self, origin: &str) {
        Remark::from(self.clone()).log(origin);
    }
}

impl Remark {
    /// Writes the remark to the log.
    pub fn log(&self, origin: &str) {
        self.clone().into_warning().log(origin);
    }
}

impl From<Finding> for Remark {
    fn from(finding: Finding) -> Remark {
        Remark::Finding(finding)
    }
}

pub(super) fn remarks(warnings: Vec<Warning>) -> Vec<Remark> {
    warnings.into_iter().map(Remark::of).collect()
}

/// Keeps the remarks that are findings.
pub(super) fn findings(remarks: Vec<Remark>) -> Vec<Finding> {
    let finding = |remark| match remark {
        Remark::Finding(finding) => Some(finding),
        _ => None,
    };
    remarks.into_iter().filter_map(finding).collect()
}

/// Converts both ways between the variants of the same name.
macro_rules! conversions {
    (findings: $($finding:ident $fields:tt),*; remarks: $($remark:ident $({ $($field:ident),* })?),*;) => {
        impl Remark {
            fn of(warning: Warning) -> Remark {
                match warning {
                    $(Warning::$finding $fields => Remark::Finding(Finding::$finding $fields),)*
                    $(Warning::$remark $({ $($field),* })? => Remark::$remark $({ $($field),* })?,)*
                }
            }

            pub(super) fn into_warning(self) -> Warning {
                match self {
                    $(Remark::Finding(Finding::$finding $fields) => Warning::$finding $fields,)*
                    $(Remark::$remark $({ $($field),* })? => Warning::$remark $({ $($field),* })?,)*
                }
            }
        }
    };
}

conversions! {
    findings:
        Unknown { key, similar },
        NoEffect { key, reason, missed },
        Duplicate { key },
        DelayOutlivesMessage { delay_hours, reserved_hours },
        NotExported { exporter },
        NamesDiffer { broker_name, group };
    remarks:
        Alone,
        CountsAs { key, value, counts_as },
        TakenWhole { key, value },
        MessageExceedsFrame { max_message_size },
        OneDirectory { used };
}
