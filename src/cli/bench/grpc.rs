//! Calls gRPC methods over one connection.
//!
//! It encodes a request once and waits for the whole response. So it stays light beside the measured brokers.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::Request;
use prost::Message;
use raftmq_grpc::wire::SERVICE;
use raftmq_net::remoting::connect;
use tokio::time::timeout;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The connection's window. `h2` ends a connection when its unread small frames, counted as 256 bytes each, exceed
/// half of the window. With the default, about 150 responses that arrive together are too many.
const WINDOW_BYTES: u32 = 4 << 20;
/// Size of the gRPC message prefix: a compression flag byte and the length.
const PREFIX_BYTES: usize = 5;
/// The status of gRPC for success.
const OK: &[u8] = b"0";

/// Why a call has no response.
#[derive(Debug, thiserror::Error)]
pub(super) enum GrpcError {
    #[error("connect to {address}: {source}; --endpoints takes a broker's grpcServerPort")]
    Connect { address: String, source: io::Error },
    #[error("gRPC connection: {0}")]
    Http(#[from] h2::Error),
    #[error("the server refused the call {method} with gRPC's status {status}")]
    Refused { method: String, status: String },
    #[error("unreadable response: {0}")]
    Response(#[from] prost::DecodeError),
}

/// A connection. It closes when all clones are dropped and no call is left.
#[derive(Clone)]
pub(super) struct Channel {
    requests: SendRequest<Bytes>,
    address: String,
    client_id: String,
}

impl Channel {
    /// Connects to `host:port`. The server knows this client by `client_id`.
    pub(super) async fn connect(address: &str, client_id: &str) -> Result<Channel, GrpcError> {
        let late = |_| Err(io::Error::from(io::ErrorKind::TimedOut));
        let stream = timeout(CONNECT_TIMEOUT, connect(address, None)).await.unwrap_or_else(late);
        let stream =
            stream.map_err(|source| GrpcError::Connect { address: address.to_owned(), source })?;
        let handshake = h2::client::Builder::new()
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(stream);
        let (requests, connection) = handshake.await?;
        // Connection errors surface through the individual calls.
        tokio::spawn(async move { connection.await.ok() });
        Ok(Channel { requests, address: address.to_owned(), client_id: client_id.to_owned() })
    }

    /// Calls a method that has one request, and returns its only response.
    pub(super) async fn call<A: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Result<A, GrpcError> {
        let (response, mut requests) = self.open(method).await?;
        requests.send_data(framed(request), true)?;
        let refused = |status: String| GrpcError::Refused { method: method.to_owned(), status };
        let (head, mut body) = response.await?.into_parts();
        let message = read(&mut body).await?;
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        let status = trailers.get("grpc-status").map_or(&[][..], |status| status.as_bytes());
        if status != OK {
            return Err(refused(String::from_utf8_lossy(status).into_owned()));
        }
        let message =
            message.get(PREFIX_BYTES..).ok_or_else(|| refused("0, but no message".into()))?;
        Ok(A::decode(message)?)
    }

    /// Starts a streaming call. The caller writes the requests.
    pub(super) async fn open(
        &self,
        method: &str,
    ) -> Result<(ResponseFuture, SendStream<Bytes>), GrpcError> {
        let head = Request::post(format!("http://{}{SERVICE}{method}", self.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("x-mq-client-id", &self.client_id)
            .body(())
            .map_err(|_| GrpcError::Refused { method: method.to_owned(), status: "none".into() })?;
        Ok(self.requests.clone().ready().await?.send_request(head, false)?)
    }
}

/// Encodes a message with its gRPC length prefix.
pub(super) fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut frame = BytesMut::with_capacity(PREFIX_BYTES + length);
    frame.put_u8(0);
    frame.put_u32(length as u32);
    message.encode(&mut frame).expect("the buffer grows");
    frame.freeze()
}

async fn read(body: &mut RecvStream) -> Result<Bytes, GrpcError> {
    let mut all = BytesMut::new();
    while let Some(part) = body.data().await {
        let part = part?;
        body.flow_control().release_capacity(part.len())?;
        all.extend_from_slice(part.chunk());
    }
    Ok(all.freeze())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// The broker's limit on concurrent calls per connection.
    const CALLS: usize = 1_024;

    #[tokio::test]
    async fn many_unread_grpc_responses_do_not_break_the_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let (stream, _) = listener.accept().await.unwrap();
            stream.set_nodelay(true).unwrap();
            let mut connection = h2::server::handshake(stream).await.unwrap();
            while let Some(Ok((_, mut respond))) = connection.accept().await {
                let mut body = respond.send_response(http::Response::new(()), false).unwrap();
                body.send_data(Bytes::from_static(b"small"), false).unwrap();
                body.send_trailers(http::HeaderMap::new()).unwrap();
            }
        });
        let channel = Channel::connect(&address, "test").await.unwrap();
        let mut unread = Vec::new();
        for _ in 0..CALLS {
            let (response, mut request) = channel.open("SendMessage").await.unwrap();
            request.send_data(Bytes::new(), true).unwrap();
            unread.push(response.await.unwrap().into_body());
        }
        for mut body in unread {
            assert_eq!(read(&mut body).await.unwrap(), "small");
        }
    }
}
