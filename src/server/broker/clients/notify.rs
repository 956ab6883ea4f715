//! Tells consumers that their group has changed.
//!
//! A consumer that is told requests the ids of all clients of the group and distributes the queues again. If
//! thousands of clients come or go at a time, telling each of them of every change would take all of the broker's
//! time, and sends would wait. So:
//!
//! - One notice covers all changes since the client's last notice.
//! - A large group is told in turns. A turn begins when the group has rested for a moment, and tells each client once.
//! - Only some clients are told at a time, and fewer while the broker's threads are busy.
//! - The list of ids of a large group takes long to make, so it is made once for all clients that are told together.
//!
//! Invariants: every client is told after the last change of its group. The list that it then gets contains all
//! changes of which any client was told. The client that has waited longest is told first. Notices are sent outside
//! the lock.

use std::sync::Arc;

use bytes::Bytes;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::body::ConsumerIdList;
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::JsonBody as _;
use tokio::time::{Duration, Instant, sleep};

use super::manager::{ClientChannel, ClientManager, ConsumerGroup, Tables};
use super::turn::Turn;
use crate::broker::core::Core;

/// The interval between rounds of notices. Rounds are short, so that sends get in between.
const ROUND: Duration = Duration::from_millis(10);
/// The total number of ids that the clients told in one round may request. All members of a group of 200 are told at
/// once.
const IDS_PER_ROUND: usize = 50_000;
/// Changes within this time share one notice.
const GATHERING: Duration = Duration::from_millis(50);
/// The list of a larger group is not made again for each change, and the group is told when it has rested.
const LISTED_ANEW_MAX: usize = 64;

/// A timer that is later than this shows that the broker's threads are busy.
const LATENESS_USUAL: Duration = Duration::from_millis(2);
/// While they are busy, the next round waits this many times longer than the timer was late.
const YIELD_PER_LATENESS: u32 = 4;
const YIELD_MAX: Duration = Duration::from_millis(100);

/// Sends the notices of changes while the broker runs.
pub async fn tell_consumers(core: Arc<Core>) {
    let wants_notices = |group: &str| {
        core.view.group(group).is_none_or(|config| config.notify_consumer_ids_changed_enable)
    };
    loop {
        core.clients.changed.notified().await;
        while core.clients.tell_some_of(Instant::now(), wants_notices) {
            let due = Instant::now() + ROUND;
            sleep(ROUND).await;
            sleep(yield_after(due.elapsed())).await;
        }
        sleep(GATHERING).await;
    }
}

/// How long to leave the threads to others when a timer was this late.
fn yield_after(lateness: Duration) -> Duration {
    match lateness > LATENESS_USUAL {
        true => (lateness * YIELD_PER_LATENESS).min(YIELD_MAX),
        false => Duration::ZERO,
    }
}

impl<C: ClientChannel> ClientManager<C> {
    /// Tells the members of a group to rebalance.
    pub fn tell_group(&self, group: &str) {
        self.note_change(&mut self.tables.lock(), group);
    }

    /// Notes that a group has changed and that its members have to be told.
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
    pub(super) fn tell_some(&self, now: Instant) -> bool {
        self.tell_some_of(now, |_| true)
    }

    /// Tells the next clients of each changed group that wants notices, up to the limit of a round. False if no client
    /// is left to be told.
    fn tell_some_of(&self, now: Instant, wants_notices: impl Fn(&str) -> bool) -> bool {
        let mut told = Vec::new();
        let more = {
            let mut tables = self.tables.lock();
            let Tables { consumers, untold, .. } = &mut *tables;
            untold.retain(|name| {
                let Some(group) = consumers.get_mut(name) else { return false };
                let (channels, more) = group.next_told(now);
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
    /// As [`ClientManager::listed_at_least`]. A client whose list lacks the latest changes will be told of them
    /// later.
    fn listed_at_least(&self) -> Option<u64> {
        (self.members.len() > threshold!(ListedClients, LISTED_ANEW_MAX))
            .then_some(self.newest_told)
    }

    /// The clients to tell next, and whether others remain.
    fn next_told(&mut self, now: Instant) -> (Vec<Arc<C>>, bool) {
        let through = self.turn.through;
        if self.members.values().all(|member| member.told >= through) {
            if self.members.len() > threshold!(ListedClients, LISTED_ANEW_MAX)
                && self.turn.awaits_rest(now)
            {
                return (Vec::new(), true);
            }
            self.turn = Turn { through: self.changes, changed: None };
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
    fn busy_threads_are_left_to_others_for_a_while() {
        let after = |lateness_ms| yield_after(Duration::from_millis(lateness_ms));
        assert_eq!(after(1), Duration::ZERO);
        assert_eq!(after(10), Duration::from_millis(40));
        assert_eq!(after(10_000), YIELD_MAX);
    }
}
