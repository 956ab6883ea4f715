//! Runs the call sequences of `tests/model` against a simulated group under faults.
//!
//! One cluster runs [`PER_CLUSTER`] sequences. Faults come in bursts. Between bursts the model is as strict as with
//! real processes, so it detects lasting effects of a burst.
//!
//! Invariant: a cluster's run is a function of its number, and does not affect any other run of the simulation.

mod link;

use std::ops::Range;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::spawn_local;
use raftmq_model::sweep::{Played, Summary, Sweep};
use raftmq_model::{BROKER_SETTINGS, Setup};
use tokio::sync::watch;
use tokio::time::sleep;

use self::link::{Disturbance, FRONT_ENDS, Link};
use crate::cluster::{Cluster, NAME_SERVER};
use crate::dice::Dice;
use crate::faults::{self, Counts, Kind};
use crate::invariants::Findings;
use crate::parameters::Parameters;
use crate::print;
use crate::record::{self, Record};
use crate::sweep::FOUND;
use crate::trace::{Trace, Verbosity};
use crate::workload::Consumers;

/// The number of sequences per cluster. Cluster `n` starts at sequence `n * PER_CLUSTER`.
pub const PER_CLUSTER: u64 = 100;
/// The delay between sequence starts. Spreading them over a minute makes a fault burst hit each at a different call.
const SPACING_MS: i64 = 600;
/// Faults end after this time, and the remaining sequences finish without them.
const FAULTS_END: Duration = Duration::from_secs(120);
/// How late a request may take effect: the longest fault burst plus the longest network delay after it.
const LINGER_MS: i64 = 25_000;
const PATIENCE_MS: i64 = 60_000;
/// After a burst, clients have found the leader within this time.
const SETTLED: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Faults that keep the model's assumptions valid: they remove no message and skew no clock.
const FAULTS: &[Kind] = &[
    Kind::KillLeader,
    Kind::KillLeader,
    Kind::KillMember,
    Kind::PowerOne,
    Kind::PowerAll,
    Kind::Pause,
    Kind::Stop,
    Kind::Transfer,
    Kind::IsolateLeader,
    Kind::Split,
    Kind::OneWay,
    Kind::Bridge,
];
/// Stalled connections outlast their fault: members notice the silence after five seconds, and dial again.
const STALL_ENDS: Duration = Duration::from_secs(7);

/// The result of one cluster's run.
struct Run {
    summary: Summary,
    faults: Counts,
    findings: Findings,
    hash: u64,
}

fn parameters(number: u64) -> Parameters {
    let drawn = Parameters::without_features(number);
    Parameters {
        faults: FAULTS.to_vec(),
        fault_pause_ms: 500,
        more_settings: BROKER_SETTINGS,
        thresholds: drawn.thresholds,
        buggify: drawn.buggify,
        apply_lag_ms: drawn.apply_lag_ms.min(20),
        ..Parameters::calm(number)
    }
}

/// Runs the sequences and prints the results. The last line is a hash of all events, or the command that reproduces a
/// failure.
pub fn play(sequences: Range<u64>, telling: Verbosity) -> ExitCode {
    let (mut failed, mut played, mut hash) = (Vec::new(), 0, 0u64);
    for number in sequences.start / PER_CLUSTER..sequences.end.div_ceil(PER_CLUSTER) {
        let own = sequences.start.max(number * PER_CLUSTER)
            ..sequences.end.min((number + 1) * PER_CLUSTER);
        let name = format!("{}..{}", own.start, own.end);
        let body = async move || run(Arc::new(parameters(number)), own, telling).await;
        let Ok(run) = crate::run::on_own_thread(number, body) else {
            print::line(format_args!("{FOUND}no process panics: in {name}"));
            failed.push(name);
            continue;
        };
        print::line(format_args!("{name}: {}; {}", run.summary, run.faults));
        run.summary.findings.values().for_each(print::text);
        run.findings.all().iter().for_each(|finding| print::line(format_args!("{FOUND}{finding}")));
        if run.summary.failed > 0 || !run.findings.is_empty() {
            failed.push(name);
        }
        (played, hash) = (played + run.summary.sequences, hash.rotate_left(1) ^ run.hash);
    }
    print::line(format_args!("{played} sequences; {} clusters failed", failed.len()));
    if failed.is_empty() {
        print::line(format_args!("trace {hash:016x}"));
        return ExitCode::SUCCESS;
    }
    failed.iter().for_each(|name| print::line(record::again(&format!("--sequences {name}"))));
    ExitCode::FAILURE
}

async fn run(parameters: Arc<Parameters>, sequences: Range<u64>, telling: Verbosity) -> Run {
    raftmq_base::hooks::buggify::begin(parameters.apply_lag_ms, parameters.buggify);
    raftmq_base::hooks::threshold::lower(&parameters.thresholds);
    let (trace, findings) = (Trace::begin(telling, Record::default()), Findings::default());
    let ip = "10.0.2.1".parse().expect("an address");
    let clients = Handle::current().create_node().name("clients").ip(ip).build();
    let cluster = Cluster::start(parameters, &[clients.id()], trace.clone(), findings.clone());
    recovered(&cluster).await;
    let (disturbance, faults) = (Disturbance::default(), Counts::default());
    tokio::spawn(strike(Arc::clone(&cluster), disturbance.clone(), faults.clone()));
    let events = trace.clone();
    // The sequences share one task, which need not be `Send`.
    let playing = clients.spawn(async { spawn_local(sweep(sequences, disturbance, events)).await });
    let summary = playing.await.and_then(|played| played).expect("a panic has ended the run");
    Run { summary, faults, findings, hash: trace.hash() }
}

async fn sweep(sequences: Range<u64>, disturbance: Disturbance, trace: Trace) -> Summary {
    let link = Link::start(disturbance, trace.clone()).await;
    let usual = Setup::new(NAME_SERVER.to_owned(), FRONT_ENDS.map(str::to_owned).to_vec());
    let setup = Setup { patience_ms: PATIENCE_MS, linger_ms: LINGER_MS, ..usual };
    let each = |played: &Played, _: &Summary| {
        let violations = played.report.violations.len();
        trace.tell(format_args!("sequence {} ends with {violations} violations", played.seed));
    };
    Sweep::new(&link, &setup).run(sequences, PER_CLUSTER as usize, SPACING_MS, each).await
}

/// Waits until all members run and one of them leads.
async fn recovered(cluster: &Cluster) {
    while cluster.leader(0).is_none()
        || !cluster.members.iter().all(|member| member.has_started())
        || raftmq_replication::peer_faults::unstalled_for() < STALL_ENDS
    {
        sleep(POLL_INTERVAL).await;
    }
    sleep(SETTLED).await;
}

async fn strike(cluster: Arc<Cluster>, disturbance: Disturbance, counts: Counts) {
    let parameters = Arc::clone(&cluster.parameters);
    let consumers = Consumers::new(&[], |_| unreachable!("there is no node for a consumer"));
    let mut dice = Dice::of(parameters.seed, "bursts");
    while cluster.trace.elapsed() < FAULTS_END {
        sleep(Duration::from_millis(dice.between(2_000, 10_000))).await;
        disturbance.begin();
        let stop = watch::Sender::new(false);
        let inject_faults = tokio::spawn(faults::inject_faults(
            Arc::clone(&cluster),
            consumers.clone(),
            Arc::clone(&parameters),
            counts.clone(),
            Dice::of(dice.roll(), "nemesis"),
            stop.subscribe(),
        ));
        sleep(Duration::from_millis(dice.between(1_000, 6_000))).await;
        stop.send_replace(true);
        // A panic of this task has already ended the run.
        let _ = inject_faults.await;
        faults::heal(&cluster, &consumers, &parameters);
        (0..cluster.members.len()).for_each(|number| cluster.start_again(number));
        recovered(&cluster).await;
        disturbance.end();
    }
}
