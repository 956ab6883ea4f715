//! Asks one peer for entries or a snapshot that are missing or damaged in this log.
//!
//! Invariant: a peer's response is accepted only if the local log validates it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use raft::eraftpb::Entry;
use raft_log::{
    DamagedLog, Disk, LogError, LogIndex, LogReader, MendError, Mended, Patch, PatchRefused,
    Patched, Position, RefillError, SnapshotCheck,
};
use raftmq_net::tls::Stream;

use crate::peers::admission::{Admission, Evidence};
use crate::peers::dial::{DialError, connect};
use crate::peers::identity::Identity;
use crate::peers::peer::Peer;
use crate::wire::frame::{FrameReader, write_all};
use crate::wire::repair::{FetchRequest, FetchResponse};
use crate::wire::{FrameBuffer, Purpose, WireError, pieces};

/// How long a peer may take to read entries from its disk.
const IO_TIMEOUT: Duration = Duration::from_secs(10);
/// Largest frame of an answer. It holds at least one entry, and the peer's limit on entries may differ from this one's.
const ANSWER_BYTES_MAX: usize = 1 << 30;

/// Why a repair from a peer failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum RepairError {
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("its log begins with index {0}")]
    Compacted(u64),
    #[error(transparent)]
    Refused(#[from] PatchRefused),
    #[error(transparent)]
    Mend(#[from] MendError),
    #[error(transparent)]
    Refill(#[from] RefillError),
    #[error("its log has no snapshot there")]
    NoSnapshot,
    #[error("the peer cannot read the snapshot either")]
    SnapshotLost,
    #[error(transparent)]
    Log(#[from] LogError),
}

/// A connection for requests to one peer.
pub(super) struct RepairClient {
    reader: FrameReader<Stream>,
    admission: Arc<Admission>,
    evidence: Evidence,
}

impl RepairClient {
    pub async fn connect(identity: &Identity, peer: &Peer) -> Result<RepairClient, RepairError> {
        let (stream, evidence) = connect(identity, peer, Purpose::Repair).await?;
        let reader = FrameReader::new(stream, ANSWER_BYTES_MAX);
        Ok(RepairClient { reader, admission: Arc::clone(&identity.admission), evidence })
    }

    async fn question(&mut self, request: FetchRequest) -> Result<FetchResponse, RepairError> {
        let mut frames = FrameBuffer::default();
        frames.put_plain(&request);
        write_all(self.reader.get_mut(), &mut frames, IO_TIMEOUT).await?;
        let closed = || io::Error::from(io::ErrorKind::ConnectionReset);
        let reading = self.reader.next_within(IO_TIMEOUT);
        let frame =
            self.admission.while_admitted(self.evidence, reading).await??.ok_or_else(closed)?;
        Ok(FetchResponse::decode(frame).map_err(WireError::from)?)
    }

    /// Fails with `Compacted` if the peer's log begins after `first`.
    pub async fn ask(
        &mut self,
        first: LogIndex,
        last: LogIndex,
    ) -> Result<FetchResponse, RepairError> {
        let answer = self.question(FetchRequest::entries(first, last)).await?;
        if answer.first_index > first.0 {
            return Err(RepairError::Compacted(answer.first_index));
        }
        Ok(answer)
    }

    pub async fn snapshot(&mut self, position: Position) -> Result<Bytes, RepairError> {
        let answer = self.question(FetchRequest::snapshot(position)).await?;
        if answer.lacks_snapshot {
            return Err(RepairError::NoSnapshot);
        }
        if !answer.pieces_follow {
            return Err(RepairError::SnapshotLost);
        }
        let (mut encoded, mut check) = (Vec::new(), SnapshotCheck::default());
        while !check.is_complete() {
            let reading = pieces::next(&mut self.reader);
            let piece = self.admission.while_admitted(self.evidence, reading).await??;
            let piece = piece.ok_or(RepairError::SnapshotLost)?;
            check.add(&piece)?;
            encoded.extend_from_slice(&piece);
        }
        Ok(encoded.into())
    }

    /// The entry at an index, if the peer has it, and the peer's commit index.
    async fn entry(&mut self, index: LogIndex) -> Result<(Option<Entry>, LogIndex), RepairError> {
        let answer = self.ask(index, index).await?;
        let commit = LogIndex(answer.commit);
        let entry = answer.entries()?.into_iter().find(|entry| entry.index == index.0);
        Ok((entry, commit))
    }

    /// The last entry up to `last` that the peer knows to be committed; `None` when the peer does not answer.
    async fn last_committed(
        &mut self,
        commit: LogIndex,
        last: LogIndex,
    ) -> Option<(Entry, LogIndex)> {
        let (entry, commit) = self.entry(commit.min(last)).await.ok()?;
        Some((entry?, commit))
    }
}

/// Builds a patch for the first corrupt range from the peer's entries. If the peer proves that the group overwrote the
/// entry before that range, the patch removes the corrupt entries instead.
pub(super) async fn fill<D: Disk>(
    identity: &Identity,
    peer: &Peer,
    log: &DamagedLog<D>,
) -> Result<Patch, RepairError> {
    let (mut patch, damage) = (log.patch(), log.damage());
    // If only padding is damaged, no entry is needed.
    let Patched::Wants(_) = patch.state() else { return Ok(patch) };
    let mut asking = RepairClient::connect(identity, peer).await?;
    while let Patched::Wants(first) = patch.state() {
        let answer = asking.ask(first, damage.last()).await?;
        let (previous_crc, commit) = (answer.previous_crc, LogIndex(answer.commit));
        if let Err(refused) = patch.add(previous_crc, &answer.entries()?, commit) {
            let shown = asking.last_committed(commit, damage.before.index).await;
            let without = shown.and_then(|(entry, commit)| log.patch_without(&entry, commit));
            return without.ok_or(refused.into());
        }
    }
    Ok(patch)
}

/// Repairs a corrupt entry with the peer's copy. If the peer has no matching copy, checks whether the group overwrote
/// the preceding entry.
pub(super) async fn mend_one<D: Disk>(
    identity: &Identity,
    peer: &Peer,
    reader: &LogReader<D>,
    index: LogIndex,
) -> Result<Mended, RepairError> {
    let mut asking = RepairClient::connect(identity, peer).await?;
    let (entry, commit) = asking.entry(index).await?;
    let refused = match entry {
        Some(entry) => match reader.mend(entry, commit).await {
            Err(MendError::OtherEntry(index)) => MendError::OtherEntry(index).into(),
            mended => return Ok(mended?),
        },
        None => RepairError::Refused(PatchRefused::Nothing),
    };
    let before = LogIndex(index.0 - 1);
    if let Some((entry, commit)) = asking.last_committed(commit, before).await
        && reader.was_given_up(entry, commit).await
    {
        return Err(MendError::GivenUp(index).into());
    }
    Err(refused)
}

/// Fetches the snapshot at a position from the peer.
pub(super) async fn fetch_snapshot(
    identity: &Identity,
    peer: &Peer,
    position: Position,
) -> Result<Bytes, RepairError> {
    RepairClient::connect(identity, peer).await?.snapshot(position).await
}
