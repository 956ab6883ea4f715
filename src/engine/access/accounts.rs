//! All accounts of a group.
//!
//! Invariant: every change counts, so that a change that was prepared for an earlier state is noticed.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::account::Account;

/// The users of a group by name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Accounts {
    by_name: BTreeMap<Arc<str>, Arc<Account>>,
    changes: u64,
}

impl Accounts {
    /// The account of a user.
    pub fn get(&self, name: &str) -> Option<&Arc<Account>> {
        self.by_name.get(name)
    }

    /// Every user, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<Account>)> {
        self.by_name.iter()
    }

    /// How many users there are.
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether there is no user.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// How many changes there have been.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Takes over an account of a snapshot, which is no change.
    pub fn restore(&mut self, name: &str, account: Account) {
        self.by_name.insert(Arc::from(name), Arc::new(account));
    }

    /// Takes over the number of changes of a snapshot.
    pub fn restore_changes(&mut self, changes: u64) {
        self.changes = changes;
    }

    /// Sets an account, or removes it.
    pub fn set(&mut self, name: &str, account: Option<Account>) {
        self.changes += 1;
        match account {
            Some(account) => self.restore(name, account),
            None => {
                self.by_name.remove(name);
            }
        }
    }
}
