//! Reacts to changes of this member's role.
//!
//! A role change releases long-polling clients, drops buffered offset commits, notifies the name servers, and starts
//! the leader's tasks.

use std::sync::Arc;

use raft_log::Term;
use raftmq_replication::machine::{Refusal, name_of};
use tokio::time::{Duration, sleep};

use crate::duties::config_adoption;
use crate::duties::delivery::{revival, schedule, timers, transactions};
use crate::duties::retention::kept_topics;
use crate::duties::role::level_raise;
use crate::gateways;
use crate::member::Member;
use crate::parts::Parts;
use crate::policy::defaults::create_defaults;
use crate::policy::restored::check_restore_fence;

/// The interval at which a leader checks whether the write fence after a restore has ended.
const FENCE_POLL_PERIOD: Duration = Duration::from_millis(100);

/// The part of the status that [`follow_role`] reacts to.
#[derive(Clone, Copy, PartialEq, Eq)]
struct SeenRole {
    serving: bool,
    leader: Option<u64>,
    term: Term,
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
pub async fn follow_role(parts: Arc<Parts>) {
    let mut status = parts.member.status.clone();
    let mut members = parts.member.replica.group_members();
    let mut before = SeenRole { serving: false, leader: None, term: Term(0) };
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
                    broker = parts.member.config.broker_name, serving, leader = name_of(leader), %term, "role changed"
                );
                parts.member.registrar.changed();
            }
            if change.stepped_down {
                // A member that leads again does not name itself as its successor.
                let leader = leader.filter(|_| !serving);
                parts.consuming.on_step_down(&Refusal::NotLeader { leader });
            }
            if change.began_serving {
                // Only a leader can tell a consumer that its offset is beyond the end, before the queue grows past it.
                parts.consuming.long_polling.release_all();
                start_leader_tasks(&parts, term);
            }
            parts.gateways.role_changed();
            before = now;
        }
        tokio::select! {
            biased;
            Ok(()) = members.changed() => if !parts.member.is_member() {
                // This member was removed: release its parked pulls, so that the consumers' next pulls are forwarded.
                parts.consuming.release_waiting();
            },
            changed = status.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

/// Starts the tasks that run while this member leads in `term`.
fn start_leader_tasks(parts: &Parts, term: Term) {
    let Parts { member, policy, clients, delivery, retention, .. } = parts;
    tokio::spawn(level_raise::begin(member.clone(), term));
    let own = member.clone();
    tokio::spawn(async move { create_defaults(&own, term).await });
    tokio::spawn(config_adoption::adopt_files(member.clone(), term));
    tokio::spawn(kept_topics::follow_keys(retention.clone(), term));
    spawn_after_restore_fence(member, term, kept_topics::expire(retention.clone(), term));
    spawn_after_restore_fence(member, term, schedule::deliver(policy.clone(), term));
    spawn_after_restore_fence(member, term, revival::revive(policy.clone(), term));
    spawn_after_restore_fence(member, term, timers::deliver(delivery.clone(), term));
    spawn_after_restore_fence(member, term, transactions::check(clients.clone(), term));
    gateways::lead(&parts.gateways, term);
}

/// Runs a leader task that adds or removes messages. Like producers, it first waits out the write fence after a
/// restore.
fn spawn_after_restore_fence(
    member: &Arc<Member>,
    term: Term,
    duty: impl Future<Output = ()> + Send + 'static,
) {
    let member = member.clone();
    tokio::spawn(async move {
        while check_restore_fence(&member.view, &member.config, &member.replica).is_err()
            && member.leads_in(term)
        {
            sleep(FENCE_POLL_PERIOD).await;
        }
        duty.await;
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(serving: bool, leader: u64, term: u64) -> SeenRole {
        SeenRole { serving, leader: Some(leader), term: Term(term) }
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
