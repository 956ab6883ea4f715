//! Tells a client of MQTT or AMQP, in its own protocol, that its address is not trusted.
//!
//! Invariant: no byte of such a client reaches a gateway, or is relayed to the leader.

use std::io;

use bytes::{Bytes, BytesMut};
use raftmq_net::tls::Port;
use raftmq_net::trusted_networks::Untrusted;
use raftmq_protocol::gateway::Gateway;
use tokio::net::TcpStream;

use super::port::{self, Bare, Inlet, Outlet};

/// Completes the handshakes of the transport, and sends the refusal.
pub(super) async fn tell(
    stream: TcpStream,
    tls: Option<Port>,
    gateway: Gateway,
    refusal: Untrusted,
) -> io::Result<()> {
    let (stream, first) = port::open(stream, tls).await?;
    #[cfg(not(madsim))]
    if port::is_web_socket(gateway, &first) {
        let (inlet, outlet) = super::web_socket::accept(first, stream, 0).await?;
        return exchange(gateway, refusal, Bytes::new(), inlet, outlet).await;
    }
    let (inlet, outlet) = tokio::io::split(stream);
    exchange(gateway, refusal, first, Bare(inlet), Bare(outlet)).await
}

async fn exchange(
    gateway: Gateway,
    refusal: Untrusted,
    first: Bytes,
    mut inlet: impl Inlet,
    mut outlet: impl Outlet,
) -> io::Result<()> {
    let (mut input, reason) = (BytesMut::from(first), refusal.to_string());
    match gateway {
        Gateway::Mqtt => {
            fill(&mut input, raftmq_mqtt::codec::VERSION_BYTES, &mut inlet).await?;
            outlet.put(raftmq_mqtt::codec::not_authorized(&input, &reason)).await?;
        }
        Gateway::Amqp => {
            // Clients report an error only as the answer to their sign-in, which follows the protocol header.
            let [start, close] = raftmq_amqp::access_refused(&reason);
            fill(&mut input, raftmq_amqp::PROTOCOL_HEADER.len(), &mut inlet).await?;
            outlet.put(start).await?;
            fill(&mut input, raftmq_amqp::PROTOCOL_HEADER.len() + 1, &mut inlet).await?;
            outlet.put(close).await?;
        }
    }
    drop(input);
    // Closing with unread input would reset the connection, and the client might lose the refusal.
    outlet.close().await;
    while inlet.next().await.is_some() {}
    Ok(())
}

/// Reads until `input` has at least so many bytes.
async fn fill(input: &mut BytesMut, bytes: usize, inlet: &mut impl Inlet) -> io::Result<()> {
    while input.len() < bytes {
        input.extend_from_slice(&inlet.next().await.ok_or(io::ErrorKind::UnexpectedEof)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// The refusal with the longest text.
    const REFUSAL: Untrusted = Untrusted(std::net::IpAddr::V6(Ipv6Addr::from_bits(u128::MAX)));

    /// Returns all that a client gets whose bytes arrive one at a time.
    async fn answer(gateway: Gateway, sent: &[u8]) -> Vec<u8> {
        let ((mut client, inlet), (outlet, mut answers)) =
            (tokio::io::duplex(1), tokio::io::duplex(1 << 10));
        let sending = async move { client.write_all(sent).await };
        let told = exchange(gateway, REFUSAL, Bytes::new(), Bare(inlet), Bare(outlet));
        std::assert_matches!(tokio::join!(sending, told), (Ok(()), Ok(())));
        let mut bytes = Vec::new();
        answers.read_to_end(&mut bytes).await.unwrap();
        bytes
    }

    #[tokio::test]
    async fn mqtt_clients_are_not_authorized_and_version_5_gets_the_reason() {
        for connect in
            [&b"\x10\x0c\0\x04MQTT\x04\x02\0\0\0\0"[..], b"\x10\x0f\0\x06MQIsdp\x03\x02\0\0\0\x01a"]
        {
            assert_eq!(answer(Gateway::Mqtt, connect).await, [0x20, 2, 0, 5]);
        }
        let ack = answer(Gateway::Mqtt, b"\x10\x0d\0\x04MQTT\x05\x02\0\0\0\0\0").await;
        assert_eq!((ack[0], ack[4]), (0x20, 0x87));
        assert!(String::from_utf8_lossy(&ack).contains(&REFUSAL.to_string()));
    }

    #[tokio::test]
    async fn an_amqp_client_gets_access_refused_with_the_whole_reason() {
        let frames = answer(Gateway::Amqp, b"AMQP\0\0\x09\x01\x01\0\0").await;
        assert_eq!(frames[7..11], [0, 10, 0, 10], "connection.start");
        assert!(frames.windows(6).any(|it| it == [0, 10, 0, 50, 1, 147]), "connection.close, 403");
        assert!(String::from_utf8_lossy(&frames).contains(&format!("ACCESS_REFUSED - {REFUSAL}")));
    }
}
