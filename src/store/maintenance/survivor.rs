//! Offline operations on a stopped member's store: forced recovery, and declaring a group new.
//!
//! Invariant: the store is locked from the first read to the last write, so no broker runs on it meanwhile.

use std::path::PathBuf;
use std::sync::Arc;

use raft_log::{
    Disk, GroupMembers, History, HistoryRecord, HistoryState, Log, LogError, LogIndex,
    RecoveryState, SpreadDisk, Term,
};
use raftmq_config::BrokerConfig;
use raftmq_encryption::Keys;
use raftmq_net::tls::TlsError;
use raftmq_replication::forced::{self, RunningPeer};
use raftmq_replication::{ReplicaOptions, StartError};
use raftmq_state_machine::host::Host;

use crate::KeyFile;
use crate::MemberOptions as _;
use crate::restore::{Cut, RestoreError};
use crate::successor::{Purpose, Successor, offline_options};

/// Why a store cannot be recovered, or declared new.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The directory has no entries.
    #[error("{0} holds no entries: name the file of a member that has its data")]
    Empty(PathBuf),
    /// The directory has entries, or a history.
    #[error("{0} belongs to a group already: only an empty directory can bootstrap a new one")]
    NotEmpty(PathBuf),
    /// The log's state cannot be replayed, as without its key.
    #[error("the log cannot be replayed: {0}")]
    Replay(String),
    /// The successor cannot be written.
    #[error(transparent)]
    Successor(#[from] RestoreError),
    /// The log cannot be opened or written.
    #[error(transparent)]
    Log(#[from] StartError),
    /// The certificates for the connections to other members cannot be used.
    #[error("cannot use TLS as configured (the keys tls.*): {0}")]
    Tls(#[from] TlsError),
}

impl From<LogError> for RecoverError {
    fn from(error: LogError) -> Self {
        StartError::Log(error).into()
    }
}

/// The store of a stopped member that has entries.
pub struct Survivor<D: Disk> {
    pub config: BrokerConfig,
    pub members: GroupMembers,
    log: Log<SpreadDisk<D>>,
    keys: Arc<Keys>,
    options: ReplicaOptions,
    record: Option<HistoryRecord>,
    /// Logs can be compared without it, and so without their key.
    cut: Result<Arc<Cut>, String>,
}

impl<D: Disk> Survivor<D> {
    /// Opens the member's log, as broker startup would.
    ///
    /// # Errors
    /// When the member runs, or its log is empty or damaged.
    pub fn open<H: Host<Disk = D>>(host: &H, config: &BrokerConfig) -> Result<Self, RecoverError> {
        let dir = &config.store_path_dledger_commit_log;
        // Opening would create a log.
        if !host.disk().exists(&dir.join("identity")).unwrap_or(true) {
            return Err(RecoverError::Empty(dir.clone()));
        }
        let log = Log::open(config.log_disk(host)?, dir, config.log_options(host))?;
        if log.last_index() == LogIndex(0) {
            return Err(RecoverError::Empty(dir.clone()));
        }
        let options = offline_options(config)?;
        let keys =
            KeyFile::open(host.disk(), config).map(|it| Arc::clone(it.keys())).unwrap_or_default();
        Ok(Survivor {
            config: config.clone(),
            members: forced::members(&log, &options)?,
            record: log.history_file().load()?,
            cut: Cut::of_log(&log, &keys).map(Arc::new).map_err(|error| error.to_string()),
            log,
            keys,
            options,
        })
    }

    /// Returns the term and index of the last entry that the group wrote. Of two logs of one history, the one with the
    /// greater pair is more up to date.
    pub fn end(&self) -> (Term, LogIndex) {
        match &self.cut {
            Ok(cut) => (Term(cut.of_group.term), LogIndex(cut.of_group.index)),
            Err(_) => (self.log.last_term(), self.log.last_index()),
        }
    }

    /// Returns the history (group identity) of this log, if it is committed.
    pub fn history(&self) -> Option<History> {
        self.record.as_ref()?.own()
    }

    /// Returns the history that has fenced this log.
    pub fn fenced_by(&self) -> Option<&History> {
        self.record.as_ref().filter(|it| it.state == HistoryState::Fenced).map(|it| &it.history)
    }

    /// Returns whether the member held everything that it had acknowledged, and all that the group kept then.
    pub fn is_whole(&self) -> bool {
        self.log.recovery_state() == RecoveryState::Voter && !self.lacks_start()
    }

    /// Returns whether the log begins at a leader's snapshot, and ends before the entries that removed the earlier
    /// segments. Those entries come after the copies of the messages that outlive their segments.
    fn lacks_start(&self) -> bool {
        self.cut.as_ref().is_ok_and(|cut| cut.local_from() < self.log.first_position().0)
    }

    /// The store timestamp of the last entry that has one.
    pub fn last_stored_ms(&self) -> Option<i64> {
        Some(self.cut.as_ref().ok()?.point_in_time().stored_ms).filter(|ms| *ms > 0)
    }

    /// The group's other members that run and have entries.
    pub async fn running_peers(&self) -> Result<Vec<RunningPeer>, RecoverError> {
        Ok(forced::running_peers(&self.log, &self.options).await?)
    }

    /// Plans a successor from this log.
    ///
    /// # Errors
    /// If the log cannot be replayed.
    pub fn successor(
        &self,
        purpose: Purpose,
        peers: &[RunningPeer],
    ) -> Result<Successor, RecoverError> {
        let cut = self.cut.clone().map_err(RecoverError::Replay)?;
        let mut successor = Successor::new(&self.config, purpose, cut, self.history());
        successor.known.extend(self.fenced_by().cloned());
        let (name, is_standby) =
            (self.config.member_id(), self.members.is_standby(self.options.member));
        if self.lacks_start() {
            successor.found.losses.push(format!(
                "{name} was catching up from a snapshot, and lacks older timers, delayed messages and messages of \
                 topics that outlive the log: recover another member, or restore"
            ));
        } else if let Some(former) = &successor.former {
            // After a recovery that never started, the standbys still have the history before it.
            let unstarted =
                former.fork().filter(|it| (Term(it.term), LogIndex(it.index)) == self.end());
            successor.fork.parent = unstarted.map_or(former.id, |it| it.parent);
        }
        if successor.purpose == Purpose::Rehearse {
            if !is_standby && !successor.former.as_ref().is_some_and(History::is_rehearsal) {
                let loss = format!(
                    "{name} is a voter, and this directory would never serve the real group again"
                );
                successor.found.losses.push(loss);
            }
            return Ok(successor);
        }
        for peer in peers {
            let is_covered = |(history, end): &(History, _)| successor.fork.covers(history, *end);
            if !peer.standby.as_ref().is_some_and(is_covered) {
                successor.note_loss_of(peer);
            } else if is_standby || self.members.goal.contains(&peer.id) {
                // Beside a surviving voter, the standbys are at another site, and stay out.
                successor.joining.insert(peer.id, peer.address.clone());
            }
        }
        successor.found.check_voters(self.members.voters.len(), successor.joining.len() + 1);
        Ok(successor)
    }

    /// Begins the planned successor, with this member as its first voter. Returns the new history.
    ///
    /// # Errors
    /// If a disk operation fails. The recovery can be repeated.
    pub async fn recover(mut self, successor: &Successor) -> Result<History, RecoverError> {
        Ok(successor.begin(&mut self.log, &self.keys).await?)
    }
}

/// Creates the store of a member that bootstraps its group, even if name servers or other processes report a group of
/// that name.
pub fn declare_new<H: Host>(host: &H, config: &BrokerConfig) -> Result<(), RecoverError> {
    let dir = &config.store_path_dledger_commit_log;
    let mut log = Log::open(config.log_disk(host)?, dir, config.log_options(host))?;
    let has_past = log.history_file().load()?.is_some() || log.members_file().read()?.is_some();
    if has_past || log.claim().term > 0 {
        return Err(RecoverError::NotEmpty(dir.clone()));
    }
    Ok(log.set_recovery_state(RecoveryState::Founding)?)
}
