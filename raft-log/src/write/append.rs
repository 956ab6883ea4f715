//! Appends entries: publishes them in memory and queues them for the next write batch.
//!
//! Invariants: entries are published whole and in index order. Appending acknowledges nothing, and does no I/O except
//! creating a segment; a [`SyncTicket`](crate::SyncTicket) tracks the write.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use raft::eraftpb::Entry;

use crate::disk::Disk;
use crate::entry::{ENTRY_ALIGNMENT, EntryHeader, HEADER, place, stored_bytes};
use crate::error::LogError;
use crate::files::group::PendingWrite;
use crate::files::index::{IndexRecord, SegmentIndex};
use crate::files::segment::Segment;
use crate::memory::table::TableSegment;
use crate::memory::tail::{TailEntry, own_payload};
use crate::types::{Boundary, LogIndex, Position, Term};
use crate::write::Log;

/// Entries that go into one segment, to be published together.
struct Run<D: Disk> {
    pieces: Vec<PendingWrite<D>>,
    entries: Vec<TailEntry>,
    records: Vec<IndexRecord>,
}

impl<D: Disk> Run<D> {
    fn new() -> Self {
        Self { pieces: Vec::new(), entries: Vec::new(), records: Vec::new() }
    }

    /// Adds an entry; returns its header's checksum.
    fn push(&mut self, entry: &Entry, segment: &Arc<Segment<D>>, before: Boundary) -> u32 {
        let (position, payload) = (before.position.0, own_payload(&entry.data));
        let fields = EntryHeader::of(entry, position, before.chain_crc);
        let (header, crc) = fields.encode();
        let offset = position - segment.start;
        assert!(position + fields.stored_bytes() <= segment.end(), "an entry lies in one segment");
        debug_assert!(position.is_multiple_of(ENTRY_ALIGNMENT), "entries are aligned");
        self.pieces.push(PendingWrite {
            segment: segment.clone(),
            offset,
            header,
            payload: payload.clone(),
            stored_bytes: fields.stored_bytes(),
        });
        let (kind, index, term) = (fields.kind, entry.index, entry.term);
        self.entries.push(TailEntry { index, term, kind, position, header, payload });
        let offset = u32::try_from(offset).expect("offsets in a segment fit 32 bits");
        self.records.push(IndexRecord { offset, header_crc: crc, term });
        crc
    }

    /// Adds a padding header for the rest of the segment, if one fits.
    fn push_padding(&mut self, segment: &Arc<Segment<D>>, before: Boundary) {
        let position = before.position.0;
        let left = segment.end() - position;
        if left < HEADER as u64 {
            return;
        }
        let (header, _) = EntryHeader::padding(position, left, before.chain_crc).encode();
        self.pieces.push(PendingWrite {
            segment: segment.clone(),
            offset: position - segment.start,
            header,
            payload: Bytes::new(),
            // Zero the rest of a recycled file, or stale data would outlive retention and members' files would differ.
            stored_bytes: if segment.is_reused() { left } else { HEADER as u64 },
        });
    }
}

impl<D: Disk> Log<D> {
    /// Appends entries. Those that the log holds already are skipped; from the first one that differs on, they
    /// replace what the log has. They are readable on return, in a file after the next write, and durable after the
    /// next sync.
    ///
    /// # Errors
    /// `BadAppend` and `EntryTooLarge` leave the log unchanged. After `NoSpace`, a log with a reserve file accepts a
    /// retry of the same entries once there is free space; nothing else may be appended until then. Any other error is
    /// fatal.
    pub fn append(&mut self, entries: &[Entry]) -> Result<(), LogError> {
        self.shared.check_writable()?;
        self.check_entries(entries)?;
        let known = self.known_prefix(entries)?;
        let entries = &entries[known..];
        let Some(first) = entries.first() else { return Ok(()) };
        let shared = self.shared.clone();
        let finished = self.finish_truncation();
        shared.latch_unless_recoverable(finished)?;
        if first.index <= self.last_index().0 {
            let truncated = self.truncate(first.index);
            shared.latch_unless_recoverable(truncated)?;
        }
        let added = self.add_entries(entries);
        shared.latch_unless_recoverable(added)?;
        shared.request_preparation();
        Ok(())
    }

    fn check_entries(&self, entries: &[Entry]) -> Result<(), LogError> {
        let Some(first) = entries.first() else { return Ok(()) };
        let (start, end) = {
            let table = self.shared.table();
            (table.start.index.0, table.end.index.0)
        };
        if first.index <= start || first.index > end + 1 {
            return Err(LogError::BadAppend(format!(
                "the first has index {}, the log reaches from {start} to {end}",
                first.index
            )));
        }
        let payload_bytes_max = self.payload_bytes_max();
        let mut previous = (first.index - 1, 0);
        for entry in entries {
            if entry.index != previous.0 + 1 || entry.term < previous.1 {
                return Err(LogError::BadAppend(format!(
                    "index {} of term {} follows index {} of term {}",
                    entry.index, entry.term, previous.0, previous.1
                )));
            }
            if !entry.context.is_empty() {
                return Err(LogError::BadAppend(format!(
                    "entry {} has a context, which is not stored",
                    entry.index
                )));
            }
            let payload_bytes = entry.data.len();
            if payload_bytes > payload_bytes_max {
                return Err(LogError::EntryTooLarge { payload_bytes, payload_bytes_max });
            }
            previous = (entry.index, entry.term);
        }
        Ok(())
    }

    /// How many of the entries the log holds already: same index and term means same entry.
    fn known_prefix(&self, entries: &[Entry]) -> Result<usize, LogError> {
        let table = self.shared.table();
        let mut known = 0;
        for entry in entries {
            if entry.index > table.end.index.0 || table.term(entry.index)? != entry.term {
                break;
            }
            known += 1;
        }
        Ok(known)
    }

    /// Publishes entries in memory and queues them for the next write batch.
    fn add_entries(&mut self, entries: &[Entry]) -> Result<(), LogError> {
        assert!(self.cut.is_none(), "truncated entries are erased before others take their place");
        let mut end = self.shared.table().end;
        let mut run = Run::new();
        for entry in entries {
            let position =
                place(self.shared.segment_bytes, end.position.0, entry.data.len() as u64);
            if position >= self.active.end() {
                let taken = || self.shared.take_next_segment(&self.active);
                let next = self.shared.write_with_reserve(taken);
                if next.is_ok() && end.position.0 < self.active.end() {
                    run.push_padding(&self.active, end);
                }
                // Publish the entries so far, even if the next segment could not be created.
                self.publish(std::mem::replace(&mut run, Run::new()), end);
                self.active = next?;
                debug_assert_eq!(position, self.active.start, "an entry begins the next segment");
            }
            end.position = Position(position);
            let chain_crc = run.push(entry, &self.active, end);
            end = Boundary {
                index: LogIndex(entry.index),
                term: Term(entry.term),
                position: Position(position + stored_bytes(entry.data.len() as u64)),
                chain_crc,
            };
        }
        self.publish(run, end);
        Ok(())
    }

    /// Makes a run of entries readable and queues it for the next write. `end` is the log's new end.
    fn publish(&self, run: Run<D>, end: Boundary) {
        if !run.records.is_empty() {
            let written_to = self.shared.written_position.load(Ordering::Acquire);
            let mut table = self.shared.table_mut();
            let last = table.segments.last().expect("a log has a segment");
            let begins_segment = last.segment.start != self.active.start;
            assert_eq!(
                table.end.index.0 + run.entries.len() as u64,
                end.index.0,
                "entries are published in order"
            );
            if begins_segment {
                let before = table.end;
                table.segments.push(TableSegment {
                    segment: self.active.clone(),
                    base_index: before.index.0 + 1,
                    previous_crc: before.chain_crc,
                    previous_end: before.position.0,
                    index: SegmentIndex::Memory(Vec::new()),
                });
            }
            match &mut table.segments.last_mut().expect("a log has a segment").index {
                SegmentIndex::Memory(records) => records.extend_from_slice(&run.records),
                SegmentIndex::Sealed(_) => unreachable!("a sealed segment is full"),
            }
            for entry in run.entries {
                table.tail.push(entry);
            }
            table.tail.shrink(written_to);
            table.end = end;
            if begins_segment {
                table.assert_invariants();
            }
        }
        self.shared.unwritten().extend(run.pieces);
    }
}
