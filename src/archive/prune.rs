//! Removes from an archive what no restore from some time on needs.
//!
//! Invariants: a run keeps the segments that the group kept at the last point before that time. So it keeps all that a
//! running group reads, and its last moment. It also keeps what other runs may refer to. The floor is written before
//! anything is removed, so an interrupted pruning leaves no moment that seems restorable and is not.

use bytes::Bytes;

use crate::facts::Floor;
use crate::run::{BLOCKS, FLOOR, POINTS, SNAPSHOTS, numbered};
use crate::{Archive, ArchiveError, Head, Moment, Run};

/// What was done to a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pruned {
    /// The run.
    pub run: String,
    /// The number of segments that were removed.
    pub segments: usize,
    /// The earliest moment that can still be restored.
    pub whole_from: Moment,
}

impl Archive {
    /// Gives up the moments before a time, in all runs.
    ///
    /// # Errors
    /// When a run cannot be read: it might refer to others. Nothing is removed then.
    pub async fn prune(&self, before_ms: i64) -> Result<Vec<Pruned>, ArchiveError> {
        let mut kept = Vec::new();
        for head in self.heads().await? {
            let (points, needs) = (head.points().await?, head.needs().await?);
            let last = head.run.last_point(&points, |moment| moment.stored_ms <= before_ms).await?;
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
            mistake!(PrunesKeptSegments => let needed = needed.max(point.position()));
            let position = points.iter().rfind(|at| **at <= needed).copied();
            let position = position.unwrap_or(head.first_position);
            let whole_from = match position > head.first_position {
                true => head.whole_from.max(point.moment()),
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
    /// Whether this run may have entries from the time in which another run was written. Only those can name the other
    /// run as a tier.
    fn may_continue(&self, other: &Head) -> bool {
        let descends =
            self.history.id == other.history.id || self.history.succeeds(Some(&other.history));
        descends && (self.last().index > other.began_index() || self.run.name() > other.run.name())
    }
}

impl Run {
    /// Returns the number of segments that still had blocks.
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
