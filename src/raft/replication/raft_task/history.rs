//! History id handling in the Raft task: a leader generates and commits the id, and a fenced member steps down.
//!
//! Invariant: a new group's id is committed before its first entry with a payload is proposed, unless the disk is full.

use raft::eraftpb::{Entry, Message, MessageType};
use raft::{INVALID_ID, StateRole};
use raft_log::{Disk, HistoryState};

use super::RaftTask;
use super::duties::{HistoryIdEntry, Leading};
use super::fatal::MemberError;
use crate::history::Bootstrap;
use crate::machine::Sequencer;

impl<D: Disk, S: Sequencer> RaftTask<D, S> {
    /// Acts on what this member has learned of its history. Called before raft's messages are sent.
    pub(super) async fn keep_history(&mut self) -> Result<(), MemberError> {
        if let Some(error) = self.lineage.take_failure() {
            return Err(error.into());
        }
        let raft = &self.raft.raft;
        let end = (raft.raft_log.last_term(), raft.raft_log.last_index());
        self.lineage.note_end(&self.members.current, self.options.member, end);
        if self.lineage.is_fenced() {
            if raft.state != StateRole::Follower || raft.leader_id != INVALID_ID {
                self.step_down();
            }
            return Ok(());
        }
        if self.lineage.take_move(self.leading.is_some_and(|leading| leading.first_index == 1)) {
            return self.become_lost().await;
        }
        if let Some(leading) = self.leading {
            self.assign_history_id(leading).await;
        }
        Ok(())
    }

    /// Generates a history id if there is none, and commits a proposed one.
    async fn assign_history_id(&mut self, leading: Leading) {
        let raft_log = &self.raft.raft.raft_log;
        let (term, last_index, committed) =
            (leading.term, raft_log.last_index(), raft_log.committed);
        match self.lineage.state() {
            // The term's first entry has not been sent to the followers yet.
            None if self.raft.store().last_index().0 < leading.first_index => {
                if leading.first_index == 1 {
                    self.announce(term).await;
                }
                self.lineage.propose(leading.first_index == 1);
            }
            None => {
                if leading.is_serving() && self.may_propose_control() && self.lineage.propose(false)
                {
                    self.naming = Some(HistoryIdEntry { term, index: last_index + 1 });
                    self.step_proposal(Entry::default());
                }
            }
            Some(HistoryState::Proposed) => {
                let naming = self.naming.filter(|naming| naming.term == term);
                if committed >= naming.map_or(leading.first_index, |naming| naming.index) {
                    self.lineage.commit();
                }
            }
            Some(_) => {}
        }
        if leading.has_begun() {
            self.lineage.note_entries();
        }
    }

    /// Sends heartbeats before the first entry. At bootstrap the members campaign in quick succession, and the next one
    /// would otherwise start an election while this leader fsyncs the history id.
    async fn announce(&mut self, term: u64) {
        if term > self.hard_state.durable_term() {
            return;
        }
        self.raft.ping();
        let is_heartbeat = |sent: &mut Message| sent.get_msg_type() == MessageType::MsgHeartbeat;
        let heartbeats = self.raft.raft.msgs.extract_if(.., is_heartbeat).collect();
        self.send(heartbeats);
        // Let the heartbeats go out first: the fsync blocks this thread, which the connection tasks may share.
        tokio::task::yield_now().await;
    }

    /// Returns whether this member may bootstrap its group if its directory is empty. A peer that rejects its handshake
    /// knows a group that differs from the configured one.
    pub(super) fn bootstrap(&self) -> Bootstrap {
        inject_bug!(FoundsDespiteSigns => return Bootstrap::Allowed);
        match self.lineage.bootstrap() {
            Bootstrap::Allowed if self.peers.table().values().any(|peer| peer.refuses()) => {
                Bootstrap::Waits
            }
            bootstrap => bootstrap,
        }
    }
}
