//! Reads the frames of one broker's CommitLog.
//!
//! ```text
//! record         size u32 | magic | ...                                   as consumers get it
//! blank          size u32 | BLANK_MAGIC                                   up to the end of the file
//! DLedger entry  kind u32 | size u32 | index | term | position | 16 bytes | a record, or nothing
//! DLedger blank  -1       | size u32
//! ```
//!
//! The first eight bytes tell them apart. A master that was switched to DLedger has all four in one log.
//!
//! Invariant: a returned record is complete, is at the position stored in it, and has a valid body checksum. The log
//! ends after its last intact record, regardless of earlier corruption.

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bytes::{Buf as _, Bytes};
use memchr::memmem;
use raftmq_protocol::record::{MAGIC_V1, MAGIC_V2, RecordError, RecordView};

use super::files::{self, NumberedFile};
use crate::import::error::ImportError;

const BLANK_MAGIC: i32 = -875_286_124;
const DLEDGER_BLANK: i32 = -1;
const DLEDGER_ENTRY: i32 = 1;
const DLEDGER_HEADER_BYTES: usize = 48;
const HEAD_BYTES: usize = 8;
/// Maximum frame size. Bounds the allocation for a corrupt size field.
const FRAME_BYTES_MAX: usize = 256 << 20;
/// Read sizes for sequential and for random access.
const SEQUENTIAL_READ_BYTES: usize = 1 << 20;
const SINGLE_READ_BYTES: usize = 8 << 10;
/// Bytes that are searched for a record at a time.
const SEARCH_BYTES: usize = 64 << 10;
static ZEROS: [u8; SEARCH_BYTES] = [0; SEARCH_BYTES];
/// Offset of a record's magic number, and the number of its bytes that both format versions share.
const MAGIC_AT: usize = 4;
const SHARED_MAGIC_BYTES: usize = 3;

/// Term and index of a DLedger entry.
pub type EntryId = (u64, u64);

#[derive(PartialEq, Eq)]
pub struct Frame {
    /// The position of the next frame.
    pub end: u64,
    pub entry: Option<EntryId>,
    pub record: Option<Bytes>,
}

/// Why there is no frame at a position.
#[derive(Debug, thiserror::Error)]
pub enum NoFrame {
    #[error("the file is missing or too short")]
    Missing,
    #[error("nothing is written there")]
    Unwritten,
    #[error("no message begins there")]
    Unknown,
    #[error("the body does not match its checksum")]
    Checksum,
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error(transparent)]
    Unreadable(#[from] std::io::Error),
}

/// Where the last intact frame ends, and what follows it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tail {
    pub position: u64,
    pub entry: Option<EntryId>,
    /// Store timestamp of the last message.
    pub stored_ms: i64,
    /// Number of bytes from `position` to the last non-zero byte.
    pub torn_bytes: u64,
    /// Number of intact stale messages in those bytes. The broker truncated them and wrote newer ones before them.
    pub taken_back: u64,
    /// The last file is full, and the one after it does not exist.
    pub lacks_file: bool,
}

/// An intact record found by scanning for its magic number.
struct IntactRecord {
    frame: Frame,
    stored_ms: i64,
}

impl Tail {
    /// Returns whether `whole` is stale. RocketMQ and DLedger do not erase truncated data, so older messages may follow
    /// the tail.
    fn is_newer_than(&self, whole: &IntactRecord) -> bool {
        match (self.entry, whole.frame.entry) {
            (Some((term, _)), Some((found_term, _))) => found_term < term,
            _ => whole.stored_ms < self.stored_ms,
        }
    }
}

pub struct CommitLog {
    /// The log's files in position order. Never empty.
    files: Vec<NumberedFile>,
    /// The bytes that were read last, and their position.
    window: Bytes,
    window_start: u64,
}

impl CommitLog {
    /// None if the directories have no files of a log.
    pub fn open(directories: &[PathBuf]) -> Result<Option<CommitLog>, ImportError> {
        let mut log = CommitLog { files: Vec::new(), window: Bytes::new(), window_start: 0 };
        for directory in directories {
            log.files.extend(files::numbered(directory)?);
        }
        log.files.sort_by_key(|file| file.start);
        if let Some([one, other]) = log.files.windows(2).find(|two| two[0].end > two[1].start) {
            return Err(ImportError::TwoCommitLogs(one.path.clone(), other.path.clone()));
        }
        Ok((!log.files.is_empty()).then_some(log))
    }

    pub fn start(&self) -> u64 {
        self.files[0].start
    }

    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.files.iter().map(|file| file.path.as_path())
    }

    /// Returns the file that contains `position`, or else the preceding file.
    pub fn file_of(&self, position: u64) -> &NumberedFile {
        &self.files[self.files.partition_point(|file| file.start <= position).saturating_sub(1)]
    }

    /// Finds the end of the log, scanning from the last file in use. RocketMQ preallocates files.
    pub fn tail(&mut self) -> Result<Tail, ImportError> {
        let mut tail = Tail::default();
        for number in (0..self.files.len()).rev() {
            let start = self.files[number].start;
            tail = Tail { position: start, ..Tail::default() };
            self.follow(&mut tail)?;
            if tail.position > start {
                break;
            }
        }
        let (mut from, mut written_to) = (tail.position, 0);
        while let Some(whole) = self.next_whole(from, &mut written_to)? {
            from = whole.frame.end;
            if tail.is_newer_than(&whole) {
                tail.taken_back += 1;
                continue;
            }
            // The bytes before this record are corrupt. Reading the log will detect that.
            let entry = whole.frame.entry.or(tail.entry);
            tail = Tail { position: from, entry, stored_ms: whole.stored_ms, ..Tail::default() };
            self.follow(&mut tail)?;
            from = tail.position;
        }
        tail.torn_bytes = written_to.saturating_sub(tail.position);
        Ok(tail)
    }

    /// Advances `tail` past the intact frames that follow it.
    fn follow(&mut self, tail: &mut Tail) -> Result<(), ImportError> {
        let (mut last_record, mut is_after_blank) = (None, false);
        while let Some(frame) = self.intact(tail.position)? {
            if let (Some((term, index)), Some((next_term, next_index))) = (tail.entry, frame.entry)
                && (next_term < term || next_index != index.wrapping_add(1))
            {
                break;
            }
            is_after_blank = frame.entry.is_none() && frame.record.is_none();
            (tail.position, tail.entry) = (frame.end, frame.entry.or(tail.entry));
            last_record = frame.record.or(last_record);
        }
        tail.lacks_file = is_after_blank && tail.position >= self.file_of(tail.position).end;
        tail.stored_ms = last_record.map_or(tail.stored_ms, |record| stored_ms(&record));
        Ok(())
    }

    /// How many whole messages begin in a range of positions.
    pub fn count_whole(&mut self, mut from: u64, until: u64) -> Result<u64, ImportError> {
        let mut count = 0;
        while from < until
            && let Some(whole) = self.next_whole(from, &mut 0)?
        {
            from = whole.frame.end;
            count += u64::from(from <= until);
        }
        Ok(count)
    }

    /// Finds the first intact record at or after `from`. Advances `written_to` past all non-zero bytes scanned.
    fn next_whole(
        &mut self,
        from: u64,
        written_to: &mut u64,
    ) -> Result<Option<IntactRecord>, ImportError> {
        let magic = MAGIC_V1.to_be_bytes();
        for number in self.files.partition_point(|file| file.end <= from)..self.files.len() {
            let (mut at, end) = (from.max(self.files[number].start), self.files[number].end);
            while at + HEAD_BYTES as u64 <= end {
                let part = match self.bytes(at, SEARCH_BYTES.min((end - at) as usize)) {
                    Ok(part) => part,
                    Err(why) => return Err(self.unreadable(at, why)),
                };
                if part != ZEROS[..part.len()] {
                    let last = part.iter().rposition(|byte| *byte != 0).unwrap_or(0);
                    *written_to = (*written_to).max(at + last as u64 + 1);
                }
                for distance in memmem::find_iter(&part[MAGIC_AT..], &magic[..SHARED_MAGIC_BYTES]) {
                    if let Some(whole) = self.whole_at(at + distance as u64)? {
                        return Ok(Some(whole));
                    }
                }
                // Overlap the chunks, so that no magic number is split.
                at += (part.len() - (HEAD_BYTES - 1)) as u64;
            }
        }
        Ok(None)
    }

    /// The record at a position, with its DLedger entry if that is intact too.
    fn whole_at(&mut self, position: u64) -> Result<Option<IntactRecord>, ImportError> {
        let Some(Frame { end, record: Some(record), .. }) = self.intact(position)? else {
            return Ok(None);
        };
        let around = self.intact(position.saturating_sub(DLEDGER_HEADER_BYTES as u64))?;
        let entry = around.filter(|around| around.end == end).and_then(|around| around.entry);
        let stored_ms = stored_ms(&record);
        Ok(Some(IntactRecord { frame: Frame { end, entry, record: Some(record) }, stored_ms }))
    }

    /// None if no intact frame begins at the position.
    fn intact(&mut self, position: u64) -> Result<Option<Frame>, ImportError> {
        match self.frame(position) {
            Err(why @ NoFrame::Unreadable(_)) => Err(self.unreadable(position, why)),
            frame => Ok(frame.ok()),
        }
    }

    fn unreadable(&self, position: u64, why: NoFrame) -> ImportError {
        ImportError::at(&self.file_of(position).path)(std::io::Error::other(why))
    }

    pub fn frame(&mut self, position: u64) -> Result<Frame, NoFrame> {
        let mut head = self.bytes(position, HEAD_BYTES)?;
        match (head.get_i32(), head.get_i32()) {
            (0, 0) => Err(NoFrame::Unwritten),
            (size @ 1.., BLANK_MAGIC) | (DLEDGER_BLANK, size @ 1..) => {
                let (file, end) = (self.file_of(position), position + size as u64);
                // DLedger also replaces the deleted start of its first file with a blank frame.
                let fits = end == file.end || (position == self.start() && end < file.end);
                fits.then_some(Frame { end, entry: None, record: None }).ok_or(NoFrame::Unknown)
            }
            (size @ 1.., MAGIC_V1 | MAGIC_V2) => {
                let record = checked(self.bytes(position, size as usize)?, position)?;
                Ok(Frame { end: position + size as u64, entry: None, record: Some(record) })
            }
            (DLEDGER_ENTRY, size @ 1..) => entry(self.bytes(position, size as usize)?, position),
            _ => Err(NoFrame::Unknown),
        }
    }

    fn bytes(&mut self, position: u64, length: usize) -> Result<Bytes, NoFrame> {
        let inside = position.checked_sub(self.window_start).map(|at| at as usize);
        let ahead_bytes = match inside.filter(|at| *at <= self.window.len()) {
            Some(at) if at + length <= self.window.len() => {
                return Ok(self.window.slice(at..at + length));
            }
            Some(_) => SEQUENTIAL_READ_BYTES,
            None => SINGLE_READ_BYTES,
        };
        if length > FRAME_BYTES_MAX {
            return Err(NoFrame::Unknown);
        }
        let file = self.file_of(position);
        if position < file.start || position + length as u64 > file.end {
            return Err(NoFrame::Missing);
        }
        let mut window = vec![0; length.max(ahead_bytes).min((file.end - position) as usize)];
        files::open(&file.path)?.read_exact_at(&mut window, position - file.start)?;
        (self.window, self.window_start) = (window.into(), position);
        Ok(self.window.slice(..length))
    }
}

fn stored_ms(record: &[u8]) -> i64 {
    RecordView::parse(record).map_or(0, |record| record.store_timestamp_ms)
}

fn entry(mut bytes: Bytes, position: u64) -> Result<Frame, NoFrame> {
    let end = position + bytes.len() as u64;
    let mut header = bytes.get(HEAD_BYTES..DLEDGER_HEADER_BYTES).ok_or(NoFrame::Unknown)?;
    let (index, term) = (header.get_u64(), header.get_u64());
    if header.get_u64() != position {
        return Err(NoFrame::Unknown);
    }
    bytes.advance(DLEDGER_HEADER_BYTES);
    let record = match bytes.is_empty() {
        true => None,
        false => Some(checked(bytes, position + DLEDGER_HEADER_BYTES as u64)?),
    };
    Ok(Frame { end, entry: Some((term, index)), record })
}

fn checked(bytes: Bytes, position: u64) -> Result<Bytes, NoFrame> {
    let record = RecordView::parse(&bytes)?;
    if record.bytes.len() != bytes.len() || record.physical_offset.cast_unsigned() != position {
        return Err(NoFrame::Unknown);
    }
    if !record.body_is_intact() {
        return Err(NoFrame::Checksum);
    }
    Ok(bytes)
}
