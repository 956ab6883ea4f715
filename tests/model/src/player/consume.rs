//! Consumer calls: pulls and pops, and follow-up calls such as acks and send-backs.

use super::{HeldDelivery, Player};
use crate::call::{Front, Group, HandleRef, Message, Pop, Pull, SubscriptionSource};
use crate::client::pull_request;
use crate::model::{CheckResult, Pulled, violation};
use crate::{Cluster, Frame};

/// The response codes for a subscription or SQL92 expression that is unknown or older than the request's.
const NOT_SUBSCRIBED: [i32; 4] = [24, 25, 27, 28];
/// Subscription versions are timestamps. This offset keeps the test's versions ahead of a gRPC front end's.
const VERSION_AHEAD_MS: i64 = 3_600_000;

impl<C: Cluster> Player<'_, C> {
    pub(super) async fn pull(&mut self, pull: Pull) -> CheckResult {
        self.await_arrivals(pull.topic).await?;
        self.version = (self.version + 1).max(self.now_ms() + VERSION_AHEAD_MS);
        if self.model.obstacle(pull.group, pull.topic, pull.filter).is_some() {
            let pull = Pull { told: SubscriptionSource::InRequest, ..pull };
            let outcome = self.client.pull(&self.pull_request(&pull, (0, 0))).await?;
            return self.model.pull(&pull, (0, 0), &outcome);
        }
        if pull.told == SubscriptionSource::ByHeartbeat {
            self.client.heartbeat(pull.group, pull.topic, pull.filter, self.version).await?;
        }
        for (queue, end) in self.model.ends(pull.topic).into_iter().enumerate() {
            self.pull_queue(&pull, queue, end).await?;
        }
        Ok(())
    }

    fn pull_request(&self, pull: &Pull, place: (usize, i64)) -> Frame {
        let (group, topic) = (self.names.group(pull.group), self.names.topic(pull.topic));
        let request = pull_request(&group, &topic, place, pull.filter);
        let request = if pull.takes_one { request.with("maxMsgNums", 1) } else { request };
        if pull.told == SubscriptionSource::InRequest {
            return request;
        }
        // The Go push consumer reports the expression type TAG for every subscription.
        let request = request.with("subscription", "").with("expressionType", "TAG");
        Frame { is_from_go: true, ..request.with("sysFlag", 0).with("subVersion", self.version) }
    }

    /// Where the consumer begins in a queue.
    async fn position(&mut self, pull: &Pull, queue: usize) -> CheckResult<i64> {
        let (Pull { group, topic, .. }, began_ms) = (*pull, self.now_ms());
        if let Some(position) =
            self.positions.get(&(group, topic, queue)).filter(|_| !pull.restarts)
        {
            return Ok(*position);
        }
        let outcome = self.client.offset((group, topic), queue).await?;
        self.model.must_succeed("offset-query", &outcome)?;
        let offset = outcome.success().copied().flatten();
        let offset = offset.unwrap_or(self.model.first_offset(topic, queue));
        self.catch_up(topic, vec![(queue, offset)], began_ms).await?;
        self.model.offset(group, topic, queue, offset).map(|()| offset)
    }

    async fn pull_queue(&mut self, pull: &Pull, queue: usize, end: i64) -> CheckResult {
        let (Pull { group, topic, .. }, began_ms) = (*pull, self.now_ms());
        let mut from = self.position(pull, queue).await?;
        loop {
            let outcome = self.client.pull(&self.pull_request(pull, (queue, from))).await?;
            let (next, has_enough) = match &outcome.answer {
                Some(Err(refusal)) if NOT_SUBSCRIBED.contains(&refusal.code) => {
                    if pull.told == SubscriptionSource::NotYet {
                        return Ok(());
                    }
                    // The heartbeat may have gone to a former leader.
                    self.should_retry(violation("pull-not-subscribed", &*refusal.remark), began_ms)
                        .await?;
                    self.client.heartbeat(group, topic, pull.filter, self.version).await?;
                    continue;
                }
                Some(Ok(Pulled::Messages { records, next })) => {
                    (*next, *next >= end || (pull.takes_one && !records.is_empty()))
                }
                Some(Ok(Pulled::Moved { to })) => (*to, false),
                _ => (from, true),
            };
            self.catch_up(topic, vec![(queue, next)], outcome.span.from_ms).await?;
            self.model.pull(pull, (queue, from), &outcome)?;
            match outcome.answer {
                Some(Ok(Pulled::Messages { records, .. })) => {
                    let named = records.into_iter().filter_map(|record| {
                        Some(((group, self.names.message_of(&record.body)?), record))
                    });
                    self.pulled.extend(named);
                }
                Some(Ok(Pulled::Moved { .. })) => {}
                _ => return Ok(()),
            }
            let is_stuck = std::mem::replace(&mut from, next) >= next;
            if has_enough {
                break;
            }
            if is_stuck {
                let check = violation("pull-withholds", format!("{topic}/{queue} stays at {from}"));
                self.should_retry(check, began_ms).await?;
            }
        }
        self.positions.insert((group, topic, queue), from);
        let outcome = self.client.commit((group, topic), (queue, from)).await?;
        let is_disturbed = self.client.cluster.was_disturbed_since(began_ms);
        self.model.commit((group, topic), (queue, from), is_disturbed, &outcome)
    }

    pub(super) async fn send_back(
        &mut self,
        group: Group,
        message: Message,
        level: i32,
    ) -> CheckResult {
        let Some(record) = self.pulled.get(&(group, message)) else { return Ok(()) };
        let retries = self.model.group(group).map_or(0, |settings| settings.retries);
        let outcome = self.client.send_back(group, record, level, retries).await?;
        self.model.send_back(group, record, level, &outcome)
    }

    pub(super) async fn pop(&mut self, pop: Pop) -> CheckResult {
        if pop.front == Front::Grpc {
            let fresh_ms = *self.grpc_groups.entry(pop.group).or_insert(0);
            self.sleep_until(fresh_ms).await;
            self.client.grpc_start(&pop).await;
        }
        let began_ms = self.now_ms();
        loop {
            self.await_arrivals(pop.topic).await?;
            let count = self.pop_once(pop).await?;
            let check = self.model.check_popped(&pop, began_ms);
            if (pop.takes_one && count > 0) || !self.should_retry(check, began_ms).await? {
                return Ok(());
            }
        }
    }

    /// Pops once, and returns the number of messages received.
    pub(super) async fn pop_once(&mut self, pop: Pop) -> CheckResult<usize> {
        // A consumer that changes to POP gives up its queues.
        self.positions.retain(|key, _| (key.0, key.1) != (pop.group, pop.topic));
        let outcome = match pop.front {
            Front::Remoting => self.client.pop(&pop).await?,
            Front::Grpc => self.client.grpc_receive(&pop).await?,
        };
        let deliveries = outcome.success().cloned().unwrap_or_default();
        let outcome = outcome.map(|all| Vec::from_iter(all.into_iter().map(|one| one.record)));
        let records = outcome.success().into_iter().flatten();
        let of_queues = records.filter(|record| record.attempt == 0 || pop.group == Group::Ordered);
        let ends = of_queues.map(|record| (record.queue, record.offset + 1)).collect();
        self.catch_up(pop.topic, ends, outcome.span.from_ms).await?;
        let leases = self.model.pop(&pop, &outcome)?;
        let count = leases.len();
        for (lease, delivery) in leases.into_iter().zip(deliveries) {
            let record = &delivery.record;
            let how =
                format!("popped by {} by {}, attempt {}", pop.group, pop.front, record.attempt + 1);
            self.view(how, record);
            let message = self.names.message_of(&record.body);
            self.holdings.extend(message.map(|message| HeldDelivery {
                pop,
                message,
                lease,
                delivery,
            }));
        }
        Ok(count)
    }

    pub(super) fn holding(&self, held: HandleRef) -> Option<HeldDelivery> {
        let is_meant =
            |one: &&HeldDelivery| (one.pop.group, one.message) == (held.group, held.message);
        self.holdings.iter().rev().filter(is_meant).nth(usize::from(held.is_older)).cloned()
    }

    pub(super) async fn ack(&mut self, holding: Option<HeldDelivery>) -> CheckResult {
        let Some(HeldDelivery { pop, lease, delivery, .. }) = holding else { return Ok(()) };
        let outcome = match pop.front {
            Front::Remoting => self.client.ack(&pop, &delivery.handle).await?,
            Front::Grpc => self.client.grpc_ack(&pop, &delivery).await?,
        };
        self.model.ack(lease, pop.front, &outcome);
        Ok(())
    }

    pub(super) async fn change(&mut self, held: HandleRef, invisible_ms: i64) -> CheckResult {
        let Some(HeldDelivery { pop, lease, delivery, .. }) = self.holding(held) else {
            return Ok(());
        };
        let outcome = match pop.front {
            Front::Remoting => self.client.change(&pop, &delivery.handle, invisible_ms).await?,
            Front::Grpc => self.client.grpc_change(&pop, &delivery, invisible_ms).await?,
        };
        let holding = self.holdings.iter_mut().find(|holding| holding.lease == lease);
        if let (Some(holding), Some(handle)) = (holding, outcome.success()) {
            holding.delivery.handle.clone_from(handle);
        }
        self.model.change(lease, pop.front, invisible_ms, &outcome)
    }

    pub(super) async fn bury(&mut self, held: HandleRef) -> CheckResult {
        let holding = self.holding(held).filter(|holding| holding.pop.front == Front::Grpc);
        let Some(HeldDelivery { pop, lease, delivery, .. }) = holding else { return Ok(()) };
        let outcome = self.client.grpc_dead_letter(&pop, &delivery).await?;
        self.model.bury(lease, &outcome);
        Ok(())
    }
}
