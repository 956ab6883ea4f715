//! The format of the state machine's snapshots at segment boundaries.
//!
//! A snapshot replaces the log before its boundary, so it stores what the next entry must match: index, term, position
//! and chain checksum. The file is sent to peers unchanged.

use bytes::Bytes;
use protobuf::Message;
use raft::eraftpb::{ConfState, Snapshot};

use crate::entry::{be32, be64};
use crate::error::LogError;
use crate::files::format::Format;
use crate::types::{Boundary, LogIndex, Position, Term};

const MAGIC: u32 = 0x524d_5153; // "RMQS"
const VERSION: u16 = 1;
pub(crate) const FORMAT: Format = Format { magic: MAGIC, version: VERSION, checked_bytes: 60 };
pub(super) const HEADER_BYTES: usize = 64;
const _: () = assert!(HEADER_BYTES == FORMAT.header_bytes());
/// Room for thousands of members.
const CONF_BYTES_MAX: usize = 64 << 10;
/// The largest snapshot that is read or received. GCM encrypts at most 64 GiB under one tag.
pub const SNAPSHOT_BYTES_MAX: u64 = 60 << 30;
/// The bytes of a snapshot that are read, written or sent at a time. A simulation has small states.
pub const SNAPSHOT_PIECE_BYTES: usize = if cfg!(madsim) { 300 } else { 1 << 20 };

pub(super) const CORRUPT_HEADER: &str = "its header is corrupt";
pub(super) const WRONG_LENGTH: &str = "its length does not match its header";

/// A snapshot in memory.
#[derive(Debug, Clone, PartialEq)]
pub struct BoundarySnapshot {
    /// The end of the log prefix that the snapshot covers.
    pub boundary: Boundary,
    /// The group's members at the boundary.
    pub conf_state: ConfState,
    /// The state machine's bytes.
    pub state: Bytes,
    /// The whole snapshot in its on-disk encoding.
    pub(super) encoded: Bytes,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Header {
    pub boundary: Boundary,
    pub conf_bytes: usize,
    pub state_bytes: u64,
    /// The checksum of the members and the state.
    pub body_crc: u32,
}

impl Header {
    /// The length of the header and the members, after which the state begins.
    pub fn head_bytes(&self) -> usize {
        HEADER_BYTES + self.conf_bytes
    }

    pub fn file_bytes(&self) -> u64 {
        self.head_bytes() as u64 + self.state_bytes
    }

    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let boundary = self.boundary;
        let conf_bytes = u32::try_from(self.conf_bytes).expect("a handful of member ids");
        let mut out = [0; HEADER_BYTES];
        out[8..16].copy_from_slice(&boundary.index.0.to_be_bytes());
        out[16..24].copy_from_slice(&boundary.term.0.to_be_bytes());
        out[24..32].copy_from_slice(&boundary.position.0.to_be_bytes());
        out[32..36].copy_from_slice(&boundary.chain_crc.to_be_bytes());
        out[36..40].copy_from_slice(&conf_bytes.to_be_bytes());
        out[40..48].copy_from_slice(&self.state_bytes.to_be_bytes());
        out[48..52].copy_from_slice(&self.body_crc.to_be_bytes());
        FORMAT.seal(&mut out);
        out
    }
}

pub(super) fn decode_header(bytes: &[u8]) -> Option<Header> {
    let encoded: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
    let header = Header {
        boundary: Boundary {
            index: LogIndex(be64(encoded, 8)),
            term: Term(be64(encoded, 16)),
            position: Position(be64(encoded, 24)),
            chain_crc: be32(encoded, 32),
        },
        conf_bytes: be32(encoded, 36) as usize,
        state_bytes: be64(encoded, 40),
        body_crc: be32(encoded, 48),
    };
    let is_bounded =
        header.conf_bytes <= CONF_BYTES_MAX && header.state_bytes <= SNAPSHOT_BYTES_MAX;
    (FORMAT.is_valid(encoded) && is_bounded).then_some(header)
}

impl BoundarySnapshot {
    pub(crate) fn new(
        boundary: Boundary,
        conf_state: &ConfState,
        state: &[u8],
    ) -> Result<Self, LogError> {
        let conf = encode_members(conf_state)?;
        let mut body = crc32fast::Hasher::new();
        body.update(&conf);
        body.update(state);
        let (conf_bytes, state_bytes) = (conf.len(), state.len() as u64);
        let header = Header { boundary, conf_bytes, state_bytes, body_crc: body.finalize() };
        let mut encoded = Vec::with_capacity(HEADER_BYTES + conf.len() + state.len());
        encoded.extend_from_slice(&header.encode());
        encoded.extend_from_slice(&conf);
        encoded.extend_from_slice(state);
        let encoded = Bytes::from(encoded);
        let state = encoded.slice(HEADER_BYTES + conf.len()..);
        Ok(Self { boundary, conf_state: conf_state.clone(), state, encoded })
    }

    /// Reads the stored form. Any input is safe.
    ///
    /// # Errors
    /// `BadSnapshot` when the bytes are not a whole snapshot.
    pub fn decode(encoded: Bytes) -> Result<Self, LogError> {
        let mut check = SnapshotCheck::default();
        check.add(&encoded)?;
        let (header, conf_state) = check.verified()?;
        let state = encoded.slice(header.head_bytes()..);
        Ok(Self { boundary: header.boundary, conf_state, state, encoded })
    }

    /// Decodes a snapshot received from a peer.
    ///
    /// # Errors
    /// `BadSnapshot` when the data is corrupt or contradicts the snapshot's metadata.
    pub fn from_raft(snapshot: &Snapshot) -> Result<Self, LogError> {
        let decoded = Self::decode(snapshot.data.clone())?;
        check_announced(snapshot, decoded.boundary)?;
        Ok(decoded)
    }

    /// Converts to a Raft snapshot message.
    pub fn to_raft(&self) -> Snapshot {
        Snapshot { data: self.encoded.clone(), ..announce(self.boundary, self.conf_state.clone()) }
    }

    /// Returns the on-disk encoding.
    pub fn encoded(&self) -> &[u8] {
        &self.encoded
    }
}

/// Verifies an encoded snapshot that is read or received in pieces. It keeps only the header and the members.
#[derive(Default)]
pub struct SnapshotCheck {
    /// The header and the members, as far as they have arrived.
    head: Vec<u8>,
    header: Option<Header>,
    body_crc: crc32fast::Hasher,
    bytes: u64,
}

impl SnapshotCheck {
    /// Takes the next bytes of the snapshot.
    ///
    /// # Errors
    /// `BadSnapshot` when the header is corrupt, or there are more bytes than it states.
    pub fn add(&mut self, mut piece: &[u8]) -> Result<(), LogError> {
        self.bytes += piece.len() as u64;
        if self.header.is_none() {
            piece = self.fill_head(HEADER_BYTES, piece);
            if self.head.len() < HEADER_BYTES {
                return Ok(());
            }
        }
        let header = self.valid_header()?;
        self.header = Some(header);
        if self.bytes > header.file_bytes() {
            return Err(bad(WRONG_LENGTH));
        }
        self.fill_head(header.head_bytes(), piece);
        self.body_crc.update(piece);
        Ok(())
    }

    /// Extends the head up to a length, and returns the rest of the piece.
    fn fill_head<'a>(&mut self, head_bytes: usize, piece: &'a [u8]) -> &'a [u8] {
        let (taken, rest) = piece.split_at(piece.len().min(head_bytes - self.head.len()));
        self.head.extend_from_slice(taken);
        rest
    }

    fn valid_header(&self) -> Result<Header, LogError> {
        self.header.or_else(|| decode_header(&self.head)).ok_or_else(|| bad(CORRUPT_HEADER))
    }

    /// Returns whether as many bytes have arrived as the header states.
    pub fn is_complete(&self) -> bool {
        self.header.is_some_and(|header| header.file_bytes() == self.bytes)
    }

    /// Returns the snapshot's boundary and members.
    ///
    /// # Errors
    /// `BadSnapshot` when the bytes so far are not a whole snapshot.
    pub fn finish(&self) -> Result<(Boundary, ConfState), LogError> {
        let (header, conf_state) = self.verified()?;
        Ok((header.boundary, conf_state))
    }

    pub(super) fn verified(&self) -> Result<(Header, ConfState), LogError> {
        let header = self.valid_header()?;
        if !self.is_complete() {
            return Err(bad(WRONG_LENGTH));
        }
        if self.body_crc.clone().finalize() != header.body_crc {
            return Err(bad("its checksum does not match"));
        }
        let conf_state = ConfState::parse_from_bytes(&self.head[HEADER_BYTES..]);
        Ok((header, conf_state.map_err(|_| bad("its members cannot be read"))?))
    }
}

fn bad(what: &str) -> LogError {
    LogError::BadSnapshot(what.to_owned())
}

/// Checks that a snapshot is the one that raft's metadata announces.
pub(crate) fn check_announced(snapshot: &Snapshot, boundary: Boundary) -> Result<(), LogError> {
    let metadata = snapshot.get_metadata();
    if (metadata.index, metadata.term) == (boundary.index.0, boundary.term.0) {
        return Ok(());
    }
    Err(LogError::BadSnapshot(format!(
        "it was announced for index {} of term {} and is for index {} of term {}",
        metadata.index, metadata.term, boundary.index, boundary.term
    )))
}

/// Returns raft's form of a snapshot, without its data.
pub(crate) fn announce(boundary: Boundary, conf_state: ConfState) -> Snapshot {
    let mut snapshot = Snapshot::default();
    let metadata = snapshot.mut_metadata();
    metadata.index = boundary.index.0;
    metadata.term = boundary.term.0;
    metadata.set_conf_state(conf_state);
    snapshot
}

pub(super) fn encode_members(conf_state: &ConfState) -> Result<Vec<u8>, LogError> {
    conf_state.write_to_bytes().map_err(|error| LogError::BadSnapshot(format!("members: {error}")))
}
