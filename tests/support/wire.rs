//! A blocking connection of RocketMQ's remoting protocol, with pipelined requests. The formats are the model's.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use raftmq_model::{Frame, StoredRecord};
use serde_json::{Value, json};
use sha1::Sha1;

pub const SUCCESS: i32 = 0;
pub const PULL_NOT_FOUND: i32 = 19;
const SEND_MESSAGE_V2: i32 = 310;
const PULL_MESSAGE: i32 = 11;
const UPDATE_AND_CREATE_TOPIC: i32 = 17;
const GET_MAX_OFFSET: i32 = 30;
const GET_MIN_OFFSET: i32 = 31;
const GET_BROKER_CLUSTER_INFO: i32 = 106;
/// A generous timeout, because the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Wire {
    reader: BufReader<TcpStream>,
    opaque: i32,
    /// The value of the `language` field in request headers: `JAVA` or `GO`.
    pub language: &'static str,
}

#[derive(Debug)]
pub struct Answer {
    pub opaque: i32,
    pub code: i32,
    pub remark: String,
    pub ext: BTreeMap<String, String>,
    pub body: Vec<u8>,
}

/// A stored message as a pull returns it.
#[derive(Debug, PartialEq, Eq)]
pub struct Record {
    pub queue_id: i32,
    pub queue_offset: i64,
    pub position: i64,
    pub store_timestamp_ms: i64,
    pub body: Vec<u8>,
}

impl Wire {
    pub fn connect(address: SocketAddr) -> io::Result<Wire> {
        Wire::over(TcpStream::connect_timeout(&address, TIMEOUT)?)
    }

    pub fn over(stream: TcpStream) -> io::Result<Wire> {
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Wire { reader: BufReader::with_capacity(1 << 16, stream), opaque: 0, language: "JAVA" })
    }

    /// Writes one request and returns its opaque. Read the answer with `receive`.
    pub fn request(&mut self, code: i32, ext: Value, body: &[u8]) -> io::Result<i32> {
        self.send(request_frame(code, ext, body))
    }

    /// Like `request`, with a complete frame.
    pub fn send(&mut self, request: Frame) -> io::Result<i32> {
        self.opaque += 1;
        let request = Frame { is_from_go: self.language == "GO", ..request };
        self.write_frame(&request.encode(self.opaque.into()))?;
        Ok(self.opaque)
    }

    /// Writes an encoded frame.
    pub fn write_frame(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.reader.get_mut().write_all(bytes)
    }

    /// Reads the bytes of the next frame, without their length prefix.
    pub fn read_frame(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.reader.read_exact(&mut length)?;
        let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
        self.reader.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    /// Reads the next answer, or the next request of the broker.
    pub fn receive(&mut self) -> io::Result<Answer> {
        let decoded = Frame::decode_any(&self.read_frame()?);
        let (opaque, _, Frame { code, remark, fields, body, .. }) =
            decoded.expect("a JSON request gets a JSON answer, whose fields are strings");
        Ok(Answer { opaque: opaque as i32, code, remark, ext: fields, body })
    }

    pub fn call(&mut self, code: i32, ext: Value, body: &[u8]) -> io::Result<Answer> {
        self.exchange(request_frame(code, ext, body))
    }

    fn exchange(&mut self, request: Frame) -> io::Result<Answer> {
        let opaque = self.send(request)?;
        let answer = self.receive()?;
        assert_eq!(answer.opaque, opaque, "an answer carries its request's opaque");
        Ok(answer)
    }

    /// Sends a request that is signed as a user, and waits for the answer.
    pub fn call_as(
        &mut self,
        user: (&str, &str),
        code: i32,
        ext: Value,
        body: &[u8],
    ) -> io::Result<Answer> {
        self.exchange(signed(request_frame(code, ext, body), user))
    }

    pub fn create_topic(&mut self, topic: &str, queues: i32) -> io::Result<()> {
        let ext = json!({
            "topic": topic, "defaultTopic": "TBW102", "readQueueNums": queues.to_string(),
            "writeQueueNums": queues.to_string(), "perm": "6", "topicFilterType": "SINGLE_TAG",
            "topicSysFlag": "0", "order": "false",
        });
        self.call(UPDATE_AND_CREATE_TOPIC, ext, b"")?.succeeded().map(drop)
    }

    /// Sends a message without waiting for the answer, which has `queueId` and `queueOffset`.
    pub fn request_send(&mut self, topic: &str, queue: i32, body: &[u8]) -> io::Result<i32> {
        self.request_send_with(topic, queue, &[("TAGS", "T")], body)
    }

    /// Like `request_send`, with custom properties.
    pub fn request_send_with(
        &mut self,
        topic: &str,
        queue: i32,
        properties: &[(&str, &str)],
        body: &[u8],
    ) -> io::Result<i32> {
        let property = |(name, value): &(&str, &str)| format!("{name}\u{1}{value}\u{2}");
        let properties: String = properties.iter().map(property).collect();
        let ext = json!({
            "a": "load", "b": topic, "c": "TBW102", "d": "4", "e": queue.to_string(), "f": "0",
            "g": "1700000000000", "h": "0", "i": properties, "j": "0", "k": "false",
        });
        self.request(SEND_MESSAGE_V2, ext, body)
    }

    pub fn min_offset(&mut self, topic: &str, queue: i32) -> io::Result<i64> {
        self.offset(GET_MIN_OFFSET, topic, queue)
    }

    pub fn max_offset(&mut self, topic: &str, queue: i32) -> io::Result<i64> {
        self.offset(GET_MAX_OFFSET, topic, queue)
    }

    fn offset(&mut self, code: i32, topic: &str, queue: i32) -> io::Result<i64> {
        let ext = json!({ "topic": topic, "queueId": queue.to_string() });
        Ok(self.call(code, ext, b"")?.succeeded()?.number("offset"))
    }

    /// Sends a pull without waiting for the answer. The broker does not hold the pull.
    pub fn request_pull(
        &mut self,
        topic: &str,
        queue: i32,
        from: i64,
        messages: i32,
    ) -> io::Result<i32> {
        let ext = json!({
            "consumerGroup": "reader", "topic": topic, "queueId": queue.to_string(),
            "queueOffset": from.to_string(), "maxMsgNums": messages.to_string(), "sysFlag": "4",
            "commitOffset": "0", "suspendTimeoutMillis": "0", "subscription": "*",
            "subVersion": "0", "expressionType": "TAG",
        });
        self.request(PULL_MESSAGE, ext, b"")
    }

    /// Pulls once, without waiting for messages. Returns the records and the next offset.
    pub fn pull(&mut self, topic: &str, queue: i32, from: i64) -> io::Result<(Vec<Record>, i64)> {
        let opaque = self.request_pull(topic, queue, from, 512)?;
        let answer = self.receive()?;
        assert_eq!(answer.opaque, opaque, "an answer carries its request's opaque");
        if answer.code == PULL_NOT_FOUND {
            return Ok((Vec::new(), from));
        }
        let answer = answer.succeeded()?;
        Ok((parse_records(&answer.body), answer.number("nextBeginOffset")))
    }

    /// All records of a queue from `from` to its end.
    pub fn pull_all(&mut self, topic: &str, queue: i32, from: i64) -> io::Result<Vec<Record>> {
        let (mut all, mut next) = (Vec::new(), from);
        loop {
            let (records, after) = self.pull(topic, queue, next)?;
            if records.is_empty() {
                return Ok(all);
            }
            assert!(after > next, "pull goes on from {after} after {next}");
            all.extend(records);
            next = after;
        }
    }

    /// The addresses of a broker group by broker id, as a name server knows them.
    pub fn members(&mut self, broker_name: &str) -> io::Result<BTreeMap<u64, SocketAddr>> {
        let answer = self.call(GET_BROKER_CLUSTER_INFO, json!({}), b"")?.succeeded()?;
        let info = Frame { body: answer.body, ..Frame::default() }.json();
        assert!(info.is_object(), "the cluster's description is JSON");
        let addresses = info["brokerAddrTable"][broker_name]["brokerAddrs"].as_object();
        let pairs = addresses.into_iter().flatten();
        Ok(pairs
            .map(|(id, address)| {
                let address = address.as_str().expect("an address is a string");
                (id.parse().expect("a broker id"), address.parse().expect("host and port"))
            })
            .collect())
    }
}

impl Answer {
    pub fn succeeded(self) -> io::Result<Answer> {
        match self.code {
            SUCCESS => Ok(self),
            code => Err(io::Error::other(format!("code {code}: {}", self.remark))),
        }
    }

    pub fn number(&self, name: &str) -> i64 {
        let text = self.ext.get(name).unwrap_or_else(|| panic!("no {name} in {self:?}"));
        text.parse().unwrap_or_else(|_| panic!("{name} is {text:?}"))
    }
}

/// A request whose header fields are the values of a JSON object, as text.
pub fn request_frame(code: i32, ext: Value, body: &[u8]) -> Frame {
    let Value::Object(ext) = ext else { panic!("{ext} is no object") };
    let text =
        |value: Value| if let Value::String(text) = value { text } else { value.to_string() };
    let fields = ext.into_iter().map(|(name, value)| (name, text(value))).collect();
    Frame { code, fields, body: body.to_vec(), ..Frame::default() }
}

/// Signs a request as a user: the signature covers the fields' values in the order of their names, and the body.
pub fn signed(mut request: Frame, (user, secret): (&str, &str)) -> Frame {
    request.fields.insert("AccessKey".into(), user.into());
    let parts = request.fields.values().map(String::as_bytes).chain([&request.body[..]]);
    let signature = BASE64_STANDARD.encode(hmac_sha1(secret, parts));
    request.fields.insert("Signature".into(), signature);
    request
}

/// The digest with which both of RocketMQ's protocols sign.
pub fn hmac_sha1<'a>(secret: &str, parts: impl IntoIterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut digest = Hmac::<Sha1>::new_from_slice(secret.as_bytes()).unwrap();
    parts.into_iter().for_each(|part| digest.update(part));
    digest.finalize().into_bytes().to_vec()
}

fn parse_records(bytes: &[u8]) -> Vec<Record> {
    let records = StoredRecord::decode_all(bytes).expect("whole records with the magic number");
    Vec::from_iter(records.into_iter().map(|record| Record {
        queue_id: record.queue_id,
        queue_offset: record.queue_offset,
        position: record.position,
        store_timestamp_ms: record.store_timestamp_ms,
        body: record.body.to_vec(),
    }))
}
