//! Decides when a handover may begin. The cause may move with the lead, as the load does, or come and go.
//!
//! Invariant: each reason has its own wait, so a weaker reason never delays a graver one.

use std::collections::BTreeMap;

use tokio::time::{Duration, Instant};

use super::{Figures, Handover, Placement, Reason, successor};

/// A reason that is no outage must name the same member for so long. That outlasts a shutdown without a drain.
const PATIENCE: Duration = Duration::from_secs(5);
/// What a balancing group waits for each one before it. A move and its notice to the other leaders take less.
const TURN: Duration = Duration::from_secs(3);
const FIRST_WAIT_IN_OUTAGE: Duration = Duration::from_secs(2);
const FIRST_WAIT: Duration = Duration::from_secs(10);
const WAIT_MAX: Duration = Duration::from_secs(600);
/// A reason's wait starts anew after this many times its length without a handover.
const QUIET_WAITS: u32 = 4;

/// A member's memory of its handovers.
#[derive(Debug, Default)]
pub struct Succession {
    /// The member that should lead, and since when.
    wanted: Option<(u64, Instant)>,
    /// The placement for which `wanted` balances the leaders.
    placement: Placement,
    /// The last attempt for each reason, and how long the next one waits.
    attempts: BTreeMap<Reason, (Instant, Duration)>,
}

impl Succession {
    /// Returns the handover that is due, and counts it as attempted. `group` is `None` unless this member leads.
    pub fn due(&mut self, now: Instant, group: Option<&Figures>) -> Option<Handover> {
        let (mut before, group) = (self.wanted.take(), group?);
        let handover @ Handover { to, reason } = successor(group)?;
        if reason == Reason::Balance && self.placement != group.placement {
            (before, self.placement) = (None, group.placement.clone());
        }
        let (_, since) = *self.wanted.insert(before.filter(|it| it.0 == to).unwrap_or((to, now)));
        let (patience, first_wait) = match reason.is_outage() {
            true => (Duration::ZERO, FIRST_WAIT_IN_OUTAGE),
            false if reason == Reason::Balance => {
                (PATIENCE + TURN * group.placement.turn(), FIRST_WAIT)
            }
            false => (PATIENCE, FIRST_WAIT),
        };
        let recent =
            self.attempts.get(&reason).filter(|(at, wait)| now - *at < *wait * QUIET_WAITS);
        if now - since < patience || recent.is_some_and(|(at, wait)| now - *at < *wait) {
            return None;
        }
        let wait = recent.map_or(first_wait, |(_, wait)| WAIT_MAX.min(*wait * 2));
        self.attempts.insert(reason, (now, wait));
        self.wanted = None;
        Some(handover)
    }
}
