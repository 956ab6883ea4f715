//! A minimal client of RocketMQ's gRPC protocol. It makes many calls at a time on one connection.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};

pub const OK: i32 = 20_000;
pub const MESSAGE_NOT_FOUND: i32 = 40_401;
/// The connection's window. `h2` ends a connection when its unread small frames, counted as 256 bytes each, exceed
/// half of the window. With the default, about 150 responses that arrive together are too many.
const WINDOW_BYTES: u32 = 4 << 20;

#[derive(Clone, PartialEq, prost::Message)]
struct Resource {
    #[prost(string, tag = "2")]
    name: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Broker {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Queue {
    #[prost(message, optional, tag = "1")]
    topic: Option<Resource>,
    #[prost(message, optional, tag = "4")]
    broker: Option<Broker>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Seconds {
    #[prost(uint64, tag = "1")]
    seconds: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Request {
    #[prost(message, optional, tag = "1")]
    group: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    queue: Option<Queue>,
    #[prost(int32, tag = "4")]
    batch_size: i32,
    #[prost(message, optional, tag = "5")]
    invisible: Option<Seconds>,
    #[prost(message, optional, tag = "7")]
    polling: Option<Seconds>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Status {
    #[prost(int32, tag = "1")]
    code: i32,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Message {
    #[prost(bytes = "vec", tag = "4")]
    body: Vec<u8>,
}

/// One message of the response. It has one of these fields.
#[derive(Clone, PartialEq, prost::Message)]
struct Part {
    #[prost(message, optional, tag = "1")]
    status: Option<Status>,
    #[prost(message, optional, tag = "2")]
    message: Option<Message>,
}

/// A call that receives messages.
#[derive(Debug, Clone, Copy)]
pub struct Receive<'a> {
    pub group: &'a str,
    pub topic: &'a str,
    pub broker: &'a str,
    pub batch_size: i32,
    pub invisible: Duration,
    /// How long the server waits for messages.
    pub polling: Duration,
    /// How long the client waits for the end of the call.
    pub deadline: Duration,
}

/// The result of a call.
#[derive(Debug)]
pub struct Received {
    pub code: i32,
    pub bodies: Vec<Vec<u8>>,
    pub took: Duration,
}

/// A connection. It closes when all clones are dropped and no call is left.
#[derive(Clone)]
pub struct Channel {
    requests: SendRequest<Bytes>,
    address: SocketAddr,
}

impl Channel {
    pub async fn connect(address: SocketAddr) -> Channel {
        let stream = tokio::net::TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let handshake = h2::client::Builder::new()
            .initial_connection_window_size(WINDOW_BYTES)
            .handshake(stream);
        let (requests, connection) = handshake.await.unwrap();
        // Connection errors surface in the calls, so they are ignored here.
        tokio::spawn(async move { connection.await.ok() });
        Channel { requests, address }
    }

    /// Receives messages. Panics if the call does not end as gRPC specifies.
    pub async fn receive(&self, receive: Receive<'_>) -> Received {
        let began = Instant::now();
        let parts: Vec<Part> =
            self.call("ReceiveMessage", &request_of(receive), receive.deadline).await;
        let mut received = Received { code: 0, bodies: Vec::new(), took: began.elapsed() };
        for part in parts {
            received.code = part.status.map_or(received.code, |status| status.code);
            received.bodies.extend(part.message.map(|message| message.body));
        }
        received
    }

    /// Calls a method, and returns the messages of its response.
    pub async fn call<R: prost::Message + Default>(
        &self,
        method: &str,
        request: &impl prost::Message,
        deadline: Duration,
    ) -> Vec<R> {
        let (head, mut response) =
            self.open(method, request, deadline).await.await.unwrap().into_parts();
        let mut content = BytesMut::new();
        while let Some(part) = response.data().await {
            let part = part.unwrap();
            response.flow_control().release_capacity(part.len()).unwrap();
            content.extend_from_slice(&part);
        }
        let trailers = response.trailers().await.unwrap().unwrap_or(head.headers);
        assert_eq!(trailers["grpc-status"], "0", "{trailers:?}");
        let mut messages = Vec::new();
        while !content.is_empty() {
            assert_eq!(content.get_u8(), 0, "not compressed");
            let length = content.get_u32() as usize;
            messages.push(R::decode(content.split_to(length)).unwrap());
        }
        messages
    }

    async fn open(
        &self,
        method: &str,
        request: &impl prost::Message,
        deadline: Duration,
    ) -> ResponseFuture {
        let call = format!("apache.rocketmq.v2.MessagingService/{method}");
        let head = http::Request::post(format!("http://{}/{call}", self.address))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("grpc-timeout", format!("{}m", deadline.as_millis()))
            .header("x-mq-client-id", "test");
        let head = head.body(()).unwrap();
        let mut requests = self.requests.clone().ready().await.unwrap();
        let (response, mut body) = requests.send_request(head, false).unwrap();
        // Each message begins with a byte that says whether it is compressed, and its length.
        let mut frame = BytesMut::new();
        frame.put_u8(0);
        frame.put_u32(request.encoded_len() as u32);
        request.encode(&mut frame).unwrap();
        body.send_data(frame.freeze(), true).unwrap();
        response
    }
}

fn request_of(receive: Receive<'_>) -> Request {
    let named = |name: &str| Some(Resource { name: name.to_owned() });
    let broker = Some(Broker { name: receive.broker.to_owned() });
    Request {
        group: named(receive.group),
        queue: Some(Queue { topic: named(receive.topic), broker }),
        batch_size: receive.batch_size,
        invisible: Some(Seconds { seconds: receive.invisible.as_secs() }),
        polling: Some(Seconds { seconds: receive.polling.as_secs() }),
    }
}
