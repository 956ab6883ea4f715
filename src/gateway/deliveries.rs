//! How far the messages of a queue are delivered, if several consumers share it.
//!
//! A message is *open* from its first delivery until it is settled. One that a consumer returns comes again in its
//! place. Only which messages are open is stored, so under a new leader all of them count as returned.
//!
//! Invariant: returned messages are open, and open ones lie below `next`.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use prost::{DecodeError, Message as _};

use super::context::Context;
use super::host::Stored;

/// The most messages that one read returns.
const READ_MAX: usize = 64;
/// No new message is delivered while so many are open. That bounds the row.
const OPEN_MAX: usize = 1 << 16;

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deliveries {
    /// The first message that was never delivered.
    next: i64,
    open: BTreeSet<i64>,
    returned: BTreeSet<i64>,
}

/// The part of a row behind the offset of the oldest message that is not settled.
#[derive(Clone, PartialEq, prost::Message)]
struct Runs {
    /// From that offset to `next`: how many messages are open, how many settled, how many open, and so on.
    #[prost(uint64, repeated, tag = "1")]
    lengths: Vec<u64>,
}

impl Deliveries {
    /// Nothing is delivered from this offset on.
    pub fn new(next: i64) -> Deliveries {
        Deliveries { next, open: BTreeSet::new(), returned: BTreeSet::new() }
    }

    /// The stored form. It begins as [`raftmq_protocol::gateway::held_offset`] expects.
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

    /// What [`Deliveries::encode`] wrote.
    ///
    /// # Errors
    /// When it is something else.
    pub fn decode(row: &[u8]) -> Result<Deliveries, DecodeError> {
        let (first, runs) = row.split_first_chunk().unwrap_or((&[0; 8], &[0]));
        let (mut next, mut open) = (i64::from_be_bytes(*first), BTreeSet::new());
        for (number, length) in Runs::decode(runs)?.lengths.into_iter().enumerate() {
            let end = next.saturating_add_unsigned(length);
            if number % 2 == 0 {
                open.extend((next..end).take(OPEN_MAX + READ_MAX));
            }
            next = end;
        }
        Ok(Deliveries { next, returned: open.clone(), open })
    }

    /// An upper bound for the bytes of the stored form, but for a few.
    pub fn weight(&self) -> usize {
        32 + 2 * self.open.len()
    }

    /// How many messages wait for a consumer, if the queue ends at this offset.
    pub fn waiting(&self, end: i64) -> u64 {
        self.returned.len() as u64 + end.max(self.next).abs_diff(self.next)
    }

    /// Whether a message at one of these offsets is not settled.
    pub fn has_unsettled(&self, offsets: RangeInclusive<i64>) -> bool {
        *offsets.end() >= self.next || self.open.range(offsets).next().is_some()
    }

    /// How many are with consumers.
    pub fn in_flight(&self) -> usize {
        self.open.len() - self.returned.len()
    }

    /// The offset of the message that comes next.
    pub fn head(&self) -> i64 {
        self.returned.first().copied().unwrap_or(self.next)
    }

    /// The next messages of a queue, about `count` at most, without taking them. None if they cannot be read at the
    /// moment. Messages that retention has removed are settled, and counted for `receiver`.
    pub fn look(
        &mut self,
        context: &mut Context,
        (queue, receiver): (u64, &str),
        count: usize,
    ) -> Option<Vec<Stored>> {
        loop {
            let (head, count) = (self.head(), count.clamp(1, READ_MAX));
            let adjacent = self.returned.iter().zip(head..).take_while(|(it, at)| *it == at);
            let count = match adjacent.take(count).count() {
                0 if self.open.len() >= OPEN_MAX => return Some(Vec::new()),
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

    /// Gives the message at the head to a consumer. Returns whether one has had it before.
    pub fn take(&mut self, offset: i64) -> bool {
        assert_eq!(offset, self.head(), "messages are delivered in their order");
        let is_again = self.returned.remove(&offset);
        if !is_again {
            self.open.insert(offset);
            self.next += 1;
        }
        is_again
    }

    /// Notes that a consumer still has an open message from an earlier term.
    pub fn keep(&mut self, offset: i64) {
        self.returned.remove(&offset);
    }

    /// Has an open message come again.
    pub fn give_back(&mut self, offset: i64) {
        if self.open.contains(&offset) {
            self.returned.insert(offset);
        }
    }

    /// Ends an open message for good.
    pub fn settle(&mut self, offset: i64) {
        self.open.remove(&offset);
        self.returned.remove(&offset);
    }

    /// Settles some of the messages that are with consumers.
    pub fn settle_in_flight(&mut self, is_settled: impl Fn(i64) -> bool) {
        self.open.retain(|offset| self.returned.contains(offset) || !is_settled(*offset));
    }

    /// Settles all messages that wait for a consumer, if the queue ends at this offset.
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
    fn under_a_new_leader_exactly_the_unsettled_messages_come_again() {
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
