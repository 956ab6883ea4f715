//! Opens a member's log before its raft node runs, and repairs it if it is damaged.
//!
//! Invariant: the returned log is intact. Until then, this member only serves its peers' repair requests.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use raft::Storage as _;
use raft_log::{
    BoundarySnapshot, Damage, DamagedEntry, DamagedLog, Disk, HeadlessLog, HistoryFile, Log,
    LogError, LogIndex, LogOptions, MembersFile, Opened, Patch, Position,
};
use raftmq_base::log_throttle::LogThrottle;
use raftmq_base::member_name::MemberName;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::sleep;

use super::ask::{RepairError, fetch_snapshot, fill};
use super::repairer::{Repairer, check_unapplied};
use crate::base::options::{Listen, ReplicaOptions, StartError};
use crate::base::status::ReplicaStatus;
use crate::peers::admission::Admission;
use crate::peers::dial::Backoff;
use crate::peers::identity::{Identity, identity_of};
use crate::peers::peer::PeerTable;
use crate::peers::source::{EntrySource, LiveLog};
use crate::peers::{RepairServer, Roster, listen};

/// Opens the log in `dir`. Damaged parts are fetched from the peers in `options`, for as long as
/// that takes. The socket that was bound meanwhile is left in `options`.
///
/// # Errors
/// When the log cannot be used, or no member has the missing part any more.
pub async fn open_log<D: Disk>(
    disk: D,
    dir: &Path,
    log_options: LogOptions,
    options: &mut ReplicaOptions,
) -> Result<Log<D>, StartError> {
    let members = MembersFile::new(disk.clone(), dir);
    let history = HistoryFile::new(disk.clone(), dir);
    let mut opened = match Log::examine(disk, dir, log_options)? {
        Opened::Whole(log) => return Ok(log),
        lacking => lacking,
    };
    let stage = StartupRepair::new(options, members, history)?;
    let listener = listen(options).await?;
    // Repair progress: the position up to which the log is intact, and whether the starting snapshot is too. The flag
    // is needed because that snapshot and the first entry share a position.
    let mut whole_to = None;
    loop {
        let reached = match &opened {
            Opened::Whole(_) => None,
            Opened::Headless(log) => Some(((log.position(), false), log.error())),
            Opened::Damaged(log) => {
                Some(((log.damage().before.position, true), log.damage().error()))
            }
        };
        if let Some((place, error)) = reached {
            // If a repaired range is corrupt again, the disk is losing writes, so fail.
            if whole_to.is_some_and(|before| place <= before) {
                return Err(error.into());
            }
            whole_to = Some(place);
        }
        opened = match opened {
            Opened::Whole(log) => {
                options.listen = Listen::Bound(listener);
                return Ok(log);
            }
            Opened::Headless(log) => {
                inject_bug!(EndsWithoutSnapshot => return Err(log.error().into()));
                stage.find_head(&listener, Arc::new(log)).await?
            }
            Opened::Damaged(log) => stage.repair(&listener, log).await?,
        };
    }
}

/// The result of repairing an open log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MendedLog {
    /// Everything that raft reads at startup is intact.
    Whole,
    /// The group has overwritten the corrupt entries, or retention has deleted them. The caller reopens the log with
    /// this position marked as suspect, and [`open_log`] then removes those entries.
    GivenUp(Position),
}

/// Repairs the known corruption in an open log, and any corruption after `applied`, because raft reads those entries at
/// startup and cannot wait for a repair.
///
/// # Errors
/// When the log is damaged and the member has no peers, or a write or sync of the repair fails.
pub async fn mend_log<D: Disk>(
    log: &Log<D>,
    applied: LogIndex,
    options: &mut ReplicaOptions,
) -> Result<MendedLog, StartError> {
    let reader = log.reader();
    check_unapplied(&reader, applied).await?;
    let Some(first) = reader.damaged().into_iter().next() else { return Ok(MendedLog::Whole) };
    let stage = StartupRepair::new(options, log.members_file(), log.history_file())?;
    if stage.identity.roster.table().is_empty() {
        let DamagedEntry { file, position, index } = first;
        let reason = format!("no member has the original entry {index}");
        return Err(StartError::Log(LogError::Corrupt { file, position, reason }));
    }
    let listener = listen(options).await?;
    let commit = LogIndex(log.initial_state()?.hard_state.commit);
    let (_status, status) = watch::channel(ReplicaStatus { commit, ..ReplicaStatus::default() });
    let source = LiveLog { reader: reader.clone(), status };
    let repairer = Repairer { identity: stage.identity.clone(), reader, progress: None };
    let hopeless =
        stage.serve_repairs_during(&listener, Arc::new(source), repairer.mend(true)).await??;
    options.listen = Listen::Bound(listener);
    match hopeless {
        None => Ok(MendedLog::Whole),
        Some(damaged) => {
            tracing::warn!(
                group = %options.group, file = %damaged.file.display(), index = %damaged.index,
                "the group has replaced or removed a damaged entry of this log: the log is opened again \
                 without it"
            );
            Ok(MendedLog::GivenUp(damaged.position))
        }
    }
}

/// How a log that lacks entries can be repaired.
enum RepairPlan {
    /// A peer has the entries.
    Entries(u64, Patch),
    /// A peer's snapshot replaces the missing entries, and the log after it is intact.
    Start(BoundarySnapshot),
    /// No member has the entries any more, and every other log starts after this one ends. Discarding this log and
    /// starting from a snapshot therefore loses nothing.
    Anew,
}

struct StartupRepair<D: Disk> {
    identity: Arc<Identity>,
    members: MembersFile<D>,
}

impl<D: Disk> StartupRepair<D> {
    fn new(
        options: &ReplicaOptions,
        members: MembersFile<D>,
        history: HistoryFile<D>,
    ) -> Result<Self, LogError> {
        let roster = Roster::open(options, members.read()?.unwrap_or_default(), history, true)?;
        let identity = identity_of(options, roster, Admission::open(options, &members, true)?);
        Ok(StartupRepair { identity: Arc::new(identity), members })
    }

    /// Awaits a repair while serving the peers' repair requests from `source` and tracking membership changes.
    async fn serve_repairs_during<T>(
        &self,
        listener: &TcpListener,
        source: Arc<dyn EntrySource>,
        repair: impl Future<Output = T>,
    ) -> Result<T, LogError> {
        let server = RepairServer::new(&self.identity, source);
        let follow_members = async {
            loop {
                self.identity.roster.wakeup.notified().await;
                if let Some(error) = self.identity.roster.lineage.take_failure() {
                    return error;
                }
                if let Err(error) = self.identity.roster.adopt(&self.members) {
                    return error;
                }
            }
        };
        let result = tokio::select! {
            biased;
            // Polled first, because a repair may remove the entries that changed the membership.
            error = follow_members => Err(error),
            repaired = repair => Ok(repaired),
            () = server.keep(listener) => unreachable!("the server accepts until it is dropped"),
        };
        server.close().await;
        result
    }

    /// Returns whether `peers` is still the full peer set. Their responses may have revealed a newer membership.
    fn is_current_peer_set(&self, peers: &PeerTable) -> bool {
        let roster = &self.identity.roster;
        !roster.has_changed() && Arc::ptr_eq(peers, &roster.table())
    }

    /// Repairs the first corrupt range. If no member has the missing entries, moves the log's start past that range, or
    /// discards the log.
    async fn repair(
        &self,
        listener: &TcpListener,
        log: Arc<DamagedLog<D>>,
    ) -> Result<Opened<D>, StartError> {
        let damage = log.damage().clone();
        tracing::warn!(
            group = %self.identity.group,
            file = %damage.file.display(),
            position = %damage.before.position,
            first = damage.before.index.0 + 1,
            last = %damage.last(),
            reason = damage.reason,
            "the log is damaged; this member rejoins once it has fetched the missing entries from peers"
        );
        let source = Arc::new(Arc::clone(&log));
        let help = self.serve_repairs_during(listener, source, self.ask(&log, &damage)).await??;
        let (peer, patch) = match help {
            RepairPlan::Entries(peer, patch) => (peer, patch),
            RepairPlan::Start(snapshot) => return Ok(log.begin_at(&snapshot)?),
            RepairPlan::Anew => return Ok(log.begin_anew()?),
        };
        let entries = patch.entries();
        let opened = log.mend(patch)?;
        tracing::info!(
            group = %self.identity.group,
            file = %damage.file.display(),
            position = %damage.before.position,
            entries,
            peer = %MemberName(peer),
            "damage in the log repaired"
        );
        Ok(opened)
    }

    /// Fetches the snapshot at the log's start. If no member has it, discards the log.
    async fn find_head(
        &self,
        listener: &TcpListener,
        log: Arc<HeadlessLog<D>>,
    ) -> Result<Opened<D>, StartError> {
        tracing::warn!(
            group = %self.identity.group, reason = %log.error(),
            "this member rejoins once it has fetched the snapshot from a peer"
        );
        self.serve_repairs_during(listener, Arc::new(Arc::clone(&log)), self.ask_for_head(&log))
            .await?
    }

    /// Asks one peer after the other for the snapshot, until one gives it or all have said that
    /// they lack it.
    async fn ask_for_head(&self, log: &HeadlessLog<D>) -> Result<Opened<D>, StartError> {
        let position = log.position();
        let mut rounds = Rounds::new(&self.identity);
        loop {
            let (mut problems, mut lacking) = (Vec::new(), 0);
            let peers = self.identity.roster.table();
            for peer in peers.values() {
                let given = match fetch_snapshot(&self.identity, peer, position).await {
                    Ok(encoded) => log.put(encoded).map_err(RepairError::from),
                    Err(problem) => Err(problem),
                };
                match given {
                    Ok(opened) => {
                        let (group, peer) = (&self.identity.group, MemberName(peer.id));
                        tracing::info!(%group, %position, %peer, "the log's first snapshot is restored");
                        return Ok(opened);
                    }
                    Err(RepairError::Log(error)) if error.fatal().is_some() => {
                        return Err(error.into());
                    }
                    Err(problem) => {
                        lacking += usize::from(matches!(problem, RepairError::NoSnapshot));
                        problems.push(format!("peer {}: {problem}", MemberName(peer.id)));
                    }
                }
            }
            if lacking == peers.len() && self.is_current_peer_set(&peers) {
                return Ok(log.begin_anew()?);
            }
            let tell = |reason: &str| {
                tracing::warn!(
                    group = %self.identity.group, %position, reason,
                    "no peer can supply the snapshot at the log's start; retrying"
                );
            };
            rounds.failed(&problems, tell).await;
        }
    }

    /// Requests the missing entries from the peers in turn, until one supplies them all, or no member has them any more
    /// and the log can start at a later position.
    async fn ask(&self, log: &DamagedLog<D>, damage: &Damage) -> Result<RepairPlan, StartError> {
        let mut rounds = Rounds::new(&self.identity);
        loop {
            let (mut problems, mut others_begin) = (Vec::new(), BTreeMap::new());
            let peers = self.identity.roster.table();
            for peer in peers.values() {
                match fill(&self.identity, peer, log).await {
                    Ok(patch) => return Ok(RepairPlan::Entries(peer.id, patch)),
                    Err(problem) => {
                        if let RepairError::Compacted(first) = problem {
                            others_begin.insert(peer.id, LogIndex(first));
                        }
                        problems.push(format!("peer {}: {problem}", MemberName(peer.id)));
                    }
                }
            }
            if others_begin.len() == peers.len() && self.is_current_peer_set(&peers) {
                // Every other member has applied the entries that are dropped.
                if others_begin.values().min().is_some_and(|&first| log.reach() < first) {
                    return Ok(RepairPlan::Anew);
                }
                if let Some(help) = self.ask_for_start(log, damage, &others_begin).await? {
                    return Ok(help);
                }
            }
            let tell = |reason: &str| {
                tracing::warn!(
                    group = %self.identity.group, file = %damage.file.display(),
                    position = %damage.before.position, reason,
                    "no peer can supply the missing entries of the log; retrying"
                );
            };
            rounds.failed(&problems, tell).await;
        }
    }

    /// Requests the starting snapshot from peers whose logs start within an intact part of this log. Returns `None` if
    /// a retry may succeed.
    async fn ask_for_start(
        &self,
        log: &DamagedLog<D>,
        damage: &Damage,
        others_begin: &BTreeMap<u64, LogIndex>,
    ) -> Result<Option<RepairPlan>, StartError> {
        let mut may_come = false;
        for (id, &first) in others_begin {
            let Some(position) = log.start_at(first)? else { continue };
            let Some(peer) = self.identity.roster.table().get(id).cloned() else { return Ok(None) };
            let given = fetch_snapshot(&self.identity, &peer, position).await;
            match given.map(|encoded| log.check_start(encoded)) {
                Ok(Ok(snapshot)) => return Ok(Some(RepairPlan::Start(snapshot))),
                // The peer's log diverges from this one before that position, so the local entries cannot follow its
                // snapshot.
                Ok(Err(LogError::BadSnapshot(_))) => {}
                Ok(Err(error)) => return Err(error.into()),
                // Retry later: the peer's log start may have moved, or the peer is down.
                Err(_) => may_come = true,
            }
        }
        match may_come {
            true => Ok(None),
            // After one of several disks was replaced, the peers' logs may start at a segment that was on that disk.
            false if log.is_lost()? => Ok(Some(RepairPlan::Anew)),
            false => Err(damage.error().into()),
        }
    }
}

/// Backoff and log throttling between rounds of repair requests.
struct Rounds {
    backoff: Backoff,
    throttle: LogThrottle,
}

impl Rounds {
    fn new(identity: &Identity) -> Rounds {
        Rounds { backoff: Backoff::new(identity.instance), throttle: LogThrottle::default() }
    }

    /// Called when no peer could help. Logs the reason if it is new, and waits before the next
    /// round.
    async fn failed(&mut self, problems: &[String], tell: impl FnOnce(&str)) {
        let reason = problems.join("; ");
        if self.throttle.is_due(reason.clone()) {
            tell(&reason);
        }
        sleep(self.backoff.next()).await;
    }
}
