//! Flipped bits and unreadable pages in logs.
//!
//! Invariant: an entry stored on a majority always keeps one intact copy, so every fault is survivable. An entry's bits
//! flip on only one member, chosen by the entry's index. A segment's pages become unreadable on only one member, chosen
//! by the segment's number. No run has both kinds of fault. Only a sealed segment followed by another sealed segment is
//! corrupted, because the successor proves that it was durable.

use std::path::{Path, PathBuf};

use raft_log::entry::{ENTRY_HEADER_BYTES, EntryHeader, EntryKind};
use raft_log::fault::SimDisk;
use raft_log::{Disk, Fatal, PAGE_BYTES};

use crate::cluster::Cluster;
use crate::dice::Dice;
use crate::machine::segments;

/// A damaged file.
pub struct Rot {
    file: PathBuf,
    before: Vec<u8>,
}

impl Rot {
    /// Whether the file has its earlier content again.
    pub fn is_mended(&self, disk: &SimDisk) -> bool {
        disk.content(&self.file).is_some_and(|now| now == self.before)
    }
}

/// Flips a bit in one to three entries of a full segment of a member's log. With `index_too` also one in the
/// segment's index, so that opening the log reads the whole segment. `None` if no segment may be hit.
pub fn rot(
    cluster: &Cluster,
    number: usize,
    group: usize,
    dice: &mut Dice,
    index_too: bool,
) -> Option<Rot> {
    let member = &cluster.members[number];
    let (disk, dir) = (&member.machine.disk, &member.log_dirs[group]);
    let mut sealed = sealed_segments(disk, dir);
    // The last sealed segment stays intact, because its index proves that the earlier ones were durable.
    sealed.pop()?;
    if sealed.is_empty() {
        return None;
    }
    let start = dice.pick(&sealed);
    let file = segments::path(disk, dir, start);
    let before = disk.content(&file)?;
    let members = cluster.members.len() as u64;
    let mut own = entries(&before, start);
    own.retain(|(index, _, _)| index % members == number as u64);
    if own.is_empty() {
        return None;
    }
    for _ in 0..dice.between(1, 3) {
        let (index, offset, bytes) = dice.pick(&own);
        let at = dice.between(0, bytes - 1);
        let position = start + offset;
        let name = &member.machine.name;
        cluster.trace.tell(format_args!(
            "a bit flips on {name}'s disk: byte {at} of entry {index} at position {position}"
        ));
        assert!(disk.flip_bit(&file, offset + at, dice.below(8) as u32), "the file is that long");
    }
    if index_too {
        let index = dir.join(format!("{start:020}.index"));
        disk.flip_bit(&index, dice.between(0, 63), dice.below(8) as u32);
    }
    Some(Rot { file, before })
}

/// Makes one to three pages of a full segment of a member's log unreadable. With `index_too` also one of the
/// segment's index, so that opening the log reads the whole segment. Returns false if no segment may be hit.
pub fn lose_pages(
    cluster: &Cluster,
    number: usize,
    group: usize,
    dice: &mut Dice,
    index_too: bool,
) -> bool {
    let member = &cluster.members[number];
    let (disk, dir) = (&member.machine.disk, &member.log_dirs[group]);
    let mut sealed = sealed_segments(disk, dir);
    // The last sealed segment stays intact, because its index proves that the earlier ones were durable.
    sealed.pop();
    let members = cluster.members.len() as u64;
    let segment = |start: u64| segments::path(disk, dir, start);
    let pages =
        |start: u64| disk.content(&segment(start)).map_or(1, |held| held.len() as u64 / PAGE_BYTES);
    // The last page is the trailer.
    sealed.retain(|&start| {
        start / ((pages(start) - 1).max(1) * PAGE_BYTES) % members == number as u64
    });
    if sealed.is_empty() {
        return false;
    }
    let start = dice.pick(&sealed);
    member.expect_exit_codes(&[Fatal::PageUnreadable.exit_code()]);
    for _ in 0..dice.between(1, 3) {
        let page = dice.between(0, pages(start) - 1);
        let name = &member.machine.name;
        cluster.trace.tell(format_args!(
            "{name}'s disk cannot read page {page} of the segment at {start} any more"
        ));
        assert!(disk.lose_page(&segment(start), page * PAGE_BYTES), "the file is that long");
    }
    if index_too {
        disk.lose_page(&dir.join(format!("{start:020}.index")), 0);
    }
    true
}

/// The start positions of segments whose index files are durable.
pub(super) fn sealed_segments(disk: &SimDisk, dir: &Path) -> Vec<u64> {
    let names = disk.list(dir).unwrap_or_default();
    let starts = names.iter().filter_map(|name| name.strip_suffix(".index")?.parse().ok());
    let durable = |start: &u64| {
        let path = dir.join(format!("{start:020}.index"));
        disk.durable(&path, 0..64, |head| head.len() == 64) == Some(true)
    };
    starts.filter(durable).collect()
}

/// (index, offset, size in bytes) of entries.
pub(super) type Entries = Vec<(u64, u64, u64)>;

/// The entries in a segment.
pub(super) fn entries(segment: &[u8], start: u64) -> Entries {
    let (mut entries, mut offset) = (Vec::new(), 0_usize);
    while let Some(bytes) = segment.get(offset..)
        && let Ok((header, _)) = EntryHeader::decode(bytes)
        && header.position == start + offset as u64
        && header.kind != EntryKind::Padding
    {
        let bytes = ENTRY_HEADER_BYTES + u64::from(header.payload_bytes);
        entries.push((header.index, offset as u64, bytes));
        offset += header.stored_bytes() as usize;
    }
    entries
}
