//! The epilogue is the final phase of a run that has passed all checks. The group restarts from its disks, and an
//! operator misconfigures machines, recovers or restores the group, or deletes everything. Then machines restart with
//! nobody watching. No other fault is injected meanwhile.
//!
//! The pinned producer continuously sends to every machine. The group's log is what its members apply. Machines with
//! a different log (strangers) are excluded until their disks are wiped.
//!
//! Invariant: this phase ends with all machines as members of one group, whose log holds every acknowledged send of the
//! pinned producer client.

mod between_restores;
mod bootstrap;
mod cleanup;
mod grey_faults;
mod held_site;
mod operator_errors;
mod recovery;
mod restarts;
mod restore;
mod wrong_files;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use madsim::runtime::{Handle, NodeHandle};
use raft_log::GroupMembers;
use raftmq_config::TieredStorageLevel;
use raftmq_net::remoting::RemotingCommand;
use tokio::time::{Instant, sleep, timeout};

use super::World;
use super::inspect::Inspector;
use super::liveness::{self, RecoveryTimes};
use crate::clients;
use crate::cluster::{self, Cluster};
use crate::dice::Dice;
use crate::faults::{self, Kind};
use crate::features::Feature;
use crate::invariants::no_split_brain::PinnedProducerAcks;
use crate::invariants::retention_time;
use crate::workload::send_pinned;
use crate::workload::shared::Clients;

/// The only broker group: runs with this final phase have just one.
const GROUP: usize = 0;
const GOES_ON: &str = "the group goes on after what an operator did";
/// The longest wait for a step that takes no more than elections and registrations.
const STEP_LIMIT: Duration = Duration::from_secs(30);
/// The deadline for a membership change, long enough for new members to replicate the whole log.
const CHANGE_LIMIT: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The time by which all responses from killed processes have arrived, and a new leader has registered.
const QUIET: Duration = Duration::from_millis(1_200);

/// Some machines, by number.
type Machines = BTreeSet<usize>;

struct Epilogue<'a> {
    world: &'a World,
    cluster: &'a Arc<Cluster>,
    inspector: &'a Inspector,
    /// The node of the pinned producer client and the operator. No fault isolates it.
    client: NodeHandle,
    pinned_acks: PinnedProducerAcks,
    /// Whether the pinned producers leave out large bodies.
    sends_small_bodies: Arc<AtomicBool>,
    dice: Dice,
}

/// Runs the final phase of the given kind. All processes are down before and after the call.
pub(super) async fn play(kind: Kind, world: &World, inspector: &Inspector) {
    let ip = "10.0.5.1".parse().expect("an address");
    let mut epilogue = Epilogue {
        world,
        cluster: &world.cluster,
        inspector,
        client: Handle::current().create_node().name("witness").ip(ip).build(),
        pinned_acks: PinnedProducerAcks::default(),
        sends_small_bodies: Arc::default(),
        dice: Dice::of(world.parameters.seed, "epilogue"),
    };
    world.counts.struck(kind);
    world.trace.tell(format_args!("epilogue: {}", kind.name()));
    // A failing step has already reported its violation.
    let _ = epilogue.whole(kind).await;
    Handle::current().kill(epilogue.client.id());
    world.cluster.end();
    sleep(Duration::from_millis(1)).await;
    if world.findings.is_empty() {
        inspector.compare_disks(world);
    }
}

impl Epilogue<'_> {
    async fn whole(&mut self, kind: Kind) -> Option<()> {
        let all = self.all();
        self.inspector.seen().strangers = Some(Machines::new());
        self.cluster.start_name_server_again();
        for number in &all {
            let (cluster, pinned_acks) = (Arc::clone(self.cluster), self.pinned_acks.clone());
            let is_small = Arc::clone(&self.sends_small_bodies);
            drop(self.client.spawn(send_pinned(cluster, GROUP, *number, pinned_acks, is_small)));
        }
        if kind == Kind::Cleanup {
            self.cluster
                .edit_files(&all, |file| file.tiered_storage_level = TieredStorageLevel::Disable);
        }
        if kind == Kind::LateBootstrap {
            self.bootstrap_with_majority().await?;
        } else {
            self.prepare_operator_errors();
            self.start(&all);
            self.acknowledges(&all).await?;
            sleep(QUIET).await;
            self.play_grey_faults().await?;
            self.inject_operator_errors().await?;
            match kind {
                Kind::Recovery => self.recover().await?,
                Kind::Restore => self.restore().await?,
                Kind::Cleanup => self.clean_up().await?,
                _ => self.use_wrong_files().await?,
            }
        }
        if !self.change_members(&all, &all, CHANGE_LIMIT).await {
            return self.fail("not all machines become members");
        }
        self.restart_unattended().await?;
        if self.has(Feature::HeldSite) {
            self.run_held_site().await?;
            self.cluster.work.did(Feature::HeldSite);
        } else if self.has(Feature::TwoGreyFaults) {
            self.play_two_grey_faults().await?;
        }
        self.acknowledges(&all).await?;
        Handle::current().kill(self.client.id());
        liveness::converges_all(self.world, &mut RecoveryTimes::default()).await?;
        self.judge()?;
        self.inspector.read_everywhere(self.world).await;
        Some(())
    }

    /// Runs an operator task with a timeout.
    async fn operate<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(&Clients) -> T + Send + 'static,
    ) -> Option<T> {
        match timeout(STEP_LIMIT, self.world.shared.spawn(&self.client, work)).await {
            Ok(done) => done.ok(),
            Err(_) => self.fail("a request of the operator never succeeds"),
        }
    }

    fn all(&self) -> Machines {
        (0..self.cluster.members.len()).collect()
    }

    /// Returns `count` random machines.
    fn some(&mut self, count: usize) -> Machines {
        let mut some = Machines::new();
        while some.len() < count {
            some.insert(self.dice.below(self.cluster.members.len()));
        }
        some
    }

    fn start(&self, machines: &Machines) {
        machines.iter().for_each(|number| self.cluster.start_again(*number));
    }

    fn kill(&self, machines: &Machines) {
        machines.iter().for_each(|number| self.cluster.kill(*number));
    }

    /// Kills the processes and empties the disks.
    fn wipe(&self, machines: &Machines) {
        self.kill(machines);
        self.set_strangers(&Machines::new());
        self.world.trace.tell(format_args!("the machines {machines:?} get empty disks"));
        machines.iter().for_each(|number| self.cluster.members[*number].machine.lose_disk());
    }

    /// Excludes these machines' applied entries from the group's log from now on.
    fn set_strangers(&self, machines: &Machines) {
        let mut seen = self.inspector.seen();
        seen.look(self.cluster, &self.world.findings);
        seen.strangers = Some(machines.clone());
    }

    /// Cuts some machines off from the others, and perhaps from the name server.
    fn cut_off(&self, machines: &Machines, from_name_server: bool) {
        let nodes = |machines: &Machines| {
            Vec::from_iter(machines.iter().map(|number| self.cluster.members[*number].node))
        };
        let mut others = nodes(&(&self.all() - machines));
        others.extend(from_name_server.then_some(self.cluster.name_server));
        let too = if from_name_server { " and the name server" } else { "" };
        self.world.trace.tell(format_args!("{machines:?} are cut off from the others{too}"));
        self.cluster.network.split(&nodes(machines), &others);
    }

    fn heal(&self) {
        self.world.trace.tell(format_args!("network and name server are well again"));
        self.cluster.network.heal();
        self.cluster.start_name_server_again();
    }

    fn fail<T>(&self, what: &str) -> Option<T> {
        if self.world.findings.is_empty() {
            let members = liveness::describe(self.world);
            self.world.findings.report(GOES_ON, format!("{what}: {members}"));
        }
        None
    }

    /// The one of these machines that serves as leader.
    fn leader(&self, among: &Machines) -> Option<usize> {
        let serves = |number: &usize| {
            self.cluster.members[*number].status(GROUP).is_some_and(|status| status.serving)
        };
        among.iter().copied().find(serves)
    }

    /// Waits until one of these machines is the leader and a new send is acknowledged.
    async fn acknowledges(&self, among: &Machines) -> Option<usize> {
        let (began, before) = (Instant::now(), self.pinned_acks.count());
        while began.elapsed() < STEP_LIMIT && self.world.findings.is_empty() {
            if let Some(leader) = self.leader(among).filter(|_| self.pinned_acks.count() > before) {
                return Some(leader);
            }
            sleep(liveness::POLL_INTERVAL).await;
        }
        self.fail("no send is acknowledged")
    }

    /// Requests the membership `wanted` from the leader among `among`, retrying until `limit`. Returns whether the
    /// wanted machines became the voters.
    async fn change_members(&self, among: &Machines, wanted: &Machines, limit: Duration) -> bool {
        self.change_by(faults::members_request, among, wanted, limit).await
    }

    async fn change_by(
        &self,
        request: fn(&GroupMembers, &Machines) -> RemotingCommand,
        among: &Machines,
        wanted: &Machines,
        limit: Duration,
    ) -> bool {
        self.world.trace.tell(format_args!("the operator wants the voters {wanted:?}"));
        let goal: BTreeSet<u64> = wanted.iter().map(|number| *number as u64 + 1).collect();
        let began = Instant::now();
        while began.elapsed() < limit && self.world.findings.is_empty() {
            if let Some(leader) = self.leader(among)
                && let Some(live) = self.cluster.members[leader].live(GROUP)
            {
                let present = Arc::clone(&live.members.borrow());
                if present.voters == goal && !present.is_changing() {
                    return true;
                }
                let command = request(&present, wanted);
                drop(self.client.spawn(async move {
                    let client = clients::remoting();
                    // The request may be refused.
                    let _ = client
                        .invoke(&cluster::client_address(GROUP, leader), command, RETRY_INTERVAL)
                        .await;
                }));
            }
            sleep(RETRY_INTERVAL).await;
        }
        false
    }

    /// Checks that the group's log holds every acknowledged send of the pinned producer client.
    fn judge(&self) -> Option<()> {
        let (mut seen, findings) = (self.inspector.seen(), &self.world.findings);
        seen.look(self.cluster, findings);
        let entries = seen.groups[GROUP].equal_logs.entries();
        self.pinned_acks.judge(entries, self.world.parameters.body_bytes_max, findings);
        // The cleanup switches tiered storage off, and a new group starts without it.
        if !matches!(self.world.parameters.epilogue, Some(Kind::Cleanup | Kind::LateBootstrap)) {
            retention_time::judge(entries, &self.world.parameters, findings);
        }
        findings.is_empty().then_some(())
    }

    /// Truncates the expected log after `index`, and forgets the acknowledged sends in later entries.
    fn truncate_after(&self, index: u64) {
        let mut seen = self.inspector.seen();
        let group = &mut seen.groups[GROUP];
        group.equal_state.truncate_after(index);
        self.pinned_acks.give_up_from(group.equal_logs.truncate_after(index));
    }
}
