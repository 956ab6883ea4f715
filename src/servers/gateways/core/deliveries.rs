//! Tracks the delivery state of a queue that several consumers share.
//!
//! A message is unacked (`open`) from its first delivery until it is settled. A requeued message (`returned`) is
//! redelivered in offset order. Only the unacked set is persisted, so a new leader treats all unacked messages as
//! requeued.
//!
//! Invariant: `returned` is a subset of `open`, and every offset in `open` is below `next`.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use prost::{DecodeError, Message as _};

use super::context::Context;
use super::host::StoredMessage;

/// Maximum number of messages per read.
const READ_MAX: usize = 64;
/// No new message is delivered while this many are unacked. This bounds the size of the persisted state.
const UNACKED_MAX: usize = 1 << 16;

/// A shared queue's delivery state: the next offset, and the unacked and requeued messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deliveries {
    /// Offset of the first message that was never delivered.
    next: i64,
    open: BTreeSet<i64>,
    returned: BTreeSet<i64>,
}

/// The run-length encoded unacked set. In a row, it follows the offset of the oldest unsettled message.
#[derive(Clone, PartialEq, prost::Message)]
struct Runs {
    /// Alternating run lengths of unacked and settled messages, from the oldest unsettled offset up to `next`.
    #[prost(uint64, repeated, tag = "1")]
    lengths: Vec<u64>,
}

impl Deliveries {
    /// Creates a state in which delivery starts at offset `next`.
    pub fn new(next: i64) -> Deliveries {
        Deliveries { next, open: BTreeSet::new(), returned: BTreeSet::new() }
    }

    /// Encodes the state for storage. It starts with the offset that [`raftmq_protocol::gateway::held_offset`] reads.
    pub fn encode(&self) -> Vec<u8> {
        mistake!(ForgetsUnacknowledged => return self.next.to_be_bytes().to_vec());
        let first = self.open.first().copied().unwrap_or(self.next);
        let (mut lengths, mut end) = (vec![0], first);
        for &offset in &self.open {
            match lengths.last_mut() {
                Some(last) if offset == end => *last += 1,
                _ => lengths.extend([offset.abs_diff(end), 1]),
            }
            end = offset + 1;
        }
        lengths.push(self.next.abs_diff(end));
        [&first.to_be_bytes()[..], &Runs { lengths }.encode_to_vec()].concat()
    }

    /// Decodes the output of [`Deliveries::encode`].
    ///
    /// # Errors
    /// When the row is malformed.
    pub fn decode(row: &[u8]) -> Result<Deliveries, DecodeError> {
        let (first, runs) = row.split_first_chunk().unwrap_or((&[0; 8], &[0]));
        let (mut next, mut open) = (i64::from_be_bytes(*first), BTreeSet::new());
        for (number, length) in Runs::decode(runs)?.lengths.into_iter().enumerate() {
            let end = next.saturating_add_unsigned(length);
            if number % 2 == 0 {
                open.extend((next..end).take(UNACKED_MAX + READ_MAX));
            }
            next = end;
        }
        Ok(Deliveries { next, returned: open.clone(), open })
    }

    /// Returns an approximate upper bound on the encoded size.
    pub fn weight(&self) -> usize {
        32 + 2 * self.open.len()
    }

    /// Returns the number of messages ready for delivery, given the queue's end offset.
    pub fn waiting(&self, end: i64) -> u64 {
        self.returned.len() as u64 + end.max(self.next).abs_diff(self.next)
    }

    /// Whether a message at one of these offsets is not settled.
    pub fn has_unsettled(&self, offsets: RangeInclusive<i64>) -> bool {
        *offsets.end() >= self.next || self.open.range(offsets).next().is_some()
    }

    /// Returns the number of unacked messages that consumers currently hold.
    pub fn in_flight(&self) -> usize {
        self.open.len() - self.returned.len()
    }

    /// Returns the offset of the next message to deliver.
    pub fn head(&self) -> i64 {
        self.returned.first().copied().unwrap_or(self.next)
    }

    /// Peeks at up to about `count` next messages of a queue. Returns `None` if they are temporarily unreadable.
    /// Messages removed by retention are settled, and counted as lost for `receiver`.
    pub fn look(
        &mut self,
        context: &mut Context,
        (queue, receiver): (u64, &str),
        count: usize,
    ) -> Option<Vec<StoredMessage>> {
        loop {
            let (head, count) = (self.head(), count.clamp(1, READ_MAX));
            let adjacent = self.returned.iter().zip(head..).take_while(|(it, at)| *it == at);
            let count = match adjacent.take(count).count() {
                0 if self.open.len() >= UNACKED_MAX => return Some(Vec::new()),
                0 => count,
                returned => returned,
            };
            let (first, messages) = context.read(queue, head, count)?;
            if first == head {
                return Some(messages);
            }
            let gone = Vec::from_iter(self.returned.range(..first).copied());
            gone.iter().for_each(|offset| self.settle(*offset));
            let passed = first.max(self.next).abs_diff(self.next);
            self.next = self.next.max(first);
            context.note_removed(gone.len() as u64 + passed, receiver);
        }
    }

    /// Marks the head message as delivered. Returns whether this is a redelivery.
    pub fn take(&mut self, offset: i64) -> bool {
        assert_eq!(offset, self.head(), "messages are delivered in their order");
        let is_again = self.returned.remove(&offset);
        if !is_again {
            self.open.insert(offset);
            self.next += 1;
        }
        is_again
    }

    /// Records that a consumer still holds an unacked message from an earlier term, so that it is not redelivered.
    pub fn keep(&mut self, offset: i64) {
        self.returned.remove(&offset);
    }

    /// Requeues an unacked message.
    pub fn requeue_unacked(&mut self, offset: i64) {
        if self.open.contains(&offset) {
            self.returned.insert(offset);
        }
    }

    /// Settles an unacked message, so that it is never delivered again.
    pub fn settle(&mut self, offset: i64) {
        self.open.remove(&offset);
        self.returned.remove(&offset);
    }

    /// Settles the in-flight messages that `is_settled` selects.
    pub fn settle_in_flight(&mut self, is_settled: impl Fn(i64) -> bool) {
        self.open.retain(|offset| self.returned.contains(offset) || !is_settled(*offset));
    }

    /// Discards all messages that are ready for delivery, given the queue's end offset.
    pub fn purge(&mut self, end: i64) {
        for offset in std::mem::take(&mut self.returned) {
            self.open.remove(&offset);
        }
        self.next = self.next.max(end);
    }
}

#[cfg(test)]
mod tests {
    use raftmq_protocol::gateway::held_offset;

    use super::*;

    #[test]
    fn a_new_leader_redelivers_exactly_the_unacknowledged_messages() {
        for settled in 0..1_u32 << 6 {
            let mut deliveries = Deliveries::new(10);
            (10..16).for_each(|offset| assert!(!deliveries.take(offset)));
            let (gone, left): (Vec<i64>, Vec<i64>) =
                (10..16).partition(|offset| settled >> (offset - 10) & 1 == 1);
            gone.into_iter().for_each(|offset| deliveries.settle(offset));
            let row = deliveries.encode();
            assert_eq!(held_offset(&row), Some(left.first().copied().unwrap_or(16)));
            let mut loaded = Deliveries::decode(&row).unwrap();
            assert_eq!(loaded.waiting(17), left.len() as u64 + 1);
            left.into_iter().for_each(|offset| assert!(loaded.take(offset)));
            assert!(!loaded.take(16));
        }
        assert!(Deliveries::decode(b"short").is_err());
    }
}
