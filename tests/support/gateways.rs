//! Connections of MQTT and AMQP.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use raftmq_model::{amqp, mqtt};

use super::poll;

/// A generous timeout, because the machine may be busy.
const LIMIT: Duration = Duration::from_secs(60);

/// A connection on which a server sends packets of the type `T`.
pub struct Link<T> {
    stream: TcpStream,
    decode: fn(&[u8]) -> Option<(T, usize)>,
    /// All that the server has sent.
    pub heard: Vec<u8>,
    /// Number of bytes of `heard` already decoded.
    taken: usize,
}

pub type Mqtt = Link<mqtt::Packet>;
pub type Amqp = Link<amqp::Event>;

impl<T> Link<T> {
    pub fn over(stream: TcpStream, decode: fn(&[u8]) -> Option<(T, usize)>) -> Link<T> {
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        stream.set_nodelay(true).unwrap();
        Link { stream, decode, heard: Vec::new(), taken: 0 }
    }

    /// Sends bytes and ignores errors. The next read detects a closed connection.
    pub fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    pub fn ask(&mut self, bytes: &[u8]) -> Option<T> {
        self.send(bytes);
        self.next()
    }
}

impl<T> Iterator for Link<T> {
    type Item = T;

    /// The next packet; none if the connection has ended.
    fn next(&mut self) -> Option<T> {
        loop {
            if let Some((packet, bytes)) = (self.decode)(&self.heard[self.taken..]) {
                self.taken += bytes;
                return Some(packet);
            }
            let mut buffer = [0; 1 << 16];
            let read = self.stream.read(&mut buffer);
            assert!(
                !read.as_ref().is_err_and(|it| it.kind() == std::io::ErrorKind::WouldBlock),
                "no answer"
            );
            self.heard.extend(&buffer[..read.ok().filter(|bytes| *bytes > 0)?]);
        }
    }
}

/// Connects as soon as a leader serves MQTT.
pub fn mqtt_at(address: SocketAddr, connect: mqtt::Connect<'_>) -> Mqtt {
    poll::until("MQTT is served", LIMIT, || {
        let mut link = Link::over(TcpStream::connect(address).unwrap(), mqtt::decode);
        let answer = link.ask(&connect.encode())?;
        std::assert_matches!(answer, mqtt::Packet::Connected(_), "{answer:?}");
        Some(link)
    })
}

/// Connects as soon as a leader serves AMQP, and opens channel 1.
pub fn amqp_at(address: SocketAddr, user: (&str, &str)) -> Amqp {
    poll::until("AMQP is served", LIMIT, || {
        let mut link = Link::over(TcpStream::connect(address).unwrap(), amqp::decode);
        link.send(&amqp::opening(user));
        (0..amqp::OPENING_ANSWERS).try_for_each(|_| link.next().map(drop)).map(|()| link)
    })
}
