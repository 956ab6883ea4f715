//! Offline operations on a stopped member's store: forced recovery, and declaring a group new.
//!
//! Invariant: the store is locked from the first read to the last write, so no broker runs on it meanwhile.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use raft_log::{
    Disk, EntryKind, History, HistoryRecord, HistoryState, Log, LogError, LogIndex, SpreadDisk,
    Standing, StoredEntry, Term,
};
use raftmq_config::BrokerConfig;
use raftmq_encryption::{Envelope, KeyError, Keys};
use raftmq_net::tls::{Members, TlsError};
use raftmq_replication::{Listen, ReplicaOptions, StartError, forced};
use raftmq_state_machine::host::Host;
use raftmq_state_machine::store_timestamp_ms;

use crate::KeyFile;
use crate::MemberOptions as _;
use crate::restore::mark_payload;

/// Maximum number of entries at the log's tail that are searched for a store timestamp. A term's first entry has none.
const TIMESTAMP_ENTRIES_MAX: usize = 1024;

/// Why a store cannot be recovered, or declared new.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The directory has no entries.
    #[error("{0} holds no entries: name the file of a member that has its data")]
    Empty(PathBuf),
    /// The directory has entries, or a history.
    #[error("{0} belongs to a group already: only an empty directory can found a new one")]
    NotEmpty(PathBuf),
    /// The directory belongs to a history that has been replaced.
    #[error(
        "{0} is fenced: history {1} has replaced its own, so recover a member of that history; \
         raftmq inspect reads the messages here"
    )]
    Fenced(PathBuf, History),
    /// The restore marker entry, which rewinds consumers, cannot be encrypted.
    #[error("the recovery of a group with standbys needs its key file: {0}")]
    Key(#[from] KeyError),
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
    log: Log<SpreadDisk<D>>,
    /// None if the key file cannot be used. Only a group with standbys needs its keys for a recovery.
    keys: Option<KeyFile<D>>,
    options: ReplicaOptions,
    address: String,
    record: Option<HistoryRecord>,
    has_standbys: bool,
}

impl<D: Disk> Survivor<D> {
    /// Opens the member's log, as broker startup would.
    ///
    /// # Errors
    /// When the member runs, is fenced, or its log is empty or damaged.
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
        let record = log.history_file().load()?;
        if let Some(fenced) = record.as_ref().filter(|record| record.state == HistoryState::Fenced)
        {
            return Err(RecoverError::Fenced(dir.clone(), fenced.history.clone()));
        }
        let address = config.own_peer().address();
        let mut options = config.replica_options(Listen::Address(address.clone()));
        options.tls = Members::of_rules(config.member_tls_rules())?;
        Ok(Survivor {
            has_standbys: log
                .members_file()
                .read()?
                .is_some_and(|members| !members.standbys.is_empty()),
            log,
            keys: KeyFile::open(host.disk(), config).ok(),
            options,
            address,
            record,
        })
    }

    /// Returns the term and index of the last entry that the group wrote. Of two logs of one history, the one with the
    /// greater pair is more up to date.
    pub fn end(&self) -> (Term, LogIndex) {
        if !self.is_marked() {
            return (self.log.last_term(), self.log.last_index());
        }
        let start = self.log.reader().start();
        self.newest_first()
            .nth(1)
            .map_or((start.term, start.index), |entry| (entry.term, entry.index))
    }

    /// Returns whether the group has standbys. They always lag somewhat, so recovery rewinds consumers as a restore
    /// does.
    pub fn has_standbys(&self) -> bool {
        self.has_standbys
    }

    /// Returns the history (group identity) of this log, if it is committed.
    pub fn history(&self) -> Option<&History> {
        let record = self.record.as_ref().filter(|record| record.state == HistoryState::Committed);
        record.map(|record| &record.history)
    }

    /// Returns whether the member held everything that it had acknowledged.
    pub fn is_whole(&self) -> bool {
        self.log.standing() == Standing::Voter
    }

    /// The store timestamp of the last entry that has one.
    pub fn last_stored_ms(&self) -> Option<i64> {
        self.newest_first().find_map(|entry| store_timestamp_ms(&self.keys(), &entry).ok()?)
    }

    fn keys(&self) -> Arc<Keys> {
        self.keys.as_ref().map(|file| Arc::clone(file.keys())).unwrap_or_default()
    }

    fn newest_first(&self) -> impl Iterator<Item = StoredEntry> {
        let reader = self.log.reader();
        let indexes = (reader.first_index().0..=reader.last_index().0).rev().map(LogIndex);
        indexes
            .take(TIMESTAMP_ENTRIES_MAX)
            .filter_map(move |index| reader.entries_between(index, index, 0).ok()?.pop())
    }

    /// Builds the restore marker's payload for entry `index`, with the timestamp and key of the last payload.
    fn mark(&self, index: u64) -> Result<Bytes, KeyError> {
        let plain = mark_payload(self.last_stored_ms().unwrap_or_else(raftmq_base::clock::now_ms));
        let seal = match self
            .newest_first()
            .find(|it| it.kind == EntryKind::Normal && !it.payload.is_empty())
        {
            Some(last) => Envelope::of(&last.payload).ok().map(|it| it.seal),
            None => self.keys.as_ref().and_then(KeyFile::seal),
        };
        seal.map_or(Ok(plain.clone()), |seal| {
            self.keys().encrypt(seal, index, &plain).map(Bytes::from)
        })
    }

    /// Returns whether an interrupted recovery has already appended the restore marker.
    fn is_marked(&self) -> bool {
        let is_mark =
            |last: StoredEntry| self.mark(last.index.0).is_ok_and(|mark| mark == last.payload);
        self.has_standbys && self.newest_first().next().is_some_and(is_mark)
    }

    /// The Raft ids and addresses of the group's other members that run and have entries.
    pub async fn running_peers(&self) -> Result<BTreeMap<u64, String>, RecoverError> {
        Ok(forced::running_peers(&self.log, &self.options).await?)
    }

    /// Forces a new group from this log, with this member as its only voter. Returns the new history.
    ///
    /// # Errors
    /// If a disk operation fails. The call can be retried.
    pub async fn recover(mut self) -> Result<History, RecoverError> {
        let needs_mark = self.has_standbys && !self.is_marked();
        mistake!(RecoversStandbyUnmarked => let needs_mark = false);
        let mark = needs_mark.then(|| self.mark(self.log.last_index().0 + 1)).transpose()?;
        Ok(forced::begin_successor(&mut self.log, &self.options, self.address, mark).await?)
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
    Ok(log.set_standing(Standing::Founding)?)
}
