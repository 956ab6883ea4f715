//! The frames between members: a big-endian u32 length, and one prost message.
//!
//! The wire has messages of its own, not raft's structs, so that a new version of raft does not change it. Entry
//! payloads are never copied: encoding keeps a large payload as its own chunk between the small bytes around it, and
//! decoding makes it a slice of the frame.
//!
//! Invariant: `decode(encode(p)) == p` for every message that a member sends.

pub(crate) mod frame;
pub(crate) mod pieces;
pub(crate) mod repair;

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};
use protobuf::{Message as _, ProtobufEnum};
use raft::eraftpb;
use raft_log::Claim;

/// First field of every handshake.
pub(super) const MAGIC: u32 = 0x7261_6d71;
/// The version of these frames. Members that differ in it refuse each other.
pub(super) const PROTOCOL_VERSION: u32 = 2;
/// Bytes of a frame's length prefix.
pub(super) const LENGTH_BYTES: usize = 4;
/// Payloads of at least this size are written from where they are, without a copy.
const COPY_BYTES_MAX: usize = 4096;

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(super) enum Purpose {
    /// Everything except snapshots and repairs.
    Messages = 0,
    /// One snapshot, acknowledged by a [`Welcome`]. Its [`SnapshotPiece`]s follow its message.
    Snapshot = 1,
    /// Requests for entries that the connecting member lost, and their answers.
    Repair = 2,
}

/// Whether the members of a group must prove the servers' secret to those that have accounts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(super) enum ProofRule {
    /// The sender runs release 0.1.2.
    Unknown = 0,
    /// The sender has accounts and an empty log. It demands proofs until it finds a group that needs none.
    Undecided = 1,
    /// The group may have members that can prove nothing.
    Optional = 2,
    /// The group began with accounts, or has a feature level that release 0.1.2 does not know.
    Required = 3,
}

/// Proofs of the servers' secret: see `peers::proof`.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Proofs {
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub proofs: Vec<Vec<u8>>,
}

/// The first frame of a connection, from the member that opened it.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Hello {
    #[prost(fixed32, tag = "1")]
    pub magic: u32,
    #[prost(uint32, tag = "2")]
    pub version: u32,
    #[prost(string, tag = "3")]
    pub cluster: String,
    #[prost(string, tag = "4")]
    pub group: String,
    /// The member that opens the connection.
    #[prost(uint64, tag = "5")]
    pub member: u64,
    /// The member that the sender expects at this address.
    #[prost(uint64, tag = "6")]
    pub to: u64,
    /// Random id generated at process startup. Distinguishes a reconnect from a second process with the same member id.
    #[prost(fixed64, tag = "7")]
    pub instance: u64,
    /// Where clients reach the member that opens the connection.
    #[prost(string, tag = "8")]
    pub client_addr: String,
    #[prost(enumeration = "Purpose", tag = "9")]
    pub purpose: i32,
    // Tags 10 and 11 are taken: release 0.1.2 reads a range of protocol versions there.
    /// The highest feature level that the member knows. Zero while it has no state machine.
    #[prost(uint32, tag = "12")]
    pub level: u32,
    /// The sender's encoded group membership; empty for the initial membership.
    #[prost(string, tag = "13")]
    pub members: String,
    /// The sender's history report. A handshake without one is refused.
    #[prost(message, optional, tag = "14")]
    pub history: Option<HistoryReport>,
    /// See [`crate::machine::FormerKeys`].
    #[prost(bytes = "vec", tag = "15")]
    pub former_keys: Vec<u8>,
    /// The IP address and port of the sender's Raft listener. Empty while its log is being repaired.
    #[prost(string, tag = "16")]
    pub listen_addr: String,
    /// Offers to prove the servers' secret. Empty if the sender has none.
    #[prost(bytes = "vec", tag = "17")]
    pub nonce: Vec<u8>,
    #[prost(enumeration = "ProofRule", tag = "18")]
    pub proof_rule: i32,
}

/// The sender's history id and fencing state, as sent in a handshake.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct HistoryReport {
    /// The committed history, as [`raft_log::History::encode`] writes it; empty if there is none.
    #[prost(string, tag = "1")]
    pub history: String,
    /// The sender's log has an entry with a payload.
    #[prost(bool, tag = "2")]
    pub has_entries: bool,
    /// The sender is fenced. After a forced recovery, `history` is the history that superseded the sender's.
    #[prost(bool, tag = "3")]
    pub is_fenced: bool,
    /// The sender confirms that the receiver participated in this history while running a version without history ids.
    #[prost(bool, tag = "4")]
    pub vouches: bool,
    /// The term of a standby's last entry. Zero for other members.
    #[prost(uint64, tag = "5")]
    pub standby_term: u64,
    /// The index of a standby's last entry.
    #[prost(uint64, tag = "6")]
    pub standby_index: u64,
}

/// The answer to a [`Hello`].
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Welcome {
    #[prost(fixed32, tag = "1")]
    pub magic: u32,
    #[prost(uint32, tag = "2")]
    pub version: u32,
    #[prost(uint64, tag = "3")]
    pub member: u64,
    #[prost(string, tag = "4")]
    pub client_addr: String,
    /// Why the connection is refused; it is closed after this frame.
    #[prost(string, optional, tag = "5")]
    pub refusal: Option<String>,
    /// The highest high-water mark (term and index) that the responder remembers from the connecting member's earlier
    /// runs.
    #[prost(uint64, tag = "6")]
    pub heard_term: u64,
    #[prost(uint64, tag = "7")]
    pub heard_index: u64,
    // Tags 8 and 9 are taken: release 0.1.2 reads a range of protocol versions there.
    /// The feature level, as in [`Hello`].
    #[prost(uint32, tag = "10")]
    pub level: u32,
    /// The responder's wall clock in milliseconds.
    #[prost(uint64, tag = "11")]
    pub clock_ms: u64,
    /// The membership, as in [`Hello`]. Also sent with a rejection within the same group, so that a member learns of
    /// its removal.
    #[prost(string, tag = "12")]
    pub members: String,
    /// Whether the responder is the leader.
    #[prost(bool, tag = "13")]
    pub leads: bool,
    /// The history report, as in [`Hello`]. Also sent with a rejection within the same group.
    #[prost(message, optional, tag = "14")]
    pub history: Option<HistoryReport>,
    /// Always true. Without it, a leader of release 0.1.2 sends a snapshot in one frame.
    #[prost(bool, tag = "15")]
    pub takes_snapshot_pieces: bool,
    /// Accepts the offer to prove the servers' secret. The real answer follows the proofs and a second [`Hello`].
    #[prost(bytes = "vec", tag = "16")]
    pub nonce: Vec<u8>,
    #[prost(enumeration = "ProofRule", tag = "17")]
    pub proof_rule: i32,
    #[prost(bool, tag = "18")]
    pub has_accounts: bool,
    /// Lets the receiver recognize the responder's [`Hello::instance`]. Also sent with every rejection.
    #[prost(fixed64, tag = "19")]
    pub instance_digest: u64,
}

/// The next bytes of a snapshot's file. One without data says that the sender cannot read the rest.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct SnapshotPiece {
    #[prost(fixed32, tag = "1")]
    pub crc: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub data: Bytes,
}

/// A log entry.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct PeerEntry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    context: Bytes,
    // Last, so that a payload can be appended to an entry encoded without it.
    #[prost(bytes = "bytes", tag = "5")]
    data: Bytes,
}

impl PeerEntry {
    /// Converts raft's entry for the wire.
    pub fn of(entry: eraftpb::Entry) -> PeerEntry {
        PeerEntry {
            kind: entry.get_entry_type().value(),
            term: entry.term,
            index: entry.index,
            context: entry.context,
            data: entry.data,
        }
    }

    /// Converts the entry back to raft's.
    pub fn into_raft(self) -> Result<eraftpb::Entry, WireError> {
        let mut entry = eraftpb::Entry::default();
        entry.set_entry_type(
            eraftpb::EntryType::from_i32(self.kind)
                .ok_or(WireError::UnknownKind { what: "entry type", value: self.kind })?,
        );
        entry.term = self.term;
        entry.index = self.index;
        entry.context = self.context;
        entry.data = self.data;
        Ok(entry)
    }
}

/// A member's recovery state on the wire; see the table in `docs/internals/lost-disk.md`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(super) enum RecoveryStateKind {
    /// The member's directory is new. Whether the group is new too is not known yet.
    New = 0,
    /// A majority of the members is new, so the group is bootstrapping.
    Founding = 1,
    /// The member lost its votes and entries.
    Lost = 2,
    /// The member has an upper bound on the votes and entries it lost, and is catching up.
    Recovering = 3,
    /// The member's votes and log are intact.
    Voter = 4,
    /// The member may lack its last acknowledged entries.
    Doubtful = 5,
}

/// A member's free-space level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub(super) enum DiskSpace {
    /// There is enough free space for new entries.
    Ample = 0,
    /// The disk is full, but the log's reserved space is untouched.
    Reserve = 1,
    /// The disk is full, and the log's reserved space is in use.
    Least = 2,
}

/// A member's report about itself, sent on every new connection, after every change, and when a
/// peer asks.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct StatusReport {
    #[prost(enumeration = "RecoveryStateKind", tag = "1")]
    pub state: i32,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    /// The end of the member's log, durable or not, or its recovery target if that is further.
    #[prost(uint64, tag = "3")]
    pub last_term: u64,
    #[prost(uint64, tag = "4")]
    pub last_index: u64,
    /// The member declines leadership.
    #[prost(bool, tag = "5")]
    pub yields: bool,
    /// The member asks the receiver for a report.
    #[prost(bool, tag = "6")]
    pub asks: bool,
    /// This report responds to the receiver's request, so the sender already knew the receiver's recovery state.
    #[prost(bool, tag = "7")]
    pub answers: bool,
    /// The member's durable high-water mark: see [`raft_log::Claim`].
    #[prost(uint64, tag = "8")]
    pub claim_term: u64,
    #[prost(uint64, tag = "9")]
    pub claim_index: u64,
    #[prost(enumeration = "DiskSpace", tag = "10")]
    pub space: i32,
    /// The member's disk usage in percent.
    #[prost(uint32, tag = "11")]
    pub disk_used_percent: u32,
    /// The version of the membership that the member has adopted.
    #[prost(uint64, tag = "12")]
    pub members_version: u64,
    /// The sender's encoded membership, omitted if the receiver has already reported that version.
    #[prost(string, tag = "13")]
    pub members: String,
    /// The sender's initial voter set, sent until the first membership change.
    #[prost(uint64, repeated, tag = "14")]
    pub first_voters: Vec<u64>,
    /// Whether `last_term` and `last_index` are a recovery target that the sender's log does not reach yet.
    #[prost(bool, tag = "15")]
    pub is_behind_target: bool,
    /// The term of the sender's last entry, if it is behind its target.
    #[prost(uint64, tag = "16")]
    pub held_term: u64,
    /// The index of the sender's last entry, if it is behind its target.
    #[prost(uint64, tag = "17")]
    pub held_index: u64,
    /// An upper estimate of the sender's syncs.
    #[prost(uint64, optional, tag = "18")]
    pub sync_ms: Option<u64>,
}

impl Hello {
    /// Returns whether the sender only asks, and names no history and no membership.
    pub fn is_probe(&self) -> bool {
        self.purpose() == Purpose::Repair
            && self.members.is_empty()
            && self.history == Some(HistoryReport::default())
    }
}

impl Welcome {
    /// Returns the high-water mark that the sender remembers from the receiver's earlier runs.
    pub fn heard(&self) -> Claim {
        Claim { term: self.heard_term, index: self.heard_index }
    }
}

impl StatusReport {
    /// Returns the member's durable high-water mark.
    pub fn claim(&self) -> Claim {
        Claim { term: self.claim_term, index: self.claim_index }
    }
}

/// A message between members after the handshake.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Envelope {
    /// A message of raft's.
    Raft(eraftpb::Message),
    /// A member's report about itself.
    Report { from: u64, to: u64, report: StatusReport },
}

impl Envelope {
    /// Returns the sender's member id.
    pub fn from(&self) -> u64 {
        match self {
            Envelope::Raft(message) => message.from,
            Envelope::Report { from, .. } => *from,
        }
    }

    /// Returns the recipient's member id.
    pub fn to(&self) -> u64 {
        match self {
            Envelope::Raft(message) => message.to,
            Envelope::Report { to, .. } => *to,
        }
    }
}

/// Message type of a status report. Raft's own message types have much lower numbers.
const STATUS_REPORT_KIND: i32 = 1000;

/// The wire envelope of a raft message or a status report.
#[derive(Clone, PartialEq, prost::Message)]
struct PeerMessage {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    to: u64,
    #[prost(uint64, tag = "3")]
    from: u64,
    #[prost(uint64, tag = "4")]
    term: u64,
    #[prost(uint64, tag = "5")]
    log_term: u64,
    #[prost(uint64, tag = "6")]
    index: u64,
    #[prost(uint64, tag = "7")]
    commit: u64,
    #[prost(uint64, tag = "8")]
    commit_term: u64,
    #[prost(bool, tag = "9")]
    reject: bool,
    #[prost(uint64, tag = "10")]
    reject_hint: u64,
    #[prost(bytes = "bytes", tag = "11")]
    context: Bytes,
    #[prost(int64, tag = "12")]
    priority: i64,
    #[prost(uint64, tag = "13")]
    request_snapshot: u64,
    #[prost(bytes = "bytes", optional, tag = "14")]
    snapshot_metadata: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "15")]
    snapshot: Option<Bytes>,
    #[prost(message, optional, tag = "17")]
    report: Option<StatusReport>,
    // Last for the same reason as `PeerEntry::data`.
    #[prost(message, repeated, tag = "16")]
    entries: Vec<PeerEntry>,
}

const ENTRY_DATA_TAG: u32 = 5;
const MESSAGE_ENTRIES_TAG: u32 = 16;
/// No message has this field, so every release skips it.
const PADDING_TAG: u32 = 100;

/// Why a frame cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(super) enum WireError {
    #[error("the frame is not a peer message: {0}")]
    Prost(#[from] prost::DecodeError),
    #[error("the frame's snapshot metadata does not parse: {0}")]
    Metadata(#[from] protobuf::ProtobufError),
    #[error("unknown {what} {value}")]
    UnknownKind { what: &'static str, value: i32 },
}

/// Encoded frames waiting to be written. Small data is copied into one buffer; large payloads are kept by reference.
#[derive(Default)]
pub(super) struct FrameBuffer {
    small: BytesMut,
    chunks: Vec<Bytes>,
    bytes: usize,
    /// The least size of the next message.
    padded_bytes: usize,
}

impl FrameBuffer {
    /// Encoded bytes that were not taken yet.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes everything encoded so far, in order.
    pub fn take_chunks(&mut self) -> Vec<Bytes> {
        self.seal();
        self.bytes = 0;
        std::mem::take(&mut self.chunks)
    }

    /// Pads the next message to at least this size.
    pub fn pad_next(&mut self, bytes: usize) {
        inject_bug!(SmallProbes => return);
        self.padded_bytes = bytes;
    }

    /// Begins the frame of a message of this length.
    fn begin_frame(&mut self, mut length: usize) {
        let padding = std::mem::take(&mut self.padded_bytes).saturating_sub(length);
        if padding > 0 {
            length += prost::encoding::key_len(PADDING_TAG)
                + encoded_len_varint(padding as u64)
                + padding;
        }
        self.small.put_u32(frame_length(length));
        if padding > 0 {
            encode_key(PADDING_TAG, WireType::LengthDelimited, &mut self.small);
            encode_varint(padding as u64, &mut self.small);
            self.small.put_bytes(0, padding);
        }
        self.bytes += LENGTH_BYTES + length;
    }

    /// Appends an empty keepalive frame.
    pub fn put_keepalive(&mut self) {
        self.small.put_u32(0);
        self.bytes += LENGTH_BYTES;
    }

    /// Appends one prost message as a frame.
    pub fn put_plain(&mut self, message: &impl prost::Message) {
        self.begin_frame(message.encoded_len());
        message.encode_raw(&mut self.small);
    }

    /// Appends a raft message or a status report as a frame.
    pub fn put_parcel(&mut self, parcel: Envelope) {
        match parcel {
            Envelope::Raft(message) => self.put_message(message),
            Envelope::Report { from, to, report } => {
                let kind = STATUS_REPORT_KIND;
                let report = Some(report);
                self.put_plain(&PeerMessage { kind, from, to, report, ..Default::default() });
            }
        }
    }

    /// Appends one raft message as a frame.
    pub fn put_message(&mut self, mut message: eraftpb::Message) {
        let entries = message.take_entries().into_vec();
        let head = to_wire(message);
        let headers: Vec<(PeerEntry, Bytes, usize)> =
            entries.into_iter().map(entry_parts).collect();
        let key_bytes = prost::encoding::key_len(MESSAGE_ENTRIES_TAG);
        let length = head.encoded_len()
            + headers
                .iter()
                .map(|(_, _, bytes)| key_bytes + encoded_len_varint(*bytes as u64) + bytes)
                .sum::<usize>();
        self.begin_frame(length);
        head.encode_raw(&mut self.small);
        for (header, data, bytes) in headers {
            encode_key(MESSAGE_ENTRIES_TAG, WireType::LengthDelimited, &mut self.small);
            encode_varint(bytes as u64, &mut self.small);
            header.encode_raw(&mut self.small);
            if !data.is_empty() {
                encode_key(ENTRY_DATA_TAG, WireType::LengthDelimited, &mut self.small);
                encode_varint(data.len() as u64, &mut self.small);
                self.put_payload(data);
            }
        }
    }

    fn put_payload(&mut self, data: Bytes) {
        if data.len() < COPY_BYTES_MAX {
            self.small.put_slice(&data);
        } else {
            self.seal();
            self.chunks.push(data);
        }
    }

    fn seal(&mut self) {
        if !self.small.is_empty() {
            self.chunks.push(self.small.split().freeze());
        }
    }
}

/// The limits on messages and snapshots keep a frame far below 4 GiB.
fn frame_length(length: usize) -> u32 {
    u32::try_from(length).expect("a peer message is smaller than 4 GiB")
}

/// The entry without its data, the data, and the encoded length of both.
fn entry_parts(mut entry: eraftpb::Entry) -> (PeerEntry, Bytes, usize) {
    let data = entry.take_data();
    let header = PeerEntry::of(entry);
    let mut bytes = header.encoded_len();
    if !data.is_empty() {
        bytes += prost::encoding::key_len(ENTRY_DATA_TAG)
            + encoded_len_varint(data.len() as u64)
            + data.len();
    }
    (header, data, bytes)
}

/// Everything in `message` except its entries.
fn to_wire(mut message: eraftpb::Message) -> PeerMessage {
    let (mut snapshot_metadata, mut snapshot) = (None, None);
    if message.has_snapshot() {
        let mut taken = message.take_snapshot();
        let metadata = taken.get_metadata().write_to_bytes();
        snapshot_metadata =
            Some(Bytes::from(metadata.expect("encoding metadata to memory cannot fail")));
        snapshot = Some(taken.take_data());
    }
    PeerMessage {
        kind: message.get_msg_type().value(),
        to: message.to,
        from: message.from,
        term: message.term,
        log_term: message.log_term,
        index: message.index,
        commit: message.commit,
        commit_term: message.commit_term,
        reject: message.reject,
        reject_hint: message.reject_hint,
        context: message.take_context(),
        priority: message.priority,
        request_snapshot: message.request_snapshot,
        snapshot_metadata,
        snapshot,
        report: None,
        entries: Vec::new(),
    }
}

/// Parses a frame's content. Payloads become slices of the frame.
pub(super) fn decode(frame: Bytes) -> Result<Envelope, WireError> {
    let wire = PeerMessage::decode(frame)?;
    match wire.report {
        Some(report) if wire.kind == STATUS_REPORT_KIND => {
            Ok(Envelope::Report { from: wire.from, to: wire.to, report })
        }
        _ => Ok(Envelope::Raft(from_wire(wire)?)),
    }
}

fn from_wire(wire: PeerMessage) -> Result<eraftpb::Message, WireError> {
    let mut message = eraftpb::Message::default();
    message.set_msg_type(
        eraftpb::MessageType::from_i32(wire.kind)
            .ok_or(WireError::UnknownKind { what: "message type", value: wire.kind })?,
    );
    message.to = wire.to;
    message.from = wire.from;
    message.term = wire.term;
    message.log_term = wire.log_term;
    message.index = wire.index;
    message.commit = wire.commit;
    message.commit_term = wire.commit_term;
    message.reject = wire.reject;
    message.reject_hint = wire.reject_hint;
    message.set_context(wire.context);
    message.priority = wire.priority;
    message.request_snapshot = wire.request_snapshot;
    if let Some(metadata) = wire.snapshot_metadata {
        let mut snapshot = eraftpb::Snapshot::default();
        snapshot.mut_metadata().merge_from_bytes(&metadata)?;
        snapshot.set_data(wire.snapshot.unwrap_or_default());
        message.set_snapshot(snapshot);
    }
    let mut entries = Vec::with_capacity(wire.entries.len());
    for entry in wire.entries {
        entries.push(entry.into_raft()?);
    }
    message.set_entries(entries.into());
    Ok(message)
}

/// Estimates the memory that a message uses in the send queue.
pub(super) fn queued_bytes(parcel: &Envelope) -> usize {
    const FIXED_BYTES: usize = 256;
    let entries = match parcel {
        Envelope::Raft(message) => message.get_entries(),
        Envelope::Report { .. } => &[],
    };
    FIXED_BYTES + entries.iter().map(|entry| entry.data.len()).sum::<usize>()
}

#[cfg(test)]
mod tests;
