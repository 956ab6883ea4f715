//! The final phase of a run with several groups. The cluster starts again from its disks, and an operator runs the
//! commands of `raftmq admin` on it: adds a group, deletes a user while that group is away, and retires it. Meanwhile
//! the name server restarts, machines are killed, and applications are stopped and deployed.
//!
//! Invariant: the operator repeats a command that fails, and does nothing else about it.

mod added_group;
mod applications;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::spawn_local;
use parking_lot::Mutex;
use raftmq_client::{Admin, Client};
use raftmq_state_machine::state::LEVEL;
use tokio::time::{Instant, sleep, timeout};

use self::added_group::{ADDED, AddedGroup};
use self::applications::{Applications, ORDERED, ORDERS, REFUNDS};
use super::World;
use super::inspect::Inspector;
use crate::cluster::{CLUSTER, Cluster, ROUTE_SETTLE_MS, client_address};
use crate::dice::Dice;
use crate::features::Feature;

const SUCCEEDS: &str = "a command for the cluster succeeds when all groups are there";
const REACHES_ALL: &str = "a command for the cluster succeeds only if every group has the change";
const STAYS_DELETED: &str = "a deleted user stays deleted";
const WHOLE_ROUTES: &str = "a restarted name server gives whole routes or none";
const BALANCED: &str = "the leaders spread over the machines";
/// The longest wait for a step. It covers a failover, and the wait for a killed client's queue locks.
const STEP_LIMIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// `drainTimeoutMs`: longer than the applications keep a route.
const DRAIN_MS: i64 = 1_500;
const USER: &str = "leaver";

struct Operator {
    cluster: Arc<Cluster>,
    client: Client,
    added: AddedGroup,
    dice: Mutex<Dice>,
}

/// Runs the phase. All processes are down before and after the call.
pub(super) async fn play(world: &World, inspector: &Inspector) {
    let cluster = Arc::clone(&world.cluster);
    world.trace.tell(format_args!("epilogue: {}", Feature::ClusterOperator.name()));
    // Its workloads would go on changing topics.
    Handle::current().kill(cluster.operator);
    let added = AddedGroup::new(&cluster);
    inspector.seen().strangers = Some(BTreeSet::new());
    cluster.edit_files(&(0..cluster.members.len()).collect(), |file| {
        // Every log counts as large, so that no consumer group begins at a queue's first message by luck.
        file.access_message_in_memory_max_ratio = 0;
        file.drain_timeout_ms = DRAIN_MS as _;
    });
    cluster.start_name_server_again();
    (0..cluster.members.len()).for_each(|number| cluster.start_again(number));
    let node = Handle::current().create_node().name("site").ip([10, 0, 5, 1].into()).build();
    let work = async move {
        let dice = Mutex::new(Dice::of(cluster.parameters.seed, "cluster operator"));
        let client = applications::client("operator").await;
        // The commands are not `Send`.
        let operator = spawn_local(async move {
            let operator = Operator { cluster, client, added, dice };
            // A failing step has already reported its violation.
            let _ = operator.whole().await;
            operator.added.kill();
        });
        operator.await.expect("a panic has ended the run");
    };
    node.spawn(work).await.expect("a panic has ended the run");
    Handle::current().kill(node.id());
    world.cluster.end();
    sleep(Duration::from_millis(1)).await;
    if world.findings.is_empty() {
        inspector.compare_disks(world);
    }
}

impl Operator {
    async fn whole(&self) -> Option<()> {
        self.prepare().await?;
        let applications = Applications::start(&self.cluster).await;
        applications.deploy_new_subscription().await?;

        applications.stop_consumers().await;
        self.added.start();
        // One member is enough for a group that is away as a whole. The command objects to so few.
        self.insist_despite_a_kill(&format!("addBrokerGroup -g {ADDED} --force")).await?;
        applications.resume_after_sends_to(ADDED).await?;
        self.insist(&format!("updateTopic -c {CLUSTER} -t {ORDERED} -w 2 --keepOrder")).await?;

        self.restart_name_server().await?;
        self.delete_user_while_a_group_is_away().await?;

        applications.build_backlog_in(ADDED).await?;
        // What the topics keep for a year has been consumed.
        let retire = format!("retireBrokerGroup -g {ADDED} --keepOrder --ignoreKept --wait");
        self.insist_despite_a_kill(&retire).await?;
        self.added.stop().await;
        // A decommissioned group fails no command.
        self.insist(&format!("updateSubGroup -c {CLUSTER} -g auditors")).await?;
        applications.finish().await?;
        self.cluster.work.did(Feature::ClusterOperator);
        if self.cluster.parameters.has(Feature::Balance) {
            until(&self.cluster, BALANCED, async || self.imbalance()).await?;
        }
        Some(())
    }

    /// Waits for the groups, and creates the topics.
    async fn prepare(&self) -> Option<()> {
        let (cluster, admin) = (&self.cluster, Admin::new(&self.client));
        let is_ready = |group| {
            let live = cluster.leader(group).and_then(|it| cluster.members[it].live(group));
            live.is_some_and(|it| it.view.with_state(|state| state.level() == LEVEL))
        };
        until(cluster, SUCCEEDS, async || {
            // This name server has lost its file, and knows only the groups that have registered since.
            let brokers = admin.brokers(None).await.unwrap_or_default();
            let known = BTreeSet::from_iter(brokers.into_iter().map(|it| it.broker_name));
            let is_whole = known.len() == cluster.groups() && (0..cluster.groups()).all(is_ready);
            (!is_whole).then(|| format!("the groups do not start; {known:?} have registered"))
        })
        .await?;
        for (topic, is_ordered) in [(ORDERS, false), (REFUNDS, false), (ORDERED, true)] {
            // The log's own retention time may be a few seconds.
            let settings = format!("-r 2 -w 2 -o {is_ordered} -a +reserve.time=365d");
            self.insist(&format!("updateTopic -c {CLUSTER} -t {topic} {settings}")).await?;
        }
        Some(())
    }

    async fn restart_name_server(&self) -> Option<()> {
        let (cluster, admin) = (&self.cluster, Admin::new(&self.client));
        let groups = async || Some(admin.route(ORDERS).await.ok()?.queue_datas.len());
        let all = Some(cluster.groups() + 1);
        let lacks = async || (groups().await != all).then(|| "a route lacks a group".to_owned());
        until(cluster, WHOLE_ROUTES, lacks).await?;
        cluster.kill_name_server();
        self.pause(2_000).await;
        // The groups do not come back at the same moment.
        self.added.freeze(Duration::from_millis(ROUTE_SETTLE_MS / 2));
        cluster.start_name_server_with_directory();
        let settled = Instant::now() + Duration::from_millis(ROUTE_SETTLE_MS);
        loop {
            match groups().await {
                count if count == all || Instant::now() >= settled => break,
                Some(count) => {
                    return self.fail(WHOLE_ROUTES, format!("a route has {count} groups"));
                }
                None => sleep(POLL_INTERVAL / 10).await,
            }
        }
        until(cluster, WHOLE_ROUTES, lacks).await
    }

    async fn delete_user_while_a_group_is_away(&self) -> Option<()> {
        let (cluster, admin) = (&self.cluster, Admin::new(&self.client));
        let has_user =
            async |address: &str| admin.user(address, USER).await.ok().map(|it| it.is_some());
        let old_groups =
            Vec::from_iter((0..cluster.groups()).map(|group| client_address(group, 0)));
        self.insist(&format!("createUser -c {CLUSTER} -u {USER} -p secret")).await?;
        self.added.kill();
        self.pause(3_000).await;
        until(cluster, SUCCEEDS, async || {
            if self.run(&format!("deleteUser -c {CLUSTER} -u {USER}")).await.is_ok() {
                self.fail::<()>(REACHES_ALL, format!("{ADDED} is away, and keeps the user"));
            }
            for address in &old_groups {
                if has_user(address).await != Some(false) {
                    return Some(format!("{address} keeps the user"));
                }
            }
            None
        })
        .await?;
        self.added.start();
        // After wrong clocks the logs may not tell which change is newer, and the plan then asks the operator.
        let repair = match cluster.parameters.has_wrong_clocks() {
            true => format!("deleteUser -c {CLUSTER} -u {USER}"),
            false => format!("syncBrokerGroup -c {CLUSTER} --apply"),
        };
        until(cluster, STAYS_DELETED, async || {
            // The workloads have left differences between the groups that only an operator can decide.
            let outcome = self.run(&repair).await;
            for address in &old_groups {
                if has_user(address).await == Some(true) {
                    self.fail::<()>(STAYS_DELETED, format!("{address} has the user again"));
                }
            }
            let is_deleted = has_user(&self.added.address()).await == Some(false);
            (!is_deleted).then(|| format!("{ADDED} keeps the user: {outcome:?}"))
        })
        .await
    }

    /// Describes the leaders if a machine has two more than another.
    fn imbalance(&self) -> Option<String> {
        let leaders = Vec::from_iter((0..self.cluster.groups()).map(|it| self.cluster.leader(it)));
        let machines = BTreeSet::from_iter(leaders.iter().flatten());
        // There are no more groups than machines.
        (machines.len() < leaders.len()).then(|| format!("the leaders are {leaders:?}"))
    }

    async fn run(&self, line: &str) -> Result<(), String> {
        let ended = timeout(STEP_LIMIT, raftmq_admin::simulated::run(&self.client, line)).await;
        let (outcome, printed) = ended.map_err(|_| "it does not end")?;
        self.cluster.trace.note(format_args!("{line}: {printed:?}"));
        self.cluster.trace.tell(format_args!("the operator runs {line}: {outcome:?}"));
        outcome
    }

    /// Repeats a command until it succeeds.
    async fn insist(&self, line: &str) -> Option<()> {
        let failure = async || self.run(line).await.err().map(|error| format!("{line}: {error}"));
        until(&self.cluster, SUCCEEDS, failure).await
    }

    /// Like [`Self::insist`]. In half of the runs a machine is killed meanwhile, and starts again.
    async fn insist_despite_a_kill(&self, line: &str) -> Option<()> {
        let kill = async {
            let number = self.dice.lock().below(2 * self.cluster.members.len());
            if number < self.cluster.members.len() {
                self.pause(2_000).await;
                self.cluster.kill(number);
                self.pause(3_000).await;
                self.cluster.start_again(number);
            }
        };
        tokio::join!(biased; self.insist(line), kill).0
    }

    async fn pause(&self, longest_ms: usize) {
        let pause_ms = self.dice.lock().below(longest_ms);
        sleep(Duration::from_millis(pause_ms as u64)).await;
    }

    fn fail<T>(&self, invariant: &'static str, what: String) -> Option<T> {
        self.cluster.findings.report(invariant, what);
        None
    }
}

/// Waits until `missing` returns nothing. After [`STEP_LIMIT`], reports what it has returned last.
async fn until(
    cluster: &Cluster,
    invariant: &'static str,
    missing: impl AsyncFn() -> Option<String>,
) -> Option<()> {
    let deadline = Instant::now() + STEP_LIMIT;
    while let Some(what) = missing().await.filter(|_| cluster.findings.is_empty()) {
        if Instant::now() >= deadline {
            cluster.findings.report(invariant, what);
        }
        sleep(5 * POLL_INTERVAL).await;
    }
    cluster.findings.is_empty().then_some(())
}
