//! Periodic tasks of a broker, and its reactions to a change of role.
//!
//! A role change releases long-polling clients, drops buffered offset commits, and notifies the name servers.

use std::ops::Deref;
use std::sync::Arc;

use raftmq_base::metrics::history::SAMPLE_PERIOD;
use raftmq_protocol::light_queue;
use raftmq_replication::machine::{Refusal, name_of};
use raftmq_state_machine::state::{
    Command, DefaultTopics, default_groups, default_topics, trace_topic,
};
use raftmq_state_machine::{Arrival, EffectsSink};
use tokio::time::{Duration, Instant, interval, sleep};

use crate::consume::long_polling::LongPolling;
use crate::consume::parked_pull::Pull;
use crate::consume::pop::lite::subscriptions::LiteSubscriptions;
use crate::consume::pop::waiting::WaitingPops;
use crate::consume::stuck;
use crate::core::Core;
use crate::duties::delivery::{revival, schedule, timers, transactions};
use crate::duties::retention::kept_topics;
use crate::duties::role::feature_level;
use crate::gateways::{self, Gateways};
use crate::member::registrar::Registrar;
use crate::member::settings;
use crate::operate::topic::trace_topic_name;
use crate::policy::restored::{check_restore_fence, entry_to_resume};
use crate::stats::sample::sample_timeline;

/// Interval between expiry sweeps. A parked pull may overrun its deadline by this much.
const SWEEP_PERIOD: Duration = Duration::from_millis(50);
/// Backoff before the default topics are proposed again.
const BOOTSTRAP_RETRY: Duration = Duration::from_millis(100);

/// Wakes the tasks that wait for effects of applied entries.
#[derive(Clone)]
pub struct Effects {
    /// The waiting pulls.
    pub long_polling: Arc<LongPolling<Pull>>,
    pub waiting_pops: Arc<WaitingPops>,
    /// The clients that wait for messages of lite topics.
    pub lite: Arc<LiteSubscriptions>,
    /// The gateways for MQTT and AMQP.
    pub gateways: Arc<Gateways>,
    /// Registers the topics with the name servers.
    pub registrar: Arc<Registrar>,
}

impl EffectsSink for Effects {
    fn messages_arrived(&self, arrivals: &[Arrival]) {
        for arrival in arrivals {
            self.long_polling.arrived(&arrival.topic, arrival.queue_id, arrival.max_offset);
            self.waiting_pops.arrived(&arrival.topic, arrival.queue_id);
            self.lite.arrived(&arrival.topic);
        }
        self.gateways.arrived(arrivals);
    }

    fn topics_changed(&self, topics: &[Arc<str>]) {
        self.registrar.topics_changed(topics);
    }

    fn state_replaced(&self) {
        self.registrar.changed();
        self.long_polling.release_all();
        self.waiting_pops.release_all();
        self.lite.release_all();
    }
}

/// Periodically times out parked pulls, expires clients, and samples the counters.
pub async fn sweep(core: Arc<Core>) {
    let mut sweeps = interval(SWEEP_PERIOD);
    let mut sampled_at = Instant::now();
    loop {
        sweeps.tick().await;
        let now = Instant::now();
        core.consuming.long_polling.expire(now);
        if now.duration_since(sampled_at) >= SAMPLE_PERIOD {
            sampled_at = now;
            core.clients.manager.expire(now);
            core.clients.front_ends.expire(now);
            core.consuming.popping.lite.expire(now);
            stuck::look(&core);
            sample(&core);
        }
    }
}

/// Marks all indexes for re-verification on next use, once per log scrub interval. No client would notice if a corrupt
/// index hid messages from key queries.
pub async fn doubt_indexes(core: Arc<Core>) {
    if core.config.log_scrub_bytes_per_second == 0 {
        return;
    }
    loop {
        sleep(Duration::from_millis(core.config.log_scrub_interval_ms)).await;
        core.view.doubt_indexes();
    }
}

/// Takes the samples for rates, and removes counters of deleted topics and groups.
fn sample(core: &Core) {
    let (traffic, now_ms) = (core.view.traffic(), raftmq_base::clock::now_ms());
    core.stats.sample(now_ms);
    traffic.sample(now_ms);
    sample_timeline(core, now_ms);
    let totals = (traffic.put.totals().messages, traffic.get.totals().messages);
    core.stats.observe_day(now_ms, totals);
    traffic.retain_groups(|counted| {
        let is_topic =
            &*counted.topic == light_queue::PREFIX || core.view.topic(&counted.topic).is_some();
        core.view.group(&counted.group).is_some() && is_topic
    });
}

/// The part of the status that [`follow_role`] reacts to.
#[derive(Clone, Copy, PartialEq, Eq)]
struct SeenRole {
    serving: bool,
    leader: Option<u64>,
    term: raft_log::Term,
}

/// What happened between two [`SeenRole`]s.
#[derive(Debug, PartialEq, Eq)]
struct RoleChange {
    stepped_down: bool,
    began_serving: bool,
    affects_routes: bool,
}

impl SeenRole {
    /// A watch channel keeps only its last value. So a member that serves in both roles has still stepped down in
    /// between, if the terms differ.
    fn change_since(self, before: SeenRole) -> RoleChange {
        let kept_serving = before.serving && self.serving && before.term == self.term;
        let stepped_down = before.serving && !kept_serving;
        let began_serving = self.serving && !kept_serving;
        let affects_routes = stepped_down || began_serving || self.leader != before.leader;
        RoleChange { stepped_down, began_serving, affects_routes }
    }
}

/// Reacts to changes of this member's role.
pub async fn follow_role(core: Arc<Core>) {
    let mut status = core.status.clone();
    let mut members = core.replica.group_members();
    let mut before = SeenRole { serving: false, leader: None, term: raft_log::Term(0) };
    loop {
        let now = {
            let status = status.borrow_and_update();
            SeenRole { serving: status.serving, leader: status.leader, term: status.term }
        };
        if now != before {
            let SeenRole { serving, leader, term } = now;
            let change = now.change_since(before);
            if change.affects_routes {
                tracing::info!(
                    broker = core.config.broker_name, serving, leader = name_of(leader), %term, "role changed"
                );
                core.registrar.changed();
            }
            if change.stepped_down {
                // A member that leads again does not name itself as its successor.
                let leader = leader.filter(|_| !serving);
                core.consuming.on_step_down(&Refusal::NotLeader { leader });
            }
            if change.began_serving {
                // Only a leader can tell a consumer that its offset is beyond the end, before the queue grows past it.
                core.consuming.long_polling.release_all();
                tokio::spawn(feature_level::begin(core.clone(), term));
                tokio::spawn(bootstrap(core.clone(), term));
                tokio::spawn(settings::adopt_files(core.clone(), term));
                tokio::spawn(kept_topics::follow_keys(core.clone(), term));
                tokio::spawn(after_restore_fence(core.clone(), term, kept_topics::expire));
                tokio::spawn(after_restore_fence(core.clone(), term, schedule::deliver));
                tokio::spawn(after_restore_fence(core.clone(), term, revival::revive));
                tokio::spawn(after_restore_fence(core.clone(), term, timers::deliver));
                tokio::spawn(after_restore_fence(core.clone(), term, transactions::check));
                gateways::lead(&core, term);
            }
            core.gateways.role_changed();
            before = now;
        }
        tokio::select! {
            biased;
            Ok(()) = members.changed() => if !core.is_member() {
                // This member was removed: release its parked pulls, so that the consumers' next pulls are forwarded.
                core.consuming.release_waiting();
            },
            changed = status.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

/// Runs a leader task that adds or removes messages. Like producers, it first waits out the write fence after a
/// restore.
async fn after_restore_fence<F: Future<Output = ()>>(
    core: Arc<Core>,
    term: raft_log::Term,
    duty: impl FnOnce(Arc<Core>, raft_log::Term) -> F,
) {
    while check_restore_fence(&core.view, &core.config, &core.replica).is_err()
        && core.leads_in(term)
    {
        sleep(BOOTSTRAP_RETRY).await;
    }
    duty(core, term).await;
}

/// Creates the topics and groups that every broker group has. Ends when this member no longer leads.
pub async fn bootstrap(core: impl Deref<Target = Core>, term: raft_log::Term) {
    loop {
        let mut topics = default_topics(&DefaultTopics {
            cluster_name: &core.config.broker_cluster_name,
            broker_name: &core.config.broker_name,
            auto_create_topic_enable: core.settings().auto_create_topic_enable,
            default_topic_queue_nums: core.config.default_topic_queue_nums,
        });
        topics.extend(trace_topic_name(&core.config).map(trace_topic));
        let missing = topics.iter().filter(|topic| core.view.topic(&topic.topic_name).is_none());
        let mut commands: Vec<Command> = missing.map(Command::create_topic_if_absent).collect();
        let groups = default_groups();
        let missing = groups.iter().filter(|group| core.view.group(&group.group_name).is_none());
        commands.extend(missing.map(Command::create_group_if_absent));
        commands.extend(entry_to_resume(&core.view));
        // All commands are proposed together, so that they share one entry.
        let proposed: Vec<_> = commands.into_iter().map(|command| core.propose(command)).collect();
        let outcomes = futures_util::future::join_all(proposed).await;
        let failed = outcomes.into_iter().any(|outcome| outcome.is_err());
        let leads_on = {
            let status = core.status.borrow();
            status.serving && status.term == term
        };
        if !failed || !leads_on {
            return;
        }
        sleep(BOOTSTRAP_RETRY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(serving: bool, leader: u64, term: u64) -> SeenRole {
        SeenRole { serving, leader: Some(leader), term: raft_log::Term(term) }
    }

    #[test]
    fn a_leader_reelected_between_role_checks_counts_as_stepping_down_and_leading_again() {
        let expected = RoleChange { stepped_down: true, began_serving: true, affects_routes: true };
        assert_eq!(role(true, 1, 3).change_since(role(true, 1, 1)), expected);
    }

    #[test]
    fn a_role_change_counts_as_a_step_down_only_if_the_broker_lost_leadership() {
        assert!(role(false, 2, 2).change_since(role(true, 1, 1)).stepped_down);
        assert!(!role(true, 1, 1).change_since(role(true, 1, 1)).stepped_down);
        assert!(!role(true, 1, 2).change_since(role(false, 2, 1)).stepped_down);
        assert!(!role(false, 2, 2).change_since(role(false, 2, 1)).stepped_down);
    }
}
