//! Plans a restore without writing anything: the archive run, segments, offloaded ranges and keys.
//!
//! Invariant: `restore` and `backup verify` use the same plan. Once planning succeeds, only the copied objects can
//! cause a failure.

use std::sync::Arc;

use raft_log::{BoundarySnapshot, Disk};
use raftmq_archive::{
    Archive, ArchiveError, Head, RunChoiceError, Runs, Target, block_start, checked,
};
use raftmq_config::BrokerConfig;
use raftmq_encryption::Keys;
use raftmq_state_machine::state::State;

use super::gaps::Gaps;
use super::target::{Evidence, RestorePoint};
use super::{Cut, RestoreError, start_of};
use crate::successor::{Purpose, Successor};
use crate::{KeyFile, undone_accounts};

/// Error text for an empty archive, which more likely means a wrong name than a group without a log.
const EMPTY: &str =
    "the archive has nothing of this group; check the location, brokerClusterName and dLegerGroup";
const UNCORRECTED_TIMES: &str = "the run's timestamps may be ahead, and their correction is unreadable, so the restore \
    may end too early: check its last entry, or give --to an index";

/// Plans restores from an archive, using nothing from the local store.
pub struct Planner<'a> {
    pub(super) config: &'a BrokerConfig,
    /// The archive's runs.
    pub runs: Runs,
    /// The key file's keys plus the former keys from all archive runs, because the operator may have only a key newer
    /// than the chosen run.
    pub(super) keys: Arc<Keys>,
}

/// What a restore copies.
pub struct Plan<'a> {
    pub(super) planner: &'a Planner<'a>,
    /// The planner's runs, with corrected times.
    runs: Runs,
    /// The archive run to restore from.
    pub head: &'a Head,
    /// The snapshot after which the restored log starts; `None` to start at position zero.
    pub(super) snapshot: Option<BoundarySnapshot>,
    /// Where the restored log ends.
    pub cut: Arc<Cut>,
    /// The state at the run's end, if that is after the cut.
    newest: Box<State>,
    gaps: Gaps,
}

/// Lists the runs of a non-empty archive.
///
/// # Errors
/// If the archive is empty, or the object store fails.
pub async fn runs_of(archive: &Archive) -> Result<Runs, RestoreError> {
    let runs = archive.survey().await?;
    match runs.heads.is_empty() && runs.unreadable.is_empty() {
        true => Err(RestoreError::Refused(EMPTY.to_owned())),
        false => Ok(runs),
    }
}

impl<'a> Planner<'a> {
    /// Reads the key file and the heads of all runs.
    ///
    /// # Errors
    /// If the key file or the archive cannot be read.
    pub async fn new(
        disk: impl Disk,
        config: &'a BrokerConfig,
        archive: &Archive,
    ) -> Result<Planner<'a>, RestoreError> {
        let keys = Arc::clone(KeyFile::open_without_store(disk, config)?.keys());
        let runs = runs_of(archive).await?;
        let mut wraps = Vec::from_iter(
            runs.heads.iter().flat_map(|head| head.manifest.former_keys.chunks(Keys::WRAP_BYTES)),
        );
        wraps.sort_unstable();
        wraps.dedup();
        keys.hear(&wraps.concat());
        Ok(Planner { config, runs, keys })
    }

    /// Plans a restore to `target`, from the named archive run if one is given.
    ///
    /// # Errors
    /// If the target is not in the archive, is ambiguous, or needs data that is missing.
    pub async fn plan(&self, target: Target, run: Option<&str>) -> Result<Plan<'_>, RestoreError> {
        let point = Evidence::gather(&self.runs, &self.keys, target, run).await?.resolve()?;
        let RestorePoint { head, cut, corrected: runs, newest, is_uncorrected } = point;
        let mut gaps = Gaps::default();
        gaps.found.warnings.extend(is_uncorrected.then(|| UNCORRECTED_TIMES.to_owned()));
        let segment_bytes = head.manifest.segment_bytes;
        if segment_bytes != self.config.mapped_file_size_commit_log {
            return Err(RestoreError::Refused(format!(
                "the archived log has segments of another size: set mappedFileSizeCommitLog={segment_bytes}"
            )));
        }
        let lost_tiers = self.pass_lost_tiers(head, &cut, &mut gaps).await?;
        for (run, positions) in cut.tiers().into_iter().skip(lost_tiers) {
            let tier = self.tier(&run).await?;
            if tier.first_position > positions.start || !reaches(&tier, positions.end).await? {
                return Err(lacks_tier(&run));
            }
            // Check the oldest entries, which have the oldest key. Corruption in offloaded data is tolerated: it loses
            // only its own messages.
            let block = checked(tier.run.block(segment_bytes, positions.start).await)?;
            block
                .iter()
                .flat_map(|block| &block.entries)
                .try_for_each(|it| self.keys.check_known(&it.payload))?;
        }
        // The log of a leader that was given a snapshot may begin later than the group's.
        let snapshot = head
            .run
            .snapshot_at_or_before(cut.local_from().max(head.manifest.first_position))
            .await?;
        let from = start_of(snapshot.as_ref()).0;
        let snapshot = self.pass_lost_blocks(head, from, &cut, &mut gaps).await?.or(snapshot);
        snapshot.iter().try_for_each(|snapshot| self.keys.check_known(&snapshot.state))?;
        Ok(Plan { planner: self, runs, head, snapshot, cut: Arc::new(cut), newest, gaps })
    }

    /// Looks up a run with offloaded segments. They are not copied, so the member's configured archive must have them.
    pub(super) async fn tier(&self, run: &str) -> Result<Head, RestoreError> {
        let location = self.config.archive_location().ok_or_else(|| lacks_tier(run))?;
        self.config
            .archive_at(&location.with_retries())
            .run(run)
            .head()
            .await?
            .ok_or_else(|| lacks_tier(run))
    }
}

pub(super) fn refusal(runs: &Runs, doubt: &RunChoiceError) -> RestoreError {
    let range = |head: &Head| {
        let (run, first, last) = (head.run.name(), head.whole_from, head.last());
        let (from, to) = (time_text(first.stored_ms), time_text(last.stored_ms));
        format!("run {run} has {from} to {to}, entries {} to {}", first.index, last.index)
    };
    let ranges = Vec::from_iter(runs.heads.iter().filter(|head| head.is_restorable()).map(range));
    RestoreError::Refused(match ranges.is_empty() {
        true => format!("{doubt}: no run can be restored"),
        false => format!("{doubt}: {}", ranges.join("; ")),
    })
}

impl Plan<'_> {
    /// The position at which the restored log begins.
    pub fn start(&self) -> u64 {
        start_of(self.snapshot.as_ref()).0
    }

    /// Returns the plan for the restored member's history, which replaces all that the archive knows.
    pub fn successor(&self, purpose: Purpose) -> Successor {
        let (config, runs) = (self.planner.config, &self.runs);
        let mut successor =
            Successor::new(config, purpose, Arc::clone(&self.cut), Some(self.head.history.clone()));
        (successor.commands, successor.found) =
            (self.gaps.commands.clone(), self.gaps.found.clone());
        let (restored, newest) = (self.cut.state.accounts(), self.newest.accounts());
        // If the end of the run was not read, its state is empty.
        if newest.changes() > restored.changes() {
            successor.found.warnings.extend(undone_accounts::list(restored, newest));
        }
        successor.known.extend(runs.histories().cloned());
        successor.settings = successor.settings.merge_max_retention(
            successor.settings.with(|key| Some(&self.newest.settings().get(key)?.value)),
        );
        successor.is_old_restore_point |= self.cut.point_in_time().index < self.head.last().index;
        // The source may be a copy of an archive that was lost with the machines.
        successor.expects_archive = false;
        let ends = runs.heads.iter().map(|head| head.last().stored_ms.saturating_add(1));
        successor.begun_ms = ends.fold(successor.begun_ms, i64::max);
        successor
    }
}

/// Returns whether an archive run reaches `end`. Its tail understates that if the object store has lost the newest
/// chunks.
async fn reaches(head: &Head, end: u64) -> Result<bool, RestoreError> {
    if head.flaw.is_some() || head.manifest.blocks_end >= end {
        return Ok(true);
    }
    let segment_bytes = head.manifest.segment_bytes;
    match checked(head.run.block(segment_bytes, block_start(segment_bytes, end - 1)).await)? {
        Err(missing @ ArchiveError::Missing(_)) => Ok(head.run.is_given_up(&missing).await?),
        _ => Ok(true),
    }
}

fn lacks_tier(run: &str) -> RestoreError {
    RestoreError::Refused(format!(
        "older messages of that restore point are only in run {run}, and the configured archive lacks them: name the group's \
         archive, or a whole copy of it, in the configuration. While the group still runs, restore only with \
         --rehearse. If the run is lost, run raftmq backup give-up"
    ))
}

/// Formats a store timestamp as the commands print and accept it.
pub fn time_text(stored_ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(stored_ms);
    time.map_or_else(|_| stored_ms.to_string(), |time| format!("{time:.3}"))
}
