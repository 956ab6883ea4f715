//! A fixed set of the model's sequences against a group of three. See docs/internals/model.md.

use std::ops::Range;

use raftmq_model::sockets::Sockets;
use raftmq_model::sweep::Sweep;
use raftmq_model::{BROKER_SETTINGS, Setup};

use crate::storage::Vault;
use crate::support::cluster::{Cluster, GRPC_PORT};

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
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let summary =
        runtime.block_on(Sweep::new(&Sockets::default(), &setup).run(0..15, 1, 0, |_, _| {}));
    assert_eq!(summary.failed, 0, "{:?}", summary.findings);
    assert!(summary.cases.contains("begin-in-older-queue"));
}

fn play(settings: &str) -> Cluster {
    let cluster =
        Cluster::start_with(&format!("grpcServerPort={GRPC_PORT}\n{BROKER_SETTINGS}{settings}"));
    let grpc = cluster.grpc_addresses().iter().map(ToString::to_string).collect();
    let (sockets, setup) = (Sockets::default(), Setup::new(cluster.name_servers(), grpc));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let sweep = Sweep::new(&sockets, &setup);
    let summary = runtime.block_on(sweep.run(SEEDS, AT_ONCE_MAX, SPACING_MS, |_, _| {}));
    println!("{summary}");
    for finding in summary.findings.values() {
        let seed = finding.example.seed;
        println!("{finding}    shrink it: tests/model/play --seeds {seed}..{}", seed + 1);
    }
    assert_eq!(summary.failed, 0);
    assert!(summary.cases.len() >= CASES_MIN, "{:?}", summary.cases);
    assert!(summary.unknown * 20 < summary.calls, "too many outcomes are unknown");
    cluster
}
