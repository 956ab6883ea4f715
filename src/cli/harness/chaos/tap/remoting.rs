//! The tap for RocketMQ's remoting protocol.
//!
//! Invariant: a request is forwarded whole or not at all, because it may be signed.

use std::collections::HashMap;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use raftmq_grpc::{decompressed, plain_body};
use raftmq_net::remoting::header::{
    AckHeader, EndTransactionHeader, PopHeader, PullHeader, SendBackHeader, SendHeader,
    UpdateConsumerOffsetHeader,
};
use raftmq_net::remoting::{FrameLimits, RemotingCommand, frame};
use raftmq_protocol::body::BatchAckBody;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::pop::ReceiptHandle;
use raftmq_protocol::properties::{self, Indexed};
use raftmq_protocol::record::records;
use raftmq_protocol::{batch, names, sysflag};
use raftmq_scenario::Action;

use super::{FRAME_BYTES_MAX, Framed, Output, REFUSAL};
use crate::chaos::journal::{Message, Protocol};
use crate::chaos::traffic::{Commit, Delivery, PendingSend, SharedTraffic, TRACKED_MAX};

const PROTOCOL: Protocol = Protocol::Remoting;
/// How many consumed messages of a queue `redeliver` brings again.
const REWIND: i64 = 3;
/// How long after a delivery a client is made to pull again at once, to report its commit.
const PROMPT_MAX: Duration = Duration::from_secs(1);
/// How long a broker keeps the queue locks of a dead orderly consumer.
const LOCK_LEASE: Duration = Duration::from_secs(60);

/// A request that awaits its response.
enum Request {
    Send(PendingSend),
    Pull {
        group: String,
        queue: String,
        offset: i64,
    },
    Pop(PopHeader),
    /// If it fails, the client retries the message by itself, and commits its offset.
    SendBack(SendBackHeader),
}

pub(super) struct Remoting {
    traffic: SharedTraffic,
    broker_name: String,
    requests: HashMap<i32, Request>,
    /// The first offset that this connection got, by group and queue. Nothing older is redelivered.
    first_offsets: HashMap<(String, String), i64>,
}

fn decode(frame: &[u8]) -> Option<RemotingCommand> {
    frame::decode(&mut BytesMut::from(frame), &FrameLimits { frame_bytes_max: FRAME_BYTES_MAX })
        .ok()?
}

fn message(topic: &str, properties: &[u8], body: &[u8]) -> Message {
    let indexed = Indexed::of(properties);
    let keys = indexed.keys.unwrap_or_default().split_whitespace().map(str::to_owned);
    let message = Message::new(topic, indexed.unique_key.unwrap_or_default(), keys.collect(), body);
    Message {
        is_half: properties::get(properties, properties::TRAN_MSG) == Some("true"),
        ..message
    }
}

/// The messages of a send, unless the client library sends them by itself, as traces and retries.
fn sent(command: &RemotingCommand) -> Option<Vec<Message>> {
    let SendHeader { topic, properties, sys_flag, batch, .. } =
        SendHeader::decode(command.code, &command.ext_fields).ok()?;
    if names::is_system_topic(topic) || names::is_retry_topic(topic) {
        return None;
    }
    if batch {
        let elements = batch::decode(command.body.clone(), TRACKED_MAX).ok()?;
        return Some(elements.iter().map(|it| message(topic, &it.properties, &it.body)).collect());
    }
    let plain = (sys_flag & sysflag::COMPRESSED != 0)
        .then(|| decompressed(&command.body, sys_flag & sysflag::COMPRESSION_TYPE_MASK));
    Some(vec![message(
        topic,
        properties.as_bytes(),
        plain.flatten().as_ref().unwrap_or(&command.body),
    )])
}

impl Remoting {
    pub(super) fn new(traffic: SharedTraffic, broker_name: String) -> Remoting {
        Remoting { traffic, broker_name, requests: HashMap::new(), first_offsets: HashMap::new() }
    }

    /// Names a queue. A popped message is named by the time of its pop, because its topic changes with a retry.
    fn queue(&self, topic_or_pop_time: impl std::fmt::Display, queue_id: i32) -> String {
        format!("{} {topic_or_pop_time} {queue_id}", self.broker_name)
    }

    /// Returns the response that replaces the broker's.
    fn request(&mut self, command: &RemotingCommand) -> Option<RemotingCommand> {
        let fields = &command.ext_fields;
        match command.code {
            request::HEART_BEAT => self.traffic.lock().connected(),
            request::SEND_MESSAGE | request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE => {
                let messages = sent(command)?;
                self.traffic.lock().connected();
                if command.is_oneway() {
                    self.traffic.unconfirmed(PROTOCOL, &messages);
                } else if let Some(send) = PendingSend::begin(&self.traffic, PROTOCOL, messages) {
                    self.requests.insert(command.opaque, Request::Send(send));
                } else {
                    return Some(RemotingCommand::error(response::SYSTEM_ERROR, REFUSAL));
                }
            }
            request::PULL_MESSAGE | request::LITE_PULL_MESSAGE => return self.pull(command),
            request::UPDATE_CONSUMER_OFFSET => {
                let header = UpdateConsumerOffsetHeader::decode(fields).ok()?;
                let queue = self.queue(&header.topic, header.queue_id);
                let deliveries = self.traffic.lock().take(
                    &header.consumer_group,
                    &queue,
                    0..header.commit_offset,
                );
                return self.commit(&deliveries, Commit::Offset);
            }
            request::POP_MESSAGE => {
                self.traffic.lock().connected();
                self.requests.insert(command.opaque, Request::Pop(PopHeader::decode(fields).ok()?));
            }
            request::ACK_MESSAGE => {
                let AckHeader { consumer_group, queue_id, extra_info, offset, .. } =
                    AckHeader::decode(fields).ok()?;
                let queue =
                    self.queue(ReceiptHandle::parse(&extra_info).ok()?.pop_time_ms, queue_id);
                let deliveries = self.traffic.lock().take(
                    &consumer_group,
                    &queue,
                    offset..offset.saturating_add(1),
                );
                return self.commit(&deliveries, Commit::Ack);
            }
            request::BATCH_ACK_MESSAGE => {
                let mut deliveries = Vec::new();
                for ack in BatchAckBody::decode(&command.body).ok()?.acks {
                    let queue = self.queue(ack.pop_time_ms, ack.queue_id);
                    for distance in ack.distances(TRACKED_MAX)? {
                        let offset = ack.start_offset.saturating_add(distance.into());
                        deliveries.extend(self.traffic.lock().take(
                            &ack.consumer_group,
                            &queue,
                            offset..offset.saturating_add(1),
                        ));
                    }
                }
                return self.commit(&deliveries, Commit::Ack);
            }
            request::CONSUMER_SEND_MSG_BACK => {
                let header = SendBackHeader::decode(fields).ok()?;
                self.requests.insert(command.opaque, Request::SendBack(header));
            }
            request::END_TRANSACTION => {
                let header = EndTransactionHeader::decode(fields).ok()?;
                let commits = match header.commit_or_rollback {
                    sysflag::TRANSACTION_COMMIT => true,
                    sysflag::TRANSACTION_ROLLBACK => false,
                    _ => return None,
                };
                let (id, is_check) =
                    (header.msg_id.or(header.transaction_id)?, header.from_transaction_check);
                let passes = self.traffic.lock().end_transaction(PROTOCOL, &id, commits, is_check);
                return (!passes).then(|| RemotingCommand::response(response::SUCCESS));
            }
            request::LOCK_BATCH_MQ => {
                let lease = &mut self.traffic.lock().lease;
                *lease = LOCK_LEASE.max(*lease);
            }
            _ => {}
        }
        None
    }

    fn commit(&self, deliveries: &[Delivery], kind: Commit) -> Option<RemotingCommand> {
        let fault = self.traffic.lock().commit(PROTOCOL, deliveries, kind);
        fault.map(|_| RemotingCommand::response(response::SUCCESS))
    }

    fn pull(&mut self, command: &RemotingCommand) -> Option<RemotingCommand> {
        let header = PullHeader::decode(&command.ext_fields)
            .ok()
            .filter(|it| !names::is_system_group(it.consumer_group))?;
        let (group, queue, offset) =
            (header.consumer_group, self.queue(header.topic, header.queue_id), header.queue_offset);
        let mut traffic = self.traffic.lock();
        traffic.connected();
        if header.sys_flag & sysflag::pull::COMMIT_OFFSET != 0 {
            let deliveries = traffic.take(group, &queue, 0..header.commit_offset);
            // A client reports a commit with its next pull, or after seconds. An empty response makes it pull again,
            // so a kill comes within a millisecond of the listener's return.
            if traffic.commit(PROTOCOL, &deliveries, Commit::Offset).is_some()
                || traffic
                    .awaited_commit(PROTOCOL, group, &queue)
                    .is_some_and(|age| age < PROMPT_MAX)
            {
                let empty = RemotingCommand::response(response::PULL_NOT_FOUND)
                    .with_ext("suggestWhichBrokerId", 0);
                return Some(
                    empty
                        .with_ext("nextBeginOffset", offset)
                        .with_ext("minOffset", 0)
                        .with_ext("maxOffset", offset),
                );
            }
        }
        drop(traffic);
        self.requests
            .insert(command.opaque, Request::Pull { group: group.to_owned(), queue, offset });
        None
    }

    /// Returns the bytes that replace a response.
    fn response(&mut self, command: RemotingCommand) -> Option<BytesMut> {
        let request = self.requests.remove(&command.opaque)?;
        let is_success = command.code == response::SUCCESS;
        let received = records(&command.body).map_while(Result::ok);
        let received = received.map(|it| (message(it.topic, it.properties, &plain_body(&it)), it));
        match request {
            Request::Send(send) => (!send.answer(is_success)).then(BytesMut::new),
            _ if !is_success => None,
            Request::SendBack(SendBackHeader { group, origin_msg_id, delay_level, .. }) => {
                self.traffic.lock().sent_back(PROTOCOL, &group, &origin_msg_id?, delay_level >= 0);
                None
            }
            Request::Pop(header) => {
                let (pop_time, mut traffic) =
                    (command.ext_fields.get("popTime")?, self.traffic.lock());
                for (message, record) in received {
                    let delivery =
                        traffic.deliver(PROTOCOL, &header.consumer_group, message, false);
                    let queue = self.queue(pop_time, record.queue_id);
                    traffic.keep(queue, record.queue_offset, delivery, Some(header.invisible_ms));
                }
                None
            }
            Request::Pull { group, queue, offset } => {
                let mut traffic = self.traffic.lock();
                for (message, record) in received {
                    let delivery = traffic.deliver(PROTOCOL, &group, message, false);
                    traffic.keep(queue.clone(), record.queue_offset, delivery, None);
                }
                let first = *self.first_offsets.entry((group, queue)).or_insert(offset);
                (first < offset)
                    .then(|| traffic.trigger_fault(Action::Redeliver, PROTOCOL, Duration::MAX))??;
                let mut rewound = BytesMut::new();
                frame::encode(
                    &command.with_ext("nextBeginOffset", first.max(offset - REWIND)),
                    &mut rewound,
                );
                Some(rewound)
            }
        }
    }
}

impl Framed for Remoting {
    fn frame_bytes(&mut self, input: &[u8]) -> Option<usize> {
        let bytes = 4 + u32::from_be_bytes(*input.first_chunk()?) as usize;
        // The broker says what is wrong with another protocol's bytes.
        Some(if bytes > FRAME_BYTES_MAX { input.len() } else { bytes })
    }

    fn on_application(&mut self, frame: Bytes, output: &mut Output) {
        let request = decode(&frame).filter(|it| !it.is_response());
        match request.and_then(|it| Some((self.request(&it)?, it))) {
            None => output.to_broker.extend_from_slice(&frame),
            Some((_, request)) if request.is_oneway() => {}
            Some((response, RemotingCommand { opaque, serialize_type, .. })) => {
                frame::encode(
                    &RemotingCommand { opaque, serialize_type, ..response },
                    &mut output.to_application,
                );
            }
        }
    }

    fn on_broker(&mut self, frame: Bytes, output: &mut Output) {
        let replaced =
            decode(&frame).filter(RemotingCommand::is_response).and_then(|it| self.response(it));
        output.to_application.extend_from_slice(replaced.as_deref().unwrap_or(&frame));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_awaited_again_only_if_the_broker_has_taken_it_back() {
        for (code, is_awaited) in [(response::SUCCESS, true), (response::SYSTEM_ERROR, false)] {
            let mut tap = Remoting::new(SharedTraffic::default(), "broker-a".to_owned());
            let message = Message::new("Orders", "id", Vec::new(), b"");
            let delivery = tap.traffic.lock().deliver(PROTOCOL, "billing", message, false);
            tap.traffic.lock().keep(tap.queue("Orders", 0), 0, delivery, None);
            let send_back = RemotingCommand::request(request::CONSUMER_SEND_MSG_BACK)
                .with_ext("offset", 0)
                .with_ext("group", "billing")
                .with_ext("delayLevel", 0)
                .with_ext("originMsgId", "id");
            tap.request(&send_back);
            tap.response(RemotingCommand {
                opaque: send_back.opaque,
                ..RemotingCommand::response(code)
            });
            assert_eq!(!tap.traffic.lock().outstanding.is_empty(), is_awaited, "code {code}");
        }
    }
}
