//! Tracks the outcome of each message of the verified workload.
//!
//! Invariant: each queue has one sender, which waits for each response. Acknowledged offsets must therefore increase.
//! An offset that does not shows that the group lost the messages from that offset on.

/// A message's queue, and its number among those that were sent to that queue.
pub(super) type Id = (usize, usize);

/// Identifies one of the two verifying consumers.
#[derive(Debug, Clone, Copy)]
pub(super) enum Reader {
    /// The consumer that runs while faults are injected.
    Live,
    /// The consumer that reads everything again in the end.
    Final,
}

#[derive(Debug, Clone, Copy, Default)]
struct Message {
    offset: i64,
    is_acknowledged: bool,
    is_overwritten: bool,
    reads: [u8; 2],
}

/// Acknowledgement and delivery records of all messages, by queue.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    queues: Vec<Vec<Message>>,
    /// Number of deliveries whose body matches no sent message.
    pub damaged: u64,
}

impl Ledger {
    /// Registers the next message of a queue and returns its id.
    pub(super) fn enter(&mut self, queue: usize) -> Id {
        self.queues.resize(self.queues.len().max(queue + 1), Vec::new());
        self.queues[queue].push(Message::default());
        (queue, self.queues[queue].len() - 1)
    }

    pub(super) fn acknowledged(&mut self, (queue, number): Id, offset: i64) {
        let (earlier, own) = self.queues[queue].split_at_mut(number);
        let earlier =
            earlier.iter_mut().rev().filter(|it| it.is_acknowledged && !it.is_overwritten);
        earlier.take_while(|it| it.offset >= offset).for_each(|it| it.is_overwritten = true);
        (own[0].offset, own[0].is_acknowledged) = (offset, true);
    }

    /// Records a delivery. `id` is `None` if the body matches no sent message.
    pub(super) fn read(&mut self, id: Option<Id>, reader: Reader) {
        match id.and_then(|(queue, number)| self.queues.get_mut(queue)?.get_mut(number)) {
            Some(Message { reads, .. }) => {
                reads[reader as usize] = reads[reader as usize].saturating_add(1)
            }
            None => self.damaged += 1,
        }
    }

    /// Counts the acknowledged messages that a reader has not received, and those whose offsets were reassigned.
    /// Retention has removed the messages below `first_offsets`.
    pub(super) fn unread_and_overwritten(&self, first_offsets: &[i64]) -> (usize, usize) {
        let (mut unread, mut overwritten) = (0, 0);
        for (queue, first_offset) in self.queues.iter().zip(first_offsets) {
            for message in queue.iter().filter(|message| message.is_acknowledged) {
                let [live, last] = message.reads;
                match message.is_overwritten {
                    true => overwritten += 1,
                    false => {
                        unread +=
                            usize::from(live == 0 || last == 0 && message.offset >= *first_offset)
                    }
                }
            }
        }
        (unread, overwritten)
    }

    /// The messages that the live consumer got more than once.
    pub(super) fn duplicated(&self) -> usize {
        self.queues.iter().flatten().filter(|it| it.reads[Reader::Live as usize] > 1).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chaos_checker_counts_acked_messages_overwritten_or_missing_in_the_final_read() {
        let mut ledger = Ledger::default();
        for offset in [0, 1, 2, 1, 2] {
            let id = ledger.enter(0);
            ledger.acknowledged(id, offset);
            ledger.read(Some(id), Reader::Live);
        }
        ledger.enter(0);
        ledger.read(Some((0, 4)), Reader::Final);
        assert_eq!(ledger.unread_and_overwritten(&[0]), (2, 2));
        assert_eq!(
            ledger.unread_and_overwritten(&[2]),
            (0, 2),
            "retention excuses only the final reader"
        );
        ledger.read(Some((0, 6)), Reader::Live);
        assert_eq!(ledger.damaged, 1);
    }
}
