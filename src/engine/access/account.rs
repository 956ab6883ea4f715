//! One user: its secret, its kind, and its rules.
//!
//! Invariant: the stored form is what tools read, so that one codec serves the log, snapshots and requests.

use std::net::IpAddr;

use raftmq_protocol::body::{AclInfo, PolicyInfo, UserInfo};
use raftmq_protocol::credentials::Secret;
use serde::{Deserialize, Serialize};

use super::needs::Need;
use super::policy::{Action, Decision, Rule, RuleError, deciding};

/// What a subject's text begins with.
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
    /// The secret with which its clients sign.
    pub secret: Secret,
    /// Whether it may do everything.
    pub is_super: bool,
    /// Whether it may do anything.
    pub is_enabled: bool,
    /// Its own rules.
    pub custom: Vec<Rule>,
    /// Rules that count where none of its own matches.
    pub default: Vec<Rule>,
}

/// An account that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccountError {
    /// A rule cannot be read.
    #[error(transparent)]
    Rule(#[from] RuleError),
    /// Not a type of user.
    #[error("`{0}` is not a type of user: use Super or Normal")]
    Type(String),
    /// Not a status.
    #[error("`{0}` is not a status: use enable or disable")]
    Status(String),
    /// Not a type of rules.
    #[error("`{0}` is not a type of rules: use Custom or Default")]
    Policy(String),
    /// Not a user.
    #[error("`{0}` is not a subject: use User:NAME")]
    Subject(String),
}

/// An account as the log and snapshots hold it.
#[derive(Serialize, Deserialize)]
struct StoredAccount {
    user: UserInfo,
    acl: AclInfo,
}

impl Account {
    /// An enabled user without rules.
    pub fn new(secret: Secret, is_super: bool) -> Account {
        Account { secret, is_super, is_enabled: true, custom: Vec::new(), default: Vec::new() }
    }

    /// Whether the user may do something from an address. Each action of the need is judged by itself, so a denial of
    /// one does not take away what another one allows.
    ///
    /// # Errors
    /// Why not.
    pub fn allows(&self, need: &Need<'_>, from: IpAddr) -> Result<(), &'static str> {
        if self.is_super {
            return Ok(());
        }
        if need.actions.iter().any(|action| self.allowing(need, &[*action], from).is_ok()) {
            return Ok(());
        }
        self.allowing(need, need.actions, from).map(drop)
    }

    /// The rule that allows some actions on the resource of a need. The actions are judged together: the most exact
    /// rule about any of them decides.
    pub(super) fn allowing(
        &self,
        need: &Need<'_>,
        actions: &[Action],
        from: IpAddr,
    ) -> Result<&Rule, &'static str> {
        match self
            .rules_in_order()
            .into_iter()
            .find_map(|rules| deciding(rules, need, actions, from))
        {
            Some(rule) if rule.decision == Decision::Allow => Ok(rule),
            Some(_) => Err("the decision is deny"),
            None => Err("no matched policies"),
        }
    }

    /// The first list with a matching rule decides.
    pub(super) fn rules_in_order(&self) -> [&[Rule]; 2] {
        [&self.custom, &self.default]
    }

    /// The user as tools read it.
    pub fn user_info(&self, name: &str) -> UserInfo {
        let text = |yes, one: &str, other: &str| Some(if yes { one } else { other }.to_owned());
        UserInfo {
            password: Some(self.secret.clone()),
            user_status: text(self.is_enabled, ENABLED, DISABLED),
            user_type: text(self.is_super, SUPER, NORMAL),
            username: name.to_owned(),
        }
    }

    /// The user's rules as tools read them; none if it has none.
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

    /// The account as JSON, without its secret.
    pub fn describe(&self, name: &str) -> String {
        let secret = Secret::new(Secret::MASK);
        String::from_utf8_lossy(&Account { secret, ..self.clone() }.encode(name)).into_owned()
    }

    /// The account as JSON.
    pub fn encode(&self, name: &str) -> Vec<u8> {
        let acl = self.acl_info(name).unwrap_or_default();
        let stored = StoredAccount { user: self.user_info(name), acl };
        serde_json::to_vec(&stored).expect("an account has text keys only, which always encode")
    }

    /// Reads what [`Account::encode`] wrote.
    ///
    /// # Errors
    /// When the JSON is of another form.
    pub fn decode(json: &[u8]) -> Result<Account, String> {
        let stored: StoredAccount =
            serde_json::from_slice(json).map_err(|error| error.to_string())?;
        let secret = stored.user.password.clone().unwrap_or_default();
        let mut account = Account::new(secret, false);
        account.set_kind(&stored.user).map_err(|error| error.to_string())?;
        for policy in &stored.acl.policies {
            let rules = policy.entries.iter().map(Rule::read).collect::<Result<_, _>>();
            let kind = policy.policy_type.as_deref();
            *account.rules(kind).map_err(|error| error.to_string())? =
                rules.map_err(|error| error.to_string())?;
        }
        Ok(account)
    }

    /// Takes over the type and the status that are named.
    ///
    /// # Errors
    /// When one of them does not exist. Nothing is changed then.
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

    /// The rules of a type; of the user's own if none is named.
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

/// A user as a subject of rules.
pub fn subject(name: &str) -> String {
    format!("{SUBJECT_PREFIX}{name}")
}

/// The name of the user that a subject is.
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
    use crate::access::policy::{Action, Resource, ResourceKind};

    #[test]
    fn an_account_comes_back_whole() {
        let mut account = Account::new(Secret::new("s"), false);
        assert_eq!(Account::decode(&account.encode("u")).unwrap(), account);
        account.is_enabled = false;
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
    fn default_rules_count_where_no_own_one_matches() {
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
    fn a_subject_is_a_user() {
        assert_eq!(user_of("User:ann"), Ok("ann"));
        assert!(user_of("ann").is_err() && user_of("User:").is_err());
    }
}
