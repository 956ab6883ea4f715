//! The messages of one queue that are pulled and not consumed yet.
//!
//! Invariant: the offset to commit is never beyond a message that is still being consumed, in whatever order
//! messages finish.

use std::collections::BTreeMap;

/// Messages of one queue in flight between pull and listener.
#[derive(Debug, Default)]
pub(super) struct ProcessQueue {
    /// Bytes of each message in flight, by offset.
    in_flight: BTreeMap<i64, usize>,
    bytes: usize,
    /// All messages below this offset were pulled or filtered out.
    next_offset: i64,
    /// The last offset that was committed at the broker.
    committed: Option<i64>,
}

impl ProcessQueue {
    /// An empty queue. The first pull starts at `next_offset`. `committed` is the broker's offset, if it has one.
    pub(super) fn new(next_offset: i64, committed: Option<i64>) -> ProcessQueue {
        ProcessQueue { next_offset, committed, ..ProcessQueue::default() }
    }

    /// Adds pulled messages. The next pull starts at `next_offset`.
    pub(super) fn pulled(
        &mut self,
        messages: impl Iterator<Item = (i64, usize)>,
        next_offset: i64,
    ) {
        for (offset, bytes) in messages {
            if self.in_flight.insert(offset, bytes).is_none() {
                self.bytes += bytes;
            }
        }
        self.next_offset = next_offset;
    }

    /// Moves to an offset that the broker chose for the group. The messages in flight are forgotten: if the group
    /// was moved back, a commit of their offsets would skip messages that are to be consumed again.
    pub(super) fn moved(&mut self, next_offset: i64) {
        self.in_flight.clear();
        self.bytes = 0;
        self.next_offset = next_offset;
        self.committed = None;
    }

    /// Removes messages that need not be delivered again.
    pub(super) fn consumed(&mut self, offsets: impl Iterator<Item = i64>) {
        for offset in offsets {
            if let Some(bytes) = self.in_flight.remove(&offset) {
                self.bytes -= bytes;
            }
        }
    }

    /// Whether the message at this offset is still to be consumed.
    pub(super) fn is_in_flight(&self, offset: i64) -> bool {
        self.in_flight.contains_key(&offset)
    }

    /// The offset at which the next pull starts.
    pub(super) fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Number of messages in flight.
    pub(super) fn len(&self) -> usize {
        self.in_flight.len()
    }

    /// Bytes of the messages in flight.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The distance from the first to the last offset in flight: how many messages a crash could deliver twice.
    pub(super) fn span(&self) -> i64 {
        self.ends().map_or(0, |(first, last)| last - first)
    }

    /// The oldest and the newest offset in flight.
    pub(super) fn ends(&self) -> Option<(i64, i64)> {
        let (first, last) = (self.in_flight.first_key_value()?, self.in_flight.last_key_value()?);
        Some((*first.0, *last.0))
    }

    /// All messages below this offset are consumed or filtered out.
    pub(super) fn progress(&self) -> i64 {
        self.ends().map_or(self.next_offset, |(first, _)| first)
    }

    /// The offset to commit, if it is not committed yet.
    pub(super) fn to_commit(&self) -> Option<i64> {
        let offset = self.progress();
        (self.committed != Some(offset)).then_some(offset)
    }

    /// Notes that the broker has stored this offset.
    pub(super) fn committed(&mut self, offset: i64) {
        self.committed = Some(offset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_unconsumed_message_blocks_the_offset_commit() {
        let mut queue = ProcessQueue::new(10, Some(10));
        assert_eq!(queue.to_commit(), None);
        queue.pulled([(10, 5), (11, 5), (13, 5)].into_iter(), 15);
        assert_eq!((queue.len(), queue.bytes(), queue.span()), (3, 15, 3));
        queue.consumed([11, 13].into_iter());
        assert_eq!(queue.to_commit(), None, "10 is still being consumed");
        queue.consumed([10].into_iter());
        assert_eq!(queue.to_commit(), Some(15), "12 and 14 were filtered out");
        queue.committed(15);
        assert_eq!((queue.to_commit(), queue.bytes(), queue.span()), (None, 0, 0));
    }

    #[test]
    fn the_consumer_buffer_counts_the_bytes_of_a_message_pulled_twice_only_once() {
        let mut queue = ProcessQueue::new(0, None);
        queue.pulled([(0, 5)].into_iter(), 1);
        queue.pulled([(0, 5)].into_iter(), 1);
        assert_eq!(queue.bytes(), 5);
        queue.consumed([0, 0].into_iter());
        assert_eq!((queue.bytes(), queue.to_commit()), (0, Some(1)));
    }

    #[test]
    fn messages_in_flight_before_an_offset_reset_do_not_advance_the_commit() {
        let mut queue = ProcessQueue::new(480, Some(480));
        queue.pulled([(490, 5), (491, 5)].into_iter(), 500);
        queue.moved(100);
        assert_eq!((queue.next_offset(), queue.len(), queue.bytes()), (100, 0, 0));
        assert_eq!(queue.to_commit(), Some(100));
        queue.committed(100);
        queue.pulled([(100, 5)].into_iter(), 101);
        queue.consumed([490, 491].into_iter());
        assert_eq!(queue.to_commit(), None, "100 is still being consumed");
        queue.consumed([100].into_iter());
        assert_eq!(queue.to_commit(), Some(101));
    }

    #[test]
    fn a_consumer_commits_its_starting_offset_if_the_queue_has_no_committed_offset() {
        assert_eq!(ProcessQueue::new(7, None).to_commit(), Some(7));
    }
}
