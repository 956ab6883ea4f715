//! Closes connections whose remote host is unresponsive.
//!
//! By default, writes to a dead host succeed for 15 minutes, and TCP backoff stalls a connection for up to two minutes
//! after the network has healed. The remote kernel replies to keepalive probes, so a process that is merely busy keeps
//! its connections.

use std::time::Duration;

use tokio::net::TcpStream;

/// Number of keepalive probes sent within the timeout.
#[cfg(not(madsim))]
const PROBES: u32 = 3;

/// Enables TCP keepalive, which closes an idle connection after about `limit` without a response. A peer that only
/// stops reading stays connected.
#[cfg(not(madsim))]
pub fn probe_when_idle(stream: &TcpStream, limit: Duration) {
    let period = (limit / (PROBES + 1)).max(Duration::from_secs(1));
    let probes =
        socket2::TcpKeepalive::new().with_time(period).with_interval(period).with_retries(PROBES);
    if let Err(error) = socket2::SockRef::from(stream).set_tcp_keepalive(&probes) {
        tracing::debug!(%error, "a connection has no keepalive");
    }
}

/// The simulated network has no socket options.
#[cfg(madsim)]
pub fn probe_when_idle(_stream: &TcpStream, _limit: Duration) {}

/// Enables TCP keepalive, and also closes the connection when written bytes stay unacknowledged for `limit`.
pub fn limit_silence(stream: &TcpStream, limit: Duration) {
    probe_when_idle(stream, limit);
    #[cfg(all(target_os = "linux", not(madsim)))]
    if let Err(error) = socket2::SockRef::from(stream).set_tcp_user_timeout(Some(limit)) {
        tracing::debug!(%error, "a connection has no limit for unacknowledged bytes");
    }
}

/// Limits the unsent bytes buffered in the kernel. Otherwise a write blocks until megabytes have drained, and a slow
/// peer looks unresponsive.
#[cfg_attr(madsim, allow(unused_variables))]
pub fn limit_unsent(stream: &TcpStream, bytes_max: u32) {
    #[cfg(not(madsim))]
    if let Err(error) = socket2::SockRef::from(stream).set_tcp_notsent_lowat(bytes_max) {
        tracing::debug!(%error, "a connection has no limit for unsent bytes");
    }
}

/// Returns how many bytes fill one packet of a connection, up to a jumbo frame.
#[cfg_attr(madsim, allow(unused_variables))]
pub fn full_packet_bytes(stream: &TcpStream) -> usize {
    const ETHERNET_BYTES: usize = 1_460;
    #[cfg(not(madsim))]
    if let Ok(bytes) = socket2::SockRef::from(stream).tcp_mss() {
        const JUMBO_BYTES: usize = 9_216;
        return JUMBO_BYTES.min(bytes as usize);
    }
    ETHERNET_BYTES
}
