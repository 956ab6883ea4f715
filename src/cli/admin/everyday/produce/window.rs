//! The messages that `raftmq produce` has read and not yet reported, and the batches that they form.
//!
//! A lane is one queue, or all messages without a key. Each lane has one batch in flight, and so keeps its order.
//!
//! Invariant: after a failure no later message is sent, and all earlier ones still are.

use std::collections::{BTreeMap, VecDeque};

use raftmq_client::{Message, SendFailure, SendResult};
use raftmq_protocol::code::response;

/// Bounds the memory, and the lists of a failure.
const MESSAGES_MAX: usize = 8_192;
const BYTES_MAX: usize = 16 << 20;
const BATCH_MESSAGES_MAX: usize = 1_024;
/// Small enough to cross a slow link within an attempt's time limit.
const BATCH_BYTES_MAX: usize = 128 << 10;
/// An allowance for the id and the other fields of a record.
const RECORD_BYTES: usize = 128;

/// The index of a queue, or `None` for the messages without a key.
pub(super) type Lane = Option<usize>;

enum State {
    Waits { message: Message, is_plain: bool },
    InFlight,
    Stored(Option<SendResult>),
    Unknown,
    Refused,
}

struct Slot {
    line: u64,
    bytes: usize,
    state: State,
}

/// Messages of one lane that are sent in one request.
pub(super) struct Batch {
    pub lane: Lane,
    pub messages: Vec<Message>,
    numbers: Vec<u64>,
}

#[derive(Default)]
struct Waiting {
    numbers: VecDeque<u64>,
    is_busy: bool,
}

pub(super) struct Window {
    /// How many messages have left the window. All of them are stored.
    pub reported: u64,
    slots: VecDeque<Slot>,
    bytes: usize,
    lanes: BTreeMap<Lane, Waiting>,
    batch_messages_max: usize,
    keeps_receipts: bool,
    last_line: u64,
    /// Some messages share a line, so that only their numbers tell them apart.
    shares_lines: bool,
    /// The first failure in the input's order, with the number of its message.
    pub failure: Option<(u64, SendFailure)>,
}

impl Window {
    pub(super) fn new(keeps_receipts: bool) -> Window {
        let (reported, slots, bytes, lanes, last_line, shares_lines, failure) = Default::default();
        let batch_messages_max = BATCH_MESSAGES_MAX;
        Window {
            reported,
            slots,
            bytes,
            lanes,
            batch_messages_max,
            keeps_receipts,
            last_line,
            shares_lines,
            failure,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    pub(super) fn has_room(&self) -> bool {
        self.slots.len() < MESSAGES_MAX && self.bytes < BYTES_MAX
    }

    /// Adds a message whose text had `bytes`. Only a plain one may share a batch.
    pub(super) fn add(
        &mut self,
        (line, bytes): (u64, usize),
        lane: Lane,
        message: Message,
        is_plain: bool,
    ) {
        self.shares_lines |= std::mem::replace(&mut self.last_line, line) == line;
        self.lanes
            .entry(lane)
            .or_default()
            .numbers
            .push_back(self.reported + self.slots.len() as u64);
        let bytes = bytes + RECORD_BYTES;
        self.bytes += bytes;
        self.slots.push_back(Slot { line, bytes, state: State::Waits { message, is_plain } });
    }

    /// Takes the next batch of each lane that has none in flight.
    pub(super) fn batches(&mut self) -> Vec<Batch> {
        let end = self.failure.as_ref().map_or(u64::MAX, |it| it.0);
        let mut batches = Vec::new();
        for (lane, waiting) in self.lanes.iter_mut().filter(|it| !it.1.is_busy) {
            let (mut batch, mut bytes) =
                (Batch { lane: *lane, messages: Vec::new(), numbers: Vec::new() }, 0);
            while let Some(&number) = waiting.numbers.front().filter(|it| **it < end) {
                let slot = &mut self.slots[(number - self.reported) as usize];
                let is_plain = matches!(slot.state, State::Waits { is_plain: true, .. });
                bytes += slot.bytes;
                let fits = is_plain
                    && bytes <= BATCH_BYTES_MAX
                    && batch.numbers.len() < self.batch_messages_max;
                if !fits && !batch.numbers.is_empty() {
                    break;
                }
                let State::Waits { message, .. } =
                    std::mem::replace(&mut slot.state, State::InFlight)
                else {
                    unreachable!("a lane lists only waiting messages");
                };
                batch.messages.push(message);
                batch.numbers.extend(waiting.numbers.pop_front());
                if !is_plain {
                    break;
                }
            }
            waiting.is_busy = !batch.numbers.is_empty();
            batches.extend(waiting.is_busy.then_some(batch));
        }
        batches
    }

    /// Takes the outcome of a batch.
    pub(super) fn settle(&mut self, batch: Batch, outcome: Result<SendResult, SendFailure>) {
        let Batch { lane, messages, numbers } = batch;
        let waiting = self.lanes.get_mut(&lane).expect("a batch has its lane");
        waiting.is_busy = false;
        let mut set =
            |number: u64, state| self.slots[(number - self.reported) as usize].state = state;
        match outcome {
            Ok(sent) => {
                let mut receipts = receipts(&sent).filter(|_| self.keeps_receipts);
                let mut next = || self.keeps_receipts.then(|| receipts.next()).flatten();
                numbers.iter().for_each(|number| set(*number, State::Stored(next())));
            }
            // The batch may be too large for this broker, or have one invalid message. Smaller ones tell.
            Err(failure) if numbers.len() > 1 && is_about_content(&failure) => {
                self.batch_messages_max = self.batch_messages_max.min(numbers.len() / 2);
                for (number, message) in numbers.into_iter().zip(messages).rev() {
                    set(number, State::Waits { message, is_plain: true });
                    waiting.numbers.push_front(number);
                }
            }
            Err(failure) => {
                for number in &numbers {
                    set(
                        *number,
                        if failure.may_be_stored { State::Unknown } else { State::Refused },
                    );
                }
                if self.failure.as_ref().is_none_or(|it| numbers[0] < it.0) {
                    self.failure = Some((numbers[0], failure));
                }
            }
        }
    }

    /// Removes the stored messages at the front, and returns their receipts.
    pub(super) fn take_receipts(&mut self) -> Vec<SendResult> {
        let mut receipts = Vec::new();
        while let Some(slot) = self.slots.pop_front_if(|it| matches!(it.state, State::Stored(_))) {
            (self.reported, self.bytes) = (self.reported + 1, self.bytes - slot.bytes);
            if let State::Stored(receipt) = slot.state {
                receipts.extend(receipt);
            }
        }
        receipts
    }

    /// Ends a run that has failed. Returns the line of the first message that is not stored, the lists of the stored,
    /// unknown and unsent ones, and the receipts of those stored after it. `next_line` is the first that was not read.
    pub(super) fn outcome(&mut self, next_line: u64) -> (u64, [String; 3], Vec<SendResult>) {
        let by_number = self.shares_lines || self.last_line == next_line;
        let place = |at: usize| match self.slots.get(at) {
            _ if by_number => self.reported + 1 + at as u64,
            slot => slot.map_or(next_line, |it| it.line),
        };
        let kind_of = |slot: &Slot| match slot.state {
            State::Stored(_) => 0,
            State::InFlight | State::Unknown => 1,
            State::Waits { .. } | State::Refused => 2,
        };
        // Where each run of equal outcomes begins. The last one is unsent, and has no end.
        let mut runs = Vec::from_iter((self.reported > 0).then_some((0, 1)));
        runs.extend(
            self.slots
                .iter()
                .map(kind_of)
                .chain([2])
                .enumerate()
                .map(|(at, kind)| (kind, place(at))),
        );
        runs.dedup_by_key(|it| it.0);
        let list = |(kind, name): (usize, &str)| {
            let ranges =
                runs.iter().enumerate().filter(|it| it.1.0 == kind).map(|(at, (_, first))| {
                    match runs.get(at + 1).map(|next| next.1 - 1) {
                        None => format!("{first} and all later ones"),
                        Some(last) if last == *first => first.to_string(),
                        Some(last) => format!("{first}-{last}"),
                    }
                });
            let ranges = Some(Vec::from_iter(ranges).join(", ")).filter(|it| !it.is_empty());
            format!(
                "{name} {}: {}",
                if by_number { "objects" } else { "lines" },
                ranges.as_deref().unwrap_or("none")
            )
        };
        let lists = [(0, "stored"), (1, "unknown"), (2, "unsent")].map(list);
        let line = self.slots.front().map_or(next_line, |it| it.line);
        let receipts = self.slots.drain(..).filter_map(|it| match it.state {
            State::Stored(receipt) => receipt,
            _ => None,
        });
        (line, lists, receipts.collect())
    }
}

fn is_about_content(failure: &SendFailure) -> bool {
    let is_invalid = matches!(failure.error, raftmq_client::ClientError::IllegalMessage(_))
        || matches!(
            failure.error.code(),
            Some(response::MESSAGE_ILLEGAL | response::INVALID_PARAMETER)
        );
    is_invalid && !failure.may_be_stored
}

/// The receipt of each message of a batch.
fn receipts(sent: &SendResult) -> impl Iterator<Item = SendResult> {
    let mut offset_ids = sent.offset_message_id.split(',');
    (0..).zip(sent.message_id.split(',')).map(move |(at, id)| SendResult {
        status: sent.status,
        message_id: id.to_owned(),
        offset_message_id: offset_ids.next().unwrap_or_default().to_owned(),
        queue: sent.queue.clone(),
        queue_offset: if sent.queue_offset < 0 {
            sent.queue_offset
        } else {
            sent.queue_offset + at
        },
        attempts: sent.attempts,
    })
}

#[cfg(test)]
mod tests {
    use raftmq_client::{ClientError, SendStatus};
    use raftmq_protocol::queue::MessageQueue;

    use super::*;

    /// A window with one message for each lane, whose body is its line.
    fn window(lanes: &[usize]) -> Window {
        let mut window = Window::new(true);
        for (line, lane) in (1..).zip(lanes) {
            window.add((line, 1), Some(*lane), Message::new("T", line.to_string()), true);
        }
        window
    }

    fn store(window: &mut Window, batch: Batch) {
        let ids = Vec::from_iter(batch.messages.iter().map(|it| String::from_utf8_lossy(&it.body)))
            .join(",");
        let queue = MessageQueue { topic: "T".into(), broker_name: "b".into(), queue_id: 0 };
        let (status, message_id, offset_message_id) = (SendStatus::SendOk, ids.clone(), ids);
        let sent = SendResult {
            status,
            message_id,
            offset_message_id,
            queue,
            queue_offset: 10,
            attempts: 1,
        };
        window.settle(batch, Ok(sent));
    }

    #[test]
    fn receipts_keep_the_order_of_the_input_and_a_lane_has_one_batch_in_flight() {
        let mut window = window(&[0, 1, 0]);
        let [first, second] = window.batches().try_into().ok().unwrap();
        window.add((4, 1), Some(0), Message::new("T", "4"), true);
        assert!(window.batches().is_empty());
        store(&mut window, second);
        assert!(window.take_receipts().is_empty());
        store(&mut window, first);
        let receipts = window.take_receipts();
        let places = Vec::from_iter(receipts.iter().map(|it| (&*it.message_id, it.queue_offset)));
        assert_eq!(places, [("1", 10), ("2", 10), ("3", 11)]);
        assert_eq!(window.batches().len(), 1);
    }

    #[test]
    fn a_failure_lists_the_stored_the_unknown_and_the_unsent_lines() {
        let mut window = window(&[0, 0, 1, 0, 1]);
        let [first, second] = window.batches().try_into().ok().unwrap();
        window.add((6, 1), Some(0), Message::new("T", "6"), true);
        let error = ClientError::NoLeader("b".into());
        window.settle(second, Err(SendFailure { error, may_be_stored: true }));
        store(&mut window, first);
        assert!(window.batches().is_empty() && window.take_receipts().len() == 2);
        let (line, lists, receipts) = window.outcome(7);
        assert_eq!(
            lists,
            ["stored lines: 1-2, 4", "unknown lines: 3, 5", "unsent lines: 6 and all later ones"]
        );
        assert_eq!((line, &*receipts[0].message_id), (3, "4"));
    }

    #[test]
    fn a_refused_batch_is_halved_until_the_invalid_message_is_alone() {
        let mut window = window(&[0; 9]);
        while let Some(batch) = window.batches().pop() {
            if batch.messages.iter().any(|it| it.body == "6") {
                let error = ClientError::IllegalMessage("no".into());
                window.settle(batch, Err(SendFailure { error, may_be_stored: false }));
            } else {
                store(&mut window, batch);
            }
        }
        assert_eq!(window.take_receipts().len(), 5);
        assert_eq!(
            window.outcome(10).1[1..],
            ["unknown lines: none", "unsent lines: 6 and all later ones"]
        );
    }
}
