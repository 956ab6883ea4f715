//! Plans a restore past blocks and runs that an operator has given up.
//!
//! No state can be replayed across a lost block. So the restored log begins at the next snapshot, and the segments
//! before it stay in the archive as a tier, where readers skip only that block's messages.

use raft_log::{BoundarySnapshot, Position};
use raftmq_archive::Head;
use raftmq_config::preflight::Preflight;
use raftmq_protocol::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use raftmq_state_machine::state::{Command, Kind, State, Tier};

use super::{Cut, Planner, RestoreError};
use crate::loss::snapshot_at_or_after;
use crate::{Loss, lost_text, state_in};

/// What a restore leaves out.
#[derive(Default)]
pub(super) struct Gaps {
    /// The commands that tell the restored state.
    pub commands: Vec<Command>,
    pub found: Preflight,
}

impl Planner<'_> {
    /// Returns the offsets in each queue that were stored before a run's start, and so only in the runs that it needs.
    ///
    /// # Errors
    /// If the snapshot there cannot be read.
    pub async fn messages_before(&self, head: &Head) -> Result<Vec<String>, RestoreError> {
        let snapshot = head.run.snapshot_at_or_before(head.first_position).await?;
        let (state, mut lines) = (state_in(&self.keys, snapshot.as_ref())?, Vec::new());
        for (name, topic) in state.topics().iter() {
            let used = topic.queues.as_slice().iter().enumerate().filter(|(_, next)| **next > 0);
            lines
                .extend(used.map(|(id, next)| format!("{name}, queue {id}, offsets below {next}")));
        }
        Ok(lines)
    }

    /// Drops the oldest tiers whose runs were declared lost. Returns how many.
    pub(super) async fn pass_lost_tiers(
        &self,
        head: &Head,
        cut: &Cut,
        gaps: &mut Gaps,
    ) -> Result<usize, RestoreError> {
        let mut count = 0;
        for (run, positions) in cut.tiers() {
            // The source may be a copy, which lacks a run that the configured archive still has.
            if !head.run.sibling(&run).is_lost().await? || self.tier(&run).await.is_ok() {
                break;
            }
            gaps.commands.push(Command::retain(Position(positions.end)));
            gaps.found.warnings.push(format!(
                "given up: run {run}, with all messages below position {}",
                positions.end
            ));
            count += 1;
        }
        Ok(count)
    }

    /// Returns the snapshot after the last block from `from` on that was given up, if there is such a block.
    pub(super) async fn pass_lost_blocks(
        &self,
        head: &Head,
        from: u64,
        cut: &Cut,
        gaps: &mut Gaps,
    ) -> Result<Option<BoundarySnapshot>, RestoreError> {
        let blocks = head.run.given_up_blocks(head.manifest.segment_bytes, from..cut.end).await?;
        let Some(last) = blocks.last() else { return Ok(None) };
        let (snapshot, run) = (snapshot_at_or_after(&head.run, last + 1).await?, head.run.name());
        let until = snapshot.boundary.position;
        self.tier(run).await?;
        let mut named_below = 0;
        for block in blocks {
            if block >= named_below {
                let Loss { end, messages, .. } = self.loss_at(head, block).await?;
                gaps.found
                    .warnings
                    .extend(messages.iter().map(|it| format!("given up: {}", lost_text(it))));
                named_below = end;
            }
        }
        gaps.commands.push(Kind::Offload(Tier { until: until.0, run: run.to_owned() }).into());
        gaps.found
            .warnings
            .push(format!("messages below position {until} stay in run {run} as tiered storage"));
        let waiting = waiting_below(until, &state_in(&self.keys, Some(&snapshot))?, &cut.state);
        if waiting > 0 {
            gaps.found.losses.push(format!(
                "up to {waiting} timers, delayed messages and open transactions below position {until} would be \
                 dropped, because they cannot wait in a tier"
            ));
        }
        Ok(Some(snapshot))
    }
}

/// Returns an upper bound on the messages that were stored before the state `then`, and still wait in `now`.
fn waiting_below(position: Position, then: &State, now: &State) -> u64 {
    let ends = |state: &State, topic| {
        state.topics().get(topic).map(|it| it.queues.as_slice().to_vec()).unwrap_or_default()
    };
    let timers = |state: &State| {
        state.timers().waiting(ends(state, TIMER_TOPIC).iter().sum::<i64>().unsigned_abs())
    };
    let delayed = (0..)
        .zip(ends(then, SCHEDULE_TOPIC))
        .map(|(id, end)| (end - now.schedule().next(id)).max(0));
    timers(then).min(timers(now))
        + delayed.sum::<i64>().unsigned_abs()
        + now.transactions().below(position).count() as u64
}
