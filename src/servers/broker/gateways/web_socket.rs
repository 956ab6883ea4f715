//! MQTT over WebSocket. Binary messages carry the MQTT byte stream, and need not align with packet boundaries.
//!
//! Invariant: a WebSocket message is no larger than the largest MQTT packet.

use std::io::{self, Cursor};

use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use http::HeaderValue;
use http::header::SEC_WEBSOCKET_PROTOCOL;
use raftmq_net::tls::Stream;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::{ErrorResponse, Request, Response};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, accept_hdr_async_with_config};

use super::port::{Inlet, Outlet};

/// The WebSocket subprotocol names for MQTT. MQTT 3.1 clients use the second.
const PROTOCOLS: [&str; 2] = ["mqtt", "mqttv3.1"];
const BUFFER_BYTES: usize = 4 << 10;
/// Allowance for a packet's overhead beyond its payload.
const PACKET_ROOM_BYTES: usize = 256 << 10;

/// Completes the handshake that begins with `first`.
pub(super) async fn accept(
    first: Bytes,
    stream: Stream,
    payload_bytes_max: usize,
) -> io::Result<(impl Inlet, impl Outlet)> {
    let (inlet, outlet) = tokio::io::split(stream);
    let stream = tokio::io::join(Cursor::new(first).chain(inlet), outlet);
    let bytes_max = Some(payload_bytes_max + PACKET_ROOM_BYTES);
    let config = WebSocketConfig::default().read_buffer_size(BUFFER_BYTES).write_buffer_size(0);
    let config = config.max_message_size(bytes_max).max_frame_size(bytes_max);
    let socket = accept_hdr_async_with_config(stream, choose_protocol, Some(config)).await;
    let (outlet, inlet) = socket.map_err(io::Error::other)?.split();
    Ok((inlet, outlet))
}

#[allow(clippy::result_large_err, reason = "the library asks for this type")]
fn choose_protocol(request: &Request, mut response: Response) -> Result<Response, ErrorResponse> {
    let lists = request.headers().get_all(SEC_WEBSOCKET_PROTOCOL).iter();
    let offered = Vec::from_iter(
        lists.filter_map(|list| list.to_str().ok()).flat_map(|list| list.split(',')),
    );
    if let Some(name) =
        PROTOCOLS.into_iter().find(|name| offered.iter().any(|it| it.trim() == *name))
    {
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(name));
    }
    Ok(response)
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Inlet for SplitStream<WebSocketStream<S>> {
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            match futures_util::StreamExt::next(self).await?.ok()? {
                Message::Binary(bytes) => return Some(bytes),
                Message::Ping(_) | Message::Pong(_) => {}
                _ => return None,
            }
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Outlet for SplitSink<WebSocketStream<S>, Message> {
    async fn put(&mut self, bytes: Bytes) -> io::Result<()> {
        self.send(Message::Binary(bytes)).await.map_err(io::Error::other)
    }

    async fn close(&mut self) {
        // Ignore errors: the connection is dropped next anyway.
        let _ = futures_util::SinkExt::close(self).await;
    }
}
