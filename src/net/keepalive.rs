//! Ends connections whose other machine has gone silent.
//!
//! By default a write succeeds for a quarter of an hour after that, and TCP's back-off keeps the connection stalled for
//! up to two minutes after the network has healed. The other machine's kernel answers the probes, so a process that is
//! merely busy keeps its connections.

use std::time::Duration;

use tokio::net::TcpStream;

/// Keepalive probes within one limit.
#[cfg(not(madsim))]
const PROBES: u32 = 3;

/// Ends an idle connection after about `limit` of silence. A peer that stops reading keeps it.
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

/// Also ends the connection when written bytes stay unacknowledged for `limit`.
pub fn limit_silence(stream: &TcpStream, limit: Duration) {
    probe_when_idle(stream, limit);
    #[cfg(all(target_os = "linux", not(madsim)))]
    if let Err(error) = socket2::SockRef::from(stream).set_tcp_user_timeout(Some(limit)) {
        tracing::debug!(%error, "a connection has no limit for unacknowledged bytes");
    }
}

/// Bounds the unsent bytes in the kernel. Otherwise a write waits until megabytes have left, and a slow peer seems
/// silent.
#[cfg_attr(madsim, allow(unused_variables))]
pub fn limit_unsent(stream: &TcpStream, bytes_max: u32) {
    #[cfg(not(madsim))]
    if let Err(error) = socket2::SockRef::from(stream).set_tcp_notsent_lowat(bytes_max) {
        tracing::debug!(%error, "a connection has no limit for unsent bytes");
    }
}
