//! Disk usage across the quorum that a leader needs in order to commit.
//!
//! Members report their disk usage to each other. The leader's broker uses it to reject sends and to delete old
//! messages.
//!
//! Invariant: only the task that owns the `RawNode` publishes the group's disk usage, and only while this member is
//! leader.

use std::sync::atomic::{AtomicU8, Ordering};

use tokio::sync::watch;

/// The group's disk usage as seen by the leader. On other members all disks are reported as empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupDisks {
    /// This member's disk has no room for messages.
    pub lacks_own_room: bool,
    /// Too many other members have full disks for a quorum to store messages.
    pub lacks_majority: bool,
    /// Usage in percent of the fullest peer disk that is needed for a quorum. Fuller disks that a quorum can do without
    /// are ignored. 100 while no quorum has free space.
    pub needed_used_percent: u8,
}

/// Disk usage, shared between the Raft task and the handles.
pub(super) struct Disks {
    own_used_percent: AtomicU8,
    group: watch::Sender<GroupDisks>,
}

impl Disks {
    /// Creates the initial state, with no usage reported yet.
    pub fn new() -> Disks {
        let group = watch::Sender::new(GroupDisks::default());
        Disks { own_used_percent: AtomicU8::new(0), group }
    }

    pub fn note_own_use(&self, used_percent: u8) {
        self.own_used_percent.store(used_percent, Ordering::Relaxed);
    }

    pub fn own_used_percent(&self) -> u8 {
        self.own_used_percent.load(Ordering::Relaxed)
    }

    pub fn publish(&self, now: GroupDisks) {
        self.group.send_if_modified(|known| std::mem::replace(known, now) != now);
    }

    pub fn group(&self) -> watch::Receiver<GroupDisks> {
        self.group.subscribe()
    }
}
