//! Observes the members during a run, and examines their disks afterwards.
//!
//! Invariant: observing changes nothing. It only reads, and takes no virtual time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use madsim::task::NodeId;
use raft_log::fault::Loss;
use raftmq_protocol::names::{dead_letter_topic, retry_topic};
use raftmq_state_machine::state::State;
use tokio::time::sleep;

use super::World;
use super::total_power_loss::SurvivingLogs;
use crate::cluster::{self, Cluster, Member};
use crate::faults::Kind;
use crate::features::Feature;
use crate::history::Queue;
use crate::invariants::Findings;
use crate::invariants::accurate_timestamps;
use crate::invariants::archived_in_time;
use crate::invariants::bounded_memory;
use crate::invariants::consumer_retries::RetryCheck;
use crate::invariants::delayed_once;
use crate::invariants::derived_files;
use crate::invariants::durable_votes::DurableVotes;
use crate::invariants::equal_logs::{EqualLogs, Stored};
use crate::invariants::equal_state::EqualState;
use crate::invariants::monotonic_timestamps::rewinds_ms;
use crate::invariants::newest_registration::NewestRegistration;
use crate::invariants::no_false_disk_loss;
use crate::invariants::offsets_after_delivery;
use crate::invariants::one_leader::OneLeader;
use crate::invariants::readable::{self, ReadFailure, Verified};
use crate::invariants::retired_keys;
use crate::invariants::sent_bytes;
use crate::invariants::timer_delivery::DeliveredTimer;
use crate::invariants::transaction_outcomes::in_topic;
use crate::invariants::{no_plaintext, retention_time};
use crate::machine::segments;
use crate::oracle::{self, LoggedMessage};
use crate::workload::{
    CONSUMER_GROUP, DEDUP_TOPIC, LITE_PARENT_TOPIC, POP_TOPIC, RECREATED_GROUP, RECREATED_TOPIC,
    TIMER_WORKLOAD_TOPIC, TOPIC, TRANSACTION_TOPIC, message,
};

const READABLE: &str = "a stopped member's log can be opened";
const KEPT: &str = "what is committed survives the loss of all power";
/// The longest time for known damage to be repaired while all members run.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(30);
const REPAIR_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often the members are observed.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// What was observed of one group.
#[derive(Default)]
pub(super) struct Group {
    one_leader: OneLeader,
    durable_votes: DurableVotes,
    pub(super) equal_state: EqualState,
    pub(super) equal_logs: EqualLogs,
    /// The last traced (term, leader, serving) of each member.
    noted: BTreeMap<usize, (u64, Option<u64>, bool)>,
}

pub(super) struct Observations {
    pub(super) groups: Vec<Group>,
    newest_registration: NewestRegistration,
    /// Set in the run's final phase: the machines whose log is not the group's. In that phase only entries and states
    /// are compared.
    pub(super) strangers: Option<BTreeSet<usize>>,
}

/// The observer of a run; see the module.
pub(super) struct Inspector {
    seen: Arc<Mutex<Observations>>,
}

impl Inspector {
    /// Observes the members from now on.
    pub(super) fn start(world: &World) -> Inspector {
        let groups = (0..world.parameters.groups).map(|_| Group::default()).collect();
        // A registration is seen a moment after it was accepted.
        let expiry = Duration::from_millis(world.parameters.broker_expiry_ms) - 2 * POLL_INTERVAL;
        let newest_registration = NewestRegistration::new(expiry);
        let seen =
            Arc::new(Mutex::new(Observations { groups, newest_registration, strangers: None }));
        let (cluster, findings) = (Arc::clone(&world.cluster), world.findings.clone());
        let shared = Arc::clone(&seen);
        tokio::spawn(async move {
            loop {
                shared.lock().unwrap_or_else(PoisonError::into_inner).look(&cluster, &findings);
                sleep(POLL_INTERVAL).await;
            }
        });
        Inspector { seen }
    }

    pub(super) fn seen(&self) -> MutexGuard<'_, Observations> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of terms with a leader, and the number of indexes at which states were compared.
    pub(super) fn looked_at(&self) -> (usize, usize) {
        let seen = self.seen();
        let terms = seen.groups.iter().map(|group| group.one_leader.terms()).sum();
        (terms, seen.groups.iter().map(|group| group.equal_state.indexes()).sum())
    }

    /// Reads all queues on every member. A member that has to repair its log first gets a limited time for that.
    pub(super) async fn read_everywhere(&self, world: &World) {
        let mut end = world.trace.elapsed() + REPAIR_TIMEOUT;
        for (group, member) in (0..world.parameters.groups)
            .flat_map(|group| world.cluster.members.iter().map(move |member| (group, member)))
        {
            // Reading the archive has a time limit of its own.
            let began = world.trace.elapsed();
            world.fetch_archived(member, group).await;
            end += world.trace.elapsed().saturating_sub(began);
            let mut verified = Verified::new();
            while let Err(unread) = self.read_on(member, group, world, &mut verified) {
                match unread {
                    ReadFailure::NotYet(_) if world.trace.elapsed() < end => {
                        sleep(REPAIR_POLL_INTERVAL).await;
                    }
                    ReadFailure::NotYet(what) | ReadFailure::Wrong(what) => {
                        let what = format!("{}: {what}", member.machine.name);
                        return world.findings.report(readable::READABLE, what);
                    }
                }
            }
        }
    }

    fn read_on(
        &self,
        member: &Member,
        group: usize,
        world: &World,
        verified: &mut Verified,
    ) -> Result<(), ReadFailure> {
        let is_away = || ReadFailure::NotYet("it does not run".to_owned());
        let live = member.live(group).ok_or_else(is_away)?;
        if member.machine.has_diverged_state(group, live.view.applied().0) {
            return Ok(());
        }
        let mut seen = self.seen();
        seen.look(&world.cluster, &world.findings);
        let read = readable::read(&live.view, seen.groups[group].equal_logs.entries(), verified);
        // A process that hit an unreadable page would have crashed before returning any data.
        if !member.is_there() {
            verified.clear();
            return Err(is_away());
        }
        read
    }

    /// Waits until the members have found and repaired the damage on their disks, for a limited time.
    pub(super) async fn until_repaired(&self, world: &World) {
        let disks_lose = |kind: Kind| kind.damages_log() || kind == Kind::UnreadableDerived;
        if !world.parameters.kinds().any(disks_lose) {
            return;
        }
        let end = world.trace.elapsed() + REPAIR_TIMEOUT;
        while is_repairing(world) && world.trace.elapsed() < end {
            sleep(REPAIR_POLL_INTERVAL).await;
        }
    }

    /// Observes the running members for the last time and compares their states. By now at least one member has
    /// applied every acknowledged entry.
    pub(super) fn look(&self, world: &World) {
        let mut seen = self.seen();
        seen.look(&world.cluster, &world.findings);
        for ((node, group), held) in raftmq_replication::observe::take_held() {
            let name = format!("{}'s {group}", name_of(&world.cluster, node));
            let memory = &world.cluster.members[0].memory;
            bounded_memory::check(&name, &held, memory, &world.findings);
        }
        for member in &world.cluster.members {
            for (number, group) in seen.groups.iter_mut().enumerate() {
                let Some(live) = member.live(number) else { continue };
                let (name, applied) = (&member.machine.name, live.view.applied().0);
                if member.machine.has_diverged_state(number, applied) {
                    // The injected divergence is still undetected: no member has led since, or applied enough for a
                    // comparison.
                    continue;
                }
                group.equal_state.seen(name, applied, live.view.digest(), &world.findings);
                derived_files::check(name, &live.view, &world.findings);
                if world.parameters.light_queues {
                    let (queues, parameters) = (&world.light_queues, &world.parameters);
                    queues.look(name, number, &live.view, parameters, &world.findings);
                }
            }
        }
    }

    /// Examines the stopped members' disks, and checks the clients' history against them.
    pub(super) fn examine(&self, world: &World, left: Option<&SurvivingLogs>) {
        self.examine_storage(world);
        if world.parameters.ends_in_power_loss {
            return self.examine_left(world, left);
        }
        let mut seen = self.seen();
        let (mut placed, mut given_up, mut committed) = (Vec::new(), Vec::new(), Vec::new());
        let elapsed_ms = world.trace.elapsed().as_millis() as i64;
        let began_ms = raftmq_base::clock::now_ms() - elapsed_ms;
        let mut delivered_timers = Vec::new();
        let (mut removed_pop, mut removed_lite) = (BTreeSet::new(), BTreeSet::new());
        let mut progress = BTreeMap::new();
        for (number, group) in seen.groups.iter_mut().enumerate() {
            group.on_disks(number, world, READABLE);
            let (stored, below, state) = group.rebuilt(number, world);
            placed.extend(placed_in(number, &stored, world));
            given_up.push(below);
            let sends = world.history.sends(world.trace.elapsed());
            if !world.counts.has_struck(Kind::ClockJump) {
                accurate_timestamps::judge(number, &stored, &sends, began_ms, &world.findings);
            }
            let levels_ms = world.parameters.delay_levels_s.map(|seconds| seconds as i64 * 1_000);
            let bytes_max = world.parameters.body_bytes_max;
            let number_of = |body: &[u8]| message::number_of(body, bytes_max);
            committed.extend(in_topic(&stored, TRANSACTION_TOPIC).map(number_of));
            let removed = &stored[..stored.partition_point(|record| record.position < below)];
            removed_pop.extend(in_topic(removed, POP_TOPIC).filter_map(number_of));
            removed_lite.extend(in_topic(removed, LITE_PARENT_TOPIC).filter_map(number_of));
            let deduplicated = stored.iter().filter(|record| record.topic == DEDUP_TOPIC);
            // Deduplication covers only the part of the log that is on local disks.
            let local = state.local_position().0.cast_signed();
            world.told.judge(number, deduplicated, number_of, local, &world.findings);
            world.light_queues.judge(number, &stored, number_of, below, &world.findings);
            let timers = stored.iter().filter(|record| record.topic == TIMER_WORKLOAD_TOPIC);
            delivered_timers.extend(timers.map(|record| DeliveredTimer {
                number: number_of(&record.body),
                store_timestamp_ms: record.store_timestamp_ms,
            }));
            retention_time::judge(group.equal_logs.entries(), &world.parameters, &world.findings);
            sent_bytes::judge(group.equal_logs.entries(), bytes_max, &world.findings);
            let delayed = delayed_once::Delayed {
                stored: &stored,
                deleted: &[RECREATED_TOPIC, &retry_topic(RECREATED_GROUP)],
                levels_ms,
                schedule: state.schedule(),
                number_of: &number_of,
            };
            delayed.judge(number, &sends, &world.findings);
            consumer_retries(number, &stored, below, &state, world);
            let reached = state.offsets().progress(CONSUMER_GROUP, TOPIC).into_iter().flatten();
            progress.extend(reached.map(|(id, at)| (Queue { group: number, id: *id }, *at)));
        }
        let sends = world.history.sends(world.trace.elapsed());
        let deliveries = world.history.deliveries();
        oracle::judge(&sends, &deliveries, &placed, &given_up, &world.findings);
        offsets_after_delivery::judge(&progress, &placed, &deliveries, &given_up, &world.findings);
        world.no_gap.judge(&placed, &world.findings);
        world.outcomes.judge(&committed, &world.findings);
        world.timers.judge(&delivered_timers, &world.findings);
        let rewinds =
            Vec::from_iter(seen.groups.iter().flat_map(|it| rewinds_ms(it.equal_logs.entries())));
        world.pop_messages.judge_overlaps(&rewinds, &world.findings);
        world.lite_messages.judge_overlaps(&rewinds, &world.findings);
        world.pop_messages.judge(&removed_pop, &world.findings);
        world.lite_messages.judge(&removed_lite, &world.findings);
        if world.parameters.flush_async {
            return;
        }
        for member in &world.cluster.members {
            // A repair whose sync failed is only in the page cache. A member would repeat it after the power loss, but
            // no process runs now.
            member.machine.disk.persist_failed_repairs();
            member.machine.disk.restart(Loss::All);
        }
        for (number, group) in seen.groups.iter_mut().enumerate() {
            group.is_kept(number, world);
        }
    }
}

impl Inspector {
    /// Counts the features whose effects are visible on disks and in the archive, and searches for plaintext.
    fn examine_storage(&self, world: &World) {
        let (cluster, keys) = (&world.cluster, self.seen().groups[0].equal_logs.keys_used().len());
        let objects = Vec::from_iter(cluster.object_store.objects.0.lock().keys().cloned());
        let is_spread = |it: &Member| segments::is_spread(&it.machine.disk, &it.log_dirs[0]);
        let marks = [
            (Feature::Encryption, keys > 0),
            (Feature::KeyChange, keys > 1),
            (Feature::Archive, !objects.is_empty()),
            (Feature::LostObjects, !cluster.object_store.spoiled.lock().is_empty()),
            (Feature::Pruning, objects.iter().any(|name| name.ends_with("/floor"))),
            (Feature::Standbys, cluster.memberships.has_switched()),
            (Feature::Disks, cluster.members.iter().any(is_spread)),
            (
                Feature::Members,
                world.parameters.changes_members() && cluster.memberships.newest().version > 1,
            ),
        ];
        marks
            .iter()
            .filter(|(_, is_there)| *is_there)
            .for_each(|(feature, _)| cluster.work.did(*feature));
        if world.parameters.has(Feature::Encryption) {
            no_plaintext::check(cluster);
        }
        for (number, group) in self.seen().groups.iter().enumerate() {
            archived_in_time::judge_pruning(cluster, number);
            retired_keys::check(cluster, number, &group.equal_logs.keys_used());
        }
    }

    /// Compares the logs of the stopped members with the committed entries.
    pub(super) fn compare_disks(&self, world: &World) {
        for (number, group) in self.seen().groups.iter_mut().enumerate() {
            group.on_disks(number, world, READABLE);
        }
    }

    /// Like `examine`, but after all machines lost power, when acknowledged writes may be lost.
    fn examine_left(&self, world: &World, left: Option<&SurvivingLogs>) {
        for (number, group) in self.seen().groups.iter_mut().enumerate() {
            group.on_disks(number, world, READABLE);
            let digest = |index| group.equal_state.digest(index);
            let (stored, given_up, _) = group.equal_logs.rebuild(digest, &world.findings);
            if let Some(left) = left {
                world.judge_left(left, number, &stored, given_up);
            }
        }
    }
}

impl Group {
    /// Replays the group's log. Returns its records, the position below which retention removed everything, and the
    /// resulting state.
    fn rebuilt(&self, number: usize, world: &World) -> (Vec<Stored>, i64, State) {
        let digest = |index| self.equal_state.digest(index);
        let (stored, given_up, state) = self.equal_logs.rebuild(digest, &world.findings);
        world.topics[number].judge(&state, &world.findings);
        (stored, given_up, state)
    }

    /// Checks that after a loss of all power a majority still has all committed entries.
    fn is_kept(&mut self, number: usize, world: &World) {
        let last = self.on_disks(number, world, KEPT);
        let committed = self.equal_logs.committed();
        let holders = last.iter().filter(|last| **last >= committed).count();
        let quorum = world.cluster.members.len() / 2 + 1;
        if holders < quorum {
            let what = format!("{holders} members of {quorum} hold entry {committed}: {last:?}");
            world.findings.report(KEPT, what);
        }
    }

    /// Compares the logs on all disks with the committed entries. Returns the last index on each disk.
    fn on_disks(&mut self, group: usize, world: &World, invariant: &'static str) -> Vec<u64> {
        let mut last = Vec::new();
        for (number, member) in world.cluster.members.iter().enumerate() {
            let (machine, dir) = (&member.machine, &member.log_dirs[group]);
            let options = world.cluster.log_options(number, group);
            let (name, findings) = (&machine.name, &world.findings);
            match self.equal_logs.on_disk(name, &machine.disk, dir, options, findings) {
                Ok(index) => last.push(index),
                Err(error) => findings.report(invariant, format!("{name}: {error}")),
            }
        }
        last
    }

    fn look(&mut self, group: usize, cluster: &Cluster, findings: &Findings) {
        for (number, member) in cluster.members.iter().enumerate() {
            let name = &member.machine.name;
            let Some(status) = member.status(group) else { continue };
            self.one_leader.seen(&status, findings);
            no_false_disk_loss::seen(&member.machine, group, &status, findings);
            let disks = cluster.members.iter();
            let disks = disks.map(|member| (&member.machine, member.log_dirs[group].as_path()));
            self.durable_votes.seen(&status, disks, &cluster.memberships, findings);
            if let Some(live) = member.live(group) {
                cluster.memberships.is_used(number, &live.members.borrow());
            }
            let place = (status.term.0, status.leader, status.serving);
            if self.noted.insert(number, place) != Some(place) {
                let group = cluster::group_name(group);
                cluster.trace.note(format_args!(
                    "{name} is {:?} of {group} in term {}, leader {:?}, serving {}",
                    status.role, status.term, status.leader, status.serving
                ));
                if status.serving {
                    let term = status.term;
                    cluster.trace.tell(format_args!("{name} leads {group} in term {term}"));
                }
            }
        }
    }
}

/// Returns whether any member still has unrepaired data. This check reads the logs. A process that hits an unreadable
/// page exits, and repairs the page after its restart. It then has to catch up from its last checkpoint.
fn is_repairing(world: &World) -> bool {
    let cluster = &world.cluster;
    let applied = |member: &Member, group| member.live(group).map(|live| live.view.applied());
    let furthest: Vec<_> = (0..world.parameters.groups)
        .map(|group| cluster.members.iter().filter_map(|member| applied(member, group)).max())
        .collect();
    cluster.has_repairable_flips()
        || cluster.members.iter().enumerate().any(|(number, member)| {
            let lacks = |group| {
                let live = member.live(group);
                live.is_some_and(|live| derived_files::is_being_repaired(&live.view))
                    || applied(member, group) < furthest[group]
                    || cluster.lacks_head(number, group)
            };
            // Evaluated first, because the reads in `lacks` may end a process, which `is_there` then shows.
            (0..world.parameters.groups).any(lacks) || !member.is_there()
        })
}

/// Checks what became of the messages that consumers sent back.
fn consumer_retries(group: usize, stored: &[Stored], given_up: i64, state: &State, world: &World) {
    let (retry, dead) = (retry_topic(CONSUMER_GROUP), dead_letter_topic(CONSUMER_GROUP));
    let progress =
        |topic| state.offsets().progress(CONSUMER_GROUP, topic).cloned().unwrap_or_default();
    let check = RetryCheck {
        group,
        stored,
        topics: [TOPIC, &retry, &dead],
        progress: [progress(TOPIC), progress(&retry)],
        answers: &world.history.answers(),
        attempts_max: world.parameters.attempts_max.unwrap_or(0),
        given_up,
    };
    check.judge(&world.findings);
}

/// Returns the locations of the main topic's messages in a group's log.
fn placed_in(group: usize, stored: &[Stored], world: &World) -> Vec<LoggedMessage> {
    let placed = stored.iter().filter(|stored| stored.topic == TOPIC).map(|stored| LoggedMessage {
        message: message::number_of(&stored.body, world.parameters.body_bytes_max),
        queue: Queue { group, id: stored.queue_id },
        offset: stored.offset,
        position: stored.position,
    });
    placed.collect()
}

impl Observations {
    pub(super) fn look(&mut self, cluster: &Cluster, findings: &Findings) {
        cluster.update_recovered();
        let is_epilogue = self.strangers.is_some();
        let strangers = self.strangers.iter().flatten();
        let strangers = Vec::from_iter(strangers.map(|number| cluster.members[*number].node));
        // A group that the final phase adds has one member, so there is nothing to compare.
        let is_compared = |node: &NodeId, group: &str| {
            !strangers.contains(node) && cluster::group_of(group).is_some()
        };
        let applied = raftmq_state_machine::observe::take_applied().into_iter();
        for ((node, group), entry) in applied.filter(|((node, group), _)| is_compared(node, group))
        {
            let logs = &mut self.group(&group).equal_logs;
            let known = logs.entries().len();
            logs.seen(name_of(cluster, node), entry, findings);
            for new in &logs.entries()[known..] {
                cluster.work.count_entry(new, &cluster.parameters);
                retention_time::seen(cluster, new);
                // Skip the check in the final phase, which may fill the disks.
                if !is_epilogue {
                    archived_in_time::seen(cluster, &group, new);
                }
            }
        }
        cluster.work.count_origins();
        for ((node, group), index, digest) in raftmq_state_machine::observe::take_digests() {
            if is_compared(&node, &group) && !has_diverged_state(cluster, node, &group, index.0) {
                let states = &mut self.group(&group).equal_state;
                states.seen(name_of(cluster, node), index.0, digest, findings);
            }
        }
        if is_epilogue {
            return;
        }
        for mastery in raftmq_namesrv::observe::take_masteries() {
            self.newest_registration.seen(mastery, cluster.trace.elapsed(), findings);
        }
        for (number, group) in self.groups.iter_mut().enumerate() {
            group.look(number, cluster, findings);
        }
    }

    fn group(&mut self, name: &str) -> &mut Group {
        let number = cluster::group_of(name).expect("there are no other groups");
        &mut self.groups[number]
    }
}

fn name_of(cluster: &Cluster, node: NodeId) -> &str {
    let member = cluster.members.iter().find(|member| member.node == node);
    member.map_or("a stranger", |member| member.machine.name.as_str())
}

fn has_diverged_state(cluster: &Cluster, node: NodeId, group: &str, index: u64) -> bool {
    let number = cluster::group_of(group).expect("there are no other groups");
    let member = cluster.members.iter().find(|member| member.node == node);
    member.is_some_and(|member| member.machine.has_diverged_state(number, index))
}
