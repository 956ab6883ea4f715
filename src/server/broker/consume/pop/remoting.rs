//! The answers of POP in the remoting protocol.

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

/// The answer to a pop.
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

/// The answer to a pop of lite topics. It says how often each message was handed out before, in the order of the
/// messages.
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

/// The answer to a change of a message's invisible time.
pub fn changed(changed: &Changed) -> RemotingCommand {
    RemotingCommand::response(response::SUCCESS)
        .with_ext("popTime", changed.pop_time_ms)
        .with_ext("invisibleTime", changed.invisible_ms)
        .with_ext("reviveQid", revive_queue(changed.in_order))
}

/// The answer to a request that only wants to know of messages.
pub fn notice(notice: &Notice) -> RemotingCommand {
    RemotingCommand::response(response::SUCCESS)
        .with_ext("hasMsg", notice.has_message)
        .with_ext("pollingFull", notice.is_full)
}

/// The answer to a look at messages that stay where they are. Clients read it as that to a pop.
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
