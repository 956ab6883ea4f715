//! Remembers when each offset was last committed at this leader.
//!
//! A lower offset may have been delayed on its connection while a higher one was committed. It cannot have been if the
//! connection was opened after that commit. The leader knows both times only while it serves and runs without stalls:
//! a stalled process accepts a connection long after its client has opened it.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

use super::commits::OffsetKey;

/// A longer time between two samples is a stall. It is also the time in which waiting connections are accepted.
const STALL: Duration = Duration::from_secs(1);
const KEYS_MAX: usize = 10_000;

#[derive(Default)]
pub struct CommitTimes(Mutex<Option<Known>>);

struct Known {
    /// All commits since this time are in `by_key`.
    since: Instant,
    sampled_at: Instant,
    by_key: BTreeMap<OffsetKey, Instant>,
}

impl CommitTimes {
    /// Is called several times a second.
    pub fn sample(&self, is_serving: bool, now: Instant) {
        let mut known = self.0.lock();
        match known.as_mut() {
            _ if !is_serving => *known = None,
            Some(known) if now < known.sampled_at + STALL => known.sampled_at = now,
            _ => {
                *known =
                    Some(Known { since: now + STALL, sampled_at: now, by_key: BTreeMap::new() })
            }
        }
    }

    pub fn note(&self, keys: impl IntoIterator<Item = OffsetKey>, now: Instant) {
        if let Some(known) = &mut *self.0.lock() {
            known.by_key.extend(keys.into_iter().map(|key| (key, now)));
            if known.by_key.len() > KEYS_MAX {
                (known.since, known.by_key) = (known.since.max(now), BTreeMap::new());
            }
        }
    }

    /// Whether the last commit of an offset is known to be older than `opened_at`.
    pub fn is_before(&self, key: &OffsetKey, opened_at: Instant, now: Instant) -> bool {
        self.0.lock().as_ref().is_some_and(|known| {
            let last = known.by_key.get(key).map_or(known.since, |at| known.since.max(*at));
            last < opened_at && now < known.sampled_at + STALL
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_counts_as_newer_than_a_commit_only_at_a_leader_that_has_run_throughout() {
        let (times, start) = (CommitTimes::default(), Instant::now());
        let at = |ms| start + Duration::from_millis(ms);
        let key = |queue_id| OffsetKey { group: "g".into(), topic: "T".into(), queue_id };
        (0..5).for_each(|step| times.sample(true, at(step * 500)));
        assert!(
            !times.is_before(&key(0), at(900), at(2_000)),
            "the former leader may have had a commit"
        );
        times.note([key(0)], at(2_000));
        assert!(!times.is_before(&key(0), at(1_900), at(2_200)));
        assert!(
            times.is_before(&key(1), at(1_900), at(2_200))
                && times.is_before(&key(0), at(2_100), at(2_200))
        );
        assert!(
            !times.is_before(&key(0), at(5_000), at(5_000)),
            "a stall that no sample has seen yet"
        );
        times.sample(true, at(5_000));
        assert!(
            !times.is_before(&key(0), at(5_100), at(5_100)),
            "the connection has waited in the stall"
        );
    }
}
