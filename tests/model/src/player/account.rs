//! The final accounting for all messages at the end of a sequence.
//!
//! Invariant: every acknowledged message is in its queue, unless it was recalled or its topic deleted. Each group has
//! consumed or dead-lettered it, unless a filter or a reset skipped it. Nothing else is delivered.

use std::collections::BTreeSet;

use super::Player;
use crate::Cluster;
use crate::call::{Filter, Front, Group, GroupSettings, LONG_MS, Pop, SHORT_GRPC_MS, Topic};
use crate::model::CheckResult;

impl<C: Cluster> Player<'_, C> {
    pub(super) async fn account(&mut self) -> CheckResult {
        if let Some(due_ms) = self.model.last_due_ms() {
            self.sleep_until(due_ms + self.client.setup.grace_ms).await;
        }
        for topic in [Topic::T, Topic::XT] {
            self.await_arrivals(topic).await?;
            self.look(topic).await?;
        }
        let consumers = self.model.consumers();
        for (group, topic) in &consumers {
            self.drain(*group, *topic).await?;
        }
        let groups = consumers.iter().map(|(group, _)| *group);
        let groups = groups.chain(self.pulled.keys().map(|(group, _)| *group));
        let groups = groups.chain(self.holdings.iter().map(|holding| holding.pop.group));
        for group in BTreeSet::from_iter(groups) {
            self.await_returns(group).await?;
        }
        Ok(())
    }

    /// Consumes everything that is left for a group.
    async fn drain(&mut self, group: Group, topic: Topic) -> CheckResult {
        let known = self.model.group(group);
        if !known.is_some_and(|settings| settings.is_enabled) {
            let retries = known.map_or(16, |settings| settings.retries);
            self.set_group(group, GroupSettings { retries, is_enabled: true }).await?;
        }
        let (front, filter) = (Front::Remoting, Filter::All);
        let pop = Pop { group, topic, front, filter, invisible_ms: LONG_MS, takes_one: false };
        let (mut acked, mut has_waited, began_ms) = (Vec::new(), false, self.now_ms());
        loop {
            // Leave messages with a short visibility timeout unacked, so that they are redelivered.
            let soon_ms = self.now_ms() + SHORT_GRPC_MS;
            let leases = self.model.leases(group, topic);
            for &(lease, visible_ms, may_run) in &leases {
                if may_run && visible_ms > soon_ms && !acked.contains(&lease) {
                    acked.push(lease);
                    let holding = self.holdings.iter().find(|holding| holding.lease == lease);
                    self.ack(holding.cloned()).await?;
                }
            }
            // After an unknown outcome a copy may arrive at any time.
            self.await_arrivals(topic).await?;
            if self.pop_once(pop).await? > 0 {
                continue;
            }
            if self.model.check_settled(group, topic).is_err() {
                self.read_retry_or_dlq(group, true).await?;
            }
            let due_ms = self.model.busy_until_ms(group, topic).max(began_ms);
            let check = self.model.check_settled(group, topic);
            if self.should_retry(check, due_ms).await? {
                continue;
            }
            // An ack that had no effect is detected only when the message's visibility timeout expires.
            let short =
                leases.iter().map(|lease| lease.1).filter(|visible_ms| *visible_ms <= soon_ms);
            let quiet_ms = short.max().unwrap_or(0) + self.client.setup.grace_ms;
            if has_waited || quiet_ms < self.now_ms() {
                return self.progress(group, topic).await;
            }
            self.sleep_until(quiet_ms).await;
            has_waited = true;
        }
    }
}
