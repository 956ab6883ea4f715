//! Checks that a member whose disk has lost no data never enters lost-disk recovery.
//!
//! Such a member would wait for every other member, and if one more were down, its group would stop. The
//! simulation knows which disks have lost something, because its faults cause the losses.

use raftmq_replication::{ReplicaStatus, Role};

use super::Findings;
use crate::machine::Machine;

const INVARIANT: &str = "a member that has forgotten nothing takes part";

/// Checks the status of a machine's member of a group.
pub fn seen(machine: &Machine, group: usize, status: &ReplicaStatus, findings: &Findings) {
    if status.role == Role::Recovering && machine.has_group_data(group) {
        let what = format!("{} counts as lost in term {}", machine.name, status.term);
        findings.report(INVARIANT, what);
    }
}
