//! Remoting, gRPC and HTTP connections that record all bytes from the server, including unsolicited ones.
//!
//! Invariant: connections come from 127.0.0.2, so that a rule for a server's address does not match a client.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use hmac::{Hmac, KeyInit as _, Mac as _};
use raftmq_model::{Frame, Proto};
use serde_json::{Value, json};
use sha1::Sha1;
use tokio::runtime::Runtime;
use tokio::time::timeout;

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

fn hmac(secret: &str, parts: &[&[u8]]) -> Vec<u8> {
    let mut digest = Hmac::<Sha1>::new_from_slice(secret.as_bytes()).unwrap();
    parts.iter().for_each(|part| digest.update(part));
    digest.finalize().into_bytes().to_vec()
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
    stream: BufReader<TcpStream>,
    opaque: i64,
    /// What the server has sent since this was last emptied.
    pub heard: Vec<u8>,
}

impl Remoting {
    pub fn to(address: SocketAddr) -> Remoting {
        Remoting { stream: blocking(address), opaque: 0, heard: Vec::new() }
    }

    /// Sends a request. Until its answer comes, the server's own requests are answered with success.
    pub fn call(&mut self, signer: Signer<'_>, code: i32, fields: Value, body: &[u8]) -> Frame {
        let Value::Object(fields) = fields else { panic!("{fields} is no object") };
        let text =
            |value: Value| if let Value::String(text) = value { text } else { value.to_string() };
        let fields = fields.into_iter().map(|(name, value)| (name, text(value))).collect();
        let mut request = Frame { code, fields, body: body.to_vec(), ..Frame::default() };
        if let Some((user, secret)) = signer.0 {
            request.fields.insert("AccessKey".into(), user.into());
            let parts = Vec::from_iter(request.fields.values().map(String::as_bytes).chain([body]));
            let signature = BASE64_STANDARD.encode(hmac(secret, &parts));
            request.fields.insert("Signature".into(), signature);
        }
        self.opaque += 1;
        self.stream.get_mut().write_all(&request.encode(self.opaque)).unwrap();
        loop {
            if let Some(answer) = self.read() {
                return answer;
            }
        }
    }

    /// Reads a frame. None if it was a request of the server.
    pub fn read(&mut self) -> Option<Frame> {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).unwrap();
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut frame).unwrap();
        self.heard.extend(&frame);
        if let Some((_, answer)) = Frame::decode(&frame) {
            return Some(answer);
        }
        let header_bytes = u32::from_be_bytes(frame[..4].try_into().unwrap()) as usize;
        let asked: Value = serde_json::from_slice(&frame[4..4 + header_bytes]).unwrap();
        if asked["flag"] == 0 {
            let header = json!({"code": 0, "flag": 1, "opaque": asked["opaque"]}).to_string();
            let lengths =
                [header.len() + 4, header.len()].map(|bytes| (bytes as u32).to_be_bytes());
            self.stream
                .get_mut()
                .write_all(&[&lengths.concat(), header.as_bytes()].concat())
                .unwrap();
        }
        None
    }
}

/// A gRPC connection. It makes progress only while one of its methods runs.
pub struct Grpc {
    runtime: Runtime,
    requests: SendRequest<Bytes>,
    address: SocketAddr,
}

/// A call whose responses have not all been read.
pub struct OpenCall {
    head: Option<ResponseFuture>,
    body: Option<RecvStream>,
    _request: SendStream<Bytes>,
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
        let requests = runtime.block_on(async {
            let mut builder = h2::client::Builder::new();
            // Otherwise aborted calls count as connection errors.
            builder.initial_connection_window_size(16 << 20).max_local_error_reset_streams(None);
            let (requests, connection) =
                builder.handshake(connect(from, address).await).await.unwrap();
            tokio::spawn(async move { connection.await.ok() });
            requests
        });
        Grpc { runtime, requests, address }
    }

    /// Begins a call as the client with this id.
    pub fn open(
        &mut self,
        signer: Signer<'_>,
        client: &str,
        method: &str,
        request: &[u8],
    ) -> OpenCall {
        let uri = format!("http://{}/apache.rocketmq.v2.MessagingService/{method}", self.address);
        let mut head = http::Request::post(uri)
            .header("content-type", "application/grpc")
            .header("grpc-timeout", "30S")
            .header("x-mq-client-id", client);
        if let Some((user, secret)) = signer.0 {
            let time = "20260101T000000Z";
            let digits: Vec<_> =
                hmac(secret, &[time.as_bytes()]).iter().map(|byte| format!("{byte:02x}")).collect();
            let signed = format!("MQv2-HMAC-SHA1 Credential={user}, Signature={}", digits.concat());
            head = head.header("x-mq-date-time", time).header("authorization", signed);
        }
        let framed = [&[0], &(request.len() as u32).to_be_bytes()[..], request].concat();
        self.runtime.block_on(async {
            let mut requests = self.requests.clone().ready().await.unwrap();
            let (head, mut sent) = requests.send_request(head.body(()).unwrap(), false).unwrap();
            sent.send_data(framed.into(), method != "Telemetry").unwrap();
            OpenCall { head: Some(head), body: None, _request: sent, heard: Vec::new() }
        })
    }

    /// Reads until the call ends, `is_enough` says so, or the time is over.
    pub fn read(
        &mut self,
        call: &mut OpenCall,
        limit: Duration,
        is_enough: impl Fn(&[u8]) -> bool,
    ) {
        let read = async {
            if let Some(head) = &mut call.head {
                let response = head.await;
                call.head = None;
                let (head, body) = response.ok()?.into_parts();
                call.heard.extend(
                    head.headers.get("grpc-message").map_or(&b""[..], |why| why.as_bytes()),
                );
                call.body = Some(body);
            }
            let body = call.body.as_mut()?;
            while !is_enough(&call.heard) {
                let Some(part) = body.data().await else {
                    call.heard.extend(body.trailers().await.ok()??.get("grpc-message")?.as_bytes());
                    break;
                };
                let part = part.ok()?;
                body.flow_control().release_capacity(part.len()).ok()?;
                call.heard.extend(part);
            }
            Some(())
        };
        self.runtime.block_on(async { timeout(limit, read).await.ok() });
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

/// A browser at the console.
pub struct Browser {
    stream: BufReader<TcpStream>,
    token: String,
}

impl Browser {
    /// Tries to sign in.
    pub fn at(address: SocketAddr, signer: Signer<'_>) -> Browser {
        let mut browser = Browser { stream: blocking(address), token: String::new() };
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
        self.stream.get_mut().write_all(&[head.as_bytes(), body].concat()).unwrap();
        let lines =
            (&mut self.stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
        let lines = Vec::from_iter(lines);
        let length = lines.iter().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
        let mut answer = vec![0; length.parse().unwrap()];
        self.stream.read_exact(&mut answer).unwrap();
        (lines[0][9..12].parse().unwrap(), answer)
    }
}
