//! The way between a client's connection and its gateway on this member.
//!
//! Invariant: a link has one piece of input with the gateway at a time, and one notice of sent bytes for each output.
//! So the inbox is bounded by the number of connections.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use parking_lot::Mutex;
use raftmq_gateway::{ConnectionId, Peer};
use raftmq_protocol::gateway::operation::Operation;
use tokio::sync::Notify;

/// The most bytes that go to a gateway, or come from it, at once.
pub const PIECE_BYTES: usize = 64 << 10;
const OUTPUT_BYTES: usize = 4 * PIECE_BYTES;

/// What a gateway has to know.
pub enum Event {
    Opened(ConnectionId, Peer, Arc<Pipe>),
    /// An operator's change. Its result is the only output of its link.
    Ordered(ConnectionId, Operation, Arc<Pipe>),
    /// A client's bytes, or their end.
    Received(ConnectionId, Option<Bytes>),
    Sent(ConnectionId, usize),
    /// The follower that relays the connection stops.
    Dismissed(ConnectionId),
    /// Queues with their new ends. Those of one entry come together, so that sessions can keep their order.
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
    /// None while the gateway does not run.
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
        self.inner.lock().waiting = Some(Vec::new());
    }

    pub fn take(&self) -> Vec<Event> {
        self.inner.lock().waiting.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Takes no more events, and ends the connections of which the gateway has not heard yet.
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

    /// The same for an operation.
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
    /// What the link has handed out last.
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

/// The connection's end. When it is dropped, the gateway handles what it has got, and takes the client for gone.
pub struct Link {
    id: ConnectionId,
    inbox: Arc<Inbox>,
    pipe: Arc<Pipe>,
}

impl Link {
    /// Gives the gateway a client's bytes, and waits until it wants more. They are dropped if it has closed the link.
    pub async fn send(&self, mut bytes: Bytes) {
        while !bytes.is_empty() && !self.pipe.output.lock().is_closed {
            let piece = bytes.split_to(bytes.len().min(PIECE_BYTES));
            self.inbox.push(Event::Received(self.id, Some(piece)));
            self.pipe.is_hungry.notified().await;
        }
    }

    /// The next bytes for the client; none at the end. The call says that those of the last call have left.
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

    /// Ends the output with the protocol's notice of a shutdown.
    pub fn dismiss(&self) {
        self.inbox.push(Event::Dismissed(self.id));
    }

    /// Ends the waits of [`Link::send`] and [`Link::next`].
    pub fn hang_up(&self) {
        self.pipe.put(Bytes::new(), true);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.inbox.push(Event::Received(self.id, None));
    }
}
