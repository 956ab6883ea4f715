//! The outbound queue of one connection.
//!
//! Any thread encodes its frame directly into the buffer, and the writer task takes all buffered data at once. Large
//! bodies are queued separately, without copying.
//!
//! Invariant: frames are written whole and in push order. `unsent` counts every byte that was pushed but not yet passed
//! to the kernel. The server's backlog counts the same bytes until the connection has closed. Nothing is pushed after
//! the queue is closed.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use bytes::{Buf, Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::backlog::{Backlog, ReadRate};
use super::limits::{BODY_BYTES_QUEUED, OUTBOUND_BUFFER_BYTES_KEPT, ROOM_LOOK, ROOM_WAIT_MAX};

pub(super) struct Outbound {
    state: Mutex<State>,
    unsent: AtomicUsize,
    /// Bytes given to the kernel since the connection was opened.
    taken: AtomicU64,
    bytes_max: usize,
    /// Server-wide count of unsent bytes.
    backlog: Arc<Backlog>,
    pace: ReadRate,
    /// Set while a response waits for send budget. No requests are read from the client meanwhile.
    awaits_room: AtomicBool,
    /// Wakes the writer when frames are queued or the queue is closed.
    ready: Notify,
    /// Signals that enough was written for the reader to continue.
    drained: Notify,
}

#[derive(Default)]
struct State {
    /// Frames and bodies that come before `tail`.
    queued: VecDeque<Bytes>,
    tail: BytesMut,
    /// The reader is in the middle of a batch, and will wake the writer once at its end.
    is_corked: bool,
    is_over: bool,
}

impl State {
    fn is_empty(&self) -> bool {
        self.queued.is_empty() && self.tail.is_empty()
    }
}

/// The result of [`Outbound::take`].
pub(super) enum Batch {
    /// One buffer, to be returned for reuse.
    Buffer(BytesMut),
    /// Several chunks for a vectored write.
    Pieces(Pieces),
    /// The queue is empty and closed.
    Over,
}

impl Outbound {
    pub(super) fn new(bytes_max: usize, backlog: Arc<Backlog>) -> Self {
        Self {
            state: Mutex::default(),
            unsent: AtomicUsize::new(0),
            taken: AtomicU64::new(0),
            bytes_max,
            backlog,
            pace: ReadRate::default(),
            awaits_room: AtomicBool::new(false),
            ready: Notify::new(),
            drained: Notify::new(),
        }
    }

    /// Appends a frame. `put` writes everything before the body, and the body is the sequence of
    /// `bodies`. Returns `false` when the connection takes no more frames.
    pub(super) fn push(&self, bodies: &[Bytes], put: impl FnOnce(&mut BytesMut)) -> bool {
        let mut state = self.state.lock();
        if state.is_over {
            return false;
        }
        let is_first = state.is_empty();
        let before = state.tail.len();
        put(&mut state.tail);
        let mut bytes = state.tail.len() - before;
        for body in bodies {
            bytes += body.len();
            if body.len() < BODY_BYTES_QUEUED {
                state.tail.extend_from_slice(body);
                continue;
            }
            let head = state.tail.split().freeze();
            if !head.is_empty() {
                state.queued.push_back(head);
            }
            state.queued.push_back(body.clone());
        }
        self.unsent.fetch_add(bytes, Ordering::Relaxed);
        self.backlog.add(bytes);
        let wakes = is_first && !state.is_corked;
        drop(state);
        if wakes {
            self.ready.notify_one();
        }
        true
    }

    /// Delays waking the writer until [`Outbound::uncork`].
    pub(super) fn cork(&self) {
        self.state.lock().is_corked = true;
    }

    pub(super) fn uncork(&self) {
        let mut state = self.state.lock();
        state.is_corked = false;
        let wakes = !state.is_empty();
        drop(state);
        if wakes {
            self.ready.notify_one();
        }
    }

    /// Closes the queue to new frames. Queued frames are still written.
    pub(super) fn finish(&self) {
        self.state.lock().is_over = true;
        self.ready.notify_one();
    }

    pub(super) fn is_full(&self) -> bool {
        self.unsent.load(Ordering::Relaxed) > self.bytes_max
    }

    /// Returns whether backpressure should pause reading the client's requests.
    pub(super) fn holds_back(&self) -> bool {
        self.is_full() || self.awaits_room.load(Ordering::Relaxed)
    }

    /// Returns how many message bytes may be sent to the client now, or `None` if it must wait.
    pub(super) fn room(&self) -> Option<usize> {
        self.pace.room(&self.backlog, self.unsent.load(Ordering::Relaxed))
    }

    /// Waits briefly for send budget ([`Outbound::room`]). Returns `None` immediately if another response to the client
    /// is already waiting.
    pub(super) async fn until_room(&self) -> Option<usize> {
        if self.awaits_room.swap(true, Ordering::Relaxed) {
            return None;
        }
        let _waits = BudgetWaitGuard(self);
        let room = async {
            loop {
                tokio::time::sleep(ROOM_LOOK).await;
                if let Some(bytes) = self.room() {
                    return bytes;
                }
            }
        };
        tokio::time::timeout(ROOM_WAIT_MAX, room).await.ok()
    }

    /// Returns whether the client reads too slowly. Called periodically while the server's send backlog is large.
    pub(super) fn is_too_slow(&self) -> bool {
        let unsent = self.unsent.load(Ordering::Relaxed);
        self.pace.is_too_slow(self.taken.load(Ordering::Relaxed), unsent)
    }

    /// Waits until the queue is at most half full and no response is waiting for send budget.
    pub(super) async fn until_drained(&self) {
        while self.unsent.load(Ordering::Relaxed) > self.bytes_max / 2
            || self.awaits_room.load(Ordering::Relaxed)
        {
            self.drained.notified().await;
        }
    }

    /// Takes all queued data, waiting if there is none. `spare` becomes the next buffer.
    pub(super) async fn take(&self, mut spare: BytesMut) -> Batch {
        spare.clear();
        if spare.capacity() > OUTBOUND_BUFFER_BYTES_KEPT {
            spare = BytesMut::new();
        }
        loop {
            {
                let mut state = self.state.lock();
                if !state.is_empty() {
                    let tail = std::mem::replace(&mut state.tail, spare);
                    if state.queued.is_empty() {
                        return Batch::Buffer(tail);
                    }
                    let mut pieces = std::mem::take(&mut state.queued);
                    if !tail.is_empty() {
                        pieces.push_back(tail.freeze());
                    }
                    return Batch::Pieces(Pieces { pieces });
                }
                if state.is_over {
                    return Batch::Over;
                }
            }
            self.ready.notified().await;
        }
    }

    /// Records that `bytes` were written to the socket.
    pub(super) fn written(&self, bytes: usize) {
        let before = self.unsent.fetch_sub(bytes, Ordering::Relaxed);
        self.backlog.remove(bytes);
        self.taken.fetch_add(bytes as u64, Ordering::Relaxed);
        let resume_at = self.bytes_max / 2;
        if before > resume_at && before - bytes <= resume_at {
            self.drained.notify_one();
        }
    }

    /// Drops the frames that will never be written. Nothing is pushed or taken afterwards.
    pub(super) fn clear(&self) {
        *self.state.lock() = State { is_over: true, ..State::default() };
        self.backlog.remove(self.unsent.swap(0, Ordering::Relaxed));
    }
}

/// Guard held while a response waits for send budget. Dropping it wakes the reader.
struct BudgetWaitGuard<'a>(&'a Outbound);

impl Drop for BudgetWaitGuard<'_> {
    fn drop(&mut self) {
        self.0.awaits_room.store(false, Ordering::Relaxed);
        self.0.drained.notify_one();
    }
}

/// A sequence of chunks to write in order.
pub(super) struct Pieces {
    pieces: VecDeque<Bytes>,
}

impl Pieces {
    /// Copies the chunks out of the log's buffers, because a small chunk can pin a large part of the log in memory.
    pub(super) fn detach(&mut self) {
        for piece in &mut self.pieces {
            *piece = Bytes::copy_from_slice(piece);
        }
    }
}

impl Buf for Pieces {
    fn remaining(&self) -> usize {
        self.pieces.iter().map(Bytes::len).sum()
    }

    fn chunk(&self) -> &[u8] {
        self.pieces.front().map_or(&[], |piece| &piece[..])
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let mut count = 0;
        for (slice, piece) in slices.iter_mut().zip(&self.pieces) {
            *slice = IoSlice::new(piece);
            count += 1;
        }
        count
    }

    fn has_remaining(&self) -> bool {
        self.pieces.iter().any(|piece| !piece.is_empty())
    }

    fn advance(&mut self, mut count: usize) {
        while let Some(front) = self.pieces.front_mut() {
            if count < front.len() {
                front.advance(count);
                return;
            }
            count -= front.len();
            self.pieces.pop_front();
        }
        assert_eq!(count, 0, "no more is written than there is");
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn outbound(bytes_max: usize) -> Outbound {
        Outbound::new(bytes_max, Arc::new(Backlog::new(usize::MAX)))
    }

    async fn everything(outbound: &Outbound) -> Vec<u8> {
        let mut all = Vec::new();
        loop {
            match outbound.take(BytesMut::new()).await {
                Batch::Buffer(buffer) => all.extend_from_slice(&buffer),
                Batch::Pieces(mut pieces) => {
                    all.extend_from_slice(&pieces.copy_to_bytes(pieces.remaining()))
                }
                Batch::Over => return all,
            }
        }
    }

    #[tokio::test]
    async fn small_and_large_outbound_writes_keep_their_order() {
        let outbound = outbound(1 << 20);
        let large = Bytes::from(vec![b'L'; BODY_BYTES_QUEUED]);
        let mut expected = Vec::new();
        for round in 0..3u8 {
            assert!(outbound.push(&[Bytes::from_static(b"small"), large.clone()], |out| {
                out.extend_from_slice(&[round]);
            }));
            expected.push(round);
            expected.extend_from_slice(b"small");
            expected.extend_from_slice(&large);
        }
        assert!(outbound.push(&[], |out| out.extend_from_slice(b"end")));
        expected.extend_from_slice(b"end");
        outbound.finish();
        assert!(!outbound.push(&[], |_| panic!("nothing is encoded after the end")));
        assert_eq!(everything(&outbound).await, expected);
    }

    #[tokio::test]
    async fn reading_resumes_when_the_outbound_buffer_drains_to_half_its_limit() {
        let outbound = outbound(100);
        outbound.push(&[], |out| out.extend_from_slice(&[0; 101]));
        assert!(outbound.is_full());
        let mut waits = std::pin::pin!(outbound.until_drained());
        assert!(futures_util::poll!(&mut waits).is_pending());
        outbound.written(50);
        assert!(futures_util::poll!(&mut waits).is_pending());
        outbound.written(1);
        waits.await;
    }

    #[tokio::test]
    async fn a_corked_batch_wakes_the_writer_once_at_its_end() {
        let outbound = outbound(100);
        outbound.cork();
        outbound.push(&[], |out| out.extend_from_slice(b"a"));
        outbound.push(&[], |out| out.extend_from_slice(b"b"));
        let mut woken = std::pin::pin!(outbound.ready.notified());
        assert!(futures_util::poll!(&mut woken).is_pending());
        outbound.uncork();
        woken.await;
        let Batch::Buffer(buffer) = outbound.take(BytesMut::new()).await else { panic!() };
        assert_eq!(&buffer[..], b"ab");
    }

    #[test]
    fn outbound_bytes_count_as_unsent_until_written_or_discarded() {
        let backlog = Arc::new(Backlog::new(usize::MAX));
        let outbound = [(); 2].map(|()| Outbound::new(100, backlog.clone()));
        for outbound in &outbound {
            outbound.push(&[Bytes::from_static(b"body")], |out| out.extend_from_slice(b"head"));
        }
        outbound[0].written(5);
        assert_eq!(backlog.unsent(), 11);
        outbound[0].clear();
        assert_eq!(backlog.unsent(), 8);
        assert!(!outbound[0].push(&[], |_| panic!("nothing is encoded after the end")));
    }

    #[test]
    fn advancing_a_chunked_buffer_crosses_chunk_boundaries() {
        let mut pieces =
            Pieces { pieces: [Bytes::from_static(b"ab"), Bytes::from_static(b"cde")].into() };
        pieces.advance(3);
        assert_eq!(pieces.chunk(), b"de");
        assert_eq!(pieces.remaining(), 2);
        pieces.advance(2);
        assert!(!pieces.has_remaining());
    }
}
