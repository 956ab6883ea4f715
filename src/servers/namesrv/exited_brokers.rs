//! Tracks brokers that exited without a graceful shutdown, so that `doctor` can report the cause, and can report groups
//! with no member left.
//!
//! Invariant: this module never changes a route, and its memory is bounded.

use std::collections::BTreeMap;

use raftmq_protocol::ended::{EndedBroker, ExitReport};

use super::route_table::Departure;

/// Maximum number of tracked brokers. The oldest entry is evicted.
const BROKERS_MAX: usize = 256;
const REASON_BYTES_MAX: usize = 512;
/// How long an exit is remembered: long enough to diagnose an overnight failure.
const RETENTION_MS: i64 = 24 * 3_600_000;

/// Exit time and exit report, if any, by broker name and address.
#[derive(Debug, Default)]
pub(super) struct ExitedBrokers(BTreeMap<(String, String), (i64, Option<ExitReport>)>);

impl ExitedBrokers {
    /// Records brokers that disappeared, keeping any exit report that they already sent.
    pub fn note_departures(&mut self, now_ms: i64, departures: &[Departure]) {
        for Departure { broker_name, broker_addr, .. } in departures {
            self.0.entry((broker_name.clone(), broker_addr.clone())).or_insert((now_ms, None));
        }
        self.expire(now_ms);
    }

    pub fn record_exit_report(
        &mut self,
        now_ms: i64,
        broker: (String, String),
        mut report: ExitReport,
    ) {
        report.reason.truncate(report.reason.floor_char_boundary(REASON_BYTES_MAX));
        self.0.insert(broker, (now_ms, Some(report)));
        self.expire(now_ms);
    }

    /// Forgets a broker that has registered again or shut down gracefully.
    pub fn forget(&mut self, broker_name: &str, address: &str) {
        self.0.remove(&(broker_name.to_owned(), address.to_owned()));
    }

    /// Forgets all members of a group whose last member shut down gracefully, which means that an operator stopped the
    /// group.
    pub fn forget_group(&mut self, broker_name: &str) {
        self.0.retain(|(name, _), _| name != broker_name);
    }

    fn expire(&mut self, now_ms: i64) {
        self.0.retain(|_, (at_ms, _)| now_ms - *at_ms < RETENTION_MS);
        while self.0.len() > BROKERS_MAX
            && let Some(oldest) =
                self.0.iter().min_by_key(|(_, (at_ms, _))| *at_ms).map(|it| it.0.clone())
        {
            self.0.remove(&oldest);
        }
    }

    pub fn list(&self) -> Vec<EndedBroker> {
        let ended = self.0.iter().map(|((broker_name, address), (_, report))| EndedBroker {
            broker_name: broker_name.clone(),
            address: address.clone(),
            last_words: report.clone(),
        });
        ended.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn departure(port: usize) -> Departure {
        Departure { broker_name: "a".into(), broker_addr: format!("h:{port}"), broker_id: None }
    }

    #[test]
    fn the_name_server_keeps_broker_exit_reasons_up_to_an_age_and_count_limit() {
        let (mut ended, reason) = (ExitedBrokers::default(), "é".repeat(REASON_BYTES_MAX));
        let report = ExitReport { member: 1, exit_code: 3, reason };
        ended.record_exit_report(0, ("a".into(), "h:0".into()), report);
        ended.note_departures(1, &[departure(0)]);
        let kept = ended.list().remove(0).last_words.map(|it| (it.exit_code, it.reason.len()));
        assert_eq!(kept, Some((3, REASON_BYTES_MAX)));
        ended.note_departures(2, &Vec::from_iter((1..=BROKERS_MAX).map(departure)));
        assert!(ended.list().iter().all(|broker| broker.last_words.is_none()));
        ended.note_departures(2 + RETENTION_MS, &[]);
        assert_eq!(ended.list(), []);
    }
}
