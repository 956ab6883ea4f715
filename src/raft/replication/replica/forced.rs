//! Forced recovery: rebuilds the group from the log of one stopped member, which becomes the only voter.
//!
//! Invariant: the successor history is durable before the member can lead alone. After a crash in between, the member
//! refuses its old peers and waits, and the recovery can be run again.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use raft::Storage as _;
use raft::eraftpb::{Entry, HardState};
use raft_log::{
    Disk, GroupMembers, History, HistoryRecord, HistoryState, Log, LogIndex, RecoveryState,
};

use super::start::{has_entries, membership_of};
use crate::base::options::{ReplicaOptions, StartError};
use crate::peers::admission::Admission;
use crate::peers::identity::identity_of;
use crate::peers::{Roster, dial};

/// How far a forced recovery raises the term and the membership version. The lost members may have advanced without the
/// survivor, and a name server without history support gives broker id 0 to the highest term.
const LEAP: u64 = 1_000;

/// A peer of a stopped member that runs and has entries.
#[derive(Debug, Clone)]
pub struct RunningPeer {
    pub id: u64,
    pub address: String,
    /// Whether a successor has replaced its history.
    pub is_fenced: bool,
    /// The history of a standby that is not fenced, and the term and index of its last entry.
    pub standby: Option<(History, (u64, u64))>,
}

/// Makes the log the beginning of `history`, with `first_payload` as its first entry. `addresses` has this member's,
/// and those of the members that become voters once they have caught up.
pub async fn begin<D: Disk>(
    log: &mut Log<D>,
    options: &ReplicaOptions,
    history: &History,
    addresses: BTreeMap<u64, String>,
    first_payload: Bytes,
) -> Result<(), StartError> {
    debug_assert!(log.last_index() > LogIndex(0), "an empty log has nothing to recover");
    let version = membership_of(log, options)?.version + LEAP;
    // The member has peers before it has rebuilt the state that would show this.
    if options.requires_proofs {
        log.members_file().require_proofs()?;
    }
    log.history_file().store(&HistoryRecord::new(HistoryState::Committed, history.clone()))?;
    let hard_state = log.initial_state()?.hard_state;
    let (index, term) = (log.last_index().0 + 1, hard_state.term.max(log.last_term().0) + LEAP);
    log.set_hard_state(HardState { term, vote: 0, ..hard_state });
    log.begin_sync().await?;
    log.append(&[Entry { index, term, data: first_payload, ..Entry::default() }])?;
    log.begin_sync().await?;
    log.set_recovery_state(RecoveryState::Voter)?;
    let mut members = GroupMembers::first(addresses.keys().copied().collect(), addresses);
    (members.version, members.voters) = (version, [options.member].into());
    Ok(log.members_file().write(&members)?)
}

/// Returns the membership of a stopped member.
pub fn members<D: Disk>(
    log: &Log<D>,
    options: &ReplicaOptions,
) -> Result<GroupMembers, StartError> {
    membership_of(log, options)
}

/// Returns the peers of a stopped member that run and have entries.
pub async fn running_peers<D: Disk>(
    log: &Log<D>,
    options: &ReplicaOptions,
) -> Result<Vec<RunningPeer>, StartError> {
    let membership = membership_of(log, options)?;
    let roster = Roster::open(options, membership, log.history_file(), has_entries(log))?;
    let admission = Admission::open(options, &log.members_file(), has_entries(log))?;
    Ok(running_in(roster, admission, options).await)
}

/// Returns the configured peers that run and have entries, for a member that has no log yet.
pub async fn running_configured_peers(options: &ReplicaOptions) -> Vec<RunningPeer> {
    running_in(Roster::without_log(options), Admission::without_log(options), options).await
}

async fn running_in(
    roster: Arc<Roster>,
    admission: Admission,
    options: &ReplicaOptions,
) -> Vec<RunningPeer> {
    let (table, identity) = (roster.table(), &identity_of(options, roster, admission));
    let asked = Vec::from_iter(table.values().map(|peer| async move {
        let (address, report) = dial::find_running(identity, peer).await?;
        let history = History::decode(&report.history)
            .filter(|_| report.standby_term > 0 && !report.is_fenced);
        let standby = history.map(|it| (it, (report.standby_term, report.standby_index)));
        Some(RunningPeer { id: peer.id, address, is_fenced: report.is_fenced, standby })
    }));
    futures_util::future::join_all(asked).await.into_iter().flatten().collect()
}
