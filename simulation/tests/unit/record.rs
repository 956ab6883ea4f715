//! Tests of `record`.

use std::time::Duration;

use simulation::record::{LAST_EVENTS, Record};

#[test]
fn the_simulation_trace_keeps_all_major_events_but_only_the_latest_minor_ones() {
    let record = Record::default();
    record.add(Duration::ZERO, "power goes".to_owned(), true);
    (0..LAST_EVENTS).for_each(|n| record.add(Duration::ZERO, format!("event {n};"), false));
    let text = record.to_string();
    assert_eq!(text.matches("power goes").count(), 1, "told, and no more among the last");
    assert!(text.contains("event 0;") && text.contains(&format!("event {};", LAST_EVENTS - 1)));
    record.add(Duration::ZERO, "one more".to_owned(), false);
    assert!(!record.to_string().contains("event 0;"));
}
