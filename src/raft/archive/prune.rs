//! Prunes archive data that is only needed for restores to before a cutoff time.
//!
//! Invariants: a run keeps the segments that the group retained at the last restore point before the cutoff. That
//! includes everything that a running group reads, and the run's latest state. It also keeps data that other runs may
//! reference. The floor (low-water mark) is written before anything is removed, so an interrupted prune leaves nothing
//! that wrongly appears restorable.

use bytes::Bytes;

use crate::facts::Floor;
use crate::run::{BLOCKS, FLOOR, POINTS, SNAPSHOTS, numbered};
use crate::{Archive, ArchiveError, Head, PointInTime, Run};

/// The result of pruning one archive run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pruned {
    /// The name of the archive run.
    pub run: String,
    /// The number of segments that were removed.
    pub segments: usize,
    /// The earliest point in time that can still be restored.
    pub whole_from: PointInTime,
}

impl Archive {
    /// Prunes all runs, so that times before `before_ms` need no longer be restorable.
    ///
    /// # Errors
    /// When a run of the present history cannot be read: it might refer to others. Nothing is removed then.
    pub async fn prune(&self, before_ms: i64) -> Result<Vec<Pruned>, ArchiveError> {
        let mut runs = self.survey().await?;
        // An unreadable run may refer to any run but those of its successors.
        for (run, flaw) in &runs.unreadable {
            runs.heads.retain(|head| head.comes_after(run) && !run.is_of(&head.history));
            if runs.heads.is_empty() {
                return Err(flaw.clone());
            }
        }
        let mut kept = Vec::new();
        for head in runs.heads {
            let (points, needs) = (head.points().await?, head.needs().await?);
            let last = head
                .run
                .last_point(&points, |point_in_time| point_in_time.stored_ms <= before_ms)
                .await?;
            let point = match last {
                Some(point) => point,
                None => head.run.point(head.first_position).await?,
            };
            kept.push((head, points, needs, point));
        }
        let mut pruned = Vec::new();
        for (head, points, _, point) in &kept {
            let name = head.run.name();
            let referring = kept
                .iter()
                .filter(|(other, _, needs, _)| needs.contains(name) || other.may_continue(head));
            let referring = referring.map(|(.., point)| &point.state);
            let needed =
                referring.map(|state| state.kept_from).fold(point.state.kept_from, u64::min);
            inject_bug!(PrunesKeptSegments => let needed = needed.max(point.position()));
            let position = points.iter().rfind(|at| **at <= needed).copied();
            let position = position.unwrap_or(head.first_position);
            let whole_from = match position > head.first_position {
                true => head.whole_from.max(point.point_in_time()),
                false => head.whole_from,
            };
            if position > head.first_position {
                head.run.put(FLOOR, &Floor { position, whole_from }, Bytes::new()).await?;
            }
            let segments = head.run.remove_below(position).await?;
            pruned.push(Pruned { run: name.to_owned(), segments, whole_from });
        }
        Ok(pruned)
    }
}

impl Head {
    /// Returns whether this run may have entries from the time when `other` was written. Only such entries can
    /// reference segments offloaded to `other`.
    fn may_continue(&self, other: &Head) -> bool {
        let descends =
            self.history.id == other.history.id || self.history.succeeds(Some(&other.history));
        descends && (self.last().index > other.began_index() || self.run.name() > other.run.name())
    }
}

impl Run {
    /// Deletes the objects below `position`. Returns the number of segments that still had blocks.
    async fn remove_below(&self, position: u64) -> Result<usize, ArchiveError> {
        let mut segments = 0;
        for segment in self.numbers(BLOCKS).await?.into_iter().filter(|at| *at < position) {
            let folder = numbered(BLOCKS, segment);
            let blocks = self.numbers(&folder).await?;
            segments += usize::from(!blocks.is_empty());
            for block in blocks {
                self.delete(&numbered(&folder, block)).await?;
            }
        }
        for folder in [POINTS, SNAPSHOTS] {
            for number in self.numbers(folder).await?.into_iter().filter(|at| *at < position) {
                self.delete(&numbered(folder, number)).await?;
            }
        }
        Ok(segments)
    }
}
