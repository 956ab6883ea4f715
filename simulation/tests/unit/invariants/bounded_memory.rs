//! Tests of `invariants::bounded_memory`.

use raftmq_config::MemoryShares;
use raftmq_replication::observe::Held;
use simulation::invariants::Findings;
use simulation::invariants::bounded_memory::check;

#[test]
fn checker_flags_a_buffer_over_its_memory_limit() {
    let shares = MemoryShares {
        waiting_bytes: 100,
        uncommitted_bytes: 100,
        unapplied_bytes: 100,
        tail_bytes: 100,
        peer_queue_bytes: 100,
        entry_bytes_max: 10,
        append_bytes: 10,
        appends_in_flight: 1,
    };
    let (findings, within) = (Findings::default(), Held { waiting: 110, ..Held::default() });
    check("n0", &within, &shares, &findings);
    assert!(findings.is_empty());
    check("n0", &Held { waiting: 111, tail: 211, ..Held::default() }, &shares, &findings);
    assert_eq!(findings.all().len(), 2);
}
