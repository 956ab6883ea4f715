//! Notifies consumers that their group has changed.
//!
//! A notified consumer requests all client ids of the group and rebalances. If thousands of clients join or leave at
//! once, notifying each of every change would saturate the broker and delay sends. Therefore:
//!
//! - One notification covers all changes since the client's previous one.
//! - A large group is notified in passes. A pass starts after a short quiet period, and notifies each client once.
//! - Only some clients are notified at a time, and fewer while the broker's threads are busy.
//! - A large group's id list is expensive to build, so clients that are notified together share one.
//!
//! Invariants: every client is notified after the last change of its group. The list it then gets contains all changes
//! of which any client was notified. The longest-waiting client goes first. Notifications are sent outside the lock.

use std::sync::Arc;

use bytes::Bytes;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::body::ConsumerIdList;
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use tokio::time::{Duration, Instant, sleep};

use super::Clients;
use super::manager::{ClientChannel, ClientManager, ConsumerGroup, Tables};
use super::notify_pass::NotifyPass;

/// Interval between notification rounds. Rounds are short, so that sends can interleave.
const ROUND: Duration = Duration::from_millis(10);
/// Budget per round: clients notified times the ids that each will request. A group of 200 fits in one round.
const IDS_PER_ROUND: usize = 50_000;
/// Changes within this window are coalesced into one notification.
const COALESCE_WINDOW: Duration = Duration::from_millis(50);
/// Above this group size, the id list is not rebuilt for each change, and notifications are debounced.
const SMALL_GROUP_MAX: usize = 64;

/// A timer that is later than this shows that the broker's threads are busy.
const LATENESS_USUAL: Duration = Duration::from_millis(2);
/// While the threads are busy, the next round is delayed by this multiple of the timer's lateness.
const YIELD_PER_LATENESS: u32 = 4;
const YIELD_MAX: Duration = Duration::from_millis(100);

/// Sends rebalance notifications for as long as the broker runs.
pub async fn notify_consumers(clients: Arc<Clients>) {
    let wants_notices = |group: &str| {
        clients
            .member
            .view
            .group(group)
            .is_none_or(|config| config.notify_consumer_ids_changed_enable)
    };
    loop {
        clients.manager.changed.notified().await;
        while clients.manager.notify_round_for(Instant::now(), wants_notices) {
            let due = Instant::now() + ROUND;
            sleep(ROUND).await;
            sleep(yield_after(due.elapsed())).await;
        }
        sleep(COALESCE_WINDOW).await;
    }
}

/// Returns how long to back off, given how late a timer fired.
fn yield_after(lateness: Duration) -> Duration {
    match lateness > LATENESS_USUAL {
        true => (lateness * YIELD_PER_LATENESS).min(YIELD_MAX),
        false => Duration::ZERO,
    }
}

impl<C: ClientChannel> ClientManager<C> {
    /// Tells the members of a group to rebalance.
    pub fn notify_group(&self, group: &str) {
        self.note_change(&mut self.tables.lock(), group);
    }

    /// Records a group change and schedules notifications to its members.
    pub(super) fn note_change(&self, tables: &mut Tables<C>, group: &str) {
        let Some(changed) = tables.consumers.get_mut(group) else { return };
        changed.changes += 1;
        changed.turn.note_change(Instant::now());
        if self.notify_ids_changed {
            if !tables.untold.contains(group) {
                tables.untold.insert(group.to_owned());
            }
            self.changed.notify_one();
        }
    }

    #[cfg(test)]
    pub(super) fn notify_round(&self, now: Instant) -> bool {
        self.notify_round_for(now, |_| true)
    }

    /// Notifies one round of clients in each changed group that has notifications enabled. Returns false if none
    /// remain.
    fn notify_round_for(&self, now: Instant, wants_notices: impl Fn(&str) -> bool) -> bool {
        let mut told = Vec::new();
        let more = {
            let mut tables = self.tables.lock();
            let Tables { consumers, untold, .. } = &mut *tables;
            untold.retain(|name| {
                let Some(group) = consumers.get_mut(name) else { return false };
                let (channels, more) = group.next_to_notify(now);
                told.push((name.clone(), channels));
                more
            });
            !untold.is_empty()
        };
        for (group, channels) in told.into_iter().filter(|(group, _)| wants_notices(group)) {
            for channel in channels {
                let mut command = RemotingCommand::request(request::NOTIFY_CONSUMER_IDS_CHANGED);
                command.ext_fields.insert("consumerGroup", &group);
                channel.notify(command);
            }
        }
        more
    }

    /// The encoded list of the client ids of a group; none if it has no client.
    pub fn id_list(&self, group: &str) -> Option<Bytes> {
        let mut tables = self.tables.lock();
        let group = tables.consumers.get_mut(group).filter(|group| !group.members.is_empty())?;
        let due = group.listed_at_least().unwrap_or(group.changes);
        if let Some((_, list)) = group.id_list.as_ref().filter(|(at, _)| *at >= due) {
            return Some(list.clone());
        }
        let consumer_id_list = group.client_ids.keys().cloned().collect();
        let list = ConsumerIdList { consumer_id_list }.encode();
        group.id_list = Some((group.changes, list.clone()));
        Some(list)
    }

    /// The number of changes of a group.
    pub(super) fn changes(&self, group: &str) -> u64 {
        self.tables.lock().consumers.get(group).map_or(0, |group| group.changes)
    }

    /// For a large group, the number of the change that a list of its clients must include at least. None for other
    /// groups, whose lists must include all changes.
    pub(super) fn listed_at_least(&self, group: &str) -> Option<u64> {
        self.tables.lock().consumers.get(group).and_then(ConsumerGroup::listed_at_least)
    }
}

impl<C: ClientChannel> ConsumerGroup<C> {
    /// See [`ClientManager::listed_at_least`]. A client whose list lacks the latest changes is notified again later.
    fn listed_at_least(&self) -> Option<u64> {
        (self.members.len() > threshold!(ListedClients, SMALL_GROUP_MAX))
            .then_some(self.newest_told)
    }

    /// Returns the clients to notify next, and whether others remain.
    fn next_to_notify(&mut self, now: Instant) -> (Vec<Arc<C>>, bool) {
        let through = self.turn.through;
        if self.members.values().all(|member| member.told >= through) {
            if self.members.len() > threshold!(ListedClients, SMALL_GROUP_MAX)
                && self.turn.is_debouncing(now)
            {
                return (Vec::new(), true);
            }
            self.turn = NotifyPass { through: self.changes, changed: None };
        }
        let through = self.turn.through;
        let at_once = (IDS_PER_ROUND / self.members.len().max(1)).max(1);
        let mut waiting: Vec<_> =
            self.members.values_mut().filter(|member| member.told < through).collect();
        let are_more = waiting.len() > at_once;
        if are_more {
            waiting.select_nth_unstable_by_key(at_once, |member| member.told);
        }
        if !waiting.is_empty() {
            self.newest_told = self.changes;
        }
        let told = waiting.into_iter().take(at_once).map(|member| {
            member.told = self.changes;
            member.channel.clone()
        });
        (told.collect(), are_more || self.turn.changed.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rebalance_notification_backoff_grows_with_scheduler_lag_up_to_a_cap() {
        let after = |lateness_ms| yield_after(Duration::from_millis(lateness_ms));
        assert_eq!(after(1), Duration::ZERO);
        assert_eq!(after(10), Duration::from_millis(40));
        assert_eq!(after(10_000), YIELD_MAX);
    }
}
