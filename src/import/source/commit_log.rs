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
//! Invariant: a returned record is whole, lies at the position that it names, and its body matches its checksum.

use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use bytes::{Buf as _, Bytes};

use super::files::{self, NumberedFile};
use crate::import::error::ImportError;
use crate::protocol::record::{MAGIC_V1, MAGIC_V2, RecordError, RecordView};

const BLANK_MAGIC: i32 = -875_286_124;
const DLEDGER_BLANK: i32 = -1;
const DLEDGER_ENTRY: i32 = 1;
const DLEDGER_HEADER_BYTES: usize = 48;
const HEAD_BYTES: usize = 8;
/// A damaged size takes no more memory than this.
const FRAME_BYTES_MAX: usize = 256 << 20;
/// Bytes that are read at once where the last read ended, and elsewhere.
const SEQUENTIAL_READ_BYTES: usize = 1 << 20;
const SINGLE_READ_BYTES: usize = 8 << 10;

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

/// Where the intact frames of the last file end.
#[derive(Debug, Clone, Copy, Default)]
pub struct Tail {
    pub position: u64,
    pub entry: Option<EntryId>,
    /// Store timestamp of the last message.
    pub stored_ms: i64,
    /// Something other than zeros follows.
    pub is_torn: bool,
}

pub struct CommitLog {
    /// In order, at least one.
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

    /// The file that has a position, or else the one before.
    pub fn file_of(&self, position: u64) -> &NumberedFile {
        &self.files[self.files.partition_point(|file| file.start <= position).saturating_sub(1)]
    }

    /// Reads the last file that is in use. RocketMQ creates files before it needs them.
    pub fn tail(&mut self) -> Result<Tail, ImportError> {
        let mut tail = Tail::default();
        for number in (0..self.files.len()).rev() {
            let start = self.files[number].start;
            tail = self.tail_from(start)?;
            if tail.position > start {
                break;
            }
        }
        Ok(tail)
    }

    fn tail_from(&mut self, position: u64) -> Result<Tail, ImportError> {
        let mut tail = Tail { position, ..Tail::default() };
        let mut last_record = None;
        tail.is_torn = loop {
            let frame = match self.frame(tail.position) {
                Ok(frame) => frame,
                Err(NoFrame::Unreadable(error)) => {
                    return Err(ImportError::at(&self.file_of(tail.position).path)(error));
                }
                Err(why) => break !matches!(why, NoFrame::Unwritten | NoFrame::Missing),
            };
            // DLedger does not erase the entries that it takes back, so they may still follow its last one.
            if let (Some((term, index)), Some((next_term, next_index))) = (tail.entry, frame.entry)
                && (next_term < term || next_index != index.wrapping_add(1))
            {
                break true;
            }
            (tail.position, tail.entry) = (frame.end, frame.entry.or(tail.entry));
            last_record = frame.record.or(last_record);
        };
        let last = last_record.as_ref().and_then(|record| RecordView::parse(record).ok());
        tail.stored_ms = last.map_or(0, |record| record.store_timestamp_ms);
        Ok(tail)
    }

    pub fn frame(&mut self, position: u64) -> Result<Frame, NoFrame> {
        let mut head = self.bytes(position, HEAD_BYTES)?;
        match (head.get_i32(), head.get_i32()) {
            (0, 0) => Err(NoFrame::Unwritten),
            (size @ 1.., BLANK_MAGIC) | (DLEDGER_BLANK, size @ 1..) => {
                let (file, end) = (self.file_of(position), position + size as u64);
                // DLedger also covers the removed beginning of its first file with a blank.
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
