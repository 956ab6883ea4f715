//! The kinds of faults, and how often each was injected.
//!
//! The command line prints and counts every kind by name. A fault is counted when it takes effect, not when it is
//! scheduled.

mod derived;
mod disks;
mod flips;
mod full_followers;
mod lost_disk;
mod members;
mod messages;
mod nemesis;
mod older_copy;
mod rebalance;
mod rot;
mod storage;
mod tail;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

pub use flips::Flips;
pub use members::{members_request, switch_request};
pub use nemesis::{heal, inject_faults, inject_storage_faults};
pub use rot::{Rot, lose_pages, rot};

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// The leader's process is killed.
    KillLeader,
    /// The process of a random member is killed.
    KillMember,
    /// One machine loses power.
    PowerOne,
    /// All machines lose power at once.
    PowerAll,
    /// A machine loses power in the middle of a disk call.
    PowerAtCall,
    /// A disk stalls for a while, and then the machine loses power.
    PowerWhileStalled,
    /// A machine loses power, and its peers' connections to it seem open for a while.
    HalfOpen,
    /// A process is paused for a while.
    Pause,
    /// A member is shut down gracefully and restarted.
    Stop,
    /// A member is asked to transfer the leadership, to a given member or to any.
    Transfer,
    /// The leader is cut off from all other nodes.
    IsolateLeader,
    /// The network splits the members into two parts.
    Split,
    /// A link works in one direction only.
    OneWay,
    /// Two members cannot reach each other, but both reach all others.
    Bridge,
    /// The network loses messages.
    Loss,
    /// A link fails and recovers again and again.
    Flap,
    /// Messages between members arrive more than once.
    Repeated,
    /// Messages between members arrive out of order.
    Reordered,
    /// Single messages between members are lost.
    Dropped,
    /// Messages from one member to another are delayed.
    SlowLink,
    /// A machine's disk becomes slow.
    SlowDisk,
    /// A machine's disk stalls for a while.
    StalledDisk,
    /// A disk fills up: the group removes its oldest messages, or refuses sends.
    FullDisk,
    /// A machine loses its disk and gets an empty one.
    LostDisk,
    /// A machine's disk is replaced by an older copy.
    OlderCopy,
    /// A disk has no free space for a while.
    NoSpace,
    /// Followers' disks have no free space for a while, but the leader's disk does.
    FullFollowers,
    /// A machine runs out of file descriptors, memory maps or memory for a while.
    ShortOfFiles,
    /// An fsync fails. The pages are marked clean, but are not durable.
    SyncError,
    /// A write fails after a part of it was written.
    WriteError,
    /// A machine starts with another machine's disk, or with the directories of its groups mixed up.
    ForeignDisk,
    /// Bits flip on a machine's disk while its process is down.
    BitRot,
    /// Pages of a machine's disk become unreadable.
    Unreadable,
    /// The end of a log becomes unreadable.
    UnreadableTail,
    /// Indexes of extents or a checkpoint become unreadable.
    UnreadableDerived,
    /// The snapshot at which a log begins becomes unreadable.
    UnreadableSnapshot,
    /// Pages of an extent's index or of a checkpoint are overwritten.
    DamagedDerived,
    /// A member's state differs from the group's.
    FalseState,
    /// A machine's wall clock jumps.
    ClockJump,
    /// A machine's wall clock jumps by an hour, while the clocks of most machines are right.
    WrongHour,
    /// The name server is killed and comes back without data.
    NameServer,
    /// A consumer's process is killed, stopped or paused, so its queues go to other consumers.
    Rebalance,
    /// Members are added, removed and replaced.
    Members,
    /// A bit flips in any segment of a running member.
    BitFlip,
    /// In the run's final phase, machines with empty disks are configured with the wrong peers.
    WrongFiles,
    /// In the run's final phase, a majority is lost and a survivor is force-recovered.
    Recovery,
    /// In the run's final phase, a new group is restarted before all of its initial members have joined.
    LateBootstrap,
    /// In the run's final phase, all machines are lost and the group is restored from the archive.
    Restore,
    /// In the run's final phase, all topics, consumer groups and other resources are deleted.
    Cleanup,
}

impl Kind {
    /// All kinds of faults.
    pub const ALL: &'static [Kind] = &[
        Kind::KillLeader,
        Kind::KillMember,
        Kind::PowerOne,
        Kind::PowerAll,
        Kind::PowerAtCall,
        Kind::PowerWhileStalled,
        Kind::HalfOpen,
        Kind::Pause,
        Kind::Stop,
        Kind::Transfer,
        Kind::IsolateLeader,
        Kind::Split,
        Kind::OneWay,
        Kind::Bridge,
        Kind::Loss,
        Kind::Flap,
        Kind::Repeated,
        Kind::Reordered,
        Kind::Dropped,
        Kind::SlowLink,
        Kind::SlowDisk,
        Kind::StalledDisk,
        Kind::FullDisk,
        Kind::LostDisk,
        Kind::OlderCopy,
        Kind::NoSpace,
        Kind::SyncError,
        Kind::WriteError,
        Kind::ForeignDisk,
        Kind::BitRot,
        Kind::ClockJump,
        Kind::NameServer,
        Kind::Rebalance,
        Kind::Unreadable,
        Kind::UnreadableTail,
        Kind::UnreadableDerived,
        Kind::UnreadableSnapshot,
        Kind::DamagedDerived,
        Kind::FalseState,
        Kind::ShortOfFiles,
        Kind::WrongHour,
        Kind::FullFollowers,
        Kind::Members,
        Kind::BitFlip,
        Kind::WrongFiles,
        Kind::Recovery,
        Kind::LateBootstrap,
        Kind::Restore,
        Kind::Cleanup,
    ];

    /// Returns whether this fault cuts power, so that a machine loses its unsynced writes.
    pub fn takes_power(self) -> bool {
        use Kind::{HalfOpen, PowerAll, PowerAtCall, PowerOne, PowerWhileStalled};
        matches!(self, PowerOne | PowerAll | PowerAtCall | PowerWhileStalled | HalfOpen)
    }

    /// Whether this fault damages entries or snapshots on a disk.
    pub fn damages_log(self) -> bool {
        use Kind::{BitFlip, BitRot, Unreadable, UnreadableSnapshot, UnreadableTail};
        matches!(self, BitFlip | BitRot | Unreadable | UnreadableSnapshot | UnreadableTail)
    }

    /// Returns whether this fault assumes that every machine is a member.
    pub fn needs_fixed_members(self) -> bool {
        matches!(self, Kind::OlderCopy | Kind::FalseState | Kind::WrongHour)
    }

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Kind::KillLeader => "kill-leader",
            Kind::KillMember => "kill-member",
            Kind::PowerOne => "power-one",
            Kind::PowerAll => "power-all",
            Kind::PowerAtCall => "power-at-call",
            Kind::PowerWhileStalled => "power-while-stalled",
            Kind::HalfOpen => "half-open",
            Kind::Pause => "pause",
            Kind::Stop => "stop",
            Kind::Transfer => "transfer",
            Kind::IsolateLeader => "isolate-leader",
            Kind::Split => "split",
            Kind::OneWay => "one-way",
            Kind::Bridge => "bridge",
            Kind::Loss => "loss",
            Kind::Flap => "flap",
            Kind::Repeated => "repeated",
            Kind::Reordered => "reordered",
            Kind::Dropped => "dropped",
            Kind::SlowLink => "slow-link",
            Kind::SlowDisk => "slow-disk",
            Kind::StalledDisk => "stalled-disk",
            Kind::FullDisk => "full-disk",
            Kind::LostDisk => "lost-disk",
            Kind::OlderCopy => "older-copy",
            Kind::NoSpace => "no-space",
            Kind::FullFollowers => "full-followers",
            Kind::ShortOfFiles => "short-of-files",
            Kind::SyncError => "sync-error",
            Kind::WriteError => "write-error",
            Kind::ForeignDisk => "foreign-disk",
            Kind::BitRot => "bit-rot",
            Kind::Unreadable => "unreadable",
            Kind::UnreadableTail => "unreadable-tail",
            Kind::UnreadableDerived => "unreadable-derived",
            Kind::DamagedDerived => "damaged-derived",
            Kind::FalseState => "false-state",
            Kind::UnreadableSnapshot => "unreadable-snapshot",
            Kind::ClockJump => "clock-jump",
            Kind::WrongHour => "wrong-hour",
            Kind::NameServer => "name-server",
            Kind::Rebalance => "rebalance",
            Kind::Members => "members",
            Kind::BitFlip => "bit-flip",
            Kind::WrongFiles => "wrong-files",
            Kind::Recovery => "recovery",
            Kind::LateBootstrap => "late-founder",
            Kind::Restore => "restore",
            Kind::Cleanup => "cleanup",
        }
    }
}

/// How often each kind of fault was injected. Clones share the counts.
#[derive(Clone, Default)]
pub struct Counts {
    inner: Arc<Mutex<BTreeMap<Kind, u64>>>,
}

impl Counts {
    /// Counts a fault.
    pub fn struck(&self, kind: Kind) {
        *self.inner.lock().unwrap_or_else(PoisonError::into_inner).entry(kind).or_default() += 1;
    }

    /// Returns whether a fault of this kind has been injected.
    pub fn has_struck(&self, kind: Kind) -> bool {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner).contains_key(&kind)
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        let each: Vec<String> =
            counts.iter().map(|(kind, count)| format!("{}={count}", kind.name())).collect();
        f.write_str(&each.join(" "))
    }
}
