//! Online repair of individual entries.
//!
//! A peer's entry equals the corrupt one if and only if its header checksum matches the local index. The entry is
//! written in whole pages, because a page with a bad sector cannot be partly written. The rest of such a page is
//! unreadable too. It belongs to neighbouring entries, which are either in memory or also corrupt and fetched in turn.
//! Until they arrive, the entry is held in memory.
//!
//! The group may have committed a different entry at that index. Then no peer can supply the corrupt one, and Raft
//! truncates it once it detects the conflict. At startup Raft cannot wait for that. So the log is reopened with a
//! forced scan of that segment ([`doubted`](crate::LogOptions::doubted)), which detects the corruption, and `repair`
//! truncates the entries.
//!
//! Invariants: a repair restores exactly the original bytes. The log's writer is blocked while the log's last page is
//! rewritten. An entry counts as repaired only after it has been read back and verified.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use raft::eraftpb::Entry;

use crate::disk::{Disk, Lane, PAGE_BYTES, page_begin};
use crate::entry::{EntryDamage, EntryHeader, padding, stored_form};
use crate::error::LogError;
use crate::files::pages::{self, PagePatch};
use crate::files::segment::Segment;
use crate::memory::Shared;
use crate::memory::given_up::is_superseded;
use crate::memory::table::Table;
use crate::read::LogReader;
use crate::types::{Boundary, LogIndex, Position, Term};

/// The outcome of repairing one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mended {
    /// The entry is repaired.
    Whole,
    /// The entry is held in memory until the entries that share its pages arrive.
    Waits,
}

/// Why an entry could not be repaired.
#[derive(Debug, Clone, thiserror::Error)]
pub enum MendError {
    /// The peer's entry differs from the local one.
    #[error("it is not the entry {0} that this log had")]
    OtherEntry(LogIndex),
    /// The group has committed a different entry at this index.
    #[error("the group has committed a different entry at index {0}")]
    GivenUp(LogIndex),
    /// The entry has not been completely written yet.
    #[error("entry {0} is still being written")]
    TooNew(LogIndex),
    /// A log or disk error.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// A verified replacement for an entry, and its location.
struct VerifiedEntry<D: Disk> {
    segment: Arc<Segment<D>>,
    position: u64,
    /// The on-disk bytes, including trailing padding.
    bytes: Bytes,
}

impl<D: Disk> Table<D> {
    /// Verifies `entry` against the header checksum in the index.
    fn prove(&self, entry: &Entry) -> Result<VerifiedEntry<D>, MendError> {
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
        Ok(VerifiedEntry { segment, position, bytes })
    }

    /// Returns the on-disk bytes `from..to` if all are in memory, otherwise the positions of the entries that are not.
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
    /// Converts an entry mismatch into `GivenUp` if the local entry is superseded by a committed one.
    fn classify_mismatch(&self, error: MendError, committed: LogIndex) -> MendError {
        match error {
            MendError::OtherEntry(index)
                if is_superseded(index, self.known_committed(), committed) =>
            {
                MendError::GivenUp(index)
            }
            error => error,
        }
    }

    fn mend_now(&self, entry: &Entry, committed: LogIndex) -> Result<Mended, MendError> {
        // The lock excludes truncation, compaction and snapshot installation.
        let _background = self.background();
        if self.closed.load(Ordering::Acquire) {
            return Err(LogError::Closed.into());
        }
        self.check_writable()?;
        let proved = self.table().prove(entry);
        let VerifiedEntry { segment, position, bytes } =
            proved.map_err(|error| self.classify_mismatch(error, committed))?;
        let end = position + bytes.len() as u64;
        let (first, last) = (page_begin(position), end.next_multiple_of(PAGE_BYTES));
        // The writer rewrites the log's last page with every batch.
        let written_to = || self.written_position.load(Ordering::Acquire);
        let mut persist = (last > page_begin(written_to())).then(|| self.persist());
        let written_to = written_to();
        if end > written_to {
            return Err(MendError::TooNew(LogIndex(entry.index)));
        }
        if let Some(persist) = &mut persist {
            // The writer may have cached the corrupt page.
            persist.writer.forget_from(written_to);
        }
        let mut patchwork = PagePatch::around(&segment, position - segment.start, &bytes)?;
        // Handle the pages in log order, so that the same pass also resolves the bytes after the entry.
        if patchwork.lost_before {
            match self.known(first, position) {
                Some(known) => patchwork.put_before(&known),
                None => patchwork.drop_first_page(),
            }
        }
        if patchwork.lost_behind {
            match self.known(end, last.min(written_to)) {
                Some(known) => {
                    // Bytes after the log's end are zeros.
                    let mut behind = known.to_vec();
                    behind.resize((last - end) as usize, 0);
                    patchwork.put_after(&behind);
                }
                None => patchwork.drop_last_page(),
            }
        }
        patchwork.write(&segment)?;
        #[cfg(madsim)]
        let syncs = !crate::fault::REPAIRS_WITHOUT_SYNC.get();
        #[cfg(not(madsim))]
        let syncs = true;
        if syncs {
            self.latch(segment.sync())?;
        }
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

    /// Returns the bytes `from..to` of an unreadable page from memory. Entries in that range that are not in memory are
    /// marked corrupt.
    fn known(&self, from: u64, to: u64) -> Option<Bytes> {
        // Release the table lock before the `match`, because `note_damage` takes it.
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

    /// Rereads the corrupt entry at `position`, and clears its mark if it is now intact.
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
    /// Overwrites a corrupt entry with a peer's copy, if it is the same entry. `committed` is the peer's commit index.
    /// An entry reported as repaired is durable.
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
