//! The metadata files of a stopped log: identity, members, history, recovery state, hard state and install marker.
//!
//! An invalid file is reported as a flaw, but a file in a newer format is an error.

use std::path::Path;

use super::{Flaw, LogIdentity, StoredHardState};
use crate::disk::{Disk, DiskFile, PAGE_BYTES, read_or_lost};
use crate::error::{IoContext, LogError};
use crate::files::history::{self, HistoryRecord};
use crate::files::identity::{self, Identity};
use crate::files::members::{self, GroupMembers};
use crate::files::recovery_state::{self, RecoveryState};
use crate::files::{self, hard_state, marker, sealed_text};
use crate::types::{LogIndex, Term};

/// The contents of the metadata files.
pub(super) struct SmallFiles {
    pub(super) identity: Option<LogIdentity>,
    pub(super) members: Option<GroupMembers>,
    pub(super) history: Option<HistoryRecord>,
    pub(super) recovery_state: RecoveryState,
    pub(super) hard_state: Option<StoredHardState>,
    pub(super) is_unsynced: bool,
    /// The position of a snapshot whose installation was interrupted.
    pub(super) installed: Option<u64>,
    pub(super) flaws: Vec<Flaw>,
}

/// Reads the files of one directory, and collects their flaws.
struct Reader<'a, D> {
    disk: &'a D,
    dir: &'a Path,
    flaws: Vec<Flaw>,
}

impl SmallFiles {
    pub(super) fn read<D: Disk>(disk: &D, dir: &Path) -> Result<Self, LogError> {
        let mut reader = Reader { disk, dir, flaws: Vec::new() };
        let has = |name: &str| files::exists(disk, &dir.join(name));
        let identity = reader.text(files::IDENTITY, identity::TITLE, Identity::decode)?;
        let identity = identity.map(|identity| LogIdentity {
            cluster: identity.cluster,
            group: identity.group,
            member: identity.member,
            segment_bytes: identity.segment_bytes,
            voters: identity.voters,
        });
        let decode = |text: &str| GroupMembers::decode(text.as_bytes());
        let members = reader.text(files::MEMBERS, members::TITLE, decode)?;
        let decode = |text: &str| HistoryRecord::decode(text.as_bytes());
        let history = reader.text(files::HISTORY, history::TITLE, decode)?;
        let recovery_state = match reader.text(
            files::RECOVERY_STATE,
            recovery_state::TITLE,
            RecoveryState::decode,
        )? {
            Some(recovery_state) => recovery_state,
            None if has(files::RECOVERY_STATE)? => RecoveryState::Lost,
            None => RecoveryState::Voter,
        };
        let hard_state = reader.hard_state()?;
        let installed = reader.installed()?;
        for name in [files::IDENTITY, files::HARD_STATE] {
            if !has(name)? {
                reader.flaws.push(Flaw::in_file(&dir.join(name), 0, "the file is missing"));
            }
        }
        Ok(SmallFiles {
            identity,
            members,
            history,
            recovery_state: if hard_state.is_some() {
                recovery_state
            } else {
                recovery_state.without_votes()
            },
            hard_state,
            is_unsynced: has(files::UNSYNCED)?,
            installed,
            flaws: reader.flaws,
        })
    }
}

impl<D: Disk> Reader<'_, D> {
    /// The content of a text file; none if it is missing or damaged.
    fn text<T>(
        &mut self,
        name: &str,
        title: &str,
        decode: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, LogError> {
        let path = self.dir.join(name);
        let Some(content) = content(self.disk, &path)? else { return Ok(None) };
        let text = std::str::from_utf8(&content).unwrap_or_default();
        if let Some(version) = sealed_text::newer(title, text) {
            return Err(LogError::NewerFormat { file: path, version });
        }
        let decoded = decode(text);
        if decoded.is_none() {
            self.flaws.push(Flaw::in_file(&path, 0, "the checksum does not match"));
        }
        Ok(decoded)
    }

    fn hard_state(&mut self) -> Result<Option<StoredHardState>, LogError> {
        let path = self.dir.join(files::HARD_STATE);
        let Some(content) = content(self.disk, &path)? else { return Ok(None) };
        let (mut valid, flaws_before) = (Vec::new(), self.flaws.len());
        for offset in hard_state::SLOT_OFFSETS {
            let slot = content.get(offset as usize..).unwrap_or_default();
            if let Some(version) = hard_state::FORMAT.newer(slot) {
                return Err(LogError::NewerFormat { file: path, version });
            }
            match hard_state::decode_slot(slot) {
                Some(found) => valid.push(found),
                None if is_unused(slot, hard_state::FORMAT.checked_bytes) => {}
                None => self.flaws.push(Flaw::in_file(&path, offset, "a slot is damaged")),
            }
        }
        if valid.is_empty() && self.flaws.len() == flaws_before {
            self.flaws.push(Flaw::in_file(&path, 0, "both slots are empty"));
        }
        let newest = valid.into_iter().max_by_key(|(sequence, _)| *sequence);
        Ok(newest.map(|(_, value)| StoredHardState {
            term: Term(value.term),
            vote: value.vote,
            commit: LogIndex(value.commit),
        }))
    }

    fn installed(&mut self) -> Result<Option<u64>, LogError> {
        let path = self.dir.join(files::INSTALL);
        let Some(content) = content(self.disk, &path)? else { return Ok(None) };
        if let Some(version) = marker::FORMAT.newer(&content) {
            return Err(LogError::NewerFormat { file: path, version });
        }
        let position = marker::decode_marker(&content);
        if position.is_none() {
            self.flaws.push(Flaw::in_file(&path, 0, "the checksum does not match"));
        }
        Ok(position)
    }
}

/// Returns whether a slot was never written, that is, its first `checked_bytes` bytes are zero.
pub(super) fn is_unused(slot: &[u8], checked_bytes: usize) -> bool {
    slot.get(..checked_bytes).is_some_and(|checked| checked.iter().all(|byte| *byte == 0))
}

/// A whole file, read as [`read_leniently`] does; none if it does not exist.
pub(super) fn content<D: Disk>(disk: &D, path: &Path) -> Result<Option<Vec<u8>>, LogError> {
    if !files::exists(disk, path)? {
        return Ok(None);
    }
    let file = disk.open_to_read(path).during("open", path)?;
    let mut content = vec![0; file.len().during("measure", path)? as usize];
    read_leniently(&file, &mut content, 0).during("read", path)?;
    Ok(Some(content))
}

/// Fills `bytes` from `offset` on, and returns the offsets of unreadable pages. Those pages are filled with `0xff`,
/// which fails every check and is not mistaken for unused space.
pub(super) fn read_leniently<F: DiskFile>(
    file: &F,
    bytes: &mut [u8],
    mut offset: u64,
) -> std::io::Result<Vec<u64>> {
    let mut lost = Vec::new();
    if read_or_lost(file, bytes, offset)? {
        return Ok(lost);
    }
    let mut rest = bytes;
    while !rest.is_empty() {
        let left = (PAGE_BYTES - offset % PAGE_BYTES) as usize;
        let (page, behind) = rest.split_at_mut(left.min(rest.len()));
        if !read_or_lost(file, page, offset)? {
            page.fill(0xff);
            lost.push(offset - offset % PAGE_BYTES);
        }
        offset += page.len() as u64;
        rest = behind;
    }
    Ok(lost)
}
