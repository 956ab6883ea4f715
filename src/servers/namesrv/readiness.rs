//! Decides when a freshly started name server may give routes, and report that a topic does not exist.
//!
//! At first the name server knows no topics, and the answer "no such topic" makes new clients fail
//! although the topic exists. Until the brokers have had time to register, it answers `name server
//! not ready`. Clients then keep the route that they have and ask again. The template topic for
//! automatic creation is known as soon as one broker is, so the first use of a new topic never
//! waits for this.
//!
//! A route with the queues of only some groups would move the keys of an ordered topic. So routes wait for the groups
//! that the name server remembers.
//!
//! Invariants: the grace period ends after one registration period at the latest. A group that is down delays the
//! others' routes only once, by `routeSettleMillis`.

use std::collections::BTreeSet;

use raftmq_base::inject_bug;
use raftmq_config::NamesrvConfig;

/// Timestamps that determine the end of the startup grace period.
#[derive(Debug)]
pub struct Readiness {
    started_ms: i64,
    last_new_member_ms: Option<i64>,
    /// The remembered groups whose topics have not arrived yet.
    awaited: BTreeSet<String>,
    /// When the topics of the first group arrived.
    first_topics_ms: Option<i64>,
}

impl Readiness {
    /// The readiness of a name server that starts now.
    pub fn new(now_ms: i64) -> Readiness {
        Readiness {
            started_ms: now_ms,
            last_new_member_ms: None,
            awaited: BTreeSet::new(),
            first_topics_ms: None,
        }
    }

    /// Lets routes wait for these groups.
    pub fn awaiting(self, groups: impl IntoIterator<Item = String>) -> Readiness {
        Readiness { awaited: groups.into_iter().collect(), ..self }
    }

    /// Records that a group's topics are in the routes.
    pub fn group_is_back(&mut self, now_ms: i64, broker_name: &str) {
        self.awaited.remove(broker_name);
        self.first_topics_ms.get_or_insert(now_ms);
    }

    /// Returns whether a route may still lack a group that is about to register.
    pub fn awaits_groups(&self, now_ms: i64, config: &NamesrvConfig) -> bool {
        inject_bug!(GivesPartialRoutes => return false);
        let wait_ms = signed(config.route_settle_ms.min(config.route_grace_ms));
        !self.awaited.is_empty()
            && self.first_topics_ms.is_some_and(|first_ms| now_ms - first_ms < wait_ms)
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

    #[test]
    fn routes_wait_for_remembered_groups_until_all_are_back_or_the_wait_is_over() {
        let config = NamesrvConfig::from_text("").unwrap();
        let mut readiness = Readiness::new(0).awaiting(["a", "b", "c"].map(str::to_owned));
        readiness.group_is_back(60_000, "a");
        readiness.group_is_back(61_000, "b");
        assert!(readiness.awaits_groups(61_999, &config), "the wait begins with the first group");
        assert!(!readiness.awaits_groups(62_000, &config));
        readiness.group_is_back(61_500, "c");
        assert!(!readiness.awaits_groups(61_500, &config));
    }
}
