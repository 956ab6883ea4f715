//! A *lane* holds the messages of one priority in a queue. It is a light queue whose id is the queue's id plus the
//! priority.
//!
//! Invariant: the redelivery and byte counters change only together with the delivery state, and are persisted
//! atomically with it.

use std::collections::BTreeMap;

use prost::Message as _;
use raftmq_gateway::{Context, Deliveries, Host, StoredMessage};
use raftmq_protocol::gateway;

use crate::content;
use crate::deliver::{QueueStalled, TURN_MESSAGES_MAX};
use crate::rows::{self, CountersRow, QueueRow};

/// Identifies a message within a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageId {
    pub lane: u64,
    pub offset: i64,
}

/// The messages of one priority in a queue, with their delivery state.
pub struct Lane {
    pub id: u64,
    deliveries: Deliveries,
    /// The end offset including publishes that are not applied yet. Tracked only if the queue has a length limit.
    expected_end: i64,
    /// The offset and expiry time of the first ready message, once it has been read.
    head: Option<(i64, i64)>,
    /// Set if the queue has a limit in bytes.
    sizes: Option<Box<Sizes>>,
    pub is_changed: bool,
}

/// Tracks message body sizes for `x-max-length-bytes`.
#[derive(Default)]
struct Sizes {
    /// The sizes of messages from this offset on are not counted yet.
    counted_until: i64,
    waiting_bytes: u64,
    /// Bytes published through this gateway but not counted yet.
    expected_bytes: u64,
    /// Body sizes of the messages in flight, by offset.
    in_flight: BTreeMap<i64, u64>,
    in_flight_bytes: u64,
}

impl Sizes {
    /// Ends a message's flight, and returns its size.
    fn release(&mut self, offset: i64) -> u64 {
        let bytes = self.in_flight.remove(&offset).unwrap_or(0);
        self.in_flight_bytes -= bytes;
        bytes
    }

    fn count(&mut self, stored: &StoredMessage) {
        let bytes = content::body_bytes(stored);
        self.counted_until = stored.offset + 1;
        self.waiting_bytes += bytes;
        self.expected_bytes = self.expected_bytes.saturating_sub(bytes);
    }
}

impl Lane {
    pub fn new(id: u64, queue: &QueueRow) -> Lane {
        Lane {
            is_changed: true,
            ..Lane::load(id, queue, Deliveries::new(0), &CountersRow::default())
        }
    }

    pub fn load(id: u64, queue: &QueueRow, deliveries: Deliveries, counters: &CountersRow) -> Lane {
        let CountersRow { counted_until, unsettled_bytes: waiting_bytes, .. } = *counters;
        let sizes = queue
            .rules
            .bytes_max
            .map(|_| Box::new(Sizes { counted_until, waiting_bytes, ..Sizes::default() }));
        Lane { id, deliveries, expected_end: 0, head: None, sizes, is_changed: false }
    }

    pub fn save(&mut self, context: &mut Context, queue: &QueueRow) {
        let mut row = CountersRow::default();
        if let Some(sizes) = &self.sizes {
            row.counted_until = sizes.counted_until;
            row.unsettled_bytes = sizes.waiting_bytes + sizes.in_flight_bytes;
        }
        if self.deliveries.save_changes(context, self.id, row.encode_to_vec()) {
            return;
        }
        context.put(gateway::queue_key(self.id), self.deliveries.encode());
        if queue.has_counters() {
            row.redeliveries = self.deliveries.counts().clone();
            context.put(format!("{}{}", rows::COUNTERS, self.id), row.encode_to_vec());
        }
    }

    pub fn remove(&self, context: &mut Context, queue: &QueueRow) {
        context.end_queue(self.id);
        self.deliveries.remove_journal(context, self.id);
        if queue.has_counters() {
            context.remove(format!("{}{}", rows::COUNTERS, self.id));
        }
    }

    /// See [`Deliveries::weight`].
    pub fn weight(&self) -> usize {
        self.deliveries.weight()
    }

    pub fn memory_bytes(&self) -> usize {
        size_of::<Lane>() + self.deliveries.memory_bytes()
    }

    pub fn waiting(&self, host: &dyn Host) -> u64 {
        self.deliveries.waiting(host.end(self.id))
    }

    pub fn waiting_bytes(&self) -> u64 {
        self.sizes.as_ref().map_or(0, |it| it.waiting_bytes)
    }

    pub fn in_flight(&self) -> usize {
        self.deliveries.in_flight()
    }

    /// Accounts for a message that is published in the current step and not yet applied.
    pub fn expect(&mut self, host: &dyn Host, body_bytes: u64) {
        self.expected_end = host.end(self.id).max(self.expected_end) + 1;
        self.sizes.iter_mut().for_each(|sizes| sizes.expected_bytes += body_bytes);
    }

    /// Returns the number and total size of ready messages, including publishes that are not applied yet.
    pub fn expected(&self, host: &dyn Host) -> (u64, u64) {
        let bytes = self.sizes.as_ref().map_or(0, |it| it.waiting_bytes + it.expected_bytes);
        (self.deliveries.waiting(host.end(self.id).max(self.expected_end)), bytes)
    }

    /// Whether all pending publishes to this lane have been applied.
    pub fn is_applied(&self, host: &dyn Host) -> bool {
        self.expected_end <= host.end(self.id)
    }

    pub fn has_uncounted(&self, host: &dyn Host) -> bool {
        self.sizes.as_ref().is_some_and(|it| it.counted_until < host.end(self.id))
    }

    /// Reads the next uncounted messages, and adds up their sizes. Counting AMQP publishes is not enough, because other
    /// protocols enqueue messages too.
    pub fn count_sizes(&mut self, context: &mut Context) -> Result<(), QueueStalled> {
        let Some(sizes) = &mut self.sizes else { return Ok(()) };
        let (first, messages) =
            context.read(self.id, sizes.counted_until, TURN_MESSAGES_MAX).ok_or(QueueStalled)?;
        if std::mem::replace(&mut sizes.counted_until, first) == first && messages.is_empty() {
            return Err(QueueStalled);
        }
        messages.iter().for_each(|stored| sizes.count(stored));
        if sizes.counted_until >= self.expected_end {
            sizes.expected_bytes = 0;
        }
        Ok(())
    }

    /// Returns the expiry time of the first ready message, if it has been read.
    pub fn head_expires_ms(&self) -> Option<i64> {
        self.head
            .filter(|(offset, _)| *offset == self.deliveries.head())
            .map(|(_, expires_ms)| expires_ms)
    }

    pub fn set_head_expires_ms(&mut self, expires_ms: i64) {
        self.head = Some((self.deliveries.head(), expires_ms));
    }

    /// Returns the next messages, and whether messages no longer in the log were skipped; see [`Deliveries::look`].
    pub fn look(
        &mut self,
        context: &mut Context,
        name: &str,
        count: usize,
    ) -> (Result<Vec<StoredMessage>, QueueStalled>, bool) {
        let head = self.deliveries.head();
        let messages = self.deliveries.look(context, (self.id, name), count);
        let has_moved = self.deliveries.head() != head;
        if has_moved {
            self.is_changed = true;
            self.reset_size_if_empty();
        }
        (messages.ok_or(QueueStalled), has_moved)
    }

    /// Marks the head message as in flight. Returns its number of earlier deliveries, capped at 1 unless `is_counted`.
    pub fn take(&mut self, stored: &StoredMessage, is_counted: bool) -> u32 {
        let is_again = self.deliveries.take(stored.offset);
        if let Some(sizes) = &mut self.sizes {
            if stored.offset >= sizes.counted_until {
                sizes.count(stored);
            }
            let bytes = content::body_bytes(stored);
            sizes.waiting_bytes = sizes.waiting_bytes.saturating_sub(bytes);
            sizes.in_flight.insert(stored.offset, bytes);
            sizes.in_flight_bytes += bytes;
        }
        self.reset_size_if_empty();
        match is_again && is_counted {
            true => self.deliveries.count_redelivery(stored.offset),
            false => is_again.into(),
        }
    }

    pub fn redeliveries(&self, offset: i64) -> u32 {
        self.deliveries.counts().get(&offset).copied().unwrap_or(0)
    }

    pub fn requeue(&mut self, offset: i64) {
        self.deliveries.requeue_unacked(offset);
        if let Some(sizes) = &mut self.sizes {
            sizes.waiting_bytes += sizes.release(offset);
        }
    }

    pub fn settle(&mut self, offset: i64) {
        self.deliveries.settle(offset);

        self.sizes.iter_mut().for_each(|sizes| _ = sizes.release(offset));
    }

    /// On queue deletion, discards the messages in flight, except those waiting to be dead-lettered.
    pub fn abandon_in_flight(&mut self, is_owed: impl Fn(i64) -> bool) {
        self.deliveries.settle_in_flight(|offset| !is_owed(offset));
        self.sizes
            .iter_mut()
            .for_each(|sizes| (sizes.in_flight, sizes.in_flight_bytes) = Default::default());
        self.is_changed = true;
    }

    /// Marks a message left unacked in an earlier term as in flight, so that it is not redelivered. Returns false if it
    /// is already settled.
    pub fn keep(&mut self, offset: i64) -> bool {
        self.deliveries.keep(offset);
        self.deliveries.has_unsettled(offset..=offset)
    }

    /// Discards all ready messages, and returns their number.
    pub fn purge(&mut self, host: &dyn Host) -> u64 {
        let end = host.end(self.id);
        let count = self.deliveries.waiting(end);
        self.deliveries.purge(end);
        if let Some(sizes) = &mut self.sizes {
            sizes.counted_until = end;
            if end >= self.expected_end {
                sizes.expected_bytes = 0;
            }
        }
        self.is_changed = true;
        self.reset_size_if_empty();
        count
    }

    /// Resets the byte count once the lane is empty, because the sizes of messages that were purged or lost from the
    /// archive are unknown.
    fn reset_size_if_empty(&mut self) {
        if let Some(sizes) =
            self.sizes.as_mut().filter(|it| self.deliveries.waiting(it.counted_until) == 0)
        {
            sizes.waiting_bytes = 0;
        }
    }
}
