//! Compares the clients' history with the contents of the log, queue by queue.
//!
//! From the history and the final log, the oracle detects:
//! - a lost message: acknowledged, but not at the acknowledged offset;
//! - a duplicate: more copies than attempts;
//! - a reordered message: sent after another send had returned, and stored before it;
//! - a gap in a queue;
//! - a phantom: stored or delivered, though no client sent it or the client refused it;
//! - an offset that was assigned twice: acknowledged for one message, and holding another;
//! - an acknowledged message that was never delivered, unless retention removed it first.
//!
//! Invariant: there are no false positives, whatever happened to sends with an unknown outcome. The check takes O(n log
//! n) time.

pub mod total_order;

use crate::history::Queue;

pub use total_order::judge;

/// A message and its location in the final log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoggedMessage {
    /// The message's number, or `None` if no message has this body.
    pub message: Option<u64>,
    /// The queue.
    pub queue: Queue,
    /// The queue offset.
    pub offset: i64,
    /// The position in the group's log.
    pub position: i64,
}
