//! A memory budget shared by the in-flight requests of all clients.
//!
//! Invariant: a request's bytes are charged from their arrival until the response. A request that exceeds the budget
//! fails without affecting the others.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tonic::Status as Failure;

/// Maximum total size of in-flight requests.
const BYTES_MAX: usize = 256 << 20;

/// Counts the bytes of in-flight requests.
#[derive(Default)]
pub struct MemoryBudget(AtomicUsize);

/// One request's reservation in the memory budget, released on drop.
pub struct Reservation {
    memory_budget: Arc<MemoryBudget>,
    bytes: AtomicUsize,
}

/// A request body that is charged to the memory budget as it is read.
pub struct Counted<B = Incoming> {
    body: B,
    share: Arc<Reservation>,
}

impl Reservation {
    /// Creates an empty reservation for a new request.
    pub fn of(memory_budget: &Arc<MemoryBudget>) -> Arc<Reservation> {
        Arc::new(Reservation {
            memory_budget: Arc::clone(memory_budget),
            bytes: AtomicUsize::new(0),
        })
    }

    /// Wraps a body so that its bytes are charged to this reservation.
    pub fn count<B>(self: &Arc<Reservation>, body: B) -> Counted<B> {
        Counted { body, share: Arc::clone(self) }
    }

    /// Charges more bytes. Returns false if the budget is exceeded.
    fn add(&self, bytes: usize) -> bool {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.memory_budget.0.fetch_add(bytes, Ordering::Relaxed) + bytes <= BYTES_MAX
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory_budget.0.fetch_sub(*self.bytes.get_mut(), Ordering::Relaxed);
    }
}

impl<B> Body for Counted<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: std::fmt::Display,
{
    type Data = Bytes;
    type Error = Failure;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Failure>>> {
        let frame = match ready!(Pin::new(&mut self.body).poll_frame(context)) {
            Some(Ok(frame)) => frame,
            Some(Err(error)) => {
                return Poll::Ready(Some(Err(Failure::unavailable(error.to_string()))));
            }
            None => return Poll::Ready(None),
        };
        let bytes = frame.data_ref().map_or(0, Bytes::len);
        Poll::Ready(Some(match self.share.add(bytes) {
            true => Ok(frame),
            false => Err(Failure::resource_exhausted("too many large requests: try again later")),
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_frees_its_memory_reservation_when_it_ends() {
        let memory_budget = Arc::new(MemoryBudget::default());
        let (first, second) = (Reservation::of(&memory_budget), Reservation::of(&memory_budget));
        assert!(first.add(BYTES_MAX - 1) && second.add(1));
        assert!(!second.add(1), "there is no room left");
        drop(first);
        assert!(second.add(1));
        drop(second);
        assert_eq!(memory_budget.0.load(Ordering::Relaxed), 0);
    }
}
