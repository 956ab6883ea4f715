//! Chooses the next fault for `--app-faults`: each fault in every round, on each protocol on which it can hit.
//!
//! Invariants: a fault is armed only while the cluster is calm, so that a finding has one cause. A refusal follows the
//! last kill, because a restart revives a producer that has given up.

use std::time::Duration;

use raftmq_scenario::{Action, REFUSAL};

use super::journal::Protocol;
use super::traffic::{Armed, Traffic};

const ROUND: Duration = Duration::from_secs(60);
/// The application's time to show all its kinds of traffic.
const WARM_UP: Duration = Duration::from_secs(5);
/// The time between two faults. A stock client has noticed a dropped answer by then.
const SPACING: Duration = Duration::from_millis(3_500);
/// The calm that a kill needs: many applications cannot start during an outage.
const RESTART: Duration = Duration::from_secs(10);
/// A fault that finds no message for this long gives way to the others.
const TURN: Duration = Duration::from_secs(8);

/// After a fault of the cluster, clients catch up for this long.
const SETTLE: Duration = Duration::from_secs(1);
/// How often a kill is repeated because its commit was lost, as it is in a pull from a former leader.
const REPEATED_KILLS_MAX: u32 = 2;
/// How many consumer groups are killed during their work in a round.
const INTERRUPTED_GROUPS_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Schedule {
    may_kill: bool,
    rounds: u64,
    round: u64,
    repeated_kills: u32,
    done: Vec<(Action, Protocol)>,
    passed_over: Vec<(Action, Protocol)>,
    current: Option<Armed>,
    next_at: Duration,
    /// After a kill, no fault is armed before the application has had a message later than this.
    restarted_at: Option<Duration>,
}

fn hits_needed(action: Action, traffic: &Traffic) -> usize {
    match action {
        // It shows nothing if the commit is reported late, as after a pause of the application.
        Action::KillAfterCommit => 2,
        Action::KillDuringWork => traffic.groups.len().clamp(1, INTERRUPTED_GROUPS_MAX),
        _ => 1,
    }
}

fn calm_needed(action: Action) -> Duration {
    if action.kills_application() { RESTART } else { SPACING }
}

impl Schedule {
    pub(super) fn new(duration: Duration, may_kill: bool) -> Schedule {
        Schedule { may_kill, rounds: duration.as_secs() / ROUND.as_secs(), ..Schedule::default() }
    }

    /// The faults that this round still owes, in their order.
    fn owed(&self, traffic: &Traffic) -> Vec<(Action, Protocol)> {
        let actions = Action::OF_APPLICATION
            .into_iter()
            .filter(|it| self.may_kill || !it.kills_application());
        let possible =
            actions.flat_map(|action| traffic.possible.iter().filter(move |it| it.0 == action));
        let hits = |fault| self.done.iter().filter(|it| **it == fault).count();
        possible.copied().filter(|it| hits(*it) < hits_needed(it.0, traffic)).collect()
    }

    pub(super) fn is_over(&self, traffic: &Traffic, now: Duration) -> bool {
        now >= self.next_at
            && self.owed(traffic).is_empty()
            && traffic.connected_at.is_some_and(|at| now >= at + WARM_UP)
    }

    pub(super) fn on_hit(&mut self, hit: Armed) {
        self.done.retain(|it| !it.0.refuses() || !hit.action.kills_application());
        if hit.action.kills_application() {
            (self.restarted_at, self.passed_over) = (Some(hit.at + SETTLE), Vec::new());
        }
        self.done.extend(hit.protocol.map(|protocol| (hit.action, protocol)));
        self.next_at = hit.at
            + hit.lasts
            + if hit.action == Action::DropAnswer { SPACING } else { SPACING / 2 };
    }

    /// Arms or withdraws a fault. `calm` is the time for which the cluster stays healthy.
    pub(super) fn step(&mut self, traffic: &mut Traffic, now: Duration, calm: Duration) {
        if let Some(protocol) =
            traffic.void_kills.pop().filter(|_| self.repeated_kills < REPEATED_KILLS_MAX)
        {
            self.repeated_kills += 1;
            self.done.extract_if(.., |it| *it == (Action::KillAfterCommit, protocol)).next();
        }
        if calm.is_zero() {
            self.next_at = self.next_at.max(now + SETTLE);
        }
        if let Some(current) = self.current.filter(|it| traffic.armed.contains(it)) {
            if now < current.at + TURN && calm >= calm_needed(current.action) {
                return;
            }
            traffic.armed.retain(|it| *it != current);
            self.passed_over.extend(
                current
                    .protocol
                    .filter(|_| now >= current.at + TURN)
                    .map(|it| (current.action, it)),
            );
        }
        let round = now.as_secs() / ROUND.as_secs();
        if (self.round + 1..self.rounds).contains(&round) {
            (self.round, self.done, self.passed_over) = (round, Vec::new(), Vec::new());
        }
        self.restarted_at.take_if(|at| traffic.active_at > *at);
        if now < self.next_at
            || self.restarted_at.is_some()
            || traffic.connected_at.is_none_or(|at| now < at + WARM_UP)
        {
            return;
        }
        let fitting = self.owed(traffic).into_iter().filter(|it| calm >= calm_needed(it.0));
        let next =
            fitting.min_by_key(|fault| self.passed_over.iter().filter(|it| *it == fault).count());
        self.current = next.map(|(action, protocol)| {
            let lasts = if action.refuses() { REFUSAL } else { Duration::ZERO };
            Armed { action, protocol: Some(protocol), at: now, lasts }
        });
        traffic.armed.extend(self.current);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays two minutes. In the first 30 s the cluster is never calm enough for a kill.
    fn hits(may_kill: bool, finds_message: impl Fn(Action) -> bool) -> Vec<(Action, Protocol)> {
        let (mut schedule, mut traffic, mut hits) =
            (Schedule::new(ROUND, may_kill), Traffic::default(), Vec::new());
        traffic.connected();
        traffic.possible.extend(Action::OF_APPLICATION.map(|it| (it, Protocol::Grpc)));
        traffic.possible.push((Action::RefuseSend, Protocol::Amqp));
        for now_s in 0..120 {
            traffic.active_at = Duration::from_secs(now_s);
            schedule.step(
                &mut traffic,
                Duration::from_secs(now_s),
                if now_s < 30 { SPACING } else { RESTART },
            );
            if let Some(hit) = traffic.armed.pop_if(|it| finds_message(it.action)) {
                schedule.on_hit(hit);
                hits.push((hit.action, hit.protocol.unwrap()));
            }
        }
        hits
    }

    #[test]
    fn each_protocol_is_refused_again_after_the_last_kill() {
        let hits = hits(true, |_| true);
        let after = Vec::from_iter(
            hits.rsplit(|it| it.0.kills_application()).next().unwrap().iter().copied(),
        );
        let refusals = [Protocol::Grpc, Protocol::Amqp].map(|it| (Action::RefuseSend, it));
        assert_eq!(after, [&[(Action::RefuseMessage, Protocol::Grpc)][..], &refusals].concat());
        assert_eq!(hits.iter().filter(|it| it.0.kills_application()).count(), 4);
    }

    #[test]
    fn a_fault_that_finds_no_message_does_not_block_the_others() {
        assert_eq!(hits(false, |action| action != Action::Redeliver).len(), 6);
    }
}
