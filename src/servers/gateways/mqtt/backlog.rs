//! A session's subscriptions that may have pending messages, ordered by the log position of their next message.

use std::collections::VecDeque;

/// Placeholder position for a subscription whose next message has not been read yet. It sorts first.
const UNREAD: i64 = i64::MIN;

/// Sorted pairs of log position and subscription id. Each subscription is listed once.
#[derive(Default)]
pub struct Backlog(VecDeque<(i64, u64)>);

impl Backlog {
    /// Creates a backlog that lists all given subscriptions as unread.
    pub fn of(subscriptions: impl Iterator<Item = u64>) -> Backlog {
        Backlog(subscriptions.map(|id| (UNREAD, id)).collect())
    }

    /// Notes that a subscription may have messages.
    pub fn add(&mut self, subscription: u64) {
        self.add_at(UNREAD, subscription);
    }

    /// Adds a subscription with the log position of its next message, unless it is already listed.
    pub fn add_at(&mut self, position: i64, subscription: u64) {
        if self.0.iter().all(|(_, listed)| *listed != subscription) {
            self.0.insert(
                self.0.partition_point(|(other, _)| *other <= position),
                (position, subscription),
            );
        }
    }

    /// Removes and returns the next subscription to serve.
    pub fn take(&mut self) -> Option<u64> {
        self.0.pop_front().map(|(_, subscription)| subscription)
    }

    /// Returns a lower bound on the log position of the listed subscriptions' pending messages.
    pub fn first_position(&self) -> Option<i64> {
        self.0.front().map(|(position, _)| *position)
    }
}
