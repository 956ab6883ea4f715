//! A TCP proxy that can stall or delay traffic. It simulates network faults without root privileges.
//!
//! Invariant: bytes are never lost or reordered within a connection, as in TCP.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// Loopback address of the servers. Each uses its relay's port number, so no other program holds that port.
pub(super) const HIDDEN: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const CHUNK_BYTES: usize = 16 << 10;
/// Maximum chunks in flight per direction of a connection.
const CHUNKS_MAX: usize = 256;
const BACKLOG: u32 = 1_024;
const LISTEN_AGAIN: Duration = Duration::from_millis(100);

/// A relay's forwarding rule.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Route {
    /// Without a target, connections are refused. A change of the target ends those that are open.
    pub target: Option<SocketAddr>,
    /// Simulates a partition: traffic stalls and neither side is notified.
    pub is_cut: bool,
    /// Added latency in each direction.
    pub delay: Duration,
}

/// One proxied port. Dropping it closes its connections.
pub(super) struct Relay {
    pub address: SocketAddr,
    route: watch::Sender<Route>,
    /// Keeps the port while the relay does not listen.
    _held: TcpSocket,
}

fn bound(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

impl Relay {
    /// Binds `port` on 127.0.0.1, or any free port if it is zero.
    pub(super) fn open(port: u16) -> io::Result<Relay> {
        let held = bound((Ipv4Addr::LOCALHOST, port).into())?;
        let (address, route) = (held.local_addr()?, watch::Sender::default());
        tokio::spawn(serve(address, route.subscribe()));
        Ok(Relay { address, route, _held: held })
    }

    /// Returns the address of the proxied server.
    pub(super) fn hidden(&self) -> SocketAddr {
        (HIDDEN, self.address.port()).into()
    }

    pub(super) fn set(&self, new: Route) {
        self.route.send_if_modified(|route| {
            // A partition also hides the exit of the process on the other side.
            let new = if new.is_cut { Route { target: route.target, ..new } } else { new };
            std::mem::replace(route, new) != new
        });
    }
}

async fn serve(address: SocketAddr, mut route: watch::Receiver<Route>) {
    while let Ok(Some(target)) = route.wait_for(|it| it.target.is_some()).await.map(|it| it.target)
    {
        let accepting = accept(address, target, route.clone());
        tokio::select! {
            biased;
            is_dropped = async { route.wait_for(|it| it.target != Some(target)).await.is_err() } => {
                if is_dropped {
                    return;
                }
            }
            Err(error) = accepting => {
                tracing::error!(%address, %error, "a relay cannot accept connections");
                sleep(LISTEN_AGAIN).await;
            }
        }
    }
}

async fn accept(
    address: SocketAddr,
    target: SocketAddr,
    route: watch::Receiver<Route>,
) -> io::Result<()> {
    let (listener, mut connections) = (bound(address)?.listen(BACKLOG)?, JoinSet::new());
    loop {
        connections.spawn(connect(listener.accept().await?.0, target, route.clone()));
        while connections.try_join_next().is_some() {}
    }
}

async fn connect(
    mut near: TcpStream,
    target: SocketAddr,
    mut route: watch::Receiver<Route>,
) -> Option<()> {
    route.wait_for(|it| !it.is_cut).await.ok()?;
    let mut far = TcpStream::connect(target).await.ok()?;
    near.set_nodelay(true).and(far.set_nodelay(true)).ok()?;
    let ((from_near, to_near), (from_far, to_far)) = (near.split(), far.split());
    tokio::select! {
        biased;
        ended = pass(from_near, to_far, &route) => ended,
        ended = pass(from_far, to_near, &route) => ended,
    }
}

/// Forwards one direction of a connection until EOF.
async fn pass(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    route: &watch::Receiver<Route>,
) -> Option<()> {
    let (sender, mut chunks) = mpsc::channel(CHUNKS_MAX);
    let reading = async {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            // An empty chunk signals EOF.
            let bytes = from.read(&mut buffer).await.unwrap_or(0);
            let due = Instant::now() + route.borrow().delay;
            sender.send((due, buffer[..bytes].to_vec())).await.ok()?;
        }
    };
    let writing = async {
        let mut route = route.clone();
        loop {
            let (due, chunk) = chunks.recv().await?;
            if due > Instant::now() {
                sleep_until(due).await;
            }
            route.wait_for(|it| !it.is_cut).await.ok()?;
            to.write_all(Some(&chunk).filter(|chunk| !chunk.is_empty())?).await.ok()?;
        }
    };
    tokio::select! {
        biased;
        ended = writing => ended,
        ended = reading => ended,
    }
}
