//! Reads a stored snapshot in pieces, so that a large one is never whole in memory.
//!
//! Invariant: the last piece is returned only if the checksum of the whole snapshot matches.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use raft::eraftpb::ConfState;

use crate::disk::{Disk, DiskFile, is_unreadable};
use crate::error::{IoContext, LogError};
use crate::files;
use crate::files::snapshot::{
    BoundarySnapshot, CORRUPT_HEADER, HEADER_BYTES, Header, SNAPSHOT_PIECE_BYTES, SnapshotCheck,
    WRONG_LENGTH, decode_header,
};
use crate::types::Boundary;

/// A [`DiskFile`] of any disk, so that the users of a snapshot need not be generic.
pub(super) trait AnyFile: Send + Sync {
    fn read(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
}

impl<F: DiskFile> AnyFile for F {
    fn read(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_at(buffer, offset)
    }

    fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_now()
    }
}

#[derive(Clone)]
pub(super) enum Content {
    File(Arc<dyn AnyFile>, Arc<Path>),
    Memory(Bytes),
}

/// An open snapshot. It stays readable after its file is removed. Cheap to clone.
#[derive(Clone)]
pub struct SnapshotFile {
    pub(super) header: Header,
    pub(super) content: Content,
}

impl From<BoundarySnapshot> for SnapshotFile {
    fn from(snapshot: BoundarySnapshot) -> SnapshotFile {
        let header = decode_header(&snapshot.encoded).expect("it was checked when it was made");
        SnapshotFile { header, content: Content::Memory(snapshot.encoded) }
    }
}

impl SnapshotFile {
    /// Opens the snapshot at a position, and checks its header and length.
    pub(crate) fn open<D: Disk>(disk: &D, dir: &Path, position: u64) -> Result<Self, LogError> {
        let path = files::snapshot_path(dir, position);
        let corrupt = |reason: &str| LogError::corrupt(&path, position, reason);
        let file = disk.open(&path).during("open", &path)?;
        let bytes = file.len().during("measure", &path)?;
        let content = Content::File(Arc::new(file), path.as_path().into());
        let head = content.read(position, 0, bytes.min(HEADER_BYTES as u64) as usize)?;
        let header = decode_header(&head).ok_or_else(|| corrupt(CORRUPT_HEADER))?;
        if header.file_bytes() != bytes {
            return Err(corrupt(WRONG_LENGTH));
        }
        if header.boundary.position.0 != position {
            return Err(corrupt("the snapshot belongs to another position"));
        }
        Ok(SnapshotFile { header, content })
    }

    /// The end of the log prefix that the snapshot covers.
    pub fn boundary(&self) -> Boundary {
        self.header.boundary
    }

    /// The length of the on-disk encoding.
    pub fn bytes(&self) -> u64 {
        self.header.file_bytes()
    }

    /// Iterates over the on-disk encoding. Each step blocks on the disk.
    pub fn pieces(&self) -> SnapshotPieces {
        SnapshotPieces { snapshot: self.clone(), offset: 0, check: SnapshotCheck::default() }
    }

    /// Reads the state machine's bytes. Damage is an error before the end is reached.
    pub fn state(&self) -> impl Read + Send + Sync + use<> {
        let skipped_bytes = self.header.head_bytes();
        StateReader { pieces: self.pieces(), piece: Bytes::new(), skipped_bytes }
    }

    /// Reads the snapshot to its end, and returns its members. Blocks on the disk.
    ///
    /// # Errors
    /// `Corrupt` when the file fails validation.
    pub fn verify(&self) -> Result<ConfState, LogError> {
        let mut pieces = self.pieces();
        pieces.try_for_each(|piece| piece.map(drop))?;
        Ok(pieces.check.finish()?.1)
    }

    /// Reads the whole snapshot into memory. Blocks on the disk.
    ///
    /// # Errors
    /// `Corrupt` when the file fails validation.
    pub fn read(&self) -> Result<BoundarySnapshot, LogError> {
        let bytes = usize::try_from(self.bytes()).unwrap_or(usize::MAX);
        let encoded = self.content.read(self.boundary().position.0, 0, bytes)?;
        BoundarySnapshot::decode(encoded).map_err(|error| self.corrupt(error))
    }

    fn corrupt(&self, error: LogError) -> LogError {
        match &self.content {
            Content::File(_, path) => {
                LogError::corrupt(path, self.boundary().position.0, error.to_string())
            }
            Content::Memory(_) => error,
        }
    }
}

impl Content {
    fn read(&self, position: u64, offset: u64, bytes: usize) -> Result<Bytes, LogError> {
        match self {
            Content::Memory(all) => Ok(all.slice(offset as usize..offset as usize + bytes)),
            Content::File(file, path) => {
                let mut piece = vec![0; bytes];
                match file.read(&mut piece, offset) {
                    Err(error) if is_unreadable(&error) => {
                        Err(LogError::corrupt(path, position, "the disk cannot read the snapshot"))
                    }
                    read => read.during("read", path).map(|()| piece.into()),
                }
            }
        }
    }
}

/// The pieces of a snapshot's on-disk encoding. There is none after an error.
pub struct SnapshotPieces {
    snapshot: SnapshotFile,
    offset: u64,
    check: SnapshotCheck,
}

impl SnapshotPieces {
    fn read(&mut self, left_bytes: u64) -> Result<Bytes, LogError> {
        let SnapshotPieces { snapshot, offset, check } = self;
        let bytes = left_bytes.min(SNAPSHOT_PIECE_BYTES as u64);
        let piece =
            snapshot.content.read(snapshot.boundary().position.0, *offset, bytes as usize)?;
        check.add(&piece).map_err(|error| snapshot.corrupt(error))?;
        if bytes == left_bytes {
            check.finish().map_err(|error| snapshot.corrupt(error))?;
        }
        *offset += bytes;
        Ok(piece)
    }
}

impl Iterator for SnapshotPieces {
    type Item = Result<Bytes, LogError>;

    fn next(&mut self) -> Option<Self::Item> {
        let left_bytes = Some(self.snapshot.bytes() - self.offset).filter(|left| *left > 0)?;
        Some(self.read(left_bytes).inspect_err(|_| self.offset = self.snapshot.bytes()))
    }
}

struct StateReader {
    pieces: SnapshotPieces,
    piece: Bytes,
    /// The bytes before the state that are still to come.
    skipped_bytes: usize,
}

impl Read for StateReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            let Some(piece) = self.pieces.next() else {
                // A caller that reads on after an error must not see a clean end.
                return self.pieces.check.finish().map(|_| 0).map_err(io::Error::other);
            };
            self.piece = piece.map_err(io::Error::other)?;
            let skipped = self.skipped_bytes.min(self.piece.len());
            self.piece.advance(skipped);
            self.skipped_bytes -= skipped;
        }
        let bytes = buffer.len().min(self.piece.len());
        self.piece.copy_to_slice(&mut buffer[..bytes]);
        Ok(bytes)
    }
}

/// Turns the error of a damaged snapshot into `None`.
pub(crate) fn unless_corrupt<T>(read: Result<T, LogError>) -> Result<Option<T>, LogError> {
    match read {
        Err(LogError::Corrupt { .. }) => Ok(None),
        read => read.map(Some),
    }
}

/// The boundary and the members of the snapshot at a position; none when any of it is damaged.
pub(crate) fn boundary_of<D: Disk>(
    disk: &D,
    dir: &Path,
    position: u64,
) -> Result<Option<(Boundary, ConfState)>, LogError> {
    let snapshot = SnapshotFile::open(disk, dir, position);
    unless_corrupt(snapshot.and_then(|it| Ok((it.boundary(), it.verify()?))))
}
