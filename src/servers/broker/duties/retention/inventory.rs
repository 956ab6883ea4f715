//! Finds, counts and moves each [kind of live data](LiveDataKind). Retention, tiering, retirement, `doctor` and the
//! console all use these methods.
//!
//! Every method is an exhaustive `match`, so a new kind does not compile until all of them handle it.

mod counts;

use raft_log::Position;
use raftmq_protocol::remains::Remains;
use raftmq_state_machine::state::{Command, level};
use tokio::sync::MutexGuard;

use super::{kept_topics, pins, unarchived, waiting_queues};
use crate::core::Core;
use crate::duties::delivery::{timer_rewrite, transactions};
use crate::member::live_data::LiveDataKind;
use crate::request::answer::Failure;

/// On a full disk, half messages are rewritten only up to the size of the removed log divided by this.
const KEPT_PER_REMOVED: u64 = 4;

impl LiveDataKind {
    /// Returns the position of this kind's oldest message that cannot be rewritten, and so pins the log.
    pub fn pinned_from(self, core: &Core) -> Option<Position> {
        match self {
            Self::AmqpQueues | Self::Delayed if core.view.level() >= level::CARRIED_QUEUES => None,
            Self::AmqpQueues => pins::first_queued(&core.view),
            Self::Unarchived => unarchived::pinned_from(core),
            Self::Delayed => pins::first_delayed(&core.view),
            Self::Popped => pins::first_in_flight(&core.view, &core.replica),
            Self::KeptTopics
            | Self::Transactions
            | Self::Timers
            | Self::Backlogs
            | Self::LogicalQueues
            | Self::MqttState => None,
        }
    }

    /// Moves this kind's messages out of the log below `position`. Returns the position reached, which stays valid
    /// while the guards are held.
    pub async fn release_below<'a>(
        self,
        core: &'a Core,
        position: Position,
        guards: &mut Vec<MutexGuard<'a, ()>>,
    ) -> Option<Position> {
        match self {
            Self::AmqpQueues => waiting_queues::carry_amqp_below(core, position).await,
            Self::Delayed => waiting_queues::carry_delayed_below(core, position).await,
            Self::KeptTopics => {
                let (reached, turn) = kept_topics::carry_below(core, position).await?;
                guards.push(turn);
                Some(reached)
            }
            Self::Transactions => {
                let removed_bytes = position.0.saturating_sub(core.view.local_position().0);
                let bytes_max =
                    core.check_disk_space().map_or(removed_bytes / KEPT_PER_REMOVED, |()| u64::MAX);
                transactions::keep_below(core, position, bytes_max).await.then_some(position)
            }
            Self::Timers => timer_rewrite::keep_below(core, position).await.then_some(position),
            Self::Popped => {
                core.disk.note_leaving_below(core.disk.leaving_below().max(position));
                // A barrier: this entry removes nothing, and is applied after the pops that were proposed until now.
                core.propose(Command::retain(core.view.min_position())).await.ok()?;
                pins::first_in_flight(&core.view, &core.replica)
                    .is_none_or(|first| first >= position)
                    .then_some(position)
            }
            Self::Backlogs | Self::LogicalQueues | Self::MqttState | Self::Unarchived => {
                Some(position)
            }
        }
    }

    /// Adds to `remains` the data of this kind that would be lost if the group were removed.
    pub fn count(self, core: &Core, remains: &mut Remains) -> Result<(), Failure> {
        match self {
            Self::AmqpQueues => counts::amqp_queues(&core.view, remains),
            Self::KeptTopics => counts::kept_topics(core, remains)?,
            Self::Transactions => {
                remains.open_transactions =
                    core.view.with_state(|it| it.transactions().count()) as i64
            }
            Self::Timers => remains.waiting += core.view.timers_waiting().cast_signed(),
            Self::Delayed => counts::delayed(&core.view, remains),
            // These messages are counted in their consumer groups' backlogs.
            Self::Popped | Self::Unarchived => {}
            Self::Backlogs => counts::backlogs(&core.view, &core.config, remains)?,
            Self::LogicalQueues => counts::logical_queues(&core.view, remains),
            Self::MqttState => counts::mqtt_state(&core.view, remains),
        }
        Ok(())
    }

    /// Returns the number of messages, transactions, queues or sessions of this kind.
    pub fn size(self, core: &Core) -> Result<i64, Failure> {
        let mut it = Remains::default();
        self.count(core, &mut it)?;
        Ok(it.unconsumed + it.unread + it.waiting + it.open_transactions + it.kept)
    }
}
