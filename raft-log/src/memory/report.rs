//! Notifies the log's owner of corruption found while the log is in use.
//!
//! Readers report data that fails verification here. The owner then fetches it from peers.

use std::sync::atomic::Ordering;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files;
use crate::memory::Shared;
use crate::types::Position;

impl<D: Disk> Shared<D> {
    /// Returns a read's result unchanged, and marks the entry as corrupt if verification failed.
    pub(crate) fn noting_damage<T>(&self, read: Result<T, LogError>) -> Result<T, LogError> {
        if let Err(LogError::Corrupt { position, reason, .. }) = &read {
            self.note_damage(position.0, reason);
        }
        read
    }

    /// Marks the entry at `position` as corrupt.
    pub(crate) fn note_damage(&self, position: u64, reason: &str) {
        let found = self.with_segment(position, |held, data_end| {
            let index = held.index_around(position)?;
            let suspect = held.suspect(index, data_end)?;
            let (begin, end) =
                (held.segment.start + suspect.offset, held.segment.start + suspect.end);
            (begin == position).then(|| (held.segment.path.clone(), index, end))
        });
        let Some((file, index, end)) = found.flatten() else { return };
        {
            let mut table = self.table_mut();
            // The entry may have been truncated or compacted in the meantime.
            let is_held = table.segment_at(position).is_some() && end <= table.end.position.0;
            if !is_held || !table.damaged.insert(position, end, index) {
                return;
            }
        }
        self.damages.fetch_add(1, Ordering::AcqRel);
        tracing::error!(
            file = %file.display(), position, index, reason,
            "an entry of the log is damaged; it is not read until it is repaired"
        );
        self.notify_damage();
    }

    /// Wakes the repair task.
    pub(crate) fn notify_damage(&self) {
        if let Some(tell) = self.on_damage.get() {
            tell();
        }
    }

    /// Reports that the snapshot at the log's start is unreadable, so that the owner fetches it from peers.
    pub(crate) fn note_lost_snapshot(&self, position: Position) {
        if !self.snapshot_lost.swap(true, Ordering::AcqRel) {
            tracing::error!(
                file = %files::snapshot_path(&self.dir, position.0).display(),
                "the snapshot at the log's start cannot be read; peers are asked for it"
            );
            self.notify_damage();
        }
    }
}
