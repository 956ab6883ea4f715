//! A TCP proxy that can stall or delay traffic. It simulates network faults without root privileges.
//!
//! Invariant: bytes are never lost or reordered within a connection, as in TCP. Only a [`Tap`] changes them.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};

use tokio::time::{Instant, sleep, sleep_until};

use super::application::processes_of;
use super::origin;
use super::tap::Tap;

/// Loopback address of the servers. Each uses its relay's port number, so no other program holds that port.
pub(super) const HIDDEN: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const CHUNK_BYTES: usize = 16 << 10;
/// Maximum chunks in flight per direction of a connection.
const CHUNKS_MAX: usize = 256;
const BACKLOG: u32 = 1_024;
const PORT_TRIES: u32 = 100;
const LISTEN_AGAIN: Duration = Duration::from_millis(100);

/// The network between two machines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Link {
    /// Simulates a partition: traffic stalls and neither side is notified.
    pub is_cut: bool,
    /// Added latency in each direction.
    pub delay: Duration,
}

/// A relay's forwarding rule.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Route {
    /// Without a target, connections are refused. A change of the target ends those that are open.
    pub target: Option<SocketAddr>,
    /// The members' processes, and then this one.
    pub pids: Vec<Option<u32>>,
    /// The link of each of `pids`. The last one also serves all other processes.
    pub links: Vec<Link>,
}

/// One proxied port. Dropping it closes its connections.
pub(super) struct Relay {
    pub address: SocketAddr,
    route: watch::Sender<Route>,
    /// Keep the port while the relay does not listen, and the server's while it does not run.
    _held: [TcpSocket; 2],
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
        let mut tries = if port == 0 { PORT_TRIES } else { 1 };
        loop {
            let held = bound((Ipv4Addr::LOCALHOST, port).into())?;
            let address = held.local_addr()?;
            tries -= 1;
            // A port that is free on one address may be taken on the other, as by a connection of another run.
            match bound((HIDDEN, address.port()).into()) {
                Ok(hidden) => {
                    return Ok(Relay {
                        address,
                        route: watch::Sender::default(),
                        _held: [held, hidden],
                    });
                }
                Err(error) if tries == 0 => return Err(error),
                Err(_) => {}
            }
        }
    }

    /// Starts to forward. The tap gets the application's connections.
    pub(super) fn start(&self, tap: Option<Tap>) {
        tokio::spawn(serve(self.address, self.route.subscribe(), tap));
    }

    /// Returns the address of the proxied server.
    pub(super) fn hidden(&self) -> SocketAddr {
        (HIDDEN, self.address.port()).into()
    }

    pub(super) fn set(&self, new: Route) {
        self.route.send_if_modified(|route| {
            // A partition also hides the exit of the process on the other side.
            let new = if new.links.iter().all(|it| it.is_cut) {
                Route { target: route.target, ..new }
            } else {
                new
            };
            std::mem::replace(route, new.clone()) != new
        });
    }
}

async fn serve(address: SocketAddr, mut route: watch::Receiver<Route>, tap: Option<Tap>) {
    while let Ok(Some(target)) = route.wait_for(|it| it.target.is_some()).await.map(|it| it.target)
    {
        let accepting = accept(address, target, route.clone(), &tap);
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
    tap: &Option<Tap>,
) -> io::Result<()> {
    let listener = bound(address)?.listen(BACKLOG)?;
    loop {
        tokio::spawn(connect(listener.accept().await?.0, target, route.clone(), tap.clone()));
    }
}

async fn connect(
    near: TcpStream,
    target: SocketAddr,
    mut route: watch::Receiver<Route>,
    tap: Option<Tap>,
) -> Option<()> {
    let (pids, peer, local) =
        (route.borrow().pids.clone(), near.peer_addr().ok()?, near.local_addr().ok()?);
    let load_group = tap.as_ref().and_then(|tap| tap.traffic.lock().load_group);
    let finding = tokio::task::spawn_blocking(move || {
        let of_load = load_group.map(|group| Vec::from_iter(processes_of(group).map(Some)));
        (
            origin::among(&pids, peer, local),
            of_load.and_then(|it| origin::among(&it, peer, local)).is_some(),
        )
    });
    let (origin, is_load) = finding.await.ok()?;
    let (link, mut watched) = (origin.unwrap_or(route.borrow().links.len() - 1), route.clone());
    let forwarding = async {
        route.wait_for(|it| !it.links[link].is_cut).await.ok()?;
        let far = TcpStream::connect(target).await.ok()?;
        near.set_nodelay(true).and(far.set_nodelay(true)).ok()?;
        let Some(mut tap) = tap.filter(|tap| origin.is_none() && tap.takes_connection()) else {
            return join(near, far, &route, link).await;
        };
        tap.traffic.is_load = is_load;
        // The tap sits at the application's end of the link, and so sees what the application sees.
        let ((inner, outer), far) = (tokio::io::duplex(CHUNK_BYTES), tap.secure(far).await.ok()?);
        tokio::join!(tap.run(near, inner), join(outer, far, &route, link)).1
    };
    tokio::select! {
        biased;
        _ = watched.wait_for(|it| it.target != Some(target) && !it.links[link].is_cut) => None,
        ended = forwarding => ended,
    }
}

/// Forwards both directions of a connection until one ends.
async fn join(
    near: impl AsyncRead + AsyncWrite,
    far: impl AsyncRead + AsyncWrite,
    route: &watch::Receiver<Route>,
    link: usize,
) -> Option<()> {
    let ((from_near, to_near), (from_far, to_far)) =
        (tokio::io::split(near), tokio::io::split(far));
    tokio::select! {
        biased;
        ended = pass(from_near, to_far, route, link) => ended,
        ended = pass(from_far, to_near, route, link) => ended,
    }
}

/// Forwards one direction of a connection until EOF.
async fn pass(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    route: &watch::Receiver<Route>,
    link: usize,
) -> Option<()> {
    let (sender, mut chunks) = mpsc::channel(CHUNKS_MAX);
    let reading = async {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            // An empty chunk signals EOF.
            let bytes = from.read(&mut buffer).await.unwrap_or(0);
            let due = Instant::now() + route.borrow().links[link].delay;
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
            route.wait_for(|it| !it.links[link].is_cut).await.ok()?;
            to.write_all(Some(&chunk).filter(|chunk| !chunk.is_empty())?).await.ok()?;
            to.flush().await.ok()?;
        }
    };
    tokio::select! {
        biased;
        ended = writing => ended,
        ended = reading => ended,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_relay_keeps_its_servers_port_from_other_sockets_but_not_from_the_server() {
        let relay = Relay::open(0).unwrap();
        assert!(TcpSocket::new_v4().unwrap().bind(relay.hidden()).is_err());
        tokio::net::TcpListener::bind(relay.hidden()).await.unwrap();
    }
}
