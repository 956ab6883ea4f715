//! Writes a snapshot in pieces, from the state machine or from a peer, into a temporary file.
//!
//! Invariant: the file gets a snapshot's name only when it is whole and durable. Opening the log removes the others.

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use raft::eraftpb::ConfState;

use crate::disk::Disk;
use crate::error::{IoContext, LogError};
use crate::files;
use crate::files::snapshot::{
    BoundarySnapshot, HEADER_BYTES, Header, SNAPSHOT_PIECE_BYTES, SnapshotCheck, encode_members,
};
use crate::files::snapshot_file::{AnyFile, Content, SnapshotFile};
use crate::types::Boundary;

/// Bytes between two syncs. A sync of the log waits for all that the disk has to write at that moment.
const UNSYNCED_BYTES_MAX: u64 = SNAPSHOT_PIECE_BYTES as u64 * if cfg!(madsim) { 16 } else { 2 };

/// The state machine's part of a snapshot. It does not change while later entries are applied.
pub trait SnapshotState: Send + 'static {
    /// An estimate of the state's length.
    fn approximate_bytes(&self) -> u64;

    /// The length of what [`SnapshotState::write_to`] returns.
    fn prefix_bytes(&self) -> usize {
        0
    }

    /// Writes the state. Returns the bytes that precede it but are known only at its end, such as an authentication
    /// tag. It may be called again.
    ///
    /// # Errors
    /// Those of `out`.
    fn write_to(&self, out: &mut dyn Write) -> io::Result<Vec<u8>>;
}

impl SnapshotState for Vec<u8> {
    fn approximate_bytes(&self) -> u64 {
        self.len() as u64
    }

    fn write_to(&self, out: &mut dyn Write) -> io::Result<Vec<u8>> {
        out.write_all(self).map(|()| Vec::new())
    }
}

/// A temporary file. It is removed on drop, unless it was renamed.
pub(crate) struct PartialFile {
    file: Arc<dyn AnyFile>,
    pub(crate) path: Arc<Path>,
    remove: Box<dyn Fn() + Send + Sync>,
    bytes: u64,
    synced_bytes: u64,
}

impl PartialFile {
    pub(super) fn create<D: Disk>(disk: &D, path: &Path) -> Result<PartialFile, LogError> {
        files::remove_if_exists(disk, path)?;
        let file = Arc::new(disk.create(path).during("create", path)?);
        let (disk, path) = (disk.clone(), Arc::<Path>::from(path));
        let removed = Arc::clone(&path);
        // After a failure the file stays until the log is opened again.
        let remove = Box::new(move || drop(files::remove_if_exists(&disk, &removed)));
        Ok(PartialFile { file, path, remove, bytes: 0, synced_bytes: 0 })
    }

    pub(super) fn append(&mut self, piece: &[u8]) -> Result<(), LogError> {
        if self.bytes - self.synced_bytes >= UNSYNCED_BYTES_MAX {
            self.sync()?;
        }
        self.file.write(piece, self.bytes).during("write", &self.path)?;
        self.bytes += piece.len() as u64;
        Ok(())
    }

    pub(super) fn sync(&mut self) -> Result<(), LogError> {
        self.file.sync().map_err(|source| LogError::sync(&self.path, source))?;
        self.synced_bytes = self.bytes;
        Ok(())
    }

    /// Writes a whole snapshot into the empty file, durably.
    pub(super) fn fill(
        &mut self,
        boundary: Boundary,
        conf_state: &ConfState,
        state: &dyn SnapshotState,
    ) -> Result<(), LogError> {
        let conf = encode_members(conf_state)?;
        // The header has the checksum, so it is written last.
        self.bytes = (HEADER_BYTES + conf.len() + state.prefix_bytes()) as u64;
        let mut sink = StateSink { file: self, crc: crc32fast::Hasher::new(), failure: None };
        let mut buffered = BufWriter::with_capacity(SNAPSHOT_PIECE_BYTES, &mut sink);
        let written = state.write_to(&mut buffered).and_then(|it| buffered.flush().map(|()| it));
        // Dropping the buffer would write again after a failure.
        drop(buffered.into_parts());
        let StateSink { crc, failure, .. } = sink;
        failure.map_or(Ok(()), Err)?;
        let prefix = written.during("write", &self.path)?;
        assert_eq!(prefix.len(), state.prefix_bytes(), "the prefix fills its place");
        let mut body = crc32fast::Hasher::new();
        body.update(&conf);
        body.update(&prefix);
        body.combine(&crc);
        let state_bytes = self.bytes - (HEADER_BYTES + conf.len()) as u64;
        let header =
            Header { boundary, conf_bytes: conf.len(), state_bytes, body_crc: body.finalize() };
        let head = [&header.encode()[..], &conf, &prefix].concat();
        self.file.write(&head, 0).during("write", &self.path)?;
        self.sync()
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        (self.remove)();
    }
}

struct StateSink<'a> {
    file: &'a mut PartialFile,
    crc: crc32fast::Hasher,
    /// Kept here, because a full disk and a failed sync must stay distinct.
    failure: Option<LogError>,
}

impl Write for StateSink<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let piece = &bytes[..bytes.len().min(SNAPSHOT_PIECE_BYTES)];
        if let Err(error) = self.file.append(piece) {
            return Err(io::Error::other(self.failure.insert(error).to_string()));
        }
        self.crc.update(piece);
        Ok(piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A snapshot that a peer is sending; see [`crate::SnapshotStore::receive`]. Its calls block on the disk.
///
/// On a full disk it is collected in memory. The log may give up segments for it only after raft has accepted it.
pub struct IncomingSnapshot {
    check: SnapshotCheck,
    file: Option<PartialFile>,
    /// The pieces so far, while there is no file.
    memory: Vec<u8>,
}

impl IncomingSnapshot {
    pub(super) fn new(file: Option<PartialFile>) -> IncomingSnapshot {
        IncomingSnapshot { check: SnapshotCheck::default(), file, memory: Vec::new() }
    }

    /// Takes the next bytes of the on-disk encoding. Returns whether they were the last.
    ///
    /// # Errors
    /// `BadSnapshot` when the bytes are not those of a snapshot, and errors of the disk.
    pub fn add(&mut self, piece: &[u8]) -> Result<bool, LogError> {
        self.check.add(piece)?;
        if let Some(partial) = &mut self.file {
            match partial.append(piece) {
                Err(LogError::NoSpace { .. }) => {
                    self.memory = vec![0; usize::try_from(partial.bytes).unwrap_or(usize::MAX)];
                    partial.file.read(&mut self.memory, 0).during("read", &partial.path)?;
                    self.file = None;
                }
                appended => return appended.map(|()| self.check.is_complete()),
            }
        }
        self.memory.extend_from_slice(piece);
        Ok(self.check.is_complete())
    }

    /// Verifies the snapshot, and syncs its file.
    ///
    /// # Errors
    /// `BadSnapshot` when the bytes are not a whole snapshot, and errors of the disk.
    pub fn finish(self) -> Result<ReceivedSnapshot, LogError> {
        let (header, conf_state) = self.check.verified()?;
        let Some(mut partial) = self.file else {
            return BoundarySnapshot::decode(self.memory.into()).map(ReceivedSnapshot::from);
        };
        partial.sync()?;
        let content = Content::File(Arc::clone(&partial.file), Arc::clone(&partial.path));
        let snapshot = SnapshotFile { header, content };
        Ok(ReceivedSnapshot { snapshot, conf_state, partial: Some(partial) })
    }
}

/// A peer's verified snapshot, for [`crate::Log::install_received`]. Dropping it otherwise removes its file.
pub struct ReceivedSnapshot {
    pub(crate) snapshot: SnapshotFile,
    pub(crate) conf_state: ConfState,
    /// `None` if the snapshot is only in memory.
    pub(crate) partial: Option<PartialFile>,
}

impl ReceivedSnapshot {
    /// Returns the snapshot for reading.
    pub fn file(&self) -> &SnapshotFile {
        &self.snapshot
    }
}

impl From<BoundarySnapshot> for ReceivedSnapshot {
    fn from(snapshot: BoundarySnapshot) -> ReceivedSnapshot {
        let conf_state = snapshot.conf_state.clone();
        ReceivedSnapshot { snapshot: snapshot.into(), conf_state, partial: None }
    }
}
