//! Checks that a deduplicating topic stores each message once, and that every send response reports that copy's
//! location.
//!
//! Checked against the logs at the end. A message that retention has removed may be stored again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use super::Findings;
use super::equal_logs::Stored;

pub const ONCE: &str = "a topic that deduplicates stores each message once";
pub const TOLD: &str = "every answer names the place of the message that is stored";

/// A message's location, as reported in a send response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    /// The log position.
    pub position: i64,
    /// The queue id and offset. For a batch, the response has them only for the first message.
    pub in_queue: Option<(i32, i64)>,
}

/// Locations by broker group and message number.
type Places = BTreeMap<(usize, u64), BTreeSet<Location>>;

/// The locations reported to senders. Clones share them.
#[derive(Clone, Default)]
pub struct AckedLocations {
    places: Arc<Mutex<Places>>,
}

impl AckedLocations {
    /// Records the location from a send response.
    pub fn acknowledged(&self, group: usize, message: u64, place: Location) {
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        places.entry((group, message)).or_default().insert(place);
    }

    /// Compares the locations that a group reported with the topic's contents. `number_of` extracts a message's number
    /// from its body. Retention has removed the log below `given_up`.
    pub fn judge<'a>(
        &self,
        group: usize,
        stored: impl Iterator<Item = &'a Stored>,
        number_of: impl Fn(&[u8]) -> Option<u64>,
        given_up: i64,
        findings: &Findings,
    ) {
        let mut found: BTreeMap<u64, BTreeSet<Location>> = BTreeMap::new();
        for record in stored.filter(|record| record.position >= given_up) {
            let in_queue = Some((record.queue_id, record.offset));
            let place = Location { position: record.position, in_queue };
            match number_of(&record.body) {
                Some(number) => drop(found.entry(number).or_default().insert(place)),
                None => findings.report(ONCE, format!("nobody sent what is at {place:?}")),
            }
        }
        for (number, places) in found.iter().filter(|(_, places)| places.len() > 1) {
            findings.report(ONCE, format!("message {number} of group {group} is at {places:?}"));
        }
        let told = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        for ((_, number), places) in told.iter().filter(|((of, _), _)| *of == group) {
            let known = found.get(number);
            let is_there = |told: &Location| {
                let is_told = |place: &Location| {
                    told.position == place.position
                        && (told.in_queue.is_none() || told.in_queue == place.in_queue)
                };
                known.is_some_and(|known| known.iter().any(is_told))
            };
            let mut kept = places.iter().filter(|place| place.position >= given_up);
            if let Some(place) = kept.find(|place| !is_there(place)) {
                let what = format!("message {number} of group {group} is not at {place:?}");
                findings.report(TOLD, what);
            }
        }
    }
}
