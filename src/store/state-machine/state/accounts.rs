//! The group's users and their permissions.
//!
//! An account change is a compare-and-set on the change counter that the leader read. If two operators
//! change a user concurrently, one must retry.

use std::sync::Arc;

use raftmq_access::{Account, Accounts, Password, PreviousPassword};
use raftmq_protocol::credentials::Secret;
use raftmq_protocol::gateway::{FORMER_USER_ROWS, Gateway};

use super::command::SetAccount;
use super::gateways::{ChangeRows, Row};
use super::snapshot::Key;
use super::{State, level};

impl SetAccount {
    /// Returns the account that the command sets, or `None` if it removes one.
    ///
    /// # Errors
    /// When the account does not decode.
    pub fn account(&self) -> Result<Option<Account>, String> {
        let account = self.account_json.as_deref().map(Account::decode).transpose()?;
        let previous = self.previous_password.as_ref().map(|kept| PreviousPassword {
            password: Password::new(Secret::new(&kept.password)),
            until_ms: kept.until_ms,
        });
        Ok(account.map(|account| Account { previous, ..account }))
    }
}

impl State {
    /// Returns the users of the group.
    pub fn accounts(&self) -> &Arc<Accounts> {
        &self.accounts
    }

    pub(super) fn set_account(&mut self, command: &SetAccount) {
        if command.changes != self.accounts.changes() {
            return;
        }
        let account = command.account();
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

    /// Moves the ends of previous passwords when the log's time is set back.
    pub(super) fn move_password_ends(&mut self, moved: impl Fn(i64) -> i64) {
        let accounts = Arc::clone(&self.accounts);
        for (user, account) in accounts.iter().filter(|(_, it)| it.previous.is_some()) {
            let mut account = Account::clone(account);
            account.previous.iter_mut().for_each(|it| it.until_ms = moved(it.until_ms));
            Arc::make_mut(&mut self.accounts).set(user, Some(account));
            self.changed.insert(Key::Account(Arc::clone(user)));
        }
    }

    /// Keeps the rights of a user that is being deleted, so that the deletion opens none of its AMQP routes.
    fn keep_rights_for_routes(&mut self, user: &str) {
        let is_kept = self.level() >= level::FORMER_USERS && self.rows(Gateway::Amqp).bytes() > 0;
        let Some(account) = self.accounts.get(user).filter(|_| is_kept) else { return };
        let rights = account.without_passwords("-");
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
            format!("{name} {}", account.password.secret().expose())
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

    /// Returns a state at the time 1,000 with a user whose previous password ends at `until_ms`.
    fn rotated(until_ms: i64) -> (State, Account, Command) {
        let previous = PreviousPassword { password: Password::new(Secret::new("old")), until_ms };
        let account =
            Account { previous: Some(previous), ..Account::new(Secret::new("new"), false) };
        let (mut state, command) =
            (State::default(), Command::set_account(0, "ann", Some(&account)));
        let commands = vec![Command::raise_level(level::PREVIOUS_PASSWORDS), command.clone()];
        state.apply_entry(Position(8), &CommandBatch { commands, store_timestamp_ms: 1_000 }, &[]);
        (state, account, command)
    }

    #[test]
    fn a_previous_password_needs_level_16_and_is_in_snapshots() {
        let (state, account, command) = rotated(1_500);
        assert_eq!(command.level(), level::PREVIOUS_PASSWORDS);
        let restored = State::restore(&state.snapshot()).unwrap();
        assert_eq!(**restored.accounts().get("ann").unwrap(), account);
        let single = Account { previous: None, ..account };
        assert_eq!(Command::set_account(0, "ann", Some(&single)).level(), level::ACCOUNTS);
    }

    #[test]
    fn setting_the_time_back_neither_prolongs_nor_revives_a_previous_password() {
        for (until_ms, expected) in [(1_500, Some(600)), (900, None)] {
            let mut state = rotated(until_ms).0;
            state.rewind_time(Position(16), 100);
            let previous = state.accounts().get("ann").unwrap().previous_at(100);
            assert_eq!(previous.map(|it| it.until_ms), expected);
        }
    }
}
