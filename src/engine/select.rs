//! Fetches messages of a queue by their properties.
//!
//! The index does not contain properties, so the records themselves are examined, where they are in the log. What an
//! SQL92 filter selects among them is remembered ([`Verdicts`](super::verdicts::Verdicts)).
//!
//! Invariant: the number of bytes that one fetch examines is bounded, whether or not it finds messages. The next
//! fetch continues behind them.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use raftmq_protocol::outline::Outline;
use smallvec::SmallVec;

use super::fetch::{FetchLimits, FetchResult, FetchStatus, Taken, empty};
use super::light_queues::is_at;
use super::verdicts::{Selected, Selection};
use super::view::{GroupView, QueueBounds};
use crate::store::StoreError;
use crate::store::extent::QueueKey;
use crate::store::log::CommittedLog as _;

/// Bytes of records that are read from the log at once. From files, one fetch examines no more than this, which is
/// as much as a fetch of all messages reads.
const STRETCH_BYTES: usize = 256 << 10;
/// Bytes of records in memory that one fetch examines.
const SCANNED_BYTES_MAX: usize = 4 << 20;
/// If the next selected message is farther away in the queue, it is looked up in the index by itself.
const NEAR: i64 = 64;

/// The messages that were selected so far.
pub(super) struct Chosen {
    records: SmallVec<[Bytes; 4]>,
    /// Their offsets, up to the one behind the last message that was examined.
    selected: Selected,
    bytes: usize,
    /// The limits of the fetch are reached.
    is_full: bool,
}

impl GroupView {
    /// The places of messages that are known to be selected. They end where the verdicts end.
    pub(super) fn take_selected(
        &self,
        queue: QueueKey<'_>,
        offset: i64,
        max: i64,
        limits: FetchLimits,
        selection: &Selection<'_>,
    ) -> Result<Taken, StoreError> {
        let selected = self.shared.verdicts.known(selection, offset..max, limits.messages);
        let mut taken = Taken { next_offset: offset, ..Taken::default() };
        let mut offsets = selected.offsets.iter().copied().peekable();
        while let Some(next) = offsets.peek().copied() {
            let mut is_full = false;
            let after = self.shared.extents.scan(queue, next, max, &mut |at, unit| {
                if offsets.next_if_eq(&at).is_some() {
                    is_full = !taken.add(at, unit, limits);
                    if !is_full {
                        taken.next_offset = at + 1;
                    }
                }
                !is_full && offsets.peek().is_some_and(|next| next - at < NEAR)
            })?;
            // Retention may have removed the others meanwhile.
            if is_full || after == next {
                return Ok(taken);
            }
        }
        taken.next_offset = selected.until;
        Ok(taken)
    }

    /// Selects messages on which there is no verdict yet, and remembers the verdicts.
    pub(super) fn select_new(
        &self,
        queue: QueueKey<'_>,
        offset: i64,
        bounds: QueueBounds,
        limits: FetchLimits,
        selection: &Selection<'_>,
        may_read: &dyn Fn(usize) -> bool,
    ) -> Result<Option<FetchResult>, StoreError> {
        let accepts = |properties: &[u8]| selection.filter.selects(properties);
        let mut chosen = Chosen::from(offset);
        let found = self.select(queue, bounds, limits, &accepts, may_read, &mut chosen);
        self.shared.verdicts.note(selection, offset, &chosen.selected);
        found
    }

    /// Selects messages. None if the log holds another record where the index points.
    pub(super) fn select(
        &self,
        queue: QueueKey<'_>,
        bounds: QueueBounds,
        limits: FetchLimits,
        accepts: &dyn Fn(&[u8]) -> bool,
        may_read: &dyn Fn(usize) -> bool,
        chosen: &mut Chosen,
    ) -> Result<Option<FetchResult>, StoreError> {
        let offset = chosen.selected.until;
        let (mut messages, mut bytes) = (0, 0);
        while !chosen.is_full && messages < limits.scanned && bytes < SCANNED_BYTES_MAX {
            let from = chosen.selected.until;
            let stretch = FetchLimits {
                messages: limits.scanned - messages,
                bytes: STRETCH_BYTES,
                scanned: limits.scanned,
            };
            let taken = self.take_units(queue, from, bounds.max, stretch, None)?;
            if taken.messages.is_empty() {
                break;
            }
            let is_in_files = self.is_in_files(&taken);
            if is_in_files && !may_read(taken.bytes) {
                return Ok(Some(empty(FetchStatus::NotYet, offset, bounds)));
            }
            let mut rest = &taken.messages[..];
            let mut are_there = true;
            for (position, bytes) in &taken.spans {
                let records = match self.shared.log.read(*position, *bytes) {
                    Ok(records) => records,
                    // Messages that were selected before the error are returned first.
                    Err(_) if chosen.selected.until > offset => {
                        return Ok(Some(chosen.found(bounds)));
                    }
                    Err(error @ StoreError::Damaged { .. }) => return Err(error),
                    Err(_) => return self.removed(queue, offset, bounds),
                };
                are_there = chosen.choose(queue, &mut rest, &records, limits, accepts);
                if !are_there || chosen.is_full {
                    break;
                }
            }
            if !are_there || is_in_files {
                break;
            }
            messages += taken.messages.len();
            bytes += taken.bytes;
        }
        if chosen.selected.until == offset {
            return self.removed(queue, offset, bounds);
        }
        Ok(Some(chosen.found(bounds)))
    }
}

impl Chosen {
    /// Nothing yet, from an offset on.
    pub(super) fn from(offset: i64) -> Chosen {
        let selected = Selected { until: offset, ..Selected::default() };
        Chosen { records: SmallVec::new(), selected, bytes: 0, is_full: false }
    }

    /// Examines neighbouring records. False if one of them is not the message that is next in `messages`.
    fn choose(
        &mut self,
        queue: QueueKey<'_>,
        messages: &mut &[(i64, usize)],
        records: &Bytes,
        limits: FetchLimits,
        accepts: &dyn Fn(&[u8]) -> bool,
    ) -> bool {
        // Neighbouring records that are wanted are returned as one slice.
        let mut run = 0..0;
        let mut at = 0;
        while at < records.len() {
            let Some(((offset, size), rest)) = messages.split_first() else { break };
            let record = records.get(at..at.saturating_add(*size)).and_then(Outline::of);
            let Some(record) = record.filter(|record| is_at(record, queue, *offset)) else {
                break;
            };
            if accepts(record.properties) {
                if !self.selected.offsets.is_empty() && self.bytes + size > limits.bytes {
                    self.is_full = true;
                    break;
                }
                if run.end != at {
                    self.keep(records, run);
                    run = at..at;
                }
                run.end = at + size;
                self.selected.offsets.push(*offset);
                self.bytes += size;
                self.is_full = self.selected.offsets.len() >= limits.messages;
            }
            at += size;
            *messages = rest;
            self.selected.until = offset + 1;
            if self.is_full {
                break;
            }
        }
        self.keep(records, run);
        self.is_full || at == records.len()
    }

    fn keep(&mut self, records: &Bytes, run: Range<usize>) {
        if !run.is_empty() {
            self.records.push(records.slice(run));
        }
    }

    fn found(&self, bounds: QueueBounds) -> FetchResult {
        let next_offset = self.selected.until;
        let records = match &self.records[..] {
            [] => return empty(FetchStatus::NoMatchedMessage, next_offset, bounds),
            [records] => records.clone(),
            pieces => {
                let mut records = BytesMut::with_capacity(self.bytes);
                pieces.iter().for_each(|piece| records.extend_from_slice(piece));
                records.freeze()
            }
        };
        FetchResult {
            status: FetchStatus::Found,
            records,
            message_count: self.selected.offsets.len(),
            next_begin_offset: next_offset,
            min_offset: bounds.min,
            max_offset: bounds.max,
        }
    }
}
