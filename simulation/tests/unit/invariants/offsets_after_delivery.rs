//! Tests of `invariants::offsets_after_delivery`.

use std::collections::BTreeMap;

use simulation::history::{Delivery, Queue};
use simulation::invariants::Findings;
use simulation::invariants::offsets_after_delivery::judge;
use simulation::oracle::LoggedMessage;

#[test]
fn checker_flags_an_offset_committed_past_an_undelivered_message() {
    let queue = Queue { group: 0, id: 1 };
    let placed =
        [0, 1, 2].map(|at| LoggedMessage { message: None, queue, offset: at, position: at });
    let deliveries = [0, 2].map(|at| Delivery { message: 0, queue, offset: at, position: at });
    let found = |reached: i64, given_up: i64| {
        let (findings, progress) = (Findings::default(), BTreeMap::from([(queue, reached)]));
        judge(&progress, &placed, &deliveries, &[given_up], &findings);
        findings.all().len()
    };
    assert_eq!(found(1, 0), 0);
    assert_eq!(found(2, 0), 1);
    assert_eq!(found(3, 0), 1);
    assert_eq!(found(3, 2), 0, "it was given up");
}
