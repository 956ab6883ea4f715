//! The delivery progress of delayed messages.
//!
//! Each delay level has its own queue in the schedule topic. The entry that delivers messages to their real topics also
//! advances the level's offset, so each message is delivered exactly once across leader changes.
//!
//! Invariant: a delay level advances from exactly its current offset. Any other entry would deliver messages twice or
//! skip some.

/// For each queue of the schedule topic, the offset of the first message that was not delivered.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Schedule(Vec<i64>);

impl Schedule {
    /// Returns the offset in a level's queue of the first message that was not delivered.
    pub fn next(&self, queue_id: i32) -> i64 {
        usize::try_from(queue_id).ok().and_then(|id| self.0.get(id)).copied().unwrap_or(0)
    }

    /// Returns the next offsets, indexed by queue id. Queues beyond the slice are at zero.
    pub fn as_slice(&self) -> &[i64] {
        &self.0
    }

    /// Marks a delay level's messages below `until` as delivered.
    ///
    /// # Panics
    /// When the level's next offset is not `from`. No correct leader writes such an entry.
    pub(super) fn advance(&mut self, queue_id: i32, from: i64, until: i64) {
        let id = usize::try_from(queue_id).expect("a leader delivers from no negative queue id");
        if self.0.len() <= id {
            self.0.resize(id + 1, 0);
        }
        let next = &mut self.0[id];
        assert!(
            *next == from && from < until,
            "the log delivers {from}..{until} of delay queue {queue_id}, but {next} is next"
        );
        *next = until;
    }
}

impl From<Vec<i64>> for Schedule {
    fn from(next: Vec<i64>) -> Schedule {
        Schedule(next)
    }
}
