//! Layout of the timer topic: a scheduled message is stored in a queue determined by its delivery time.
//!
//! The timer topic is a timing wheel of [`QUEUES`] queues. Each holds the messages due in one slot of a little over an
//! hour, and is reused in later rotations (laps). A queue's index has 32 bits per message. Other topics store the tag
//! hash there; this one stores the lap and the time within the slot. The leader can therefore find the next due
//! messages from the indexes alone.
//!
//! Invariant: the layout never changes, because existing logs contain messages placed by it.

use super::properties::{self, TIMER_OUT_MS};

/// Number of queues of the timer topic.
pub const QUEUES: i32 = 1 << QUEUE_BITS;

/// A slot lasts 2^22 ms, which is about 70 minutes.
const SLOT_BITS: u32 = 22;
const QUEUE_BITS: u32 = 8;
const LAP_BITS: u32 = 32 - SLOT_BITS;
const _: () = assert!(SLOT_BITS + QUEUE_BITS + LAP_BITS < i64::BITS - 1, "the period fits a time");
const _: () = assert!(QUEUE_BITS < i32::BITS - 1, "the number of queues fits a queue id");
/// Period after which the encoding of a due time as queue and tag wraps around: about 35 years.
const PERIOD_MS: i64 = 1 << (SLOT_BITS + QUEUE_BITS + LAP_BITS);

/// Returns the timer queue for a message due at `due_ms`.
pub fn queue_of(due_ms: i64) -> i32 {
    ((due_ms >> SLOT_BITS) & i64::from(QUEUES - 1)) as i32
}

/// Returns the distinct timer queues that cover a time range.
pub fn queues_of(from_ms: i64, until_ms: i64) -> impl Iterator<Item = i32> {
    let (first, last) = (from_ms >> SLOT_BITS, until_ms >> SLOT_BITS);
    let count = last.saturating_sub(first).saturating_add(1).clamp(0, i64::from(QUEUES));
    (first..first + count).map(|slot| (slot & i64::from(QUEUES - 1)) as i32)
}

/// Returns the index tag of a message due at `due_ms`: the lap and the time within the slot.
pub fn tag_of(due_ms: i64) -> i32 {
    let lap = due_ms >> (SLOT_BITS + QUEUE_BITS);
    let in_slot = due_ms & ((1 << SLOT_BITS) - 1);
    (lap << SLOT_BITS | in_slot) as i32
}

/// Reconstructs a message's due time from its queue and index tag. The encoding wraps around, so the candidate nearest
/// to `near_ms` is chosen.
pub fn due_ms(queue_id: i32, tag: i32, near_ms: i64) -> i64 {
    let tag = i64::from(tag.cast_unsigned());
    let (lap, in_slot) = (tag >> SLOT_BITS, tag & ((1 << SLOT_BITS) - 1));
    let in_period = (lap << QUEUE_BITS | i64::from(queue_id)) << SLOT_BITS | in_slot;
    let ahead_ms = in_period.wrapping_sub(near_ms).rem_euclid(PERIOD_MS);
    near_ms.wrapping_add(if ahead_ms < PERIOD_MS / 2 { ahead_ms } else { ahead_ms - PERIOD_MS })
}

/// Returns a timer message's due time from its properties. A message without one is due immediately.
pub fn due_of(properties: &[u8]) -> i64 {
    properties::get(properties, TIMER_OUT_MS).and_then(|text| text.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_800_000_000_123;
    const DAY_MS: i64 = 86_400_000;

    #[test]
    fn a_delivery_time_encoded_as_timer_queue_id_and_tag_code_round_trips() {
        for near_ms in [0, 1_000, NOW_MS] {
            for ahead_ms in [-400 * DAY_MS, -1, 0, 1, 999, 3_600_000, 12 * DAY_MS, 400 * DAY_MS] {
                let due = near_ms + ahead_ms;
                assert_eq!(due_ms(queue_of(due), tag_of(due), near_ms), due);
            }
        }
    }

    #[test]
    fn timer_queue_id_and_tag_encoding_matches_the_stored_format() {
        assert_eq!((queue_of(NOW_MS), tag_of(NOW_MS)), (97, -1_558_425_477));
    }

    #[test]
    fn a_time_range_maps_to_timer_wheel_slots_without_duplicates() {
        let slot_ms = 1 << SLOT_BITS;
        let queues = |from_ms, until_ms| queues_of(from_ms, until_ms).collect::<Vec<_>>();
        assert_eq!(queues(slot_ms - 1, slot_ms - 1), [0]);
        assert_eq!(queues(255 * slot_ms, 257 * slot_ms), [255, 0, 1]);
        assert_eq!(queues(0, NOW_MS).len(), 256);
        assert_eq!(queues(5, 4), [0]);
        assert!(queues(slot_ms, 0).is_empty());
    }
}
