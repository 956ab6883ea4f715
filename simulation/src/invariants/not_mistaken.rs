//! A member whose disk has everything that it ever promised never behaves like one that lost its disk.
//!
//! Such a member would wait for every other member, and if one more were down, its group would stop. The
//! simulation knows which disks have lost something, because its faults cause the losses.

use raftmq_replication::{ReplicaStatus, Role};

use super::Findings;
use crate::machine::Machine;

const INVARIANT: &str = "a member that has forgotten nothing takes part";

/// Takes the status of a machine's member of a group.
pub fn seen(machine: &Machine, group: usize, status: &ReplicaStatus, findings: &Findings) {
    if status.role == Role::Recovering && machine.remembers(group) {
        let what = format!("{} counts as lost in term {}", machine.name, status.term);
        findings.report(INVARIANT, what);
    }
}
