//! The connections between the members of a group.
//!
//! Each member opens one connection to each peer and only writes on it. It only reads on the
//! connections that peers open. A snapshot has its own connection. Messages may be lost, and raft
//! then repeats them, but they are never altered, and the messages of one connection arrive in
//! order.
//!
//! Invariant: a message reaches the owner only from a member of the same cluster, group and history that
//! completed the handshake. At most one process speaks for a member at a time.

mod accept;
mod clocks;
pub(super) mod dial;
pub(super) mod frame;
mod roster;
mod snapshot;
mod strangers;
mod tasks;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use raft::eraftpb;
use raft_log::{Claim, Heard, HeardOf};
use raftmq_base::clock;
use raftmq_net::tls::Members;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::{Duration, Instant};

use super::group_clock::Reading;
use super::repair::EntrySource;
use super::versions::{PROTOCOL_VERSION, SPOKEN};
use super::wire::{self, Hello, MAGIC, Parcel, Purpose, Welcome};
pub(super) use roster::Roster;
use tasks::Tasks;

/// Messages from all peers that may wait for the owner. Beyond that, the connections are not read.
const EVENTS_MAX: usize = 256;

/// An event that a connection reports to the owner.
#[derive(Debug)]
pub(super) enum PeerEvent {
    /// A message or report arrived.
    Parcel(Parcel),
    /// The connection on which this peer sent messages has closed, and the peer has not opened
    /// another.
    Closed(u64),
    /// This member's connection to the peer was opened or lost.
    Reachable { peer: u64 },
    /// Sending a snapshot has ended.
    SnapshotSent { to: u64, delivered: bool },
}

/// The identity of this process in the handshake.
#[derive(Clone)]
pub(super) struct Identity {
    pub cluster: String,
    pub group: String,
    pub member: u64,
    pub client_addr: String,
    /// Random, drawn at the start of the process.
    pub instance: u64,
    /// The highest feature level that this program knows. Zero while the log is being repaired: the
    /// requests for entries are as old as the protocol.
    pub level: u32,
    /// How members connect to each other; none for plain text.
    pub tls: Option<Members>,
    pub roster: Arc<Roster>,
}

impl Identity {
    fn hello(&self, to: u64, purpose: Purpose) -> Hello {
        Hello {
            magic: MAGIC,
            version: PROTOCOL_VERSION,
            cluster: self.cluster.clone(),
            group: self.group.clone(),
            member: self.member,
            to,
            instance: self.instance,
            client_addr: self.client_addr.clone(),
            purpose: purpose as i32,
            version_least: SPOKEN.least,
            version_most: SPOKEN.most,
            level: self.level,
            members: self.roster.text(),
            history: Some(self.roster.lineage.report_to(to)),
        }
    }

    fn welcome(&self, refusal: Option<String>, heard: Claim) -> Welcome {
        Welcome {
            magic: MAGIC,
            version: PROTOCOL_VERSION,
            member: self.member,
            client_addr: self.client_addr.clone(),
            refusal,
            heard_term: heard.term,
            heard_index: heard.index,
            version_least: SPOKEN.least,
            version_most: SPOKEN.most,
            level: self.level,
            clock_ms: u64::try_from(clock::now_ms()).unwrap_or(0),
            ..Welcome::default()
        }
    }
}

/// The connection on which a peer currently sends its messages.
struct Inbound {
    /// The connection's number among those of this peer.
    sequence: u64,
    instance: u64,
    /// When a frame last arrived.
    heard: Instant,
}

/// One peer. Shared by the owner and the tasks of the peer's connections.
pub(super) struct Peer {
    pub id: u64,
    /// The address in this member's configuration and the one in the membership, if they differ. The first is in use.
    addresses: Mutex<VecDeque<String>>,
    queue: mpsc::Sender<Parcel>,
    /// The other end of the queue, until the task that connects to the peer takes it.
    queued: Mutex<Option<mpsc::Receiver<Parcel>>>,
    /// The tasks that open connections to the peer.
    tasks: Tasks,
    /// When this member's connection to the peer ended, or when the peer became known.
    seen_at: Mutex<Instant>,
    /// The peer said in the last handshake that it leads.
    leads: AtomicBool,
    /// A member of a group answered at the peer's address, and refused the last connection.
    refuses: AtomicBool,
    queued_bytes: AtomicUsize,
    connected: AtomicBool,
    /// The feature level that the peer announced last.
    level: AtomicU32,
    snapshot_under_way: AtomicBool,
    client_addr: Mutex<Option<String>>,
    inbound: Mutex<Option<Inbound>>,
    /// The number of connections that the peer has opened so far.
    inbound_count: AtomicU64,
    /// The peer's claim about its own log.
    heard: Mutex<Heard>,
    /// The claim of this member's earlier processes, as the peer reported it last.
    remembers: Mutex<Claim>,
    /// What the peer's clock showed; `None` until the peer has said it.
    clock: Mutex<Option<Reading>>,
}

impl Peer {
    fn new(id: u64, queue_messages_max: usize) -> Peer {
        let (queue, queued) = mpsc::channel(queue_messages_max);
        Peer {
            id,
            addresses: Mutex::default(),
            queue,
            queued: Mutex::new(Some(queued)),
            tasks: Tasks::default(),
            seen_at: Mutex::new(Instant::now()),
            leads: AtomicBool::new(false),
            refuses: AtomicBool::new(false),
            queued_bytes: AtomicUsize::new(0),
            connected: AtomicBool::new(false),
            level: AtomicU32::new(0),
            snapshot_under_way: AtomicBool::new(false),
            client_addr: Mutex::new(None),
            inbound: Mutex::new(None),
            inbound_count: AtomicU64::new(0),
            heard: Mutex::default(),
            remembers: Mutex::default(),
            clock: Mutex::default(),
        }
    }

    /// Where this member tries to reach the peer.
    fn address(&self) -> String {
        self.addresses.lock().front().cloned().unwrap_or_default()
    }

    /// The peer did not answer at an address, so the next attempt goes to its other one.
    fn is_not_at(&self, address: &str) {
        self.leads.store(false, Ordering::Relaxed);
        let mut addresses = self.addresses.lock();
        if addresses.front().is_some_and(|first| first == address) {
            addresses.rotate_left(1);
        }
    }

    /// Whether the peer said in the last handshake that it leads.
    pub fn leads(&self) -> bool {
        self.leads.load(Ordering::Relaxed)
    }

    /// Whether a member of a group answered at the peer's address, and refused the last connection.
    pub fn refuses(&self) -> bool {
        self.refuses.load(Ordering::Relaxed)
    }

    /// For how long this member has had no connection to the peer.
    pub fn absence(&self) -> Duration {
        if self.connected() { Duration::ZERO } else { self.seen_at.lock().elapsed() }
    }

    /// Bytes of the messages that wait for the peer's connection.
    #[cfg(madsim)]
    pub fn queued_bytes(&self) -> usize {
        self.queued_bytes.load(Ordering::Relaxed)
    }

    /// Whether messages can be sent to the peer now.
    pub fn connected(&self) -> bool {
        self.connected.load(Ordering::Relaxed)
    }

    /// The highest feature level that the peer knows, from the handshake of the last connection. It
    /// is valid while the peer is connected, because an upgrade needs a new process.
    pub fn level(&self) -> u32 {
        self.level.load(Ordering::Relaxed)
    }

    /// Where clients reach the peer, once the peer has announced it.
    pub fn client_addr(&self) -> Option<String> {
        self.client_addr.lock().clone()
    }

    /// The peer's claim about its own log.
    pub fn heard(&self) -> Heard {
        *self.heard.lock()
    }

    /// The claim that the peer heard from this member's earlier processes. Valid once the peer was
    /// connected.
    pub fn remembers(&self) -> Claim {
        *self.remembers.lock()
    }

    /// What the peer's clock showed, if the peer has ever said it.
    pub fn clock(&self) -> Option<Reading> {
        *self.clock.lock()
    }

    fn learn_client_addr(&self, announced: &str) {
        if !announced.is_empty() {
            *self.client_addr.lock() = Some(announced.to_owned());
        }
    }
}

/// Limits for the connections.
#[derive(Debug, Clone, Copy)]
pub(super) struct PeerBounds {
    pub queue_bytes_max: usize,
    /// Largest frame accepted on a message connection.
    pub frame_bytes_max: usize,
}

/// All peers, by raft id.
pub(super) type PeerTable = Arc<BTreeMap<u64, Arc<Peer>>>;

/// The transport as the owner uses it. Dropping it closes every connection.
pub(super) struct Peers {
    identity: Arc<Identity>,
    table: PeerTable,
    events: mpsc::Sender<PeerEvent>,
    bounds: PeerBounds,
    tasks: Tasks,
}

impl Peers {
    /// Starts to listen and to connect. Peers that lost entries get them from `source`. `heard` holds the claims that
    /// earlier processes of this member heard from the peers.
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
            source,
            member: Some((events.clone(), bounds)),
            last_refusal: Mutex::default(),
        });
        let serving = tasks.clone();
        tasks.spawn(async move { accept::run(acceptor, &listener, &serving).await });
        let mut peers = Peers { identity, table: PeerTable::default(), events, bounds, tasks };
        peers.follow_roster();
        (peers, received)
    }

    /// Connects to the peers that are new in the roster, and ends the connections of those that have left it.
    pub fn follow_roster(&mut self) {
        let before = std::mem::replace(&mut self.table, self.identity.roster.table());
        for gone in before.values().filter(|peer| !self.table.contains_key(&peer.id)) {
            gone.tasks.abort_all();
            // The peer's own connection ends with its next frame. Its next handshake tells it why.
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

    /// Queues a parcel. Returns `false` when it was dropped, because the peer is not connected or
    /// its queue is full. The caller then tells raft. An empty queue takes a message of any size.
    #[must_use]
    pub fn send(&self, parcel: Parcel) -> bool {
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
        self.tasks.spawn(snapshot::send(identity, peer, message, self.events.clone()));
    }

    /// Runs a task that ends with the connections.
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

/// Lets peers in while this member's log is being repaired, only to answer their requests for entries. Dropping it
/// closes its connections.
pub(super) struct RepairDoor {
    acceptor: Arc<accept::Acceptor>,
    tasks: Tasks,
}

impl RepairDoor {
    /// Answers requests from `source`.
    pub fn new(identity: &Arc<Identity>, source: Arc<dyn EntrySource>) -> Self {
        let acceptor = accept::Acceptor {
            identity: Arc::clone(identity),
            source,
            member: None,
            last_refusal: Mutex::default(),
        };
        RepairDoor { acceptor: Arc::new(acceptor), tasks: Tasks::default() }
    }

    /// Accepts peers for as long as the future is polled.
    pub async fn keep(&self, listener: &TcpListener) {
        accept::run(Arc::clone(&self.acceptor), listener, &self.tasks).await;
    }
}

impl Drop for RepairDoor {
    fn drop(&mut self) {
        self.tasks.abort_all();
    }
}
