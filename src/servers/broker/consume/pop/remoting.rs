//! Encodes POP responses for the remoting protocol.

use bytes::{Bytes, BytesMut};
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::response;
use raftmq_protocol::pop::{
    REVIVE_QUEUE_IN_ORDER, message_offset_info, order_count_info, start_offset_info,
};

use super::invisible_time::Changed;
use super::notification::{Notice, Peeked};
use super::receive::Popped;

/// The `reviveQid` of messages that are not consumed in order. RocketMQ spreads them over several queues.
const REVIVE_QUEUE: i32 = 0;

const FOUND: &str = "FOUND";
const NONE: &str = "NO_MESSAGE_IN_QUEUE";

/// Builds the response to a POP.
pub fn popped(popped: &Popped) -> RemotingCommand {
    let (code, remark) = match popped.queues.is_empty() {
        true if popped.is_full => (response::POLLING_FULL, NONE),
        true => (response::POLLING_TIMEOUT, NONE),
        false => (response::SUCCESS, FOUND),
    };
    let mut answer = RemotingCommand::response(code)
        .with_remark(remark)
        .with_ext("popTime", popped.pop_time_ms)
        .with_ext("invisibleTime", popped.invisible_ms)
        .with_ext("reviveQid", revive_queue(popped.in_order))
        .with_ext("restNum", popped.rest)
        .with_ext("startOffsetInfo", start_offset_info(&popped.queues))
        .with_ext("msgOffsetInfo", message_offset_info(&popped.queues))
        .with_body(joined(&popped.records));
    if popped.in_order && !popped.queues.is_empty() {
        answer.ext_fields.insert("orderCountInfo", order_count_info(&popped.queues));
    }
    answer
}

/// Builds the response to a lite topic POP. It lists each message's earlier delivery count, in message order.
pub fn popped_lite(popped: &Popped) -> RemotingCommand {
    let (code, remark) = match popped.queues.is_empty() {
        true => (response::POLLING_TIMEOUT, NONE),
        false => (response::SUCCESS, FOUND),
    };
    let attempts = popped.queues.iter().flat_map(|queue| &queue.attempts);
    let attempts: Vec<String> = attempts.map(u32::to_string).collect();
    RemotingCommand::response(code)
        .with_remark(remark)
        .with_ext("popTime", popped.pop_time_ms)
        .with_ext("invisibleTime", popped.invisible_ms)
        .with_ext("reviveQid", REVIVE_QUEUE_IN_ORDER)
        .with_ext("orderCountInfo", attempts.join(";"))
        .with_body(joined(&popped.records))
}

fn revive_queue(in_order: bool) -> i32 {
    if in_order { REVIVE_QUEUE_IN_ORDER } else { REVIVE_QUEUE }
}

fn joined(records: &[Bytes]) -> Bytes {
    if let [records] = records {
        return records.clone();
    }
    let mut out = BytesMut::with_capacity(records.iter().map(Bytes::len).sum());
    records.iter().for_each(|records| out.extend_from_slice(records));
    out.freeze()
}

/// Builds the response to a visibility timeout change.
pub fn changed(changed: &Changed) -> RemotingCommand {
    RemotingCommand::response(response::SUCCESS)
        .with_ext("popTime", changed.pop_time_ms)
        .with_ext("invisibleTime", changed.invisible_ms)
        .with_ext("reviveQid", revive_queue(changed.in_order))
}

/// Builds the response to a notification request.
pub fn notice(notice: &Notice) -> RemotingCommand {
    RemotingCommand::response(response::SUCCESS)
        .with_ext("hasMsg", notice.has_message)
        .with_ext("pollingFull", notice.is_full)
}

/// Builds the response to a peek. Clients parse it as a POP response.
pub fn peeked(peeked: &Peeked) -> RemotingCommand {
    let body = joined(&peeked.records);
    let (code, remark) = match body.is_empty() {
        true => (response::PULL_NOT_FOUND, NONE),
        false => (response::SUCCESS, FOUND),
    };
    RemotingCommand::response(code)
        .with_remark(remark)
        .with_ext("popTime", 0)
        .with_ext("invisibleTime", 0)
        .with_ext("reviveQid", 0)
        .with_ext("restNum", peeked.rest)
        .with_body(body)
}
