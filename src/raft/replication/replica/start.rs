//! Starts a member: aligns its state machine with its log, and spawns its tasks.

use std::sync::Arc;

use raft::{RawNode, Storage as _};
use raft_log::{Disk, ENTRY_HEADER_BYTES, GroupMembers, Log, LogReader};
use raftmq_base::member_name::MemberName;
use tokio::sync::{Notify, mpsc, watch};

use super::handle::{HandleParts, ReplicaHandle};
use crate::apply::align::align;
use crate::apply::applier::{Applier, ApplierTask};
use crate::apply::progress::Progress;
use crate::apply::snapshot_saver;
use crate::base::metrics::ReplicaMetrics;
use crate::base::options::{Listen, ReplicaOptions, StartError};
use crate::base::slog_bridge;
use crate::base::status::ReplicaStatus;
use crate::history::Bootstrap;
use crate::machine::{Machine, Sequencer};
use crate::membership::conf_change;
use crate::peers::admission::Admission;
use crate::peers::group_clock::GroupClock;
use crate::peers::identity::{Identity, identity_of};
use crate::peers::peer::PeerBounds;
use crate::peers::source::LiveLog;
use crate::peers::{Peers, Roster, heard, listen};
use crate::raft_task::disks::Disks;
use crate::raft_task::fatal::{MemberError, end_member};
use crate::raft_task::queue::{ProposalQueue, QueueBounds};
use crate::raft_task::{RaftTask, RaftTaskParts};
use crate::repair::{self, Repairer};

/// Capacity of the Raft task's command channel. Senders wait when it is full.
const COMMANDS_MAX: usize = 1024;
/// Entry size that a member accepts regardless of its own settings, because the leader's limit may differ. Members at
/// feature level 2 accept 16 MiB.
const ENTRY_BYTES_ACCEPTED: usize = 130 << 20;
/// A frame may be this much larger than the largest entry: it also holds headers, or several small
/// entries.
const FRAME_SLACK_BYTES: usize = 2 << 20;
// A frame's length has 32 bits.
const _: () = assert!(ENTRY_BYTES_ACCEPTED + FRAME_SLACK_BYTES <= u32::MAX as usize);

/// One member of a group.
pub struct Replica;

impl Replica {
    /// Starts the member on the current tokio runtime. `bootstrap` says whether a new member may bootstrap its group at
    /// once, or waits for further checks by the caller.
    ///
    /// # Errors
    /// When the settings contradict each other, the address for peers cannot be bound, or log and state machine cannot
    /// be aligned.
    pub async fn start<D, S, M>(
        bootstrap: Bootstrap,
        mut options: ReplicaOptions,
        mut log: Log<D>,
        sequencer: S,
        mut machine: M,
    ) -> Result<ReplicaHandle<S::Proposal>, StartError>
    where
        D: Disk,
        S: Sequencer,
        M: Machine<Pending = S::Pending>,
    {
        let payload_bytes_max = log.payload_bytes_max();
        options.entry_bytes_limit = options.entry_bytes_limit.min(payload_bytes_max);
        options.entry_bytes_target = options.entry_bytes_target.min(payload_bytes_max);
        // Cap uncommitted bytes at the size of the in-memory log tail, which has to hold their payloads.
        options.uncommitted_bytes_max = options.uncommitted_bytes_max.min(log.tail_bytes_max());
        options.validate()?;
        let aligned = align(&mut log, &mut machine)?;
        let (reader, snapshots) = (log.reader(), log.snapshots());
        let config = options.raft_config(aligned.applied.0);
        let heard_file = log.heard_file();
        let heard = heard_file.load();
        log.read_beside_raft();
        log.omit_snapshot_data();
        let membership = membership_of(&log, &options)?;
        refuse_without_members_file(&options, &membership, &heard)?;
        let roster =
            Roster::open(&options, membership.clone(), log.history_file(), has_entries(&log))?;
        let admission = Admission::open(&options, &log.members_file(), has_entries(&log))?;
        roster.lineage.set_bootstrap(bootstrap);
        roster.lineage.note_end(
            &membership,
            options.member,
            (log.last_term().0, log.last_index().0),
        );
        let mut raft = RawNode::new(&config, log, &slog_bridge::logger(&options.group))?;
        match membership.version {
            0 => refuse_second_group(&options, &membership)?,
            _ => conf_change::configure(&mut raft.raft, &membership)?,
        }
        let listener = listen(&mut options).await?;
        let (status, status_seen) = watch::channel(ReplicaStatus {
            member: options.member,
            first_index: reader.first_index(),
            last_index: reader.last_index(),
            first_position: reader.first_position(),
            last_position: reader.tail(),
            ..ReplicaStatus::default()
        });
        let source = LiveLog { reader: reader.clone(), status: status_seen.clone() };
        let (peers, events) = Peers::start(
            Identity {
                level: machine.level(),
                former_keys: machine.former_keys(),
                listen_addr: listener.local_addr().ok(),
                ..identity_of(&options, Arc::clone(&roster), admission)
            },
            listener,
            peer_bounds(&options),
            Arc::new(source),
            &heard,
        );
        peers.spawn(heard::keep(Arc::clone(&roster), heard_file, heard));

        let wake = Arc::clone(&roster.wakeup);
        let bounds = QueueBounds {
            proposals_max: options.waiting_proposals_max,
            bytes_max: options.waiting_bytes_max,
            wake_bytes: options.entry_bytes_target,
        };
        let queue = Arc::new(ProposalQueue::new(bounds, Arc::clone(&wake)));
        let (applier, work) = Applier::new(aligned.applied, Arc::clone(&wake));
        applier.progress().allow_compaction(machine.retained_from());
        spawn_repair_tasks(&options, &peers, &reader, applier.progress());
        let (unsaved, saving) = snapshot_saver::queue(snapshots.clone(), applier.progress());
        let applier_task = ApplierTask {
            machine,
            work,
            progress: applier.progress(),
            reader,
            snapshots,
            unsaved,
            roster: Arc::clone(&roster),
            read_bytes: usize::try_from(options.committed_bytes_max).unwrap_or(usize::MAX),
            last: (aligned.applied, aligned.term),
            #[cfg(madsim)]
            group: options.group.as_str().into(),
        };
        let (group, member) = (options.group.clone(), options.member);
        let on_fatal = Arc::clone(&options.on_fatal);
        let applying = tokio::spawn(async move {
            if let Err(error) = applier_task.run(saving).await {
                end_member(&group, member, &MemberError::Apply(error), &on_fatal);
            }
        });

        let applying_abort = applying.abort_handle();
        let (commands, commanded) = mpsc::channel(COMMANDS_MAX);
        let clock = Arc::new(GroupClock::new(Arc::clone(&roster)));
        let client_addr = options.client_addr.clone();
        let disks = Arc::new(Disks::new());
        let metrics = Arc::new(ReplicaMetrics::default());
        let identity = Arc::clone(peers.identity());
        let raft_task = RaftTask::new(RaftTaskParts {
            options,
            raft,
            peers,
            events,
            commands: commanded,
            wake,
            sequencer,
            queue: Arc::clone(&queue),
            applier,
            applying,
            status,
            metrics: Arc::clone(&metrics),
            clock: Arc::clone(&clock),
            disks: Arc::clone(&disks),
        });
        let raft_task = tokio::spawn(raft_task.run());
        Ok(ReplicaHandle::new(HandleParts {
            queue,
            weight: S::weight,
            commands,
            status: status_seen,
            identity,
            client_addr,
            metrics,
            clock,
            disks,
            raft_task: raft_task.abort_handle(),
            applying: applying_abort,
        }))
    }
}

/// Returns whether the log has ever had an entry with a payload. Otherwise it consists only of entry headers.
pub(super) fn has_entries<D: Disk>(log: &Log<D>) -> bool {
    log.tail().0 != log.last_index().0 * ENTRY_HEADER_BYTES
}

/// The stored membership, or the group's first members with their configured addresses.
pub(super) fn membership_of<D: Disk>(
    log: &Log<D>,
    options: &ReplicaOptions,
) -> Result<GroupMembers, StartError> {
    if let Some(changed) = log.members_file().read()? {
        return Ok(changed);
    }
    let own = match &options.listen {
        Listen::Address(address) => Some(address.clone()),
        Listen::Bound(listener) => listener.local_addr().ok().map(|address| address.to_string()),
    };
    let mut addresses = options.peers.clone();
    addresses.extend(own.map(|address| (options.member, address)));
    Ok(GroupMembers::first(log.initial_state()?.conf_state.voters.into_iter().collect(), addresses))
}

/// Refuses to start a group's only initial member if it has had peers but lacks the file `members`. It would elect
/// itself beside their leader.
fn refuse_without_members_file(
    options: &ReplicaOptions,
    membership: &GroupMembers,
    heard: &raft_log::HeardOf,
) -> Result<(), StartError> {
    let is_alone = membership.version == 0 && membership.is_quorum(|id| id == options.member);
    match heard.iter().find(|(_, claims)| is_alone && **claims != raft_log::Heard::default()) {
        Some((peer, _)) => Err(StartError::Options(format!(
            "the log's directory lacks the file `members`, although {} was a member: copy the leader's file there, or \
             start this member with an empty directory",
            MemberName(*peer)
        ))),
        None => Ok(()),
    }
}

/// Refuses to start if a majority of the configured members is not in the stored membership. Those members could
/// bootstrap a second group with the same name, causing a split brain.
fn refuse_second_group(
    options: &ReplicaOptions,
    membership: &GroupMembers,
) -> Result<(), StartError> {
    let strangers = options.peers.keys().filter(|member| !membership.is_member(**member)).count();
    if strangers * 2 <= options.peers.len() + 1 {
        return Ok(());
    }
    Err(StartError::Options(format!(
        "{strangers} of the configured members are not in the group that this directory belongs to; start this \
         one with the members that its group has, and add the others with raftmq admin addMember"
    )))
}

/// Spawns the background tasks that detect and repair log corruption. They stop with the peer transport.
fn spawn_repair_tasks<D: Disk>(
    options: &ReplicaOptions,
    peers: &Peers,
    reader: &LogReader<D>,
    progress: Arc<Progress>,
) {
    let hurt = Arc::new(Notify::new());
    let tell = Arc::clone(&hurt);
    reader.on_damage(move || tell.notify_one());
    // Corruption may have been detected before the callback was registered.
    hurt.notify_one();
    let repairer = Repairer {
        identity: Arc::clone(peers.identity()),
        reader: reader.clone(),
        progress: Some(progress),
    };
    peers.spawn(repairer.run(hurt));
    if let Some(pace) = options.scrub {
        peers.spawn(repair::scrub(reader.clone(), pace));
    }
}

fn peer_bounds(options: &ReplicaOptions) -> PeerBounds {
    PeerBounds {
        queue_bytes_max: options.peer_queue_bytes_max,
        frame_bytes_max: options.entry_bytes_limit.max(ENTRY_BYTES_ACCEPTED)
            + usize::try_from(options.message_bytes_max).unwrap_or(usize::MAX / 2)
            + FRAME_SLACK_BYTES,
    }
}
