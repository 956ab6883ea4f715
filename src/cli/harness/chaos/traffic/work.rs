//! `kill-during-work`: stops the application halfway between a delivery and its commit.
//!
//! Once the fault is armed, the next commit shows how long a consumer group works on a message. The kill hits the
//! delivery after that.

use std::collections::BTreeSet;
use std::time::Duration;

use raftmq_scenario::Action;

use super::{Delivery, Traffic};
use crate::chaos::journal::Protocol;

/// A longer time until the commit rather means that the client commits periodically.
const WORK_MAX: Duration = Duration::from_secs(2);
/// The time into the work for such a client.
const DELAY_DEFAULT: Duration = Duration::from_millis(20);
/// How long a kill waits for a group that has not had one.
const TURN: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct Work {
    /// The group to hit, and how far into its work.
    aim: Option<(String, Duration)>,
    /// The group and the time of the delivery for which a timer runs.
    timed: Option<(String, Duration)>,
    /// The groups that have had their kill.
    interrupted: BTreeSet<String>,
}

impl Traffic {
    /// Starts the timer of the kill, if it waits for this delivery.
    pub(super) fn begin_work(&mut self, protocol: Protocol, delivery: &Delivery) {
        self.note_possible(Action::KillDuringWork, protocol);
        // A repeated message may be processed already, so that a kill would show nothing.
        let aim = self.work.aim.take_if(|it| it.0 == delivery.group && !delivery.is_repeated);
        let Some((group, delay)) = aim else { return };
        let (timed, shared) = ((group, delivery.at), self.shared.clone());
        self.work.timed = Some(timed.clone());
        tokio::spawn(async move {
            tokio::time::sleep(delay).await;
            let shared = shared.upgrade()?;
            let mut traffic = shared.lock();
            let has_kill = traffic.kill.is_some();
            let (group, at) =
                traffic.work.timed.take_if(|it| *it == timed).filter(|_| !has_kill)?;
            let hit = traffic.trigger_fault(Action::KillDuringWork, protocol, at)?;
            traffic.stop_for(hit);
            traffic.work.aim = None;
            Some(traffic.work.interrupted.insert(group))
        });
    }

    /// Measures the work on the newest of these deliveries, and cancels its timer.
    pub(super) fn end_work(&mut self, protocol: Protocol, deliveries: &[Delivery]) {
        self.work
            .timed
            .take_if(|timed| deliveries.iter().any(|it| (&it.group, it.at) == (&timed.0, timed.1)));
        let fresh = deliveries.iter().filter(|it| !it.is_repeated);
        let Some(Delivery { group, at, .. }) = fresh.max_by_key(|it| it.at) else { return };
        let Some(armed) = self.armed_at(Action::KillDuringWork, protocol, *at) else { return };
        let (now, interrupted) = (self.now(), &self.work.interrupted);
        let has_turn = !interrupted.contains(group)
            || interrupted.len() >= self.groups.len()
            || now > self.armed[armed].at + TURN;
        if has_turn && self.work.timed.is_none() && self.kill.is_none() {
            let took = now.saturating_sub(*at);
            self.work.aim =
                Some((group.clone(), if took < WORK_MAX { took / 2 } else { DELAY_DEFAULT }));
        }
    }
}
