//! Describes the changes of accounts that a restore or a recovery undoes, so that the operator can repeat them.
//!
//! Invariant: no text reveals anything of a password.

use std::collections::BTreeSet;

use raftmq_access::{Account, Accounts};

use crate::restore::time_text;

/// Returns the warning for a log that ends at this time. Nobody may know what was changed later.
pub fn warning(stored_ms: i64) -> String {
    format!(
        "accounts go back to {}: repeat every later change of users, passwords and rules, above all revocations",
        time_text(stored_ms)
    )
}

/// Returns a line for each user whose `restored` account differs from its `newest` one.
pub fn list(restored: &Accounts, newest: &Accounts) -> Vec<String> {
    let users = BTreeSet::from_iter(restored.iter().chain(newest.iter()).map(|(name, _)| name));
    let line = |user: &str| {
        let undone = match (restored.get(user), newest.get(user)) {
            (Some(restored), Some(newest)) => differences(restored, newest).join(", "),
            (Some(_), None) => "was deleted, and comes back".to_owned(),
            (None, _) => "loses the account that was stored later".to_owned(),
        };
        (!undone.is_empty()).then(|| format!("user {user} {undone}"))
    };
    users.into_iter().filter_map(|user| line(user)).collect()
}

fn differences(restored: &Account, newest: &Account) -> Vec<&'static str> {
    let (is_enabled, is_super) = (restored.is_enabled, restored.is_super);
    let has_same_rules = restored.custom == newest.custom && restored.default == newest.default;
    let has_same_password = restored.password == newest.password;
    let all = [
        (is_enabled && !newest.is_enabled, "is enabled again"),
        (!is_enabled && newest.is_enabled, "is disabled again"),
        (is_super && !newest.is_super, "is a super user again"),
        (!is_super && newest.is_super, "is a normal user again"),
        (!has_same_password, "gets an earlier password back"),
        (
            has_same_password && restored.previous != newest.previous,
            "gets the earlier end of its old password back",
        ),
        (!has_same_rules, "gets its earlier rules back"),
    ];
    all.into_iter().filter_map(|(holds, text)| holds.then_some(text)).collect()
}

#[cfg(test)]
mod tests {
    use raftmq_protocol::credentials::Secret;

    use super::*;

    #[test]
    fn each_user_whose_account_goes_back_is_listed_without_its_passwords() {
        let account = |secret| Account::new(Secret::new(secret), false);
        let mut restored = Accounts::default();
        for user in ["deleted", "revoked", "same"] {
            restored.set(user, Some(account("one")));
        }
        let mut newest = restored.clone();
        newest.set("deleted", None);
        newest.set("new", Some(account("one")));
        newest.set("revoked", Some(Account { is_enabled: false, ..account("two") }));
        let expected = [
            "user deleted was deleted, and comes back",
            "user new loses the account that was stored later",
            "user revoked is enabled again, gets an earlier password back",
        ];
        assert_eq!(list(&restored, &newest), expected);
    }
}
