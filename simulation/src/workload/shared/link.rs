//! The connections of MQTT's and AMQP's clients.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{Clients, PAUSE};
use crate::cluster::member_ip;

/// The connect and read timeout, after which a client tries another member.
const SILENCE: Duration = Duration::from_secs(2);

type Decode<T> = fn(&[u8]) -> Option<(T, usize)>;

/// A client connection. Its methods return `None` when the connection must be dropped.
pub(super) struct Link<T> {
    stream: TcpStream,
    input: Vec<u8>,
    decode: Decode<T>,
}

impl<T> Link<T> {
    pub(super) async fn send(&mut self, bytes: &[u8]) -> Option<()> {
        self.stream.write_all(bytes).await.ok()?;
        self.stream.flush().await.ok()
    }

    pub(super) async fn next(&mut self) -> Option<T> {
        loop {
            if let Some((packet, bytes)) = (self.decode)(&self.input) {
                self.input.drain(..bytes);
                return Some(packet);
            }
            let bytes = timeout(SILENCE, self.stream.read_buf(&mut self.input)).await.ok()?;
            bytes.ok().filter(|bytes| *bytes > 0)?;
        }
    }
}

impl Clients {
    /// Runs `talk` on a connection to a random member, reconnecting until it succeeds.
    pub(super) async fn converse<T>(
        &self,
        (port, decode): (u16, Decode<T>),
        mut talk: impl AsyncFnMut(&mut Link<T>) -> Option<()>,
    ) {
        loop {
            let address = format!("{}:{port}", member_ip(self.below(self.cluster.members.len())));
            if let Ok(Ok(stream)) = timeout(SILENCE, TcpStream::connect(&address)).await
                && talk(&mut Link { stream, input: Vec::new(), decode }).await.is_some()
            {
                return;
            }
            sleep(PAUSE).await;
        }
    }
}
