//! Replacing the log by another member's snapshot.
//!
//! Invariants:
//! - A crash leaves the old log or the new one. Until the marker is durable (see [`marker`]) it leaves the old log,
//!   plus an unmatched snapshot file that recovery removes.
//! - All disk space is allocated before that point, and can be rolled back. On a full disk, the old log releases its
//!   precreated next segment, then its oldest segments.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft::eraftpb::Snapshot;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files::index::SegmentIndex;
use crate::files::segment::{Segment, SyncMarker};
use crate::files::snapshot::{BoundarySnapshot, check_announced};
use crate::files::snapshot_writer::ReceivedSnapshot;
use crate::files::{self, marker};
use crate::memory::NextSegment;
use crate::memory::damaged::DamagedEntries;
use crate::memory::table::TableSegment;
use crate::write::Log;

impl<D: Disk> Log<D> {
    /// Replaces the log with a peer's snapshot; the next entry starts at the snapshot's boundary. Durable on return; a
    /// crash leaves the old log or the new one.
    ///
    /// # Errors
    /// `BadSnapshot` leaves the log as it was. So does `NoSpace` in a log that keeps a reserve, but the log may begin
    /// later. Any other error is fatal.
    pub fn install_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), LogError> {
        self.shared.check_writable()?;
        self.install_received(snapshot, &BoundarySnapshot::from_raft(snapshot)?.into())
    }

    /// Like [`Log::install_snapshot`], for a snapshot whose data came in pieces. Only the metadata of `announced` is
    /// used.
    ///
    /// # Errors
    /// As [`Log::install_snapshot`].
    pub fn install_received(
        &mut self,
        announced: &Snapshot,
        received: &ReceivedSnapshot,
    ) -> Result<(), LogError> {
        self.shared.check_writable()?;
        let boundary = received.snapshot.boundary();
        check_announced(announced, boundary)?;
        let segment_bytes = self.shared.segment_bytes;
        if boundary.index.0 == 0 || !boundary.position.0.is_multiple_of(segment_bytes) {
            return Err(LogError::BadSnapshot(format!(
                "it ends at position {}, which is no boundary of segments of {segment_bytes} bytes; \
                 the members' segment sizes must be equal",
                boundary.position
            )));
        }
        if boundary.index.0 < self.hard_state.commit {
            return Err(LogError::BadSnapshot(format!(
                "it is for index {}, index {} is committed here",
                boundary.index, self.hard_state.commit
            )));
        }
        let shared = self.shared.clone();
        loop {
            match self.install(received) {
                Err(error) if shared.is_recoverable(&error) && self.release_space()? => {}
                installed => break shared.latch_unless_recoverable(installed)?,
            }
        }
        tracing::info!(
            dir = %shared.dir.display(), index = %boundary.index, position = %boundary.position,
            "snapshot installed"
        );
        shared.request_preparation();
        Ok(())
    }

    fn install(&mut self, received: &ReceivedSnapshot) -> Result<(), LogError> {
        let shared = self.shared.clone();
        let (disk, dir) = (&shared.disk, &shared.dir);
        let boundary = received.snapshot.boundary();
        let _background = shared.pause_background();
        let mut persist = shared.persist();
        let (position, segment_bytes) = (boundary.position.0, shared.segment_bytes);
        let file = self.allocate_for(received)?;

        persist.epoch += 1;
        self.epoch = persist.epoch;
        // Lock the table before changing files, so that no new read starts on removed data. Data that readers already
        // hold stays readable.
        let mut table = shared.table_mut();
        let segment =
            marker::complete_install(disk, dir, position, &mut persist.hard_state, || {
                Segment::place(disk, dir, file, position, segment_bytes)
            })?;
        self.active = Arc::new(segment);
        self.cut = None;
        table.start = boundary;
        table.end = boundary;
        table.tail.clear();
        table.damaged = DamagedEntries::default();
        shared.checksums().cut(0);
        table.segments = vec![TableSegment {
            segment: self.active.clone(),
            base_index: boundary.index.0 + 1,
            previous_crc: boundary.chain_crc,
            previous_end: boundary.position.0,
            index: SegmentIndex::Memory(Vec::new()),
        }];
        drop(table);
        *shared.next() = NextSegment { start: self.active.end(), segment: None };
        shared.unwritten().clear();
        persist.writer.forget();
        shared.written_position.store(boundary.position.0, Ordering::Release);
        persist.durable = SyncMarker { position: boundary.position.0, index: boundary.index.0 };
        persist.witnessed = SyncMarker::default();
        shared.durable_position.store(boundary.position.0, Ordering::Release);
        let value = persist.hard_state.durable();
        drop(persist);
        self.hard_state.commit = self.hard_state.commit.max(boundary.index.0);
        if value.term > self.hard_state.term {
            self.hard_state.term = value.term;
            self.hard_state.vote = 0;
        }
        self.conf_state = received.conf_state.clone();
        self.snapshots.set_conf_state(self.conf_state.clone());
        Ok(())
    }

    /// Writes the snapshot, an empty segment, and then the install marker. Rolls all of them back if the disk is full.
    fn allocate_for(&self, received: &ReceivedSnapshot) -> Result<D::File, LogError> {
        let (disk, dir) = (&self.shared.disk, &self.shared.dir);
        let position = received.snapshot.boundary().position;
        let was_there = self.snapshots.contains(position)?;
        let marker = marker::encode_marker(position.0);
        let path = dir.join(files::INSTALL);
        let provide = || Segment::provide(disk, dir, position.0, self.shared.segment_bytes);
        let taken = self.snapshots.put_received(received).and_then(|()| {
            let file = self.shared.write_with_reserve(provide)?;
            let mark = || files::replace_with(disk, dir, &path, &[&marker]);
            self.shared.write_with_reserve(mark)?;
            Ok(file)
        });
        if let Err(LogError::NoSpace { .. }) = &taken {
            let segment = files::segment_path(dir, position.0);
            files::remove_if_exists(disk, &files::temporary_path(&segment))?;
            if !was_there {
                self.snapshots.withdraw_received(received)?;
            }
        }
        taken
    }

    /// Frees some disk space of a log that is about to be replaced. Returns false if nothing more can be freed.
    fn release_space(&mut self) -> Result<bool, LogError> {
        let shared = self.shared.clone();
        let ahead = {
            let _background = shared.pause_background();
            shared.next().segment.take()
        };
        if let Some(ahead) = ahead {
            let removed = files::remove_durably(&shared.disk, &shared.dir, &ahead.path);
            return shared.latch(removed).map(|()| true);
        }
        self.drop_oldest_segments()
    }
}
