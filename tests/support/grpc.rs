//! Calls of RocketMQ's gRPC protocol that must end as gRPC specifies. The connection and the format are the model's.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use raftmq_model::{Proto, channel};
use tokio::net::TcpStream;

pub const OK: i32 = 20_000;
pub const MESSAGE_NOT_FOUND: i32 = 40_401;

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
pub struct Channel(channel::Channel);

impl Channel {
    pub async fn connect(address: SocketAddr) -> Channel {
        let stream = TcpStream::connect(address).await.unwrap();
        Channel(channel::Channel::over(stream).await.unwrap())
    }

    /// Receives messages.
    pub async fn receive(&self, receive: Receive<'_>) -> Received {
        let began = Instant::now();
        let time = |duration: Duration| Proto::time(duration.as_millis() as i64);
        let broker = Proto::new().with_text(1, receive.broker);
        let request = Proto::new()
            .with(1, Proto::named(receive.group))
            .with(2, Proto::new().with(1, Proto::named(receive.topic)).with(4, broker))
            .with_number(4, receive.batch_size.into())
            .with(5, time(receive.invisible))
            .with(7, time(receive.polling));
        let parts = self.call("ReceiveMessage", &request.0, receive.deadline).await;
        let mut received = Received { code: 0, bodies: Vec::new(), took: began.elapsed() };
        // Each part has either the status or a message.
        for part in parts.into_iter().map(Proto) {
            received.code = part.all(1).next().map_or(received.code, |it| it.number(1) as i32);
            received.bodies.extend(part.all(2).map(|message| message.get(4).0));
        }
        received
    }

    /// Calls a method with an encoded request, and returns the encoded responses.
    pub async fn call(&self, method: &str, request: &[u8], deadline: Duration) -> Vec<Vec<u8>> {
        let metadata = [
            ("grpc-timeout", format!("{}m", deadline.as_millis())),
            ("x-mq-client-id", "test".to_owned()),
        ];
        let mut call = self.0.open(method, &metadata, request, false).await.unwrap();
        call.read(|_| false).await.expect("the call is not reset");
        assert_eq!(call.metadata["grpc-status"], "0", "{:?}", call.metadata);
        call.messages().expect("whole messages that are not compressed")
    }
}
