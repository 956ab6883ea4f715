//! Recognizes a request that names a logical queue of a [static topic](raftmq_protocol::static_topic).

use std::sync::Arc;

use raftmq_net::remoting::{Language, RemotingCommand};
use raftmq_protocol::code::request;
use raftmq_protocol::static_topic::IS_LOGICAL;
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::TopicRules;

use crate::request::answer::Failure;

/// The first client version that uses logical queues: RocketMQ 5.0.0.
pub const LOGICAL_FROM_VERSION: i32 = 413;
/// Request fields that let the response to a translated send report the logical queue and offset.
pub const LOGICAL_QUEUE: &str = "raftLogicalQueue";
pub const LOGIC_OFFSET: &str = "raftLogicOffset";

/// The logical queue of a send that was translated to a physical queue.
#[derive(Debug, Clone, Copy)]
pub struct LogicalQueue {
    pub queue_id: i32,
    /// The logical offset of the physical offset 0; negative in the middle of a move.
    pub logic_offset: i64,
}

/// The fields with the topic and the queue, of a request that may name a logical queue.
pub fn fields_of(code: i32) -> Option<(&'static str, &'static str)> {
    match code {
        request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE => Some(("b", "e")),
        request::SEND_MESSAGE
        | request::PULL_MESSAGE
        | request::LITE_PULL_MESSAGE
        | request::QUERY_CONSUMER_OFFSET
        | request::UPDATE_CONSUMER_OFFSET
        | request::SEARCH_OFFSET_BY_TIMESTAMP
        | request::GET_MAX_OFFSET
        | request::GET_MIN_OFFSET
        | request::GET_EARLIEST_MSG_STORETIME => Some(("topic", "queueId")),
        _ => None,
    }
}

/// The rules of the static topic and the logical queue that a request names, if it names one.
pub fn named_queue(view: &GroupView, command: &RemotingCommand) -> Option<(Arc<TopicRules>, i32)> {
    let (topic_field, queue_field) = view.has_rules().then(|| fields_of(command.code)).flatten()?;
    let fields = &command.ext_fields;
    let knows_logical =
        command.language == Language::JAVA && command.version >= LOGICAL_FROM_VERSION;
    let rules = view.rules(fields.get(topic_field)?)?;
    let is_logical =
        rules.mapping.is_some() && knows_logical && fields.get(IS_LOGICAL) != Some("false");
    let queue_id =
        fields.get_i32(queue_field).ok().flatten().filter(|id| is_logical && *id >= 0)?;
    Some((rules, queue_id))
}

/// Rejects a request that has waited at a member which did not know its static topic when the request arrived. Its
/// logical queue would be taken for a physical one.
pub fn check_translated(view: &GroupView, command: &RemotingCommand) -> Result<(), Failure> {
    match named_queue(view, command) {
        Some(_) => Err(Failure::unavailable(
            "this member has only just learned of the static topic; send it again",
        )),
        None => Ok(()),
    }
}

/// The logical queue of a send that was translated.
pub fn logical_queue(command: &RemotingCommand) -> Option<LogicalQueue> {
    let queue_id = command.ext_fields.get_i32(LOGICAL_QUEUE).ok()??;
    Some(LogicalQueue { queue_id, logic_offset: command.ext_fields.get_i64(LOGIC_OFFSET).ok()?? })
}
