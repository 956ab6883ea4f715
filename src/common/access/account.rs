//! A user account: its secret, user type and ACL rules.
//!
//! Accounts are stored in the format that admin tools read, so one codec serves the log, snapshots and requests.

use std::net::IpAddr;

use raftmq_protocol::body::{AclInfo, PolicyInfo, UserInfo};
use raftmq_protocol::credentials::Secret;
use serde::{Deserialize, Serialize};

use super::needs::Need;
use super::password::{Password, PreviousPassword};
use super::policy::{Action, Decision, Rule, RuleError, winning_rule};

/// The prefix of an ACL subject that names a user.
const SUBJECT_PREFIX: &str = "User:";
const SUPER: &str = "Super";
const NORMAL: &str = "Normal";
const ENABLED: &str = "enable";
const DISABLED: &str = "disable";
const CUSTOM: &str = "Custom";
const DEFAULT: &str = "Default";

/// A user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub password: Password,
    /// The password before the last rotation. It may have expired: see [`Account::previous_at`].
    pub previous: Option<PreviousPassword>,
    /// Whether the user is a super user, with all permissions.
    pub is_super: bool,
    /// Whether the account is enabled.
    pub is_enabled: bool,
    /// The user's custom ACL rules.
    pub custom: Vec<Rule>,
    /// Fallback rules, used when no custom rule matches.
    pub default: Vec<Rule>,
}

/// An error in parsing an account.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccountError {
    /// A rule is invalid.
    #[error(transparent)]
    Rule(#[from] RuleError),
    /// Unknown user type.
    #[error("`{0}` is not a type of user: use Super or Normal")]
    Type(String),
    /// Unknown user status.
    #[error("`{0}` is not a status: use enable or disable")]
    Status(String),
    /// Unknown policy type.
    #[error("`{0}` is not a type of rules: use Custom or Default")]
    Policy(String),
    /// The ACL subject does not name a user.
    #[error("`{0}` is not a subject: use User:NAME")]
    Subject(String),
}

/// An account as the log and snapshots hold it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredAccount {
    user: UserInfo,
    acl: AclInfo,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    previous_password: Option<StoredPrevious>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredPrevious {
    password: Secret,
    until_ms: i64,
}

impl Account {
    /// Returns an enabled user without rules.
    pub fn new(secret: Secret, is_super: bool) -> Account {
        let (password, custom, default) = (Password::new(secret), Vec::new(), Vec::new());
        Account { password, previous: None, is_super, is_enabled: true, custom, default }
    }

    /// Returns the previous password if it is valid at this time of the group's clock.
    pub fn previous_at(&self, now_ms: i64) -> Option<&PreviousPassword> {
        self.previous.as_ref().filter(|previous| now_ms < previous.until_ms)
    }

    /// Returns a copy that has `placeholder` instead of its passwords.
    pub fn without_passwords(&self, placeholder: &str) -> Account {
        Account {
            password: Password::new(Secret::new(placeholder)),
            previous: None,
            ..self.clone()
        }
    }

    /// Checks that the user has a permission from the given address. Each action of `need` is evaluated separately, so
    /// a denial of one action does not override a grant of another.
    ///
    /// # Errors
    /// The reason for the denial.
    pub fn allows(&self, need: &Need<'_>, from: IpAddr) -> Result<(), &'static str> {
        if self.is_super {
            return Ok(());
        }
        if need.actions.iter().any(|action| self.allowing_rule(need, &[*action], from).is_ok()) {
            return Ok(());
        }
        self.allowing_rule(need, need.actions, from).map(drop)
    }

    /// Returns the rule that allows `actions` on the resource of `need`. The actions are evaluated together: the most
    /// specific rule for any of them wins.
    pub(super) fn allowing_rule(
        &self,
        need: &Need<'_>,
        actions: &[Action],
        from: IpAddr,
    ) -> Result<&Rule, &'static str> {
        match self
            .rules_in_order()
            .into_iter()
            .find_map(|rules| winning_rule(rules, need, actions, from))
        {
            Some(rule) if rule.decision == Decision::Allow => Ok(rule),
            Some(_) => Err("the decision is deny"),
            None => Err("no matched policies"),
        }
    }

    /// Returns the rule lists in order of precedence. The first list with a matching rule wins.
    pub(super) fn rules_in_order(&self) -> [&[Rule]; 2] {
        [&self.custom, &self.default]
    }

    /// Returns the user in the admin API's format.
    pub fn user_info(&self, name: &str) -> UserInfo {
        let text = |yes, one: &str, other: &str| Some(if yes { one } else { other }.to_owned());
        UserInfo {
            password: Some(self.password.secret().clone()),
            user_status: text(self.is_enabled, ENABLED, DISABLED),
            user_type: text(self.is_super, SUPER, NORMAL),
            username: name.to_owned(),
        }
    }

    /// Returns the user's rules in the admin API's format, or `None` if there are no rules.
    pub fn acl_info(&self, name: &str) -> Option<AclInfo> {
        let lists = [(CUSTOM, &self.custom), (DEFAULT, &self.default)];
        let policies = lists.into_iter().filter(|(_, rules)| !rules.is_empty());
        let policies: Vec<PolicyInfo> = policies
            .map(|(kind, rules)| PolicyInfo {
                entries: rules.iter().map(Rule::info).collect(),
                policy_type: Some(kind.to_owned()),
            })
            .collect();
        (!policies.is_empty()).then(|| AclInfo { policies, subject: subject(name) })
    }

    /// Returns the account as JSON, without its secret.
    pub fn describe(&self, name: &str) -> String {
        String::from_utf8_lossy(&self.without_passwords(Secret::MASK).encode(name)).into_owned()
    }

    /// Returns the account as JSON.
    pub fn encode(&self, name: &str) -> Vec<u8> {
        let acl = self.acl_info(name).unwrap_or_default();
        let previous_password = self.previous.as_ref().map(|previous| StoredPrevious {
            password: previous.password.secret().clone(),
            until_ms: previous.until_ms,
        });
        let stored = StoredAccount { user: self.user_info(name), acl, previous_password };
        serde_json::to_vec(&stored).expect("an account has text keys only, which always encode")
    }

    /// Reads what [`Account::encode`] wrote.
    ///
    /// # Errors
    /// When the JSON is not a valid account.
    pub fn decode(json: &[u8]) -> Result<Account, String> {
        let stored: StoredAccount =
            serde_json::from_slice(json).map_err(|error| error.to_string())?;
        let secret = stored.user.password.clone().unwrap_or_default();
        let mut account = Account::new(secret, false);
        account.previous = stored.previous_password.map(|previous| PreviousPassword {
            password: Password::new(previous.password),
            until_ms: previous.until_ms,
        });
        account.set_kind(&stored.user).map_err(|error| error.to_string())?;
        for policy in &stored.acl.policies {
            let rules = policy.entries.iter().map(Rule::read).collect::<Result<_, _>>();
            let kind = policy.policy_type.as_deref();
            *account.rules(kind).map_err(|error| error.to_string())? =
                rules.map_err(|error| error.to_string())?;
        }
        Ok(account)
    }

    /// Sets the user type and status, where `info` specifies them.
    ///
    /// # Errors
    /// When the type or status is unknown. The account is then unchanged.
    pub(super) fn set_kind(&mut self, info: &UserInfo) -> Result<(), AccountError> {
        let named = |text: &Option<String>| text.clone().filter(|text| !text.trim().is_empty());
        let one_of = |text: &str, one: &str, other: &str| {
            let is = |name: &str| text.trim().eq_ignore_ascii_case(name);
            if is(one) { Some(true) } else { is(other).then_some(false) }
        };
        let is_super = match named(&info.user_type) {
            Some(text) => one_of(&text, SUPER, NORMAL).ok_or(AccountError::Type(text))?,
            None => self.is_super,
        };
        let is_enabled = match named(&info.user_status) {
            Some(text) => one_of(&text, ENABLED, DISABLED).ok_or(AccountError::Status(text))?,
            None => self.is_enabled,
        };
        (self.is_super, self.is_enabled) = (is_super, is_enabled);
        Ok(())
    }

    /// Returns the rules of a policy type, by default the custom rules.
    ///
    /// # Errors
    /// When there is no such type.
    pub(super) fn rules(&mut self, kind: Option<&str>) -> Result<&mut Vec<Rule>, AccountError> {
        match kind.map(str::trim).filter(|kind| !kind.is_empty()) {
            None => Ok(&mut self.custom),
            Some(kind) if kind.eq_ignore_ascii_case(CUSTOM) => Ok(&mut self.custom),
            Some(kind) if kind.eq_ignore_ascii_case(DEFAULT) => Ok(&mut self.default),
            Some(other) => Err(AccountError::Policy(other.to_owned())),
        }
    }
}

/// Formats a user name as an ACL subject.
pub fn subject(name: &str) -> String {
    format!("{SUBJECT_PREFIX}{name}")
}

/// Extracts the user name from an ACL subject.
///
/// # Errors
/// When the subject is not a user.
pub fn user_of(subject: &str) -> Result<&str, AccountError> {
    let subject = subject.trim();
    let is_user = subject
        .get(..SUBJECT_PREFIX.len())
        .is_some_and(|prefix| prefix.eq_ignore_ascii_case(SUBJECT_PREFIX));
    let name = if is_user { &subject[SUBJECT_PREFIX.len()..] } else { "" };
    if name.is_empty() { Err(AccountError::Subject(subject.to_owned())) } else { Ok(name) }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::policy::{Action, Resource, ResourceKind};

    #[test]
    fn an_acl_account_round_trips_with_its_rules() {
        let mut account = Account::new(Secret::new("s"), false);
        assert_eq!(Account::decode(&account.encode("u")).unwrap(), account);
        assert!(!String::from_utf8(account.encode("u")).unwrap().contains("previous"));
        account.is_enabled = false;
        let password = Password::new(Secret::new("former"));
        account.previous = Some(PreviousPassword { password, until_ms: 7 });
        assert!(!account.describe("u").contains("former"));
        let rule = Rule {
            resource: Resource::Prefix(ResourceKind::Topic, "shop".into()),
            actions: vec![Action::Pub],
            sources: vec!["10.0.0.0/8".parse().unwrap()],
            decision: Decision::Deny,
        };
        account.custom.push(rule.clone());
        account.default.push(Rule { decision: Decision::Allow, ..rule });
        assert_eq!(Account::decode(&account.encode("u")).unwrap(), account);
    }

    #[test]
    fn default_acl_rules_apply_when_no_custom_rule_matches() {
        let rule = |resource: &str, decision| Rule {
            resource: Resource::parse(resource).unwrap(),
            actions: vec![Action::All],
            sources: Vec::new(),
            decision,
        };
        let mut account = Account::new(Secret::new("s"), false);
        account.default.push(rule("Topic:*", Decision::Allow));
        account.custom.push(rule("Topic:a*", Decision::Deny));
        let allows = |topic: &str| {
            let name = Some(topic.into());
            let need = Need { kind: ResourceKind::Topic, name, actions: &[Action::Sub] };
            account.allows(&need, "::1".parse().unwrap())
        };
        assert_eq!(allows("b"), Ok(()));
        assert_eq!(allows("ab"), Err("the decision is deny"));
    }

    #[test]
    fn an_acl_subject_needs_the_user_prefix_and_a_name() {
        assert_eq!(user_of("User:ann"), Ok("ann"));
        assert!(user_of("ann").is_err() && user_of("User:").is_err());
    }
}
