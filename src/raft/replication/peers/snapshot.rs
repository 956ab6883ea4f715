//! Sends and receives the snapshot at the leader's log start: one connection, one message, its pieces, one
//! acknowledgement.
//!
//! Invariants: the result of each transfer is reported to the sender's Raft task exactly once, so that replication
//! resumes. The receiver's Raft task gets a message only after its snapshot is verified.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft::eraftpb;
use raft_log::{LogError, ReceivedSnapshot, SNAPSHOT_PIECE_BYTES};
use raftmq_base::blocking;
use raftmq_base::member_name::MemberName;
use raftmq_net::tls::Stream;
use tokio::sync::mpsc;

use super::dial::{DialError, connect};
use super::identity::Identity;
use super::limits::{HANDSHAKE_BYTES_MAX, WRITE_TIMEOUT};
use super::peer::{Peer, PeerEvent};
use super::source::{EntrySource, Snapshots};
use crate::wire::frame::{FrameReader, write_all};
use crate::wire::pieces::{self, PAUSE_MAX};
use crate::wire::{self, Envelope, FrameBuffer, Purpose};

/// Largest frame of a transfer: one piece with its header, or the message that announces the pieces.
const FRAME_BYTES_MAX: usize = SNAPSHOT_PIECE_BYTES + HANDSHAKE_BYTES_MAX;

/// Sends the snapshot that a message announces, and reports the result to the Raft task.
pub(super) async fn send(
    identity: Arc<Identity>,
    peer: Arc<Peer>,
    (message, source): (eraftpb::Message, Arc<dyn EntrySource>),
    events: mpsc::Sender<PeerEvent>,
) {
    let index = message.get_snapshot().get_metadata().index;
    let outcome = deliver(&identity, &peer, message, &*source).await;
    match &outcome {
        Ok(bytes) => tracing::info!(
            group = %identity.group, peer = %MemberName(peer.id), index, bytes, "snapshot delivered"
        ),
        Err(error) => tracing::warn!(
            group = %identity.group, peer = %MemberName(peer.id), index, reason = %error,
            "snapshot not delivered"
        ),
    }
    peer.snapshot_under_way.store(false, Ordering::Relaxed);
    let _ = events.send(PeerEvent::SnapshotSent { to: peer.id, delivered: outcome.is_ok() }).await;
}

/// Returns the snapshot's length.
async fn deliver(
    identity: &Identity,
    peer: &Peer,
    message: eraftpb::Message,
    source: &dyn EntrySource,
) -> Result<u64, DialError> {
    let (snapshots, start) = (source.snapshots(), source.intact_from().unwrap_or_default());
    let index = message.get_snapshot().get_metadata().index;
    let opened = blocking::run(move || snapshots.open(start)).await.map_err(io::Error::other)?;
    let snapshot = opened.filter(|snapshot| snapshot.boundary().index.0 == index);
    let snapshot = snapshot.ok_or_else(|| io::Error::other("the log's start has moved"))?;
    let (mut stream, evidence) = connect(identity, peer, Purpose::Snapshot).await?;
    let mut frames = FrameBuffer::default();
    frames.put_message(message);
    write_all(&mut stream, &mut frames, WRITE_TIMEOUT).await?;
    let sending = pieces::send(&mut stream, &snapshot, || identity.roster.leads());
    identity.admission.while_admitted(evidence, sending).await??;
    match FrameReader::new(stream, HANDSHAKE_BYTES_MAX).next_within(PAUSE_MAX).await? {
        Some(_) => Ok(snapshot.bytes()),
        None => Err(io::Error::from(io::ErrorKind::ConnectionReset).into()),
    }
}

#[derive(Debug, thiserror::Error)]
enum ReceiveError {
    #[error(transparent)]
    Peer(#[from] io::Error),
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Receives a snapshot, and passes it to the Raft task. Returns whether the sender is to be acknowledged.
pub(super) async fn receive(
    reader: &mut FrameReader<Stream>,
    peer: &Peer,
    snapshots: Arc<dyn Snapshots>,
    events: &mpsc::Sender<PeerEvent>,
) -> bool {
    match store(reader, peer, snapshots).await {
        Ok(received) => events.send(PeerEvent::Snapshot(Box::new(received))).await.is_ok(),
        Err(ReceiveError::Log(error)) if error.fatal().is_some() => {
            let _ = events.send(PeerEvent::DiskFailed(error)).await;
            false
        }
        Err(error) => {
            tracing::warn!(peer = %MemberName(peer.id), reason = %error, "snapshot not received");
            false
        }
    }
}

async fn store(
    reader: &mut FrameReader<Stream>,
    peer: &Peer,
    snapshots: Arc<dyn Snapshots>,
) -> Result<(eraftpb::Message, ReceivedSnapshot), ReceiveError> {
    reader.set_frame_bytes_max(FRAME_BYTES_MAX);
    let frame = reader.next_within(PAUSE_MAX).await?;
    let frame = frame.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
    let message = match wire::decode(frame).map_err(io::Error::other)? {
        Envelope::Raft(message) if message.from == peer.id && message.has_snapshot() => message,
        _ => return Err(io::Error::other("the connection has no snapshot").into()),
    };
    let (mut incoming, mut is_complete) =
        (blocking::run(move || snapshots.receive()).await?, false);
    while !is_complete {
        let piece = pieces::next(reader).await?;
        let piece = piece.ok_or_else(|| io::Error::other("the peer cannot read its snapshot"))?;
        let added = blocking::run(move || incoming.add(&piece).map(|is_last| (incoming, is_last)));
        (incoming, is_complete) = added.await?;
    }
    Ok((message, blocking::run(move || incoming.finish()).await?))
}
