//! Admin operations on users and their ACL rules, with RocketMQ's semantics.
//!
//! Each function is pure. It returns the complete new account or a validation error.

use raftmq_protocol::body::{AclInfo, UserInfo};
use raftmq_protocol::credentials::Secret;

use super::account::{Account, AccountError};
use super::password::{Password, PreviousPassword};
use super::policy::{Resource, Rule};

/// The longest name of a user, in bytes.
pub const NAME_BYTES_MAX: usize = 255;
/// The longest secret, in bytes.
const SECRET_BYTES_MAX: usize = 1_024;
/// Maximum number of rules per user.
pub const RULES_MAX: usize = 1_000;
/// Maximum number of users per group.
pub const USERS_MAX: usize = 10_000;

/// An invalid request to change an account.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Part of the request cannot be parsed.
    #[error(transparent)]
    Account(#[from] AccountError),
    /// The name cannot be used.
    #[error(
        "a user's name has 1 to {NAME_BYTES_MAX} bytes, without blanks, `:`, `,` and control characters"
    )]
    Name,
    /// The secret cannot be used.
    #[error("a user's password has 1 to {SECRET_BYTES_MAX} bytes")]
    Secret,
    /// A rotation is under way.
    #[error(
        "the user has two valid passwords already: move its clients to the newer one, and run updateUser \
         --dropOldPassword first"
    )]
    ThirdPassword,
    /// The request has no rule.
    #[error("the request has no rule")]
    NoRule,
    /// Too many rules.
    #[error("a user has at most {RULES_MAX} rules")]
    Rules,
}

impl From<super::policy::RuleError> for ChangeError {
    fn from(error: super::policy::RuleError) -> ChangeError {
        ChangeError::Account(error.into())
    }
}

/// Builds the account of a new user.
///
/// # Errors
/// When the name or the password cannot be used, or the type or status does not exist.
pub fn create_user(name: &str, info: &UserInfo) -> Result<Account, ChangeError> {
    let is_bad = |c: char| c.is_whitespace() || c.is_control() || c == ':' || c == ',';
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(is_bad) {
        return Err(ChangeError::Name);
    }
    let secret = usable(info.password.as_ref())?.ok_or(ChangeError::Secret)?;
    let mut account = Account::new(secret, false);
    account.set_kind(info)?;
    Ok(account)
}

/// Returns the account with an updated password, type or status. Fields that the request omits are unchanged. A
/// password in the request becomes the only valid one.
///
/// # Errors
/// When the password cannot be used, or the type or status does not exist.
pub fn update_user(known: &Account, info: &UserInfo) -> Result<Account, ChangeError> {
    let mut account = known.clone();
    account.set_kind(info)?;
    if let Some(secret) = usable(info.password.as_ref())? {
        (account.password, account.previous) = (Password::new(secret), None);
    }
    Ok(account)
}

/// Like [`update_user`], but the replaced password stays valid until `until_ms`. If the user has the new password
/// already, only the end of a valid previous one moves, so the change can be repeated.
///
/// # Errors
/// As for [`update_user`], and when the change would end a valid password.
pub fn rotate_password(
    known: &Account,
    info: &UserInfo,
    now_ms: i64,
    until_ms: i64,
) -> Result<Account, ChangeError> {
    usable(info.password.as_ref())?.ok_or(ChangeError::Secret)?;
    let account = update_user(known, info)?;
    let valid = [Some(&known.password), known.previous_at(now_ms).map(|it| &it.password)];
    let mut replaced = valid.into_iter().flatten().filter(|it| **it != account.password).cloned();
    match (replaced.next(), replaced.next()) {
        (password, None) => {
            let previous = password.map(|password| PreviousPassword { password, until_ms });
            Ok(Account { previous, ..account })
        }
        _ => Err(ChangeError::ThirdPassword),
    }
}

/// Returns the account with this previous password, for a copy from another group.
///
/// # Errors
/// When the password cannot be used.
pub fn with_previous(
    account: Account,
    secret: &Secret,
    until_ms: i64,
) -> Result<Account, ChangeError> {
    let password = Password::new(usable(Some(secret))?.ok_or(ChangeError::Secret)?);
    let previous = Some(PreviousPassword { password, until_ms });
    Ok(Account { previous: previous.filter(|it| it.password != account.password), ..account })
}

/// Returns the account with the rules added. An existing rule for the same resource is replaced.
///
/// # Errors
/// When a rule cannot be read, or there are too many.
pub fn add_rules(known: &Account, acl: &AclInfo) -> Result<Account, ChangeError> {
    let mut account = known.clone();
    if acl.policies.iter().all(|policy| policy.entries.is_empty()) {
        return Err(ChangeError::NoRule);
    }
    for policy in &acl.policies {
        for entry in &policy.entries {
            let rule = Rule::read(entry)?;
            let rules = account.rules(policy.policy_type.as_deref())?;
            match rules.iter_mut().find(|old| old.resource == rule.resource) {
                Some(old) => *old = rule,
                None => rules.push(rule),
            }
        }
    }
    if account.custom.len() + account.default.len() > RULES_MAX {
        return Err(ChangeError::Rules);
    }
    Ok(account)
}

/// Returns the account without the rule for `resource`, or without any rules if no resource is given. Idempotent,
/// because admin tools send the request to every member of a group.
///
/// # Errors
/// When the resource or the policy type is invalid.
pub fn remove_rules(
    known: &Account,
    kind: Option<&str>,
    resource: Option<&str>,
) -> Result<Account, ChangeError> {
    let mut account = known.clone();
    match resource.filter(|resource| !resource.trim().is_empty()) {
        Some(resource) => {
            let resource = Resource::parse(resource)?;
            account.rules(kind)?.retain(|rule| rule.resource != resource);
        }
        None => {
            account.custom.clear();
            account.default.clear();
        }
    }
    Ok(account)
}

fn usable(secret: Option<&Secret>) -> Result<Option<Secret>, ChangeError> {
    let secret = secret.filter(|secret| !secret.expose().trim().is_empty());
    if secret.is_some_and(|secret| secret.expose().len() > SECRET_BYTES_MAX) {
        return Err(ChangeError::Secret);
    }
    Ok(secret.cloned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raftmq_protocol::body::{PolicyEntryInfo, PolicyInfo};

    use super::*;

    fn user(password: &str) -> UserInfo {
        UserInfo { password: Some(Secret::new(password)), ..UserInfo::default() }
    }

    fn rules(resources: &[&str], kind: Option<&str>) -> AclInfo {
        let entry = |resource: &&str| PolicyEntryInfo {
            actions: vec!["Pub".into()],
            decision: "Allow".into(),
            resource: (*resource).to_owned(),
            source_ips: Vec::new(),
        };
        let entries = resources.iter().map(entry).collect();
        let policy = PolicyInfo { entries, policy_type: kind.map(str::to_owned) };
        AclInfo { policies: vec![policy], subject: "User:u".into() }
    }

    #[test]
    fn a_new_user_is_an_enabled_non_superuser_and_accepts_partial_updates() {
        let account = create_user("u", &user("one")).unwrap();
        assert!(!account.is_super && account.is_enabled);
        let kind = UserInfo { user_type: Some("Super".into()), ..UserInfo::default() };
        let changed = update_user(&account, &kind).unwrap();
        assert!(changed.is_super && changed.password == account.password);
        let changed = update_user(&changed, &user("two")).unwrap();
        assert!(changed.is_super && changed.password.secret().expose() == "two");
        for name in ["", "a b", "a:b", "a,b", &"u".repeat(256)] {
            assert_eq!(create_user(name, &user("one")), Err(ChangeError::Name), "{name}");
        }
        for password in ["", " ", &"p".repeat(1_025)] {
            assert_eq!(create_user("u", &user(password)), Err(ChangeError::Secret));
        }
        let king = UserInfo { user_type: Some("King".into()), ..user("one") };
        assert!(create_user("u", &king).is_err());
    }

    #[test]
    fn adding_and_removing_acl_rules_by_resource_is_idempotent() {
        let account = create_user("u", &user("one")).unwrap();
        let two = add_rules(&account, &rules(&["Topic:a", "Topic:b"], None)).unwrap();
        assert_eq!(add_rules(&two, &rules(&["Topic:a"], Some("Custom"))).unwrap(), two);
        let with_default = add_rules(&two, &rules(&["Topic:a"], Some("Default"))).unwrap();
        assert_eq!((with_default.custom.len(), with_default.default.len()), (2, 1));
        let one = remove_rules(&with_default, None, Some("Topic:a")).unwrap();
        assert_eq!((one.custom.len(), one.default.len()), (1, 1));
        assert_eq!(remove_rules(&one, None, Some("Topic:a")).unwrap(), one);
        assert_eq!(remove_rules(&one, None, None).unwrap(), account);
        assert_eq!(add_rules(&account, &rules(&[], None)), Err(ChangeError::NoRule));
        let many: Vec<String> = (0..=RULES_MAX).map(|i| format!("Topic:{i}")).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        assert_eq!(add_rules(&account, &rules(&many, None)), Err(ChangeError::Rules));
    }

    #[test]
    fn a_rotation_can_be_repeated_or_reversed_and_never_ends_a_valid_password() {
        let rotate = |known: &Account, password, now_ms| {
            rotate_password(known, &user(password), now_ms, now_ms + 10)
        };
        let passwords = |account: Account| {
            let previous = account
                .previous
                .map(|it| format!(" {} {}", it.password.secret().expose(), it.until_ms));
            account.password.secret().expose().to_owned() + &previous.unwrap_or_default()
        };
        let rotated = rotate(&create_user("u", &user("one")).unwrap(), "two", 0).unwrap();
        for (password, now_ms, expected) in [
            ("two", 0, Ok("two one 10")),
            ("two", 9, Ok("two one 19")),
            ("two", 10, Ok("two")),
            ("one", 5, Ok("one two 15")),
            ("three", 9, Err(ChangeError::ThirdPassword)),
            ("three", 10, Ok("three two 20")),
            ("", 0, Err(ChangeError::Secret)),
        ] {
            let found = rotate(&rotated, password, now_ms).map(passwords);
            assert_eq!(found, expected.map(str::to_owned), "{password} at {now_ms}");
        }
        for (password, expected) in [("two", "two"), ("three", "three"), ("", "two one 10")] {
            assert_eq!(passwords(update_user(&rotated, &user(password)).unwrap()), expected);
        }
    }
}
