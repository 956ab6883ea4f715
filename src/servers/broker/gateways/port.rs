//! The ports for MQTT and AMQP. One port takes plain text and TLS, and for MQTT also WebSocket; a connection's first
//! bytes tell them apart.
//!
//! Invariant: connections are bounded as those of the remoting protocol are, and an idle one has no buffer here.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};

use bytes::Bytes;
use raftmq_base::open_files::OpenFiles;
use raftmq_config::BrokerConfig;
use raftmq_gateway::Peer;
use raftmq_net::refusals::Refusals;
use raftmq_net::remoting::{AddressLimit, listen_if_free};
use raftmq_net::tls::{Port, Stream, common_name};
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_net::{keepalive, spare_port};
use raftmq_protocol::gateway::Gateway;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::{Duration, Instant, sleep, timeout};

use super::link::{CHUNK_BYTES, Link};
use super::relay::Relay;
use super::{Gateways, refusal};
use crate::error::BrokerError;

/// Timeout from the start of a connection to its first bytes after the handshakes.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// How long a new connection waits for a leader.
const ELECTION_WAIT: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Maximum size of one write, and of unsent data in the kernel, so that progress on a slow link is visible.
const WRITE_BYTES: u32 = 16 << 10;
/// Timeout for one write to a client.
const WRITE_MAX: Duration = Duration::from_secs(60);
/// How long input is read and discarded when closing. Otherwise the OS would reset the connection, and the client might
/// never see why it was closed.
const LINGER: Duration = Duration::from_secs(2);

/// How long a closing connection waits for its shutdown notification.
pub(super) const NOTICE_WAIT: Duration = Duration::from_millis(250);

/// The configured port of a gateway; zero for none.
pub(super) fn number(config: &BrokerConfig, gateway: Gateway) -> u16 {
    match gateway {
        Gateway::Mqtt => config.mqtt_port,
        Gateway::Amqp => config.amqp_port,
    }
}

/// Ports that are bound, and not served yet.
pub struct Ports(Vec<(Entrance, TcpListener)>);

/// What the connections of one port share.
struct Entrance {
    gateway: Gateway,
    tls: Option<Port>,
    limit: Arc<AddressLimit>,
    trusted_networks: Option<Arc<TrustedNetworks>>,
    refusals: Refusals,
}

impl Entrance {
    /// Returns the connection if its client may be served. Otherwise the client is told why not.
    fn check(&self, stream: TcpStream, client: SocketAddr) -> Option<TcpStream> {
        let checked = self.trusted_networks.as_ref().map(|it| it.check(client.ip()));
        let Some(Err(untrusted)) = checked else { return Some(stream) };
        let tls = self.tls.clone();
        self.refusals.spawn(stream, |it| refusal::tell(it, tls, self.gateway, untrusted));
        None
    }
}

/// Binds the configured ports. With `trusted_networks`, they serve no other address.
///
/// # Errors
/// If a port cannot be bound.
pub async fn listen(
    config: &BrokerConfig,
    tls: Option<Port>,
    trusted_networks: Option<Arc<TrustedNetworks>>,
) -> Result<Ports, BrokerError> {
    let mut listeners = Vec::new();
    for gateway in Gateway::ALL {
        let address = SocketAddr::new(config.bind_address, number(config, gateway));
        if address.port() > 0 {
            let listener = spare_port::listen(address.port(), || listen_if_free(address)).await;
            let action =
                format!("listen on {address} ({}Port; is another broker running?)", gateway.name());
            let entrance = Entrance {
                gateway,
                tls: tls.clone(),
                limit: AddressLimit::new(config.client_connections_max),
                trusted_networks: trusted_networks.clone(),
                refusals: Refusals::default(),
            };
            listeners.push((
                entrance,
                listener.map_err(|source| BrokerError::System { action, source })?,
            ));
        }
    }
    Ok(Ports(listeners))
}

impl Ports {
    /// Spawns an accept loop for each port. The loops run until their tasks are aborted.
    pub fn serve(self, gateways: &Arc<Gateways>) -> Vec<JoinHandle<()>> {
        let serve = |(entrance, listener)| {
            tokio::spawn(accept(Arc::clone(gateways), Arc::new(entrance), listener))
        };
        self.0.into_iter().map(serve).collect()
    }
}

async fn accept(gateways: Arc<Gateways>, entrance: Arc<Entrance>, listener: TcpListener) {
    let (gateway, open) = (entrance.gateway, Arc::new(()));
    tracing::info!(
        gateway = gateway.name(),
        port = number(&gateways.member.config, gateway),
        "clients are served"
    );
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                gateways.admission.cannot_accept(&error);
                sleep(RETRY_PAUSE).await;
                continue;
            }
        };
        // A refused client takes no slot. Behind a balancer, its address is known only after the PROXY header.
        let is_balancer = gateways.member.config.proxy_protocol_addresses.contains(peer.ip());
        let checked = if is_balancer { Some(stream) } else { entrance.check(stream, peer) };
        let Some(stream) = checked else { continue };
        let admitted = gateways.admission.admit(
            OpenFiles::now().for_gateways(),
            stream,
            Arc::strong_count(&open) - 1,
            gateways.member.config.server_connections_max,
        );
        let Some(stream) = admitted else { continue };
        let (gateways, entrance, counted) =
            (Arc::clone(&gateways), Arc::clone(&entrance), Arc::clone(&open));
        tokio::spawn(async move {
            if let Err(error) = converse(&gateways, &entrance, stream).await {
                tracing::debug!(gateway = gateway.name(), %peer, %error, "a connection has ended");
            }
            drop(counted);
        });
    }
}

/// Reads the available bytes; `None` at end of stream. The buffer is on the stack, so an idle connection holds none.
async fn read_some(stream: &mut (impl AsyncRead + Unpin)) -> Option<Bytes> {
    poll_fn(|context| {
        let mut space = [MaybeUninit::uninit(); CHUNK_BYTES];
        let mut buffer = ReadBuf::uninit(&mut space);
        let read = ready!(Pin::new(&mut *stream).poll_read(context, &mut buffer));
        Poll::Ready(
            read.ok().map(|()| Bytes::copy_from_slice(buffer.filled())).filter(|it| !it.is_empty()),
        )
    })
    .await
}

/// The read half of a client connection.
pub(super) trait Inlet: Send {
    /// Returns the next bytes, or `None` at end of stream.
    fn next(&mut self) -> impl Future<Output = Option<Bytes>> + Send;
}

/// The write half of a client connection.
pub(super) trait Outlet: Send {
    fn put(&mut self, bytes: Bytes) -> impl Future<Output = io::Result<()>> + Send;
    fn close(&mut self) -> impl Future<Output = ()> + Send;
}

/// A half of a connection without WebSocket.
pub(super) struct Bare<T>(pub T);

impl<T: AsyncRead + Unpin + Send> Inlet for Bare<T> {
    async fn next(&mut self) -> Option<Bytes> {
        read_some(&mut self.0).await
    }
}

impl<T: AsyncWrite + Unpin + Send> Outlet for Bare<T> {
    async fn put(&mut self, bytes: Bytes) -> io::Result<()> {
        self.0.write_all(&bytes).await?;
        self.0.flush().await
    }

    async fn close(&mut self) {
        // Ignore errors: the connection is dropped next anyway.
        let _ = self.0.shutdown().await;
    }
}

/// Completes the TLS handshake if the client begins one, and returns the connection with its first bytes.
pub(super) async fn open(stream: TcpStream, tls: Option<Port>) -> io::Result<(Stream, Bytes)> {
    let mut stream = match tls {
        Some(tls) => tls.open(stream).await?,
        None => Stream::from(stream),
    };
    let first = read_some(&mut stream).await.ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok((stream, first))
}

#[cfg(not(madsim))]
pub(super) fn is_web_socket(gateway: Gateway, first: &[u8]) -> bool {
    gateway == Gateway::Mqtt && first.starts_with(b"G")
}

async fn converse(
    gateways: &Arc<Gateways>,
    entrance: &Entrance,
    mut stream: TcpStream,
) -> io::Result<()> {
    let peer = gateways.member.config.proxy_protocol_addresses.client_of(&mut stream).await?;
    let gateway = entrance.gateway;
    let stream = entrance.check(stream, peer).ok_or(io::ErrorKind::PermissionDenied)?;
    let _place = entrance.limit.take(peer.ip()).ok_or(io::ErrorKind::QuotaExceeded)?;
    stream.set_nodelay(true)?;
    keepalive::limit_unsent(&stream, WRITE_BYTES);
    // Boxed, so that the handshake state does not enlarge the long-lived connection future.
    let opening = Box::pin(timeout(HANDSHAKE_MAX, open(stream, entrance.tls.clone())));
    let (stream, first) = opening.await.map_err(|_| io::ErrorKind::TimedOut)??;
    let peer = Peer { address: peer, identity: common_name(&stream) };
    let way = Box::pin(GatewayTransport::open(gateways, gateway, peer))
        .await
        .map_err(io::Error::other)?;
    #[cfg(not(madsim))]
    if is_web_socket(gateway, &first) {
        let bytes_max = gateways.member.config.max_message_size;
        return Box::pin(async move {
            let accepted =
                timeout(HANDSHAKE_MAX, super::web_socket::accept(first, stream, bytes_max)).await;
            let (inlet, outlet) = accepted.map_err(|_| io::ErrorKind::TimedOut)??;
            way.pump(gateways, Bytes::new(), inlet, outlet).await
        })
        .await;
    }
    let (inlet, outlet) = tokio::io::split(stream);
    way.pump(gateways, first, Bare(inlet), Bare(outlet)).await
}

/// How a connection reaches its gateway: locally, or relayed to the leader.
enum GatewayTransport {
    Own(Link),
    Relayed(Relay),
}

impl GatewayTransport {
    async fn open(
        gateways: &Arc<Gateways>,
        gateway: Gateway,
        peer: Peer,
    ) -> Result<GatewayTransport, String> {
        let deadline = Instant::now() + ELECTION_WAIT;
        loop {
            let opened = match (
                gateways.of(gateway).inbox.connect(peer.clone()),
                gateways.member.leader_elsewhere(),
            ) {
                (Some(link), _) => Ok(GatewayTransport::Own(link)),
                (None, Some(leader)) => Relay::open(gateways, leader, gateway, &peer)
                    .await
                    .map(GatewayTransport::Relayed),
                (None, None) => Err("no leader serves it at the moment".to_owned()),
            };
            match opened {
                Err(_) if Instant::now() < deadline && !gateways.member.is_stopping() => {
                    sleep(RETRY_PAUSE).await
                }
                Err(reason) => return Err(gateways.note_unserved(gateway, reason)),
                opened => return opened,
            }
        }
    }

    /// Moves bytes in both directions until one side ends.
    async fn pump(
        self,
        gateways: &Gateways,
        first: Bytes,
        mut inlet: impl Inlet,
        mut outlet: impl Outlet,
    ) -> io::Result<()> {
        {
            let mut inward = pin!(self.read_inbound(first, &mut inlet));
            tokio::select! {
                biased;
                () = &mut inward => {}
                written = self.write_outbound(&mut outlet) => if written.is_err() {
                    // A client may send its last packets and close at once. They are still to be read.
                    let _ = timeout(LINGER, inward).await;
                    return written;
                },
                () = self.deposed(gateways) => {}
            }
        }
        drop(self);
        let lingering = async {
            outlet.close().await;
            while inlet.next().await.is_some() {}
        };
        timeout(LINGER, lingering).await.map_err(|_| io::ErrorKind::TimedOut.into())
    }

    async fn read_inbound(&self, first: Bytes, inlet: &mut impl Inlet) {
        let mut next = Some(first);
        while let Some(bytes) = next {
            match self {
                GatewayTransport::Own(link) => link.send(bytes).await,
                GatewayTransport::Relayed(relay) => {
                    if !Box::pin(relay.send(bytes)).await {
                        // The leader may still have a final packet for the client.
                        return sleep(LINGER).await;
                    }
                }
            }
            next = inlet.next().await;
        }
    }

    async fn write_outbound(&self, outlet: &mut impl Outlet) -> io::Result<()> {
        loop {
            let next = match self {
                GatewayTransport::Own(link) => link.next().await,
                GatewayTransport::Relayed(relay) => Box::pin(relay.next()).await,
            };
            let Some(mut bytes) = next else { return Ok(()) };
            while !bytes.is_empty() {
                let piece = bytes.split_to(bytes.len().min(WRITE_BYTES as usize));
                timeout(WRITE_MAX, outlet.put(piece))
                    .await
                    .map_err(|_| io::ErrorKind::TimedOut)??;
            }
        }
    }

    /// Waits until the member at the other end of a relay no longer leads. It may be unable to say so itself.
    async fn deposed(&self, gateways: &Gateways) {
        let member = &gateways.member;
        // Shutdown waits for this connection as long as this receiver is held.
        let mut role = gateways.role.subscribe();
        let GatewayTransport::Relayed(relay) = self else { return std::future::pending().await };
        while !member.is_stopping()
            && member.leader_elsewhere().is_some_and(|leader| leader == relay.leader)
            && role.changed().await.is_ok()
        {}
        if member.is_stopping() {
            relay.dismiss();
        }
        sleep(NOTICE_WAIT).await;
    }
}
