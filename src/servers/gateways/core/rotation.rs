//! The consumers of a queue, in round-robin order within each priority.
//!
//! Invariant: a parked consumer keeps its place, and costs a delivery nothing. Whoever gives it credit must unpark it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A priority and a turn.
type Place = (Reverse<i64>, u64);

/// The order in which consumers are served.
#[derive(Default)]
pub struct Rotation<T> {
    places: BTreeMap<T, Place>,
    /// The consumers that may have credit.
    ready: BTreeMap<Place, T>,
    last_turn: u64,
}

impl<T: Copy + Ord> Rotation<T> {
    /// Adds or moves a consumer behind all those of equal or higher priority.
    pub fn push_back(&mut self, consumer: T, priority: i64) {
        self.last_turn += 1;
        self.put(consumer, (Reverse(priority), self.last_turn));
    }

    /// Keeps the first ready consumer ahead of all that are added later.
    pub fn pin_first(&mut self) {
        if let Some((_, first)) = self.ready.pop_first() {
            self.put(first, (Reverse(i64::MAX), 0));
        }
    }

    fn put(&mut self, consumer: T, place: Place) {
        self.park(consumer);
        self.places.insert(consumer, place);
        self.ready.insert(place, consumer);
    }

    /// Removes a consumer.
    pub fn remove(&mut self, consumer: T) {
        self.park(consumer);
        self.places.remove(&consumer);
    }

    /// Skips a consumer until [`Rotation::unpark`].
    pub fn park(&mut self, consumer: T) {
        if let Some(place) = self.places.get(&consumer) {
            self.ready.remove(place);
        }
    }

    /// Marks a consumer as one that may have credit.
    pub fn unpark(&mut self, consumer: T) {
        self.ready.extend(self.places.get(&consumer).map(|place| (*place, consumer)));
    }

    /// The consumers that are not parked, the next one first.
    pub fn ready(&self) -> impl Iterator<Item = T> {
        self.ready.values().copied()
    }

    /// All consumers, sorted by id.
    pub fn all(&self) -> impl Iterator<Item = T> {
        self.places.keys().copied()
    }

    /// The number of consumers.
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// Whether there is no consumer.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }
}
