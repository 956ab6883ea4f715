//! Serves the logical queues of [static topics](raftmq_protocol::static_topic).
//!
//! Everything else in the broker knows only physical queues. Java's clients from 5.0 on name logical ones, and their
//! requests are translated here. All other clients use the physical queues that the route also has.
//!
//! Invariant: only the leader translates, so no request is served by an old mapping.

pub mod arrival;
pub mod mapping;
mod moved;
mod progress;
mod reset;

use std::sync::Arc;

use raftmq_net::remoting::{RemotingCommand, Request};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::static_topic::{IS_LOGICAL, Item};

use crate::member::Member;
use crate::member::forward::{self, no_leader};
use crate::member::logical_queues::{LOGIC_OFFSET, LOGICAL_QUEUE, fields_of, named_queue};
use crate::other_groups::{OtherGroups, queue_owners};
use crate::policy::WritePolicy;
use crate::request::answer::{Failure, Outcome, respond};

pub use self::mapping::shorten_lists;
pub use self::progress::begin_moved_queues;
pub use self::reset::{follows_a_move, reset_former_queues};

/// Request field that counts the hops through a logical queue's previous owners.
const PASSED_ON: &str = "raftPassedOn";
const PASSED_ON_MAX: i32 = 3;

/// What serving a logical queue needs.
pub struct StaticTopics {
    pub member: Arc<Member>,
    policy: Arc<WritePolicy>,
    other_groups: Arc<OtherGroups>,
    endings: progress::Endings,
}

impl StaticTopics {
    pub fn new(
        member: Arc<Member>,
        policy: Arc<WritePolicy>,
        other_groups: Arc<OtherGroups>,
    ) -> StaticTopics {
        StaticTopics { member, policy, other_groups, endings: Default::default() }
    }
}

/// A request for a logical queue.
pub struct Logical {
    topic: String,
    queue_id: i32,
}

fn is_send(code: i32) -> bool {
    matches!(code, request::SEND_MESSAGE | request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE)
}

/// Rewrites a request for a logical queue to address one of this group's physical queues. If rewriting is not enough,
/// leaves the request unchanged for [`serve`].
pub fn translate(member: &Member, command: &mut RemotingCommand) -> Option<Logical> {
    let (rules, queue_id) = named_queue(&member.view, command)?;
    let mapping = rules.mapping.as_ref()?;
    match mapping.led_items(queue_id).filter(|_| member.serving()) {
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

/// Spawns a task to serve a request that [`translate`] could not rewrite.
pub fn serve(static_topics: &Arc<StaticTopics>, request: Request, logical: Logical) {
    let static_topics = static_topics.clone();
    let Request { command, connection, responder } = request;
    // The request may be held for long, so it must not keep the connection's read buffer.
    let command = forward::with_answer(command.detached());
    tokio::spawn(async move {
        let forwarded = match forward::is_forwarded(&command) {
            true => (!static_topics.member.serving()).then(|| Err(no_leader())),
            false => {
                forward::forward_pull(&static_topics.member, &command, connection.peer_addr()).await
            }
        };
        let outcome = match forwarded {
            Some(outcome) => outcome,
            None => lead(&static_topics, command, logical).await,
        };
        respond(responder, outcome);
    });
}

async fn lead(
    static_topics: &Arc<StaticTopics>,
    mut command: RemotingCommand,
    logical: Logical,
) -> Outcome {
    forward::unmark(&mut command);
    let rules = static_topics.member.view.rules(&logical.topic);
    let mapping = rules.as_ref().and_then(|rules| rules.mapping.as_ref());
    let mapping = mapping.ok_or_else(|| Failure::no_topic(&logical.topic))?;
    if let Some(items) = mapping.led_items(logical.queue_id) {
        return moved::Queue { static_topics, logical: &logical, items }.serve(command).await;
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
    queue_owners::ask(
        &static_topics.other_groups,
        &logical.topic,
        &next.broker_name,
        command.with_ext(PASSED_ON, passed_on + 1),
    )
    .await
}
