//! Following the entries of a stopped log, past any damage.
//!
//! Where the checksum chain breaks, the same evidence as in startup recovery distinguishes a torn tail from corruption.
//! After corruption, the scan resumes at the next intact header.
//!
//! Invariants: every entry that is returned has passed its checksums, and indexes only grow. Memory holds one entry
//! and a window of one file.

use std::path::PathBuf;

use bytes::Bytes;

use super::small_files::read_leniently;
use super::{Flaw, StoppedLog};
use crate::disk::{Disk, DiskFile, page_begin};
use crate::entry::{
    ENTRY_ALIGNMENT, ENTRY_HEADER_BYTES, EntryDamage, EntryHeader, EntryKind, HEADER, StoredEntry,
};
use crate::error::{IoContext, LogError};
use crate::files;
use crate::files::high_water::HighWater;
use crate::files::segment::TRAILER_BYTES;
use crate::types::{Boundary, LogIndex, Position, Term};

const WINDOW_BYTES: u64 = 1 << 20;

/// What a [`Walk`] finds.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Found {
    /// An intact entry.
    Entry(StoredEntry),
    /// Something durable is damaged or missing here.
    Flaw(Flaw),
}

/// The entries and flaws of a log in their order; see [`StoppedLog::walk`]. It ends after an error.
pub struct Walk<'a, D: Disk> {
    log: &'a StoppedLog<D>,
    window: Option<Window<D::File>>,
    /// Where the next header is expected; none at the end.
    at: Option<u64>,
    /// The boundary after the last entry with an intact header.
    passed: Boundary,
    /// Whether the next entry must chain to `passed`. False after a gap.
    is_chained: bool,
    /// The boundary after the last intact entry.
    end: Boundary,
    is_torn: bool,
    /// The snapshot at the log's start is damaged.
    headless: Option<Flaw>,
}

/// A part of a segment in memory.
struct Window<F> {
    file: F,
    path: PathBuf,
    /// The positions that the file holds.
    start: u64,
    end: u64,
    /// The position of `bytes`.
    at: u64,
    bytes: Vec<u8>,
    /// Offsets of the pages in `bytes` that the disk cannot read.
    lost: Vec<u64>,
}

impl<'a, D: Disk> Walk<'a, D> {
    pub(super) fn new(log: &'a StoppedLog<D>) -> Result<Self, LogError> {
        let position = Position(log.first);
        let (mut start, mut headless) = (Boundary { position, ..Boundary::default() }, None);
        if log.first > 0 {
            match log.read_snapshot(log.first)? {
                Ok(snapshot) => start = snapshot.boundary,
                Err(flaw) => headless = Some(Flaw { position: Some(position), ..flaw }),
            }
        }
        Ok(Walk {
            log,
            window: None,
            at: Some(log.first),
            passed: start,
            is_chained: headless.is_none(),
            end: start,
            is_torn: false,
            headless,
        })
    }

    /// Returns the boundary before the next entry, if known.
    pub(super) fn before_next(&self) -> Option<Boundary> {
        self.is_chained.then_some(self.passed)
    }

    pub(super) fn end(&self) -> Boundary {
        self.end
    }

    pub(super) fn is_torn(&self) -> bool {
        self.is_torn
    }

    /// Skips leading segments by their index files, as long as `may` accepts each end boundary. The last segment with
    /// entries is always read.
    pub(super) fn skip_sealed(&mut self, may: impl Fn(Boundary) -> bool) -> Result<(), LogError> {
        let log = self.log;
        while let Some(start) = self.at.filter(|at| self.is_chained && log.segments.contains(at))
            && let Some((header, last)) = log.index_ends(start)?
        {
            let next = start + log.segment_bytes;
            let end = Boundary {
                index: LogIndex(header.base_index + header.count - 1),
                term: Term(last.term),
                position: Position(next),
                chain_crc: last.header_crc,
            };
            let continues = header.base_index == self.passed.index.0 + 1
                && header.previous_crc == self.passed.chain_crc;
            let is_complete = self.window(start)?.is_some_and(|window| window.end == next);
            if !(continues && is_complete && log.sync_marker.position > next && may(end)) {
                break;
            }
            self.passed =
                Boundary { position: Position(start + u64::from(header.data_end)), ..end };
            (self.end, self.at) = (self.passed, Some(next));
        }
        Ok(())
    }

    /// The window on the segment that holds a position; none if its file is missing.
    fn window(&mut self, position: u64) -> Result<Option<&mut Window<D::File>>, LogError> {
        let log = self.log;
        let start = position - position % log.segment_bytes;
        if !log.segments.contains(&start) {
            return Ok(None);
        }
        if self.window.as_ref().is_none_or(|window| window.start != start) {
            let path = files::segment_path(&log.dir, start);
            let file = log.disk.open_to_read(&path).during("open", &path)?;
            let end = start + file.len().during("measure", &path)?.min(log.segment_bytes);
            let (bytes, lost) = (Vec::new(), Vec::new());
            self.window = Some(Window { file, path, start, end, at: start, bytes, lost });
        }
        Ok(self.window.as_mut())
    }

    fn step(&mut self) -> Result<Option<Found>, LogError> {
        while let Some(at) = self.at {
            let left = self.log.segment_bytes - at % self.log.segment_bytes;
            if left < ENTRY_HEADER_BYTES {
                self.at = Some(at + left);
                continue;
            }
            let (header, crc) = match self.header(at)? {
                Ok(found) => found,
                Err(damage) => {
                    self.refuse_newer(at, damage)?;
                    return self.broken(at, damage, None);
                }
            };
            let next = at + header.stored_bytes();
            if header.kind == EntryKind::Padding {
                self.at = Some(next);
                continue;
            }
            let (index, term) = (LogIndex(header.index), Term(header.term));
            let end = Boundary { index, term, position: Position(next), chain_crc: crc };
            return match self.payload(&header)? {
                Ok(payload) => {
                    (self.passed, self.end, self.is_chained) = (end, end, true);
                    self.at = Some(next);
                    Ok(Some(Found::Entry(StoredEntry::new(&header, payload))))
                }
                Err(damage) => self.broken(at, damage, Some(end)),
            };
        }
        Ok(None)
    }

    /// The header at a position, and its checksum, if it belongs there.
    fn header(&mut self, at: u64) -> Result<Result<(EntryHeader, u32), EntryDamage>, LogError> {
        let (passed, is_chained) = (self.passed, self.is_chained);
        let left = self.log.segment_bytes - at % self.log.segment_bytes;
        let Some(window) = self.window(at)? else { return Ok(Err(EntryDamage::Absent)) };
        let (header, crc) = match window.get(at, ENTRY_HEADER_BYTES)?.and_then(EntryHeader::decode)
        {
            Ok(found) => found,
            Err(damage) => return Ok(Err(damage)),
        };
        let is_padding = header.kind == EntryKind::Padding;
        let follows = match is_padding {
            true => header.stored_bytes() == left,
            false if is_chained => header.index == passed.index.0 + 1,
            false => header.index > passed.index.0,
        };
        Ok(if header.position != at {
            Err(EntryDamage::Position)
        } else if header.stored_bytes() > left {
            Err(EntryDamage::Short)
        } else if !follows || (is_chained && header.previous_crc != passed.chain_crc) {
            Err(EntryDamage::Chain)
        } else {
            Ok((header, crc))
        })
    }

    /// Fails if a newer release wrote the entry that is due at `at`. In a recycled file, such a header may be part of
    /// an old message, so only the trailer counts there, as in startup recovery.
    fn refuse_newer(&mut self, at: u64, damage: EntryDamage) -> Result<(), LogError> {
        let segment_bytes = self.log.segment_bytes;
        let EntryDamage::Version(version) = damage else { return Ok(()) };
        let Some(Window { file, path, start, .. }) = self.window(at)? else { return Ok(()) };
        let is_recycled = file.len().during("measure", path)? == segment_bytes + TRAILER_BYTES
            && HighWater::read(file, *start, segment_bytes).during("read", path)?.is_some();
        match is_recycled {
            true => Ok(()),
            false => Err(LogError::NewerFormat { file: path.clone(), version: version.into() }),
        }
    }

    fn payload(&mut self, header: &EntryHeader) -> Result<Result<Bytes, EntryDamage>, LogError> {
        let Some(window) = self.window(header.position)? else {
            return Ok(Err(EntryDamage::Absent));
        };
        let stored =
            window.get(header.position, ENTRY_HEADER_BYTES + u64::from(header.payload_bytes))?;
        Ok(stored.map(|stored| &stored[HEADER..]).and_then(|payload| {
            match crc32fast::hash(payload) == header.payload_crc {
                true => Ok(Bytes::copy_from_slice(payload)),
                false => Err(EntryDamage::PayloadChecksum),
            }
        }))
    }

    /// Handles a break in the checksum chain at `at`. If the header there is intact, `entry` is the boundary after its
    /// entry.
    fn broken(
        &mut self,
        at: u64,
        damage: EntryDamage,
        entry: Option<Boundary>,
    ) -> Result<Option<Found>, LogError> {
        let log = self.log;
        let commit = log.small.hard_state.map_or(0, |hard_state| hard_state.commit.0);
        let was_durable =
            log.sync_marker.position > self.passed.position.0 || commit > self.passed.index.0;
        let is_installing = log.small.installed.is_some();
        let has_start = log.segments.contains(&log.first);
        if is_installing || (has_start && !was_durable && damage != EntryDamage::Unreadable) {
            (self.at, self.is_torn) = (None, damage != EntryDamage::Absent);
            return Ok(None);
        }
        let reason = if let Some(entry) = entry {
            (self.passed, self.is_chained, self.at) = (entry, true, Some(entry.position.0));
            format!("entry {}: {damage}", entry.index)
        } else {
            let first = self.passed.index.0 + 1;
            let what = match self.window(at)? {
                Some(_) => damage.to_string(),
                None => "the segment is missing".to_owned(),
            };
            self.is_chained = false;
            let next = self.search(at + ENTRY_ALIGNMENT)?;
            self.at = next.map(|header| header.position);
            let last = next.map_or(log.sync_marker.index.max(commit), |header| header.index - 1);
            match next {
                Some(_) if last < first => format!("before entry {first}: {what}"),
                Some(_) if last == first => format!("entry {first}: {what}"),
                Some(_) => format!("entries {first} to {last}: {what}"),
                None => format!("entries from {first} on, at least to {}: {what}", last.max(first)),
            }
        };
        Ok(Some(Found::Flaw(log.flaw_at(at, reason))))
    }

    /// The first intact header of an entry from a position on.
    fn search(&mut self, from: u64) -> Result<Option<EntryHeader>, LogError> {
        let log = self.log;
        for &start in log.segments.range(from - from % log.segment_bytes..) {
            let mut at = from.max(start);
            while at < start + log.segment_bytes
                && let Some(window) = self.window(at)?
                && let Some(candidate) = window.next_magic(at)?
            {
                match self.header(candidate)? {
                    Ok((header, _)) if header.kind != EntryKind::Padding => {
                        return Ok(Some(header));
                    }
                    _ => at = candidate + ENTRY_ALIGNMENT,
                }
            }
        }
        Ok(None)
    }
}

impl<D: Disk> Iterator for Walk<'_, D> {
    type Item = Result<Found, LogError>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(flaw) = self.headless.take() {
            return Some(Ok(Found::Flaw(flaw)));
        }
        self.step().inspect_err(|_| self.at = None).transpose()
    }
}

impl<F: DiskFile> Window<F> {
    /// Buffers at least `bytes` bytes from `position`, which must lie within the file. Returns all buffered bytes from
    /// there.
    fn hold(&mut self, position: u64, bytes: u64) -> Result<&[u8], LogError> {
        if position < self.at || position + bytes > self.at + self.bytes.len() as u64 {
            self.bytes.resize(bytes.max(WINDOW_BYTES).min(self.end - position) as usize, 0);
            self.at = position;
            let read = read_leniently(&self.file, &mut self.bytes, position - self.start);
            self.lost = read.during("read", &self.path)?;
        }
        Ok(&self.bytes[(position - self.at) as usize..])
    }

    fn get(&mut self, position: u64, bytes: u64) -> Result<Result<&[u8], EntryDamage>, LogError> {
        if position + bytes > self.end {
            return Ok(Err(EntryDamage::Short));
        }
        self.hold(position, bytes)?;
        let offset = position - self.start;
        if self.lost.iter().any(|page| (page_begin(offset)..offset + bytes).contains(page)) {
            return Ok(Err(EntryDamage::Unreadable));
        }
        Ok(Ok(&self.bytes[(position - self.at) as usize..][..bytes as usize]))
    }

    /// Returns the position of the next header magic at or after the aligned `position`.
    fn next_magic(&mut self, mut position: u64) -> Result<Option<u64>, LogError> {
        while position + ENTRY_HEADER_BYTES <= self.end {
            let held = self.hold(position, ENTRY_HEADER_BYTES)?;
            let (words, _) = held.as_chunks::<{ ENTRY_ALIGNMENT as usize }>();
            let count = words.len() as u64;
            if let Some(nth) = words.iter().position(|word| EntryHeader::may_begin(word)) {
                return Ok(Some(position + nth as u64 * ENTRY_ALIGNMENT));
            }
            position += count * ENTRY_ALIGNMENT;
        }
        Ok(None)
    }
}
