//! Checks that a retired master key encrypts nothing new and unwraps no later key.

use raftmq_encryption::KeyId;

use crate::cluster::Cluster;
use crate::machine::keys::{self, LAST_KEY, opened_by};

const INVARIANT: &str = "a retired key opens no later data";

/// Checks the wrapped keys on a group's disks, and the sequence of keys that its entries used.
pub fn check(cluster: &Cluster, group: usize, used: &[KeyId]) {
    if (0..used.len()).any(|at| used[..at].contains(&used[at])) {
        cluster.findings.report(INVARIANT, format!("group {group} went back to a key: {used:?}"));
    }
    let number = |id: &KeyId| (1..=LAST_KEY).find(|key| keys::id(*key) == *id);
    let used = Vec::from_iter(used.iter().filter_map(number));
    for member in &cluster.members {
        for (at, key) in used.iter().enumerate() {
            if opened_by(*key, &member.former_keys(group))
                .iter()
                .any(|it| used[at + 1..].contains(it))
            {
                cluster.findings.report(
                    INVARIANT,
                    format!("on {}, key {key} opens a later one", member.machine.name),
                );
            }
        }
    }
}
