//! The client's request and response types, on top of the remoting client.

use std::fmt::{Display, Write as _};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use raftmq_net::remoting::{InvokeError, RemotingClient, RemotingCommand};
use raftmq_protocol::code::response;
use raftmq_protocol::static_topic::IS_LOGICAL;

use super::error::ClientError;

/// Initial capacity for the header fields of a typical send.
const FIELDS: usize = 16;
const VALUES_BYTES: usize = 256;

/// A request that has not been assigned its correlation id (`opaque`) yet.
#[derive(Debug, Clone)]
pub struct Ask {
    code: i32,
    /// Each field's name and the byte range of its value in `values`.
    fields: Vec<(&'static str, Range<usize>)>,
    values: String,
    body: Bytes,
}

impl Ask {
    /// A request without fields or body.
    pub fn new(code: i32) -> Ask {
        let (fields, values) = (Vec::with_capacity(FIELDS), String::with_capacity(VALUES_BYTES));
        Ask { code, fields, values, body: Bytes::new() }
    }

    /// Adds a field.
    pub fn with(mut self, name: &'static str, value: impl Display) -> Ask {
        let begin = self.values.len();
        write!(self.values, "{value}").expect("a string takes any text");
        self.fields.push((name, begin..self.values.len()));
        self
    }

    /// Adds a field if it has a value.
    pub fn with_some(self, name: &'static str, value: Option<impl Display>) -> Ask {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    /// Sets the body.
    pub fn with_body(mut self, body: Bytes) -> Ask {
        self.body = body;
        self
    }

    fn command(&self) -> RemotingCommand {
        let mut command = RemotingCommand::request(self.code);
        for (name, place) in &self.fields {
            command.ext_fields.insert(name, &self.values[place.clone()]);
        }
        if self.fields.iter().any(|(name, _)| matches!(*name, "queueId" | "e")) {
            // This client addresses the physical queues of a static topic, although it identifies itself as a Java
            // client.
            command.ext_fields.insert(IS_LOGICAL, false);
        }
        command.body = self.body.clone();
        command
    }
}

/// A response and the address that it came from.
#[derive(Debug)]
pub struct Answer {
    pub address: String,
    pub command: RemotingCommand,
}

impl Answer {
    /// Response code.
    pub fn code(&self) -> i32 {
        self.command.code
    }

    /// The body.
    pub fn body(&self) -> &Bytes {
        &self.command.body
    }

    /// A field as text.
    pub fn text(&self, field: &str) -> Option<&str> {
        self.command.ext_fields.get(field)
    }

    /// A field as a number.
    pub fn number(&self, field: &'static str) -> Result<i64, ClientError> {
        let value = self.text(field).and_then(|text| text.parse().ok());
        value.ok_or_else(|| ClientError::Field { address: self.address.clone(), field })
    }

    /// Returns the response if its code is `SUCCESS`, and an error otherwise.
    pub fn success(self) -> Result<Answer, ClientError> {
        if self.code() == response::SUCCESS { Ok(self) } else { Err(self.refusal()) }
    }

    /// Converts the response into a rejection error.
    pub fn refusal(&self) -> ClientError {
        ClientError::Refused {
            address: self.address.clone(),
            code: self.command.code,
            remark: self.command.remark.clone().unwrap_or_default(),
        }
    }

    /// Reads the body with `decode`.
    pub fn decode<T>(
        &self,
        decode: impl FnOnce(&[u8]) -> Result<T, raftmq_protocol::fastjson::BodyError>,
    ) -> Result<T, ClientError> {
        let address = || self.address.clone();
        decode(self.body()).map_err(|source| ClientError::Body { address: address(), source })
    }
}

/// Sends requests to addresses.
pub(super) struct Remote {
    client: RemotingClient,
    timeout: Duration,
}

impl Remote {
    pub(super) fn new(client: RemotingClient, timeout: Duration) -> Remote {
        Remote { client, timeout }
    }

    /// Returns the underlying remoting client.
    pub(super) fn connections(&self) -> &RemotingClient {
        &self.client
    }

    /// Returns the default request timeout.
    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Sends a request with the default timeout and returns the response, regardless of its code.
    pub(super) async fn ask(&self, address: &str, ask: &Ask) -> Result<Answer, ClientError> {
        self.ask_within(address, ask, self.timeout).await
    }

    /// Sends a request and returns the response, regardless of its code.
    pub(super) async fn ask_within(
        &self,
        address: &str,
        ask: &Ask,
        timeout: Duration,
    ) -> Result<Answer, ClientError> {
        match self.client.invoke(address, ask.command(), timeout).await {
            Ok(command) => Ok(Answer { address: address.to_owned(), command }),
            Err(error) => {
                let (address, reason) = (address.to_owned(), error.to_string());
                Err(match error {
                    InvokeError::Connect { .. } | InvokeError::Overloaded => {
                        ClientError::Unreachable { address, reason }
                    }
                    InvokeError::Timeout | InvokeError::Closed => {
                        ClientError::Transport { address, reason }
                    }
                })
            }
        }
    }

    /// Sends a one-way request. Failures are not reported.
    pub(super) fn tell(&self, address: &str, ask: &Ask) {
        self.client.invoke_oneway(address, ask.command());
    }
}
