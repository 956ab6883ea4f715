//! Determines which messages were in missing or corrupt archive blocks, by reading the surrounding segments.

use std::ops::Range;

use raft_log::{BoundarySnapshot, Position};
use raftmq_archive::{Run, checked};
use raftmq_encryption::Keys;
use raftmq_state_machine::{Losses, Lost};

use super::restore::RestoreError;
use super::state_in;

/// The archived data lost between two snapshots.
pub struct Loss {
    /// The position of the later snapshot.
    pub end: u64,
    /// The positions of the missing and damaged blocks.
    pub blocks: Vec<u64>,
    /// The messages that were in the lost blocks.
    pub messages: Vec<Lost>,
}

impl Loss {
    /// Computes the data lost between the nearest intact snapshots around `positions`.
    ///
    /// # Errors
    /// If no intact snapshots surround the range, a key is missing, or the object store fails.
    pub async fn around(
        run: &Run,
        segment_bytes: u64,
        positions: Range<u64>,
        keys: &Keys,
    ) -> Result<Loss, RestoreError> {
        let before =
            run.snapshot_at_or_before(positions.start - positions.start % segment_bytes).await?;
        let after = snapshot_at_or_after(run, positions.end).await?;
        let (start, end) = (
            before.as_ref().map_or(Position(0), |it| it.boundary.position),
            after.boundary.position,
        );
        let mut losses =
            Losses::new(start, &state_in(keys, before.as_ref())?, state_in(keys, Some(&after))?);
        let (mut walk, mut blocks) = (run.walk(segment_bytes, start.0..end.0), Vec::new());
        while let Some((start, block)) = walk.next().await? {
            let Ok(block) = block else {
                losses.skip();
                blocks.push(start);
                continue;
            };
            let taken = block.entries.into_iter().try_for_each(|entry| losses.take(keys, entry));
            taken.map_err(|error| RestoreError::Refused(error.to_string()))?;
        }
        Ok(Loss { end: end.0, blocks, messages: losses.finish(end) })
    }
}

pub(crate) async fn snapshot_at_or_after(
    run: &Run,
    position: u64,
) -> Result<BoundarySnapshot, RestoreError> {
    for at in run.snapshots().await?.into_iter().filter(|at| *at >= position) {
        if let Ok(snapshot) = checked(run.snapshot(at, None).await)? {
            return Ok(snapshot);
        }
    }
    Err(RestoreError::Refused("no intact snapshot follows the damage".to_owned()))
}

/// Names messages that cannot be read.
pub fn lost_text(Lost { topic, queue_id, offsets, .. }: &Lost) -> String {
    format!("{topic}, queue {queue_id}, offsets {} to {}", offsets.start, offsets.end - 1)
}
