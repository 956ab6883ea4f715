//! The load balancers that are trusted to report a client's address in a PROXY protocol header.
//!
//! The header is optional, because members and tools often run on the balancers' machines.
//!
//! Invariant: no header is read from an address that is not listed.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use tokio::net::TcpStream;

use crate::networks::Networks;

/// The addresses and networks of trusted load balancers. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Balancers(pub Networks);

impl Balancers {
    /// Returns whether a connection from this address may start with a PROXY header.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(address)
    }

    /// Returns the client address of a new connection. Consumes the PROXY header, if any, and no other bytes.
    ///
    /// # Errors
    /// When a header is malformed, or is not completed in time.
    pub async fn client_of(&self, stream: &mut TcpStream) -> io::Result<SocketAddr> {
        let peer = stream.peer_addr()?;
        // The simulated network does not support peeking.
        #[cfg(not(madsim))]
        if self.contains(peer.ip()) {
            // Boxed to keep the per-connection future small.
            let named = Box::pin(crate::proxy_header::read(stream)).await?.unwrap_or(peer);
            return Ok(seen_from_here(named, peer.ip(), stream.local_addr()?.ip()));
        }
        Ok(peer)
    }
}

/// A loopback address in a header means the balancer's machine, which need not be this one.
#[cfg(not(madsim))]
fn seen_from_here(client: SocketAddr, balancer: IpAddr, own: IpAddr) -> SocketAddr {
    let is_loopback = |address: IpAddr| address.to_canonical().is_loopback();
    match is_loopback(client.ip()) && !is_loopback(balancer) && balancer != own {
        true => SocketAddr::new(balancer, client.port()),
        false => client,
    }
}

impl FromStr for Balancers {
    type Err = String;

    fn from_str(text: &str) -> Result<Balancers, String> {
        text.parse().map(Balancers)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    const V1: &[u8] = b"PROXY TCP4 192.0.2.7 192.0.2.1 4711 10911\r\n";
    const V2: &[u8] =
        b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\xc0\0\x02\x01\x12\x67\x2a\x9f";

    /// Sends the bytes one at a time. Returns the detected client address and the bytes left unconsumed.
    async fn seen(listed: &str, sent: &[u8]) -> io::Result<(String, Vec<u8>)> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (mut near, sent) = (TcpStream::connect(listener.local_addr()?).await?, sent.to_vec());
        tokio::spawn(async move {
            for byte in sent {
                drop(near.write_u8(byte).await);
                tokio::task::yield_now().await;
            }
        });
        let (mut far, mut rest) = (listener.accept().await?.0, Vec::new());
        let client = listed.parse::<Balancers>().unwrap().client_of(&mut far).await?;
        far.read_to_end(&mut rest).await?;
        Ok((client.ip().to_string(), rest))
    }

    #[tokio::test]
    async fn proxy_protocol_headers_are_trusted_only_from_listed_balancers() {
        for header in [V1, V2] {
            let sent = [header, b"rest"].concat();
            assert_eq!(
                seen("::1; 127.0.0.0/8", &sent).await.unwrap(),
                ("192.0.2.7".into(), b"rest".into())
            );
            assert_eq!(seen("127.0.0.2", &sent).await.unwrap(), ("127.0.0.1".into(), sent));
        }
        assert!("balancer.example".parse::<Balancers>().is_err());
    }

    #[tokio::test]
    async fn a_trusted_load_balancer_may_omit_the_proxy_protocol_header_or_client_address() {
        for own in [&b"PRI * HTTP/2.0"[..], b"AMQP", b"\0\0\0\x08", b""] {
            assert_eq!(seen("127.0.0.1", own).await.unwrap(), ("127.0.0.1".into(), own.into()));
        }
        for health_check in [&b"PROXY UNKNOWN\r\n"[..], &[&V2[..12], b"\x20", &V2[13..]].concat()] {
            assert_eq!(
                seen("127.0.0.1", health_check).await.unwrap(),
                ("127.0.0.1".into(), Vec::new())
            );
        }
    }

    #[test]
    fn a_loopback_client_of_a_balancer_on_another_machine_counts_as_that_machine() {
        for (client, balancer, expected) in [
            ("127.0.0.1:7", "192.0.2.9", "192.0.2.9:7"),
            ("[::1]:7", "192.0.2.9", "192.0.2.9:7"),
            ("[::ffff:127.0.0.1]:7", "192.0.2.9", "192.0.2.9:7"),
            ("192.0.2.7:7", "192.0.2.9", "192.0.2.7:7"),
            ("127.0.0.1:7", "192.0.2.1", "127.0.0.1:7"),
            ("127.0.0.5:7", "127.0.0.1", "127.0.0.5:7"),
        ] {
            let own = [192, 0, 2, 1].into();
            let seen = seen_from_here(client.parse().unwrap(), balancer.parse().unwrap(), own);
            assert_eq!(seen.to_string(), expected);
        }
    }

    #[tokio::test]
    async fn a_malformed_proxy_protocol_header_fails_the_connection() {
        for bad in
            [&V1[..20], &V2[..20], b"PROXY TCP4 x\r\n", &b"PROXY ".repeat(100), &b"\r\n".repeat(9)]
        {
            assert!(seen("127.0.0.1", bad).await.is_err(), "{bad:?}");
        }
    }
}
