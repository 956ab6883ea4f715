//! Divides `memoryBudgetBytes` among the queues of a broker.
//!
//! Invariant: the shares together never exceed the budget. Each share can hold the largest message. The append messages
//! in flight to a peer fit in that peer's send queue.

use super::BrokerConfig;

/// Percentage for sends that wait for replication, unless `sendQueueBytesMax` is configured.
pub(super) const WAITING_PERCENT: usize = 25;
/// Percentage for entries that are proposed and not committed.
const UNCOMMITTED_PERCENT: usize = 25;
/// Percentage for the log's tail in memory: the newest committed entries, among them all that are not applied yet.
const TAIL_PERCENT: usize = 25;
/// Percentage for the send queues to all peers combined.
const PEERS_PERCENT: usize = 25;
const _: () = assert!(WAITING_PERCENT + UNCOMMITTED_PERCENT + TAIL_PERCENT + PEERS_PERCENT == 100);

/// Minimum percentage of the budget that an explicit `sendQueueBytesMax` must leave for the other shares.
pub(super) const OTHERS_PERCENT_MIN: usize = 50;
/// Append messages in flight to one member. Their size is chosen so that all of them fit its queue.
const APPENDS_IN_FLIGHT: usize = 64;
const APPEND_BYTES_MIN: usize = 16 << 10;
const APPEND_BYTES_MAX: usize = 1 << 20;
/// Maximum entry size, unless a single message needs more. A batch of small messages can need this much because of the
/// per-record overhead.
pub(super) const ENTRY_BYTES_MAX: usize = 16 << 20;
/// Allowance for an ordinary entry's overhead beyond its messages.
const ENTRY_OVERHEAD_BYTES: usize = 1 << 20;
/// Maximum storage overhead of one message: its properties and record header.
const RECORD_OVERHEAD_BYTES: usize = 40 << 10;

/// The shares of the memory budget, and the limits derived from them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryShares {
    /// Byte limit for sends waiting for replication.
    pub waiting_bytes: usize,
    /// Byte limit for uncommitted entries.
    pub uncommitted_bytes: usize,
    /// Byte limit for unapplied entries.
    pub unapplied_bytes: usize,
    /// Byte limit for the in-memory log tail, which caught-up consumers read. Includes the unapplied entries.
    pub tail_bytes: usize,
    /// Byte limit of one peer's send queue.
    pub peer_queue_bytes: usize,
    /// Maximum entry size.
    pub entry_bytes_max: usize,
    /// Byte limit for the entries in one append message.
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

    /// Returns the byte limit for responses buffered for slow clients, across all clients. It equals one share of the
    /// budget and is in addition to the budget.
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

    /// Returns the entry size that every share of the budget must be able to hold.
    pub(super) fn largest_entry_bytes(&self) -> usize {
        (self.max_message_size + ENTRY_OVERHEAD_BYTES)
            .max(self.raft_entry_bytes_max)
            .min(ENTRY_BYTES_MAX)
    }
}
