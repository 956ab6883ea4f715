//! The newest entries, kept in memory. Appliers, consumers at the end of a queue and followers that keep up are
//! served from here, and touch no file.
//!
//! Invariants:
//! - Every entry not yet written to a file is in this cache.
//! - Cached entries were validated on append.
//! - Accounting reflects the memory that entries really retain. A payload may be a slice of a much larger buffer, so
//!   small payloads are copied and large ones are shared.

use std::collections::VecDeque;
use std::mem::size_of;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use raft::eraftpb::Entry;

use crate::entry::{ENTRY_HEADER_BYTES, EntryKind, HEADER, StoredEntry, stored_bytes};
use crate::types::{LogIndex, Position, Term};

/// Payloads up to this size are copied. Network read buffers are about this size, so a larger payload fills most of its
/// buffer.
const COPIED_BYTES_MAX: usize = 64 << 10;

/// Approximate memory overhead per cached entry. Covers a queue with up to twice the needed capacity, the payload's
/// reference count, and allocator rounding.
pub const ENTRY_MEMORY_BYTES: usize = 2 * size_of::<TailEntry>() + 64;

/// Copies a small payload so that it does not pin a larger buffer.
pub(crate) fn own_payload(payload: &Bytes) -> Bytes {
    if payload.len() <= COPIED_BYTES_MAX {
        Bytes::copy_from_slice(payload)
    } else {
        payload.clone()
    }
}

/// One entry with its header as it is, or will be, in the file.
pub(crate) struct TailEntry {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) kind: EntryKind,
    pub(crate) position: u64,
    pub(crate) header: [u8; HEADER],
    pub(crate) payload: Bytes,
}

impl TailEntry {
    /// Returns the memory that the entry retains.
    fn memory_bytes(&self) -> usize {
        ENTRY_MEMORY_BYTES + self.payload.len()
    }

    /// Where the entry ends, alignment included.
    pub(crate) fn end(&self) -> u64 {
        self.position + stored_bytes(self.payload.len() as u64)
    }

    pub(crate) fn stored(&self) -> StoredEntry {
        StoredEntry {
            index: LogIndex(self.index),
            term: Term(self.term),
            kind: self.kind,
            position: Position(self.position),
            payload_position: Position(self.position + ENTRY_HEADER_BYTES),
            payload: self.payload.clone(),
        }
    }

    pub(crate) fn to_raft(&self) -> Entry {
        let mut entry = Entry::default();
        entry.set_entry_type(self.kind.to_raft().expect("the tail holds no padding"));
        entry.term = self.term;
        entry.index = self.index;
        entry.data = self.payload.clone();
        entry
    }

    /// Appends the entry's on-disk bytes within `from..to` to `out`. `from` must lie inside the entry.
    fn copy_into(&self, from: u64, to: u64, out: &mut BytesMut) {
        let mut at = from;
        let payload_begin = self.position + ENTRY_HEADER_BYTES;
        let payload_end = payload_begin + self.payload.len() as u64;
        for (begin, end, bytes) in [
            (self.position, payload_begin, &self.header[..]),
            (payload_begin, payload_end, &self.payload[..]),
            (payload_end, self.end(), &[0; 8][..(self.end() - payload_end) as usize]),
        ] {
            let stop = to.min(end);
            if at < stop {
                out.extend_from_slice(&bytes[(at - begin) as usize..(stop - begin) as usize]);
                at = stop;
            }
        }
    }
}

/// Collects entries up to `max_bytes`, measured as Raft does, but always at least one.
pub(crate) fn within(entries: impl Iterator<Item = Entry>, max_bytes: u64) -> Vec<Entry> {
    let (mut taken, mut bytes) = (Vec::new(), 0_u64);
    for entry in entries {
        bytes = bytes.saturating_add(u64::from(protobuf::Message::compute_size(&entry)));
        if bytes > max_bytes && !taken.is_empty() {
            break;
        }
        taken.push(entry);
    }
    taken
}

/// The tail cache: a contiguous run of entries up to the log's end.
pub(crate) struct Tail {
    entries: VecDeque<TailEntry>,
    memory_bytes: usize,
    memory_bytes_max: usize,
}

impl Tail {
    /// Returns the memory used by all cached entries.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Returns the cache's memory budget, which a single entry may exceed.
    pub(crate) fn memory_bytes_max(&self) -> usize {
        self.memory_bytes_max
    }

    /// Keeps written entries as long as all together stay within `memory_bytes_max`.
    pub(crate) fn new(memory_bytes_max: usize) -> Self {
        Self { entries: VecDeque::new(), memory_bytes: 0, memory_bytes_max }
    }

    /// Returns the position of the first cached entry, or `u64::MAX` if the cache is empty. Earlier entries are only in
    /// files.
    pub(crate) fn first_position(&self) -> u64 {
        self.entries.front().map_or(u64::MAX, |first| first.position)
    }

    /// Returns the index of the first cached entry, or `u64::MAX` if the cache is empty.
    pub(crate) fn first_index(&self) -> u64 {
        self.entries.front().map_or(u64::MAX, |first| first.index)
    }

    pub(crate) fn push(&mut self, entry: TailEntry) {
        if let Some(last) = self.entries.back() {
            assert_eq!(entry.index, last.index + 1, "the tail has no gaps");
            assert!(entry.position >= last.end(), "entries do not overlap");
        }
        self.memory_bytes += entry.memory_bytes();
        self.entries.push_back(entry);
    }

    /// Entries `low..high` for raft: at least one, then as many as `max_bytes` allows.
    pub(crate) fn entries(&self, low: u64, high: u64, max_bytes: u64) -> Vec<Entry> {
        let count = usize::try_from(high.saturating_sub(low)).unwrap_or(usize::MAX);
        within(self.starting_at_index(low).take(count).map(TailEntry::to_raft), max_bytes)
    }

    /// The entries from this index on.
    pub(crate) fn starting_at_index(&self, index: u64) -> impl Iterator<Item = &TailEntry> {
        let skipped = index.saturating_sub(self.first_index());
        self.entries.range(self.entries.len().min(usize::try_from(skipped).unwrap_or(usize::MAX))..)
    }

    /// Iterates over the entries that start at or after `position`.
    pub(crate) fn starting_at(&self, position: u64) -> impl Iterator<Item = &TailEntry> {
        self.entries.range(self.entries.partition_point(|entry| entry.position < position)..)
    }

    /// Returns the on-disk bytes `from..to` if all are cached: a slice if they lie within one payload, otherwise a
    /// copy.
    pub(crate) fn bytes(&self, from: u64, to: u64) -> Option<Bytes> {
        let nth = self.entries.partition_point(|entry| entry.position <= from).checked_sub(1)?;
        let first = &self.entries[nth];
        let payload_begin = first.position + ENTRY_HEADER_BYTES;
        if from >= payload_begin && to <= payload_begin + first.payload.len() as u64 {
            let begin = (from - payload_begin) as usize;
            return Some(first.payload.slice(begin..begin + (to - from) as usize));
        }
        let mut out = BytesMut::with_capacity((to - from) as usize);
        for entry in self.entries.range(nth..) {
            let at = from + out.len() as u64;
            if at >= to || at < entry.position || at >= entry.end() {
                break;
            }
            entry.copy_into(at, to, &mut out);
        }
        (out.len() as u64 == to - from).then(|| out.freeze())
    }

    /// Returns the payload range of the last entry that starts at or before `position`.
    pub(crate) fn payload_around(&self, position: u64) -> Option<Range<u64>> {
        let nth =
            self.entries.partition_point(|entry| entry.position <= position).checked_sub(1)?;
        let entry = &self.entries[nth];
        let begin = entry.position + ENTRY_HEADER_BYTES;
        Some(begin..begin + entry.payload.len() as u64)
    }

    /// Evicts the oldest entries while over budget, but only those written to disk with their trailing padding.
    pub(crate) fn shrink(&mut self, written_to: u64) {
        while self.memory_bytes > self.memory_bytes_max
            && let [first, second] = [self.entries.front(), self.entries.get(1)]
            && second.is_some_and(|second| second.position <= written_to)
        {
            self.memory_bytes -= first.map_or(0, TailEntry::memory_bytes);
            self.entries.pop_front();
        }
    }

    /// Drops the entries at and after `position`.
    pub(crate) fn cut(&mut self, position: u64) {
        while self.entries.back().is_some_and(|last| last.position >= position) {
            self.memory_bytes -= self.entries.pop_back().map_or(0, |last| last.memory_bytes());
        }
        debug_assert_eq!(
            self.entries.is_empty(),
            self.memory_bytes == 0,
            "only entries are counted"
        );
    }

    pub(crate) fn clear(&mut self) {
        self.cut(0);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn tail(sizes: &[usize], memory_bytes_max: usize) -> Tail {
        let mut tail = Tail::new(memory_bytes_max);
        let mut position = 4096;
        for (nth, &size) in sizes.iter().enumerate() {
            let index = nth as u64 + 1;
            let payload = Bytes::from(vec![index as u8; size]);
            let header = [0xf0 + index as u8; HEADER];
            let kind = EntryKind::Normal;
            tail.push(TailEntry { index, term: 1, kind, position, header, payload });
            position = tail.entries.back().unwrap().end();
        }
        tail
    }

    #[test]
    fn a_tail_cache_read_within_a_payload_is_zero_copy() {
        let tail = tail(&[100, 50], 1000);
        let second = tail.entries[1].position;
        let slice = tail.bytes(second + 48 + 10, second + 48 + 50).unwrap();
        assert_eq!(slice.as_ptr(), tail.entries[1].payload[10..].as_ptr());
        assert_eq!(slice.len(), 40);
    }

    #[test]
    fn a_tail_cache_read_across_entries_matches_the_on_disk_layout() {
        let tail = tail(&[9, 5], 1000);
        let (first, end) = (tail.first_position(), tail.entries[1].end());
        let mut stored = Vec::new();
        for entry in &tail.entries {
            stored.extend_from_slice(&entry.header);
            stored.extend_from_slice(&entry.payload);
            stored.resize(stored.len().next_multiple_of(8), 0);
        }
        for from in first..end {
            for to in from + 1..=end {
                let wanted = &stored[(from - first) as usize..(to - first) as usize];
                assert_eq!(tail.bytes(from, to).unwrap(), wanted, "{from}..{to}");
            }
        }
        assert!(tail.bytes(first - 1, end).is_none() && tail.bytes(first, end + 1).is_none());
    }

    #[test]
    fn the_tail_cache_evicts_only_entries_already_written_to_disk() {
        let entry_bytes = ENTRY_MEMORY_BYTES + 100;
        let mut tail = tail(&[100, 100, 100], 2 * entry_bytes - 1);
        tail.shrink(0);
        assert_eq!(tail.first_index(), 1, "nothing is written yet");
        let second_end = tail.entries[1].end();
        tail.shrink(second_end - 1);
        assert_eq!(tail.first_index(), 2);
        tail.shrink(second_end);
        assert_eq!((tail.first_index(), tail.memory_bytes), (3, entry_bytes));
        tail.cut(second_end);
        assert_eq!((tail.first_position(), tail.memory_bytes), (u64::MAX, 0));
        assert_eq!(tail.starting_at_index(3).count() + tail.starting_at(0).count(), 0);
    }
}
