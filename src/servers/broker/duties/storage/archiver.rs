//! The leader uploads the applied log to the archive. Other members only check that they can access it.
//!
//! Invariant: a member uploads only entries that were already applied at some time while it led. Every tail chunk from
//! a later leader thus extends further than those from an earlier one.

use std::sync::Arc;

use raft_log::{Disk, History, LogIndex, LogReader, Position, SnapshotStore, StoredEntry, Term};
use raftmq_archive::{Archive, GroupMetadata, Location, Manifest, PointInTime, Writer, checked};
use raftmq_replication::ReplicaStatus;
use raftmq_state_machine::state::Command;
use raftmq_state_machine::{message_timestamp_ms, store_timestamp_ms};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Duration, Instant, sleep, timeout};

use super::points::{LocalPoint, PointJob};
use super::{Failure, Storage, UploadProgress, identity, note};
use crate::member::is_rehearsal;
use crate::policy::restored::writes_archive;
use crate::policy::retention_time::{has_tiers, reserved_ms};

/// Upload interval for full blocks. Uploading a whole archive interval's worth in one burst would delay sends.
const BLOCKS_PERIOD: Duration = Duration::from_millis(100);
const READ_BYTES: usize = 1 << 20;
/// Number of archive intervals between health checks: a follower lists the archive's runs, and a leader reads the tail
/// back.
const INTERVALS_PER_CHECK: u32 = 30;
/// Number of archive intervals between a follower's checks after a failure, or while offloading needs its confirmation.
const INTERVALS_PER_LOOK: u32 = 5;
const SEEN_RUNS_MAX: usize = 8;
/// How long entries wait for the restore points before them. That of a small state is thus there when they are.
const POINT_PATIENCE: Duration = Duration::from_secs(1);

struct Archiver<'a, D: Disk> {
    storage: &'a Storage,
    archive: &'a Archive,
    log: &'a LogReader<D>,
    snapshots: &'a SnapshotStore<D>,
    points: mpsc::Sender<PointJob>,
    interval: Duration,
}

/// Runs the archiver for the broker's lifetime.
pub(super) async fn run<D: Disk>(
    storage: Arc<Storage>,
    archive: Archive,
    (log, snapshots): (LogReader<D>, SnapshotStore<D>),
    points: mpsc::Sender<PointJob>,
) {
    let member = &storage.member;
    let interval = Duration::from_millis(member.config.archive_interval_ms);
    let archiver = Archiver {
        storage: &storage,
        archive: &archive,
        log: &log,
        snapshots: &snapshots,
        points,
        interval,
    };
    let (mut role, mut has_noted_fence) = (member.status.clone(), false);
    loop {
        let ReplicaStatus { term, serving: serves, .. } = *role.borrow();
        let outcome = match member.leads_in(term) && !is_rehearsal(&member.replica) {
            true => archiver.lead(term).await,
            // A hanging object store must not keep a new leader from reporting the archive's lag.
            false => tokio::select! {
                biased;
                Ok(()) = async { role.wait_for(|now| now.serving).await.map(drop) }, if !serves => continue,
                looked = archiver.look() => looked,
            },
        };
        if !has_noted_fence {
            has_noted_fence = archiver.note_fence().await.unwrap_or(false);
        }
        let (serves, leads) = (member.serving(), writes_archive(member));
        let is_urgent = outcome.is_err() || has_tiers(member);
        {
            let mut status = storage.status.lock();
            status.failures += u64::from(outcome.is_err());
            let failure = outcome.err().map(|error| error.to_string());
            note(&mut status.archive_failure, failure, "the archive fails");
            if !leads {
                (status.written, status.complete_at, status.read_back_failure) = (None, None, None);
                status.damage.clear();
            }
        }
        let pause = match is_urgent {
            _ if leads => interval,
            true => INTERVALS_PER_LOOK * interval,
            false => INTERVALS_PER_CHECK * interval,
        };
        tokio::select! {
            biased;
            Ok(()) = async { role.wait_for(|now| now.serving).await.map(drop) }, if !serves => {}
            () = sleep(pause) => {}
        }
    }
}

impl<D: Disk> Archiver<'_, D> {
    async fn look(&self) -> Result<(), Failure> {
        let listed = self.archive.runs().await;
        let newest =
            listed.iter().flatten().rev().take(SEEN_RUNS_MAX).map(|run| run.name().to_owned());
        self.storage.status.lock().seen_runs = newest.collect();
        if listed?.is_empty() && identity::is_expected(self.storage) {
            identity::check(self.archive).await?;
        }
        self.storage.status.lock().seen_at = Some(Instant::now());
        Ok(())
    }

    /// If a successor has fenced this member, records that in the run that ends in its log. A restore then knows that
    /// this history did not go on. Returns whether the member is fenced.
    async fn note_fence(&self) -> Result<bool, Failure> {
        let replica = &self.storage.member.replica;
        let Some(successor) = replica.lineage().watch().borrow().fenced_by.clone() else {
            return Ok(false);
        };
        for run in self.archive.runs().await?.iter().rev().filter(|_| !is_rehearsal(replica)) {
            if let Ok(Some(head)) = checked(run.head().await)?
                && successor.succeeds(Some(&head.history))
                && self.log.chain_crc_at(LogIndex(head.manifest.end.index))
                    == Some(head.manifest.end.crc)
            {
                head.note_fenced().await?;
                break;
            }
        }
        Ok(true)
    }

    /// Uploads the log until the term ends or an error occurs.
    async fn lead(&self, term: Term) -> Result<(), Failure> {
        let storage = self.storage;
        storage.status.lock().complete_at.get_or_insert_with(Instant::now);
        let history: Option<History> =
            storage.member.replica.lineage().watch().borrow().history.clone();
        let history = history.ok_or(
            "the group has no history id yet: upgrade all members, then run raftmq admin raiseFeatureLevel",
        )?;
        identity::attach(storage, self.archive, &history).await?;
        let Some(mut writer) = self.writer(&history, term).await? else { return Ok(()) };
        let is_directory =
            matches!(storage.member.config.archive_location(), Some(Location::Directory(_)));
        let (mut check_due, mut due_points) = (Instant::now(), self.missed_points(&writer).await?);
        let mut present = GroupMetadata {
            last_stored_ms: writer.written().last_stored_ms,
            last_message_ms: writer.written().last_message_ms,
            ..GroupMetadata::default()
        };
        let (mut end, mut due) = (Position(writer.written().blocks_end), Instant::now());
        loop {
            let (began, applied) = (Instant::now(), storage.member.view.applied());
            if !storage.member.leads_in(term) {
                return Ok(());
            }
            present.members_version = storage.member.members().version;
            present.former_keys = storage.keys.wrapped();
            present.tiers = storage
                .member
                .view
                .with_state(|state| state.tiers().iter().map(|it| it.run.clone()).collect());
            while writer.next_index() <= applied.0 && !writer.is_full() {
                let entries = self.read(LogIndex(writer.next_index()), applied).await?;
                debug_assert!(
                    entries.last().is_none_or(|it| it.index <= applied),
                    "only applied entries are uploaded"
                );
                due_points.extend(self.push(&mut writer, &entries, &mut present).await?);
                end = entries.last().map_or(end, StoredEntry::end);
            }
            let is_complete = writer.next_index() > applied.0;
            // A network share can be unmounted at any time, and checking is cheap.
            if is_directory && (began >= due || writer.has_blocks()) {
                identity::check(self.archive).await?;
            }
            writer.write_blocks(&present).await?;
            self.queue_points(std::mem::take(&mut due_points), &writer, &present).await;
            if began >= due {
                writer.write(&present).await?;
                due = began + self.interval;
                if began >= check_due {
                    identity::attach(storage, self.archive, &history).await?;
                    writer.check_tail().await?;
                    self.drop_lost_tier().await?;
                    self.look().await?;
                    // Clear the read-back error: retention reports it again if it still has segments to verify.
                    storage.status.lock().read_back_failure = None;
                    check_due = began + INTERVALS_PER_CHECK * self.interval;
                }
                self.publish(&writer, end, is_complete.then_some(began));
            }
            if is_complete {
                sleep(BLOCKS_PERIOD.min(self.interval)).await;
            }
        }
    }

    /// Returns the positions of the local snapshots that an earlier writer of the run did not get to upload.
    async fn missed_points(&self, writer: &Writer) -> Result<Vec<Position>, Failure> {
        let (uploaded, written) = (writer.run().points().await?, writer.written());
        // Points are uploaded in order. Reading the archive back finds any earlier one that is lost.
        let Some(newest) = uploaded.last() else { return Ok(Vec::new()) };
        let first = (newest + written.segment_bytes).max(self.log.first_position().0);
        let step = usize::try_from(written.segment_bytes).unwrap_or(usize::MAX);
        // The point at the end of the blocks is queued with the entry there.
        Ok((first..written.blocks_end).step_by(step).map(Position).collect())
    }

    /// Queues restore points for upload, and waits a moment for them.
    async fn queue_points(
        &self,
        positions: Vec<Position>,
        writer: &Writer,
        present: &GroupMetadata,
    ) {
        let patience = Instant::now() + POINT_PATIENCE;
        for position in positions {
            let manifest = Manifest {
                members_version: present.members_version,
                former_keys: present.former_keys.clone(),
                tiers: present.tiers.clone(),
                ..writer.written().clone()
            };
            let (ended, has_ended) = oneshot::channel();
            let job = PointJob { run: writer.run().clone(), position, manifest, _ended: ended };
            if self.points.try_send(job).is_ok() {
                let _ =
                    timeout(patience.saturating_duration_since(Instant::now()), has_ended).await;
            }
        }
    }

    /// Drops the oldest tier if an operator has declared its run lost. No new member could index it.
    async fn drop_lost_tier(&self) -> Result<(), Failure> {
        let oldest = self.storage.member.view.with_state(|state| state.tiers().first().cloned());
        if let Some(tier) = oldest
            && self.archive.run(&tier.run).is_lost().await?
        {
            self.storage.member.propose(Command::retain(Position(tier.until))).await?;
            tracing::warn!(
                tier.run,
                tier.until,
                "the messages of a run that was given up are dropped"
            );
        }
        Ok(())
    }

    /// Resumes or starts an archive run. Returns `None` while a new group has nothing to archive.
    async fn writer(&self, history: &History, term: Term) -> Result<Option<Writer>, Failure> {
        let storage = self.storage;
        let crc_at = |index| self.log.chain_crc_at(LogIndex(index));
        let runs = self.archive.runs().await?;
        if let Some(writer) = Archive::resume(&runs, history, term.0, crc_at).await? {
            return Ok(Some(writer));
        }
        // Confirm leadership: a deposed leader finds an archive run ahead of its log, and must not start another.
        storage.member.read_barrier().await.map_err(|failure| failure.remark)?;
        let start = self.log.start();
        let whole_from = match start.position {
            Position(0) => {
                storage.member.view.stored_ms_from(start.position, READ_BYTES).map(|ms| (1, ms))
            }
            _ => Some((
                storage.member.view.applied().0,
                storage.member.view.with_state(|it| it.last_store_timestamp_ms()),
            )),
        };
        let Some((index, stored_ms)) = whole_from else { return Ok(None) };
        let log = (storage.member.config.mapped_file_size_commit_log, start);
        let (whole_from, now_ms) =
            (PointInTime { index, stored_ms }, storage.member.replica.now_ms());
        let from = (whole_from, storage.member.view.applied().0);
        let writer = self.archive.begin(&runs, (history, term.0), log, from, now_ms);
        tracing::info!(run = writer.run().name(), position = %start.position, "a run of the archive begins");
        Ok(Some(writer))
    }

    // In a simulation `spawn_blocking` runs inline and is marked as deprecated.
    #[cfg_attr(madsim, allow(deprecated))]
    async fn read(&self, first: LogIndex, last: LogIndex) -> Result<Vec<StoredEntry>, Failure> {
        let log = self.log.clone();
        let read =
            tokio::task::spawn_blocking(move || log.entries_between(first, last, READ_BYTES));
        Ok(read.await??)
    }

    /// Buffers entries. Returns the positions of their restore points, except the run's first, which precedes them.
    async fn push(
        &self,
        writer: &mut Writer,
        entries: &[StoredEntry],
        present: &mut GroupMetadata,
    ) -> Result<Vec<Position>, Failure> {
        let (keys, mut points) = (&self.storage.keys, Vec::new());
        for entry in entries {
            if entry.position.0 == writer.written().first_position {
                let first = LocalPoint::at(self.storage, self.snapshots.clone(), entry.position);
                let LocalPoint { state, snapshot } = first.await?.ok_or(
                    "the snapshot at the log's start is damaged, or retention has just removed it",
                )?;
                writer.push_point(state, snapshot);
            } else if entry.position == self.log.segment_start(entry.position) {
                points.push(entry.position);
            }
            writer.push(entry);
        }
        for entry in entries.iter().rev() {
            if let Some(stored_ms) = store_timestamp_ms(keys, entry)? {
                present.last_stored_ms = stored_ms;
                break;
            }
        }
        for entry in entries.iter().rev() {
            if let Some(stored_ms) = message_timestamp_ms(keys, entry)? {
                present.last_message_ms = Some(stored_ms);
                break;
            }
        }
        Ok(points)
    }

    fn publish(&self, writer: &Writer, end: Position, complete_at: Option<Instant>) {
        let manifest = writer.written();
        let segments = Position(manifest.first_position)
            ..self.log.segment_start(Position(manifest.blocks_end));
        let mut status = self.storage.status.lock();
        if status.written.as_ref().is_none_or(|it| it.run != writer.run().name()) {
            status.written_since = Some(Instant::now());
        }
        status.written = Some(UploadProgress {
            run: writer.run().name().to_owned(),
            segments,
            end,
            manifest: manifest.clone(),
        });
        status.complete_at = complete_at.or(status.complete_at);
        note(&mut status.archive_failure, None, "the archive fails");
    }
}

/// Periodically prunes, on the leader, the restore points older than `archiveReservedTime`.
pub(super) async fn prune_in_time(storage: Arc<Storage>, archive: Archive) {
    let member = &storage.member;
    let hour = Duration::from_millis(reserved_ms(1).unsigned_abs());
    // Prune soon after startup, so that members that restart often still prune.
    let mut pause = hour / 12;
    loop {
        sleep(std::mem::replace(&mut pause, hour)).await;
        let reserved_ms = reserved_ms(member.settings().archive_reserved_time_hours.unsigned_abs());
        inject_bug!(PrunesEarly => let reserved_ms = reserved_ms.min(1));
        if reserved_ms > 0
            && writes_archive(member)
            && let Err(error) = archive.prune(member.replica.now_ms() - reserved_ms).await
        {
            storage.status.lock().failures += 1;
            tracing::warn!(%error, "the archive is not pruned; that is tried again in an hour");
        }
    }
}
