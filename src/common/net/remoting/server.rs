//! The server: accepts and tracks connections, closes idle ones, and shuts down gracefully.
//!
//! Invariant: a stopping server reads no more requests. It answers those that it has read, if its handler answers
//! within the time limit. Connections with unanswered requests are reset, not closed, because after an orderly close
//! clients wait for their own timeout.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_base::open_files::OpenFiles;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};

use super::address_limit::AddressLimit;
use super::admission::Admission;
use super::backlog::{self, Backlog};
use super::connection::{Connection, RequestHandler};
use super::frame::FrameLimits;
use super::limits::{
    ACCEPT_PAUSE, BACKLOG_BYTES_MAX, CLIENT_OUTBOUND_BYTES_MAX, CONNECTIONS_MAX, FRAME_BYTES_MAX,
    IDLE_CLOSE, IDLE_SWEEPS,
};
use super::shortcut::Shortcut;
use super::{refusal, socket};
use crate::balancers::Balancers;
use crate::refusals::Refusals;
use crate::tls::{Port, Stream};
use crate::trusted_networks::TrustedNetworks;

/// The limits and the TLS of a server.
#[derive(Debug, Clone)]
pub struct ServerOptions {
    /// Largest frame that the server reads.
    pub frame_bytes_max: usize,
    /// Idle timeout: a connection without traffic for this long is closed.
    pub idle_close: Duration,
    /// Maximal number of connections.
    pub connections_max: usize,
    /// Above this number of unsent bytes, no more requests are read from the connection.
    pub outbound_bytes_max: usize,
    /// Above this number of unsent bytes on all connections, the server produces no more large responses.
    pub backlog_bytes_max: usize,
    /// Maximum number of connections per IP address; zero means unlimited.
    pub connections_per_address_max: usize,
    /// If set, the port accepts TLS, either alongside plaintext or exclusively.
    pub tls: Option<Port>,
    /// If set, only these addresses are served. The requests of others are refused, and never reach the handler.
    pub trusted_networks: Option<Arc<TrustedNetworks>>,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            frame_bytes_max: FRAME_BYTES_MAX,
            idle_close: IDLE_CLOSE,
            connections_max: CONNECTIONS_MAX,
            outbound_bytes_max: CLIENT_OUTBOUND_BYTES_MAX,
            backlog_bytes_max: BACKLOG_BYTES_MAX,
            connections_per_address_max: 0,
            tls: None,
            trusted_networks: None,
        }
    }
}

/// A listening server.
pub struct RemotingServer {
    local_addr: SocketAddr,
    shared: Arc<Shared>,
}

pub(super) struct Shared {
    options: ServerOptions,
    handler: Arc<dyn RequestHandler>,
    connections: Mutex<BTreeMap<u64, Arc<Connection>>>,
    balancers: Mutex<Balancers>,
    /// Number of load balancer connections whose PROXY header is still being read.
    opening: AtomicUsize,
    admission: Arc<Admission>,
    refusals: Refusals,
    limit_per_address: Arc<AddressLimit>,
    backlog: Arc<Backlog>,
    /// Held by an accepting task until the new connection is in `connections`, so that each connection is counted.
    last_id: Mutex<u64>,
    /// Tells the accepting tasks to stop.
    is_stopping: watch::Sender<bool>,
    /// Signals that an accepting task or a connection has ended.
    ended: Notify,
    /// Number of accepting tasks.
    accepting: AtomicUsize,
}

impl RemotingServer {
    /// Listens on an address. Port zero selects a free port.
    ///
    /// # Errors
    /// When the address cannot be used.
    pub async fn bind(
        addr: SocketAddr,
        handler: Arc<dyn RequestHandler>,
        options: ServerOptions,
    ) -> std::io::Result<Self> {
        let listener = socket::listen(addr).await?;
        let local_addr = listener.local_addr()?;
        let shared = Arc::new(Shared {
            backlog: Arc::new(Backlog::new(options.backlog_bytes_max)),
            limit_per_address: AddressLimit::new(options.connections_per_address_max),
            options,
            handler,
            connections: Mutex::default(),
            balancers: Mutex::default(),
            opening: AtomicUsize::new(0),
            admission: Arc::default(),
            refusals: Refusals::default(),
            last_id: Mutex::default(),
            is_stopping: watch::Sender::new(false),
            ended: Notify::new(),
            accepting: AtomicUsize::new(0),
        });
        shared.spawn_accepting(listener, std::future::pending::<()>());
        tokio::spawn(end_idle_and_slow(Arc::clone(&shared)));
        Ok(Self { local_addr, shared })
    }

    /// Also serves the clients that connect to `listener`, until `wanted` completes. The result of `wanted` is dropped
    /// once the port is free again.
    pub fn listen_also<T: Send + 'static>(
        &self,
        listener: TcpListener,
        wanted: impl Future<Output = T> + Send + 'static,
    ) {
        self.shared.spawn_accepting(listener, wanted);
    }

    /// Sets the load balancers whose PROXY headers are trusted.
    pub fn trust(&self, balancers: Balancers) {
        *self.shared.balancers.lock() = balancers;
    }

    /// The address on which the server listens.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Returns a handle with which in-process clients bypass the socket when they call this server at `addr`.
    pub fn shortcut(&self, addr: &str) -> Shortcut {
        Shortcut::new(addr, &self.shared)
    }

    /// Returns the counters of clients rejected for lack of connection slots or file descriptors.
    pub fn admission(&self) -> Arc<Admission> {
        Arc::clone(&self.shared.admission)
    }

    /// Returns the server-wide count of unsent bytes.
    #[cfg(test)]
    pub(super) fn backlog(&self) -> Arc<Backlog> {
        Arc::clone(&self.shared.backlog)
    }

    /// The open connection with this number.
    pub fn connection(&self, id: u64) -> Option<Arc<Connection>> {
        self.shared.connections.lock().get(&id).cloned()
    }

    /// All open connections, oldest first.
    pub fn connections(&self) -> Vec<Arc<Connection>> {
        self.shared.connections.lock().values().cloned().collect()
    }

    /// Accepts no more connections, answers the requests that were read, and closes everything.
    /// Returns when all is closed.
    pub async fn shutdown(&self) {
        self.shared.begin_stop();
        for connection in self.connections() {
            connection.drain();
        }
        loop {
            let ended = self.shared.ended.notified();
            if self.shared.accepting.load(Ordering::SeqCst) == 0
                && self.shared.connections.lock().is_empty()
            {
                // Pass the wakeup on, because another caller may be waiting for shutdown too.
                self.shared.ended.notify_one();
                return;
            }
            ended.await;
        }
    }
}

impl Drop for RemotingServer {
    fn drop(&mut self) {
        self.shared.begin_stop();
        for connection in self.connections() {
            connection.close_with_reset();
        }
    }
}

impl Shared {
    pub(super) fn handler(&self) -> &Arc<dyn RequestHandler> {
        &self.handler
    }

    /// The open connection that a peer opened from this address.
    pub(super) fn connection_from(&self, peer: SocketAddr) -> Option<Arc<Connection>> {
        let connections = self.connections.lock();
        connections.values().rfind(|connection| connection.peer_addr() == peer).cloned()
    }

    fn begin_stop(&self) {
        self.is_stopping.send_replace(true);
    }

    fn spawn_accepting<T: Send + 'static>(
        self: &Arc<Self>,
        listener: TcpListener,
        wanted: impl Future<Output = T> + Send + 'static,
    ) {
        self.accepting.fetch_add(1, Ordering::SeqCst);
        tokio::spawn(accept(listener, wanted, Arc::clone(self)));
    }

    /// Waits until the server stops.
    async fn stop(&self) {
        // The wait cannot fail, because `self` holds the sender.
        let _ = self.is_stopping.subscribe().wait_for(|is_stopping| *is_stopping).await;
    }

    fn end_slow_connections(&self) {
        if !self.backlog.is_under_pressure() {
            return;
        }
        let connections = self.connections.lock();
        let ended = connections.values().filter(|connection| connection.end_if_too_slow()).count();
        drop(connections);
        if ended > 0 {
            self.backlog.note_disconnected(ended);
        }
    }
}

async fn end_idle_and_slow(shared: Arc<Shared>) {
    let stop = shared.stop();
    tokio::pin!(stop);
    let mut sweep = tokio::time::interval(shared.options.idle_close / IDLE_SWEEPS);
    sweep.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut look = tokio::time::interval(backlog::POLL_PERIOD);
    look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            () = &mut stop => return,
            _ = sweep.tick() => {
                for connection in shared.connections.lock().values() {
                    connection.sweep_idle(IDLE_SWEEPS);
                }
            }
            _ = look.tick() => shared.end_slow_connections(),
        }
    }
}

async fn accept<T>(listener: TcpListener, wanted: impl Future<Output = T>, shared: Arc<Shared>) {
    let stop = shared.stop();
    tokio::pin!(stop, wanted);
    let wanted_by = loop {
        tokio::select! {
            biased;
            () = &mut stop => break None,
            wanted_by = &mut wanted => break Some(wanted_by),
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => identify(stream, peer, &shared),
                Err(error) => {
                    shared.admission.cannot_accept(&error);
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    };
    drop(listener);
    drop(wanted_by);
    shared.accepting.fetch_sub(1, Ordering::SeqCst);
    shared.ended.notify_one();
}

/// Reads the PROXY header if the peer is a trusted load balancer, then serves the connection.
fn identify(stream: TcpStream, peer: SocketAddr, shared: &Arc<Shared>) {
    let balancers = shared.balancers.lock().clone();
    if !balancers.contains(peer.ip()) {
        return serve(stream, peer, shared);
    }
    let connections = shared.connections.lock().len() + shared.opening.load(Ordering::SeqCst);
    let admitted = shared.admission.admit(
        OpenFiles::now(),
        stream,
        connections,
        shared.options.connections_max,
    );
    let (Some(mut stream), shared) = (admitted, Arc::clone(shared)) else { return };
    shared.opening.fetch_add(1, Ordering::SeqCst);
    tokio::spawn(async move {
        match balancers.client_of(&mut stream).await {
            Ok(client) => serve(stream, client, &shared),
            Err(error) => tracing::debug!(%peer, %error, "a PROXY header cannot be read"),
        }
        shared.opening.fetch_sub(1, Ordering::SeqCst);
    });
}

fn serve(stream: TcpStream, client: SocketAddr, shared: &Arc<Shared>) {
    if let Some(networks) = &shared.options.trusted_networks
        && let Err(untrusted) = networks.check(client.ip())
    {
        let (tls, networks) = (shared.options.tls.clone(), Arc::clone(networks));
        return shared.refusals.spawn(stream, |it| refusal::tell(it, tls, networks, untrusted));
    }
    let mut last_id = shared.last_id.lock();
    let connections = shared.connections.lock().len();
    let connections_max = shared.options.connections_max;
    let Some(stream) =
        shared.admission.admit(OpenFiles::now(), stream, connections, connections_max)
    else {
        return;
    };
    let permit = shared.limit_per_address.take(client.ip());
    let Some(permit) = permit else { return socket::reset(stream.into()) };
    *last_id += 1;
    let id = *last_id;
    let opened = socket::prepare(&stream).and_then(|()| {
        let backlog = Arc::clone(&shared.backlog);
        Connection::new(id, &stream, Some(client), shared.options.outbound_bytes_max, backlog)
    });
    let connection = match opened {
        Ok(connection) => connection,
        Err(error) => {
            tracing::debug!(%error, "a connection was gone before it was served");
            return;
        }
    };
    shared.connections.lock().insert(id, Arc::clone(&connection));
    drop(last_id);
    if *shared.is_stopping.borrow() {
        connection.drain();
    }
    let shared = Arc::clone(shared);
    let limits = FrameLimits { frame_bytes_max: shared.options.frame_bytes_max };
    tokio::spawn(async move {
        if let Some(stream) = open(stream, &connection, shared.options.tls.as_ref()).await {
            socket::set_ends_with_reset(&stream, true);
            connection.run(stream, Some(Arc::clone(&shared.handler)), limits).await;
        }
        shared.connections.lock().remove(&id);
        drop(permit);
        shared.ended.notify_one();
    });
}

/// Completes the TLS handshake if the client starts one. Returns `None` if the connection must be closed.
async fn open(stream: TcpStream, connection: &Connection, tls: Option<&Port>) -> Option<Stream> {
    let Some(tls) = tls else { return Some(stream.into()) };
    tokio::select! {
        biased;
        () = connection.closing() => None,
        opened = tls.open(stream) => opened.ok(),
    }
}
