//! Per-peer state: connections and the send queue.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use raft::eraftpb::Message;
use raft_log::{Claim, Heard, LogError, ReceivedSnapshot};
use tokio::sync::mpsc;
use tokio::time::{Duration, Instant};

use super::clock_sample::ClockSample;
use super::tasks::Tasks;
use crate::wire::Envelope;

/// An event that a connection reports to the Raft task.
pub(crate) enum PeerEvent {
    /// A message or report arrived.
    Envelope(Envelope),
    /// The connection on which this peer sent messages has closed, and the peer has not opened
    /// another.
    Closed(u64),
    /// This member's connection to the peer was opened or lost.
    Reachable { peer: u64 },
    /// A snapshot's message arrived, and its data is verified and stored.
    Snapshot(Box<(Message, ReceivedSnapshot)>),
    /// The disk failed while a snapshot was being stored.
    DiskFailed(LogError),
    /// Sending a snapshot has ended.
    SnapshotSent { to: u64, delivered: bool },
}

/// The connection on which a peer currently sends its messages.
pub(super) struct Inbound {
    /// The connection's number among those of this peer.
    pub(super) sequence: u64,
    pub(super) instance: u64,
    /// Where the peer listens, if this connection comes from that host.
    pub(super) listen_addr: Option<SocketAddr>,
    /// When a frame last arrived.
    pub(super) heard: Instant,
}

/// What the process at a peer's address showed when this member last dialled it for messages.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Shown {
    pub has_proved_secret: Option<bool>,
    pub has_certificate: bool,
    pub has_accounts: bool,
    pub instance_digest: Option<u64>,
}

/// One peer. Shared by the Raft task and the peer's connection tasks.
pub(crate) struct Peer {
    pub id: u64,
    /// The address in this member's configuration and the one in the membership, if they differ. The first is in use.
    pub(super) addresses: Mutex<VecDeque<String>>,
    /// The address that the peer has announced, while it is used in place of those.
    announced_in_use: Mutex<Option<String>>,
    pub(super) queue: mpsc::Sender<Envelope>,
    /// The other end of the queue, until the task that connects to the peer takes it.
    pub(super) queued: Mutex<Option<mpsc::Receiver<Envelope>>>,
    /// The tasks that open connections to the peer.
    pub(super) tasks: Tasks,
    /// When this member's connection to the peer ended, or when the peer became known.
    pub(super) seen_at: Mutex<Instant>,
    /// When the peer was last heard in a handshake, or on a connection that has ended.
    heard_at: Mutex<Instant>,
    /// Whether the peer reported being leader in the last handshake.
    pub(super) leads: AtomicBool,
    /// Whether the last handshake reached a member of some group but was rejected.
    pub(super) refuses: AtomicBool,
    pub(super) queued_bytes: AtomicUsize,
    pub(super) connected: AtomicBool,
    /// The feature level that the peer announced last.
    pub(super) level: AtomicU32,
    pub(super) shown: Mutex<Shown>,
    pub(super) snapshot_under_way: AtomicBool,
    client_addr: Mutex<Option<String>>,
    pub(super) inbound: Mutex<Option<Inbound>>,
    /// The number of connections that the peer has opened so far.
    pub(super) inbound_count: AtomicU64,
    /// The number of reads from those connections.
    pub(super) reads: AtomicU64,
    /// The high-water marks (term and last index) that the peer reported for its own log.
    pub(super) heard: Mutex<Heard>,
    /// This member's high-water mark from before its restart, as last reported by the peer.
    pub(super) remembers: Mutex<Claim>,
    /// The best sample of the peer's clock, or `None` before the first one.
    pub(super) clock: Mutex<Option<ClockSample>>,
}

impl Peer {
    pub(super) fn new(id: u64, queue_messages_max: usize) -> Peer {
        let (queue, queued) = mpsc::channel(queue_messages_max);
        Peer {
            id,
            addresses: Mutex::default(),
            announced_in_use: Mutex::default(),
            queue,
            queued: Mutex::new(Some(queued)),
            tasks: Tasks::default(),
            seen_at: Mutex::new(Instant::now()),
            heard_at: Mutex::new(Instant::now()),
            leads: AtomicBool::new(false),
            refuses: AtomicBool::new(false),
            queued_bytes: AtomicUsize::new(0),
            connected: AtomicBool::new(false),
            level: AtomicU32::new(0),
            shown: Mutex::default(),
            snapshot_under_way: AtomicBool::new(false),
            client_addr: Mutex::new(None),
            inbound: Mutex::new(None),
            inbound_count: AtomicU64::new(0),
            reads: AtomicU64::new(0),
            heard: Mutex::default(),
            remembers: Mutex::default(),
            clock: Mutex::default(),
        }
    }

    /// Where this member tries to reach the peer.
    pub(super) fn address(&self) -> String {
        let announced = self.announced_in_use.lock().clone();
        announced.or_else(|| self.addresses.lock().front().cloned()).unwrap_or_default()
    }

    /// Records that the peer was not reachable at `address`, so that the next attempt uses another address.
    ///
    /// If the peer is connected to this member, that is the one which it has announced. A host name may resolve to the
    /// peer's former IP address for as long as DNS caches it.
    pub(super) fn mark_unreachable_at(&self, address: &str) {
        self.leads.store(false, Ordering::Relaxed);
        let announced =
            self.inbound.lock().as_ref().and_then(|it| Some(it.listen_addr?.to_string()));
        let mut addresses = self.addresses.lock();
        if addresses.front().is_some_and(|first| first == address) {
            addresses.rotate_left(1);
        }
        let announced = announced.filter(|it| it != address && !addresses.contains(it));
        drop(addresses);
        *self.announced_in_use.lock() = announced;
    }

    /// Makes the next attempt use a configured address again.
    pub(super) fn forget_announced_address(&self) {
        *self.announced_in_use.lock() = None;
    }

    /// Returns whether the peer reported being leader in the last handshake.
    pub fn leads(&self) -> bool {
        self.leads.load(Ordering::Relaxed)
    }

    /// Returns whether the last handshake reached a member of some group but was rejected.
    pub fn refuses(&self) -> bool {
        self.refuses.load(Ordering::Relaxed)
    }

    /// For how long this member has had no connection to the peer.
    pub fn absence(&self) -> Duration {
        if self.connected() { Duration::ZERO } else { self.seen_at.lock().elapsed() }
    }

    pub(super) fn note_heard(&self, at: Instant) {
        let mut heard_at = self.heard_at.lock();
        *heard_at = at.max(*heard_at);
    }

    /// Returns the time since the peer was last heard from. Zero while its inbound connection is open, because that
    /// connection has its own read timeout.
    pub(super) fn silence(&self) -> Duration {
        let is_speaking = self.inbound.lock().is_some();
        if is_speaking { Duration::ZERO } else { self.heard_at.lock().elapsed() }
    }

    /// Returns a number that grows whenever bytes of the peer's messages arrive.
    pub fn reads(&self) -> u64 {
        self.reads.load(Ordering::Relaxed)
    }

    /// Returns the size of the peer's send queue in bytes.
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

    pub fn shown(&self) -> Shown {
        *self.shown.lock()
    }

    /// Where clients reach the peer, once the peer has announced it.
    pub fn client_addr(&self) -> Option<String> {
        self.client_addr.lock().clone()
    }

    /// Returns the high-water marks (term and last index) that the peer reported for its own log.
    pub fn heard(&self) -> Heard {
        *self.heard.lock()
    }

    /// Returns this member's high-water mark from before its restart, as the peer remembers it. Valid after the first
    /// connection.
    pub fn remembers(&self) -> Claim {
        *self.remembers.lock()
    }

    /// Returns the best sample of the peer's clock, if any.
    pub fn clock(&self) -> Option<ClockSample> {
        *self.clock.lock()
    }

    pub(super) fn learn_client_addr(&self, announced: &str) {
        if !announced.is_empty() {
            *self.client_addr.lock() = Some(announced.to_owned());
        }
    }
}

/// Limits for the connections.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PeerBounds {
    pub queue_bytes_max: usize,
    /// Largest frame accepted on a message connection.
    pub frame_bytes_max: usize,
}

/// All peers, by raft id.
pub(crate) type PeerTable = Arc<BTreeMap<u64, Arc<Peer>>>;
