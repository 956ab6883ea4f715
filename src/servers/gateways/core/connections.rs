//! The buffers of a gateway's connections.
//!
//! Invariant: unread and unsent bytes are bounded for each connection, and for all together. An idle connection has no
//! buffer.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};

use super::pools::{BUFFER_BYTES_MAX, Charge, Pool};

/// Backpressure threshold: a connection gets no more messages while this many bytes are unsent.
const UNSENT_BYTES: usize = 256 << 10;
/// Limit on unsent bytes, on top of two maximum-size messages. A client that exceeds it by sending requests without
/// reading the responses is disconnected.
const UNREAD_RESPONSE_BYTES_MAX: usize = 16 << 20;
/// Unsent bytes allowed per connection even when the global limit is exceeded.
const RESERVED_BYTES: usize = 16 << 10;
/// Per-connection limit on buffered partial packets and transactions, on top of two maximum-size messages.
const HELD_BYTES: usize = 16 << 20;
/// How long an upload may be paused for lack of memory before its connection is closed.
const UPLOAD_WAIT_MS: i64 = 30_000;
/// Buffered input allowed per connection even when the global limit is exceeded.
const RESERVED_INPUT_BYTES: usize = 128 << 10;

/// How long a disconnected client's remaining packets may wait to be processed. Its unacked deliveries are requeued
/// only afterwards.
const DRAIN_TIMEOUT_MS: i64 = 30_000;

/// Identifies a connection. Ids are never reused.
pub type ConnectionId = u64;

/// A client's transport-level identity.
#[derive(Debug, Clone)]
pub struct Peer {
    /// The client's address.
    pub address: SocketAddr,
    /// The user named by the client's verified certificate.
    pub identity: Option<String>,
}

/// Bytes to send to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// The destination connection.
    pub connection: ConnectionId,
    /// The bytes to send.
    pub bytes: Bytes,
    /// Whether to close the connection after sending the bytes.
    pub is_last: bool,
}

/// The bounded input and output buffers of a gateway's connections.
pub struct Connections {
    open: BTreeMap<ConnectionId, Connection>,
    /// Per connection, the output to send with the next step, and whether to close the connection afterwards.
    outputs: BTreeMap<ConnectionId, (BytesMut, bool)>,
    /// Connections whose deliveries are paused for lack of output buffer space.
    congested: BTreeSet<ConnectionId>,
    message_bytes_max: usize,
    /// For each user who is beyond its share, the one upload that may finish. Pausing all would be a deadlock.
    finishing: BTreeSet<ConnectionId>,
    /// Elapsed time, counted in ticks. It does not advance while the gateway is stalled, so a stall cannot time clients
    /// out.
    pub(crate) elapsed_ms: i64,
}

struct Connection {
    peer: Peer,
    input: BytesMut,
    /// The bytes of partial input and of unsent output.
    charge: Charge,
    heard_ms: i64,
    told_ms: i64,
    /// Received input is still unprocessed. No more is read from the client until it is.
    is_unread: bool,
    is_at_end: bool,
    /// The size of the last message that did not fit the output buffer. Kept to avoid rereading that message until it
    /// fits.
    wanted_bytes: usize,
}

impl Connection {
    fn unsent_bytes(&self) -> usize {
        self.charge.get(Pool::Output)
    }

    fn has_room_for(&self, bytes: usize) -> bool {
        self.unsent_bytes() < UNSENT_BYTES
            && (self.unsent_bytes() + bytes <= RESERVED_BYTES
                || self
                    .charge
                    .level(Pool::Output, BUFFER_BYTES_MAX)
                    .room(self.charge.of_user(Pool::Output))
                    > 0)
    }
}

impl Connections {
    pub(crate) fn new(message_bytes_max: usize) -> Connections {
        Connections {
            open: BTreeMap::new(),
            outputs: BTreeMap::new(),
            congested: BTreeSet::new(),
            message_bytes_max,
            finishing: BTreeSet::new(),
            elapsed_ms: 0,
        }
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = ConnectionId> {
        self.open.keys().copied()
    }

    /// Returns the number of open connections.
    pub fn count(&self) -> usize {
        self.open.len()
    }

    /// Returns a client's unprocessed input; `None` if the connection is closed.
    pub fn input(&mut self, id: ConnectionId) -> Option<&mut BytesMut> {
        self.open.get_mut(&id).map(|connection| &mut connection.input)
    }

    /// Charges a connection's buffers to the user who has signed in.
    pub fn set_user(&mut self, id: ConnectionId, user: &Charge) {
        self.open.get_mut(&id).into_iter().for_each(|it| it.charge.transfer_to(user));
    }

    /// The address of a client.
    pub fn peer(&self, id: ConnectionId) -> Option<SocketAddr> {
        self.open.get(&id).map(|connection| connection.peer.address)
    }

    /// See [`Peer::identity`].
    pub fn identity(&self, id: ConnectionId) -> Option<&str> {
        self.open.get(&id)?.peer.identity.as_deref()
    }

    /// Returns the time since the last input from a client, and since the last output to it. A client with unprocessed
    /// input does not count as idle.
    pub fn silence_ms(&self, id: ConnectionId) -> (i64, i64) {
        let since = |it: &Connection| {
            (
                if it.is_unread { 0 } else { self.elapsed_ms - it.heard_ms },
                self.elapsed_ms - it.told_ms,
            )
        };
        self.open.get(&id).map_or((0, 0), since)
    }

    /// Whether a client has input waiting to be processed.
    pub fn is_unread(&self, id: ConnectionId) -> bool {
        self.open.get(&id).is_some_and(|connection| connection.is_unread)
    }

    /// Returns the clock for connection timeouts: milliseconds since the gateway was loaded.
    pub fn elapsed_ms(&self) -> i64 {
        self.elapsed_ms
    }

    /// Buffers output for a client. It is sent once the current step (write batch) is applied.
    pub fn write(&mut self, id: ConnectionId, write: impl FnOnce(&mut BytesMut)) {
        let Some(connection) = self.open.get_mut(&id) else { return };
        let (output, _) = self.outputs.entry(id).or_default();
        let before = output.len();
        write(output);
        connection.charge.set(Pool::Output, connection.unsent_bytes() + output.len() - before);
        connection.told_ms = self.elapsed_ms;
    }

    /// Whether a client's output buffer can take another message. If not, the protocol is notified when it can.
    pub fn has_room(&mut self, id: ConnectionId) -> bool {
        let Some(wanted_bytes) = self.open.get(&id).map(|it| it.wanted_bytes) else { return false };
        self.has_room_for(id, wanted_bytes)
    }

    /// As [`Connections::has_room`], for a message whose size is known.
    pub fn has_room_for(&mut self, id: ConnectionId, bytes: usize) -> bool {
        let Some(connection) = self.open.get_mut(&id) else { return false };
        let has_room = connection.has_room_for(bytes);
        connection.wanted_bytes = if has_room { 0 } else { bytes };
        if !has_room {
            self.congested.insert(id);
        }
        has_room
    }

    /// Whether deliveries to a client were paused for lack of buffer space, and it has read nothing since.
    pub fn is_congested(&self, id: ConnectionId) -> bool {
        self.congested.contains(&id)
    }

    /// Closes a connection after its buffered output is sent.
    pub fn close(&mut self, id: ConnectionId) {
        if self.open.remove(&id).is_none() {
            return;
        }
        self.finishing.remove(&id);
        self.congested.remove(&id);
        self.outputs.entry(id).or_default().1 = true;
    }

    pub(crate) fn add(&mut self, id: ConnectionId, peer: Peer, charge: Charge) {
        let (heard_ms, told_ms, input) = (self.elapsed_ms, self.elapsed_ms, BytesMut::new());
        let (is_unread, is_at_end) = Default::default();
        let new = Connection {
            peer,
            input,
            charge,
            heard_ms,
            told_ms,
            is_unread,
            is_at_end,
            wanted_bytes: 0,
        };
        assert!(self.open.insert(id, new).is_none(), "no number is used twice");
    }

    /// Buffers input from a client. `None` means end of stream.
    pub(crate) fn receive(&mut self, id: ConnectionId, bytes: Option<Bytes>) {
        let Some(connection) = self.open.get_mut(&id) else { return };
        (connection.heard_ms, connection.is_unread) = (self.elapsed_ms, true);
        match bytes {
            Some(bytes) if connection.input.is_empty() => connection.input = bytes.into(),
            Some(bytes) => connection.input.extend_from_slice(&bytes),
            None => connection.is_at_end = true,
        }
    }

    pub(crate) fn upload_bytes_max(&self) -> usize {
        BUFFER_BYTES_MAX + 2 * self.message_bytes_max
    }

    /// Records that a connection needs more input, and that the protocol buffers `beside_bytes` for it in addition to
    /// the input. Returns whether it must pause for memory, or `None` if it must close, because its input has ended or
    /// it uses too much memory.
    pub(crate) fn check_input_limits(
        &mut self,
        id: ConnectionId,
        beside_bytes: usize,
    ) -> Option<bool> {
        let connection = self.open.get_mut(&id).filter(|it| !it.is_at_end)?;
        if connection.input.is_empty() {
            connection.input = BytesMut::new();
        }
        let (held_bytes, unsent_bytes) =
            (connection.input.len() + beside_bytes, connection.unsent_bytes());
        connection.charge.set(Pool::Uploads, held_bytes);
        let (is_paused, largest) = (!self.may_upload(id, held_bytes), 2 * self.message_bytes_max);
        let connection = self.open.get_mut(&id)?;
        if !is_paused {
            (connection.heard_ms, connection.is_unread) = (self.elapsed_ms, false);
        }
        let is_greedy = held_bytes > HELD_BYTES + largest
            || unsent_bytes > UNREAD_RESPONSE_BYTES_MAX + largest
            || self.elapsed_ms - connection.heard_ms > UPLOAD_WAIT_MS;
        if is_greedy {
            let peer = connection.peer.address;
            tracing::warn!(%peer, held_bytes, unsent_bytes, "connection exceeds its memory limit");
        }
        (!is_greedy).then_some(is_paused)
    }

    fn may_upload(&mut self, id: ConnectionId, held_bytes: usize) -> bool {
        self.finishing.remove(&id);
        if held_bytes <= RESERVED_INPUT_BYTES {
            return true;
        }
        let charge = &self.open[&id].charge;
        let level = charge.level(Pool::Uploads, self.upload_bytes_max());
        level.room(charge.of_user(Pool::Uploads)) > 0
            || ((level.left() > 0 || self.finishing.is_empty())
                && !self.finishing.iter().any(|other| self.open[other].charge.has_user_of(charge))
                && self.finishing.insert(id))
    }

    /// Whether a connection's next packet may stay deferred.
    pub(crate) fn may_wait(&self, id: ConnectionId) -> bool {
        self.open
            .get(&id)
            .is_some_and(|it| !it.is_at_end || self.elapsed_ms - it.heard_ms < DRAIN_TIMEOUT_MS)
    }

    /// Records that bytes were written to the socket. Returns whether the connection was congested.
    pub(crate) fn sent(&mut self, id: ConnectionId, bytes: usize) -> bool {
        if let Some(connection) = self.open.get_mut(&id) {
            connection.charge.set(Pool::Output, connection.unsent_bytes() - bytes);
        }
        self.congested.remove(&id)
    }

    /// Unblocks and returns the connections that were held back only by the global output limit, if usage is now below
    /// it.
    pub(crate) fn take_unblocked(&mut self) -> Vec<ConnectionId> {
        let has_room = |id: &ConnectionId| self.open[id].has_room_for(self.open[id].wanted_bytes);
        self.congested.extract_if(.., has_room).collect()
    }

    pub(crate) fn take_outputs(&mut self) -> Vec<Output> {
        let output = |(connection, (bytes, is_last)): (_, (BytesMut, _))| Output {
            connection,
            bytes: bytes.freeze(),
            is_last,
        };
        std::mem::take(&mut self.outputs).into_iter().map(output).collect()
    }

    pub(crate) fn has_outputs(&self) -> bool {
        !self.outputs.is_empty()
    }
}
