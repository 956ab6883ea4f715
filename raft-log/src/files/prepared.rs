//! Tracks how far a segment is preallocated ("prepared"), and keeps preallocation and appends from overlapping.
//!
//! Invariant: preallocation never touches a range that the appender has claimed, and the appender never writes to a
//! range that is being preallocated.

use std::ops::Range;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// How a segment range is preallocated before entries are written to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Preparation {
    /// Reserves blocks in the file system so that entries will fit. Writes no data.
    Allocate,
    /// Zeros are written, so that a later sync need not change the file's metadata.
    Fill,
}

/// Offsets in the segment. What the appender has claimed counts as allocated and filled.
struct Marks {
    allocated_to: u64,
    filled_to: u64,
    /// The range currently being preallocated.
    busy: Option<Range<u64>>,
}

impl Marks {
    fn end_of(&self, preparation: Preparation) -> u64 {
        match preparation {
            Preparation::Allocate => self.allocated_to,
            Preparation::Fill => self.filled_to,
        }
    }

    fn advance(&mut self, preparation: Preparation, to: u64) {
        self.allocated_to = self.allocated_to.max(to);
        if preparation == Preparation::Fill {
            self.filled_to = self.filled_to.max(to);
        }
    }
}

/// The preallocation state of one segment. One thread preallocates while another appends.
pub(crate) struct Prepared {
    marks: Mutex<Marks>,
    step_ended: Condvar,
}

impl Prepared {
    /// Creates the state for a segment with data up to `data_end` and nothing preallocated after it.
    pub(crate) fn new(data_end: u64) -> Self {
        let marks = Marks { allocated_to: data_end, filled_to: data_end, busy: None };
        Self { marks: Mutex::new(marks), step_ended: Condvar::new() }
    }

    fn marks(&self) -> MutexGuard<'_, Marks> {
        self.marks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the offset up to which the segment is written, or preallocated in the given mode.
    pub(crate) fn end_of(&self, preparation: Preparation) -> u64 {
        self.marks().end_of(preparation)
    }

    /// Marks everything from `offset` on as not preallocated. That range must hold no entries.
    pub(crate) fn forget_from(&self, offset: u64) {
        let mut marks = self.marks();
        marks.allocated_to = marks.allocated_to.min(offset);
        marks.filled_to = marks.filled_to.min(offset);
    }

    /// Claims a range for the appender. Waits while a part of the range is being prepared.
    pub(crate) fn claim(&self, range: Range<u64>) {
        let overlaps = |marks: &mut Marks| {
            marks.busy.as_ref().is_some_and(|busy| busy.start < range.end && range.start < busy.end)
        };
        let marks = self.step_ended.wait_while(self.marks(), overlaps);
        marks.unwrap_or_else(PoisonError::into_inner).advance(Preparation::Fill, range.end);
    }

    /// Calls `prepare` with the range below `to` that is neither preallocated in the given mode nor claimed, if any.
    pub(crate) fn extend<E>(
        &self,
        preparation: Preparation,
        to: u64,
        prepare: impl FnOnce(Range<u64>) -> Result<(), E>,
    ) -> Result<(), E> {
        let range = {
            let mut marks = self.marks();
            debug_assert!(marks.filled_to <= marks.allocated_to, "what is filled is allocated");
            let range = marks.end_of(preparation)..to;
            if range.is_empty() {
                return Ok(());
            }
            marks.busy = Some(range.clone());
            range
        };
        let prepared = prepare(range);
        let mut marks = self.marks();
        marks.busy = None;
        if prepared.is_ok() {
            marks.advance(preparation, to);
        }
        self.step_ended.notify_all();
        prepared
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use super::Preparation::{Allocate, Fill};
    use super::*;

    fn extended(prepared: &Prepared, preparation: Preparation, to: u64) -> Option<Range<u64>> {
        let mut given = None;
        let done = prepared.extend(preparation, to, |range| {
            given = Some(range);
            Ok::<(), ()>(())
        });
        assert_eq!(done, Ok(()));
        given
    }

    #[test]
    fn segment_zero_fill_starts_after_the_entries_already_written() {
        let prepared = Prepared::new(10);
        assert_eq!(extended(&prepared, Allocate, 100), Some(10..100));
        prepared.claim(10..40);
        assert_eq!(extended(&prepared, Fill, 30), None);
        assert_eq!(extended(&prepared, Fill, 120), Some(40..120));
        assert_eq!(extended(&prepared, Allocate, 130), Some(120..130));
    }

    #[test]
    fn a_failed_or_discarded_preallocation_does_not_count_as_allocated() {
        let prepared = Prepared::new(10);
        assert_eq!(prepared.extend(Allocate, 100, |_| Err("no room")), Err("no room"));
        assert_eq!(extended(&prepared, Allocate, 100), Some(10..100));
        prepared.forget_from(50);
        assert_eq!((prepared.end_of(Allocate), prepared.end_of(Fill)), (50, 10));
    }

    #[test]
    fn an_append_waits_for_zero_fill_only_if_their_ranges_overlap() {
        for _ in 0..200 {
            let (prepared, is_filled) = (Prepared::new(10), AtomicBool::new(false));
            let filled = thread::scope(|scope| {
                prepared.extend(Fill, 20, |_| {
                    prepared.claim(0..10);
                    scope.spawn(|| {
                        prepared.claim(5..11);
                        assert!(is_filled.load(Ordering::SeqCst), "zeros would replace an entry");
                    });
                    thread::yield_now();
                    is_filled.store(true, Ordering::SeqCst);
                    Ok::<(), ()>(())
                })
            });
            assert_eq!(filled, Ok(()));
        }
    }
}
