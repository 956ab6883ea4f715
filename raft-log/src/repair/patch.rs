//! Builds and verifies the patch that repairs a corrupt log from a peer's entries.
//!
//! An entry's on-disk form is determined by the entries before it, so a member can restore lost bytes exactly. It does
//! so only after verification:
//! - A header checksum covers the whole log up to it. If the last missing entry yields the checksum stored after the
//!   gap, the whole range is restored correctly.
//! - If nothing after the gap is known, only entries that the peer knows to be committed are accepted. Those are
//!   identical on all members forever.
//!
//! Verification also detects corrupt entries that were never committed: the group has committed a different entry at an
//! index whose checksum is known locally. That local entry and all later ones are superseded, so they are truncated, as
//! Raft would have done, and nothing else is missing.
//!
//! Invariant: an entry that fails verification changes nothing.

use bytes::Bytes;
use raft::eraftpb;

use crate::disk::Disk;
use crate::entry::{EntryHeader, EntryKind, padding, place, stored_form};
use crate::memory::given_up::is_superseded;
use crate::open::damage::{DamageEnd, DamagedLog};
use crate::options::payload_bytes_max;
use crate::types::{Boundary, LogIndex, Position, Term};

/// Once a patch has this many bytes, it is written before it is complete, if all of it is committed.
const PATCH_BYTES_MAX: usize = 64 << 20;

/// Why a peer's entries were rejected for a repair.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PatchRefused {
    /// The peer sent no entries.
    #[error("it has none of the missing entries")]
    Nothing,
    /// The peer's log diverges before the corruption.
    #[error("its log differs before index {0}")]
    OtherPast(LogIndex),
    /// The entries do not follow each other, or are of a kind that no log holds.
    #[error("entry {0} does not follow the entry before it")]
    Disorder(LogIndex),
    /// The peer's entry differs from the last missing local entry.
    #[error("entry {0} is not the one that this log had")]
    OtherEntry(LogIndex),
    /// The entry cannot be verified: it is not known to be committed, and no later entry is intact.
    #[error("entry {0} is not known to be committed, and no later entry is intact")]
    Unproven(LogIndex),
}

/// The progress of a patch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Patched {
    /// More entries are missing.
    Wants(LogIndex),
    /// The patch is ready to be written.
    Ready,
}

/// The replacement bytes collected so far for a corrupt range.
pub struct Patch {
    segment_bytes: u64,
    payload_bytes_max: usize,
    goal: DamageEnd,
    /// Upper bound on the terms of the missing entries.
    term_after_gap: Option<Term>,
    pub(super) end: Boundary,
    /// The boundary one entry before the end of the intact prefix.
    shorter: Option<Boundary>,
    /// The first missing entry is not before this position, because the segment before is sealed.
    sealed_to: u64,
    /// Everything up to here was committed when the log was last used.
    known_committed: LogIndex,
    pieces: Vec<(u64, Bytes)>,
    bytes: usize,
    /// Whether all entries in the patch are committed.
    committed: bool,
    /// The highest term among the received entries.
    pub(super) term: Term,
    /// Whether the local entries after the patch are superseded and must be truncated.
    pub(super) supersedes: bool,
}

impl Patch {
    /// Creates an empty patch for the log's first corrupt range.
    pub(super) fn new<D: Disk>(log: &DamagedLog<D>) -> Self {
        let segment_bytes = log.options.segment_bytes;
        let Boundary { index: LogIndex(last), .. } = log.damage.before;
        let longer = last > log.table.start.index.0;
        Self {
            segment_bytes,
            payload_bytes_max: payload_bytes_max(segment_bytes),
            goal: log.damage.end,
            term_after_gap: log.term_after_gap(),
            end: log.damage.before,
            sealed_to: match log.table.segments.last() {
                Some(held) if held.index.is_sealed() => held.segment.end(),
                _ => 0,
            },
            shorter: longer.then(|| log.table.boundary_at(last - 1).ok()).flatten(),
            known_committed: log.commit,
            pieces: Vec::new(),
            bytes: 0,
            committed: true,
            term: Term(0),
            supersedes: false,
        }
    }

    /// Creates a patch that truncates the log after `end`, because the group has committed `other` there.
    pub(super) fn ending_with<D: Disk>(
        log: &DamagedLog<D>,
        end: Boundary,
        other: &eraftpb::Entry,
    ) -> Self {
        let mut patch = Self { end, term: Term(other.term), ..Self::new(log) };
        patch.supersede();
        patch
    }

    /// Returns whether the patch is ready, or which entry it needs next.
    pub fn state(&self) -> Patched {
        let complete = match self.goal {
            DamageEnd::Chain { index, .. } | DamageEnd::Open(index) => self.end.index >= index,
        };
        let enough = self.committed && self.bytes >= PATCH_BYTES_MAX;
        if complete || enough { Patched::Ready } else { Patched::Wants(self.next()) }
    }

    /// Returns the number of entries in the patch.
    pub fn entries(&self) -> usize {
        self.pieces.iter().filter(|(_, bytes)| !is_padding(bytes)).count()
    }

    fn next(&self) -> LogIndex {
        LogIndex(self.end.index.0 + 1)
    }

    /// Adds entries from a peer whose commit index is `committed`. After an error, the patch must be discarded.
    ///
    /// # Errors
    /// See [`PatchRefused`].
    pub fn add(
        &mut self,
        previous_crc: u32,
        entries: &[eraftpb::Entry],
        committed: LogIndex,
    ) -> Result<Patched, PatchRefused> {
        if entries.is_empty() {
            return Err(PatchRefused::Nothing);
        }
        self.term = entries.iter().fold(self.term, |newest, entry| newest.max(Term(entry.term)));
        if previous_crc != self.end.chain_crc {
            return match self.shorter {
                Some(shorter)
                    if self.pieces.is_empty() && self.is_superseded(self.end.index, committed) =>
                {
                    self.end = shorter;
                    self.supersede();
                    Ok(self.state())
                }
                _ => Err(PatchRefused::OtherPast(self.next())),
            };
        }
        for entry in entries {
            if let Patched::Ready = self.state() {
                break;
            }
            self.push(entry, committed)?;
        }
        Ok(self.state())
    }

    fn push(&mut self, entry: &eraftpb::Entry, committed: LogIndex) -> Result<(), PatchRefused> {
        let index = self.next();
        let sound = entry.index == index.0
            && entry.term >= self.end.term.0
            && entry.context.is_empty()
            && entry.data.len() <= self.payload_bytes_max;
        if !sound {
            return Err(PatchRefused::Disorder(index));
        }
        let is_committed = index <= committed;
        self.committed &= is_committed;
        let (position, payload_bytes) = (self.end.position.0, entry.data.len() as u64);
        let at = place(self.segment_bytes, position, payload_bytes);
        if at != position {
            self.pad_to(at);
        }
        let (header, crc) = EntryHeader::of(entry, at, self.end.chain_crc).encode();
        let differs = match self.goal {
            DamageEnd::Chain { index: last, crc: wanted, .. } => last == index && crc != wanted,
            DamageEnd::Open(_) => false,
        };
        // The entry also differs from the local one if it fits where this log has padding, or has a newer term than the
        // entries after the gap.
        let newer = self.term_after_gap.is_some_and(|behind| Term(entry.term) > behind);
        let another = differs || newer || at < self.sealed_to;
        if another && !(self.committed && self.is_superseded(index, committed)) {
            return Err(PatchRefused::OtherEntry(index));
        }
        if !is_committed && matches!(self.goal, DamageEnd::Open(_)) {
            return Err(PatchRefused::Unproven(index));
        }
        let bytes = stored_form(&header, &entry.data);
        let end = at + bytes.len() as u64;
        self.put(at, bytes);
        self.end =
            Boundary { index, term: Term(entry.term), position: Position(end), chain_crc: crc };
        if another {
            self.supersede();
        }
        Ok(())
    }

    fn is_superseded(&self, index: LogIndex, committed: LogIndex) -> bool {
        is_superseded(index, self.known_committed, committed)
    }

    /// Marks the log for truncation at the end of the patch.
    fn supersede(&mut self) {
        self.goal = DamageEnd::Open(self.end.index);
        self.supersedes = true;
    }

    /// Pads the rest of the segment, which ends at `to`.
    fn pad_to(&mut self, to: u64) {
        let bytes = padding(self.end, to);
        self.put(self.end.position.0, bytes);
    }

    fn put(&mut self, position: u64, bytes: Bytes) {
        self.bytes += bytes.len();
        self.pieces.push((position, bytes));
    }

    /// Returns the chunks to write, including any padding after the last missing entry.
    pub(super) fn finish(mut self) -> Vec<(u64, Bytes)> {
        if let DamageEnd::Chain { index, next: Some(next), .. } = self.goal
            && self.end.index == index
            && next > self.end.position
        {
            self.pad_to(next.0);
        }
        self.pieces
    }
}

fn is_padding(bytes: &[u8]) -> bool {
    !EntryHeader::decode(bytes).is_ok_and(|(header, _)| header.kind != EntryKind::Padding)
}
