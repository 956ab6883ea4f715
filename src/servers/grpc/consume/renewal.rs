//! Renews the visibility timeout of push consumers' messages while their listeners process them.
//!
//! A push consumer does not specify a processing time, so each message has a lease that this module renews. The first
//! lease is short, because the response that carries the message can be lost when a leader, front end or connection
//! fails.
//!
//! Invariants: a lease is renewed only if the client was heard on its connection since the lease was granted. A frozen
//! balancer keeps connections open, so an open one proves nothing. The client keeps using the original receipt handle,
//! and the renewal table maps it to the current one.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Duration, Instant, sleep};

use super::handle::Handle;
use crate::FrontEnd;
use crate::wire::{Code, Status};

/// Duration of the first lease of a message that is not consumed in order.
pub const FIRST_LEASE_MS: i64 = 3_600;
/// Duration of its renewed leases.
const STEP_MS: i64 = 10_000;
/// With more messages under renewal, short leases would load the brokers' logs.
const SHORT_STEPS_MAX: usize = 32_768;
/// Duration of leases that cannot be short.
pub const LEASE_MS: i64 = 60_000;
const LEASE: Duration = Duration::from_millis(LEASE_MS.cast_unsigned());
/// Interval between scans for leases that are due.
const POLL_PERIOD: Duration = Duration::from_millis(250);
/// The time limit of one renewal or release.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum total renewal time. After it, the listener is considered stuck and the message is redelivered.
const RENEWED_MAX: Duration = Duration::from_secs(3 * 3_600);
/// Maximum number of messages under renewal. Further messages become visible when their first lease expires.
const MESSAGES_MAX: usize = 1_000_000;
/// Maximum number of renewals and releases in flight.
const CHANGES_MAX: usize = 8_192;

/// The messages whose visibility leases are being renewed.
#[derive(Default)]
pub struct Renewals {
    /// Renewal state per message, indexed by [`key`].
    messages: Mutex<HashMap<String, Renewal>>,
    /// The number of reads from each open connection.
    reads: Mutex<HashMap<SocketAddr, Arc<AtomicU64>>>,
    /// Connections closed since the last scan, each with the time window in which responses to it may have been lost.
    ended: Mutex<HashMap<SocketAddr, RangeInclusive<Instant>>>,
}

/// The consumer that holds leased messages.
pub struct LeaseHolder {
    pub client_id: String,
    /// The client's end of its connection.
    pub peer: SocketAddr,
    pub group: String,
    pub topic: String,
    /// Ordered consumption: no other consumer may get these messages while this consumer could still be processing
    /// them.
    pub is_in_order: bool,
}

struct Renewal {
    holder: Arc<LeaseHolder>,
    began: Instant,
    plan: Plan,
    /// Locked while the lease is being changed. `None` once the lease has ended.
    lease: Arc<tokio::sync::Mutex<Option<Lease>>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Plan {
    Renew,
    /// Let the lease expire: the client has the message, and may still ack it on another connection.
    Lapse,
    Release,
}

struct Lease {
    handle: Handle,
    granted: Instant,
    length: Duration,
    /// The number of reads from the client's connection when the lease was granted. `None` without a connection.
    reads: Option<u64>,
}

/// A pending change of a lease's duration. Zero releases the message.
struct Change {
    holder: Arc<LeaseHolder>,
    lease: OwnedMutexGuard<Option<Lease>>,
    invisible_ms: i64,
}

/// Returns the table key. It includes group and topic, because a handle names neither and a client is authorized only
/// for some.
fn key(group: &str, topic: &str, handle: &str) -> String {
    format!("{group} {topic} {handle}")
}

impl Renewals {
    /// Returns the initial visibility timeout for a push consumer's messages.
    pub fn first_lease_ms(&self, is_in_order: bool) -> i64 {
        let is_crowded = self.messages.lock().len() >= MESSAGES_MAX / 2;
        if is_in_order || is_crowded { LEASE_MS } else { FIRST_LEASE_MS }
    }

    /// Starts renewing a message's lease.
    pub fn add(&self, holder: &Arc<LeaseHolder>, handle: Handle) {
        let (key, began) = (key(&holder.group, &holder.topic, &handle.to_string()), Instant::now());
        let length = Duration::from_millis(handle.invisible_ms().unsigned_abs()).min(LEASE);
        let lease = Arc::new(
            Some(Lease { handle, granted: began, length, reads: self.reads_from(holder) }).into(),
        );
        let mut messages = self.messages.lock();
        if messages.len() < MESSAGES_MAX {
            messages.insert(
                key,
                Renewal { holder: Arc::clone(holder), began, plan: Plan::Renew, lease },
            );
        }
    }

    /// Ends the renewal of a message that a group has received from a topic, and returns its newest handle.
    ///
    /// # Errors
    /// When `text` is not a valid receipt handle.
    pub async fn take(&self, group: &str, topic: &str, text: &str) -> Result<Handle, Status> {
        let given = Handle::parse(text)?;
        let Some(renewal) = self.messages.lock().remove(&key(group, topic, text)) else {
            return Ok(given);
        };
        // Wait for any renewal in flight, because it changes the message's handle.
        let lease = renewal.lease.lock().await.take();
        Ok(lease.map_or(given, |lease| lease.handle))
    }

    /// Returns the counter for the reads from a new connection.
    #[cfg(any(not(madsim), test))]
    pub fn connection_began(&self, peer: SocketAddr) -> Arc<AtomicU64> {
        Arc::clone(self.reads.lock().entry(peer).or_default())
    }

    fn reads_from(&self, holder: &LeaseHolder) -> Option<u64> {
        Some(self.reads.lock().get(&holder.peer)?.load(Ordering::Relaxed))
    }

    /// Records that a connection closed. Messages sent to it within the last `doubt` may be lost, and are released.
    #[cfg(any(not(madsim), test))]
    pub fn connection_ended(&self, peer: SocketAddr, doubt: Duration) {
        let now = Instant::now();
        self.reads.lock().remove(&peer);
        self.ended.lock().insert(peer, now.checked_sub(doubt).unwrap_or(now)..=now);
    }

    /// Returns the leases due for renewal or release, and drops those that have ended.
    fn due(&self, is_alive: impl Fn(&str) -> bool) -> Vec<Change> {
        let (ended, now) = (std::mem::take(&mut *self.ended.lock()), Instant::now());
        let (mut due, mut under_way) = (Vec::new(), 0);
        let mut messages = self.messages.lock();
        let is_crowded = messages.len() > SHORT_STEPS_MAX;
        messages.retain(|_, Renewal { holder, began, plan, lease }| {
            if !is_alive(&holder.client_id) || now - *began >= RENEWED_MAX {
                *plan = Plan::Release;
            } else if let Some(doubt) =
                ended.get(&holder.peer).filter(|doubt| *began <= *doubt.end())
            {
                let may_be_lost = doubt.contains(began) && !holder.is_in_order;
                *plan = if may_be_lost { Plan::Release } else { Plan::Lapse };
            }
            let Ok(lease) = Arc::clone(lease).try_lock_owned() else {
                under_way += 1;
                return true;
            };
            let Some(held) = lease.as_ref().filter(|it| now < it.granted + it.length) else {
                return false;
            };
            let was_heard = || held.reads.is_none() || held.reads != self.reads_from(holder);
            let invisible_ms = match plan {
                // Renew after a quarter of the lease, so that the remainder outlasts a leader election.
                Plan::Renew if now >= held.granted + held.length / 4 && was_heard() => {
                    if is_crowded || holder.is_in_order { LEASE_MS } else { STEP_MS }
                }
                Plan::Release => 0,
                Plan::Renew | Plan::Lapse => return true,
            };
            due.push(Change { holder: Arc::clone(holder), lease, invisible_ms });
            true
        });
        due.truncate(CHANGES_MAX.saturating_sub(under_way));
        due
    }
}

/// Periodically renews and releases leases, until the front end shuts down.
pub async fn renew_leases(front_end: Weak<FrontEnd>) {
    loop {
        sleep(POLL_PERIOD).await;
        let Some(front_end) = front_end.upgrade() else { return };
        front_end.change_due_leases();
    }
}

impl FrontEnd {
    /// Spawns a task per renewal or release that is due, so that a leaderless broker group does not delay the others.
    pub(crate) fn change_due_leases(self: &Arc<FrontEnd>) {
        for change in self.renewals.due(|client| self.clients.is_alive(client)) {
            self.finish_before_stop(change.renew(Arc::clone(self)));
        }
    }
}

impl Change {
    async fn renew(mut self, front_end: Arc<FrontEnd>) {
        let Some(Lease { handle, .. }) = &*self.lease else { return };
        let (LeaseHolder { group, topic, .. }, granted) = (&*self.holder, Instant::now());
        let (reads, length) = (
            front_end.renewals.reads_from(&self.holder),
            Duration::from_millis(self.invisible_ms.unsigned_abs()),
        );
        match front_end
            .set_invisible(group, topic, handle, self.invisible_ms, granted + CHANGE_TIMEOUT)
            .await
        {
            Ok(handle) if self.invisible_ms > 0 => {
                *self.lease = Some(Lease { handle, granted, length, reads })
            }
            Err(status) if status.code() != Code::InvalidReceiptHandle => {
                tracing::debug!(
                    group,
                    topic,
                    reason = status.message,
                    "could not renew or release a lease; will retry"
                );
            }
            _ => *self.lease = None,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn handle(pop_time_ms: i64, invisible_ms: i64) -> Handle {
        Handle::parse(&format!("1 {pop_time_ms} {invisible_ms} 0 0 b 0 1 2")).unwrap()
    }

    fn holder(port: u16, is_in_order: bool) -> Arc<LeaseHolder> {
        let (client_id, group, topic) = ("client".into(), "g".into(), "T".into());
        Arc::new(LeaseHolder {
            client_id,
            peer: ([127, 0, 0, 1], port).into(),
            group,
            topic,
            is_in_order,
        })
    }

    /// Returns the client port and new visibility timeout of each lease that is due.
    fn due(renewals: &Renewals, is_alive: bool) -> Vec<(u16, i64)> {
        let due = renewals.due(|_| is_alive);
        let mut due = Vec::from_iter(due.iter().map(|it| (it.holder.peer.port(), it.invisible_ms)));
        due.sort_unstable();
        due
    }

    #[tokio::test]
    async fn resolving_an_auto_renewed_receipt_handle_returns_the_latest_and_stops_renewal() {
        let renewals = Renewals::default();
        let (first, second) = (handle(1, LEASE_MS), handle(2, LEASE_MS));
        renewals.add(&holder(1, false), first.clone());
        let lease = Arc::clone(&renewals.messages.lock().values().next().unwrap().lease);
        lease.lock().await.as_mut().unwrap().handle = second.clone();
        assert_eq!(renewals.take("other", "T", &first.to_string()).await.unwrap(), first);
        assert_eq!(renewals.take("g", "T", &first.to_string()).await.unwrap(), second);
        assert!(lease.lock().await.is_none(), "a renewal that was due does nothing now");
        assert_eq!(renewals.take("g", "T", &first.to_string()).await.unwrap(), first);
        assert!(renewals.take("g", "T", "x").await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn invisible_time_is_auto_renewed_until_the_client_is_lost_or_the_handle_expires() {
        let renewals = Renewals::default();
        renewals.add(&holder(1, false), handle(1, FIRST_LEASE_MS));
        assert_eq!(due(&renewals, true), []);
        advance(SECOND).await;
        assert_eq!(due(&renewals, true), [(1, STEP_MS)]);
        assert_eq!(due(&renewals, false), [(1, 0)]);
        advance(3 * SECOND).await;
        assert_eq!(due(&renewals, true), []);
        assert!(renewals.messages.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn closing_a_grpc_connection_releases_its_long_unacked_messages_despite_a_reconnect() {
        let (renewals, former) = (Renewals::default(), holder(1, false));
        renewals.add(&former, handle(1, LEASE_MS));
        advance(10 * SECOND).await;
        renewals.add(&former, handle(2, LEASE_MS));
        renewals.add(&holder(1, true), handle(3, LEASE_MS));
        renewals.add(&holder(2, false), handle(4, LEASE_MS));
        renewals.connection_ended(former.peer, 5 * SECOND);
        advance(30 * SECOND).await;
        assert_eq!(due(&renewals, true), [(1, 0), (2, STEP_MS)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_is_not_renewed_while_its_open_connection_is_silent() {
        let (renewals, holder) = (Renewals::default(), holder(1, false));
        let reads = renewals.connection_began(holder.peer);
        renewals.add(&holder, handle(1, FIRST_LEASE_MS));
        advance(2 * SECOND).await;
        assert_eq!(due(&renewals, true), []);
        reads.fetch_add(1, Ordering::Relaxed);
        assert_eq!(due(&renewals, true), [(1, STEP_MS)]);
    }
}
