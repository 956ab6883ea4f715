//! Tests of `invariants::exclusive_locks`.

use std::collections::BTreeSet;
use std::time::Duration;

use simulation::history::Queue;
use simulation::invariants::Findings;
use simulation::invariants::exclusive_locks::ExclusiveLocks;

#[test]
fn checker_flags_two_clients_holding_the_same_queue_lock() {
    let (check, findings) = (ExclusiveLocks::default(), Findings::default());
    let queues = BTreeSet::from([Queue { group: 0, id: 1 }]);
    let told = |client: &str, at_s: u64, has: bool| {
        let held = if has { queues.clone() } else { BTreeSet::new() };
        check.told(client, (&queues, &held), Duration::from_secs(at_s), &findings);
        findings.all().len()
    };
    assert_eq!(told("a", 0, true), 0);
    assert_eq!(told("b", 1, false), 0);
    assert_eq!(told("b", 30, true), 0, "a goes by it no more");
    assert_eq!(told("a", 40, false), 0);
    check.release("b", queues.clone());
    assert_eq!(told("a", 41, true), 0);
    assert_eq!(told("b", 70, true), 1);
}
