//! The subscriptions of a session that may have messages, ordered by the log position of the next one.

use std::collections::VecDeque;

/// The position of a subscription whose next message was not read yet. It comes before all others.
const UNREAD: i64 = i64::MIN;

/// Positions with their subscriptions. Each subscription is listed once.
#[derive(Default)]
pub struct Backlog(VecDeque<(i64, u64)>);

impl Backlog {
    /// All of these subscriptions.
    pub fn of(subscriptions: impl Iterator<Item = u64>) -> Backlog {
        Backlog(subscriptions.map(|id| (UNREAD, id)).collect())
    }

    /// Notes that a subscription may have messages.
    pub fn add(&mut self, subscription: u64) {
        self.add_at(UNREAD, subscription);
    }

    /// Notes where its next message lies, unless it is listed.
    pub fn add_at(&mut self, position: i64, subscription: u64) {
        if self.0.iter().all(|(_, listed)| *listed != subscription) {
            self.0.insert(
                self.0.partition_point(|(other, _)| *other <= position),
                (position, subscription),
            );
        }
    }

    /// Takes the subscription that has the next turn.
    pub fn take(&mut self) -> Option<u64> {
        self.0.pop_front().map(|(_, subscription)| subscription)
    }

    /// No listed subscription has a message before this position.
    pub fn first_position(&self) -> Option<i64> {
        self.0.front().map(|(position, _)| *position)
    }
}
