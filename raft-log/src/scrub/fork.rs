//! Checks whether an open log has diverged from the group's committed log.

use std::future::Future;

use raft::eraftpb::Entry;

use crate::disk::{Disk, Lane};
use crate::read::LogReader;
use crate::types::LogIndex;

impl<D: Disk> LogReader<D> {
    /// Returns whether the local entry at `entry`'s index, and so every later one, is superseded. `entry` comes from a
    /// peer whose commit index is `committed`.
    pub fn was_given_up(
        &self,
        entry: Entry,
        committed: LogIndex,
    ) -> impl Future<Output = bool> + Send + 'static {
        let shared = self.shared.clone();
        // Run in the background, because a running fsync may hold the lock.
        let asked = self.shared.disk.offload(Lane::Prepare, move || {
            let known_committed = shared.known_committed();
            shared.table().diverges_from(&entry, known_committed, committed)
        });
        async move { asked.await.unwrap_or(false) }
    }
}
