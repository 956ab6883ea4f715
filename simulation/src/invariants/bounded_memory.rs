//! Checks that each of a member's in-memory queues stays within its share of the memory budget.
//!
//! The simulation samples the sizes at every tick, and checks each peak at the end. A queue within its limit accepts
//! one more entry of any size, so that much excess is allowed. Entries not yet written to a file stay in the in-memory
//! tail even if it exceeds its share.

use raftmq_config::MemoryShares;
use raftmq_replication::observe::Held;

use super::Findings;

const INVARIANT: &str = "what a member holds in memory is bounded";

/// Compares a member's peak memory usage with the shares of its budget.
pub fn check(member: &str, held: &Held, shares: &MemoryShares, findings: &Findings) {
    let entry = shares.entry_bytes_max;
    let parts = [
        ("sends that wait", held.waiting, shares.waiting_bytes),
        ("entries not committed", held.uncommitted, shares.uncommitted_bytes),
        ("entries not applied", held.unapplied, shares.unapplied_bytes + shares.uncommitted_bytes),
        ("the newest entries", held.tail, shares.tail_bytes + shares.uncommitted_bytes),
        ("messages for one peer", held.peer_queue, shares.peer_queue_bytes),
    ];
    for (what, bytes, bound) in parts {
        if bytes > bound + entry {
            let what =
                format!("{member}: {what} were {bytes} bytes, {bound} and an entry are allowed");
            findings.report(INVARIANT, what);
        }
    }
}
