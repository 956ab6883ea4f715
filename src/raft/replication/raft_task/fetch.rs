//! Reads entries and snapshots for followers that are far behind, on other threads.
//!
//! Raft asks the log for the entries that it wants to send. While they are read, raft sends nothing to that follower.
//! When the read ends, raft is told to ask again. The result is dropped if the term has changed or the follower no
//! longer needs it.
//!
//! Invariant: the Raft task never blocks on a disk read.

use raft::StateRole;
use raft_log::{Asker, Brought, Disk, LogError};

use super::RaftTask;
use crate::machine::Sequencer;

impl<D: Disk, S: Sequencer> RaftTask<D, S> {
    /// Starts the reads that raft asked for.
    // In a simulation `spawn_blocking` runs in place and is marked as deprecated.
    #[cfg_attr(madsim, allow(deprecated))]
    pub(super) fn begin_fetches(&mut self) {
        for wanted in self.raft.store().take_wanted() {
            let reader = self.reader.clone();
            self.fetches.0.push(tokio::task::spawn_blocking(move || reader.bring(wanted)));
        }
    }

    /// Lets raft ask again for the entries or the snapshot that were read.
    pub(super) fn fetched(&mut self, brought: Brought) -> Result<(), LogError> {
        for asker in self.raft.store().offer(brought)? {
            match asker {
                Asker::Entries(context) => self.raft.on_entries_fetched(context),
                Asker::Snapshot(to) => {
                    let raft = &mut self.raft.raft;
                    if raft.state == StateRole::Leader && raft.prs().get(to).is_some() {
                        raft.send_append(to);
                    }
                }
            }
        }
        self.raft.store().withdraw();
        Ok(())
    }
}
