//! The encoding of unacked POP messages in snapshots and checkpoints: one state item per group and queue.
//!
//! Invariant: an item depends only on its queue's batches. Malformed items are rejected.

use std::sync::Arc;

use prost::Message as _;

use super::popped::{BatchId, GroupQueue, POP_MESSAGES_MAX, Popped, PoppedBatch};
use super::popped_in_order::PoppedInOrder;
use super::snapshot::SnapshotError;

#[derive(Clone, PartialEq, prost::Message)]
struct QueueValue {
    #[prost(message, repeated, tag = "1")]
    batches: Vec<BatchValue>,
    #[prost(message, optional, tag = "2")]
    in_order: Option<InOrderValue>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct InOrderValue {
    #[prost(message, optional, tag = "1")]
    batch: Option<BatchValue>,
    #[prost(string, tag = "2")]
    attempt_id: String,
    #[prost(uint32, repeated, tag = "3")]
    attempts: Vec<u32>,
    /// Messages with their own visibility timeout.
    #[prost(uint32, repeated, tag = "4")]
    changed: Vec<u32>,
    #[prost(int64, repeated, tag = "5")]
    visible_at_ms: Vec<i64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct BatchValue {
    #[prost(int64, tag = "1")]
    pop_time_ms: i64,
    #[prost(int64, tag = "2")]
    start_offset: i64,
    #[prost(uint32, repeated, tag = "3")]
    distances: Vec<u32>,
    #[prost(fixed32, tag = "4")]
    unacked: u32,
    #[prost(int64, tag = "5")]
    invisible_ms: i64,
}

impl GroupQueue {
    /// Returns the key of the queue's state item. Names contain no control characters, so zero bytes separate them.
    pub(super) fn item_name(&self) -> String {
        format!("{}\0{}\0{:08x}", self.group, self.topic, self.queue_id)
    }

    fn of_item(name: &str) -> Option<GroupQueue> {
        let (group, rest) = name.split_once('\0')?;
        let (topic, queue_id) = rest.split_once('\0')?;
        let queue_id = u32::from_str_radix(queue_id, 16).ok()?.cast_signed();
        Some(GroupQueue { group: Arc::from(group), topic: Arc::from(topic), queue_id })
    }
}

impl Popped {
    /// Encodes a queue's state item, if the queue has unacked messages.
    pub(super) fn encode_item(&self, queue: &GroupQueue) -> Option<Vec<u8>> {
        let in_flight = self.queue(&queue.group, &queue.topic, queue.queue_id)?;
        let batches = in_flight.batches.iter().map(|(id, batch)| BatchValue::of(*id, batch));
        let in_order = in_flight.in_order.as_ref().map(|popped| InOrderValue {
            batch: Some(BatchValue::of(popped.id, &popped.batch)),
            attempt_id: popped.attempt_id.to_string(),
            attempts: popped.attempts.clone(),
            changed: popped.visible_at_ms.keys().copied().collect(),
            visible_at_ms: popped.visible_at_ms.values().copied().collect(),
        });
        Some(QueueValue { batches: batches.collect(), in_order }.encode_to_vec())
    }

    pub(super) fn read_item(&mut self, name: &str, value: &[u8]) -> Result<(), SnapshotError> {
        let refused = |what: &str| SnapshotError::Decode(format!("popped messages: {what}"));
        let queue = GroupQueue::of_item(name).ok_or_else(|| refused("no queue"))?;
        let value = QueueValue::decode(value).map_err(|error| refused(&error.to_string()))?;
        let too_many = || refused("too many in a batch");
        for batch in value.batches {
            let (id, batch) = batch.read().ok_or_else(too_many)?;
            self.insert(&queue, id, batch);
        }
        if let Some(value) = value.in_order {
            let batch = value.batch.ok_or_else(|| refused("no messages in order"))?;
            let (id, batch) = batch.read().ok_or_else(too_many)?;
            let visible_at_ms = value.changed.into_iter().zip(value.visible_at_ms).collect();
            let (attempt_id, attempts) = (Arc::from(value.attempt_id), value.attempts);
            let popped = PoppedInOrder { id, batch, attempt_id, visible_at_ms, attempts };
            self.set_in_order(&queue, Some(popped));
        }
        Ok(())
    }
}

impl BatchValue {
    fn of(id: BatchId, batch: &PoppedBatch) -> BatchValue {
        BatchValue {
            pop_time_ms: id.pop_time_ms,
            start_offset: id.start_offset,
            distances: batch.distances.to_vec(),
            unacked: batch.unacked,
            invisible_ms: batch.invisible_ms,
        }
    }

    /// Decodes the batch. Returns `None` if it exceeds the message limit of a pop.
    fn read(self) -> Option<(BatchId, PoppedBatch)> {
        let BatchValue { pop_time_ms, start_offset, distances, unacked, invisible_ms } = self;
        let id = BatchId { pop_time_ms, start_offset };
        let batch = PoppedBatch { distances: distances.into(), unacked, invisible_ms };
        (batch.distances.len() <= POP_MESSAGES_MAX).then_some((id, batch))
    }
}
