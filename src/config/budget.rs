//! Divides `memoryBudgetBytes` among the queues of a broker.
//!
//! Invariant: the parts together never exceed the budget. Each part holds the largest message. The append messages
//! in flight to one member fit the queue to that member.

use super::BrokerConfig;

/// Percentage for sends that wait for replication, unless `sendQueueBytesMax` is configured.
pub(super) const WAITING_PERCENT: usize = 25;
/// Percentage for entries that are proposed and not committed.
const UNCOMMITTED_PERCENT: usize = 25;
/// Percentage for the log's tail in memory: the newest committed entries, among them all that are not applied yet.
const TAIL_PERCENT: usize = 25;
/// Percentage for messages that wait for the connections to all other members together.
const PEERS_PERCENT: usize = 25;
const _: () = assert!(WAITING_PERCENT + UNCOMMITTED_PERCENT + TAIL_PERCENT + PEERS_PERCENT == 100);

/// The percentage that a configured `sendQueueBytesMax` leaves at least to the other parts.
pub(super) const OTHERS_PERCENT_MIN: usize = 50;
/// Append messages in flight to one member. Their size is chosen so that all of them fit its queue.
const APPENDS_IN_FLIGHT: usize = 64;
const APPEND_BYTES_MIN: usize = 16 << 10;
const APPEND_BYTES_MAX: usize = 1 << 20;
/// Upper bound for an entry, unless a single message needs a larger one. Batches of small messages need as much, with
/// the fields that are stored around each.
pub(super) const ENTRY_BYTES_MAX: usize = 16 << 20;
/// Bytes that are stored around the messages of an ordinary entry.
const ENTRY_OVERHEAD_BYTES: usize = 1 << 20;
/// Bytes that are stored at most around a single message: its properties and the fields of its record.
const RECORD_OVERHEAD_BYTES: usize = 40 << 10;

/// The parts of the budget, and the sizes that follow from them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryShares {
    /// Sends that wait for replication.
    pub waiting_bytes: usize,
    /// Entries that are not committed.
    pub uncommitted_bytes: usize,
    /// Entries that are not applied.
    pub unapplied_bytes: usize,
    /// The newest entries, which consumers at the end of a queue read. Entries that are not applied are among them.
    pub tail_bytes: usize,
    /// Messages that wait for one member.
    pub peer_queue_bytes: usize,
    /// The largest entry.
    pub entry_bytes_max: usize,
    /// Entries of one append message.
    pub append_bytes: usize,
    /// The number of append messages in flight to one member.
    pub appends_in_flight: usize,
}

impl BrokerConfig {
    /// Divides the budget into its parts.
    pub fn memory_shares(&self) -> MemoryShares {
        let left = self.memory_budget_bytes.saturating_sub(self.send_queue_bytes_max);
        let part = |percent: usize| left / (100 - WAITING_PERCENT) * percent;
        let others = self.dleger_peers.len().saturating_sub(1).max(1);
        let (uncommitted_bytes, peer_queue_bytes) =
            (part(UNCOMMITTED_PERCENT), part(PEERS_PERCENT) / others);
        let usual_bytes_max = (uncommitted_bytes / 4).max(self.largest_entry_bytes());
        let held_bytes_max = uncommitted_bytes.min(self.send_queue_bytes_max);
        MemoryShares {
            waiting_bytes: self.send_queue_bytes_max,
            uncommitted_bytes,
            unapplied_bytes: part(TAIL_PERCENT),
            tail_bytes: part(TAIL_PERCENT),
            peer_queue_bytes,
            entry_bytes_max: self
                .message_entry_bytes()
                .min(held_bytes_max)
                .max(usual_bytes_max.min(ENTRY_BYTES_MAX)),
            append_bytes: (peer_queue_bytes / APPENDS_IN_FLIGHT)
                .clamp(APPEND_BYTES_MIN, APPEND_BYTES_MAX),
            appends_in_flight: APPENDS_IN_FLIGHT,
        }
    }

    /// Bytes of answers that may wait for slow clients, all clients together. This is as much as one part of the
    /// budget, and comes on top of the budget.
    pub fn answers_bytes_max(&self) -> usize {
        (self.memory_budget_bytes / 4)
            .max(self.largest_entry_bytes())
            .max(self.message_entry_bytes())
    }

    /// Whether an entry can hold a message of `maxMessageSize`.
    pub(super) fn holds_largest_message(&self) -> bool {
        self.memory_shares().entry_bytes_max >= self.max_message_size + RECORD_OVERHEAD_BYTES
    }

    /// The size of an entry with a message of `maxMessageSize`.
    pub(super) fn message_entry_bytes(&self) -> usize {
        self.max_message_size + ENTRY_OVERHEAD_BYTES
    }

    /// The size of an entry that each part must hold in any case.
    pub(super) fn largest_entry_bytes(&self) -> usize {
        (self.max_message_size + ENTRY_OVERHEAD_BYTES)
            .max(self.raft_entry_bytes_max)
            .min(ENTRY_BYTES_MAX)
    }
}
