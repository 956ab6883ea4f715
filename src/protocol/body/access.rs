//! Users and what they may do (3001 to 3010).

use serde::{Deserialize, Serialize};

use crate::credentials::Secret;
use crate::fastjson::JsonBody;
use crate::lenient;

/// A user, or what is to change about one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UserInfo {
    /// The secret with which the user's clients sign their requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    /// `enable` or `disable`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_status: Option<String>,
    /// `Super` or `Normal`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_type: Option<String>,
    /// The user's name.
    #[serde(deserialize_with = "lenient::null_default")]
    pub username: String,
}

impl JsonBody for UserInfo {
    const WHAT: &'static str = "user";
}

/// What a user may do.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AclInfo {
    /// The rules, at most one list of each type.
    #[serde(deserialize_with = "lenient::null_default")]
    pub policies: Vec<PolicyInfo>,
    /// The user, `User:` and the name.
    #[serde(deserialize_with = "lenient::null_default")]
    pub subject: String,
}

impl JsonBody for AclInfo {
    const WHAT: &'static str = "list of a user's rights";
}

/// Rules of one type.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyInfo {
    /// The rules.
    #[serde(deserialize_with = "lenient::null_default")]
    pub entries: Vec<PolicyEntryInfo>,
    /// `Custom`, or `Default` for rules that count where no custom one matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy_type: Option<String>,
}

/// One rule.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyEntryInfo {
    /// What it is about, such as `Pub` and `Sub`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub actions: Vec<String>,
    /// `Allow` or `Deny`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub decision: String,
    /// To what it applies, such as `Topic:Orders`, `Group:shop*` or `*`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub resource: String,
    /// The addresses or networks from which it applies; all if there are none.
    #[serde(deserialize_with = "lenient::null_default")]
    pub source_ips: Vec<String>,
}

/// Several users.
pub type UserList = Vec<UserInfo>;
/// The rights of several users.
pub type AclList = Vec<AclInfo>;
