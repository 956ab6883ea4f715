//! Mending single entries of a log in use.
//!
//! An entry that a peer gives is the damaged one if, and only if, its header comes out with the checksum that the
//! index holds. The entry is written in whole pages, because a page with a bad sector takes nothing less. The rest
//! of such a page cannot be read either. It belongs to neighbouring entries, which are in memory, or are damaged
//! too and fetched in their turn. Until they are there, the entry waits in memory.
//!
//! The group may have committed another entry in that place. Then nobody will ever give the damaged one: the group
//! gave it up, and raft has it taken back when raft has learned so. At a start raft cannot wait for that. So the
//! log is opened again with that segment doubted ([`doubted`](crate::LogOptions::doubted)), is found damaged, and
//! `repair` takes the entries back.
//!
//! Invariants: what is written over a damaged entry is what was there before the damage. The log's writer waits
//! while the page in which the log ends is written. An entry is whole again only when it was read again and checked.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use raft::eraftpb::Entry;

use crate::disk::{Disk, Lane, PAGE_BYTES, page_begin};
use crate::entry::{EntryDamage, EntryHeader, padding, stored_form};
use crate::error::LogError;
use crate::files::pages::{self, Patchwork};
use crate::files::segment::Segment;
use crate::memory::Shared;
use crate::memory::given_up::is_given_up;
use crate::memory::table::Table;
use crate::read::LogReader;
use crate::types::{Boundary, LogIndex, Position, Term};

/// What became of an entry that was given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mended {
    /// It is whole again.
    Whole,
    /// It is in memory, and is written when the entries are there with which it shares a page.
    Waits,
}

/// Why an entry was not mended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum MendError {
    /// It is another entry than the one that was there.
    #[error("it is not the entry {0} that this log had")]
    OtherEntry(LogIndex),
    /// The group has committed another entry in its place.
    #[error("the group has committed another entry {0} than this log had")]
    GivenUp(LogIndex),
    /// The log's writer has not written all of it yet.
    #[error("entry {0} lies where the log is being written")]
    TooNew(LogIndex),
    /// The log or its disk refused.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// An entry that was there, and where.
struct Proved<D: Disk> {
    segment: Arc<Segment<D>>,
    position: u64,
    /// As it is stored, with the padding behind it.
    bytes: Bytes,
}

impl<D: Disk> Table<D> {
    /// Shows that `entry` is the one that the index knows.
    fn prove(&self, entry: &Entry) -> Result<Proved<D>, MendError> {
        let index = LogIndex(entry.index);
        let (segment, suspect) = self.suspect(entry.index)?;
        let position = segment.start + suspect.offset;
        let held = self.segment_at(position).expect("a located entry has a segment");
        let previous_crc = if entry.index == held.base_index {
            held.previous_crc
        } else {
            self.locate(entry.index - 1)?.record.header_crc
        };
        if u32::try_from(entry.data.len()).is_err() {
            return Err(MendError::OtherEntry(index));
        }
        let (header, crc) = EntryHeader::of(entry, position, previous_crc).encode();
        if crc != suspect.header_crc {
            return Err(MendError::OtherEntry(index));
        }
        let mut bytes = stored_form(&header, &entry.data);
        let (end, next) = (position + bytes.len() as u64, segment.start + suspect.end);
        if end < next {
            let (term, position) = (Term(entry.term), Position(end));
            let padding = padding(Boundary { index, term, position, chain_crc: crc }, next);
            let mut padded = BytesMut::from(&bytes[..]);
            padded.extend_from_slice(&padding);
            bytes = padded.freeze();
        }
        Ok(Proved { segment, position, bytes })
    }

    /// The stored bytes `from..to`, if memory holds all of them. Otherwise the positions of their entries that
    /// memory does not hold.
    fn known(&self, from: u64, to: u64) -> Result<Bytes, Vec<u64>> {
        let (mut found, mut unknown) = (BytesMut::new(), Vec::new());
        let mut index = self.index_around(from);
        let mut at = from;
        while at < to {
            let suspect = index.and_then(|index| self.suspect(index).ok());
            let Some((segment, suspect)) = suspect else { return Err(unknown) };
            let (begin, end) = (segment.start + suspect.offset, segment.start + suspect.end);
            if at < begin || at >= end {
                return Err(unknown);
            }
            let stop = end.min(to);
            if let Some(held) = self.damaged.held(begin) {
                found.extend_from_slice(&held[(at - begin) as usize..(stop - begin) as usize]);
            } else if at >= self.tail.first_position()
                && let Some(bytes) = self.tail.bytes(at, stop)
            {
                found.extend_from_slice(&bytes);
            } else {
                unknown.push(begin);
            }
            at = stop;
            index = index.map(|index| index + 1);
        }
        if unknown.is_empty() { Ok(found.freeze()) } else { Err(unknown) }
    }
}

impl<D: Disk> Shared<D> {
    /// When a peer gave another entry: whether the group gave up the one that was there.
    fn judge_other(&self, error: MendError, committed: LogIndex) -> MendError {
        match error {
            MendError::OtherEntry(index)
                if is_given_up(index, self.known_committed(), committed) =>
            {
                MendError::GivenUp(index)
            }
            error => error,
        }
    }

    fn mend_now(&self, entry: &Entry, committed: LogIndex) -> Result<Mended, MendError> {
        // Nothing is cut, compacted or installed meanwhile.
        let _background = self.background();
        if self.closed.load(Ordering::Acquire) {
            return Err(LogError::Closed.into());
        }
        self.check_writable()?;
        let proved = self.table().prove(entry);
        let Proved { segment, position, bytes } =
            proved.map_err(|error| self.judge_other(error, committed))?;
        let end = position + bytes.len() as u64;
        let (first, last) = (page_begin(position), end.next_multiple_of(PAGE_BYTES));
        // The writer writes the page in which the log ends again with every group.
        let written_to = || self.written_position.load(Ordering::Acquire);
        let mut persist = (last > page_begin(written_to())).then(|| self.persist());
        let written_to = written_to();
        if end > written_to {
            return Err(MendError::TooNew(LogIndex(entry.index)));
        }
        if let Some(persist) = &mut persist {
            // It may have read the page with the damage.
            persist.writer.forget_from(written_to);
        }
        let mut patchwork = Patchwork::around(&segment, position - segment.start, &bytes)?;
        // In the order of the log, so that what is behind is known from the same walk.
        if patchwork.lost_before {
            match self.known(first, position) {
                Some(known) => patchwork.put_before(&known),
                None => patchwork.drop_first_page(),
            }
        }
        if patchwork.lost_behind {
            match self.known(end, last.min(written_to)) {
                Some(known) => {
                    // Zeros stand behind the log's end.
                    let mut behind = known.to_vec();
                    behind.resize((last - end) as usize, 0);
                    patchwork.put_behind(&behind);
                }
                None => patchwork.drop_last_page(),
            }
        }
        patchwork.write(&segment)?;
        self.latch(segment.sync())?;
        drop(persist);
        self.table_mut().damaged.hold(position, bytes);
        let waiting = self.table().damaged.waiting(first, last);
        for other in waiting {
            self.check_again(other)?;
        }
        self.forget_note();
        match self.is_whole(entry.index)? {
            true => Ok(Mended::Whole),
            false => Ok(Mended::Waits),
        }
    }

    /// What stands in `from..to`, if that is in memory. Entries there that are not are damaged, all of
    /// them: the page cannot be read.
    fn known(&self, from: u64, to: u64) -> Option<Bytes> {
        // Not in the match: noting damage takes the table's lock.
        let known = self.table().known(from, to);
        match known {
            Ok(bytes) => Some(bytes),
            Err(unknown) => {
                for position in unknown {
                    self.note_damage(position, &EntryDamage::Unreadable.to_string());
                }
                None
            }
        }
    }

    /// Reads the damaged entry at `position` again. If it is whole, it does not count as damaged any more.
    fn check_again(&self, position: u64) -> Result<(), LogError> {
        let index = self.table().index_around(position);
        if let Some(index) = index
            && self.is_whole(index)?
        {
            self.table_mut().damaged.remove(position);
        }
        Ok(())
    }

    /// Reads an entry from the medium and checks it.
    fn is_whole(&self, index: u64) -> Result<bool, LogError> {
        let (segment, suspect) = self.table().suspect(index)?;
        let bytes = pages::read(&segment, suspect.offset, suspect.end);
        Ok(bytes.is_ok_and(|bytes| suspect.judge(&bytes).is_ok()))
    }
}

impl<D: Disk> LogReader<D> {
    /// Writes an entry over a damaged one, if it is the same. The peer that gave it knows everything up to
    /// `committed` to be committed. An entry that is whole on return is durable.
    ///
    /// # Errors
    /// See [`MendError`].
    pub fn mend(
        &self,
        entry: Entry,
        committed: LogIndex,
    ) -> impl Future<Output = Result<Mended, MendError>> + Send + 'static {
        let shared = self.shared.clone();
        let work =
            self.shared.disk.offload(Lane::Prepare, move || shared.mend_now(&entry, committed));
        async move { work.await.unwrap_or(Err(MendError::Log(LogError::Closed))) }
    }
}
