//! Bodies of the user and ACL requests (codes 3001 to 3010).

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
