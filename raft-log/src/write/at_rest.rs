//! Zero-fills far ahead of the tail while the log is idle.
//!
//! Writing to zero-filled blocks is faster than writing to new ones. Under load, senders would wait for both the fill
//! and the write, so the filling is done before load arrives.
//!
//! Filling proceeds in separately requested chunks. Appends wait for none of them, and the disk is free most of the
//! time.

use std::sync::atomic::Ordering;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files::prepared::Preparation;
use crate::memory::Shared;
use crate::read::LogReader;
use crate::write::Log;

/// Bytes zero-filled per poll.
const PORTION_BYTES: u64 = 4 << 20;

impl<D: Disk> LogReader<D> {
    /// Sets how far ahead of the tail an idle log is zero-filled. Zero, the default, means no further than under load.
    pub fn set_ahead_at_rest_bytes(&self, bytes: u64) {
        self.shared.idle_detector.ahead_bytes.store(bytes, Ordering::Relaxed);
    }
}

impl<D: Disk> Log<D> {
    /// Zero-fills the next chunk ahead of the tail in the background, if the log is idle. Call this a few times a
    /// second.
    pub fn fill_at_rest(&self) {
        let (at_rest, tail) = (&self.shared.idle_detector, self.tail().0);
        if !at_rest.look(tail) {
            return;
        }
        let ahead_bytes =
            at_rest.ahead_bytes.load(Ordering::Relaxed).min(self.shared.segment_bytes);
        let ready_bytes = self.shared.ready_bytes(Preparation::Fill, &self.active, tail);
        if let Some(ready_bytes) = ready_bytes.filter(|ready| *ready < ahead_bytes) {
            let ahead_bytes = ahead_bytes.min(ready_bytes + PORTION_BYTES);
            self.shared.schedule_preparation_and(move |shared| shared.fill_portion(ahead_bytes));
        }
    }
}

impl<D: Disk> Shared<D> {
    fn fill_portion(&self, ahead_bytes: u64) {
        if self.is_stopped() || self.no_space().is_some() {
            return;
        }
        match self.prepare_ahead(Preparation::Fill, ahead_bytes) {
            // The space needed under load is already allocated, so just back off.
            Err(LogError::NoSpace { .. }) => self.idle_detector.reset_idle_polls(),
            filled => drop(self.latch(filled)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bytes::Bytes;
    use raft::eraftpb::Entry;

    use super::*;
    use crate::disk::PAGE_BYTES;
    use crate::disk::fault::SimDisk;
    use crate::memory::group_size::SMALL_GROUP_BYTES;
    use crate::memory::idle_detector::{IDLE_GROWTH_BYTES_MAX, IDLE_POLLS_MIN};
    use crate::options::{LogOptions, SEGMENT_BYTES_MIN};

    const AHEAD_BYTES: u64 = 4 * SEGMENT_BYTES_MIN;

    fn open(disk: &SimDisk) -> Log<SimDisk> {
        let mut options = LogOptions::new("cluster", "group", "n0", vec![1]);
        options.segment_bytes = 8 * SEGMENT_BYTES_MIN;
        options.prepare_ahead_bytes = SEGMENT_BYTES_MIN;
        let log = Log::open(disk.clone(), Path::new("/log"), options).expect("the disk is sound");
        log.reader().set_ahead_at_rest_bytes(AHEAD_BYTES);
        log
    }

    fn ready_bytes(log: &Log<SimDisk>) -> u64 {
        ahead_bytes(log, Preparation::Allocate)
    }

    fn ahead_bytes(log: &Log<SimDisk>, preparation: Preparation) -> u64 {
        log.shared.ready_bytes(preparation, &log.active, log.tail().0).expect("nobody prepares")
    }

    fn append(log: &mut Log<SimDisk>, payload_bytes: usize) {
        let index = log.last_index().0 + 1;
        let data = Bytes::from(vec![7; payload_bytes]);
        log.append(&[Entry { index, term: 1, data, ..Entry::default() }]).expect("there is room");
        log.begin_sync().wait().expect("the disk is sound");
    }

    #[test]
    fn an_idle_log_preallocates_further_ahead_than_a_busy_one() {
        let mut log = open(&SimDisk::new());
        for _ in 0..2 * IDLE_POLLS_MIN {
            append(&mut log, IDLE_GROWTH_BYTES_MAX as usize);
            log.fill_at_rest();
            assert_eq!(ready_bytes(&log) / SEGMENT_BYTES_MIN, 1);
        }
        for look in 0..IDLE_POLLS_MIN {
            assert_eq!(ready_bytes(&log) / SEGMENT_BYTES_MIN, 1, "after {look} looks");
            append(&mut log, 100);
            log.fill_at_rest();
        }
        assert_eq!(ready_bytes(&log) / SEGMENT_BYTES_MIN, AHEAD_BYTES / SEGMENT_BYTES_MIN);
        assert_eq!(ahead_bytes(&log, Preparation::Fill), ready_bytes(&log));
    }

    #[test]
    fn a_busy_log_zero_fills_ahead_only_for_small_write_batches() {
        let mut log = open(&SimDisk::new());
        let large_bytes = 2 * SMALL_GROUP_BYTES as usize;
        for (payload_bytes, is_filled) in [(1_000, true), (large_bytes, false), (1_000, true)] {
            // The log takes a few batches to adapt to a change in load.
            (0..20).for_each(|_| append(&mut log, payload_bytes));
            for _ in 0..100 {
                append(&mut log, payload_bytes);
                let filled_bytes = ahead_bytes(&log, Preparation::Fill);
                assert_eq!(filled_bytes >= PAGE_BYTES, is_filled, "{filled_bytes} bytes of zeros");
                assert!(ready_bytes(&log) >= SEGMENT_BYTES_MIN / 2, "room is taken all the same");
            }
        }
    }

    #[test]
    fn failed_idle_preallocation_does_not_mark_the_disk_full() {
        let disk = SimDisk::new();
        let mut log = open(&disk);
        disk.set_capacity_bytes(Some(SEGMENT_BYTES_MIN));
        (0..3 * IDLE_POLLS_MIN).for_each(|_| log.fill_at_rest());
        assert!(log.check_space().is_ok());
        append(&mut log, 100);
        assert!(ready_bytes(&log) >= SEGMENT_BYTES_MIN / 2, "{}", ready_bytes(&log));
    }
}
