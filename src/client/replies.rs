//! The requests of this client that wait for a reply. A broker delivers the replies.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::BytesMut;
use parking_lot::Mutex;
use raftmq_net::remoting::header::PushReplyHeader;
use raftmq_net::remoting::{FieldError, RemotingCommand, Request};
use raftmq_protocol::code::response;
use raftmq_protocol::properties::CORRELATION_ID;
use raftmq_protocol::record::{RecordError, RecordParts, RecordView};
use tokio::sync::oneshot;

use super::message::ReceivedMessage;

/// The waiting requests by correlation id, which a request and its reply share.
#[derive(Default)]
pub(super) struct Replies(Mutex<HashMap<String, oneshot::Sender<ReceivedMessage>>>);

/// A request awaiting its reply. Dropping this value unregisters the request.
pub(super) struct PendingReply {
    replies: Arc<Replies>,
    correlation_id: String,
    pub(super) reply: oneshot::Receiver<ReceivedMessage>,
}

impl Replies {
    pub(super) fn expect(self: &Arc<Replies>, correlation_id: &str) -> PendingReply {
        let (tell, reply) = oneshot::channel();
        self.0.lock().insert(correlation_id.to_owned(), tell);
        PendingReply { replies: self.clone(), correlation_id: correlation_id.to_owned(), reply }
    }

    /// Handles a reply that a broker delivers (326). A reply for which no request waits any more is accepted and
    /// dropped.
    pub(super) fn take(&self, pushed: Request) {
        let reply = match read(&pushed.command) {
            Ok(reply) => reply,
            Err(error) => {
                return pushed.responder.respond_error(response::SYSTEM_ERROR, error.to_string());
            }
        };
        let waits = reply.property(CORRELATION_ID).and_then(|id| self.0.lock().remove(id));
        let is_taken = waits.is_some_and(|waits| waits.send(reply).is_ok());
        if !is_taken {
            tracing::debug!("a reply came for which no request waits");
        }
        pushed.responder.respond(RemotingCommand::response(response::SUCCESS));
    }
}

impl Drop for PendingReply {
    fn drop(&mut self) {
        self.replies.0.lock().remove(&self.correlation_id);
    }
}

/// A delivered reply that cannot be read.
#[derive(Debug, thiserror::Error)]
enum ReplyError {
    #[error(transparent)]
    Header(#[from] FieldError),
    #[error(transparent)]
    Content(#[from] RecordError),
}

/// Decodes a reply into a message. A reply has the fields of a record, but no log position.
fn read(command: &RemotingCommand) -> Result<ReceivedMessage, ReplyError> {
    let header = PushReplyHeader::decode(&command.ext_fields)?;
    let parts = RecordParts {
        queue_id: header.queue_id,
        flag: header.flag,
        queue_offset: 0,
        physical_offset: 0,
        sys_flag: header.sys_flag,
        born_timestamp_ms: header.born_timestamp_ms,
        born_host: host(&header.born_host),
        store_timestamp_ms: header.store_timestamp_ms,
        store_host: host(&header.store_host),
        reconsume_times: header.reconsume_times,
        prepared_transaction_offset: 0,
        body: &command.body,
        topic: &header.topic,
        properties: header.properties.as_bytes(),
    };
    parts.check()?;
    let mut record = BytesMut::new();
    parts.encode(&mut record);
    Ok(ReceivedMessage::from_record(&RecordView::parse(&record)?, ""))
}

/// Parses a host field of a reply. If the broker sent something other than a socket address, returns `0.0.0.0:0` rather
/// than failing the reply.
fn host(text: &str) -> SocketAddr {
    text.parse().unwrap_or(SocketAddr::from(([0, 0, 0, 0], 0)))
}
