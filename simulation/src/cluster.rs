//! The simulated cluster (name server, broker machines and clients) and the operations that faults use on it.
//!
//! As in production, one process on each machine runs a broker of every group. These brokers start and end
//! together and share the machine's disk.
//!
//! Invariant: every operation can be called at any time and is a no-op if the member is in the wrong state, so faults
//! may overlap. A process that reports a fatal error is killed before it does anything else. The error fails the run,
//! unless an injected fault explains it.

mod feature_settings;
mod processes;
mod settings;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::NodeId;
use raft_log::fault::{BusError, SimDisk};
use raft_log::{Fatal, GroupMembers, LogOptions};
use raftmq_broker::BrokerError;
use raftmq_config::group::BrokerGroupSettings;
use raftmq_config::{BrokerConfig, MemoryShares};
use raftmq_replication::ReplicaStatus;
use raftmq_scenario::RunRecord;
use raftmq_state_machine::GroupView;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

pub use self::feature_settings::{AMQP_PORT, ARCHIVED_HOURS, DRAIN_MS, MQTT_PORT, TIERED_HOURS};
use self::processes::{start_member, start_name_server};
pub use self::settings::{
    PeerConfig, ROUTE_SETTLE_MS, broker_settings, first_configs, name_server_access,
    trusted_networks,
};
use crate::coverage::Work;
use crate::faults::Flips;
use crate::features::Feature;
use crate::invariants::Findings;
use crate::invariants::one_membership::Memberships;
use crate::machine::Machine;
use crate::network::Network;
use crate::object_store::SimStore;
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The cluster's name.
pub const CLUSTER: &str = "simulated";
/// The names of the groups and of their brokers.
const GROUPS: [&str; 3] = ["group-a", "group-b", "group-c"];
/// The client port of the first group. The other groups have higher ports.
const CLIENT_PORT: u16 = 10_911;
const PEER_PORT: u16 = 40_911;
const PORTS_APART: u16 = 10;
/// A process that refuses to start must end within this time.
pub const REFUSAL_LIMIT: Duration = Duration::from_secs(3);
/// The name server's address.
pub const NAME_SERVER: &str = "10.0.1.1:9876";
/// The timeout for a graceful shutdown, after which the process is killed.
const STOP_LIMIT: Duration = Duration::from_secs(15);
/// The delay before a process that exited on its own is restarted, as a service manager would do.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// How often the simulation checks the processes.
const WATCH: Duration = Duration::from_millis(5);

/// What the simulation sees of a running member.
#[derive(Clone)]
pub struct Live {
    /// The member's Raft status.
    pub status: watch::Receiver<ReplicaStatus>,
    /// The member's replicated state.
    pub view: GroupView,
    /// The membership configuration that the member currently uses.
    pub members: watch::Receiver<Arc<GroupMembers>>,
}

/// The state of a machine's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Running {
    /// The process is running.
    Up,
    /// The process is paused, as by SIGSTOP.
    Paused,
    /// There is no process.
    Down,
}

/// Why a process exited on its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProcessExit {
    /// The exit code.
    pub code: i32,
    /// The error message.
    pub reason: String,
}

impl From<Fatal> for ProcessExit {
    fn from(fatal: Fatal) -> ProcessExit {
        ProcessExit { code: fatal.exit_code(), reason: fatal.to_string() }
    }
}

impl From<&BrokerError> for ProcessExit {
    fn from(error: &BrokerError) -> ProcessExit {
        ProcessExit { code: error.exit_code(), reason: format!("it does not start: {error}") }
    }
}

#[derive(Default)]
struct Slot {
    /// The running members, by group.
    live: Vec<Live>,
    stopped: bool,
    failed: Option<ProcessExit>,
}

/// A machine, with a member of every group.
pub struct Member {
    /// The simulated machine.
    pub machine: Machine,
    /// The machine's node in the simulated network.
    pub node: NodeId,
    /// The directories of the logs, by group.
    pub log_dirs: Vec<PathBuf>,
    /// The root directories of the brokers, by group.
    pub root_dirs: Vec<PathBuf>,
    /// The parts of a broker's memory budget. They are the same for every broker.
    pub memory: MemoryShares,
    /// The configurations that the next process reads, by group.
    files: watch::Sender<Vec<BrokerConfig>>,
    running: Mutex<Running>,
    slot: Arc<Mutex<Slot>>,
    /// Becomes true when the running process is asked to stop.
    stop: watch::Sender<bool>,
    /// The machine will lose power during one of its next disk calls.
    doomed: AtomicBool,
    /// The exit codes that are expected because of injected faults.
    excused: Mutex<BTreeSet<i32>>,
    /// The status with which the process last exited on its own.
    ended: Mutex<Option<ProcessExit>>,
}

impl Member {
    fn slot(&self) -> MutexGuard<'_, Slot> {
        self.slot.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The state of the machine's process.
    pub fn running(&self) -> Running {
        *self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_running(&self, running: Running) {
        *self.running.lock().unwrap_or_else(PoisonError::into_inner) = running;
    }

    /// Marks these exit codes as expected from now on, because an injected fault can cause them.
    pub fn expect_exit_codes(&self, codes: &[i32]) {
        self.excused.lock().unwrap_or_else(PoisonError::into_inner).extend(codes);
    }

    /// Returns the exit status if the process has exited on its own since the last call.
    pub fn take_ending(&self) -> Option<ProcessExit> {
        self.ended.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// The running member of a group, once it has started.
    pub fn live(&self, group: usize) -> Option<Live> {
        self.slot().live.get(group).cloned()
    }

    /// The Raft status of the member of a group.
    pub fn status(&self, group: usize) -> Option<ReplicaStatus> {
        Some(self.slot().live.get(group)?.status.borrow().clone())
    }

    /// The configuration of the member of a group.
    pub fn config(&self, group: usize) -> BrokerConfig {
        self.files.borrow()[group].clone()
    }

    /// Whether the process was asked to stop.
    pub fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }

    /// Whether the members of all groups have started.
    pub fn has_started(&self) -> bool {
        self.slot().live.len() == self.log_dirs.len()
    }

    /// Returns whether all members have started and no SIGBUS from an unreadable page is about to kill their process.
    pub fn is_there(&self) -> bool {
        self.has_started() && !self.machine.disk.has_bus_error()
    }
}

/// All nodes of a run; see the module.
pub struct Cluster {
    /// The machines.
    pub members: Vec<Member>,
    /// Tracks which machines are members of the groups.
    pub memberships: Memberships,
    /// The name server's node.
    pub name_server: NodeId,
    /// The node of the client that sends operators' requests.
    pub operator: NodeId,
    /// The network between the nodes.
    pub network: Network,
    /// The events of the run.
    pub trace: Trace,
    /// Collects invariant violations, such as a process exit that no fault explains.
    pub findings: Findings,
    /// The bit flips injected into the logs of running members.
    pub flips: Flips,
    /// The object store that holds the groups' archives.
    pub object_store: Arc<SimStore>,
    /// The timeline of the first group's leaders and of the faults, for the HTML report.
    pub run_record: parking_lot::Mutex<RunRecord>,
    /// Coverage counters of the features.
    pub work: Work,
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    name_server_up: AtomicBool,
    name_server_disk: SimDisk,
    /// Set during a power outage of all machines, to disable automatic restarts.
    dark: AtomicBool,
    /// How often all processes were ended. Each time cancels the automatic restarts that are pending.
    ends: AtomicUsize,
    /// By group, the position below which retention has removed the log.
    given_up: Mutex<Vec<i64>>,
    /// By group, the highest end offset of a deleted light queue.
    deleted_light_ends: parking_lot::Mutex<Vec<i64>>,
}

impl Cluster {
    /// Starts the name server and the brokers. `clients` are further nodes of the network.
    pub fn start(
        parameters: Arc<Parameters>,
        clients: &[NodeId],
        trace: Trace,
        findings: Findings,
    ) -> Arc<Cluster> {
        crate::clients::set_signing(parameters.has(Feature::Accounts));
        let (name_server, name_server_disk) = start_name_server(&parameters);
        let members: Vec<Member> =
            (0..parameters.members).map(|number| start_member(&parameters, number)).collect();
        let mut nodes: Vec<NodeId> = members.iter().map(|member| member.node).collect();
        let ip = "10.0.4.1".parse().expect("an address");
        let operator = Handle::current().create_node().name("operator").ip(ip).build().id();
        nodes.extend([name_server, operator]);
        nodes.extend(clients);
        let network = Network::between(nodes);
        network.set_latency_ms(parameters.network_ms);
        let name_server_up = AtomicBool::new(true);
        let given_up = Mutex::new(vec![0; parameters.groups]);
        let changing = members.iter().filter(|_| parameters.changes_members());
        let files = changing.map(|one| (one.machine.clone(), one.log_dirs[0].join("members")));
        let cluster = Arc::new(Cluster {
            memberships: Memberships::new(
                parameters.initial_members(),
                files.collect(),
                findings.clone(),
            ),
            members,
            name_server,
            operator,
            network,
            trace,
            findings,
            flips: Flips::default(),
            object_store: SimStore::attach(parameters.seed),
            run_record: RunRecord::new(parameters.members).into(),
            work: Work::default(),
            deleted_light_ends: vec![0; parameters.groups].into(),
            parameters,
            name_server_up,
            name_server_disk,
            dark: AtomicBool::new(false),
            ends: AtomicUsize::new(0),
            given_up,
        });
        tokio::spawn(watch_processes(Arc::clone(&cluster)));
        cluster
    }

    /// The number of broker groups.
    pub fn groups(&self) -> usize {
        self.parameters.groups
    }

    /// The size of a segment.
    pub fn segment_bytes(&self) -> u64 {
        self.parameters.segment_bytes
    }

    /// The member that serves as leader of a group in the highest term. `None` while no member serves.
    pub fn leader(&self, group: usize) -> Option<usize> {
        let serving = (0..self.members.len()).filter_map(|number| {
            let status = self.members[number].status(group)?;
            status.serving.then_some((status.term.0, number))
        });
        serving.max().map(|(_, number)| number)
    }

    /// The position below which retention has removed a group's log. It is remembered here, because the member
    /// that removed the log may have ended since, or have lost its disk.
    pub fn given_up(&self, group: usize) -> i64 {
        self.members.iter().for_each(|member| self.record_removals(member));
        self.retention_positions()[group]
    }

    /// The highest end offset of the light queues that a group has deleted, or 0. Remembered like [`Self::given_up`].
    pub fn deleted_light_end(&self, group: usize) -> i64 {
        self.members.iter().for_each(|member| self.record_removals(member));
        self.deleted_light_ends.lock()[group]
    }

    fn record_removals(&self, member: &Member) {
        for (group, most) in self.retention_positions().iter_mut().enumerate() {
            let Some(live) = member.live(group) else { continue };
            let position = i64::try_from(live.view.min_position().0).unwrap_or(i64::MAX);
            *most = position.max(*most);
            let end = live.view.with_state(|state| state.light_queues().begin());
            let mut ends = self.deleted_light_ends.lock();
            ends[group] = end.max(ends[group]);
        }
    }

    fn retention_positions(&self) -> MutexGuard<'_, Vec<i64>> {
        self.given_up.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The members whose process runs.
    pub fn up(&self) -> Vec<usize> {
        let up = |number: &usize| self.members[*number].running() == Running::Up;
        (0..self.members.len()).filter(up).collect()
    }

    /// Kills the process. What it wrote stays in the machine's page cache.
    pub fn kill(&self, number: usize) {
        let member = &self.members[number];
        if member.running() == Running::Down {
            return;
        }
        self.trace.tell(format_args!("{} is killed", member.machine.name));
        self.end_process(member);
        member.machine.process_ended();
    }

    /// Cuts the machine's power, whether or not its process runs.
    pub fn lose_power(&self, number: usize) {
        let member = &self.members[number];
        self.trace.tell(format_args!("{} loses power", member.machine.name));
        self.end_process(member);
        member.machine.lose_power();
    }

    /// Returns whether one more machine may lose power. With `ASYNC_FLUSH` a power loss drops unsynced writes, so a
    /// majority must still have all data.
    pub fn may_lose_power(&self) -> bool {
        let forgot = self.members.iter().filter(|member| !member.machine.has_all_data()).count();
        !self.parameters.flush_async || forgot < (self.members.len() - 1) / 2
    }

    /// Returns the exit status of a process that accessed an unreadable page through a memory map. The next process
    /// must remember the page and not crash on it again.
    fn met_lost_page(&self, member: &Member) -> Option<ProcessExit> {
        let BusError { file, offset, again } = member.machine.disk.take_bus_error()?;
        let what = format!("byte {offset} of {}", file.display());
        if again {
            let name = &member.machine.name;
            let what = format!("{name}: {what}");
            self.findings.report("a page that cannot be read ends a process once", what);
        }
        let ProcessExit { code, reason } = ProcessExit::from(Fatal::PageUnreadable);
        Some(ProcessExit { code, reason: format!("{what}: {reason}") })
    }

    fn end_process(&self, member: &Member) {
        self.record_removals(member);
        if member.running() != Running::Down {
            Handle::current().kill(member.node);
        }
        *member.slot() = Slot::default();
        member.set_running(Running::Down);
        member.doomed.store(false, Ordering::Relaxed);
        member.stop.send_replace(false);
        // Drops the error that the process may have reported last.
        let _ = member.machine.take_fatal();
    }

    /// Schedules a power loss during the machine's `calls`th disk call from now.
    pub fn schedule_power_loss(&self, number: usize, calls: u64) {
        let member = &self.members[number];
        if member.running() == Running::Up {
            let name = &member.machine.name;
            self.trace.tell(format_args!("{name} will lose power during disk call {calls}"));
            member.doomed.store(true, Ordering::Relaxed);
            member.machine.disk.power_off_at_call(calls);
        }
    }

    /// Disables automatic restarts while `dark` is true.
    pub fn suspend_restarts(&self, dark: bool) {
        self.dark.store(dark, Ordering::Relaxed);
    }

    /// Restarts a machine's process if it is down.
    pub fn start_again(&self, number: usize) {
        let member = &self.members[number];
        if member.running() != Running::Down {
            return;
        }
        self.trace.tell(format_args!("{} starts again", member.machine.name));
        self.before_start(number);
        member.machine.process_starts();
        member.set_running(Running::Up);
        Handle::current().restart(member.node);
    }

    /// Changes the peer list in a machine's configuration files. Takes effect at the next restart.
    pub fn rewrite_file(&self, number: usize, listing: &PeerConfig) {
        self.trace.tell(format_args!("n{number}'s file has {listing:?}"));
        self.members[number].files.send_replace(settings::configs(
            &self.parameters,
            number,
            listing,
        ));
    }

    /// Edits the configuration files of these machines. Takes effect at the next restart.
    pub fn edit_files(&self, machines: &BTreeSet<usize>, edit: impl Fn(&mut BrokerConfig)) {
        let write = |config: &mut BrokerConfig| {
            let before = BrokerGroupSettings::of(config).texts();
            edit(config);
            // A key whose value is edited is in the file from now on.
            let after = BrokerGroupSettings::of(config).texts();
            config.absent_group_keys.retain(|key| before.get(key) == after.get(key));
        };
        for number in machines {
            self.members[*number].files.send_modify(|configs| configs.iter_mut().for_each(&write));
        }
    }

    /// Pauses the process. Its connections stay open.
    pub fn pause(&self, number: usize) {
        let member = &self.members[number];
        if member.running() == Running::Up {
            self.trace.tell(format_args!("{} is stopped (SIGSTOP)", member.machine.name));
            member.set_running(Running::Paused);
            Handle::current().pause(member.node);
        }
    }

    /// Resumes a paused process.
    pub fn resume(&self, number: usize) {
        let member = &self.members[number];
        if member.running() == Running::Paused {
            self.trace.tell(format_args!("{} goes on", member.machine.name));
            member.set_running(Running::Up);
            Handle::current().resume(member.node);
        }
    }

    /// Shuts the process down gracefully, and kills it on timeout.
    pub async fn stop(&self, number: usize) {
        let member = &self.members[number];
        if member.running() != Running::Up || !member.has_started() {
            return;
        }
        if member.stop.send_replace(true) {
            return;
        }
        self.trace.tell(format_args!("{} is asked to stop", member.machine.name));
        let stopped = async {
            while !member.slot().stopped && member.running() == Running::Up {
                sleep(WATCH).await;
            }
        };
        let in_time = timeout(STOP_LIMIT, stopped).await.is_ok();
        if member.running() == Running::Down {
            return;
        }
        if in_time && self.parameters.has(Feature::Drain) {
            self.work.did(Feature::Drain);
        }
        let how = if in_time { "has stopped" } else { "does not stop, and is killed" };
        self.trace.tell(format_args!("{} {how}", member.machine.name));
        self.end_process(member);
        member.machine.process_ended();
    }

    /// Whether the name server runs.
    pub fn has_name_server(&self) -> bool {
        self.name_server_up.load(Ordering::Relaxed)
    }

    /// Kills the name server.
    pub fn kill_name_server(&self) {
        if self.name_server_up.swap(false, Ordering::Relaxed) {
            self.trace.tell(format_args!("the name server is killed"));
            Handle::current().kill(self.name_server);
        }
    }

    /// Starts the name server again, without any data.
    pub fn start_name_server_again(&self) {
        if !self.name_server_up.swap(true, Ordering::Relaxed) {
            self.trace.tell(format_args!("the name server starts again, empty"));
            self.name_server_disk.wipe();
            self.network.was_unreachable(self.name_server);
            Handle::current().restart(self.name_server);
        }
    }

    /// Starts the name server again, on the files that it has written.
    pub fn start_name_server_with_directory(&self) {
        if !self.name_server_up.swap(true, Ordering::Relaxed) {
            self.trace.tell(format_args!("the name server starts again with its directory"));
            self.network.was_unreachable(self.name_server);
            Handle::current().restart(self.name_server);
        }
    }

    /// Starts a machine with a copy of another machine's disk, which its members must reject. If `other` is the same
    /// machine, each group gets the next group's log instead.
    pub async fn start_with_disk_of(&self, number: usize, other: usize) {
        let (member, owner) = (&self.members[number], &self.members[other]);
        if member.machine.has_foreign_disk() {
            // Another fault is already waiting for the members to refuse a disk.
            return;
        }
        let store_dir = |number: usize| PathBuf::from(format!("/n{number}"));
        let (from, to) = (store_dir(other), store_dir(number));
        let logs =
            owner.log_dirs.iter().cycle().skip(usize::from(other == number)).zip(&member.log_dirs);
        let logs = logs.map(|(from, to)| (from.as_path(), to.as_path()));
        let renamed: Vec<(&Path, &Path)> = logs.chain([(&*from, &*to)]).collect();
        let copy = owner.machine.disk.copy_of(&renamed);
        let before = copy.contents();
        if !before.contains_key(member.log_dirs[0].join("identity").as_os_str()) {
            // The other machine has lost its disk, so the new disk belongs to no member yet.
            return;
        }
        self.kill(number);
        let name = &member.machine.name;
        self.trace.tell(format_args!("{name} starts with the disk of {}", owner.machine.name));
        member.machine.mount(Some(copy.clone()));
        drop(member.take_ending());
        member.expect_exit_codes(&[Fatal::WrongIdentity.exit_code()]);
        self.start_again(number);
        let refused = async {
            loop {
                if let Some(ending) = member.take_ending() {
                    return ending;
                }
                sleep(WATCH).await;
            }
        };
        const REFUSED: &str = "the disk of another member is refused and left alone";
        match timeout(REFUSAL_LIMIT, refused).await {
            Ok(ending) if ending.code == Fatal::WrongIdentity.exit_code() => {}
            Ok(ending) => self.findings.report(REFUSED, format!("{name}: {}", ending.reason)),
            Err(_) => self.findings.report(REFUSED, format!("{name} starts with it")),
        }
        self.kill(number);
        let after = copy.contents();
        if before != after {
            let what = format!("{name} changed it: {before:?} before, {after:?} after");
            self.findings.report(REFUSED, what);
        }
        member.machine.mount(None);
    }

    /// Ends all processes, so that the disks can be examined. Page caches stay.
    pub fn end(&self) {
        self.ends.fetch_add(1, Ordering::Relaxed);
        for number in 0..self.members.len() {
            self.resume(number);
            self.kill(number);
            self.members[number].machine.disk.end_by_maps(false);
        }
        self.revert_unrepairable_flips();
        self.kill_name_server();
    }

    /// The options with which a member's log is opened.
    pub fn log_options(&self, number: usize, group: usize) -> LogOptions {
        let voters = (1..=self.members.len() as u64).collect();
        let mut options = LogOptions::new(CLUSTER, GROUPS[group], &format!("n{number}"), voters);
        options.segment_bytes = self.parameters.segment_bytes;
        options
    }
}

/// Kills processes that reported a fatal error or lost power, and restarts them after a delay, as a service manager
/// would.
async fn watch_processes(cluster: Arc<Cluster>) {
    loop {
        sleep(WATCH).await;
        keep_chronicle(&cluster);
        for (number, member) in cluster.members.iter().enumerate() {
            cluster.record_removals(member);
            let name = &member.machine.name;
            let doomed = member.doomed.load(Ordering::Relaxed);
            if doomed && member.machine.disk.is_powered_off() {
                cluster.lose_power(number);
                revive(&cluster, number);
                continue;
            }
            let failed = member.slot().failed.take();
            let fatal = member.machine.take_fatal().map(ProcessExit::from);
            let met = cluster.met_lost_page(member);
            let Some(ending) = fatal.or(failed).or(met) else { continue };
            let ProcessExit { code, reason } = &ending;
            cluster.trace.tell(format_args!("{name} ended with code {code}: {reason}"));
            // Retention may remove the last intact copy of an entry while a starting member waits to repair it.
            let is_hopeless = *code == Fatal::LogCorrupt.exit_code()
                && !member.has_started()
                && cluster.has_unrepairable_flip(number);
            // A running member exits once it has waited a minute to apply such an entry.
            let gave_up = *code == Fatal::PageUnreadable.exit_code()
                && cluster.is_blocked_by_unrepairable_flip(number);
            if !(is_hopeless || gave_up)
                && !member.excused.lock().unwrap_or_else(PoisonError::into_inner).contains(code)
            {
                cluster.findings.report("no member ends by itself", format!("{name}: {reason}"));
            }
            *member.ended.lock().unwrap_or_else(PoisonError::into_inner) = Some(ending);
            cluster.kill(number);
            revive(&cluster, number);
        }
    }
}

/// Records the current leader in the timeline. A scenario file's faults are recorded by name, other faults as process
/// states.
fn keep_chronicle(cluster: &Cluster) {
    let (mut run_record, at) = (cluster.run_record.lock(), cluster.trace.elapsed());
    run_record.set_leader(
        at,
        cluster.leader(0).filter(|it| cluster.members[*it].running() == Running::Up),
    );
    if cluster.parameters.is_from_file() {
        return;
    }
    for (number, member) in cluster.members.iter().enumerate() {
        run_record.set(number, "down", at, member.running() == Running::Down);
        run_record.set(number, "freeze", at, member.running() == Running::Paused);
        run_record.set(number, "network", at, cluster.network.reachable_for(member.node).is_zero());
    }
    run_record.set(cluster.members.len(), "down", at, !cluster.has_name_server());
}

fn revive(cluster: &Arc<Cluster>, number: usize) {
    let (cluster, ends) = (Arc::clone(cluster), cluster.ends.load(Ordering::Relaxed));
    tokio::spawn(async move {
        sleep(RESTART_DELAY).await;
        if !cluster.dark.load(Ordering::Relaxed) && cluster.ends.load(Ordering::Relaxed) == ends {
            cluster.start_again(number);
        }
    });
}

/// The client address of a machine's member of a group.
pub fn client_address(group: usize, number: usize) -> String {
    format!("{}:{}", member_ip(number), port(CLIENT_PORT, group))
}

/// Returns the `dLegerPeers` item for a machine's member of a group.
pub fn peer(group: usize, number: usize) -> String {
    format!("n{number}-{}:{}", member_ip(number), port(PEER_PORT, group))
}

/// The number of the group with this name.
pub fn group_of(broker_name: &str) -> Option<usize> {
    GROUPS.iter().position(|group| *group == broker_name)
}

/// The name of a group.
pub fn group_name(group: usize) -> &'static str {
    GROUPS[group]
}

fn port(first: u16, group: usize) -> u16 {
    first + PORTS_APART * u16::try_from(group).expect("there are few groups")
}

/// The address of a machine.
pub fn member_ip(number: usize) -> String {
    format!("10.0.0.{}", number + 1)
}
