//! A queue in memory.
//!
//! Invariant: its lanes are ordered by priority, and that of priority zero always exists.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost::Message as _;
use raftmq_gateway::{ConnectionId, Context, Host};
use raftmq_protocol::gateway::AmqpResource;

use crate::dead_letters::Obstacle;
use crate::lane::{Lane, MessageId};
use crate::rows::{self, Death, QueueRow, Rules};

pub struct Queue {
    pub row: QueueRow,
    pub lanes: Vec<Lane>,
    /// The connection of an exclusive queue.
    pub owner: Option<ConnectionId>,
    pub bindings: BTreeSet<u64>,
    /// The first one with room has the next turn.
    pub consumers: VecDeque<u64>,
    /// Open messages whose dead letters are not stored yet, in the order of their deaths. A new leader requeues them.
    pub owed: BTreeMap<Obstacle, VecDeque<(MessageId, Death)>>,
    /// When it is deleted unless it has a consumer or is used again.
    pub ends_ms: Option<i64>,
    /// The last step that has added a message to it.
    pub filled_in: u64,
    pub timer_ms: Option<i64>,
    pub is_on_agenda: bool,
}

impl Rules {
    pub fn has_length_limit(&self) -> bool {
        self.length_max.is_some() || self.bytes_max.is_some()
    }

    /// Whether so many waiting messages with so many bytes are too many.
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
    pub fn new(row: QueueRow, lanes: Vec<Lane>, now_ms: i64) -> Queue {
        Queue {
            ends_ms: row.rules.expires_ms.map(|expires_ms| now_ms + expires_ms),
            row,
            lanes,
            owner: None,
            bindings: BTreeSet::new(),
            consumers: VecDeque::new(),
            owed: BTreeMap::new(),
            filled_in: 0,
            timer_ms: None,
            is_on_agenda: false,
        }
    }

    pub fn save(&self, context: &mut Context, id: u64) {
        context.put(format!("{}{id}", rows::QUEUES), self.row.encode_to_vec());
    }

    /// Its name for rights.
    pub fn resource(&self) -> AmqpResource<'_> {
        AmqpResource::Queue(&self.row.virtual_host, &self.row.name)
    }

    /// The number of the lane for a message's priority.
    pub fn lane_for(&self, priority: Option<u8>) -> u64 {
        self.lanes[0].id + u64::from(self.row.rules.priority_max.min(priority.map_or(0, u32::from)))
    }

    /// A lane. It is added if it has had no message yet.
    pub fn lane(&mut self, id: u64) -> &mut Lane {
        let at = self.lanes.binary_search_by_key(&id, |lane| lane.id).unwrap_or_else(|at| {
            self.lanes.insert(at, Lane::new(id, &self.row));
            at
        });
        &mut self.lanes[at]
    }

    /// A lane that is saved with its queue's next change.
    pub fn changing_lane(&mut self, id: u64) -> &mut Lane {
        let lane = self.lane(id);
        lane.is_changed = true;
        lane
    }

    /// The lane of the next message, if one waits.
    pub fn front(&self, host: &dyn Host) -> Option<&Lane> {
        self.lanes.iter().rfind(|lane| lane.waiting(host) > 0)
    }

    pub fn waiting(&self, host: &dyn Host) -> u64 {
        self.lanes.iter().map(|lane| lane.waiting(host)).sum()
    }

    pub fn in_flight(&self) -> usize {
        self.lanes.iter().map(Lane::in_flight).sum()
    }

    /// Whether the next message has to leave for a length limit.
    pub fn overflows(&self, host: &dyn Host) -> bool {
        let rules = &self.row.rules;
        rules.has_length_limit()
            && !rules.refuses_overflow
            && rules
                .is_exceeded(self.waiting(host), self.lanes.iter().map(Lane::waiting_bytes).sum())
    }

    /// Settles all waiting messages, and returns their number.
    pub fn purge(&mut self, host: &dyn Host) -> u64 {
        self.lanes.iter_mut().map(|lane| lane.purge(host)).sum()
    }

    /// Notes that an open message has to become a dead letter.
    pub fn owe(&mut self, obstacle: Obstacle, message: MessageId, death: Death) {
        self.owed.entry(obstacle).or_default().push_back((message, death));
    }

    /// Notes that it is used, so that it does not expire yet.
    pub fn touch(&mut self, now_ms: i64) {
        self.ends_ms = self.row.rules.expires_ms.map(|expires_ms| now_ms + expires_ms);
    }
}
