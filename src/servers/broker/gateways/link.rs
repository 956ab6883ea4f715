//! The in-process channel between a client's connection and its gateway.
//!
//! Invariant: a link has at most one input chunk outstanding, and one `Sent` event per output. The inbox is thus
//! bounded by the number of connections.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use parking_lot::Mutex;
use raftmq_gateway::{ConnectionId, Peer};
use raftmq_protocol::gateway::operation::Operation;
use tokio::sync::Notify;

/// Maximum chunk size for data passed to or from a gateway.
pub const CHUNK_BYTES: usize = 64 << 10;
const OUTPUT_BYTES: usize = 4 * CHUNK_BYTES;

/// An input event for a gateway.
pub enum Event {
    Opened(ConnectionId, Peer, Arc<Pipe>),
    /// An admin operation. Its result is the only output of its link.
    Ordered(ConnectionId, Operation, Arc<Pipe>),
    /// Bytes from a client, or `None` at end of stream.
    Received(ConnectionId, Option<Bytes>),
    Sent(ConnectionId, usize),
    /// The follower that relays the connection is shutting down.
    Dismissed(ConnectionId),
    /// Queues with their new end offsets. One entry's arrivals come together, so that sessions can preserve message
    /// order.
    Arrived(Vec<(u64, i64)>),
}

/// The events for one gateway.
#[derive(Default)]
pub struct Inbox {
    inner: Mutex<Events>,
    pub filled: Notify,
}

#[derive(Default)]
struct Events {
    /// Pending events; `None` while the gateway is not running.
    waiting: Option<Vec<Event>>,
    last_id: ConnectionId,
}

impl Inbox {
    fn push(&self, event: Event) {
        if let Some(waiting) = &mut self.inner.lock().waiting {
            waiting.push(event);
            if waiting.len() == 1 {
                self.filled.notify_one();
            }
        }
    }

    pub fn arrived(&self, queues: Vec<(u64, i64)>) {
        if !queues.is_empty() {
            self.push(Event::Arrived(queues));
        }
    }

    pub fn open(&self) {
        debug_assert!(self.inner.lock().waiting.is_none(), "one driver at a time reads an inbox");
        self.inner.lock().waiting = Some(Vec::new());
    }

    pub fn take(&self) -> Vec<Event> {
        self.inner.lock().waiting.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Stops accepting events, and closes the connections that the gateway has not seen yet.
    pub fn close(&self) {
        let unheard = self.inner.lock().waiting.take();
        for event in unheard.into_iter().flatten() {
            if let Event::Opened(_, _, pipe) | Event::Ordered(_, _, pipe) = event {
                pipe.put(Bytes::new(), true);
            }
        }
    }

    /// A link for a new connection; none if the gateway does not run.
    pub fn connect(self: &Arc<Self>, peer: Peer) -> Option<Link> {
        self.link(|id, pipe| Event::Opened(id, peer, pipe))
    }

    /// Returns a link for an admin operation, or `None` if the gateway is not running.
    pub fn order(self: &Arc<Self>, operation: Operation) -> Option<Link> {
        self.link(|id, pipe| Event::Ordered(id, operation, pipe))
    }

    fn link(
        self: &Arc<Self>,
        event: impl FnOnce(ConnectionId, Arc<Pipe>) -> Event,
    ) -> Option<Link> {
        let mut inner = self.inner.lock();
        inner.last_id += 1;
        let (id, pipe) = (inner.last_id, Arc::<Pipe>::default());
        inner.waiting.as_mut()?.push(event(id, Arc::clone(&pipe)));
        self.filled.notify_one();
        Some(Link { id, inbox: Arc::clone(self), pipe })
    }
}

/// The gateway's end of a link.
#[derive(Default)]
pub struct Pipe {
    output: Mutex<Output>,
    has_output: Notify,
    is_hungry: Notify,
}

#[derive(Default)]
struct Output {
    pieces: VecDeque<Bytes>,
    is_closed: bool,
    /// Size of the last output chunk that the link returned.
    taken_bytes: usize,
}

impl Pipe {
    /// Adds bytes for the client.
    pub fn put(&self, bytes: Bytes, is_last: bool) {
        let mut output = self.output.lock();
        output.pieces.extend(Some(bytes).filter(|bytes| !bytes.is_empty()));
        output.is_closed |= is_last;
        self.has_output.notify_one();
        if is_last {
            self.is_hungry.notify_one();
        }
    }

    /// Asks for the client's next bytes.
    pub fn ask_for_more(&self) {
        self.is_hungry.notify_one();
    }
}

/// The connection's end of a link. On drop, the gateway processes the remaining input and treats the client as
/// disconnected.
pub struct Link {
    id: ConnectionId,
    inbox: Arc<Inbox>,
    pipe: Arc<Pipe>,
}

impl Link {
    /// Gives the gateway a client's bytes, and waits until it wants more. They are dropped if it has closed the link.
    pub async fn send(&self, mut bytes: Bytes) {
        while !bytes.is_empty() && !self.pipe.output.lock().is_closed {
            let piece = bytes.split_to(bytes.len().min(CHUNK_BYTES));
            self.inbox.push(Event::Received(self.id, Some(piece)));
            self.pipe.is_hungry.notified().await;
        }
    }

    /// Returns the next bytes for the client, or `None` at end of stream. Each call confirms that the previous bytes
    /// were sent.
    pub async fn next(&self) -> Option<Bytes> {
        let sent_bytes = std::mem::take(&mut self.pipe.output.lock().taken_bytes);
        if sent_bytes > 0 {
            self.inbox.push(Event::Sent(self.id, sent_bytes));
        }
        loop {
            {
                let mut output = self.pipe.output.lock();
                if let Some(first) = output.pieces.front_mut() {
                    let bytes = first.copy_to_bytes(first.len().min(OUTPUT_BYTES));
                    output.pieces.pop_front_if(|first| first.is_empty());
                    output.taken_bytes = bytes.len();
                    return Some(bytes);
                }
                if output.is_closed {
                    return None;
                }
            }
            self.pipe.has_output.notified().await;
        }
    }

    /// Ends the output with the protocol's shutdown notification.
    pub fn dismiss(&self) {
        self.inbox.push(Event::Dismissed(self.id));
    }

    /// Closes the link, unblocking [`Link::send`] and [`Link::next`].
    pub fn hang_up(&self) {
        self.pipe.put(Bytes::new(), true);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.inbox.push(Event::Received(self.id, None));
    }
}
