//! Incoming connections that have not sent their handshake yet.
//!
//! Peers send their handshake immediately, so a connection that stays silent while many others arrive is not from a
//! peer.
//!
//! Invariant: at most [`PENDING_HANDSHAKES_MAX`] connections await a handshake. When another one arrives, the oldest is
//! closed.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use tokio::sync::Notify;

/// Maximum number of connections awaiting a handshake: more than all peers open at once, yet a small share of the file
/// descriptors reserved for peers.
const PENDING_HANDSHAKES_MAX: usize = 16;

#[derive(Default)]
pub(super) struct PendingHandshakes(VecDeque<Weak<Notify>>);

/// Held by a connection until its handshake has arrived.
pub(super) struct PendingHandshake(Arc<Notify>);

impl PendingHandshakes {
    /// Adds a connection, and closes the oldest one if there are too many.
    pub fn let_in(&mut self) -> PendingHandshake {
        self.0.retain(|pending| pending.strong_count() > 0);
        if self.0.len() >= PENDING_HANDSHAKES_MAX
            && let Some(oldest) = self.0.pop_front().and_then(|oldest| oldest.upgrade())
        {
            oldest.notify_one();
        }
        let newest = Arc::new(Notify::new());
        self.0.push_back(Arc::downgrade(&newest));
        debug_assert!(self.0.len() <= PENDING_HANDSHAKES_MAX, "the oldest connection made room");
        PendingHandshake(newest)
    }
}

impl PendingHandshake {
    /// Completes when this connection is evicted in favour of a newer one.
    pub async fn evicted(&self) {
        self.0.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn the_oldest_pending_handshake_is_evicted_at_the_limit() {
        let mut strangers = PendingHandshakes::default();
        let mut silent: Vec<_> = (0..PENDING_HANDSHAKES_MAX).map(|_| strangers.let_in()).collect();
        drop(silent.remove(3));
        silent.push(strangers.let_in());
        let evicted = |pending: &PendingHandshake| pending.evicted().now_or_never().is_some();
        assert!(!silent.iter().any(evicted), "one of them has said who it is");
        silent.push(strangers.let_in());
        let gone: Vec<_> = silent.iter().map(evicted).collect();
        assert!(gone[0] && !gone[1..].contains(&true), "{gone:?}");
    }
}
