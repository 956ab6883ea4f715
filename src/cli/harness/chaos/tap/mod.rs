//! Reads the application's connections, reports their messages to [`Traffic`](super::traffic::Traffic), and carries out
//! the faults that hit them. The brokers know nothing of it.
//!
//! Invariant: what no fault hits is forwarded unchanged, also if it cannot be decoded.

mod amqp;
mod grpc;
mod mqtt;
mod remoting;

use std::io;

use bytes::{Bytes, BytesMut};
use raftmq_config::BrokerConfig;
use raftmq_net::tls::{Dialer, Port, Stream};
use raftmq_net::tls_settings::{CertificateFiles, ClientAuth, TlsMode};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::net::TcpStream;

use super::journal::Protocol;
use super::traffic::SharedTraffic;

/// A longer frame ends its connection. It is above what a broker takes by default.
const FRAME_BYTES_MAX: usize = 256 << 20;
/// No more is read while this much waits to be written.
const BUFFER_BYTES: usize = 64 << 10;
const REFUSAL: &str = "raftmq chaos refuses this send";

/// The tap of one port.
#[derive(Clone)]
pub(super) struct Tap {
    protocol: Protocol,
    broker_name: String,
    /// Ends TLS with the member's own settings.
    port: Option<Port>,
    dialer: Option<Dialer>,
    /// A gateway takes the user from the client's certificate, which the tap cannot present.
    needs_certificate: bool,
    pub traffic: SharedTraffic,
}

/// What a tap writes.
#[derive(Default)]
struct Output {
    to_broker: BytesMut,
    to_application: BytesMut,
    /// Ends the connection once the rest is written.
    closes: bool,
}

/// A protocol whose frames follow each other in a byte stream.
trait Framed {
    /// The length of the first frame, as soon as `input` shows it.
    fn frame_bytes(&mut self, input: &[u8]) -> Option<usize>;
    fn on_application(&mut self, frame: Bytes, output: &mut Output);
    fn on_broker(&mut self, frame: Bytes, output: &mut Output);
}

impl Tap {
    pub(super) fn new(
        protocol: Protocol,
        config: &BrokerConfig,
        traffic: &SharedTraffic,
    ) -> io::Result<Tap> {
        let rules = config.tls_rules().with_key_password(
            &config.tls_key_path,
            "tlsKeyPassword",
            &config.tls_key_password,
        );
        let own = CertificateFiles::given(&config.tls_cert_path, &config.tls_key_path);
        let is_gateway = matches!(protocol, Protocol::Mqtt | Protocol::Amqp);
        Ok(Tap {
            protocol,
            broker_name: config.broker_name.clone(),
            needs_certificate: is_gateway && rules.settings.client_auth != ClientAuth::None,
            dialer: match (rules.settings.mode, rules.settings.dialing.clone().unwrap_or_default())
            {
                (TlsMode::Enforcing, mut settings) => {
                    // The server is this run's own, and its gRPC port may have a certificate of another authority.
                    settings.authorities = None;
                    Some(Dialer::skipping_verification(&settings, &rules.key_passwords)?)
                }
                _ => None,
            },
            port: match protocol {
                Protocol::Grpc => Some(Port::for_grpc(rules, own)?),
                _ => Port::for_remoting(rules)?,
            },
            traffic: traffic.clone(),
        })
    }

    /// Returns whether a new connection of the application can be read, and records it if not.
    pub(super) fn takes_connection(&self) -> bool {
        let mut traffic = self.traffic.lock();
        if self.needs_certificate {
            traffic.unreadable = Some("MQTT or AMQP with client certificates");
        }
        !self.needs_certificate && traffic.output.is_some()
    }

    pub(super) async fn secure(&self, broker: TcpStream) -> io::Result<Stream> {
        match &self.dialer {
            Some(dialer) => dialer.secure("localhost", broker).await,
            None => Ok(broker.into()),
        }
    }

    /// Serves a connection until either side ends it.
    pub(super) async fn run(self, application: TcpStream, broker: DuplexStream) -> Option<()> {
        let application = match &self.port {
            Some(port) => port.open(application).await.ok()?,
            None => application.into(),
        };
        match self.protocol {
            Protocol::Grpc => grpc::serve(application, broker, self.traffic).await,
            Protocol::Remoting => {
                pump(application, broker, remoting::Remoting::new(self.traffic, self.broker_name))
                    .await
            }
            Protocol::Mqtt => pump(application, broker, mqtt::Mqtt::new(self.traffic)).await,
            Protocol::Amqp => pump(application, broker, amqp::Amqp::new(self.traffic)).await,
        }
    }
}

async fn pump(application: Stream, broker: DuplexStream, mut tap: impl Framed) -> Option<()> {
    let ((mut from_application, mut to_application), (mut from_broker, mut to_broker)) =
        (tokio::io::split(application), tokio::io::split(broker));
    let (mut requests, mut responses, mut output) =
        (BytesMut::new(), BytesMut::new(), Output::default());
    let mut is_flushed = true;
    loop {
        let Output { to_broker: up, to_application: down, closes } = &mut output;
        let has_room = !*closes && down.len() < BUFFER_BYTES;
        tokio::select! {
            biased;
            written = to_broker.write_buf(up), if !up.is_empty() => if written.is_err() {
                up.clear();
            },
            () = write(&mut to_application, down, &mut is_flushed), if !down.is_empty() || !is_flushed => {}
            is_open = read(&mut from_broker, &mut responses), if has_room => *closes = !is_open,
            is_open = read(&mut from_application, &mut requests), if has_room && up.len() < BUFFER_BYTES => {
                *closes = !is_open;
            }
            else => return to_application.shutdown().await.ok(),
        }
        while let Some(frame) = next_frame(&mut tap, &mut requests).filter(|_| !output.closes) {
            tap.on_application(frame, &mut output);
        }
        while let Some(frame) = next_frame(&mut tap, &mut responses).filter(|_| !output.closes) {
            tap.on_broker(frame, &mut output);
        }
    }
}

fn next_frame(tap: &mut impl Framed, input: &mut BytesMut) -> Option<Bytes> {
    let bytes = tap.frame_bytes(input).filter(|bytes| (1..=input.len()).contains(bytes))?;
    Some(input.split_to(bytes).freeze())
}

async fn read(from: &mut (impl AsyncRead + Unpin), input: &mut BytesMut) -> bool {
    input.reserve(BUFFER_BYTES / 16);
    from.read_buf(input).await.is_ok_and(|bytes| bytes > 0) && input.len() <= FRAME_BYTES_MAX
}

/// Writes and flushes, and can be cancelled. After an error, the peer's last frames can still be read.
async fn write(to: &mut (impl AsyncWrite + Unpin), output: &mut BytesMut, is_flushed: &mut bool) {
    *is_flushed = false;
    let _ = to.write_all_buf(output).await.and(to.flush().await);
    output.clear();
    *is_flushed = true;
}
