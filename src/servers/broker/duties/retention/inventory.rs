//! Lists every kind of live data that a group holds for clients. Retention, tiering, retirement, `doctor` and the
//! console all use this list.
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
use crate::request::answer::Failure;

/// On a full disk, half messages are rewritten only up to the size of the removed log divided by this.
const KEPT_PER_REMOVED: u64 = 4;

/// Declares the `LiveDataKind` enum together with the list of its variants.
macro_rules! live_data_kinds {
    ($($(#[$doc:meta])* $kind:ident,)*) => {
        /// A kind of live data that a group holds for clients.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum LiveDataKind {
            $($(#[$doc])* $kind,)*
        }

        impl LiveDataKind {
            /// All kinds, in the order in which retention releases them.
            pub const ALL: &[LiveDataKind] = &[$(LiveDataKind::$kind,)*];
        }
    };
}

live_data_kinds! {
    /// Unacked messages in AMQP queues.
    AmqpQueues,
    /// Messages in delay levels.
    Delayed,
    /// Topics that are compacted, or have a longer retention than the log.
    KeptTopics,
    Transactions,
    Timers,
    /// Popped messages that are not acknowledged.
    Popped,
    /// Messages that are not consumed yet.
    Backlogs,
    /// The logical queues of static topics that this group leads.
    LogicalQueues,
    /// Sessions and retained messages of MQTT.
    MqttState,
    /// Segments that the archive does not have yet.
    Unarchived,
}

/// The storage tier in which a kind of live data must stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequiredTier {
    /// On the members' disks.
    LocalLog,
    /// On the members' disks or in the archive.
    AnyTier,
    /// On the members' disks until the archive has it.
    Archive,
    /// No requirement: the data does not block retention.
    Nothing,
}

impl LiveDataKind {
    /// Returns the storage tier that this kind requires; see [`RequiredTier`].
    pub fn needs(self) -> RequiredTier {
        match self {
            Self::Transactions | Self::Timers | Self::Delayed => RequiredTier::LocalLog,
            Self::AmqpQueues | Self::KeptTopics | Self::Popped => RequiredTier::AnyTier,
            Self::Unarchived => RequiredTier::Archive,
            Self::Backlogs | Self::LogicalQueues | Self::MqttState => RequiredTier::Nothing,
        }
    }

    /// Whether this kind's pin ends by itself once no more messages are popped from the pinned segments.
    pub fn drains_when_closed(self) -> bool {
        match self {
            Self::Popped => true,
            Self::AmqpQueues
            | Self::Delayed
            | Self::KeptTopics
            | Self::Transactions
            | Self::Timers
            | Self::Backlogs
            | Self::LogicalQueues
            | Self::MqttState
            | Self::Unarchived => false,
        }
    }

    /// Whether redeliveries end this kind's pin, so that a full disk must admit them.
    pub fn leaves_by_redelivery(self) -> bool {
        match self {
            Self::Popped | Self::AmqpQueues | Self::Delayed => true,
            Self::KeptTopics
            | Self::Transactions
            | Self::Timers
            | Self::Backlogs
            | Self::LogicalQueues
            | Self::MqttState
            | Self::Unarchived => false,
        }
    }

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

    /// Describes this kind, and how an operator can clear it.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::AmqpQueues => "queues of AMQP: consume or purge them (see gatewayStatus)",
            Self::KeptTopics => "topics that outlive the log: shorten reserve.time, or delete keys",
            Self::Transactions => "open transactions: commit them or roll them back",
            Self::Timers => "timers: recall them, or wait for their time",
            Self::Delayed => "delayed messages: shorten messageDelayLevel",
            Self::Popped => "popped messages: acknowledge them sooner",
            Self::Unarchived => "the archive: repair it, or wait until it has caught up",
            Self::Backlogs => "backlogs: consume or skip them",
            Self::LogicalQueues => "logical queues: move them with remappingStaticTopic",
            Self::MqttState => {
                "sessions and retained messages of MQTT: deleteSession, deleteRetained"
            }
        }
    }
}
