//! Limits how much the leader's own deliveries (timers, delay levels, redeliveries) write at a time.
//!
//! A send waits for all entries before it, so a burst of due messages in full entries would stall the producers.
//!
//! A delivery may write as much as the clients wrote since the previous one, up to a full entry. So heavy
//! load does not starve the deliveries.

use std::sync::atomic::{AtomicUsize, Ordering};

use raftmq_state_machine::{Guard, Write};
use tokio::time::{Duration, Instant};

/// The bytes that a task may have in flight beside light client traffic.
const WINDOW_BYTES: usize = 256 << 10;
/// Entries have their full size again when no client has written for this long.
const IDLE_AFTER: Duration = Duration::from_secs(1);

/// A wrapping counter of the message bytes that clients have proposed.
#[derive(Default)]
pub struct ClientWrites(AtomicUsize);

impl ClientWrites {
    /// Counts a write, unless it is the leader's own.
    pub fn count(&self, write: &Write) {
        if !matches!(write.guard, Guard::Advance { .. } | Guard::Rewrite(_)) && write.has_records()
        {
            self.0.fetch_add(write.weight(), Ordering::Relaxed);
        }
    }
}

/// Sizes the entries of one delivery task.
pub struct Pacer<'a> {
    clients: &'a ClientWrites,
    entry_bytes_min: usize,
    entry_bytes_max: usize,
    seen_bytes: usize,
    last_write_seen: Option<Instant>,
}

impl<'a> Pacer<'a> {
    /// Creates the pacer of a task that has up to `entries_in_flight` entries in flight.
    pub fn new(
        clients: &'a ClientWrites,
        entry_bytes_max: usize,
        entries_in_flight: usize,
    ) -> Self {
        Pacer {
            clients,
            entry_bytes_min: entry_bytes_max.min(WINDOW_BYTES / entries_in_flight),
            entry_bytes_max,
            seen_bytes: clients.0.load(Ordering::Relaxed),
            last_write_seen: None,
        }
    }

    /// Returns the size limit of the next entry. Call it at each poll, also when nothing is due.
    pub fn entry_bytes(&mut self) -> usize {
        let total_bytes = self.clients.0.load(Ordering::Relaxed);
        let new_bytes =
            total_bytes.wrapping_sub(std::mem::replace(&mut self.seen_bytes, total_bytes));
        if new_bytes > 0 {
            self.last_write_seen = Some(Instant::now());
        }
        match self.last_write_seen {
            Some(at) if at.elapsed() < IDLE_AFTER => {
                new_bytes.clamp(self.entry_bytes_min, self.entry_bytes_max)
            }
            _ => self.entry_bytes_max,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL_BYTES: usize = 1 << 20;

    #[tokio::test(start_paused = true)]
    async fn background_write_batch_size_adapts_to_client_write_load() {
        let clients = ClientWrites(AtomicUsize::new(usize::MAX));
        let mut pacer = Pacer::new(&clients, FULL_BYTES, 2);
        let mut after = |bytes| {
            clients.0.fetch_add(bytes, Ordering::Relaxed);
            pacer.entry_bytes()
        };
        assert_eq!(after(0), FULL_BYTES);
        assert_eq!([after(1_000), after(0)], [WINDOW_BYTES / 2; 2]);
        assert_eq!([after(500_000), after(5_000_000)], [500_000, FULL_BYTES]);
        tokio::time::advance(IDLE_AFTER).await;
        assert_eq!(after(0), FULL_BYTES);
    }

    #[test]
    fn background_write_batches_never_exceed_a_small_configured_maximum_size() {
        let clients = ClientWrites::default();
        let mut pacer = Pacer::new(&clients, 4_096, 1);
        clients.0.fetch_add(1, Ordering::Relaxed);
        assert_eq!(pacer.entry_bytes(), 4_096);
    }
}
