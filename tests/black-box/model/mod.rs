//! A fixed set of the model's sequences against a group of three. See docs/internals/model.md.

mod watched;

use std::ops::Range;
use std::sync::mpsc;
use std::thread;

use raftmq_model::sweep::{Summary, Sweep};
use raftmq_model::{BROKER_SETTINGS, Setup};

use self::watched::WatchedSockets;
use crate::storage::Vault;
use crate::support::cluster::{BROKER_NAME, Cluster, GRPC_PORT};

const SEEDS: Range<u64> = 0..300;
/// Slow enough for a debug build beside other tests. The longest sequence then waits for about a minute.
const SPACING_MS: i64 = 150;
/// On a busy machine, further sequences wait. Otherwise they would pile up until calls time out.
const AT_ONCE_MAX: usize = 64;
/// Minimum number of model cases that the seeds must cover. Fewer means that calls no longer get responses.
const CASES_MIN: usize = 60;

#[test]
fn broker_responses_to_random_calls_match_the_reference_model() {
    play("");
}

#[test]
fn broker_responses_match_the_model_with_encryption_and_tiered_storage() {
    let vault = Vault::new();
    let tiers = "mappedFileSizeCommitLog=65536\ntieredStorageLevel=NOT_IN_DISK\ntieredStoreLocalBytesMax=1\n\
                 archiveIntervalMs=100\ncleanResourceInterval=200\n";
    let cluster = play(&format!("{tiers}{}{}", vault.archive_line(), vault.key_line()));
    assert!(cluster.admin(&["brokerStatus", "-c", "RaftCluster"]).contains("tieredBytes"));
}

#[test]
fn rollouts_match_the_model_when_no_message_is_recent() {
    let cluster =
        Cluster::start_with(&format!("{BROKER_SETTINGS}accessMessageInMemoryMaxRatio=0\n"));
    let setup = Setup {
        has_only_rollouts: true,
        is_alone: true,
        ..Setup::new(cluster.name_servers(), Vec::new())
    };
    let summary = sweep(&setup, 0..15, (1, 0), || {});
    assert!(summary.cases.contains("begin-in-older-queue"));
}

/// Seed 263 resets an offset and then pulls. A former leader forwards that pull to a leader that has no heartbeat.
#[test]
fn broker_responses_match_the_model_across_a_handover() {
    let (cluster, setup) = start("");
    let successor = format!("n{}", (cluster.await_leader(None).0 + 1) % 3);
    let (finished, first_finished) = mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(move || {
            sweep(&setup, 256..272, (AT_ONCE_MAX, 0), || finished.send(()).unwrap())
        });
        first_finished.recv().unwrap();
        cluster.admin(&["transferLeader", "-g", BROKER_NAME, "-m", &successor]);
    });
}

fn start(settings: &str) -> (Cluster, Setup) {
    let cluster =
        Cluster::start_with(&format!("grpcServerPort={GRPC_PORT}\n{BROKER_SETTINGS}{settings}"));
    let grpc = cluster.grpc_addresses().iter().map(ToString::to_string).collect();
    let setup = Setup::new(cluster.name_servers(), grpc);
    (cluster, setup)
}

fn play(settings: &str) -> Cluster {
    let (cluster, setup) = start(settings);
    let summary = sweep(&setup, SEEDS, (AT_ONCE_MAX, SPACING_MS), || {});
    assert!(summary.cases.len() >= CASES_MIN, "{:?}", summary.cases);
    assert!(summary.unknown * 20 < summary.calls, "too many outcomes are unknown");
    cluster
}

/// Plays the seeds, and calls `finished` after each. Panics if one of them violates a rule.
fn sweep(
    setup: &Setup,
    seeds: Range<u64>,
    (at_once, spacing_ms): (usize, i64),
    finished: impl Fn(),
) -> Summary {
    let sockets = WatchedSockets::default();
    let sweep = Sweep::new(&sockets, setup);
    let run = sweep.run(seeds, at_once, spacing_ms, |_, _| finished());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let summary = runtime.block_on(sockets.watch(&setup.name_server, run));
    println!("{summary}");
    for finding in summary.findings.values() {
        let seed = finding.example.seed;
        println!("{finding}    shrink it: tests/model/play --seeds {seed}..{}", seed + 1);
    }
    assert_eq!(summary.failed, 0);
    summary
}
