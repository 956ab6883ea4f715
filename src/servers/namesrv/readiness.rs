//! Decides when a freshly started name server may report that a topic does not exist.
//!
//! At first the name server knows no topics, and the answer "no such topic" makes new clients fail
//! although the topic exists. Until the brokers have had time to register, it answers `name server
//! not ready`. Clients then keep the route that they have and ask again. The template topic for
//! automatic creation is known as soon as one broker is, so the first use of a new topic never
//! waits for this.
//!
//! Invariant: this grace period ends after one registration period at the latest.

use raftmq_config::NamesrvConfig;

/// Timestamps that determine the end of the startup grace period.
#[derive(Debug)]
pub struct Readiness {
    started_ms: i64,
    last_new_member_ms: Option<i64>,
}

impl Readiness {
    /// The readiness of a name server that starts now.
    pub fn new(now_ms: i64) -> Readiness {
        Readiness { started_ms: now_ms, last_new_member_ms: None }
    }

    /// Records that a new broker has registered.
    pub fn member_joined(&mut self, now_ms: i64) {
        self.last_new_member_ms = Some(now_ms);
    }

    /// Whether the name server answers requests for routes at all.
    pub fn serves(&self, now_ms: i64, config: &NamesrvConfig) -> bool {
        let waited_ms = now_ms - self.started_ms;
        !config.need_wait_for_service
            || waited_ms >= signed(config.wait_seconds_for_service * 1_000)
    }

    /// Returns how much longer to wait for already running brokers to re-register after this name server's start.
    pub fn settle_remaining_ms(&self, now_ms: i64, config: &NamesrvConfig) -> i64 {
        let wait_ms = signed(config.route_settle_ms.min(config.route_grace_ms));
        (wait_ms - (now_ms - self.started_ms)).clamp(0, wait_ms)
    }

    /// Returns whether the startup grace period is over, so that an unknown topic can be reported as nonexistent. Until
    /// then, its broker may not have registered yet.
    pub fn is_grace_over(&self, now_ms: i64, config: &NamesrvConfig) -> bool {
        let settled = self
            .last_new_member_ms
            .is_some_and(|joined_ms| now_ms - joined_ms >= signed(config.route_settle_ms));
        settled || now_ms - self.started_ms >= signed(config.route_grace_ms)
    }
}

fn signed(ms: u64) -> i64 {
    i64::try_from(ms).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use raftmq_config::Configuration;

    #[test]
    fn the_startup_grace_period_ends_once_broker_registrations_settle() {
        let config = NamesrvConfig::from_text("").unwrap();
        let mut readiness = Readiness::new(0);
        assert!(readiness.serves(0, &config));
        assert!(!readiness.is_grace_over(29_999, &config));
        assert!(readiness.is_grace_over(30_000, &config));
        readiness.member_joined(1_000);
        assert!(!readiness.is_grace_over(2_999, &config));
        readiness.member_joined(2_000);
        assert!(!readiness.is_grace_over(3_999, &config), "another broker prolongs it");
        assert!(readiness.is_grace_over(4_000, &config));
    }

    #[test]
    fn the_name_servers_wait_for_broker_registrations_counts_down_from_startup() {
        let config = NamesrvConfig::from_text("").unwrap();
        let settle_remaining_ms =
            |now_ms| Readiness::new(1_000).settle_remaining_ms(now_ms, &config);
        assert_eq!(
            [0, 1_000, 2_500, 3_000, 9_000].map(settle_remaining_ms),
            [2_000, 2_000, 500, 0, 0]
        );
    }

    #[test]
    fn the_need_wait_for_service_setting_delays_name_server_readiness_by_45_seconds() {
        let config = NamesrvConfig::from_text("needWaitForService=true").unwrap();
        let readiness = Readiness::new(0);
        assert!(!readiness.serves(44_999, &config));
        assert!(readiness.serves(45_000, &config));
    }
}
