//! One gRPC connection to `apache.rocketmq.v2.MessagingService`, on which many calls can be open at a time.

use std::net::SocketAddr;

use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::HeaderMap;
use tokio::net::TcpStream;

/// The connection's window. `h2` ends a connection when its unread small frames, counted as 256 bytes each, exceed
/// half of the window. With the default, about 150 responses that arrive together are too many.
const WINDOW_BYTES: u32 = 16 << 20;

/// A connection. It closes when all clones are dropped and no call is left.
#[derive(Clone)]
pub struct Channel {
    requests: SendRequest<Bytes>,
    address: SocketAddr,
}

/// A call whose responses may not all have been read.
pub struct OpenCall {
    requests: SendStream<Bytes>,
    head: Option<ResponseFuture>,
    responses: Option<RecvStream>,
    /// The response bytes so far, with gRPC's framing.
    pub body: Vec<u8>,
    /// The response's headers and, once the call has ended, its trailers.
    pub metadata: HeaderMap,
}

impl Channel {
    /// Begins HTTP/2 on a connection. Requires a Tokio runtime.
    pub async fn over(stream: TcpStream) -> Option<Channel> {
        let address = stream.peer_addr().ok()?;
        stream.set_nodelay(true).ok()?;
        let mut builder = h2::client::Builder::new();
        // With a limit on resets, aborted calls would count as connection errors.
        builder.initial_connection_window_size(WINDOW_BYTES).max_local_error_reset_streams(None);
        let (requests, connection) = builder.handshake(stream).await.ok()?;
        // Ignore the error: the calls on this connection report its failure.
        tokio::spawn(async move { connection.await.ok() });
        Some(Channel { requests, address })
    }

    /// Returns false if the connection has failed.
    pub async fn is_open(&self) -> bool {
        self.requests.clone().ready().await.is_ok()
    }

    /// Begins a call with one encoded request. The client's side of a stream stays open until [`OpenCall::close`].
    pub async fn open(
        &self,
        method: &str,
        metadata: &[(&str, String)],
        request: &[u8],
        is_stream: bool,
    ) -> Option<OpenCall> {
        let uri = format!("http://{}/apache.rocketmq.v2.MessagingService/{method}", self.address);
        let head = http::Request::post(uri)
            .header("content-type", "application/grpc")
            .header("te", "trailers");
        let head = metadata.iter().fold(head, |head, (name, value)| head.header(*name, value));
        let mut ready = self.requests.clone().ready().await.ok()?;
        let (head, mut requests) = ready.send_request(head.body(()).ok()?, false).ok()?;
        // Each message begins with a byte that says whether it is compressed, and its length.
        let length = (request.len() as u32).to_be_bytes();
        requests.send_data([&[0], &length[..], request].concat().into(), !is_stream).ok()?;
        let (body, metadata) = (Vec::new(), HeaderMap::new());
        Some(OpenCall { requests, head: Some(head), responses: None, body, metadata })
    }
}

impl OpenCall {
    /// Reads until the call ends, or `is_enough` accepts the body. Returns `None` if the call is reset or the
    /// connection fails. Cancelling this future loses no byte.
    pub async fn read(&mut self, is_enough: impl Fn(&[u8]) -> bool) -> Option<()> {
        if let Some(head) = &mut self.head {
            let response = head.await;
            self.head = None;
            let (head, responses) = response.ok()?.into_parts();
            (self.metadata, self.responses) = (head.headers, Some(responses));
        }
        while let Some(responses) = self.responses.as_mut().filter(|_| !is_enough(&self.body)) {
            if let Some(part) = responses.data().await {
                let part = part.ok()?;
                responses.flow_control().release_capacity(part.len()).ok()?;
                self.body.extend_from_slice(&part);
            } else {
                self.metadata.extend(responses.trailers().await.ok().flatten().unwrap_or_default());
                self.responses = None;
            }
        }
        Some(())
    }

    /// Ends the client's side of a stream.
    pub fn close(&mut self) -> Option<()> {
        self.requests.send_data(Bytes::new(), true).ok()
    }

    /// The encoded responses so far. Returns `None` if one is truncated or compressed.
    pub fn messages(&self) -> Option<Vec<Vec<u8>>> {
        let (mut rest, mut messages) = (&self.body[..], Vec::new());
        while !rest.is_empty() {
            let [0, length @ ..] = *rest.first_chunk::<5>()? else { return None };
            let framed = rest.split_off(..5 + u32::from_be_bytes(length) as usize)?;
            messages.push(framed[5..].to_vec());
        }
        Some(messages)
    }
}
