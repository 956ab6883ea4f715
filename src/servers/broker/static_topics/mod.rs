//! Serves the logical queues of [static topics](raftmq_protocol::static_topic).
//!
//! Everything else in the broker knows only physical queues. Java's clients from 5.0 on name logical ones, and their
//! requests are translated here. All other clients use the physical queues that the route also has.
//!
//! Invariant: only the leader translates, so no request is served by an old mapping.

mod arrival;
mod mapping;
mod moved;
mod other_groups;
mod reset;

use std::sync::Arc;

use raftmq_net::remoting::{Language, RemotingCommand, Request};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::static_topic::{IS_LOGICAL, Item};
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::TopicRules;

use crate::core::Core;
use crate::member::forward::{self, no_leader};
use crate::policy::topic_rules::LogicalQueue;
use crate::request::answer::{Failure, Outcome, respond};

pub use self::mapping::{shorten_lists, update};
pub use self::other_groups::GroupAddresses;
pub use self::reset::{follows_a_move, reset_former_queues};

/// The first client version that uses logical queues: RocketMQ 5.0.0.
const LOGICAL_FROM_VERSION: i32 = 413;
/// Request fields that let the response to a translated send report the logical queue and offset.
const LOGICAL_QUEUE: &str = "raftLogicalQueue";
const LOGIC_OFFSET: &str = "raftLogicOffset";
/// Request field that counts the hops through a logical queue's previous owners.
const PASSED_ON: &str = "raftPassedOn";
const PASSED_ON_MAX: i32 = 3;

/// A request for a logical queue.
pub struct Logical {
    topic: String,
    queue_id: i32,
}

/// The fields with the topic and the queue, of a request that may name a logical queue.
fn fields_of(code: i32) -> Option<(&'static str, &'static str)> {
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

fn is_send(code: i32) -> bool {
    matches!(code, request::SEND_MESSAGE | request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE)
}

/// The rules of the static topic and the logical queue that a request names, if it names one.
fn named_queue(view: &GroupView, command: &RemotingCommand) -> Option<(Arc<TopicRules>, i32)> {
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

/// Rewrites a request for a logical queue to address one of this group's physical queues. If rewriting is not enough,
/// leaves the request unchanged for [`serve`].
pub fn translate(core: &Core, command: &mut RemotingCommand) -> Option<Logical> {
    let (rules, queue_id) = named_queue(&core.view, command)?;
    let mapping = rules.mapping.as_ref()?;
    match mapping.led_items(queue_id).filter(|_| core.serving()) {
        Some([only]) if only.logic_offset == 0 => name_item(command, queue_id, only),
        Some([.., last]) if is_send(command.code) => name_item(command, queue_id, last),
        _ => return Some(Logical { topic: mapping.topic.clone(), queue_id }),
    }
    None
}

/// Rewrites a request to address a physical queue.
fn name_item(command: &mut RemotingCommand, logical_id: i32, item: &Item) {
    let fields = &mut command.ext_fields;
    fields.insert(fields_of(command.code).map_or("queueId", |(_, queue)| queue), item.queue_id);
    fields.insert(IS_LOGICAL, false);
    if is_send(command.code) {
        fields.insert(LOGICAL_QUEUE, logical_id);
        fields.insert(LOGIC_OFFSET, item.logic_offset);
    }
}

/// The logical queue of a send that was translated.
pub fn logical_queue(command: &RemotingCommand) -> Option<LogicalQueue> {
    let queue_id = command.ext_fields.get_i32(LOGICAL_QUEUE).ok()??;
    Some(LogicalQueue { queue_id, logic_offset: command.ext_fields.get_i64(LOGIC_OFFSET).ok()?? })
}

/// Spawns a task to serve a request that [`translate`] could not rewrite.
pub fn serve(core: &Arc<Core>, request: Request, logical: Logical) {
    let core = core.clone();
    let Request { command, connection, responder } = request;
    // The request may be held for long, so it must not keep the connection's read buffer.
    let command = forward::with_answer(command.detached());
    tokio::spawn(async move {
        let forwarded = match forward::is_forwarded(&command) {
            true => (!core.serving()).then(|| Err(no_leader())),
            false => forward::forward_pull(&core, &command, connection.peer_addr()).await,
        };
        let outcome = match forwarded {
            Some(outcome) => outcome,
            None => lead(&core, command, logical).await,
        };
        respond(responder, outcome);
    });
}

async fn lead(core: &Core, mut command: RemotingCommand, logical: Logical) -> Outcome {
    forward::unmark(&mut command);
    let rules = core.view.rules(&logical.topic);
    let mapping = rules.as_ref().and_then(|rules| rules.mapping.as_ref());
    let mapping = mapping.ok_or_else(|| Failure::no_topic(&logical.topic))?;
    if let Some(items) = mapping.led_items(logical.queue_id) {
        return moved::Queue { core, logical: &logical, items }.serve(command).await;
    }
    // Forward to the new owner: clients learn of a move only at their next route refresh, whatever the response.
    let passed_on = command.ext_fields.get_i32(PASSED_ON)?.unwrap_or(0).max(0);
    let next = mapping.hosted_queues.get(&logical.queue_id).and_then(|items| items.last());
    let Some(next) = next.filter(|_| passed_on < PASSED_ON_MAX) else {
        let Logical { topic, queue_id } = logical;
        let remark =
            format!("{} does not lead logical queue {queue_id} of {topic}", mapping.broker_name);
        return Err(Failure::new(response::NOT_LEADER_FOR_QUEUE, remark));
    };
    other_groups::ask(
        core,
        &logical.topic,
        &next.broker_name,
        command.with_ext(PASSED_ON, passed_on + 1),
    )
    .await
}
