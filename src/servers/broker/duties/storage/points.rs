//! Uploads the restore points at the starts of segments. A large snapshot takes minutes, so entries do not wait for it.
//!
//! Invariant: a point is uploaded after the blocks before it. A run may lack any point but its first; a restore then
//! replays from an earlier one.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_log::{Disk, LogError, Position, SnapshotFile, SnapshotStore};
use raftmq_archive::{Archive, Manifest, Mark, Point, Run, StateFacts, checked};
use raftmq_base::blocking;
use raftmq_maintenance::state_facts;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Duration, sleep};

use super::{Failure, Storage, identity, note};
use crate::policy::restored::writes_archive;

/// Points that may fall due during one upload. Further ones are left out of the run.
pub(super) const QUEUED_MAX: usize = 65_536;

/// A restore point that is due.
pub(super) struct PointJob {
    pub run: Run,
    pub position: Position,
    /// Any manifest of the run.
    pub manifest: Manifest,
    /// Dropped when the point is uploaded or given up.
    pub _ended: oneshot::Sender<()>,
}

/// Uploads the queued points in order, each until it is stored or this member no longer leads.
pub(super) async fn run<D: Disk>(
    storage: Arc<Storage>,
    archive: Archive,
    snapshots: SnapshotStore<D>,
    mut jobs: mpsc::Receiver<PointJob>,
) {
    let pause = Duration::from_millis(storage.member.config.archive_interval_ms);
    // The archiver queues a point again whenever it resumes, so only the first job for each is kept.
    let mut waiting = BTreeMap::new();
    let key = |job: &PointJob| (job.run.name().to_owned(), job.position);
    while let Some(job) = jobs.recv().await {
        waiting.insert(key(&job), job);
        while let Some(first) = waiting.first_entry() {
            let uploaded = match writes_archive(&storage.member) {
                true => upload(&storage, &archive, &snapshots, first.get()).await,
                false => Ok(()),
            };
            let failure = uploaded.err().map(|error| error.to_string());
            let has_failed = failure.is_some();
            {
                let mut status = storage.status.lock();
                status.failures += u64::from(has_failed);
                note(&mut status.point_failure, failure, "a snapshot cannot be archived");
            }
            match has_failed {
                true => sleep(pause).await,
                false => drop(first.remove()),
            }
            while let Ok(job) = jobs.try_recv() {
                waiting.entry(key(&job)).or_insert(job);
            }
        }
    }
}

async fn upload<D: Disk>(
    storage: &Storage,
    archive: &Archive,
    snapshots: &SnapshotStore<D>,
    job: &PointJob,
) -> Result<(), Failure> {
    if checked(job.run.point(job.position.0).await)?.is_err()
        && let Some(point) = LocalPoint::at(storage, snapshots.clone(), job.position).await?
    {
        identity::check(archive).await?;
        point.upload(&job.run, job.manifest.clone()).await?;
    }
    Ok(())
}

/// What a restore point is made of. The log's first position has no snapshot.
#[derive(Default)]
pub(super) struct LocalPoint {
    pub state: StateFacts,
    pub snapshot: Option<SnapshotFile>,
}

impl LocalPoint {
    /// Waits until the snapshot at a position is written, and verifies it. Returns `None` if it was skipped, or is
    /// removed or damaged.
    pub async fn at<D: Disk>(
        storage: &Storage,
        snapshots: SnapshotStore<D>,
        position: Position,
    ) -> Result<Option<LocalPoint>, Failure> {
        if position == Position(0) {
            return Ok(Some(LocalPoint::default()));
        }
        snapshots.settled(position).await;
        let keys = Arc::clone(&storage.keys);
        blocking::run(move || match snapshots.verified(position) {
            Ok(Some(snapshot)) => {
                let state = state_facts(&keys, &snapshot)?;
                Ok(Some(LocalPoint { state, snapshot: Some(snapshot) }))
            }
            Ok(None) => Ok(None),
            Err(error @ LogError::Corrupt { .. }) => {
                tracing::warn!(%error, "a damaged snapshot is not archived");
                Ok(None)
            }
            Err(error) => Err(error.into()),
        })
        .await
    }

    /// Uploads the point. `present` is a manifest of the run.
    pub async fn upload(self, run: &Run, present: Manifest) -> Result<(), Failure> {
        let LocalPoint { state, snapshot } = self;
        let boundary = snapshot.as_ref().map(SnapshotFile::boundary);
        let (blocks_end, end) =
            boundary.map_or((0, Mark::default()), |it| (it.position.0, it.into()));
        let last_stored_ms = state.stored_ms;
        let manifest = Manifest { blocks_end, in_blocks: end, end, last_stored_ms, ..present };
        Ok(run.put_point(&Point { manifest, state }, snapshot).await?)
    }
}
