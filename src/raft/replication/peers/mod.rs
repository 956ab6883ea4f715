//! The connections between the members of a group.
//!
//! Each member opens one connection to each peer and only writes on it. It only reads on the
//! connections that peers open. A snapshot has its own connection. Messages may be lost, and raft
//! then repeats them, but they are never altered, and the messages of one connection arrive in
//! order.
//!
//! Invariant: the Raft task receives messages only from members of the same cluster, group and history that completed
//! the handshake and that [`admission`] admits. At most one process at a time is accepted for each member id.

mod accept;
pub(crate) mod admission;
mod clock_sample;
mod clocks;
pub(crate) mod dial;
pub(crate) mod group_clock;
pub(crate) mod heard;
pub(crate) mod identity;
mod limits;
pub(crate) mod peer;
mod pending_handshakes;
mod proof;
mod roster;
mod snapshot;
pub(crate) mod source;
mod tasks;
pub(crate) mod versions;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use raft::eraftpb;
use raft_log::HeardOf;
use raftmq_net::spare_port;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::base::options::{Listen, ReplicaOptions, StartError};
use crate::wire::{self, Envelope};
use identity::Identity;
use peer::{PeerBounds, PeerEvent, PeerTable};
use source::EntrySource;
use tasks::Tasks;

pub(super) use roster::Roster;

/// Capacity of the Raft task's inbox for peer messages. When it is full, reading from the connections pauses.
const EVENTS_MAX: usize = 256;

/// The Raft task's handle to the peer transport. Dropping it closes every connection.
pub(super) struct Peers {
    identity: Arc<Identity>,
    table: PeerTable,
    events: mpsc::Sender<PeerEvent>,
    bounds: PeerBounds,
    source: Arc<dyn EntrySource>,
    tasks: Tasks,
}

impl Peers {
    /// Starts listening and connecting. `source` serves the peers' repair requests. `heard` holds the peers' high-water
    /// marks that were persisted before this restart.
    pub fn start(
        identity: Identity,
        listener: TcpListener,
        bounds: PeerBounds,
        source: Arc<dyn EntrySource>,
        heard: &HeardOf,
    ) -> (Peers, mpsc::Receiver<PeerEvent>) {
        let (events, received) = mpsc::channel(EVENTS_MAX);
        let identity = Arc::new(identity);
        let tasks = Tasks::default();
        for peer in identity.roster.table().values() {
            *peer.heard.lock() = heard.get(&peer.id).copied().unwrap_or_default();
        }
        let acceptor = Arc::new(accept::Acceptor {
            identity: Arc::clone(&identity),
            source: Arc::clone(&source),
            member: Some((events.clone(), bounds)),
            last_refusal: Mutex::default(),
        });
        let serving = tasks.clone();
        tasks.spawn(async move { accept::run(acceptor, &listener, &serving).await });
        let mut peers =
            Peers { identity, table: PeerTable::default(), events, bounds, source, tasks };
        peers.follow_roster();
        (peers, received)
    }

    /// Connects to the peers that are new in the roster, and ends the connections of those that have left it.
    pub fn follow_roster(&mut self) {
        let before = std::mem::replace(&mut self.table, self.identity.roster.table());
        for gone in before.values().filter(|peer| !self.table.contains_key(&peer.id)) {
            gone.tasks.abort_all();
            // The removed peer's inbound connection closes at its next frame. The peer learns why in its next
            // handshake.
            *gone.inbound.lock() = None;
        }
        for peer in self.table.values() {
            let Some(queued) = peer.queued.lock().take() else { continue };
            let (identity, events) = (&self.identity, self.events.clone());
            peer.tasks.spawn(clocks::ask(Arc::clone(identity), Arc::clone(peer)));
            peer.tasks.spawn(dial::run(Arc::clone(identity), Arc::clone(peer), queued, events));
        }
    }

    /// The membership with its peers.
    pub fn roster(&self) -> &Arc<Roster> {
        &self.identity.roster
    }

    /// The identity of this process in the handshake.
    pub fn identity(&self) -> &Arc<Identity> {
        &self.identity
    }

    /// All peers, by raft id.
    pub fn table(&self) -> &PeerTable {
        &self.table
    }

    /// Queues a message. Returns `false` if it was dropped because the peer is disconnected or its queue is full; the
    /// caller then reports the peer as unreachable to raft. An empty queue accepts a message of any size.
    #[must_use]
    pub fn send(&self, parcel: Envelope) -> bool {
        let Some(peer) = self.table.get(&parcel.to()) else {
            return true; // Not a member, so raft need not be told.
        };
        if !peer.connected() {
            return false;
        }
        let bytes = wire::queued_bytes(&parcel);
        let waiting = peer.queued_bytes.load(Ordering::Relaxed);
        if waiting > 0 && waiting + bytes > self.bounds.queue_bytes_max {
            return false;
        }
        peer.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
        if peer.queue.try_send(parcel).is_err() {
            peer.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
            return false;
        }
        true
    }

    /// Sends a snapshot on its own connection. The result arrives as a [`PeerEvent`].
    pub fn send_snapshot(&self, message: eraftpb::Message) {
        let Some(peer) = self.table.get(&message.to) else { return };
        if peer.snapshot_under_way.swap(true, Ordering::Relaxed) {
            return; // The snapshot under way is reported when it ends.
        }
        let (identity, peer) = (Arc::clone(&self.identity), Arc::clone(peer));
        let announced = (message, Arc::clone(&self.source));
        self.tasks.spawn(snapshot::send(identity, peer, announced, self.events.clone()));
    }

    /// Spawns a task that is aborted when the transport stops.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(work);
    }

    /// Ends every connection and task.
    pub fn stop(&self) {
        self.table.values().for_each(|peer| peer.tasks.abort_all());
        self.tasks.abort_all();
    }
}

impl Drop for Peers {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Accepts peer connections while this member's log is being repaired, only to serve their repair requests. Dropping it
/// closes its connections.
pub(super) struct RepairServer {
    acceptor: Arc<accept::Acceptor>,
    tasks: Tasks,
}

impl RepairServer {
    /// Creates a server that serves repair requests from `source`.
    pub fn new(identity: &Arc<Identity>, source: Arc<dyn EntrySource>) -> Self {
        let acceptor = accept::Acceptor {
            identity: Arc::clone(identity),
            source,
            member: None,
            last_refusal: Mutex::default(),
        };
        RepairServer { acceptor: Arc::new(acceptor), tasks: Tasks::default() }
    }

    /// Accepts peers for as long as the future is polled.
    pub async fn keep(&self, listener: &TcpListener) {
        accept::run(Arc::clone(&self.acceptor), listener, &self.tasks).await;
    }

    /// Waits until no connection holds the source, and with it the log's lock: the caller may reopen the log at once.
    pub async fn close(self) {
        self.tasks.shut_down().await;
    }
}

impl Drop for RepairServer {
    fn drop(&mut self) {
        self.tasks.abort_all();
    }
}

/// Takes the listener for peers out of `options`, and binds it if necessary.
pub(crate) async fn listen(options: &mut ReplicaOptions) -> Result<TcpListener, StartError> {
    let address = match std::mem::replace(&mut options.listen, Listen::Address(String::new())) {
        Listen::Bound(listener) => return Ok(listener),
        Listen::Address(address) => address,
    };
    let port = address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or(0);
    match spare_port::listen(port, || TcpListener::bind(address.as_str())).await {
        Ok(listener) => Ok(listener),
        Err(source) => Err(StartError::Listen { address, source }),
    }
}
