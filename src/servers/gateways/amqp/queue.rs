//! The in-memory state of an AMQP queue.
//!
//! Invariant: a queue's lanes (one per priority) are sorted by priority, and the lane for priority zero always exists.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost::Message as _;
use raftmq_gateway::{Charge, ConnectionId, Context, Host, Rotation};
use raftmq_protocol::gateway::AmqpResource;

use crate::dead_letters::DeadLetterBlocker;
use crate::lane::{Lane, MessageId};
use crate::rows::{self, Death, QueueArguments, QueueRow};

pub struct Queue {
    pub row: QueueRow,
    pub lanes: Vec<Lane>,
    /// The connection that owns the queue, if it is exclusive.
    pub owner: Option<ConnectionId>,
    pub bindings: BTreeSet<u64>,
    /// Consumers in round-robin order. The first one with capacity gets the next message.
    pub consumers: Rotation<u64>,
    /// Unacked messages waiting to be dead-lettered, grouped by what blocks them, oldest first. A new leader requeues
    /// them.
    pub owed: BTreeMap<DeadLetterBlocker, VecDeque<(MessageId, Death)>>,
    /// When the queue expires, unless it has a consumer or is used again.
    pub ends_ms: Option<i64>,
    /// The last step (write batch) that added a message to this queue.
    pub filled_in: u64,
    pub timer_ms: Option<i64>,
    pub is_on_agenda: bool,
    pub charge: Charge,
}

impl QueueArguments {
    pub fn has_length_limit(&self) -> bool {
        self.length_max.is_some() || self.bytes_max.is_some()
    }

    /// Whether `count` ready messages with a total size of `bytes` exceed the length limit.
    pub fn is_exceeded(&self, count: u64, bytes: u64) -> bool {
        count > 0
            && (self.length_max.is_some_and(|max| count > max)
                || self.bytes_max.is_some_and(|max| bytes > max))
    }
}

impl QueueRow {
    pub fn has_counters(&self) -> bool {
        self.counts_deliveries || self.rules.bytes_max.is_some()
    }
}

impl Queue {
    pub fn new(row: QueueRow, lanes: Vec<Lane>, now_ms: i64, charge: Charge) -> Queue {
        Queue {
            ends_ms: row.rules.expires_ms.map(|expires_ms| now_ms + expires_ms),
            row,
            lanes,
            owner: None,
            bindings: BTreeSet::new(),
            consumers: Rotation::default(),
            owed: BTreeMap::new(),
            filled_in: 0,
            timer_ms: None,
            is_on_agenda: false,
            charge,
        }
    }

    pub fn save(&self, context: &mut Context, id: u64) {
        context.put(format!("{}{id}", rows::QUEUES), self.row.encode_to_vec());
    }

    /// Returns the resource that permission checks use for this queue.
    pub fn resource(&self) -> AmqpResource<'_> {
        AmqpResource::Queue(&self.row.virtual_host, &self.row.name)
    }

    /// Returns the id of the lane for a message's priority.
    pub fn lane_for(&self, priority: Option<u8>) -> u64 {
        self.lanes[0].id + u64::from(self.row.rules.priority_max.min(priority.map_or(0, u32::from)))
    }

    /// Returns a priority lane, creating it on first use.
    pub fn lane(&mut self, id: u64) -> &mut Lane {
        let at = self.lanes.binary_search_by_key(&id, |lane| lane.id).unwrap_or_else(|at| {
            self.lanes.insert(at, Lane::new(id, &self.row));
            at
        });
        &mut self.lanes[at]
    }

    /// Returns a lane and marks it dirty, so that it is saved with the queue's next change.
    pub fn dirty_lane(&mut self, id: u64) -> &mut Lane {
        let lane = self.lane(id);
        lane.is_changed = true;
        lane
    }

    /// Returns the highest-priority lane that has a ready message.
    pub fn front(&self, host: &dyn Host) -> Option<&Lane> {
        self.lanes.iter().rfind(|lane| lane.waiting(host) > 0)
    }

    pub fn waiting(&self, host: &dyn Host) -> u64 {
        self.lanes.iter().map(|lane| lane.waiting(host)).sum()
    }

    pub fn in_flight(&self) -> usize {
        self.lanes.iter().map(Lane::in_flight).sum()
    }

    /// Whether the head message must be evicted to satisfy a length limit.
    pub fn overflows(&self, host: &dyn Host) -> bool {
        let rules = &self.row.rules;
        rules.has_length_limit()
            && !rules.refuses_overflow
            && rules
                .is_exceeded(self.waiting(host), self.lanes.iter().map(Lane::waiting_bytes).sum())
    }

    /// Discards all ready messages, and returns their number.
    pub fn purge(&mut self, host: &dyn Host) -> u64 {
        self.lanes.iter_mut().map(|lane| lane.purge(host)).sum()
    }

    /// Queues an unacked message for dead-lettering.
    pub fn defer_dead_letter(
        &mut self,
        obstacle: DeadLetterBlocker,
        message: MessageId,
        death: Death,
    ) {
        self.owed.entry(obstacle).or_default().push_back((message, death));
    }

    /// Marks the queue as used, which restarts its `x-expires` timer.
    pub fn touch(&mut self, now_ms: i64) {
        self.ends_ms = self.row.rules.expires_ms.map(|expires_ms| now_ms + expires_ms);
    }
}
