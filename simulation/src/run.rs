//! One run: a cluster under load, first with faults, then without, and then the checks.
//!
//! Invariant: every run terminates. Either the cluster meets all deadlines, or a violation reports which one it missed.

mod cluster_operator;
mod epilogue;
mod inspect;
mod liveness;
mod read_back;
mod total_power_loss;

use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::{Handle, Runtime};
use madsim::task::NodeId;
use raftmq_scenario::RunRecord;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::cluster::{self, Cluster, NAME_SERVER};
use crate::dice::Dice;
use crate::faults::{self, Counts};
use crate::features::Feature;
use crate::history::{History, Outcome};
use crate::invariants::durable_topics::DurableTopics;
use crate::invariants::exclusive_locks::ExclusiveLocks;
use crate::invariants::light_queues::LightQueues;
use crate::invariants::no_gap::NoGap;
use crate::invariants::pop_leases::PopTracker;
use crate::invariants::quorum_durable::QuorumDurable;
use crate::invariants::stored_once::AckedLocations;
use crate::invariants::timer_delivery::TimerTracker;
use crate::invariants::topic_incarnations::TopicIncarnations;
use crate::invariants::transaction_outcomes::TransactionOutcomes;
use crate::invariants::{Finding, Findings, has_route};
use crate::machine::InjectedBug;
use crate::parameters::Parameters;
use crate::record::Record;
use crate::scenarios::{self, Scenario};
use crate::sweep::CHOICE;
use crate::trace::{Trace, Verbosity};
use crate::workload::shared::{Clients, Shared};
use crate::workload::{
    ConsumerWorkload, Consumers, DuplicateWorkload, Kind as ConsumerKind, LightQueueWorkload,
    LiteTopicWorkload, OffsetWorkload, OperatorWorkload, PopWorkload, ProducerWorkload,
    QueueLockWorkload, RecreationWorkload, ResetWorkload, RetentionPositions, TimerWorkload,
    TransactionWorkload, commit_offsets, consume_by_pop, consume_lite, keep_changing, lock_queues,
    operate, produce, read_light, reset_offsets, send_duplicates, send_for_pop, send_light,
    send_lite, send_timers, send_transactions,
};
use inspect::Inspector;
pub use liveness::RecoveryTimes;

/// The longest virtual time of a run. A run that takes longer hangs.
const VIRTUAL_LIMIT: Duration = Duration::from_secs(3_600);
/// The stack of a run. Unoptimised code copies large futures on it. Only the used part takes memory.
const STACK_BYTES: usize = 64 << 20;
/// The longest time for a producer to stop.
const PRODUCERS_STOP: Duration = Duration::from_secs(30);
/// The time by which the network has delivered all requests sent during the faults.
const REQUESTS_ARRIVE: Duration = Duration::from_secs(13);
/// How often the run checks the state of its members.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The result of a run.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// The hash of the trace.
    pub hash: u64,
    /// The number of events in the trace.
    pub events: u64,
    /// The virtual time of the run.
    pub simulated: Duration,
    /// The faults as `kind=count`, separated by spaces.
    pub faults: String,
    /// The rare code paths that brokers took, as `choice:point=count`, and the counters of [`crate::coverage`],
    /// separated by spaces.
    pub choices: String,
    /// The numbers of sends that were acknowledged, that failed, and whose outcome is unknown.
    pub sends: [usize; 3],
    /// The number of deliveries.
    pub deliveries: usize,
    /// The number of terms with a leader.
    pub terms: usize,
    /// The number of log indexes at which states were compared.
    pub indexes: usize,
    /// The times that the recovery took.
    pub took: RecoveryTimes,
    /// What the checks found.
    pub findings: Vec<Finding>,
    /// The timeline of main events, and the last events in full.
    pub record: Record,
    /// Leaders, faults and sends over time.
    pub run_record: RunRecord,
}

/// What happens in the first phase.
pub enum Plan {
    /// Faults that the seed chooses.
    Swarm,
    /// The events of a scenario.
    Scenario(&'static Scenario),
    /// The timeline of a scenario file.
    File(raftmq_scenario::Scenario),
}

/// Executes a run on its own thread. A panic is reported as a violation.
pub fn play(parameters: Parameters, plan: Plan, telling: Verbosity) -> Report {
    let seed = parameters.seed;
    let record = Record::default();
    let kept = record.clone();
    let outcome =
        on_own_thread(seed, async move || whole(Arc::new(parameters), plan, telling, kept).await);
    outcome.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        Report {
            findings: vec![Finding {
                invariant: "no process panics",
                what: text.unwrap_or_else(|| "a panic without words".to_owned()),
            }],
            record,
            ..Report::default()
        }
    })
}

/// Runs a test against a cluster without load or faults, to check time bounds that random faults would obscure. The
/// test runs on a client node, and fails after `limit` of virtual time.
pub fn with_cluster<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    parameters: Parameters,
    limit: Duration,
    test: impl FnOnce(Arc<Cluster>) -> F + Send + 'static,
) -> T {
    let seed = parameters.seed;
    let ended = on_own_thread(seed, async move || {
        raftmq_base::hooks::buggify::begin(parameters.apply_lag_ms, parameters.buggify);
        let (trace, findings) =
            (Trace::begin(Verbosity::Silent, Record::default()), Findings::default());
        let node = Handle::current().create_node().name("clients").ip([10, 0, 2, 1].into()).build();
        let cluster = Cluster::start(Arc::new(parameters), &[node.id()], trace, findings.clone());
        let outcome = tokio::time::timeout(limit, node.spawn(test(cluster))).await;
        let outcome = outcome.expect("the test ends in time").expect("a panic has ended the run");
        assert_eq!(findings.all(), []);
        outcome
    });
    ended.unwrap_or_else(|_| panic!("seed {seed}"))
}

/// Runs a simulation on a new thread. Returns an error if it panics.
pub(crate) fn on_own_thread<T: Send + 'static>(
    seed: u64,
    run: impl AsyncFnOnce() -> T + Send + 'static,
) -> std::thread::Result<T> {
    let body = move || {
        let mut runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
        runtime.set_time_limit(VIRTUAL_LIMIT);
        runtime.block_on(run())
    };
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(body).expect("the host can start a thread").join()
}

/// Everything that belongs to a run.
struct World {
    parameters: Arc<Parameters>,
    trace: Trace,
    findings: Findings,
    history: History,
    /// The changes of topics, by group.
    topics: Vec<DurableTopics>,
    /// The messages of the topic that is deleted and created again, by group.
    lives: Vec<TopicIncarnations>,
    no_gap: NoGap,
    outcomes: TransactionOutcomes,
    told: AckedLocations,
    timers: TimerTracker,
    pop_messages: PopTracker,
    lite_messages: PopTracker,
    light_queues: LightQueues,
    shared: Arc<Shared>,
    counts: Counts,
    cluster: Arc<Cluster>,
    producers: Vec<NodeId>,
    consumers: Consumers,
    stop_producing: watch::Sender<bool>,
    producing: Vec<tokio::task::JoinHandle<()>>,
}

async fn whole(
    parameters: Arc<Parameters>,
    plan: Plan,
    telling: Verbosity,
    record: Record,
) -> Report {
    // An earlier run on this thread may have left some observations.
    drop(raftmq_state_machine::observe::take_applied());
    drop(raftmq_state_machine::observe::take_digests());
    drop(raftmq_namesrv::observe::take_masteries());
    drop(raftmq_replication::observe::take_held());
    raftmq_replication::peer_faults::stop();
    raftmq_base::hooks::buggify::begin(parameters.apply_lag_ms, parameters.buggify);
    raftmq_base::hooks::threshold::lower(&parameters.thresholds);
    raftmq_base::hooks::injected_bug::inject(parameters.bug.and_then(InjectedBug::in_broker));
    let trace = Trace::begin(telling, record.clone());
    let mut world = World::begin(parameters, trace);
    let inspector = Inspector::start(&world);
    liveness::first_topic(&world).await;
    world.start_clients();
    liveness::first_acknowledgement(&world).await;
    world.watch_routes();
    match &plan {
        Plan::Swarm => world.safety_phase().await,
        Plan::Scenario(scenario) => (scenario.play)(world.stage()).await,
        Plan::File(scenario) => scenarios::file::play(world.stage(), scenario).await,
    }
    let mut took = RecoveryTimes::default();
    let mut left = None;
    if world.findings.is_empty() && world.parameters.ends_in_power_loss {
        left = world.total_power_loss(&inspector, &mut took).await;
    } else if world.findings.is_empty() {
        world.liveness_phase(&inspector, &mut took).await;
    }
    // From here on the checks read the disks too, and their calls must not trigger a planned loss of power.
    world.cluster.members.iter().for_each(|member| member.machine.disk.keep_power());
    if world.findings.is_empty() && !world.parameters.ends_in_power_loss {
        inspector.judge_shared_topics(&world).await;
    }
    if world.findings.is_empty() {
        inspector.read_everywhere(&world).await;
    }
    if world.findings.is_empty() {
        inspector.until_repaired(&world).await;
        // A member that was started again meanwhile has an empty cache.
        world.fetch_all_archived().await;
    }
    inspector.look(&world);
    world.cluster.end();
    world.producers.iter().for_each(|node| Handle::current().kill(*node));
    world.consumers.end();
    // The tasks of killed nodes have to end before the disks are examined.
    sleep(Duration::from_millis(1)).await;
    inspector.examine(&world, left.as_ref());
    if let Some(kind) = world.parameters.epilogue.filter(|_| world.findings.is_empty()) {
        epilogue::play(kind, &world, &inspector).await;
    }
    if world.parameters.has(Feature::ClusterOperator) && world.findings.is_empty() {
        cluster_operator::play(&world, &inspector).await;
    }
    let simulated = world.trace.elapsed();
    let mut report = Report { took, record, ..world.report(simulated, &inspector) };
    if let Plan::File(scenario) = &plan {
        let missed = scenario.missed_by(&report.run_record);
        report
            .findings
            .extend(missed.map(|what| Finding { invariant: "the file's longest pause", what }));
    }
    report
}

/// The context available to a scenario.
#[derive(Clone)]
pub struct Stage {
    /// The cluster.
    pub cluster: Arc<Cluster>,
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// The history of client operations.
    pub history: History,
    /// The counts of faults.
    pub counts: Counts,
}

impl World {
    fn begin(parameters: Arc<Parameters>, trace: Trace) -> World {
        let client = |what: &str, subnet: usize, number: usize| {
            let ip = format!("10.0.{subnet}.{}", number + 1).parse().expect("an address");
            let name = format!("{what}-{number}");
            Handle::current().create_node().name(name).ip(ip).build().id()
        };
        let producers: Vec<NodeId> =
            (0..parameters.producers).map(|number| client("producer", 2, number)).collect();
        let kinds = [
            vec![ConsumerKind::Concurrent; parameters.consumers],
            vec![ConsumerKind::InOrder; parameters.in_order],
            vec![ConsumerKind::Polled; parameters.polled],
        ]
        .concat();
        let consuming: Vec<NodeId> =
            (0..kinds.len()).map(|number| client("consumer", 3, number)).collect();
        let findings = Findings::default();
        let topics = (0..parameters.groups).map(|_| DurableTopics::default()).collect();
        let clients = [producers.clone(), consuming.clone()].concat();
        let cluster =
            Cluster::start(Arc::clone(&parameters), &clients, trace.clone(), findings.clone());
        let history = History::default();
        let (no_gap, members) = (NoGap::default(), Arc::clone(&cluster));
        let given_up: RetentionPositions = Arc::new(move |group| members.given_up(group));
        let consumers = Consumers::new(&consuming, |number| ConsumerWorkload {
            number,
            kind: kinds[number],
            no_gap: no_gap.clone(),
            given_up: Arc::clone(&given_up),
            parameters: Arc::clone(&parameters),
            name_server: NAME_SERVER.to_owned(),
            history: history.clone(),
            trace: trace.clone(),
            findings: findings.clone(),
        });
        World {
            shared: Shared::new(&cluster, &history),
            lives: (0..parameters.groups).map(|_| TopicIncarnations::default()).collect(),
            parameters,
            trace,
            findings,
            history,
            topics,
            no_gap,
            outcomes: TransactionOutcomes::default(),
            told: AckedLocations::default(),
            timers: TimerTracker::default(),
            pop_messages: PopTracker::default(),
            lite_messages: PopTracker::default(),
            light_queues: LightQueues::default(),
            counts: Counts::default(),
            cluster,
            producers,
            consumers,
            stop_producing: watch::Sender::new(false),
            producing: Vec::new(),
        }
    }

    fn stage(&self) -> Stage {
        Stage {
            cluster: Arc::clone(&self.cluster),
            parameters: Arc::clone(&self.parameters),
            history: self.history.clone(),
            counts: self.counts.clone(),
        }
    }

    fn start_clients(&mut self) {
        let durable: Vec<QuorumDurable> =
            (0..self.parameters.groups).map(|group| self.quorum_durable(group)).collect();
        for (number, &node) in self.producers.iter().enumerate() {
            let with = ProducerWorkload {
                number,
                parameters: Arc::clone(&self.parameters),
                name_server: NAME_SERVER.to_owned(),
                history: self.history.clone(),
                trace: self.trace.clone(),
                durable: durable.clone(),
                stop: self.stop_producing.subscribe(),
            };
            let node = Handle::current().get_node(node).expect("it was made");
            self.producing.push(node.spawn(produce(with)));
        }
        self.consumers.start_all();
        let operator = Handle::current().get_node(self.cluster.operator).expect("it was made");
        for group in 0..self.parameters.groups {
            let members = 0..self.parameters.members;
            let with = OffsetWorkload {
                parameters: Arc::clone(&self.parameters),
                group,
                members: members.map(|number| cluster::client_address(group, number)).collect(),
                trace: self.trace.clone(),
                findings: self.findings.clone(),
            };
            drop(operator.spawn(commit_offsets(with)));
            let with = OperatorWorkload {
                group,
                parameters: Arc::clone(&self.parameters),
                trace: self.trace.clone(),
                topics: self.topics[group].clone(),
            };
            drop(operator.spawn(operate(with.clone())));
            if self.parameters.restless {
                drop(operator.spawn(keep_changing(with)));
            }
            if self.parameters.deletions {
                let (cluster, lives) = (Arc::clone(&self.cluster), self.lives[group].clone());
                drop(operator.spawn(RecreationWorkload::run(
                    group,
                    cluster,
                    self.history.clone(),
                    lives,
                )));
            }
            if self.parameters.copies {
                let with = DuplicateWorkload {
                    parameters: Arc::clone(&self.parameters),
                    group,
                    told: self.told.clone(),
                    history: self.history.clone(),
                    trace: self.trace.clone(),
                };
                drop(operator.spawn(send_duplicates(with)));
            }
            let has_groups_to_reset = self.parameters.in_order + self.parameters.polled > 0;
            if self.parameters.resets && has_groups_to_reset {
                let with = ResetWorkload {
                    parameters: Arc::clone(&self.parameters),
                    group,
                    trace: self.trace.clone(),
                    history: self.history.clone(),
                    no_gap: self.no_gap.clone(),
                };
                drop(operator.spawn(reset_offsets(with)));
            }
        }
        if !self.parameters.features.is_empty() {
            drop(self.shared.spawn(&operator, Clients::run));
        }
        self.start_lockers(&operator);
        if self.parameters.transactions {
            let with = TransactionWorkload {
                parameters: Arc::clone(&self.parameters),
                name_server: NAME_SERVER.to_owned(),
                history: self.history.clone(),
                outcomes: self.outcomes.clone(),
                trace: self.trace.clone(),
            };
            drop(operator.spawn(send_transactions(with)));
        }
        if self.parameters.timers {
            let with = TimerWorkload {
                parameters: Arc::clone(&self.parameters),
                history: self.history.clone(),
                timers: self.timers.clone(),
                trace: self.trace.clone(),
            };
            drop(operator.spawn(send_timers(with)));
        }
        if self.parameters.light_queues {
            let with = LightQueueWorkload {
                parameters: Arc::clone(&self.parameters),
                history: self.history.clone(),
                light_queues: self.light_queues.clone(),
                findings: self.findings.clone(),
                trace: self.trace.clone(),
            };
            drop(operator.spawn(send_light(with.clone())));
            drop(operator.spawn(read_light(with)));
        }
        if self.parameters.pop_consumers > 0 {
            let with = PopWorkload {
                parameters: Arc::clone(&self.parameters),
                name_server: NAME_SERVER.to_owned(),
                history: self.history.clone(),
                pop_messages: self.pop_messages.clone(),
                findings: self.findings.clone(),
                trace: self.trace.clone(),
            };
            drop(operator.spawn(send_for_pop(with.clone())));
            for index in 0..self.parameters.pop_consumers {
                drop(operator.spawn(consume_by_pop(with.clone(), index)));
            }
        }
        if self.parameters.lite_consumers > 0 {
            let with = LiteTopicWorkload {
                parameters: Arc::clone(&self.parameters),
                history: self.history.clone(),
                cluster: Arc::clone(&self.cluster),
                messages: self.lite_messages.clone(),
                acknowledged: Arc::default(),
                first_stored: Arc::default(),
                findings: self.findings.clone(),
                trace: self.trace.clone(),
            };
            drop(operator.spawn(send_lite(with.clone())));
            for listener in 0..self.parameters.lite_consumers {
                drop(operator.spawn(consume_lite(with.clone(), listener)));
            }
        }
    }

    fn watch_routes(&self) {
        let operator = Handle::current().get_node(self.cluster.operator).expect("it was made");
        for group in 0..self.parameters.groups {
            drop(operator.spawn(has_route::watch(Arc::clone(&self.cluster), group)));
        }
    }

    fn start_lockers(&self, node: &madsim::runtime::NodeHandle) {
        let holders = ExclusiveLocks::default();
        for group in 0..self.parameters.groups {
            for number in 0..self.parameters.lockers {
                let with = QueueLockWorkload {
                    number,
                    group,
                    parameters: Arc::clone(&self.parameters),
                    trace: self.trace.clone(),
                    holders: holders.clone(),
                    findings: self.findings.clone(),
                };
                drop(node.spawn(lock_queues(with)));
            }
        }
    }

    fn quorum_durable(&self, group: usize) -> QuorumDurable {
        let members = self.cluster.members.iter();
        let logs = members.map(|member| (member.machine.clone(), member.log_dirs[group].clone()));
        QuorumDurable::new(
            logs.collect(),
            self.cluster.memberships.clone(),
            self.parameters.segment_bytes,
            self.parameters.body_bytes_max,
            self.findings.clone(),
        )
    }

    /// Runs the fault injection phase. Faults hit the leader too.
    async fn safety_phase(&self) {
        let stop = watch::Sender::new(false);
        let mut torments: Vec<_> = (0..self.parameters.fault_injectors())
            .map(|number| {
                tokio::spawn(faults::inject_faults(
                    Arc::clone(&self.cluster),
                    self.consumers.clone(),
                    Arc::clone(&self.parameters),
                    self.counts.clone(),
                    Dice::of(self.parameters.seed, &format!("nemesis {number}")),
                    stop.subscribe(),
                ))
            })
            .collect();
        if !self.parameters.features.is_empty() {
            let (cluster, counts) = (Arc::clone(&self.cluster), self.counts.clone());
            let trouble = faults::inject_storage_faults(
                cluster,
                self.consumers.clone(),
                counts,
                stop.subscribe(),
            );
            torments.push(tokio::spawn(trouble));
        }
        let end = self.trace.elapsed() + Duration::from_secs(self.parameters.safety_seconds);
        while self.trace.elapsed() < end && self.findings.is_empty() {
            sleep(POLL_INTERVAL).await;
        }
        stop.send_replace(true);
        for inject_faults in torments {
            // A panic of this task has already ended the run.
            let _ = inject_faults.await;
        }
    }

    /// Runs the recovery phase: faults end and a majority is up. The other members start later.
    async fn liveness_phase(&mut self, inspector: &Inspector, took: &mut RecoveryTimes) {
        self.history.calm_down();
        faults::heal(&self.cluster, &self.consumers, &self.parameters);
        let members = self.cluster.members.len();
        if self.parameters.changes_members() {
            // The checks at the end compare all machines.
            (0..members).for_each(|number| self.cluster.start_again(number));
            sleep(REQUESTS_ARRIVE).await;
            self.cluster.change_members(&(0..members).collect()).await;
        }
        let mut dice = Dice::of(self.parameters.seed, "liveness");
        let missing = dice.below(members.div_ceil(2));
        // A member that lost its disk needs all other members until it has everything again.
        let all_remember = self.cluster.members.iter().all(|member| member.machine.has_all_data());
        let missing = if all_remember && !self.parameters.is_from_file() { missing } else { 0 };
        let first = dice.below(members);
        for at in 0..members {
            let number = (first + at) % members;
            if at < missing {
                self.cluster.kill(number);
            } else {
                self.cluster.start_again(number);
            }
        }
        if liveness::recovers(self, took).await.is_none() {
            return;
        }
        (0..members).for_each(|number| self.cluster.start_again(number));
        if self.stop_producers().await.is_some() {
            // `settles` has already reported any failure.
            let _ = liveness::settles(self, inspector, took).await;
        }
    }

    /// Stops the producers. `None` if one does not stop, which is reported.
    async fn stop_producers(&mut self) -> Option<()> {
        self.stop_producing.send_replace(true);
        let producing = std::mem::take(&mut self.producing);
        let all = async {
            for producer in producing {
                // A panic of this task has already ended the run.
                let _ = producer.await;
            }
        };
        if timeout(PRODUCERS_STOP, all).await.is_err() {
            self.findings.report("calls return", "a producer does not come back".to_owned());
            return None;
        }
        Some(())
    }

    fn report(&self, simulated: Duration, inspector: &Inspector) -> Report {
        let (mut sends, mut run_record) =
            (self.history.sends(simulated), self.cluster.run_record.lock().clone());
        sends.sort_by_key(|send| send.returned);
        for send in sends.iter().filter(|send| send.outcome != Outcome::Failed) {
            run_record.count_send(send.returned, send.acknowledged().is_some());
        }
        let count = |matches: fn(&Outcome) -> bool| {
            sends.iter().filter(|send| matches(&send.outcome)).count()
        };
        let (terms, indexes) = inspector.looked_at();
        let chosen = raftmq_base::hooks::buggify::chosen().into_iter();
        let choices: Vec<String> =
            chosen.map(|(point, count)| format!("{CHOICE}{}={count}", point.name())).collect();
        let choices = format!("{}{}", choices.join(" "), self.cluster.work);
        Report {
            hash: self.trace.hash(),
            events: self.trace.events(),
            simulated,
            faults: self.counts.to_string(),
            choices,
            sends: [
                sends.iter().filter(|send| send.acknowledged().is_some()).count(),
                count(|outcome| *outcome == Outcome::Failed),
                count(|outcome| *outcome == Outcome::Unknown),
            ],
            deliveries: self.history.delivery_count(),
            terms,
            indexes,
            took: RecoveryTimes::default(),
            findings: self.findings.all(),
            record: Record::default(),
            run_record,
        }
    }
}
