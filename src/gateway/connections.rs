//! The buffers of a gateway's connections.
//!
//! Invariant: unread and unsent bytes are bounded for each connection, and for all together. An idle connection has no
//! buffer.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};

/// A connection gets no further message while so many bytes wait for it.
const UNSENT_BYTES: usize = 256 << 10;
/// A connection that asks on without reading the answers is closed when so many wait, beside two largest messages.
const UNREAD_ANSWERS_BYTES: usize = 16 << 20;
/// The bytes that wait for all connections. Above it, each has only its reserve.
const ALL_UNSENT_BYTES: usize = 256 << 20;
/// So many bytes may wait for a connection whatever the others do.
const RESERVED_BYTES: usize = 16 << 10;
/// What one connection may hold of unfinished packets and transactions, beside two largest messages.
const HELD_BYTES: usize = 16 << 20;
/// What all connections may hold.
const ALL_HELD_BYTES: usize = 256 << 20;
/// A connection may hold so much whatever the others do.
const SMALL_BYTES: usize = 128 << 10;

/// How long the last packets of a client that has gone may wait. Its unsettled deliveries are requeued only then.
const LAST_PACKETS_MS: i64 = 30_000;

/// The number of a connection. None is used twice.
pub type ConnectionId = u64;

/// What a port knows of a client.
#[derive(Debug, Clone)]
pub struct Peer {
    /// Its address.
    pub address: SocketAddr,
    /// The user that its verified certificate names.
    pub identity: Option<String>,
}

/// Bytes for a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// Its connection.
    pub connection: ConnectionId,
    /// What it gets.
    pub bytes: Bytes,
    /// Whether the connection ends behind them.
    pub is_last: bool,
}

/// See the module.
pub struct Connections {
    open: BTreeMap<ConnectionId, Connection>,
    /// What the next step releases, and whether the connection then ends.
    outputs: BTreeMap<ConnectionId, (BytesMut, bool)>,
    /// Those that were refused a message for lack of room.
    congested: BTreeSet<ConnectionId>,
    message_bytes_max: usize,
    unsent_bytes: usize,
    held_bytes: usize,
    /// The time by the count of ticks. It stands still while the gateway does, so no client is taken for silent then.
    pub(crate) elapsed_ms: i64,
}

struct Connection {
    peer: Peer,
    input: BytesMut,
    /// Its share of [`Connections::held_bytes`].
    held_bytes: usize,
    unsent_bytes: usize,
    heard_ms: i64,
    told_ms: i64,
    /// The protocol has not handled all that came. The client cannot send more meanwhile.
    is_unread: bool,
    is_at_end: bool,
    /// The size of the message for which it had no room. So that message is not read again and again.
    wanted_bytes: usize,
}

impl Connections {
    pub(crate) fn new(message_bytes_max: usize) -> Connections {
        Connections {
            open: BTreeMap::new(),
            outputs: BTreeMap::new(),
            congested: BTreeSet::new(),
            message_bytes_max,
            unsent_bytes: 0,
            held_bytes: 0,
            elapsed_ms: 0,
        }
    }

    /// How many are open.
    pub fn count(&self) -> usize {
        self.open.len()
    }

    /// What a client has sent and the protocol has not taken yet. None if the connection is closed.
    pub fn input(&mut self, id: ConnectionId) -> Option<&mut BytesMut> {
        self.open.get_mut(&id).map(|connection| &mut connection.input)
    }

    /// The address of a client.
    pub fn peer(&self, id: ConnectionId) -> Option<SocketAddr> {
        self.open.get(&id).map(|connection| connection.peer.address)
    }

    /// See [`Peer::identity`].
    pub fn identity(&self, id: ConnectionId) -> Option<&str> {
        self.open.get(&id)?.peer.identity.as_deref()
    }

    /// For how long nothing came from a client, and for how long it got nothing. A client whose bytes wait for their
    /// turn is not silent.
    pub fn silence_ms(&self, id: ConnectionId) -> (i64, i64) {
        let since = |it: &Connection| {
            (
                if it.is_unread { 0 } else { self.elapsed_ms - it.heard_ms },
                self.elapsed_ms - it.told_ms,
            )
        };
        self.open.get(&id).map_or((0, 0), since)
    }

    /// Whether bytes of a client wait for their turn.
    pub fn is_unread(&self, id: ConnectionId) -> bool {
        self.open.get(&id).is_some_and(|connection| connection.is_unread)
    }

    /// The time for limits on connections, in milliseconds since the gateway was loaded.
    pub fn elapsed_ms(&self) -> i64 {
        self.elapsed_ms
    }

    /// Appends bytes for a client. It gets them when the step under construction is applied.
    pub fn write(&mut self, id: ConnectionId, write: impl FnOnce(&mut BytesMut)) {
        let Some(connection) = self.open.get_mut(&id) else { return };
        let (output, _) = self.outputs.entry(id).or_default();
        let before = output.len();
        write(output);
        connection.unsent_bytes += output.len() - before;
        connection.told_ms = self.elapsed_ms;
        self.unsent_bytes += output.len() - before;
    }

    /// Whether a client may get another message. If not, the protocol is told when that changes.
    pub fn has_room(&mut self, id: ConnectionId) -> bool {
        let Some(wanted_bytes) = self.open.get(&id).map(|it| it.wanted_bytes) else { return false };
        self.has_room_for(id, wanted_bytes)
    }

    /// As [`Connections::has_room`], for a message whose size is known.
    pub fn has_room_for(&mut self, id: ConnectionId, bytes: usize) -> bool {
        let Some(connection) = self.open.get_mut(&id) else { return false };
        let has_room = connection.unsent_bytes < UNSENT_BYTES
            && (self.unsent_bytes < ALL_UNSENT_BYTES
                || connection.unsent_bytes + bytes <= RESERVED_BYTES);
        connection.wanted_bytes = if has_room { 0 } else { bytes };
        if !has_room {
            self.congested.insert(id);
        }
        has_room
    }

    /// Whether a client was refused a message for lack of room, and has read nothing since.
    pub fn is_congested(&self, id: ConnectionId) -> bool {
        self.congested.contains(&id)
    }

    /// Ends a connection behind what was written to it.
    pub fn close(&mut self, id: ConnectionId) {
        let Some(connection) = self.open.remove(&id) else { return };
        self.unsent_bytes -= connection.unsent_bytes;
        self.held_bytes -= connection.held_bytes;
        self.congested.remove(&id);
        self.outputs.entry(id).or_default().1 = true;
    }

    pub(crate) fn add(&mut self, id: ConnectionId, peer: Peer) {
        let (heard_ms, told_ms, input) = (self.elapsed_ms, self.elapsed_ms, BytesMut::new());
        let (held_bytes, unsent_bytes, is_unread, is_at_end) = Default::default();
        let new = Connection {
            peer,
            input,
            held_bytes,
            unsent_bytes,
            heard_ms,
            told_ms,
            is_unread,
            is_at_end,
            wanted_bytes: 0,
        };
        assert!(self.open.insert(id, new).is_none(), "no number is used twice");
    }

    /// Takes what a client has sent; none stands for the end of its bytes.
    pub(crate) fn receive(&mut self, id: ConnectionId, bytes: Option<Bytes>) {
        let Some(connection) = self.open.get_mut(&id) else { return };
        (connection.heard_ms, connection.is_unread) = (self.elapsed_ms, true);
        match bytes {
            Some(bytes) if connection.input.is_empty() => connection.input = bytes.into(),
            Some(bytes) => connection.input.extend_from_slice(&bytes),
            None => connection.is_at_end = true,
        }
    }

    /// Notes that a connection needs more bytes, and that the protocol holds so many beside its input. False if it
    /// has to end: no more will come, or it takes too much memory.
    pub(crate) fn may_go_on(&mut self, id: ConnectionId, beside_bytes: usize) -> bool {
        let Some(connection) = self.open.get_mut(&id) else { return false };
        (connection.heard_ms, connection.is_unread) = (self.elapsed_ms, false);
        if connection.input.is_empty() {
            connection.input = BytesMut::new();
        }
        let held_bytes = connection.input.len() + beside_bytes;
        self.held_bytes = self.held_bytes - connection.held_bytes + held_bytes;
        connection.held_bytes = held_bytes;
        let largest = 2 * self.message_bytes_max;
        let is_greedy = held_bytes > HELD_BYTES + largest
            || (held_bytes > SMALL_BYTES && self.held_bytes > ALL_HELD_BYTES + largest)
            || connection.unsent_bytes > UNREAD_ANSWERS_BYTES + largest;
        if is_greedy {
            let (peer, unsent_bytes) = (connection.peer.address, connection.unsent_bytes);
            tracing::warn!(%peer, held_bytes, unsent_bytes, "a connection takes too much memory");
        }
        !is_greedy && !connection.is_at_end
    }

    /// Whether a connection may go on waiting with its next packet.
    pub(crate) fn may_wait(&self, id: ConnectionId) -> bool {
        self.open
            .get(&id)
            .is_some_and(|it| !it.is_at_end || self.elapsed_ms - it.heard_ms < LAST_PACKETS_MS)
    }

    /// Notes that bytes have left. Returns whether the connection was congested.
    pub(crate) fn sent(&mut self, id: ConnectionId, bytes: usize) -> bool {
        if let Some(connection) = self.open.get_mut(&id) {
            connection.unsent_bytes -= bytes;
            self.unsent_bytes -= bytes;
        }
        self.congested.remove(&id)
    }

    /// The congested connections that wait only for the bound of all together, if that has room.
    pub(crate) fn relieved(&mut self) -> Vec<ConnectionId> {
        let has_room = |id: &ConnectionId| {
            self.unsent_bytes < ALL_UNSENT_BYTES && self.open[id].unsent_bytes < UNSENT_BYTES
        };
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
