//! Reads a header of the PROXY protocol, version 1 or 2, from the beginning of a connection.
//!
//! Invariant: no bytes after the header are consumed, and none at all if there is no header.

use std::io;
use std::net::SocketAddr;

use ppp::{v1, v2};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::time::{Duration, sleep, timeout};

/// Timeout for reading the header. A load balancer sends it immediately.
const HEADER_TIMEOUT: Duration = Duration::from_secs(3);
const PEEK_PAUSE: Duration = Duration::from_millis(5);
/// Keepalive timeout for connections through a load balancer. A dead balancer closes no connections, so its clients
/// would stay in their groups. It exceeds a consumer's client-side lease on its queue locks, which are released when
/// the connection closes.
const BALANCER_SILENCE_MAX: Duration = Duration::from_secs(40);
/// Maximum length of a version 1 header, according to the specification.
const V1_BYTES_MAX: usize = 107;
/// Length of the fixed part of a version 2 header, which ends with the length of the rest.
const V2_FIXED_BYTES: usize = 16;

enum Version {
    One,
    Two,
}

/// Returns the client address in the header. Returns `None` without a header, or for a balancer's own connection.
pub(crate) async fn read(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let client = match timeout(HEADER_TIMEOUT, version(stream)).await.unwrap_or(Ok(None))? {
        None => return Ok(None),
        Some(Version::One) => timeout(HEADER_TIMEOUT, read_v1(stream)).await??,
        Some(Version::Two) => timeout(HEADER_TIMEOUT, read_v2(stream)).await??,
    };
    crate::keepalive::probe_when_idle(stream, BALANCER_SILENCE_MAX);
    Ok(client)
}

/// Detects a PROXY header by peeking. No broker protocol starts with the same bytes; HTTP/2 comes closest, with `PRI`.
async fn version(stream: &TcpStream) -> io::Result<Option<Version>> {
    loop {
        let mut first = [0; 3];
        let count = stream.peek(&mut first).await?;
        match &first[..count] {
            b"PRO" => return Ok(Some(Version::One)),
            [b'\r', ..] => return Ok(Some(Version::Two)),
            b"P" | b"PR" => sleep(PEEK_PAUSE).await,
            _ => return Ok(None),
        }
    }
}

async fn read_v1(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let mut line = Vec::with_capacity(V1_BYTES_MAX);
    while line.last() != Some(&b'\n') && line.len() < V1_BYTES_MAX {
        line.push(stream.read_u8().await?);
    }
    Ok(match v1::Header::try_from(&line[..]).map_err(io::Error::other)?.addresses {
        v1::Addresses::Tcp4(ends) => Some((ends.source_address, ends.source_port).into()),
        v1::Addresses::Tcp6(ends) => Some((ends.source_address, ends.source_port).into()),
        v1::Addresses::Unknown => None,
    })
}

async fn read_v2(stream: &mut TcpStream) -> io::Result<Option<SocketAddr>> {
    let mut fixed = [0; V2_FIXED_BYTES];
    stream.read_exact(&mut fixed).await?;
    let ([.., high, low], mut bytes) = (fixed, fixed.to_vec());
    stream.take(u16::from_be_bytes([high, low]).into()).read_to_end(&mut bytes).await?;
    let header = v2::Header::try_from(&bytes[..]).map_err(io::Error::other)?;
    Ok(match header.addresses {
        _ if header.command == v2::Command::Local => None,
        v2::Addresses::IPv4(ends) => Some((ends.source_address, ends.source_port).into()),
        v2::Addresses::IPv6(ends) => Some((ends.source_address, ends.source_port).into()),
        v2::Addresses::Unspecified | v2::Addresses::Unix(_) => None,
    })
}
