//! The audit log of admin changes (raftmq-specific request 9006).

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;

/// One page of the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AuditLog {
    /// The sequence number of the next change.
    pub next: u64,
    /// The changes, oldest first.
    pub records: Vec<ChangeRecord>,
}

impl JsonBody for AuditLog {
    const WHAT: &'static str = "list of audit records";
}

/// One audit record.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ChangeRecord {
    /// The change's sequence number within the broker group.
    pub number: u64,
    /// Time of the change, in milliseconds since 1970.
    pub timestamp: i64,
    /// The user; empty if authentication is disabled.
    pub user: String,
    /// The address from which the request came.
    pub address: String,
    /// The request, by its name in RocketMQ.
    pub request: String,
    /// The changed resource.
    pub resource: String,
    /// The old value; empty if the resource did not exist.
    pub before: String,
    /// The new value; empty if the resource was deleted.
    pub after: String,
}

/// How the description of an account begins if its passwords have changed.
const PASSWORD_CHANGE: &str = r#"{"password":""#;

impl ChangeRecord {
    /// Adds to the JSON of an account what has happened to its passwords. It comes first, because long texts are cut.
    #[doc(hidden)]
    pub fn with_password_change(account: &str, change: &str) -> String {
        debug_assert!(!change.contains(['"', '\\']), "the text needs no escapes");
        format!(r#"{PASSWORD_CHANGE}{change}",{}"#, account.trim_start_matches('{'))
    }

    /// Removes what [`ChangeRecord::with_password_change`] has added.
    #[doc(hidden)]
    pub fn without_password_change(text: &str) -> String {
        let rest = text.strip_prefix(PASSWORD_CHANGE).and_then(|it| it.split_once(r#"","#));
        rest.map_or_else(|| text.to_owned(), |(_, rest)| format!("{{{rest}"))
    }
}
