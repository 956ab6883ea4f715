//! Tests of `invariants::timer_delivery`.

use simulation::invariants::Findings;
use simulation::invariants::timer_delivery::{
    DeliveredTimer, EARLY, ONCE, RECALLED, Recall, TimerTracker,
};

#[test]
fn checker_flags_duplicate_early_missing_or_recalled_timer_deliveries() {
    let timers = TimerTracker::default();
    let stored = timers.asks(1_000);
    timers.is_stored(stored);
    let recalled = timers.asks(1_000);
    timers.is_stored(recalled);
    timers.recalls(recalled, Recall::Acknowledged);
    let unknown = timers.asks(1_000);
    let found = |numbers: &[u64], store_timestamp_ms| {
        let findings = Findings::default();
        let came = numbers.iter().map(|n| DeliveredTimer { number: Some(*n), store_timestamp_ms });
        timers.judge(&came.collect::<Vec<_>>(), &findings);
        findings.all().iter().map(|finding| finding.invariant).collect::<Vec<_>>()
    };
    assert!(found(&[stored], 1_000).is_empty());
    assert!(found(&[stored, unknown], 1_000).is_empty());
    assert_eq!(found(&[], 1_000), [ONCE]);
    assert_eq!(found(&[stored, stored], 1_000), [ONCE]);
    assert_eq!(found(&[stored], 999), [EARLY]);
    assert_eq!(found(&[stored, recalled], 1_000), [RECALLED]);
    assert_eq!(found(&[stored, 99], 1_000), [ONCE]);
}
