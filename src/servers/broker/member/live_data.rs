//! The kinds of live data that a group holds for clients, and what each needs of the log.
//!
//! Every method is an exhaustive `match`, so a new kind does not compile until all of them handle it.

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
    /// Segments that the leader lacks. They may have any other kind.
    MissingSegments,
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
    /// Messages that outlast their retention time after a restore or a rewind.
    RetentionHold,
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
            Self::Transactions | Self::Timers | Self::Delayed | Self::MissingSegments => {
                RequiredTier::LocalLog
            }
            Self::AmqpQueues | Self::KeptTopics | Self::Popped => RequiredTier::AnyTier,
            Self::Unarchived => RequiredTier::Archive,
            // A hold only delays expiry, so a full disk may still remove its messages early.
            Self::Backlogs | Self::LogicalQueues | Self::MqttState | Self::RetentionHold => {
                RequiredTier::Nothing
            }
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
            | Self::MissingSegments
            | Self::RetentionHold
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
            | Self::MissingSegments
            | Self::RetentionHold
            | Self::Unarchived => false,
        }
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
            Self::MissingSegments => {
                "missing segments: start the members that may have them, or remove those"
            }
            Self::RetentionHold => {
                "the hold after a restore or rewindTime: run raftmq admin endRetentionHold"
            }
            Self::Backlogs => "backlogs: consume or skip them",
            Self::LogicalQueues => "logical queues: move them with remappingStaticTopic",
            Self::MqttState => {
                "sessions and retained messages of MQTT: deleteSession, deleteRetained"
            }
        }
    }
}
