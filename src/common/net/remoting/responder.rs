//! Sends the response to one request.
//!
//! Invariant: a request is answered exactly once, a one-way request never. When a responder is
//! dropped without an answer, the peer gets an error.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use raftmq_protocol::code::response;

use super::command::{FLAG_RESPONSE, RemotingCommand, SerializeType};
use super::connection::Connection;
use super::encode::{ExtWriter, HeaderParts};
use super::frame::{self, FrameLimits};
use super::limits::REMARK_BYTES_MAX;

/// Sends the response to one request. Can be used on any thread.
pub struct Responder {
    /// `None` once the request is answered, and for one-way requests.
    connection: Option<Arc<Connection>>,
    /// The client's side of the connection if it is in this process. The answer then goes there directly.
    asker: Option<Arc<Connection>>,
    opaque: i32,
    serialize_type: SerializeType,
}

impl Responder {
    pub(super) fn new(connection: &Arc<Connection>, request: &RemotingCommand) -> Self {
        let is_answered = !request.is_oneway();
        if is_answered {
            connection.request_begins();
        }
        Self {
            connection: is_answered.then(|| Arc::clone(connection)),
            asker: None,
            opaque: request.opaque,
            serialize_type: request.serialize_type,
        }
    }

    /// Creates a responder for an in-process client: see [`Shortcut`](super::Shortcut).
    pub(super) fn direct(
        connection: &Arc<Connection>,
        request: &RemotingCommand,
        asker: Arc<Connection>,
    ) -> Self {
        let mut responder = Self::new(connection, request);
        responder.asker = Some(asker);
        responder
    }

    /// Returns whether the request is one-way, in which case any response is dropped.
    pub fn is_oneway(&self) -> bool {
        self.connection.is_none()
    }

    /// Returns whether the connection's outbound queue is over its limit.
    pub fn is_congested(&self) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.is_congested())
    }

    /// Returns how many message bytes the server-wide send budget allows for this client now, or `None` if it must
    /// wait.
    pub fn room(&self) -> Option<usize> {
        self.connection.as_ref().map_or(Some(usize::MAX), |connection| connection.room())
    }

    /// Waits briefly for send budget ([`Responder::room`]). Returns `None` if none became available.
    pub async fn until_room(&self) -> Option<usize> {
        self.connection.as_ref()?.until_room().await
    }

    /// Responds with a command built by the caller.
    pub fn respond(mut self, mut command: RemotingCommand) {
        let Some(connection) = self.connection.take() else { return };
        command.opaque = self.opaque;
        if let Some(remark) = &mut command.remark {
            remark.truncate(shortened(remark).len());
        }
        command.flag |= FLAG_RESPONSE;
        command.serialize_type = self.serialize_type;
        if let Some(asker) = &self.asker {
            asker.accept_response(command.detached());
        } else {
            let body_bytes = command.body.len();
            connection.push(std::slice::from_ref(&command.body), |out| {
                frame::encode_header(&command, body_bytes, out);
            });
        }
        connection.request_ends();
    }

    /// Responds with header fields only, written directly into the outbound buffer.
    pub fn respond_with(self, code: i32, fill: impl FnOnce(&mut ExtWriter<'_>)) {
        self.respond_parts(code, None, &[], fill);
    }

    /// Responds with header fields and a body made of several chunks. Large chunks are not copied.
    pub fn respond_parts(
        mut self,
        code: i32,
        remark: Option<&str>,
        bodies: &[Bytes],
        fill: impl FnOnce(&mut ExtWriter<'_>),
    ) {
        let Some(connection) = self.connection.take() else { return };
        self.send(&connection, code, remark, bodies, fill);
        connection.request_ends();
    }

    /// Responds with a body only.
    pub fn respond_body(self, code: i32, body: Bytes) {
        self.respond_parts(code, None, &[body], |_| {});
    }

    /// Responds with an error.
    pub fn respond_error(self, code: i32, remark: impl AsRef<str>) {
        self.respond_parts(code, Some(remark.as_ref()), &[], |_| {});
    }

    fn send(
        &self,
        connection: &Connection,
        code: i32,
        remark: Option<&str>,
        bodies: &[Bytes],
        fill: impl FnOnce(&mut ExtWriter<'_>),
    ) {
        let parts = HeaderParts::response(code, self.opaque, remark.map(shortened));
        if let Some(asker) = &self.asker {
            return asker.accept_response(read_back(&parts, bodies, fill));
        }
        let body_bytes = bodies.iter().map(Bytes::len).sum();
        connection.push(bodies, |out| {
            frame::put_frame(out, self.serialize_type, &parts, body_bytes, fill);
        });
    }
}

fn shortened(remark: &str) -> &str {
    &remark[..remark.floor_char_boundary(REMARK_BYTES_MAX)]
}

/// Builds the response for an in-process client. The body is copied, because a chunk of it can pin a large part of the
/// log in memory.
fn read_back(
    parts: &HeaderParts<'_>,
    bodies: &[Bytes],
    fill: impl FnOnce(&mut ExtWriter<'_>),
) -> RemotingCommand {
    let mut frame = BytesMut::new();
    frame::put_frame(&mut frame, SerializeType::RocketMq, parts, 0, fill);
    let read = frame::decode(&mut frame, &FrameLimits::default());
    let mut answer = read.ok().flatten().unwrap_or_else(|| {
        let mut error = RemotingCommand::error(response::SYSTEM_ERROR, "the answer is too large");
        error.opaque = parts.opaque;
        error
    });
    answer.body = bodies.concat().into();
    answer
}

impl Drop for Responder {
    fn drop(&mut self) {
        if let Some(connection) = self.connection.take() {
            let remark = Some("not set any response code");
            let code = response::SYSTEM_ERROR;
            self.send(&connection, code, remark, &[], |_| {});
            connection.request_ends();
        }
    }
}
