//! Remoting, gRPC and HTTP connections that record all bytes from the server, including unsolicited ones.
//!
//! Connections come from 127.0.0.2, so that a rule for a server's address does not match a client.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use raftmq_model::channel::{self, Channel};
use raftmq_model::{Frame, Proto};
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::support::wire::{Wire, hmac_sha1, request_frame, signed};

pub const CLIENT_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
pub const GRPC_OK: i64 = 20_000;
/// A generous timeout, because the machine may be busy.
pub const LIMIT: Duration = Duration::from_secs(60);

/// A user and its password; none for requests that are not signed.
#[derive(Debug, Clone, Copy)]
pub struct Signer<'a>(pub Option<(&'a str, &'a str)>);

impl<'a> Signer<'a> {
    pub const NOBODY: Signer<'static> = Signer(None);

    pub fn of(user: (&'a str, &'a str)) -> Signer<'a> {
        Signer(Some(user))
    }
}

fn runtime() -> Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

async fn connect(from: Ipv4Addr, address: SocketAddr) -> tokio::net::TcpStream {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind((from, 0).into()).unwrap();
    let stream = socket.connect(address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

pub fn blocking(address: SocketAddr) -> BufReader<TcpStream> {
    let stream =
        runtime().block_on(async { connect(CLIENT_ADDRESS, address).await.into_std() }).unwrap();
    stream.set_nonblocking(false).unwrap();
    stream.set_read_timeout(Some(LIMIT)).unwrap();
    BufReader::new(stream)
}

pub struct Remoting {
    wire: Wire,
    /// What the server has sent since this was last emptied.
    pub heard: Vec<u8>,
}

impl Remoting {
    pub fn to(address: SocketAddr) -> Remoting {
        Remoting { wire: Wire::over(blocking(address).into_inner()).unwrap(), heard: Vec::new() }
    }

    /// Sends a request. Until its answer comes, the server's own requests are answered with success.
    pub fn call(&mut self, signer: Signer<'_>, code: i32, fields: Value, body: &[u8]) -> Frame {
        self.tell(signer, code, fields, body);
        self.answer()
    }

    /// Sends a request without waiting for its answer.
    pub fn tell(&mut self, signer: Signer<'_>, code: i32, fields: Value, body: &[u8]) {
        let request = request_frame(code, fields, body);
        let request = if let Some(user) = signer.0 { signed(request, user) } else { request };
        self.wire.send(request).unwrap();
    }

    /// Waits for the next answer.
    pub fn answer(&mut self) -> Frame {
        loop {
            if let Some(answer) = self.read() {
                return answer;
            }
        }
    }

    /// Reads a frame. None if it was a request of the server.
    pub fn read(&mut self) -> Option<Frame> {
        let bytes = self.wire.read_frame().unwrap();
        self.heard.extend(&bytes);
        let (opaque, is_response, frame) = Frame::decode_any(&bytes).unwrap();
        if !is_response && !frame.is_oneway {
            self.wire.write_frame(&Frame::default().encode_response(opaque)).unwrap();
        }
        is_response.then_some(frame)
    }
}

/// A gRPC connection. It makes progress only while one of its methods runs.
pub struct Grpc {
    runtime: Runtime,
    channel: Channel,
}

/// A call whose responses have not all been read.
pub struct OpenCall {
    call: channel::OpenCall,
    /// The bytes so far, with the reason if the call has failed.
    pub heard: Vec<u8>,
}

impl OpenCall {
    /// The code in the first response.
    pub fn code(&self) -> i64 {
        Proto(self.heard.get(5..).unwrap_or_default().to_vec())
            .all(1)
            .next()
            .unwrap_or_default()
            .number(1)
    }
}

impl Grpc {
    pub fn to(address: SocketAddr) -> Grpc {
        Grpc::from(CLIENT_ADDRESS, address)
    }

    pub fn from(from: Ipv4Addr, address: SocketAddr) -> Grpc {
        let runtime = runtime();
        let channel = runtime.block_on(async { Channel::over(connect(from, address).await).await });
        Grpc { runtime, channel: channel.unwrap() }
    }

    /// Begins a call as the client with this id.
    pub fn open(
        &mut self,
        signer: Signer<'_>,
        client: &str,
        method: &str,
        request: &[u8],
    ) -> OpenCall {
        let mut metadata =
            vec![("grpc-timeout", "30S".to_owned()), ("x-mq-client-id", client.to_owned())];
        if let Some((user, secret)) = signer.0 {
            let time = "20260101T000000Z";
            let digest = hmac_sha1(secret, [time.as_bytes()]);
            let digits = Vec::from_iter(digest.iter().map(|byte| format!("{byte:02x}"))).concat();
            let signature = format!("MQv2-HMAC-SHA1 Credential={user}, Signature={digits}");
            metadata.extend([("x-mq-date-time", time.to_owned()), ("authorization", signature)]);
        }
        let open = self.channel.open(method, &metadata, request, method == "Telemetry");
        OpenCall { call: self.runtime.block_on(open).unwrap(), heard: Vec::new() }
    }

    /// Reads until the call ends, `is_enough` says so, or the time is over.
    pub fn read(
        &mut self,
        call: &mut OpenCall,
        limit: Duration,
        is_enough: impl Fn(&[u8]) -> bool,
    ) {
        let OpenCall { call, heard } = call;
        self.runtime.block_on(async { timeout(limit, call.read(is_enough)).await.ok() });
        let reason = call.metadata.get("grpc-message").map_or(&b""[..], |why| why.as_bytes());
        *heard = [&call.body[..], reason].concat();
    }

    /// Makes a call and waits until it ends, or, for `Telemetry`, until its first response.
    pub fn call(
        &mut self,
        signer: Signer<'_>,
        client: &str,
        method: &str,
        request: &[u8],
    ) -> OpenCall {
        let mut call = self.open(signer, client, method, request);
        self.read(&mut call, LIMIT, |heard| method == "Telemetry" && !heard.is_empty());
        call
    }
}

/// A browser at the console. Each call has its own connection, because the console closes idle ones.
pub struct Browser {
    address: SocketAddr,
    token: String,
}

impl Browser {
    /// Tries to sign in.
    pub fn at(address: SocketAddr, signer: Signer<'_>) -> Browser {
        let mut browser = Browser { address, token: String::new() };
        let user = signer.0.map(|(user, secret)| json!({"accessKey": user, "secretKey": secret}));
        let (_, answer) = browser.call("sign-in", json!(user).to_string().as_bytes());
        let answer: Value = serde_json::from_slice(&answer).unwrap();
        browser.token = answer["token"].as_str().unwrap_or_default().to_owned();
        browser
    }

    /// The status and the body of a call's answer.
    pub fn call(&mut self, name: &str, body: &[u8]) -> (u16, Vec<u8>) {
        let head = format!(
            "POST /api/{name} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
             Authorization: Bearer {}\r\nContent-Length: {}\r\n\r\n",
            self.token,
            body.len()
        );
        let mut stream = blocking(self.address);
        stream.get_mut().write_all(&[head.as_bytes(), body].concat()).unwrap();
        let lines = (&mut stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
        let lines = Vec::from_iter(lines);
        let length = lines.iter().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
        let mut answer = vec![0; length.parse().unwrap()];
        stream.read_exact(&mut answer).unwrap();
        (lines[0][9..12].parse().unwrap(), answer)
    }
}
