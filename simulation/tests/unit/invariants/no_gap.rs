//! Tests of `invariants::no_gap`.

use simulation::history::Queue;
use simulation::invariants::Findings;
use simulation::invariants::no_gap::NoGap;
use simulation::oracle::LoggedMessage;

#[test]
fn checker_flags_a_skipped_offset_unless_retention_deleted_it() {
    let queue = Queue { group: 0, id: 1 };
    let placed = [0, 1, 2, 3].map(|at| LoggedMessage {
        message: None,
        queue,
        offset: at,
        position: 10 * at,
    });
    let found = |offsets: &[i64], given_up: i64| {
        let (check, findings) = (NoGap::default(), Findings::default());
        for offset in offsets {
            check.given("group", queue, *offset, given_up);
            check.consumed("group", queue, *offset);
        }
        check.judge(&placed, &findings);
        findings.all().len()
    };
    assert_eq!(found(&[0, 1, 0, 1, 2, 1, 2, 3], 0), 0, "again is no gap");
    assert_eq!(found(&[0, 2], 0), 1);
    assert_eq!(found(&[1], 10), 0);
    assert_eq!(found(&[0, 3], 20), 1, "2 was there");
    assert_eq!(found(&[0, 3], 30), 0);
}

#[test]
fn checker_expects_redelivery_from_the_offset_of_a_reset() {
    let queue = Queue { group: 0, id: 0 };
    let check = NoGap::default();
    check.asks_reset("group", queue);
    check.was_reset("group", queue, 3);
    check.given("group", queue, 4, 0);
    assert_eq!(check.awaited("group", queue), Some(3));
    check.given("group", queue, 3, 0);
    assert_eq!(check.awaited("group", queue), None);
    // The group may receive the message before the operator receives the response.
    check.asks_reset("group", queue);
    check.given("group", queue, 2, 0);
    check.was_reset("group", queue, 2);
    assert_eq!(check.awaited("group", queue), None);
    // An earlier reset may take effect after a later one.
    check.asks_reset("group", queue);
    check.may_be_reset("group", queue);
    check.asks_reset("group", queue);
    check.was_reset("group", queue, 1);
    assert_eq!(check.awaited("group", queue), None);
}

#[test]
fn checker_flags_delivery_that_moves_past_an_unconsumed_message() {
    let queue = Queue { group: 0, id: 0 };
    let (check, findings) = (NoGap::default(), Findings::default());
    check.given("group", queue, 0, 0);
    check.given("group", queue, 1, 0);
    let placed = LoggedMessage { message: None, queue, offset: 0, position: 0 };
    check.judge(&[placed], &findings);
    assert_eq!((findings.all().len(), check.next("group", queue)), (1, 1));
}
