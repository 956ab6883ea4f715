//! Tracks sequential readers and their read-ahead windows.

use std::ops::Range;

/// Size of the read-ahead window.
const AHEAD_BYTES: u64 = 1 << 20;
/// The next read-ahead starts when fewer prefetched bytes than this remain.
const LEFT_BYTES: u64 = AHEAD_BYTES / 2;
/// Maximum number of tracked readers. Slots are replaced round-robin.
const READERS: usize = 16;

/// The prefetched position ranges of recent readers.
#[derive(Default)]
pub(crate) struct ReadAheadWindows {
    fetched: [Range<u64>; READERS],
    /// The slot to replace next.
    turn: usize,
}

impl ReadAheadWindows {
    /// Returns the range to prefetch for a read of `from..to`, if any.
    pub(crate) fn wanted(&mut self, from: u64, to: u64) -> Option<Range<u64>> {
        let known = self.fetched.iter_mut().find(|fetched| fetched.contains(&from));
        let end = to + AHEAD_BYTES;
        if let Some(fetched) = known {
            if to + LEFT_BYTES <= fetched.end {
                return None;
            }
            let wanted = fetched.end..end;
            *fetched = from..end;
            return Some(wanted);
        }
        self.fetched[self.turn] = from..end;
        self.turn = (self.turn + 1) % READERS;
        Some(from..end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_ahead_prefetches_in_batches_without_gaps_or_overlap() {
        let mut readers = ReadAheadWindows::default();
        let (step, mut fetched_to) = (100_000, 0);
        let mut fetches = 0;
        for at in (0..20 * AHEAD_BYTES).step_by(step as usize) {
            if let Some(wanted) = readers.wanted(at, at + step) {
                assert_eq!(wanted.start, fetched_to, "nothing twice and nothing left out");
                fetched_to = wanted.end;
                fetches += 1;
            }
            assert!(fetched_to >= at + step + LEFT_BYTES);
            assert!(fetched_to <= at + step + AHEAD_BYTES);
        }
        assert!(fetches < 50, "{fetches}");
    }

    #[test]
    fn readers_at_distant_positions_have_independent_read_ahead_windows() {
        let mut readers = ReadAheadWindows::default();
        let far = 1 << 40;
        for round in 0..READERS as u64 {
            let wanted = readers.wanted(round * far, round * far + 10);
            assert_eq!(wanted, Some(round * far..round * far + 10 + AHEAD_BYTES));
        }
        for round in 0..READERS as u64 {
            assert_eq!(readers.wanted(round * far + 10, round * far + 20), None, "reader {round}");
        }
    }
}
