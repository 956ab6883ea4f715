//! The group's users and their permissions.
//!
//! An account change is a compare-and-set on the change counter that the leader read. If two operators
//! change a user concurrently, one must retry.

use std::sync::Arc;

use raftmq_access::{Account, Accounts};
use raftmq_protocol::credentials::Secret;
use raftmq_protocol::gateway::{FORMER_USER_ROWS, Gateway};

use super::command::SetAccount;
use super::gateways::{ChangeRows, Row};
use super::snapshot::Key;
use super::{State, level};

impl State {
    /// Returns the users of the group.
    pub fn accounts(&self) -> &Arc<Accounts> {
        &self.accounts
    }

    pub(super) fn set_account(&mut self, command: &SetAccount) {
        if command.changes != self.accounts.changes() {
            return;
        }
        let account = command.account_json.as_deref().map(Account::decode).transpose();
        if matches!(account, Ok(None)) {
            self.keep_rights_for_routes(&command.user);
        }
        match account {
            Ok(account) => Arc::make_mut(&mut self.accounts).set(&command.user, account),
            Err(error) => {
                let user = &command.user;
                tracing::error!(user, error, "an account that does not decode is skipped");
                return;
            }
        }
        self.changed.insert(Key::Account(command.user.as_str().into()));
    }

    /// Keeps the rights of a user that is being deleted, so that the deletion opens none of its AMQP routes.
    fn keep_rights_for_routes(&mut self, user: &str) {
        let is_kept = self.level() >= level::FORMER_USERS && self.rows(Gateway::Amqp).bytes() > 0;
        let Some(account) = self.accounts.get(user).filter(|_| is_kept) else { return };
        let rights = Account { secret: Secret::new("-"), ..Account::clone(account) };
        let row = Row {
            key: format!("{FORMER_USER_ROWS}{user}"),
            value: Some(rights.encode(user).into()),
        };
        self.change_rows(&ChangeRows { gateway: Gateway::Amqp as u32, rows: vec![row] });
    }

    pub(super) fn read_account(&mut self, user: &str, json: &[u8]) -> Result<(), String> {
        let account = Account::decode(json)?;
        Arc::make_mut(&mut self.accounts).restore(user, account);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raft_log::Position;
    use raftmq_protocol::credentials::Secret;

    use super::*;
    use crate::state::{Command, CommandBatch};

    fn apply(state: &mut State, changes: u64, user: &str, secret: Option<&str>) -> Vec<String> {
        let account = secret.map(|secret| Account::new(Secret::new(secret), false));
        let command = Command::set_account(changes, user, account.as_ref());
        let batch = CommandBatch { commands: vec![command], store_timestamp_ms: 1 };
        state.apply_entry(Position(8), &batch, &[]);
        let restored = State::restore(&state.snapshot()).unwrap();
        assert_eq!(restored.accounts(), state.accounts());
        let text = |(name, account): (&Arc<str>, &Arc<Account>)| {
            format!("{name} {}", account.secret.expose())
        };
        state.accounts().iter().map(text).collect()
    }

    #[test]
    fn from_level_15_a_deleted_users_rights_are_kept_for_amqp_without_its_secret() {
        for (level, is_kept) in [(14, false), (15, true)] {
            let mut state = State::default();
            let batch =
                CommandBatch { commands: vec![Command::raise_level(level)], store_timestamp_ms: 1 };
            state.apply_entry(Position(8), &batch, &[]);
            let rows = vec![Row { key: "x/1".to_owned(), value: Some("row".into()) }];
            state.change_rows(&ChangeRows { gateway: Gateway::Amqp as u32, rows });
            apply(&mut state, 0, "ann", Some("secret"));
            apply(&mut state, 1, "ann", None);
            let kept =
                state.rows(Gateway::Amqp).get("former/ann").map(|it| Account::decode(it).unwrap());
            assert_eq!(kept, is_kept.then(|| Account::new(Secret::new("-"), false)));
        }
    }

    #[test]
    fn an_account_change_based_on_a_stale_version_is_ignored() {
        let mut state = State::default();
        assert_eq!(apply(&mut state, 0, "ann", Some("a")), ["ann a"]);
        assert_eq!(apply(&mut state, 0, "ann", Some("b")), ["ann a"], "it came too late");
        assert_eq!(apply(&mut state, 1, "bob", Some("b")), ["ann a", "bob b"]);
        assert_eq!(apply(&mut state, 2, "ann", None), ["bob b"]);
        assert_eq!(apply(&mut state, 3, "nobody", None), ["bob b"]);
        assert_eq!(state.accounts().changes(), 4);
    }
}
