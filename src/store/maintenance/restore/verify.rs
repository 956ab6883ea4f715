//! Verifies an archive run: reads every object and plans its restore. Given keys, it also checks the ciphertexts'
//! authentication tags.
//!
//! Invariant: a run that verifies cleanly can be restored with the same config file, provided that file names the keys.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use raft_log::EntryKind;
use raftmq_archive::{ArchiveError, Head, Runs, Target, checked};
use raftmq_encryption::{Envelope, KeyId};

use super::corrected_runs::corrected_runs;
use super::plan::refusal;
use super::{Planner, RestoreError};
use crate::Loss;

/// The result of verifying an archive run.
#[derive(Debug, Default)]
pub struct Verified {
    /// Number of intact entries.
    pub entries: u64,
    /// Number of intact snapshots.
    pub snapshots: u64,
    /// The newest key among the ciphertexts that were not decrypted because there is no key file.
    pub unopened: Option<KeyId>,
    /// The missing and damaged blocks, each with its position.
    pub flawed_blocks: Vec<(u64, ArchiveError)>,
    /// The missing or corrupt restore points and snapshots. They hold no messages.
    pub flawed_points: Vec<ArchiveError>,
    /// Number of other missing or corrupt objects, whose loss an operator has accepted.
    pub given_up: u64,
    /// The position from which a restore to the latest point would start, if known.
    pub restored_from: Option<u64>,
    /// Why a restore would be refused.
    pub refusal: Option<RestoreError>,
}

impl Verified {
    /// Returns whether verification found no problem.
    pub fn is_sound(&self) -> bool {
        self.flawed_blocks.is_empty() && self.flawed_points.is_empty() && self.refusal.is_none()
    }
}

impl Planner<'_> {
    /// Checks that `--to last` needs no choice by the operator.
    ///
    /// # Errors
    /// The error with which a restore would be rejected.
    pub async fn verify_choice(&self) -> Result<(), RestoreError> {
        inject_bug!(VerifiesWithoutPlan => return Ok(()));
        self.current_run(&self.runs).await.map(drop)
    }

    /// Returns the run that `--to last` chooses from `runs`.
    ///
    /// # Errors
    /// The error with which a restore would be rejected.
    pub async fn current_run(&self, runs: &Runs) -> Result<Head, RestoreError> {
        let (runs, errors) = corrected_runs(runs, Target::Last, &self.keys).await;
        errors.into_iter().find(RestoreError::is_resumable).map_or(Ok(()), Err)?;
        let mut heads = runs.choose(Target::Last, None).map_err(|doubt| refusal(&runs, &doubt))?;
        Ok(heads.pop().expect("a choice has a run").clone())
    }

    /// Verifies an archive run. `position` reports progress.
    ///
    /// # Errors
    /// If the object store fails, or data cannot be decrypted.
    pub async fn verify(
        &self,
        head: &Head,
        position: &AtomicU64,
    ) -> Result<Verified, RestoreError> {
        let (mut found, mut walk) = (Verified::default(), head.walk(head.first_position, None));
        while let Some((start, block)) = walk.next().await? {
            if start.is_multiple_of(head.manifest.segment_bytes) {
                self.verify_point(head, start, &mut found).await?;
            }
            for entry in block.iter().flat_map(|block| &block.entries) {
                found.entries += 1;
                if entry.kind == EntryKind::Normal {
                    self.decrypt(entry.index.0, &entry.payload, &mut found)?;
                }
            }
            found.flawed_blocks.extend(block.err().map(|flaw| (start, flaw)));
            position.store(start, Ordering::Relaxed);
        }
        let mut walk = head.run.walk(head.manifest.segment_bytes, self.tier_behind_tail(head));
        while let Some((start, block)) = walk.next().await? {
            found.flawed_blocks.extend(block.err().map(|flaw| (start, flaw)));
        }
        found.refusal = self.verify_plan(head, &mut found).await.err();
        for (start, flaw) in std::mem::take(&mut found.flawed_blocks) {
            match found.restored_from.is_none_or(|from| start < from)
                && head.run.is_given_up(&flaw).await?
            {
                true => found.given_up += 1,
                false => found.flawed_blocks.push((start, flaw)),
            }
        }
        Ok(found)
    }

    /// Returns the messages lost with a missing or corrupt block, and with other such blocks in its segment.
    ///
    /// # Errors
    /// Same as [`Loss::around`].
    pub async fn loss_at(&self, head: &Head, block: u64) -> Result<Loss, RestoreError> {
        Loss::around(&head.run, head.manifest.segment_bytes, block..block + 1, &self.keys).await
    }

    /// Returns the blocks that the next run needs as offloaded data, but that this run's tail omits if its newest
    /// chunks are lost.
    fn tier_behind_tail(&self, head: &Head) -> Range<u64> {
        let (name, from) = (head.run.name(), head.manifest.blocks_end);
        let others = self
            .runs
            .heads
            .iter()
            .filter(|it| it.history.id == head.history.id && it.run.name() != name);
        let referring = others.filter(|it| it.manifest.tiers.iter().any(|tier| tier == name));
        from..referring.map(|it| it.manifest.first_position).min().unwrap_or(from).max(from)
    }

    async fn verify_point(
        &self,
        head: &Head,
        position: u64,
        found: &mut Verified,
    ) -> Result<(), RestoreError> {
        let read = match head.run.check_point(position).await {
            // The first snapshot is required: restores to the start of the run have no other.
            Ok(None) if position == head.first_position => {
                head.run.snapshot_at_or_before(position).await
            }
            read => read,
        };
        match checked(read)? {
            Ok(None) => {}
            Ok(Some(snapshot)) => {
                self.decrypt(snapshot.boundary.index.0, &snapshot.state, found)?;
                found.snapshots += 1;
            }
            Err(flaw) if head.run.is_given_up(&flaw).await? => found.given_up += 1,
            Err(flaw) => found.flawed_points.push(flaw),
        }
        Ok(())
    }

    async fn verify_plan(&self, head: &Head, found: &mut Verified) -> Result<(), RestoreError> {
        inject_bug!(VerifiesWithoutPlan => return Ok(()));
        head.flaw.clone().map_or(Ok(()), Err)?;
        if !head.is_restorable() {
            return Ok(());
        }
        for run in head.needs().await? {
            self.tier(&run).await?;
        }
        if found.unopened.is_none() {
            found.restored_from =
                Some(self.plan(Target::Last, Some(head.run.name())).await?.start());
        }
        Ok(())
    }

    fn decrypt(&self, index: u64, bytes: &[u8], found: &mut Verified) -> Result<(), RestoreError> {
        match Envelope::of(bytes) {
            Ok(envelope) if self.keys.current().is_none() => {
                found.unopened = Some(envelope.seal.key)
            }
            Ok(_) => {
                let refused = |error| RestoreError::Refused(format!("at entry {index}: {error}"));
                self.keys.decrypt(index, bytes).map_err(refused)?;
            }
            Err(_) => {}
        }
        Ok(())
    }
}
