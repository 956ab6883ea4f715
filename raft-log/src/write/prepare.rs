//! Background work ("preparation"): preallocates space, precreates the next segment, and writes the index files of full
//! segments.
//!
//! Space is always preallocated ahead of the tail. It is also zero-filled, but only while batches are small: that saves
//! a metadata write per fsync, but doubles the bytes written.
//!
//! Invariant: appends are correct without any of this work. It only moves costs, and the detection of a full disk, off
//! the acknowledgement path.

use std::iter;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::disk::{Disk, Lane};
use crate::error::LogError;
use crate::files::index::{IndexHeader, SealedIndex, SegmentIndex};
use crate::files::prepared::Preparation;
use crate::files::reserve::release_reserve;
use crate::files::segment::Segment;
use crate::memory::Shared;
use crate::memory::table::Table;

/// Bytes preallocated between two fsyncs.
const ALLOCATED_AT_ONCE_BYTES: u64 = 16 << 20;
/// Bytes zero-filled between two fsyncs. An fsync of entries flushes the disk's whole cache, so it may wait for this
/// many zeros. With smaller steps, over 1 % of small batches would wait.
const FILLED_AT_ONCE_BYTES: u64 = 1 << 20;
/// How far ahead of the tail the log is zero-filled while batches are small. When half is left, one step refills it.
const FILLED_AHEAD_BYTES: u64 = 3 * FILLED_AT_ONCE_BYTES / 2;

impl<D: Disk> Shared<D> {
    /// Schedules background work if less than half of the preallocated space is left, or a segment needs sealing.
    pub(crate) fn request_preparation(self: &Arc<Self>) {
        if self.needs_preparation() {
            self.schedule_preparation();
        }
    }

    /// Retries preallocation if the last attempt found the disk full. Appends cannot be relied on to trigger this,
    /// because no new writes are accepted while the disk is full.
    pub(crate) fn look_for_space(self: &Arc<Self>) {
        if self.no_space().is_some() {
            self.schedule_preparation();
        }
    }

    pub(crate) fn schedule_preparation(self: &Arc<Self>) {
        self.schedule_preparation_and(|_| {});
    }

    /// Schedules preallocation, followed by `more`. Does nothing if a job is already queued.
    pub(crate) fn schedule_preparation_and(
        self: &Arc<Self>,
        more: impl FnOnce(&Self) + Send + 'static,
    ) {
        if self.preparing.swap(true, Ordering::AcqRel) {
            return;
        }
        let shared = self.clone();
        let work = self.disk.offload(Lane::Prepare, move || {
            let _background = shared.background();
            shared.preparing.store(false, Ordering::Release);
            shared.prepare();
            more(&shared);
        });
        // Submitted work runs even if its future is dropped.
        drop(work);
    }

    /// Returns whether background work is due. Called after every append, so it must not block; if `next` is locked,
    /// preallocation is already running.
    fn needs_preparation(&self) -> bool {
        let (last, tail, unsealed) = {
            let table = self.table();
            let last = table.segments[table.segments.len() - 1].segment.clone();
            // Older segments lack an index file only if the disk was full at startup.
            let recent = table.segments.len().saturating_sub(5);
            (last, table.end.position.0, self.unsealed(&table, recent).is_some())
        };
        let runs_short = |(preparation, ahead_bytes): (Preparation, u64)| {
            self.ready_bytes(preparation, &last, tail).is_some_and(|ready| ready <= ahead_bytes / 2)
        };
        unsealed || self.wanted_ahead().any(runs_short)
    }

    /// Returns the bytes preallocated ahead of `tail`, which lies in segment `last`. `None` while the next segment is
    /// being created.
    pub(crate) fn ready_bytes(
        &self,
        preparation: Preparation,
        last: &Segment<D>,
        tail: u64,
    ) -> Option<u64> {
        let prepared_to = last.prepared_to(preparation);
        let ready = (last.start + prepared_to).saturating_sub(tail);
        if prepared_to < last.bytes {
            return Some(ready);
        }
        let next = self.next.try_lock().ok()?;
        Some(ready + next.segment.as_ref().map_or(0, |next| next.prepared_to(preparation)))
    }

    /// Returns the preallocation modes that the current load needs, each with its distance ahead of the tail.
    fn wanted_ahead(&self) -> impl Iterator<Item = (Preparation, u64)> {
        let ahead_bytes = self.prepare_ahead_bytes.min(self.segment_bytes);
        let fill = (Preparation::Fill, FILLED_AHEAD_BYTES.min(ahead_bytes / 2));
        iter::once((Preparation::Allocate, ahead_bytes))
            .chain(self.group_size.is_small().then_some(fill))
    }

    fn prepare_for_load(&self) -> Result<(), LogError> {
        self.wanted_ahead().try_for_each(|(preparation, ahead_bytes)| {
            // Allocating a little with each step of filling would cost a sync each time.
            let (last, tail) = self.last_and_tail();
            let ready = self.ready_bytes(preparation, &last, tail);
            match ready.is_some_and(|ready| ready > ahead_bytes / 2) && self.no_space().is_none() {
                true => Ok(()),
                false => self.prepare_ahead(preparation, ahead_bytes),
            }
        })
    }

    fn last_and_tail(&self) -> (Arc<Segment<D>>, u64) {
        let table = self.table();
        (table.segments[table.segments.len() - 1].segment.clone(), table.end.position.0)
    }

    /// Returns the first segment from `first` on that needs sealing: it has no index file, and both it and a later
    /// entry are durable.
    fn unsealed(&self, table: &Table<D>, first: usize) -> Option<usize> {
        let durable = self.durable_position.load(Ordering::Acquire);
        let full = table.segments.len() - 1;
        (first..full).find(|&nth| {
            let held = &table.segments[nth];
            !held.index.is_sealed() && held.segment.end() < durable
        })
    }

    /// Returns whether background work must stop, or must not start.
    pub(crate) fn is_stopped(&self) -> bool {
        self.closed.load(Ordering::Acquire)
            || self.interrupt.load(Ordering::Relaxed)
            || self.check_writable().is_err()
    }

    fn prepare(&self) {
        if self.is_stopped() {
            return;
        }
        let was_full = self.no_space().is_some();
        let attempt = || match was_full {
            true => self.regain_space(),
            false => self.prepare_for_load().and_then(|()| self.keep_reserve()),
        };
        let ahead = self.trim_spares().and_then(|()| self.write_with_spares(attempt));
        if self.is_stopped() {
            return;
        }
        match &ahead {
            Ok(()) => *self.no_space() = None,
            Err(error @ LogError::NoSpace { .. }) => {
                self.report_no_space(error);
                if self.is_recoverable(error) {
                    self.provide_segment();
                }
            }
            Err(_) => {
                let _ = self.latch(ahead);
                return;
            }
        }
        while !self.is_stopped() {
            match self.seal_one() {
                Ok(true) => {}
                Ok(false) => return,
                Err(error @ LogError::NoSpace { .. }) => {
                    *self.no_space() = Some(error);
                    return;
                }
                Err(error) => {
                    let _ = self.latch::<()>(Err(error));
                    return;
                }
            }
        }
    }

    /// Recreates the reserve and preallocates ahead of the tail. If both do not fit, a newly created reserve is
    /// released again, because members on the same disk may need the space to drop old segments.
    fn regain_space(&self) -> Result<(), LogError> {
        let had_reserve = self.reserved.load(Ordering::Relaxed);
        {
            // The growing reserve may take all remaining space. This lock blocks entry writes meanwhile, so that none
            // fails on a full disk.
            let _persist = self.persist();
            self.keep_reserve()?;
        }
        let ahead = self.prepare_for_load();
        if !had_reserve && matches!(ahead, Err(LogError::NoSpace { .. })) {
            self.reserved.store(false, Ordering::Relaxed);
            release_reserve(&self.disk, &self.dir)?;
        }
        ahead
    }

    /// Preallocates `ahead_bytes` ahead of the tail, at most to the end of the next segment.
    pub(crate) fn prepare_ahead(
        &self,
        preparation: Preparation,
        ahead_bytes: u64,
    ) -> Result<(), LogError> {
        let (last, tail) = self.last_and_tail();
        let target = tail + ahead_bytes;
        self.prepare_segment(preparation, &last, (target - last.start).min(last.bytes))?;
        if target > last.end()
            && !self.interrupt.load(Ordering::Relaxed)
            && let Some(next) = self.next_segment(&last)?
        {
            self.prepare_segment(preparation, &next, target - next.start)?;
        }
        Ok(())
    }

    /// Preallocates a segment up to offset `to`, unless interrupted. A range that did not fit stays unallocated;
    /// otherwise the next attempt would skip it and wrongly report free space.
    fn prepare_segment(
        &self,
        preparation: Preparation,
        segment: &Segment<D>,
        to: u64,
    ) -> Result<(), LogError> {
        let step_bytes = match preparation {
            Preparation::Allocate => ALLOCATED_AT_ONCE_BYTES,
            Preparation::Fill => FILLED_AT_ONCE_BYTES,
        };
        loop {
            let begin = segment.prepared_to(preparation);
            if begin >= to || self.interrupt.load(Ordering::Relaxed) {
                return Ok(());
            }
            let prepared = segment.prepare(preparation, to.min(begin + step_bytes));
            if let Err(LogError::NoSpace { .. }) = &prepared {
                // This lock blocks entry writes, which may have advanced past the preallocated range.
                let _persist = self.persist();
                let written = self.written_position.load(Ordering::Acquire);
                let written = written.saturating_sub(segment.start).min(segment.bytes);
                segment.set_data_end(begin.max(written));
            }
            prepared?;
        }
    }

    /// Returns the segment after `last`, creating it if needed. `None` if `last` is no longer the log's last segment.
    fn next_segment(&self, last: &Segment<D>) -> Result<Option<Arc<Segment<D>>>, LogError> {
        let mut next = self.next();
        if next.start != last.end() {
            return Ok(None);
        }
        if next.segment.is_none() {
            next.segment = Some(Arc::new(self.new_segment(next.start)?));
        }
        Ok(next.segment.clone())
    }

    /// Creates the next segment on a full disk, without preallocating it, because the entry that frees space may need
    /// it.
    fn provide_segment(&self) {
        let (last, _) = self.last_and_tail();
        match self.write_with_reserve(|| self.next_segment(&last)) {
            Err(LogError::NoSpace { .. }) => {}
            provided => drop(self.latch(provided)),
        }
    }

    /// Takes the segment after `last`, for the appender to roll over to.
    pub(crate) fn take_next_segment(&self, last: &Segment<D>) -> Result<Arc<Segment<D>>, LogError> {
        let taken = self.next_segment(last)?.expect("only the appender moves the log on");
        let mut next = self.next();
        next.segment = None;
        next.start = taken.end();
        Ok(taken)
    }

    /// Writes the index file of one full segment. False when there is none to write.
    fn seal_one(&self) -> Result<bool, LogError> {
        let (nth_start, header, records) = {
            let table = self.table();
            let Some(nth) = self.unsealed(&table, 0) else { return Ok(false) };
            let held = &table.segments[nth];
            let SegmentIndex::Memory(records) = &held.index else { return Ok(false) };
            let last = held.base_index + records.len() as u64 - 1;
            let end = table.boundary_at(last)?.position.0;
            let header = IndexHeader {
                segment: held.segment.start,
                base_index: held.base_index,
                count: records.len() as u64,
                previous_crc: held.previous_crc,
                data_end: u32::try_from(end - held.segment.start).expect("offsets fit 32 bits"),
            };
            (held.segment.start, header, records.clone())
        };
        let sealed = SealedIndex::write(&self.disk, &self.dir, header, &records)?;
        let mut table = self.table_mut();
        let held = table.segments.iter_mut().find(|held| held.segment.start == nth_start);
        if let Some(held) = held {
            held.index = SegmentIndex::Sealed(Arc::new(sealed));
        }
        Ok(true)
    }
}
