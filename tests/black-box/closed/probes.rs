//! Tries every protocol on a port, as a client without an account.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use raftmq_model::{Proto, amqp, channel};
use raftmq_net::remoting::{FrameLimits, RemotingCommand, frame};
use raftmq_protocol::code::{request, response};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{ClientConfig, DigitallySignedStruct, Error, SignatureScheme};

const LIMIT: Duration = Duration::from_secs(60);

/// What a port has answered in a protocol that it speaks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// With the text of the answer.
    Refused(String),
    /// With the protocol's name.
    Served(&'static str),
}

/// The names that a member of the group knows.
#[derive(Debug, Clone, Default)]
pub struct GroupNames {
    pub cluster: String,
    pub group: String,
    pub raft_id: i64,
}

/// Returns the verdicts in plain text and over TLS. There is none if the port answers no protocol that way.
pub async fn all(address: SocketAddr, names: GroupNames) -> [Option<Verdict>; 2] {
    let first_verdict = async |is_tls| {
        let (port, mut probes) = (Port { address, is_tls }, JoinSet::new());
        probes.spawn(port.remoting());
        probes.spawn(port.grpc());
        probes.spawn(port.mqtt());
        probes.spawn(port.amqp());
        probes.spawn(port.http());
        probes.spawn(port.raft(names.clone()));
        // A port may wait long for the rest of what it takes for a request of its own protocol.
        while let Some(ended) = probes.join_next().await {
            if let Some(verdict) = ended.unwrap() {
                return Some(verdict);
            }
        }
        None
    };
    let both = async { tokio::join!(first_verdict(false), first_verdict(true)).into() };
    tokio::time::timeout(LIMIT, both).await.expect("the port answers, or closes the connections")
}

#[derive(Clone, Copy)]
struct Port {
    address: SocketAddr,
    is_tls: bool,
}

pub fn http_request(line: &str, body: &str) -> String {
    format!(
        "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

fn refused(answer: &[u8]) -> Verdict {
    Verdict::Refused(String::from_utf8_lossy(answer).into_owned())
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|it| it == part)
}

/// Sends bytes, and reads until `judge` has a result for all that has arrived.
async fn ask<T>(
    stream: &mut TcpStream,
    sent: &[u8],
    mut judge: impl FnMut(&[u8]) -> Option<T>,
) -> Option<T> {
    stream.write_all(sent).await.ok()?;
    let mut answer = Vec::new();
    loop {
        stream.read_buf(&mut answer).await.ok().filter(|count| *count > 0)?;
        if let Some(result) = judge(&answer) {
            return Some(result);
        }
    }
}

impl Port {
    /// Connects. With TLS, the returned connection leads through a tunnel, so that the probes need not know.
    async fn connect(self) -> Option<TcpStream> {
        let stream = TcpStream::connect(self.address).await.expect("the port is reachable");
        if !self.is_tls {
            return Some(stream);
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(provider()));
        let verifier = builder.with_safe_default_protocol_versions().unwrap().dangerous();
        let config = verifier.with_custom_certificate_verifier(Arc::new(AnyServer));
        let connector = TlsConnector::from(Arc::new(config.with_no_client_auth()));
        let mut secured = connector.connect(self.address.ip().into(), stream).await.ok()?;
        let tunnel = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(tunnel.local_addr().unwrap()).await.unwrap();
        let mut far = tunnel.accept().await.unwrap().0;
        tokio::spawn(async move { copy_bidirectional(&mut far, &mut secured).await });
        Some(near)
    }

    /// Reads and changes something that brokers have, and something that name servers have.
    async fn remoting(self) -> Option<Verdict> {
        let fields = [
            ("topic", "TBW102"),
            ("readQueueNums", "1"),
            ("writeQueueNums", "1"),
            ("perm", "6"),
            ("namespace", "n"),
            ("key", "k"),
            ("value", "v"),
        ];
        let (mut stream, mut verdict) = (self.connect().await?, None);
        for code in [
            request::GET_BROKER_CONFIG,
            request::GET_ALL_TOPIC_CONFIG,
            request::UPDATE_AND_CREATE_TOPIC,
            request::GET_BROKER_CLUSTER_INFO,
            request::GET_ROUTEINFO_BY_TOPIC,
            request::PUT_KV_CONFIG,
        ] {
            let (command, mut bytes) = (RemotingCommand::request(code), BytesMut::new());
            let command = fields.iter().fold(command, |it, (key, value)| it.with_ext(key, *value));
            frame::encode(&command, &mut bytes);
            let decode = |it: &[u8]| frame::decode(&mut it.into(), &FrameLimits::default()).ok()?;
            let Some(answer) = ask(&mut stream, &bytes, decode).await else { break };
            match answer.code {
                response::SUCCESS => return Some(Verdict::Served("remoting")),
                response::NO_PERMISSION => verdict = answer.remark.map(|it| refused(it.as_bytes())),
                _ => {}
            }
        }
        verdict
    }

    async fn grpc(self) -> Option<Verdict> {
        let channel = channel::Channel::over(self.connect().await?).await?;
        let address = Proto::new().with_text(1, "10.77.0.10").with_number(2, 8081);
        let endpoints = Proto::new().with_number(1, 1).with(2, address);
        let query = Proto::new().with(1, Proto::named("Orders")).with(2, endpoints);
        let metadata = [("x-mq-client-id", "stranger".to_owned())];
        let mut call = channel.open("QueryRoute", &metadata, &query.0, false).await?;
        call.read(|_| false).await?;
        if ["7", "16"].contains(&call.metadata.get("grpc-status")?.to_str().ok()?) {
            return Some(refused(call.metadata["grpc-message"].as_bytes()));
        }
        let status = Proto(call.messages()?.pop()?).get(1);
        match status.number(1) {
            // The route, or that the topic has none.
            20_000 | 40_402 => Some(Verdict::Served("gRPC")),
            40_100..40_400 => Some(Verdict::Refused(status.text(2))),
            _ => None,
        }
    }

    /// Connects with version 5, first directly and then over WebSocket.
    async fn mqtt(self) -> Option<Verdict> {
        const CONNECT: &[u8] = b"\x10\x0d\0\x04MQTT\x05\x02\0\0\0\0\0";
        const UPGRADE: &[u8] =
            b"GET /mqtt HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
            Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
        let judge = |ack: &[u8]| {
            let (length, rest) = match ack {
                [0x20, length @ ..0x80, rest @ ..] => (usize::from(*length), rest),
                [0x20, low, high, rest @ ..] => {
                    (usize::from(low & 0x7f) | usize::from(*high) << 7, rest)
                }
                _ => return None,
            };
            Some(match rest.get(..length)? {
                [_, 0, ..] => Verdict::Served("MQTT"),
                other => refused(other),
            })
        };
        let direct = ask(&mut self.connect().await?, CONNECT, judge).await?;
        let mut stream = self.connect().await?;
        ask(&mut stream, UPGRADE, |it| it.ends_with(b"\r\n\r\n").then_some(())).await?;
        // A binary message with a mask of zeros.
        let message = [&[0x82, 0x80 | CONNECT.len() as u8, 0, 0, 0, 0], CONNECT].concat();
        let unwrap = |it: &[u8]| judge(it.get(if *it.get(1)? == 126 { 4 } else { 2 }..)?);
        Some(direct.max(ask(&mut stream, &message, unwrap).await?))
    }

    async fn amqp(self) -> Option<Verdict> {
        const TUNE: &[u8] = &[0, 10, 0, 30];
        let judge = |it: &[u8]| match contains(it, TUNE) {
            true => Some(Verdict::Served("AMQP")),
            false => {
                (contains(it, b"ACCESS_REFUSED") && it.ends_with(&[0xce])).then(|| refused(it))
            }
        };
        ask(&mut self.connect().await?, &amqp::opening(("guest", "guest")), judge).await
    }

    /// Reads the metrics, and signs in at the console without a user and with an invented one.
    async fn http(self) -> Option<Verdict> {
        let mut verdict = None;
        for (line, body) in [
            ("GET /metrics", ""),
            ("POST /api/sign-in", "null"),
            ("POST /api/sign-in", r#"{"accessKey":"anybody","secretKey":"anything"}"#),
        ] {
            let (mut stream, mut answer) = (self.connect().await?, Vec::new());
            stream.write_all(http_request(line, body).as_bytes()).await.ok()?;
            stream.read_to_end(&mut answer).await.ok()?;
            match answer.strip_prefix(b"HTTP/1.1 ")?.get(..3)? {
                b"200" => return Some(Verdict::Served("HTTP")),
                b"401" | b"403" => verdict = Some(refused(&answer)),
                _ => {}
            }
        }
        verdict
    }

    /// Greets as a further member. Whoever is taken for one of the group is told its history, even with a refusal.
    async fn raft(self, names: GroupNames) -> Option<Verdict> {
        const MAGIC: &[u8] = b"\x0dqmar";
        let hello = Proto(MAGIC.to_vec()).with_number(2, 2).with_text(3, &names.cluster);
        let hello =
            hello.with_text(4, &names.group).with_number(5, 9).with_number(6, names.raft_id);
        let frame = [&(hello.0.len() as u32).to_be_bytes(), &hello.0[..]].concat();
        let judge = |answer: &[u8]| {
            let (length, rest) = answer.split_first_chunk()?;
            let welcome = rest.get(..u32::from_be_bytes(*length) as usize)?;
            let welcome = Proto(welcome.strip_prefix(MAGIC)?.to_vec());
            Some(match welcome.all(12).chain(welcome.all(14)).next() {
                Some(_) => Verdict::Served("Raft"),
                None => Verdict::Refused(welcome.text(5)),
            })
        };
        ask(&mut self.connect().await?, &frame, judge).await
    }
}

#[allow(deprecated, reason = "the servers use this provider too")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// The servers generate their certificates, so the client cannot verify them.
#[derive(Debug)]
struct AnyServer;

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}
