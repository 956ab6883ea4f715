//! The new store: a log whose entries are all committed, with the state, indexes and snapshots that a broker derives.
//!
//! One group of entries is applied while the next one is synced.
//!
//! Invariant: an entry is applied, and a bookmark behind it is saved, only when it is durable. An entry that the log
//! has from an interrupted import is kept only if it is made again with the same bytes.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use raft::eraftpb::{Entry, HardState};
use raft_log::{
    ENTRY_HEADER_BYTES, Log, LogIndex, LogOptions, Position, RealDisk, SpreadDisk, Standing,
};
use raftmq_engine as engine;
use raftmq_engine::host::ThisMachine;
use raftmq_engine::state::payload;
use raftmq_engine::{Group, GroupOptions};
use raftmq_protocol::record;
use raftmq_replication::machine::Machine as _;
use raftmq_server::config::BrokerConfig;

use super::entries::Step;
use super::error::ImportError;
use super::marker::Marker;

/// The term of all imported entries. Members that were started empty by mistake found a group with low terms, and must
/// not take its entries for these.
const TERM: u64 = 1_000;
/// Entries are synced in groups of this size.
const GROUP_BYTES: usize = 16 << 20;

pub struct Target {
    /// Before the log, so that its files are closed while the log's lock is held.
    group: Group,
    log: Log<SpreadDisk<RealDisk>>,
    marker: Marker,
    /// The last entry that was made. The log of an interrupted import may have more.
    index: LogIndex,
    unsynced_bytes: usize,
}

impl Target {
    /// Opens the store, to go on behind so many entries.
    pub fn open(
        config: &BrokerConfig,
        marker: Marker,
        entries: u64,
    ) -> Result<Target, ImportError> {
        let (cluster, root) = (&config.broker_cluster_name, &config.store_path_root_dir);
        let mut options =
            LogOptions::new(cluster, &config.dleger_group, config.member_id(), config.voters());
        options.segment_bytes = config.mapped_file_size_commit_log;
        let log = Log::open(
            config.log_disk(&ThisMachine)?,
            &config.store_path_dledger_commit_log,
            options,
        )?;
        if log.last_index().0 < entries {
            return Err(marker.of_other_import());
        }
        let options =
            GroupOptions::of_any_log(&log, &ThisMachine, root, config.extent_bytes, Arc::new(()))?;
        let group = engine::open(options)?;
        Ok(Target { group, log, marker, index: LogIndex(entries), unsynced_bytes: 0 })
    }

    pub fn take(&mut self, step: Step) -> Result<(), ImportError> {
        match step {
            Step::Entry(payload) => self.append(payload),
            Step::Bookmark(bookmark) => self.sync().and_then(|()| self.marker.save(&bookmark)),
        }
    }

    /// Makes the store that of a full member.
    pub fn finish(mut self) -> Result<(), ImportError> {
        if self.log.last_index() != self.index {
            return Err(self.marker.of_other_import());
        }
        self.log.set_hard_state(HardState {
            term: TERM,
            commit: self.index.0,
            ..HardState::default()
        });
        self.sync()?;
        self.apply(self.index)?;
        self.log.set_standing(Standing::Voter)?;
        drop(self.group);
        self.marker.remove()
    }

    fn append(&mut self, payload: BytesMut) -> Result<(), ImportError> {
        let index = LogIndex(self.index.0 + 1);
        self.index = index;
        if index <= self.log.last_index() {
            let known = self.log.reader().entries_between(index, index, GROUP_BYTES)?.pop();
            let is_same =
                known.is_some_and(|known| known.payload == placed(payload, known.position));
            return if is_same { Ok(()) } else { Err(self.marker.of_other_import()) };
        }
        self.unsynced_bytes += payload.len();
        let position = self.log.place(self.log.tail(), payload.len());
        let data = placed(payload, position);
        self.log.append(&[Entry { index: index.0, term: TERM, data, ..Entry::default() }])?;
        if self.unsynced_bytes >= GROUP_BYTES { self.sync() } else { Ok(()) }
    }

    fn sync(&mut self) -> Result<(), ImportError> {
        let durable = self.log.durable_index();
        let ticket = self.log.begin_sync();
        self.unsynced_bytes = 0;
        self.apply(durable.min(self.index))?;
        Ok(ticket.wait()?)
    }

    fn apply(&mut self, last: LogIndex) -> Result<(), ImportError> {
        let reader = self.log.reader();
        while self.group.machine.applied() < last {
            let first = LogIndex(self.group.machine.applied().0 + 1);
            for entry in reader.entries_between(first, last, GROUP_BYTES)? {
                // Retention, and members that join later, need the state at the beginning of each segment.
                if entry.position > Position(0)
                    && entry.position == reader.segment_start(entry.position)
                    && let Some(boundary) = reader.boundary_before(entry.position)?
                {
                    self.log.snapshots().save(boundary, &self.group.machine.snapshot())?;
                }
                self.group.machine.apply(entry.into(), None);
            }
            self.group.machine.batch_applied();
        }
        let void = self.group.view.with_state(|state| state.void_entries().iter().next());
        void.map_or(Ok(()), |(index, _)| Err(ImportError::Void(index.0)))
    }
}

/// The payload for an entry at `position`.
fn placed(mut payload: BytesMut, position: Position) -> Bytes {
    let (_, start) = payload::prefix(&payload).expect("the import has made this payload");
    let first = position.0 + ENTRY_HEADER_BYTES + start as u64;
    record::set_positions(&mut payload[start..], first);
    payload.freeze()
}
