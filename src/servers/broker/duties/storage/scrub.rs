//! Archive scrubbing: the leader repeatedly verifies its archive run and the offloaded segments, at a limited rate.

use std::ops::Range;
use std::sync::Arc;

use raft_log::{Disk, LogReader};
use raftmq_archive::{Archive, ArchiveError, checked};
use raftmq_maintenance::tier_ranges;
use tokio::time::{Duration, sleep};

use super::read_back::Checker;
use super::{Failure, Storage, UploadProgress, identity, note};

/// Number of archive intervals between scrub passes, so that a small archive is not read constantly.
const INTERVALS_BETWEEN_PASSES: u32 = 150;
const INTERVALS_AFTER_FAILURE: u32 = 5;

/// An archive run's name, and the position range of one of its segments.
type Segment = (String, Range<u64>);

struct Scrubber<D: Disk> {
    storage: Arc<Storage>,
    archive: Archive,
    log: LogReader<D>,
    /// The segments that the current pass has yet to read, in reverse order.
    left: Vec<Segment>,
}

/// Scrubs the archive for the broker's lifetime.
pub(super) async fn run<D: Disk>(storage: Arc<Storage>, archive: Archive, log: LogReader<D>) {
    let interval = Duration::from_millis(storage.member.config.archive_interval_ms);
    let mut scrubber = Scrubber { storage: Arc::clone(&storage), archive, log, left: Vec::new() };
    loop {
        let outcome = scrubber.finish_pass().await;
        let is_finished = matches!(outcome, Ok(true));
        let failure = outcome.err().map(|error| error.to_string());
        note(&mut storage.status.lock().scrub_failure, failure, "the archive cannot be scrubbed");
        sleep(
            interval * if is_finished { INTERVALS_BETWEEN_PASSES } else { INTERVALS_AFTER_FAILURE },
        )
        .await;
    }
}

impl<D: Disk> Scrubber<D> {
    /// Completes the current scrub pass. Returns false if this member is not writing the archive.
    async fn finish_pass(&mut self) -> Result<bool, Failure> {
        loop {
            let Some(written) = self.storage.status.lock().written.clone() else {
                self.left.clear();
                return Ok(false);
            };
            if self.left.is_empty() {
                self.left = self.segments(&written).await?;
            }
            if let Some(segment) = self.left.last() {
                self.check(segment, &written).await?;
            }
            self.left.pop();
            let (now_ms, mut status) =
                (self.storage.member.replica.now_ms(), self.storage.status.lock());
            status.scrub_failure = None;
            if self.left.is_empty() {
                status.scrubbed_ms = Some(now_ms);
                return Ok(true);
            }
        }
    }

    async fn segments(&self, written: &UploadProgress) -> Result<Vec<Segment>, ArchiveError> {
        let (storage, manifest) = (&self.storage, &written.manifest);
        let mut parts = storage
            .member
            .view
            .with_state(|state| tier_ranges(state.min_position().0, state.tiers()));
        parts.retain(|(run, _)| *run != written.run);
        let first = self.first_position(&written.run).await?.max(manifest.first_position);
        // The last segment may have its restore point but no block yet.
        parts.push((written.run.clone(), first..manifest.blocks_end + 1));
        let mut segments = Vec::new();
        for (run, positions) in parts {
            let starts = positions.step_by(manifest.segment_bytes as usize);
            segments.extend(starts.map(|at| {
                (run.clone(), at..(at + manifest.segment_bytes).min(manifest.blocks_end))
            }));
        }
        let is_listed = |(run, start): &(String, u64)| {
            segments.iter().any(|it| it.0 == *run && it.1.start == *start)
        };
        storage.status.lock().damage.retain(|segment, _| is_listed(segment));
        // Derive the starting segment from the clock, so that a large archive is fully covered despite frequent leader
        // changes.
        let seconds = storage.member.replica.now_ms().unsigned_abs() / 1_000;
        let passed = seconds.wrapping_mul(storage.member.config.archive_scrub_bytes_per_second)
            / manifest.segment_bytes;
        let first = passed.checked_rem(segments.len() as u64).unwrap_or(0);
        segments.rotate_left(first as usize);
        segments.reverse();
        Ok(segments)
    }

    /// Returns the position below which an archive run has been pruned.
    async fn first_position(&self, run: &str) -> Result<u64, ArchiveError> {
        Ok(checked(self.archive.run(run).pruned_below().await)?.unwrap_or(0))
    }

    async fn check(
        &self,
        (name, positions): &Segment,
        written: &UploadProgress,
    ) -> Result<(), Failure> {
        let (storage, log, archive) = (&*self.storage, &self.log, &self.archive);
        let bytes_per_second = Some(storage.member.config.archive_scrub_bytes_per_second);
        let checker =
            Checker { storage, log, archive, written, run: archive.run(name), bytes_per_second };
        let mut errors = Vec::new();
        for error in checker.check(positions.clone()).await?.errors {
            if !checker.run.is_given_up(&error).await? {
                errors.push(error);
            }
        }
        if !errors.is_empty() {
            identity::check(archive).await?;
            if positions.start < self.first_position(name).await? {
                errors.clear();
            }
        }
        let (segment, damage) =
            ((name.clone(), positions.start), &mut storage.status.lock().damage);
        match errors.into_iter().next() {
            Some(error) => {
                if damage.insert(segment, error.clone()).is_none() {
                    tracing::error!(%error, "the archive has lost an object that the leader's log no longer has");
                }
            }
            None => drop(damage.remove(&segment)),
        }
        Ok(())
    }
}
