//! The deduplication window: the keys and locations of recent messages.
//!
//! Invariant: the window is a function of the inserted messages and their store times, and never exceeds its key limit.
//! When that limit evicts a key early, the statistics report a shorter window.

use std::collections::VecDeque;

use hashbrown::HashTable;
use raft_log::Position;

use crate::write::MessageKey;

/// Spreads the bits of a number over 64 bits, as the hash table needs them.
const HASH_MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

/// How many keys are kept, and for how long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DedupLimits {
    /// How long duplicates are detected after the original was stored.
    pub window_ms: i64,
    /// Maximum number of keys in memory. Each takes about 80 bytes.
    pub keys_max: usize,
}

impl Default for DedupLimits {
    fn default() -> Self {
        DedupLimits { window_ms: 600_000, keys_max: 1_000_000 }
    }
}

/// The state of deduplication on one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DedupStatistics {
    /// The number of keys in memory.
    pub keys: usize,
    /// The effective deduplication window. Shorter than configured while there are too many keys.
    pub window_ms: i64,
    /// Duplicates that this member has detected since startup.
    pub copies: u64,
}

/// The location of an original message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RecordLocation {
    pub position: Position,
    /// The queue to which the message was sent, even if it is still held in an internal topic.
    pub queue_id: i32,
    /// Offset of the record in its queue.
    pub queue_offset: i64,
    /// Store time of the record.
    pub store_timestamp_ms: i64,
    /// The record's role in a transaction.
    pub part: TransactionRole,
}

/// A record's role in a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TransactionRole {
    /// A non-transactional message, or one whose transaction has committed.
    Whole,
    /// The half message of a transaction that was not committed yet.
    Half,
    /// The message that a commit stored, with the unique key of its half message.
    Committed,
}

struct Slot {
    key: MessageKey,
    place: RecordLocation,
    /// The position of the message's newest record, which a delivery or retention may have written.
    kept_at: Position,
}

/// A slot number with a prefix of its key, so that resizing the hash table need not read the slots, which would be
/// slow.
struct SlotRef {
    number: u32,
    part: u32,
}

const _: () = assert!(size_of::<SlotRef>() == 8, "the table has one for each key");

impl SlotRef {
    fn hash(&self) -> u64 {
        u64::from(self.part).wrapping_mul(HASH_MULTIPLIER)
    }
}

/// The deduplication window.
pub(crate) struct KeyWindow {
    limits: DedupLimits,
    /// In the order of the log.
    slots: VecDeque<Slot>,
    /// The number of the first slot. Numbers wrap around.
    first: u32,
    /// For each key the number of its slot.
    numbers: HashTable<SlotRef>,
    last_ms: i64,
    /// Store time of the newest key that was evicted early.
    cut_ms: Option<i64>,
    /// Where the log begins.
    kept_from: Position,
}

impl KeyWindow {
    pub fn new(limits: DedupLimits) -> KeyWindow {
        KeyWindow {
            limits,
            slots: VecDeque::new(),
            first: 0,
            numbers: HashTable::new(),
            last_ms: 0,
            cut_ms: None,
            kept_from: Position(0),
        }
    }

    pub fn limits(&self) -> DedupLimits {
        self.limits
    }

    /// Returns the location of the message with this key, if it is still within the window at `now_ms`.
    pub fn get(&self, key: &MessageKey, now_ms: i64) -> Option<RecordLocation> {
        let place = self.slots[self.find(key)?].place;
        (place.store_timestamp_ms.saturating_add(self.limits.window_ms) >= now_ms).then_some(place)
    }

    /// Adds a message of a topic that was created at `created`. A known key keeps its original location. `is_open`
    /// reports whether the transaction of the half message at an offset is open.
    pub fn insert(
        &mut self,
        key: MessageKey,
        place: RecordLocation,
        created: Position,
        is_open: impl Fn(i64) -> bool,
    ) {
        // Not the maximum: after the log's time was set back, that would expire each new key at once.
        self.last_ms = place.store_timestamp_ms;
        if let Some(at) = self.find(&key) {
            let known = &mut self.slots[at].place;
            let lasts = self.limits.window_ms.saturating_add(known.store_timestamp_ms)
                >= place.store_timestamp_ms;
            // After a rollback the message may be sent anew.
            let is_same = match (known.part, place.part) {
                (TransactionRole::Half, TransactionRole::Half) => is_open(known.queue_offset),
                (TransactionRole::Half, TransactionRole::Whole) => false,
                _ => true,
            };
            if lasts && is_same && known.position >= created {
                if place.part == TransactionRole::Committed {
                    known.part = TransactionRole::Whole;
                }
                self.slots[at].kept_at = place.position;
                return self.trim();
            }
        }
        self.push(key, place);
    }

    /// Notes that retention has rewritten a message. Its store time is old, so it evicts no other key.
    pub fn note_rewritten(&mut self, key: MessageKey, place: RecordLocation) {
        let lasts = place.store_timestamp_ms >= self.last_ms.saturating_sub(self.limits.window_ms);
        match self.find(&key) {
            Some(at) => self.slots[at].kept_at = place.position,
            None if lasts && self.slots.len() < self.limits.keys_max => self.push(key, place),
            None => {}
        }
    }

    fn push(&mut self, key: MessageKey, mut place: RecordLocation) {
        if place.part == TransactionRole::Committed {
            place.part = TransactionRole::Whole;
        }
        let number = self.first.wrapping_add(self.slots.len() as u32);
        let new = SlotRef { number, part: key.part() };
        let (slots, first) = (&self.slots, self.first);
        let is_same = |known: &SlotRef| {
            known.part == new.part && slots[known.number.wrapping_sub(first) as usize].key == key
        };
        match self.numbers.find_mut(new.hash(), is_same) {
            Some(known) => known.number = number,
            None => drop(self.numbers.insert_unique(new.hash(), new, SlotRef::hash)),
        }
        self.slots.push_back(Slot { key, place, kept_at: place.position });
        self.trim();
        debug_assert!(self.slots.len() <= self.limits.keys_max, "the window is bounded");
        debug_assert!(self.numbers.len() <= self.slots.len(), "each key has a slot");
    }

    /// Removes the messages below a position, because the log no longer has them.
    pub fn forget_below(&mut self, position: Position) {
        self.kept_from = position;
        while self.slots.front().is_some_and(|slot| slot.kept_at < position) {
            self.pop();
        }
    }

    /// Removes the key of the message at a position, because that message will not be delivered.
    pub fn forget(&mut self, position: Position) {
        if let Ok(at) = self.slots.binary_search_by_key(&position, |slot| slot.place.position) {
            self.unlink(at);
        }
    }

    pub fn remove(&mut self, key: &MessageKey) {
        if let Some(at) = self.find(key) {
            self.unlink(at);
        }
    }

    pub fn clear(&mut self) {
        *self = KeyWindow::new(self.limits);
    }

    /// Returns the number of keys and the effective window length.
    pub fn extent(&self) -> (usize, i64) {
        let since_cut = self.cut_ms.map_or(i64::MAX, |cut_ms| self.last_ms - cut_ms);
        (self.numbers.len(), since_cut.min(self.limits.window_ms))
    }

    fn find(&self, key: &MessageKey) -> Option<usize> {
        let wanted = SlotRef { number: 0, part: key.part() };
        let at = |known: &SlotRef| known.number.wrapping_sub(self.first) as usize;
        let is_same =
            |known: &SlotRef| known.part == wanted.part && self.slots[at(known)].key == *key;
        self.numbers
            .find(wanted.hash(), is_same)
            .map(at)
            .filter(|at| self.slots[*at].kept_at >= self.kept_from)
    }

    fn trim(&mut self) {
        let oldest_ms = self.last_ms.saturating_sub(self.limits.window_ms);
        while let Some(front) = self.slots.front() {
            let stored_ms = front.place.store_timestamp_ms;
            if stored_ms >= oldest_ms {
                if self.slots.len() <= self.limits.keys_max {
                    return;
                }
                self.cut_ms = Some(stored_ms);
            }
            self.pop();
        }
    }

    /// Makes a slot unreachable. Its key may have a newer slot by now.
    fn unlink(&mut self, at: usize) {
        let slot =
            SlotRef { number: self.first.wrapping_add(at as u32), part: self.slots[at].key.part() };
        if let Ok(entry) = self.numbers.find_entry(slot.hash(), |known| known.number == slot.number)
        {
            entry.remove();
        }
    }

    fn pop(&mut self) {
        self.unlink(0);
        self.slots.pop_front();
        self.first = self.first.wrapping_add(1);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn key(name: &str) -> MessageKey {
        MessageKey::of("t", format!("UNIQ_KEY\u{1}{name}\u{2}").as_bytes()).unwrap()
    }

    fn place(position: u64, store_timestamp_ms: i64) -> RecordLocation {
        let queue_offset = position.cast_signed();
        let position = Position(position);
        RecordLocation {
            position,
            queue_id: 0,
            queue_offset,
            store_timestamp_ms,
            part: TransactionRole::Whole,
        }
    }

    fn half(position: u64) -> RecordLocation {
        RecordLocation { part: TransactionRole::Half, ..place(position, 0) }
    }

    fn window(window_ms: i64, keys_max: usize) -> KeyWindow {
        KeyWindow::new(DedupLimits { window_ms, keys_max })
    }

    fn insert(window: &mut KeyWindow, name: &str, place: RecordLocation) {
        window.insert(key(name), place, Position(0), |_| false);
    }

    #[test]
    fn the_dedup_window_keeps_the_first_location_of_a_key_until_it_expires() {
        let mut window = window(100, 10);
        insert(&mut window, "a", place(1, 10));
        insert(&mut window, "a", place(2, 60));
        assert_eq!(window.get(&key("a"), 110), Some(place(1, 10)));
        assert_eq!(window.get(&key("a"), 111), None);
        assert_eq!(window.get(&key("b"), 10), None);
        insert(&mut window, "a", place(3, 111));
        assert_eq!(window.get(&key("a"), 150), Some(place(3, 111)));
        assert_eq!(window.extent(), (1, 100));
    }

    #[test]
    fn a_full_dedup_window_evicts_its_oldest_keys() {
        let mut window = window(100, 3);
        window.first = u32::MAX - 1;
        for at in 0..6 {
            insert(&mut window, &at.to_string(), place(at, 10 * at.cast_signed()));
        }
        let known: Vec<bool> =
            (0..6).map(|at: i32| window.get(&key(&at.to_string()), 50).is_some()).collect();
        assert_eq!(known, [false, false, false, true, true, true]);
        assert_eq!(window.extent(), (3, 30));
        insert(&mut window, "late", place(9, 500));
        assert_eq!(window.extent(), (1, 100), "what was removed would have left by now");
    }

    #[test]
    fn dedup_keys_from_before_topic_recreation_or_retention_are_discarded() {
        let mut window = window(100, 10);
        insert(&mut window, "a", place(1, 0));
        window.insert(key("a"), place(7, 0), Position(5), |_| false);
        assert_eq!(window.get(&key("a"), 0), Some(place(7, 0)));
        window.forget_below(Position(7));
        assert_eq!(window.get(&key("a"), 0), Some(place(7, 0)));
        window.forget_below(Position(8));
        assert_eq!((window.get(&key("a"), 0), window.extent().0), (None, 0));
    }

    #[test]
    fn a_resent_half_message_replaces_its_dedup_entry_only_after_a_rollback() {
        let mut window = window(100, 10);
        window.insert(key("a"), half(1), Position(0), |_| false);
        window.insert(key("a"), half(2), Position(0), |open| open == 1);
        assert_eq!(window.get(&key("a"), 0), Some(half(1)), "it is open");
        window.insert(key("a"), half(3), Position(0), |_| false);
        assert_eq!(window.get(&key("a"), 0), Some(half(3)), "it was rolled back");
        insert(
            &mut window,
            "a",
            RecordLocation { part: TransactionRole::Committed, ..place(4, 0) },
        );
        assert_eq!(window.get(&key("a"), 0), Some(place(3, 0)), "it was committed");
        window.insert(key("b"), half(5), Position(0), |_| false);
        insert(&mut window, "b", place(6, 0));
        assert_eq!(window.get(&key("b"), 0), Some(place(6, 0)), "it was sent without transaction");
    }
}
