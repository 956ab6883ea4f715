//! Opens sockets with the options that a broker needs.
//!
//! Nagle's algorithm is off on every connection. The address of a listening socket can be used again at once after a
//! restart.

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpListener, TcpStream};

use crate::spare_port;
#[cfg(not(madsim))]
use crate::tls;
use crate::tls::{Dialer, Stream};

/// Listens on a configured address. Port zero selects a free port.
pub(super) async fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    spare_port::listen(addr.port(), || listen_if_free(addr)).await
}

/// Listens on an address, unless another socket already does.
///
/// # Errors
/// When the address cannot be used.
#[cfg(not(madsim))]
pub async fn listen_if_free(addr: SocketAddr) -> io::Result<TcpListener> {
    use tokio::net::TcpSocket;
    let socket = if addr.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.bind(addr)?;
    socket.listen(super::limits::LISTEN_BACKLOG)
}

/// Listens on an address. The simulated network has no socket options.
///
/// # Errors
/// When the address cannot be used.
#[cfg(madsim)]
pub async fn listen_if_free(addr: SocketAddr) -> io::Result<TcpListener> {
    TcpListener::bind(addr).await
}

/// Connects to `host:port`, with TLS if there is a dialer for it.
pub async fn connect(addr: &str, tls: Option<&Dialer>) -> io::Result<Stream> {
    let stream = TcpStream::connect(addr).await?;
    stream.set_nodelay(true)?;
    crate::keepalive::limit_silence(&stream, super::limits::SERVER_SILENCE_MAX);
    match tls {
        Some(tls) => tls.secure(addr, stream).await,
        None => Ok(stream.into()),
    }
}

/// Sets the options of an accepted socket. Unsent bytes stay in this process, under the server-wide limit. Otherwise
/// the kernel would buffer megabytes per client, and when it runs short of socket memory, all of the host's connections
/// stall, including those between members.
#[cfg(not(madsim))]
pub(super) fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    socket2::SockRef::from(stream).set_tcp_notsent_lowat(super::limits::KERNEL_UNSENT_BYTES_MAX)
}

/// Prepares a connection that a client has opened.
#[cfg(madsim)]
pub(super) fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)
}

/// Sets whether closing the socket sends a TCP reset, even if this process is killed. After a graceful close, clients
/// do not fail pending requests promptly: Java clients up to 4.9 wait out the whole send timeout and do not retry.
#[cfg(not(madsim))]
pub(super) fn set_ends_with_reset(stream: &Stream, is_reset: bool) {
    let linger = is_reset.then_some(std::time::Duration::ZERO);
    if let Err(error) = socket2::SockRef::from(tls::socket(stream)).set_linger(linger) {
        tracing::debug!(%error, "cannot set SO_LINGER on a connection");
    }
}

/// Does nothing: the simulated network decides how connections close.
#[cfg(madsim)]
pub(super) fn set_ends_with_reset(_stream: &Stream, _is_reset: bool) {}

/// Closes the connection with a reset.
pub(super) fn reset(stream: Stream) {
    set_ends_with_reset(&stream, true);
}
