//! Bodies of the user and ACL requests (codes 3001 to 3010, 9050 and 9051).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::credentials::Secret;
use crate::fastjson::JsonBody;
use crate::lenient;

/// A user, or a partial update of a user.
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

/// A user with the old password of a rotation.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UserDetails {
    #[serde(flatten)]
    pub info: UserInfo,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_password: Option<OldPassword>,
}

impl UserDetails {
    /// The field with which a request for users asks for their old passwords too. RocketMQ's tools get none.
    pub const WANTED: &str = "raftOldPasswords";
}

impl JsonBody for UserDetails {
    const WHAT: &'static str = "user";
}

/// A password that was replaced, and is still valid.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OldPassword {
    /// Only super users get it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<Secret>,
    /// When it expires, by the group's clock.
    pub until_ms: i64,
    /// How long it stays valid. A copy uses this, so that it does not depend on the tool's clock.
    pub left_ms: i64,
}

/// What one member knows about the clients that sign as a user.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UserConnections {
    pub broker_name: String,
    /// The member's name, such as `n0`.
    pub member: String,
    /// When the member started. It knows nothing from before.
    pub since_ms: i64,
    /// Whether the member checks signatures. Otherwise it sees no user.
    pub authenticates: bool,
    /// Whether the member has an account of this name, or has seen one sign.
    pub has_user: bool,
    /// When the user's old password expires, if it has a valid one.
    pub old_password_until_ms: Option<i64>,
    /// The last use of each valid password that the member has seen.
    pub last_uses: Vec<PasswordUse>,
    /// The connections, first those that do not use the current password.
    pub connections: Vec<PasswordUse>,
    /// Whether a limit has left connections out.
    pub is_partial: bool,
    /// The other members of the group by name, each with its address if that is known.
    pub others: BTreeMap<String, Option<String>>,
}

impl JsonBody for UserConnections {
    const WHAT: &'static str = "list of a user's connections";
}

/// A client's last use of a password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PasswordUse {
    pub password: PasswordKind,
    /// `remoting`, `nameServer`, `grpc`, `mqtt` or `amqp`.
    pub protocol: String,
    /// The client's address, with its port if that is known.
    pub address: String,
    pub last_used_ms: i64,
}

/// With what a client has signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PasswordKind {
    /// The old password of a rotation.
    Old,
    /// A password that is not valid any more.
    Invalid,
    /// The servers' secret, for a user with the name of their access key.
    Servers,
    /// No password: a certificate, or MQTT's anonymous user.
    None,
    Current,
}

/// A user's access control list.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AclInfo {
    /// The rules, at most one list of each type.
    #[serde(deserialize_with = "lenient::null_default")]
    pub policies: Vec<PolicyInfo>,
    /// The principal: `User:` followed by the user name.
    #[serde(deserialize_with = "lenient::null_default")]
    pub subject: String,
}

impl JsonBody for AclInfo {
    const WHAT: &'static str = "user's ACL";
}

/// The ACL rules of one policy type.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyInfo {
    /// The rules.
    #[serde(deserialize_with = "lenient::null_default")]
    pub entries: Vec<PolicyEntryInfo>,
    /// `Custom`, or `Default` for rules that apply if no custom rule matches.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy_type: Option<String>,
}

/// One ACL rule.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyEntryInfo {
    /// The actions that the rule covers, such as `Pub` and `Sub`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub actions: Vec<String>,
    /// `Allow` or `Deny`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub decision: String,
    /// The resource pattern, such as `Topic:Orders`, `Group:shop*` or `*`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub resource: String,
    /// The source addresses or networks to which the rule applies. Empty means all.
    #[serde(deserialize_with = "lenient::null_default")]
    pub source_ips: Vec<String>,
}

pub type UserList = Vec<UserInfo>;
/// The ACLs of several users.
pub type AclList = Vec<AclInfo>;
