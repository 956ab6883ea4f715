//! Detects stalls (silences) of a broker group, and whether another member responds afterwards.
//!
//! Silence is time in which a send waited for a successful response and none arrived. A connection without requests in
//! flight is never silent.

use std::time::Duration;

use tokio::time::Instant;

/// A shorter wait for a response counts as latency, not as silence.
const SILENCE_MIN: Duration = Duration::from_millis(200);

/// A stall: a period in which a broker group acknowledged no send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Silence {
    pub broker: String,
    pub from: Instant,
    pub to: Instant,
    /// Whether a response ended the silence; otherwise the run ended first.
    pub ended: bool,
    /// The leader before the silence, and the member that answered after it.
    pub leaders: (String, String),
}

impl Silence {
    /// Whether another connection observed the same silence.
    pub(super) fn is_the_same(&self, other: &Silence) -> bool {
        self.broker == other.broker && self.from <= other.to && other.from <= self.to
    }

    /// Extends the silence by the observation of another connection.
    pub(super) fn merge(&mut self, other: Silence) {
        self.from = self.from.min(other.from);
        self.to = self.to.max(other.to);
        self.ended &= other.ended;
        if other.leader_changed() {
            self.leaders = other.leaders;
        }
    }

    pub(super) fn leader_changed(&self) -> bool {
        self.leaders.0 != self.leaders.1
    }

    pub(super) fn length(&self) -> Duration {
        self.to - self.from
    }
}

/// Detects silence on one connection.
#[derive(Debug)]
pub(super) struct StallDetector {
    broker: String,
    leader: String,
    /// The leader when the connection was lost, if no member has answered since.
    lost: Option<String>,
    last_success: Instant,
}

impl StallDetector {
    pub(super) fn new(broker: &str, leader: &str, now: Instant) -> StallDetector {
        let (broker, leader) = (broker.to_owned(), leader.to_owned());
        StallDetector { broker, leader, lost: None, last_success: now }
    }

    /// Notes a successful response at `now` to a send that began at `begun`. Returns the silence that it ends, if any.
    pub(super) fn heard(&mut self, now: Instant, begun: Instant) -> Option<Silence> {
        let last = std::mem::replace(&mut self.last_success, now);
        let lost = self.lost.take();
        let from = if lost.is_some() { last } else { last.max(begun) };
        if lost.is_none() && now.saturating_duration_since(from) < SILENCE_MIN {
            return None;
        }
        let leaders = (lost.unwrap_or_else(|| self.leader.clone()), self.leader.clone());
        Some(Silence { broker: self.broker.clone(), from, to: now, ended: true, leaders })
    }

    /// Notes that the connection was lost and now goes to `leader`.
    pub(super) fn reconnected(&mut self, leader: &str) {
        let before = std::mem::replace(&mut self.leader, leader.to_owned());
        self.lost.get_or_insert(before);
    }

    /// Ends the run. `oldest` is when the oldest in-flight send began.
    pub(super) fn end(&self, now: Instant, oldest: Option<Instant>) -> Option<Silence> {
        let from = self.last_success.max(oldest?);
        if now.saturating_duration_since(from) < SILENCE_MIN {
            return None;
        }
        let before = self.lost.as_ref().unwrap_or(&self.leader).clone();
        let leaders = (before, self.leader.clone());
        Some(Silence { broker: self.broker.clone(), from, to: now, ended: false, leaders })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn the_benchmark_counts_a_response_gap_as_a_stall_only_with_requests_in_flight() {
        let start = Instant::now();
        let mut watch = StallDetector::new("a", "h:1", start);
        assert_eq!(watch.heard(start + 10 * MS, start + 5 * MS), None);
        // For a second no request was in flight.
        assert_eq!(watch.heard(start + 1010 * MS, start + 1005 * MS), None);
        let silence = watch.heard(start + 1500 * MS, start + 1020 * MS).unwrap();
        assert_eq!((silence.from, silence.length()), (start + 1020 * MS, 480 * MS));
        assert!(!silence.leader_changed() && silence.ended);
    }

    #[tokio::test]
    async fn the_benchmark_reports_a_leader_change_even_if_sends_stall_only_briefly() {
        let start = Instant::now();
        let mut watch = StallDetector::new("a", "h:1", start);
        watch.heard(start + 10 * MS, start);
        watch.reconnected("h:1");
        watch.reconnected("h:2");
        let silence = watch.heard(start + 60 * MS, start + 59 * MS).unwrap();
        assert_eq!(silence.leaders, ("h:1".to_owned(), "h:2".to_owned()));
        assert_eq!(silence.length(), 50 * MS);
        assert_eq!(watch.heard(start + 61 * MS, start + 60 * MS), None);
    }

    #[tokio::test]
    async fn overlapping_stalls_of_several_connections_are_merged() {
        let start = Instant::now();
        let see = |from: u32, to: u32, leader: &str| Silence {
            broker: "a".into(),
            from: start + from * MS,
            to: start + to * MS,
            ended: true,
            leaders: ("h:1".into(), leader.into()),
        };
        let mut one = see(100, 400, "h:1");
        assert!(one.is_the_same(&see(300, 500, "h:2")) && !one.is_the_same(&see(401, 500, "h:1")));
        one.merge(see(90, 500, "h:2"));
        assert_eq!(one, see(90, 500, "h:2"));
    }

    #[tokio::test]
    async fn a_stall_still_open_at_the_end_of_a_run_is_reported() {
        let start = Instant::now();
        let mut watch = StallDetector::new("a", "h:1", start);
        watch.heard(start + 10 * MS, start);
        assert_eq!(watch.end(start + 900 * MS, None), None);
        let silence = watch.end(start + 900 * MS, Some(start + 20 * MS)).unwrap();
        assert!(!silence.ended && silence.length() == 880 * MS);
    }
}
