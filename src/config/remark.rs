//! All configuration warnings logged at startup: the [`Finding`]s, plus warnings for which [`Finding`] has no variant.

use tracing::warn;

use super::Finding;
use super::error::quote_or_comment_hint;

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
        /// The key.
        key: String,
        /// Its value.
        value: String,
        /// The value that is used instead.
        counts_as: String,
    },
    /// A string value contains quotes or a trailing comment, which are treated as part of the value.
    TakenWhole {
        /// The key.
        key: String,
        /// Its value.
        value: String,
    },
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

impl Remark {
    /// The finding, if this is one.
    pub(super) fn into_finding(self) -> Option<Finding> {
        match self {
            Remark::Finding(finding) => Some(finding),
            _ => None,
        }
    }

    /// Writes the remark to the log.
    pub fn log(&self, origin: &str) {
        match self {
            Remark::Finding(finding) => finding.log(origin),
            Remark::Alone => warn!(
                origin,
                "no Raft group is named: this broker is a group of one, and nothing is replicated. For a \
                 group of three give each member a file with dLegerGroup, dLegerPeers and dLegerSelfId, \
                 and an empty storePathRootDir"
            ),
            Remark::CountsAs { key, value, counts_as } => {
                warn!(origin, key, value, counts_as, "invalid value replaced, as in RocketMQ");
            }
            Remark::TakenWhole { key, value } => {
                let advice = quote_or_comment_hint(value).trim_start_matches("; ");
                warn!(
                    origin,
                    key, value, advice, "quotes and comments are part of the value, as in RocketMQ"
                );
            }
            Remark::MessageExceedsFrame { max_message_size } => warn!(
                origin,
                max_message_size,
                "the largest messages are refused all the same, because memoryBudgetBytes has no room for them: \
                 make it eight times maxMessageSize, or remove the key"
            ),
            Remark::OneDirectory { used } => warn!(
                origin,
                used,
                "storePathDLedgerCommitLog lists several directories, but the whole log lies in one: see that \
                 its disk is large enough, or messages are deleted early"
            ),
        }
    }
}

impl From<Finding> for Remark {
    fn from(finding: Finding) -> Remark {
        Remark::Finding(finding)
    }
}
