//! Errors of a configuration. Every message names the key and its value, and says what to write instead.

use std::io;

use raftmq_protocol::credentials::Secret;
use thiserror::Error;

use super::properties::PropertiesError;

/// A configuration that cannot be used.
#[derive(Debug, Error)]
#[error("{origin}: {problem}")]
pub struct ConfigError {
    /// The file, or another source of the text.
    pub origin: String,
    /// What is wrong.
    pub problem: Problem,
}

/// What is wrong with a configuration.
#[derive(Debug, Error)]
pub enum Problem {
    /// The file could not be read.
    #[error("cannot be read: {0}{advice}", advice = advice(.0))]
    Unreadable(#[from] io::Error),
    /// The text is not a properties file.
    #[error(transparent)]
    Syntax(#[from] PropertiesError),
    /// The key does not take this value.
    #[error("{key}={} is not valid: expected {expected}{}", without_secret(.value), quote_or_comment_hint(.value))]
    Value {
        key: String,
        value: String,
        /// A description of the values that the key takes.
        expected: String,
    },
    /// The key is unknown, and resembles a switch for access or TLS.
    #[error(
        "the key {} is unknown, so it would protect nothing; write {switch}, or remove the line",
        .key.escape_default()
    )]
    Misspelt { key: String, switch: &'static str },
    /// A required key is missing.
    #[error("{key} is missing; {fix}")]
    Missing {
        key: &'static str,
        /// The suggested fix.
        fix: String,
    },
    /// The file names no member, and no member has an address of this machine.
    #[error("dLegerSelfId is missing; {fix}")]
    NoOwnAddress {
        /// The suggested fix.
        fix: String,
    },
    /// The value contradicts other settings.
    #[error("{key}={} does not fit the other settings: {reason}; {fix}", without_secret(.value))]
    Contradiction {
        /// The key to change.
        key: &'static str,
        value: String,
        /// The key or rule that it contradicts.
        reason: String,
        /// The suggested fix.
        fix: String,
    },
}

impl Problem {
    /// Whether the same file may work later, because only an address or the resolution of a host name is missing.
    pub fn is_transient(&self) -> bool {
        matches!(self, Problem::NoOwnAddress { .. })
    }
}

/// Masks the end of a value that has run into a secret, as after a lost line end or a trailing backslash.
pub(super) fn without_secret(value: &str) -> String {
    let lower = value.to_ascii_lowercase();
    let ends = ["password", "secretkey"].into_iter().flat_map(|word| lower.match_indices(word));
    let ends = ends.map(|(at, word)| at + word.len());
    match ends.filter(|end| lower[*end..].starts_with(['=', ':', '"', '\'', ' ', '\t'])).min() {
        Some(end) => format!("{}{}", &value[..end], Secret::MASK),
        None => value.to_owned(),
    }
}

/// Returns a hint for a value with quotes or a trailing comment: Java properties support neither.
pub(super) fn quote_or_comment_hint(value: &str) -> &'static str {
    if value.len() > 1 && value.starts_with(['"', '\'']) && value.ends_with(['"', '\'']) {
        "; write it without quotes"
    } else if value.contains(" #") || value.contains("\t#") {
        "; a comment needs a line of its own"
    } else {
        ""
    }
}

/// Advice for a file that cannot be read. Errors in its content carry their own advice.
fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotFound => "; check the path given with -c",
        io::ErrorKind::PermissionDenied => "; let this user read it",
        io::ErrorKind::IsADirectory => "; give a file with -c",
        _ => "",
    }
}
