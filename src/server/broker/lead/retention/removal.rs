//! Removes a part of the log, as far as every [`Holding`] allows.

use raft_log::{Disk, LogReader, Position};
use raftmq_engine::state::{Command, Kind, Tier};

use crate::broker::core::Core;
use crate::broker::lead::inventory::{Holding, Needs};

/// What happens to the segments.
pub(super) enum Removal {
    /// They leave the disks for good. If the disk forces that, pops get no more messages from them.
    Delete { is_forced: bool },
    /// They leave the disks, and stay in this run of the archive.
    Offload { run: String },
    /// They are only in the archive, and are given up.
    Expire,
}

impl Removal {
    fn threatens(&self, holding: Holding) -> bool {
        match holding.needs() {
            Needs::LocalLog => !matches!(self, Removal::Expire),
            Needs::AnyTier => !matches!(self, Removal::Offload { .. }),
            Needs::Nothing => false,
        }
    }

    /// Removes as much below `wanted` as it can. Returns up to where, or none if nothing was removed.
    pub(super) async fn below<D: Disk>(
        self,
        core: &Core,
        log: &LogReader<D>,
        wanted: Position,
    ) -> Option<Position> {
        let threatened =
            Vec::from_iter(Holding::ALL.iter().copied().filter(|it| self.threatens(*it)));
        let pin =
            |holding: &Holding| Some((log.segment_start(holding.pinned_from(core)?), *holding));
        let mut pins =
            Vec::from_iter(threatened.iter().filter_map(pin).filter(|(at, _)| *at < wanted));
        pins.sort_by_key(|(at, _)| *at);
        let closed_below = match self {
            Removal::Delete { is_forced: true } => {
                pins.iter().find(|(_, by)| *by != Holding::Popped).map_or(wanted, |(at, _)| *at)
            }
            _ => Position(0),
        };
        core.disk.note_leaving_below(closed_below);
        let outcome = match pins.first() {
            Some((at, holding)) if *at <= self.begin(core) => Err(*holding),
            first => self.release(core, &threatened, first.map_or(wanted, |(at, _)| *at)).await,
        };
        let obstacle = outcome.err();
        // Segments that stay for another reason are open to pops again.
        let stays = obstacle.is_some_and(|holding| holding != Holding::Popped);
        core.disk.note_leaving_below(if stays { Position(0) } else { closed_below });
        if !matches!(self, Removal::Expire) {
            let waits = !pins.is_empty()
                || matches!(obstacle, Some(Holding::AmqpQueues | Holding::Delayed));
            core.disk
                .note_retention(waits, obstacle.filter(|_| core.serving()).map(Holding::remedy));
        }
        outcome.ok()?
    }

    fn begin(&self, core: &Core) -> Position {
        match self {
            Removal::Offload { .. } => core.view.local_position(),
            Removal::Delete { .. } | Removal::Expire => core.view.min_position(),
        }
    }

    /// The error is the holding that could not be moved.
    async fn release(
        &self,
        core: &Core,
        threatened: &[Holding],
        mut position: Position,
    ) -> Result<Option<Position>, Holding> {
        let mut guards = Vec::new();
        for holding in threatened {
            let reached =
                holding.release_below(core, position, &mut guards).await.ok_or(*holding)?;
            assert!(reached <= position, "the holdings before it are released only so far");
            position = reached;
        }
        let command = match self {
            Removal::Offload { run } => {
                Kind::Offload(Tier { until: position.0, run: run.clone() }).into()
            }
            Removal::Delete { .. } | Removal::Expire => Command::retain(position),
        };
        let proposed = core.propose(command).await;
        Ok(proposed
            .inspect_err(|refusal| tracing::debug!(%refusal, "retention is tried again later"))
            .ok()
            .map(|()| position))
    }
}
