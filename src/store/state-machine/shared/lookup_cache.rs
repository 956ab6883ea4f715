//! Caches the bytes that searches have read from the archive.
//!
//! A request restarts after a block cache miss. A search by key, or by time in many queues, may need more blocks than
//! the block cache holds, and would never finish. It needs only a few bytes of each block.
//!
//! Invariant: the bytes at an archived position never change.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use raft_log::Position;

use super::Shared;
use crate::store::StoreError;
use crate::store::log::CommittedLog as _;

/// Cache capacity: twice the usual size limit of a frame, and therefore of a response.
const BYTES_MAX: usize = 32 << 20;
/// Approximate memory overhead per cached range.
const OVERHEAD_BYTES: usize = 128;

/// A position and a length.
type CachedRange = (Position, usize);

/// A FIFO cache of byte ranges read from the archive.
#[derive(Default)]
pub(crate) struct LookupCache {
    parts: BTreeMap<CachedRange, Bytes>,
    order: VecDeque<CachedRange>,
    bytes: usize,
}

impl LookupCache {
    fn keep(&mut self, part: CachedRange, bytes: Bytes) {
        if self.parts.insert(part, bytes).is_none() {
            self.order.push_back(part);
            self.bytes += part.1 + OVERHEAD_BYTES;
        }
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.parts.remove(&oldest);
            self.bytes -= oldest.1 + OVERHEAD_BYTES;
        }
        debug_assert!(self.bytes <= BYTES_MAX, "the cache is bounded");
        debug_assert_eq!(self.parts.len(), self.order.len(), "each range is evicted in its turn");
    }
}

impl Shared {
    /// Reads from the log for a search.
    pub(crate) fn look_up(&self, position: Position, bytes: usize) -> Result<Bytes, StoreError> {
        if !self.tiered.is_archived(position) {
            return self.log.read(position, bytes);
        }
        if let Some(known) = self.lookups.lock().parts.get(&(position, bytes)) {
            return Ok(known.clone());
        }
        self.log
            .read(position, bytes)
            .inspect(|read| self.lookups.lock().keep((position, bytes), read.clone()))
    }
}
