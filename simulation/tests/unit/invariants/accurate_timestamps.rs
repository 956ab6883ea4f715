//! Tests of `invariants::accurate_timestamps`.

use std::time::Duration;

use simulation::history::{Outcome, Send};
use simulation::invariants::Findings;
use simulation::invariants::accurate_timestamps::judge;
use simulation::invariants::equal_logs::Stored;

#[test]
fn checker_flags_a_store_timestamp_that_is_an_hour_off() {
    let send = Send {
        message: 7,
        called: Duration::from_secs(10),
        returned: Duration::from_secs(11),
        outcome: Outcome::Waits { group: 0, position: 5 },
    };
    let began_ms = 1_000_000_000;
    for (off_ms, is_right) in [(10_500, true), (3_610_500, false), (-3_589_500, false)] {
        let record = Stored {
            topic: "t".to_owned(),
            queue_id: 0,
            offset: 0,
            position: 5,
            store_timestamp_ms: began_ms + off_ms,
            reconsume_times: 0,
            delay_level: None,
            waits_for: None,
            origin: None,
            light_places: Vec::new(),
            body: Vec::new(),
        };
        let findings = Findings::default();
        judge(0, &[record], std::slice::from_ref(&send), began_ms, &findings);
        assert_eq!(findings.is_empty(), is_right, "{off_ms}");
    }
}
