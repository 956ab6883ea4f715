//! All accounts of a group.
//!
//! Invariant: every change increments a counter, so a change prepared against a stale state is detected.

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
    /// Returns the account of a user.
    pub fn get(&self, name: &str) -> Option<&Arc<Account>> {
        self.by_name.get(name)
    }

    /// Returns every user, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<Account>)> {
        self.by_name.iter()
    }

    /// Returns how many users there are.
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Returns whether there is no user.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Returns how many changes there have been.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Loads an account from a snapshot, without incrementing the change counter.
    pub fn restore(&mut self, name: &str, account: Account) {
        self.by_name.insert(Arc::from(name), Arc::new(account));
    }

    /// Loads the change counter from a snapshot.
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
