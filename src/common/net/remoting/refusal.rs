//! Answers the requests of a client whose address is not trusted.
//!
//! Invariant: no request reaches a handler. One header at a time is in memory, and no body.

use std::io;
use std::sync::Arc;

use bytes::{BufMut as _, BytesMut};
use raftmq_protocol::code::response;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, sink};
use tokio::net::TcpStream;
use tokio::time::{Duration, timeout};

use super::command::RemotingCommand;
use super::frame::{self, FrameLimits, PREFIX_BYTES};
use crate::tls::{Port, Stream};
use crate::trusted_networks::{TrustedNetworks, Untrusted};

/// Room for the header of a send, whose properties have up to 32 KiB.
const HEADER_BYTES_MAX: u32 = 64 << 10;
/// How long the connection stays open for a further request. Clients send several without waiting.
const NEXT_REQUEST_WAIT: Duration = Duration::from_millis(500);

/// Answers each request with the refusal, until the client pauses.
pub(super) async fn tell(
    stream: TcpStream,
    tls: Option<Port>,
    networks: Arc<TrustedNetworks>,
    refusal: Untrusted,
) -> io::Result<()> {
    let mut stream = match tls {
        Some(tls) => tls.open(stream).await?,
        None => Stream::from(stream),
    };
    let mut length = stream.read_u32().await?;
    // A member whose address has become known meanwhile is served when it connects again.
    while !networks.trusts(refusal.0) {
        let request = read_header(&mut stream, length).await?;
        if !request.is_oneway() && !request.is_response() {
            let mut answer = RemotingCommand::error(response::NO_PERMISSION, refusal.to_string());
            (answer.opaque, answer.serialize_type) = (request.opaque, request.serialize_type);
            let mut bytes = BytesMut::new();
            frame::encode(&answer, &mut bytes);
            stream.write_all(&bytes).await?;
            stream.flush().await?;
        }
        let Ok(next) = timeout(NEXT_REQUEST_WAIT, stream.read_u32()).await else { break };
        length = next?;
    }
    stream.shutdown().await
}

/// Reads the rest of a frame with this length field, and discards its body.
async fn read_header(stream: &mut Stream, length: u32) -> io::Result<RemotingCommand> {
    let word = stream.read_u32().await?;
    let header_bytes = word & 0x00FF_FFFF;
    let body_bytes =
        length.checked_sub(4 + header_bytes).filter(|_| header_bytes <= HEADER_BYTES_MAX);
    let body_bytes = body_bytes.ok_or(io::ErrorKind::InvalidData)?;
    let mut bytes = BytesMut::new();
    bytes.put_u32(4 + header_bytes);
    bytes.put_u32(word);
    bytes.resize(PREFIX_BYTES + header_bytes as usize, 0);
    stream.read_exact(&mut bytes[PREFIX_BYTES..]).await?;
    copy(&mut stream.take(body_bytes.into()), &mut sink()).await?;
    let request = frame::decode(&mut bytes, &FrameLimits::default()).map_err(io::Error::other)?;
    request.ok_or_else(|| io::ErrorKind::InvalidData.into())
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::super::{Connection, RemotingServer, Request, RequestHandler, ServerOptions};
    use super::*;
    use crate::refusals::CONNECTIONS_MAX;
    use crate::remoting::SerializeType;
    use crate::remoting::command::FLAG_ONEWAY;

    const LISTED: &str = "198.51.100.1";
    const STRANGER: &str = "192.0.2.7";

    struct OnlyForTrusted(Arc<TrustedNetworks>);

    impl RequestHandler for OnlyForTrusted {
        fn handle(&self, request: Request) {
            assert!(self.0.trusts(request.connection.peer_addr().ip()));
            request.responder.respond_body(response::SUCCESS, "served".into());
        }

        fn connection_closed(&self, _: &Arc<Connection>) {}
    }

    /// A server with one connection slot, behind a balancer.
    async fn start() -> (RemotingServer, Arc<TrustedNetworks>) {
        let networks = TrustedNetworks::new(LISTED.parse().unwrap());
        let options = ServerOptions {
            connections_max: 1,
            trusted_networks: Some(Arc::clone(&networks)),
            ..ServerOptions::default()
        };
        let handler = Arc::new(OnlyForTrusted(Arc::clone(&networks)));
        let bound = RemotingServer::bind("127.0.0.1:0".parse().unwrap(), handler, options).await;
        let server = bound.unwrap();
        server.trust("127.0.0.1".parse().unwrap());
        (server, networks)
    }

    async fn connect(server: &RemotingServer, client: &str) -> TcpStream {
        let mut stream = TcpStream::connect(server.local_addr()).await.unwrap();
        let header = format!("PROXY TCP4 {client} 192.0.2.1 4711 10911\r\n");
        stream.write_all(header.as_bytes()).await.unwrap();
        stream
    }

    /// Returns the first answer to the requests, or `None` if the connection ends before it.
    async fn ask(stream: &mut TcpStream, requests: &[RemotingCommand]) -> Option<RemotingCommand> {
        let mut bytes = BytesMut::new();
        requests.iter().for_each(|request| frame::encode(request, &mut bytes));
        stream.write_all_buf(&mut bytes).await.ok()?;
        loop {
            if let Some(answer) = frame::decode(&mut bytes, &FrameLimits::default()).unwrap() {
                return Some(answer);
            }
            stream.read_buf(&mut bytes).await.ok().filter(|count| *count > 0)?;
        }
    }

    fn request(opaque: i32) -> RemotingCommand {
        let mut request = RemotingCommand::request(310);
        request.opaque = opaque;
        request
    }

    #[tokio::test]
    async fn an_untrusted_client_gets_the_refusal_in_its_format_except_for_one_way_requests() {
        for form in [SerializeType::Json, SerializeType::RocketMq] {
            let (server, networks) = start().await;
            let (mut one_way, mut large) = (request(1), request(2).with_body(vec![0; 1 << 20]));
            (one_way.flag, large.serialize_type) = (FLAG_ONEWAY, form);
            let mut stream = connect(&server, STRANGER).await;
            let answer = ask(&mut stream, &[one_way, large]).await.unwrap();
            assert!(answer.is_response());
            assert_eq!((answer.code, answer.opaque), (response::NO_PERMISSION, 2));
            assert_eq!(answer.serialize_type, form);
            assert!(answer.remark.unwrap().ends_with("trustedNetworks=192.0.2.7"));
            assert_eq!(networks.refused_lately(), [STRANGER.parse::<IpAddr>().unwrap()]);
            assert!(server.connections().is_empty());
            assert!(ask(&mut stream, &[]).await.is_none(), "the server closes the connection");
        }
    }

    #[tokio::test]
    async fn untrusted_clients_are_bounded_and_leave_the_slots_to_trusted_ones() {
        let (server, _) = start().await;
        let mut strangers = Vec::new();
        for _ in 0..CONNECTIONS_MAX {
            let mut stream = connect(&server, STRANGER).await;
            let mut bytes = BytesMut::new();
            frame::encode(&request(1), &mut bytes);
            // The begun frame keeps the connection open.
            bytes.put_u32(100);
            stream.write_all(&bytes).await.unwrap();
            assert!(ask(&mut stream, &[]).await.is_some());
            strangers.push(stream);
        }
        assert!(ask(&mut connect(&server, STRANGER).await, &[request(1)]).await.is_none());
        let answer = ask(&mut connect(&server, LISTED).await, &[request(1)]).await.unwrap();
        assert_eq!(answer.body, "served");
        assert_eq!(server.admission().refused(), 0);
    }

    #[tokio::test]
    async fn a_refused_client_that_becomes_a_member_is_disconnected_and_then_served() {
        let (server, networks) = start().await;
        let mut stream = connect(&server, STRANGER).await;
        assert!(ask(&mut stream, &[request(1)]).await.is_some());
        networks.set_members([STRANGER.parse().unwrap()]);
        assert!(ask(&mut stream, &[request(2)]).await.is_none());
        let answer = ask(&mut connect(&server, STRANGER).await, &[request(3)]).await.unwrap();
        assert_eq!(answer.body, "served");
        assert!(networks.refused_lately().is_empty());
    }
}
