//! Per-client rate limits, so that one client cannot degrade service for others.
//!
//! A client is a user, or an address when authentication is disabled. Each has a token bucket that holds one second of
//! quota and refills at a constant rate.
//!
//! Invariant: memory is bounded, and an evicted client starts again with a full bucket.

use std::collections::HashMap;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The header field in which a front end for another protocol names the originating client. Brokers trust it only if a
/// super user signed the request, or if authentication is disabled.
pub const ASKED_BY: &str = "raftClient";
/// Maximum number of tracked clients.
const CLIENTS_MAX: usize = 100_000;

/// A client's rate limits per second. Zero means unlimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Allowance {
    /// Requests per second.
    pub requests: u64,
    /// Request body bytes per second.
    pub bytes: u64,
}

/// The token buckets of all clients.
#[derive(Debug)]
pub struct Quotas {
    allowance: Allowance,
    clients: Mutex<HashMap<String, TokenBucket>>,
}

/// One client's token bucket. A large request may make the balance negative.
#[derive(Debug, Clone, Copy)]
struct TokenBucket {
    requests: f64,
    bytes: f64,
    at: Instant,
}

impl Quotas {
    /// Creates quotas with the same limits for every client.
    pub fn new(allowance: Allowance) -> Quotas {
        Quotas { allowance, clients: Mutex::default() }
    }

    /// Returns whether there is any limit.
    pub fn are_limited(&self) -> bool {
        self.allowance != Allowance::default()
    }

    /// Charges a request of `bytes` to a client's quota. Returns false if the quota is exhausted.
    pub fn take(&self, client: &str, bytes: usize, now: Instant) -> bool {
        self.update(client, now, |has_room| has_room.then_some(bytes))
    }

    /// Returns whether a client has quota left, without charging it.
    pub fn has_room(&self, client: &str, now: Instant) -> bool {
        self.update(client, now, |_| None)
    }

    /// Charges a request of a client that is slowed down by [`Quotas::has_room`], and never refused.
    pub fn charge(&self, client: &str, bytes: usize, now: Instant) {
        self.update(client, now, |_| Some(bytes));
    }

    /// Refills a client's bucket, and charges the request that `charged` returns. Returns whether there was room.
    fn update(
        &self,
        client: &str,
        now: Instant,
        charged: impl FnOnce(bool) -> Option<usize>,
    ) -> bool {
        let full = TokenBucket {
            requests: self.allowance.requests as f64,
            bytes: self.allowance.bytes as f64,
            at: now,
        };
        let mut clients = self.clients.lock();
        if !clients.contains_key(client) {
            if clients.len() >= CLIENTS_MAX {
                clients.retain(|_, purse| now.duration_since(purse.at).as_secs() == 0);
            }
            if clients.len() >= CLIENTS_MAX {
                clients.clear();
            }
            clients.insert(client.to_owned(), full);
        }
        let Some(purse) = clients.get_mut(client) else { return true };
        let seconds = now.saturating_duration_since(purse.at).as_secs_f64();
        purse.requests = (purse.requests + seconds * full.requests).min(full.requests);
        purse.bytes = (purse.bytes + seconds * full.bytes).min(full.bytes);
        purse.at = now;
        let has_requests = self.allowance.requests == 0 || purse.requests >= 1.0;
        let has_bytes = self.allowance.bytes == 0 || purse.bytes > 0.0;
        if let Some(bytes) = charged(has_requests && has_bytes) {
            purse.requests -= 1.0;
            purse.bytes -= bytes as f64;
        }
        has_requests && has_bytes
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn taken(quotas: &Quotas, client: &str, bytes: usize, now: Instant) -> usize {
        (0..100).take_while(|_| quotas.take(client, bytes, now)).count()
    }

    #[test]
    fn a_client_quota_allows_a_one_second_burst_and_refills_evenly() {
        let quotas = Quotas::new(Allowance { requests: 10, bytes: 0 });
        let start = Instant::now();
        assert_eq!(taken(&quotas, "a", 1 << 20, start), 10);
        assert_eq!(taken(&quotas, "b", 0, start), 10, "others notice nothing");
        assert_eq!(taken(&quotas, "a", 0, start + Duration::from_millis(500)), 5);
        assert_eq!(taken(&quotas, "a", 0, start + Duration::from_secs(60)), 10);
    }

    #[test]
    fn a_request_above_the_byte_quota_is_admitted_and_throttles_later_requests() {
        let quotas = Quotas::new(Allowance { requests: 0, bytes: 1_000 });
        let start = Instant::now();
        assert_eq!(taken(&quotas, "a", 3_000, start), 1);
        assert_eq!(taken(&quotas, "a", 1, start + Duration::from_secs(1)), 0);
        assert!(quotas.take("a", 1, start + Duration::from_secs(3)));
        assert!(!Quotas::new(Allowance::default()).are_limited());
    }
}
