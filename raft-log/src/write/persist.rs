//! Group commit: writes and syncs appended entries in the background, one batch ("group") at a time.
//!
//! Invariants:
//! - A ticket that resolves successfully covers every byte appended before the ticket was taken. A sync ticket also
//!   covers the staged hard state.
//! - Entries are synced before any hard state that counts them as committed.
//! - A failed fsync is final. A full disk is not, if the log keeps a reserve: the next batch retries the write.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};

use crate::disk::{Disk, Lane};
use crate::error::LogError;
use crate::files::group::PendingWrite;
use crate::files::hard_state::HardStateValue;
use crate::files::segment::SyncMarker;
use crate::memory::{Persist, Shared};

/// Durable bytes between updates of the trailer's sync marker. Corruption beyond the newest sync marker, index file and
/// stored commit index cannot be distinguished from a torn tail.
const SYNC_MARKER_INTERVAL_BYTES: u64 = 1 << 20;

/// Resolves when a group of writes is durable.
#[must_use = "what was appended is durable only when the ticket says so"]
pub struct SyncTicket {
    outcome: Pin<Box<dyn Future<Output = Result<(), LogError>> + Send>>,
}

impl Future for SyncTicket {
    type Output = Result<(), LogError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.outcome.as_mut().poll(context)
    }
}

/// Wakes the thread that waits in [`block_on`].
struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs a future on this thread.
fn block_on<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut context = Context::from_waker(&waker);
    loop {
        match future.as_mut().poll(&mut context) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}

impl SyncTicket {
    pub(crate) fn of(
        outcome: impl Future<Output = Result<(), LogError>> + Send + 'static,
    ) -> SyncTicket {
        SyncTicket { outcome: Box::pin(outcome) }
    }

    /// Waits for the outcome, blocking the thread: for tools and tests, not for async code.
    ///
    /// # Errors
    /// Same as awaiting it.
    pub fn wait(self) -> Result<(), LogError> {
        block_on(self)
    }
}

/// A write batch (group commit): the work that one `SyncTicket` waits for.
pub(crate) struct WriteBatch {
    /// Sequence number of the batch.
    pub(crate) number: u64,
    pub(crate) epoch: u64,
    /// The log's end when the batch was submitted.
    pub(crate) end: SyncMarker,
    pub(crate) hard_state: Option<HardStateValue>,
    pub(crate) kind: WriteBatchKind,
}

/// What a batch writes, and whether it is synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteBatchKind {
    /// Entries, written without fsync.
    Written,
    /// Entries and hard state, durable.
    Durable,
    /// Only the hard state, made durable. Needs no free disk space.
    HardState,
}

impl<D: Disk> Shared<D> {
    pub(crate) fn begin_group(self: &Arc<Self>, group: WriteBatch) -> SyncTicket {
        let shared = self.clone();
        let done = self.disk.offload(Lane::Sync, move || {
            let mut persist = shared.persist();
            // Check under the lock that closing takes: after close, another log instance may own the files.
            if shared.closed.load(Ordering::Acquire) {
                return Err(LogError::Closed);
            }
            shared.check_writable()?;
            let written = shared.write_group(&mut persist, group);
            shared.latch_unless_recoverable(written)
        });
        SyncTicket::of(async move { done.await.unwrap_or(Err(LogError::Closed)) })
    }

    fn write_group(&self, persist: &mut Persist<D>, group: WriteBatch) -> Result<(), LogError> {
        // Batches may complete out of order, but the hard state must never regress.
        if let Some(value) = group.hard_state
            && group.number > persist.hard_state_number
        {
            persist.hard_state_number = group.number;
            persist.staged = Some(value);
        }
        if group.kind == WriteBatchKind::HardState {
            return store_staged(persist);
        }
        let pieces = std::mem::take(&mut *self.unwritten());
        let written = self.write_with_reserve(|| self.write_pieces(persist, &group, &pieces));
        if let Err(LogError::NoSpace { .. }) = &written {
            // Requeue the entries, so that the next batch writes them before its own.
            let mut unwritten = self.unwritten();
            let later = std::mem::replace(&mut *unwritten, pieces);
            unwritten.extend(later);
        }
        written
    }

    fn write_pieces(
        &self,
        persist: &mut Persist<D>,
        group: &WriteBatch,
        pieces: &[PendingWrite<D>],
    ) -> Result<(), LogError> {
        // After a truncation, this batch's end position and index are stale. Its bytes are synced anyway.
        let current = persist.epoch == group.epoch;
        let durable = group.kind == WriteBatchKind::Durable;
        if current && durable && sync_marker_is_due(persist, pieces.is_empty()) {
            let last = {
                let table = self.table();
                table.segments[table.segments.len() - 1].segment.clone()
            };
            debug_assert!(persist.durable.position <= last.end(), "what is durable is in the log");
            last.write_sync_marker(persist.durable)?;
            persist.witnessed = persist.durable;
            persist.writer.mark_unsynced(&last);
        }
        assert!(pieces.is_sorted_by_key(PendingWrite::position), "entries are written in order");
        assert!(persist.witnessed <= persist.durable, "a trailer speaks only of what is durable");
        persist.writer.write(pieces, durable)?;
        if let Some(last) = pieces.last() {
            self.written_position.fetch_max(last.end(), Ordering::AcqRel);
            self.group_size.note(pieces.iter().map(|piece| piece.stored_bytes).sum());
        }
        if !durable {
            return Ok(());
        }
        if current {
            persist.durable = persist.durable.max(group.end);
            self.durable_position.store(persist.durable.position, Ordering::Release);
        }
        self.unwitnessed.store(persist.durable > persist.witnessed, Ordering::Release);
        store_staged(persist)
    }
}

fn store_staged<D: Disk>(persist: &mut Persist<D>) -> Result<(), LogError> {
    if let Some(value) = persist.staged {
        let durable_index = persist.durable.index;
        let value = HardStateValue { commit: value.commit.min(durable_index), ..value };
        persist.hard_state.store(value, false)?;
        persist.staged = None;
    }
    Ok(())
}

/// Returns whether to write a sync marker. That costs an extra write, so it is done once per many batches under load,
/// and once more when the log becomes idle.
fn sync_marker_is_due<D: Disk>(persist: &Persist<D>, at_rest: bool) -> bool {
    let behind = persist.durable.position.saturating_sub(persist.witnessed.position);
    persist.durable > persist.witnessed && (at_rest || behind >= SYNC_MARKER_INTERVAL_BYTES)
}
