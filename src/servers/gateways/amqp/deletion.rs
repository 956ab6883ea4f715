//! Deletes queues: on request, on expiry, when the last consumer leaves (auto-delete), or when the owning connection
//! closes (exclusive).
//!
//! Invariant: the name can be reused immediately. The queue's rows remain, with a tombstone, until every message that
//! was rejected, expired or over the length limit at deletion has been dead-lettered.

use std::collections::BTreeSet;

use raftmq_gateway::Context;

use crate::Amqp;
use crate::dead_letters::DeadLetterBlocker;
use crate::deliver::RETRY_MS;
use crate::lane::MessageId;
use crate::queue::Queue;
use crate::rows::{self, Death, PendingDeadLetter, Tombstone};

/// A tombstoned queue is renamed to this prefix followed by its id.
pub const DELETED_PREFIX: &str = "amq.deleted-";

impl Queue {
    fn tombstone(&self, now_ms: i64) -> Tombstone {
        let owed = |&(MessageId { lane, offset }, death): &(_, Death)| PendingDeadLetter {
            lane,
            offset,
            death: death.into(),
        };
        let owed = self.owed.values().flatten().map(owed).collect();
        Tombstone { name: self.row.name.clone(), deleted_ms: now_ms, owed }
    }

    /// Restores a deleted queue's pending dead letters from its tombstone after a failover. The queue has no consumers
    /// that could reject those messages again.
    pub fn load_pending_dead_letters(&mut self) {
        for owed in self.row.tombstone.clone().into_iter().flat_map(|it| it.owed) {
            let PendingDeadLetter { lane, offset, .. } = owed;
            if self.lane(lane).keep(offset) {
                self.defer_dead_letter(
                    DeadLetterBlocker::Broker,
                    MessageId { lane, offset },
                    owed.death(),
                );
            }
        }
    }
}

impl Amqp {
    /// Removes a queue with its messages, its bindings and its consumers.
    pub(crate) fn remove_queue(&mut self, context: &mut Context, id: u64) {
        let Some(queue) = self.queues.get_mut(&id).filter(|it| it.row.tombstone.is_none()) else {
            return;
        };
        if let Some(host) = self.hosts.get_mut(&queue.row.virtual_host) {
            host.queues.remove(&queue.row.name);
        }
        if let Some(owner) = queue.owner.and_then(|owner| self.connections.get_mut(&owner)) {
            owner.queues.remove(&id);
        }
        let now_ms = context.host.now_ms();
        queue.row.tombstone = Some(queue.tombstone(now_ms));
        (queue.row.name, queue.row.is_exclusive) = (format!("{DELETED_PREFIX}{id}"), true);
        let owed = BTreeSet::from_iter(queue.owed.values().flatten().map(|(message, _)| *message));
        for lane in &mut queue.lanes {
            let id = lane.id;
            lane.abandon_in_flight(|offset| owed.contains(&MessageId { lane: id, offset }));
        }
        let (consumers, bindings) =
            (std::mem::take(&mut queue.consumers), std::mem::take(&mut queue.bindings));
        consumers.all().for_each(|consumer| self.cancel_by_server(context, consumer));
        self.remove_bindings(context, bindings.into_iter().collect());
        self.finish_deletion(context, id, now_ms);
        if let Some(queue) = self.dirty_queue(context, id) {
            queue.save(context, id);
        }
    }

    /// Stores the dead letters of a deleted queue, and removes its rows when none is left.
    pub(crate) fn finish_deletion(&mut self, context: &mut Context, id: u64, deleted_ms: i64) {
        let queue = &self.queues[&id];
        if queue.row.rules.dead_letter_exchange.is_some() {
            let is_applied = queue.lanes.iter().all(|lane| lane.is_applied(&*context.host));
            let stored = self.apply_limits(context, id, deleted_ms);
            if !is_applied || stored.is_err() || !self.queues[&id].owed.is_empty() {
                return self.set_timer(id, Some(context.host.now_ms() + RETRY_MS));
            }
        }
        self.set_timer(id, None);
        let Queue { row, lanes, .. } = self.queues.remove(&id).expect("it was found");
        context.remove(format!("{}{id}", rows::QUEUES));
        lanes.iter().for_each(|lane| lane.remove(context, &row));
    }
}
