//! Reading entries for another member that lost them.

use std::future::Future;
use std::sync::atomic::Ordering;

use crate::disk::{Disk, Lane};
use crate::entry::StoredEntry;
use crate::error::LogError;
use crate::read::LogReader;
use crate::types::{LogIndex, Position};

/// Entries read to repair a peer's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fetched {
    /// Header checksum of the entry before the first.
    pub previous_crc: u32,
    /// Verified entries in order, without a gap.
    pub entries: Vec<StoredEntry>,
}

impl<D: Disk> LogReader<D> {
    /// Reads verified entries `first..=last` in the background, up to about `limit_bytes` of payload. Returns `None` if
    /// the first entry is missing or corrupt.
    pub fn fetch(
        &self,
        first: LogIndex,
        last: LogIndex,
        limit_bytes: usize,
    ) -> impl Future<Output = Result<Option<Fetched>, LogError>> + Send + 'static {
        let reader = self.clone();
        let read = self.shared.disk.offload(Lane::Prepare, move || {
            // After close, another log instance may own the files.
            if reader.shared.closed.load(Ordering::Acquire) {
                return Err(LogError::Closed);
            }
            reader.fetch_now(first, last, limit_bytes)
        });
        async move { read.await.unwrap_or(Err(LogError::Closed)) }
    }

    /// Returns an entry's position and the previous entry's header checksum.
    fn place_of(&self, index: LogIndex) -> Result<(Position, u32), LogError> {
        let position = Position(self.shared.locate(index.0)?.position);
        let start = self.start();
        let previous_crc = match index.0 - 1 == start.index.0 {
            true => start.chain_crc,
            false => self.shared.locate(index.0 - 1)?.record.header_crc,
        };
        Ok((position, previous_crc))
    }

    fn fetch_now(
        &self,
        first: LogIndex,
        last: LogIndex,
        limit_bytes: usize,
    ) -> Result<Option<Fetched>, LogError> {
        let (position, previous_crc) = match self.place_of(first) {
            Err(LogError::Compacted { .. } | LogError::Unavailable { .. }) => return Ok(None),
            placed => placed?,
        };
        let mut entries = match self.entries_from(position, limit_bytes) {
            Ok(entries) => entries,
            Err(LogError::Corrupt { .. } | LogError::Compacted { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };
        entries.retain(|entry| entry.index <= last);
        let starts_there = entries.first().is_some_and(|entry| entry.index == first);
        Ok(starts_there.then_some(Fetched { previous_crc, entries }))
    }
}
