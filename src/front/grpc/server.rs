//! The port for gRPC: one port for plain text and TLS, told apart by a connection's first byte.
//!
//! Invariant: connections and the calls of each are bounded. A client that does not finish its handshake, or whose
//! machine has gone, loses its connection.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use raftmq_net::balancers::Balancers;
use raftmq_net::keepalive;
use raftmq_net::remoting::Shortcut;
use raftmq_net::tls::Port;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Duration, sleep, timeout};

use super::{Front, service};

/// Calls of one connection that run at the same time. A client's further calls wait for these.
const CALLS_MAX: u32 = 1_024;
/// The longest time from the beginning of a connection to the end of its handshake.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// How often a silent client is asked for a sign of life.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// How long it may take to give one.
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// A connection ends when the client's machine is silent for this long.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The same for a balancer's machine, which is near, and whose clients are back at once.
const BALANCER_SILENCE_MAX: Duration = Duration::from_secs(2);
/// How long a member without a leader keeps a new connection from a balancer, which has no better member then. A
/// completed handshake resets the client's reconnect back-off, which would otherwise grow to two minutes.
const LAST_RESORT_TIME: Duration = Duration::from_secs(2);
/// How long a stopping server waits for pops that are under way, to release their messages.
const RELEASE_MAX: Duration = Duration::from_secs(1);
/// How long a stopping server waits for its calls to end.
const DRAIN_MAX: Duration = Duration::from_secs(3);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const HEADER_BYTES_MAX: u32 = 16 << 10;

/// An open port. It closes when this is dropped.
pub struct Server {
    address: SocketAddr,
    front: Arc<Front>,
    serving: JoinHandle<()>,
}

impl Server {
    /// Serves the connections of a listener until `unwanted` completes. The result of `unwanted` is dropped once the
    /// port is free again.
    ///
    /// # Errors
    /// When the listener has no address.
    pub fn start<T: Send + 'static>(
        listener: TcpListener,
        front: Arc<Front>,
        tls: impl Into<Port>,
        unwanted: impl Future<Output = T> + Send + 'static,
    ) -> io::Result<Server> {
        let address = listener.local_addr()?;
        let serving = tokio::spawn(serve(listener, Arc::clone(&front), tls.into(), unwanted));
        Ok(Server { address, front, serving })
    }

    /// The address of the port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// From now on these balancers may name the clients of their connections.
    #[doc(hidden)]
    pub fn trust(&self, balancers: Balancers) {
        *self.front.balancers.lock() = balancers;
    }

    /// The front end behind the port.
    #[doc(hidden)]
    pub fn front(&self) -> Arc<Front> {
        Arc::clone(&self.front)
    }

    /// From now on takes the shortcut to the broker of this process.
    pub fn take_shortcut(&self, shortcut: Shortcut) {
        self.front.gateway.take_shortcut(shortcut);
    }

    /// Ends waiting calls, lets the others finish, and closes the port.
    pub async fn shutdown(mut self) {
        self.front.stopping.send_replace(true);
        // The only error is the end of the runtime.
        let _ = (&mut self.serving).await;
        self.front.change_due_leases();
        // The pops that still wait for messages end with their connections.
        let _ = timeout(RELEASE_MAX, self.front.unfinished.closed()).await;
        self.front.gateway.connections().shutdown();
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.front.stopping.send_replace(true);
        self.serving.abort();
    }
}

async fn serve<T>(
    listener: TcpListener,
    front: Arc<Front>,
    tls: Port,
    unwanted: impl Future<Output = T>,
) {
    let permits = Arc::new(Semaphore::new(front.options.connections_max));
    let mut connections = JoinSet::new();
    tokio::pin!(unwanted);
    let caller = loop {
        let accepted = async {
            let permit = Arc::clone(&permits).acquire_owned().await;
            (permit, listener.accept().await)
        };
        tokio::select! {
            biased;
            () = front.stopped() => break None,
            caller = &mut unwanted => break Some(caller),
            // An ended connection leaves the set.
            Some(_) = connections.join_next() => {}
            (permit, accepted) = accepted => match accepted {
                Ok((stream, peer)) => {
                    let served = serve_connection(stream, peer, Arc::clone(&front), tls.clone());
                    connections.spawn(async move {
                        if let Err(reason) = served.await {
                            tracing::debug!(%peer, reason, "a gRPC connection has ended");
                        }
                        drop(permit);
                    });
                }
                Err(error) => {
                    tracing::debug!(%error, "a gRPC connection was not accepted");
                    sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    };
    drop(listener);
    drop(caller);
    // Connections that are still open after an optional port was given up go on.
    while connections.join_next().await.is_some() {}
}

async fn serve_connection(
    mut stream: TcpStream,
    from: SocketAddr,
    front: Arc<Front>,
    tls: Port,
) -> Result<(), String> {
    let balancers = front.balancers.lock().clone();
    let peer = balancers.client_of(&mut stream).await.map_err(|error| error.to_string())?;
    let silence_max = if peer == from { SILENCE_MAX } else { BALANCER_SILENCE_MAX };
    let _place = front.limit_per_address.take(peer.ip()).ok_or("its address has too many")?;
    keepalive::limit_silence(&stream, silence_max);
    let mut shedding = front.shedding.subscribe();
    let shed = async {
        if peer != from && *shedding.borrow() {
            sleep(LAST_RESORT_TIME).await;
        }
        _ = shedding.wait_for(|sheds| *sheds).await;
    };
    let ended = tokio::select! {
        biased;
        () = shed => Err("no leader is known".to_owned()),
        ended = converse(stream, peer, Arc::clone(&front), tls) => ended,
    };
    front.renewals.connection_ended(peer, 2 * silence_max);
    ended
}

async fn converse(
    stream: TcpStream,
    peer: SocketAddr,
    front: Arc<Front>,
    tls: Port,
) -> Result<(), String> {
    stream.set_nodelay(true).map_err(|error| error.to_string())?;
    let opened = timeout(HANDSHAKE_MAX, tls.open(stream)).await;
    let opened = opened.map_err(|_| "the handshake took too long".to_owned())?;
    answer_calls(opened.map_err(|error| error.to_string())?, peer, front).await
}

async fn answer_calls(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    peer: SocketAddr,
    front: Arc<Front>,
) -> Result<(), String> {
    let answering = Arc::clone(&front);
    let service = service_fn(move |request| service::answer(Arc::clone(&answering), request, peer));
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .max_concurrent_streams(CALLS_MAX)
        .max_header_list_size(HEADER_BYTES_MAX)
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service);
    tokio::pin!(connection);
    tokio::select! {
        ended = &mut connection => return ended.map_err(|error| error.to_string()),
        () = front.stopped() => {}
    }
    connection.as_mut().graceful_shutdown();
    match timeout(DRAIN_MAX, connection).await {
        Ok(ended) => ended.map_err(|error| error.to_string()),
        Err(_) => Err("its calls did not end in time".to_owned()),
    }
}
