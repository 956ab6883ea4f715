//! Short-lived exclusive claims that POP requests hold on a group's queues.
//!
//! A POP claims a queue while it selects the next messages, because a concurrent POP would select the same ones. Once
//! the first has proposed its entry, the second continues after those messages without waiting for the commit. If the
//! second was denied the claim and is now waiting, it is woken.
//!
//! The offsets here are speculative. The state machine decides: a POP that does not start at the group's current offset
//! is a no-op.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::lite::subscriptions::LiteSubscriptions;
use super::waiting::WaitingPops;
use crate::consume::commits::OffsetKey;

/// The table of queue claims held by POP requests.
pub struct Claims {
    queues: Mutex<BTreeMap<OffsetKey, Queue>>,
    waiting: Arc<WaitingPops>,
    lite: Arc<LiteSubscriptions>,
}

/// A queue that is claimed by a POP, or has POP entries in flight.
#[derive(Default)]
struct Queue {
    /// Whether a POP holds the exclusive claim.
    is_claimed: bool,
    /// Whether another POP was denied the claim meanwhile.
    was_refused: bool,
    /// The number of pops whose entries are proposed, and not known to be applied.
    proposed_pops: usize,
    /// The expected state once the proposed entries are applied.
    forecast: Option<SpeculativeState>,
}

/// A queue's expected state once the proposed entries are applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpeculativeState {
    /// The group's expected consumer offset.
    pub offset: i64,
    /// Number of messages that the proposed entries deliver.
    pub messages: usize,
}

/// A POP's exclusive claim on a queue, held until it proposes its entry or drops the claim.
pub struct Claim<'a> {
    claims: &'a Claims,
    /// The queue.
    pub key: OffsetKey,
    /// The number of messages in the proposed entry.
    proposed: Option<usize>,
}

impl Claims {
    /// Creates an empty claim table.
    pub fn new(waiting: Arc<WaitingPops>, lite: Arc<LiteSubscriptions>) -> Claims {
        Claims { queues: Mutex::default(), waiting, lite }
    }

    /// Wakes POPs waiting on a queue, because it may be available again.
    pub fn wake(&self, group: &str, topic: &str) {
        self.waiting.wake_one(group, topic);
        self.lite.arrived(topic);
    }

    /// Claims a queue, unless another pop has it. Also returns what other pops have proposed for it.
    pub fn claim(&self, key: OffsetKey) -> Option<(Claim<'_>, Option<SpeculativeState>)> {
        let mut queues = self.queues.lock();
        let queue = queues.entry(key.clone()).or_default();
        if std::mem::replace(&mut queue.is_claimed, true) {
            queue.was_refused = true;
            return None;
        }
        Some((Claim { claims: self, key, proposed: None }, queue.forecast))
    }
}

impl Claim<'_> {
    /// Releases the claim once its entry is proposed, so that other POPs can pipeline after it. The entry delivers
    /// `messages` messages and advances the group to `offset`.
    pub fn proposed(&mut self, offset: i64, messages: usize) {
        let was_refused = {
            let mut queues = self.claims.queues.lock();
            let Some(queue) = queues.get_mut(&self.key) else { return };
            debug_assert!(queue.is_claimed && self.proposed.is_none(), "a claim proposes once");
            let before = queue.forecast.map_or(0, |forecast| forecast.messages);
            queue.forecast = Some(SpeculativeState { offset, messages: before + messages });
            queue.proposed_pops += 1;
            queue.is_claimed = false;
            std::mem::take(&mut queue.was_refused)
        };
        self.proposed = Some(messages);
        self.wake_if(was_refused);
    }

    /// Discards the speculative offset after the entry failed to take effect. The next POP starts from the applied
    /// state.
    pub fn failed(&self) {
        if let Some(queue) = self.claims.queues.lock().get_mut(&self.key) {
            queue.forecast = None;
        }
    }

    fn wake_if(&self, was_refused: bool) {
        if was_refused {
            self.claims.wake(&self.key.group, &self.key.topic);
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        let was_refused = {
            let mut queues = self.claims.queues.lock();
            let Some(queue) = queues.get_mut(&self.key) else { return };
            let was_refused = match self.proposed {
                Some(messages) => {
                    queue.proposed_pops -= 1;
                    if let Some(forecast) = &mut queue.forecast {
                        forecast.messages = forecast.messages.saturating_sub(messages);
                    }
                    false
                }
                None => {
                    queue.is_claimed = false;
                    std::mem::take(&mut queue.was_refused)
                }
            };
            if queue.proposed_pops == 0 {
                // No proposals are in flight, so the applied state is current.
                queue.forecast = None;
                if !queue.is_claimed {
                    queues.remove(&self.key);
                }
            }
            was_refused
        };
        self.wake_if(was_refused);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::consume::pop::target::Target;

    #[test]
    fn a_pop_queue_lock_is_exclusive_and_its_release_wakes_a_waiter() {
        let key = |queue_id| OffsetKey { group: "g".into(), topic: "t".into(), queue_id };
        let waiting = Arc::new(WaitingPops::new(9, 9));
        let claims = Claims::new(Arc::clone(&waiting), Arc::default());
        let target = Target { group: "g", topic: "t", queue_id: -1, in_order: false };
        let enter = || waiting.enter(target.interest()).unwrap();
        let refused = enter();
        let (first, _) = claims.claim(key(0)).unwrap();
        assert!(claims.claim(key(1)).is_some());
        assert_eq!(waiting.count(), 1, "nobody was refused");
        assert!(claims.claim(key(0)).is_none());
        drop(first);
        assert!(refused.woken().now_or_never().is_some());
        assert!(claims.claim(key(0)).is_some());
    }

    #[test]
    fn a_pipelined_pop_continues_after_the_previous_uncommitted_pop() {
        let key = || OffsetKey { group: "g".into(), topic: "t".into(), queue_id: 0 };
        let waiting = Arc::new(WaitingPops::new(9, 9));
        let claims = Claims::new(Arc::clone(&waiting), Arc::default());
        let target = Target { group: "g", topic: "t", queue_id: -1, in_order: false };
        let refused = waiting.enter(target.interest()).unwrap();
        let claim = || claims.claim(key()).unwrap();
        let forecast = |offset, messages| Some(SpeculativeState { offset, messages });

        let (mut first, none) = claim();
        assert_eq!(none, None);
        assert!(claims.claim(key()).is_none());
        first.proposed(32, 32);
        assert!(refused.woken().now_or_never().is_some(), "before the entry is applied");
        let (mut second, behind_first) = claim();
        assert_eq!(behind_first, forecast(32, 32));
        second.proposed(40, 5);
        drop(first);
        let (third, behind_second) = claim();
        assert_eq!(behind_second, forecast(40, 5));
        drop(third);
        second.failed();
        assert_eq!(claim().1, None, "the state decides");
        drop(second);
        assert!(claims.queues.lock().is_empty(), "nothing is left");
    }
}
