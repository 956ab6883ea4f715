//! The log as readers of messages see it: without the content of void entries.
//!
//! Invariant: a void entry keeps its index and position but has no content. None of its bytes is read as a message.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use raft_log::{LogIndex, Position};
use raftmq_base::read_lock::RwLock;

use super::StoreError;
use super::log::{CommittedLog, LogEntry};

/// A log that hides void entries.
pub struct VoidingLog {
    log: Arc<dyn CommittedLog>,
    /// Maps each void entry's start position to its end.
    voids: RwLock<BTreeMap<Position, Position>>,
    /// Whether there are void entries. Every read checks this first.
    any: AtomicBool,
}

impl VoidingLog {
    /// Returns a log in which the entries that begin at these positions are void.
    ///
    /// # Errors
    /// When one of the entries cannot be read.
    pub fn new(
        log: Arc<dyn CommittedLog>,
        voids: impl Iterator<Item = Position>,
    ) -> Result<VoidingLog, StoreError> {
        let voiding = VoidingLog { log, voids: RwLock::default(), any: AtomicBool::new(false) };
        voiding.leave_out_at(voids)?;
        Ok(voiding)
    }

    /// Marks the entries at these positions as void, as far as the local log has them.
    ///
    /// # Errors
    /// When one of the entries cannot be read.
    pub fn leave_out_at(&self, voids: impl Iterator<Item = Position>) -> Result<(), StoreError> {
        let first = self.log.first_position();
        for position in voids.filter(|position| *position >= first) {
            if let Some(entry) = self.log.entries_from(position, 1)?.first() {
                self.leave_out(entry);
            }
        }
        Ok(())
    }

    /// Marks an entry as void.
    pub fn leave_out(&self, entry: &LogEntry) {
        self.voids.write().insert(entry.position, entry.end());
        self.any.store(true, Ordering::Release);
    }

    /// Stops tracking the void entries that retention has deleted.
    pub fn forget_below(&self, position: Position) {
        self.voids.write().retain(|_, end| *end > position);
    }

    /// Returns the ranges of the log that void entries occupy.
    pub fn void_stretches(&self) -> Vec<Range<Position>> {
        self.voids.read().iter().map(|(start, end)| *start..*end).collect()
    }

    /// Clears the set of void entries, because the log was replaced.
    pub fn clear(&self) {
        self.voids.write().clear();
        self.any.store(false, Ordering::Release);
    }

    fn is_void(&self, position: Position) -> bool {
        self.any.load(Ordering::Acquire) && {
            let voids = self.voids.read();
            voids.range(..=position).next_back().is_some_and(|(_, end)| position < *end)
        }
    }
}

impl CommittedLog for VoidingLog {
    fn read(&self, position: Position, bytes: usize) -> Result<Bytes, StoreError> {
        if self.is_void(position) {
            let message = "the entry there is void".to_owned();
            return Err(StoreError::Log { position, message });
        }
        self.log.read(position, bytes)
    }

    fn read_parts(&self, parts: &[(Position, usize)]) -> Result<Bytes, StoreError> {
        match parts.iter().find(|(position, _)| self.is_void(*position)) {
            Some((void, bytes)) => self.read(*void, *bytes),
            None => self.log.read_parts(parts),
        }
    }

    fn will_read(&self, position: Position, bytes: usize) -> bool {
        self.log.will_read(position, bytes)
    }

    fn entries_from(
        &self,
        position: Position,
        limit_bytes: usize,
    ) -> Result<Vec<LogEntry>, StoreError> {
        let mut entries = self.log.entries_from(position, limit_bytes)?;
        if self.any.load(Ordering::Acquire) {
            for entry in entries.iter_mut().filter(|entry| self.is_void(entry.position)) {
                entry.payload = Bytes::new();
            }
        }
        Ok(entries)
    }

    fn position_of(&self, index: LogIndex) -> Option<Position> {
        self.log.position_of(index)
    }

    fn first_position(&self) -> Position {
        self.log.first_position()
    }

    fn damages(&self) -> u64 {
        self.log.damages()
    }

    fn leaves_out_in(&self, stretch: &Range<Position>) -> bool {
        self.any.load(Ordering::Acquire) && {
            let voids = self.voids.read();
            let last = voids.range(..stretch.end).next_back();
            last.is_some_and(|(_, end)| *end > stretch.start)
        }
    }
}
