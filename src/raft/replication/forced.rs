//! Forced recovery: rebuilds the group from the log of one stopped member, which becomes the only voter.
//!
//! Invariant: the successor history is durable before the member can lead alone. After a crash in between, the member
//! refuses its old peers and waits, and the recovery can be run again.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft::Storage as _;
use raft::eraftpb::{Entry, HardState};
use raft_log::{Disk, GroupMembers, History, HistoryRecord, HistoryState, Log, LogIndex, Standing};

use super::history::random_id;
use super::options::{ReplicaOptions, StartError};
use super::peers::{Roster, dial};
use super::{has_entries, identity_of, membership_of};

/// How far a forced recovery raises the term and the membership version. The lost members may have advanced without the
/// survivor, and a name server without history support gives broker id 0 to the highest term.
const LEAP: u64 = 1_000;

/// Makes the log the beginning of a new history. `address` is where the member's peers will reach it.
/// `first_payload` becomes the history's first entry.
pub async fn begin_successor<D: Disk>(
    log: &mut Log<D>,
    options: &ReplicaOptions,
    address: String,
    first_payload: Option<Bytes>,
) -> Result<History, StartError> {
    let former = log.history_file().load()?.map(|record| record.history);
    let earliest_ms =
        former.as_ref().and_then(History::begun_ms).map_or(0, |ms| ms.saturating_add(1));
    let now_ms = raftmq_base::clock::now_ms().max(earliest_ms);
    begin(log, options, address, first_payload, |id| {
        History::successor_of(former.as_ref(), id).begun_at(now_ms)
    })
    .await
}

/// Like [`begin_successor`], but `named` builds the new history from a random id.
pub async fn begin<D: Disk>(
    log: &mut Log<D>,
    options: &ReplicaOptions,
    address: String,
    first_payload: Option<Bytes>,
    named: impl FnOnce(u64) -> History,
) -> Result<History, StartError> {
    debug_assert!(log.last_index() > LogIndex(0), "an empty log has nothing to recover");
    let version = membership_of(log, options)?.version + LEAP;
    let history = named(random_id());
    log.history_file().store(&HistoryRecord::new(HistoryState::Committed, history.clone()))?;

    let hard_state = log.initial_state()?.hard_state;
    log.set_hard_state(HardState { term: hard_state.term + LEAP, vote: 0, ..hard_state });
    log.begin_sync().await?;
    if let Some(data) = first_payload {
        let (index, term) = (log.last_index().0 + 1, hard_state.term + LEAP);
        log.append(&[Entry { index, term, data, ..Entry::default() }])?;
        log.begin_sync().await?;
    }
    log.set_standing(Standing::Voter)?;
    let mut alone =
        GroupMembers::first([options.member].into(), [(options.member, address)].into());
    alone.version = version;
    log.members_file().write(&alone)?;
    Ok(history)
}

/// Returns the ids and addresses of a stopped member's peers that are running and hold entries of the same history.
pub async fn running_peers<D: Disk>(
    log: &Log<D>,
    options: &ReplicaOptions,
) -> Result<BTreeMap<u64, String>, StartError> {
    let membership = membership_of(log, options)?;
    let roster = Roster::open(options, membership, log.history_file(), has_entries(log))?;
    let (table, identity) = (roster.table(), &identity_of(options, roster));
    let asked = table.values().map(|peer| async move {
        dial::find_running(identity, peer).await.map(|address| (peer.id, address))
    });
    Ok(futures_util::future::join_all(asked).await.into_iter().flatten().collect())
}
