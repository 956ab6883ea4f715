//! Checks that a segment is archived intact before it is deleted locally, unless a disk is too full, and that pruning
//! keeps every restore point younger than `archiveReservedTime`, unless the operator pruned further.

use futures_util::FutureExt as _;
use raftmq_archive::Archive;
use raftmq_state_machine::state::{Kind, payload};
use raftmq_state_machine::store::log::LogEntry;

use super::retention_time::TOLERANCE_MS;
use crate::cluster::{Cluster, group_name};
use crate::features::Feature;

const WAITS: &str = "retention waits for the archive";
const KEEPS: &str = "pruning keeps the moments of archiveReservedTime";
/// The number of archive blocks per segment, at the simulation's small segment sizes.
const BLOCKS_IN_SEGMENT: usize = 4;

/// Checks an entry that a group has just committed.
pub fn seen(cluster: &Cluster, group: &str, entry: &LogEntry) {
    let parameters = &cluster.parameters;
    if !parameters.has(Feature::Archive) {
        return;
    }
    let commands = payload::parse(&entry.payload).into_iter().flat_map(|it| it.batch.commands);
    for command in commands {
        let position = match command.kind {
            Some(Kind::Retain(retain)) if !parameters.fills_disks() => retain.position,
            Some(Kind::Offload(tier)) => tier.until,
            _ => continue,
        };
        let Some(segment) = position.checked_sub(parameters.segment_bytes) else { continue };
        let (folder, blocks) = (format!("/{group}/"), format!("/blocks/{segment:020}/"));
        let names = cluster.object_store.names.lock();
        if names.iter().filter(|name| name.contains(&folder) && name.contains(&blocks)).count()
            < BLOCKS_IN_SEGMENT
        {
            let what = format!("entry {} of {group} removes the segment at {segment}", entry.index);
            cluster.findings.report(WAITS, what);
        }
    }
}

/// Checks the earliest restore point that pruning has left in each run of a group's archive.
pub fn judge_pruning(cluster: &Cluster, group: usize) {
    let parameters = &cluster.parameters;
    if !parameters.has(Feature::Pruning) || parameters.has_wrong_clocks() {
        return;
    }
    // Bypass fault injection: the underlying in-memory store responds immediately and never fails.
    let (objects, name) = (cluster.object_store.objects.clone(), group_name(group));
    let config = cluster.members[0].config(group);
    let heads = Archive::new(objects, &config.broker_cluster_name, name).survey().now_or_never();
    let runs = match heads.expect("objects in memory are there at once") {
        Ok(runs) => runs,
        Err(error) => return cluster.findings.report(KEEPS, error.to_string()),
    };
    for (run, damage) in &runs.unreadable {
        if !cluster.object_store.spoiled.lock().iter().any(|name| name.contains(run.name())) {
            cluster.findings.report(KEEPS, damage.to_string());
        }
    }
    let latest_ms = cluster.prunes_before_ms().saturating_add(TOLERANCE_MS);
    for head in runs.heads.iter().filter(|head| head.whole_from > head.manifest.whole_from) {
        if head.whole_from.stored_ms > latest_ms {
            let early_ms = head.whole_from.stored_ms - latest_ms;
            cluster.findings.report(KEEPS, format!("{name} is pruned {early_ms} ms too early"));
        }
    }
}
