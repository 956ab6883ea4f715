//! Propagates an offset reset by time to the earlier physical queues of a logical queue that has moved.
//!
//! Tools send a reset to each group, in any order, and each group resets its physical queues.
//!
//! Invariant: the former physical queues are reset before the last one sends its consumer back to them.

use futures_util::future::try_join_all;
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::response;
use raftmq_protocol::static_topic::{Item, Mapping};

use crate::member::forward;
use crate::other_groups::{OtherGroups, queue_owners};
use crate::request::answer::Failure;

/// Returns whether a logical queue has moved to this physical queue of the group.
pub fn follows_a_move(mapping: &Mapping, queue_id: i32) -> bool {
    let mut later = mapping.hosted_queues.values().flat_map(|items| items.iter().skip(1));
    later.any(|item| item.broker_name == mapping.broker_name && item.queue_id == queue_id)
}

/// Repeats an offset reset in the predecessors of these physical queues, for the logical queues that this group leads.
pub async fn reset_former_queues(
    other_groups: &OtherGroups,
    mapping: &Mapping,
    queue_ids: &[i32],
    reset: &RemotingCommand,
) -> Result<(), Failure> {
    let mut resets = Vec::new();
    for (logical, physical) in mapping.led_queues() {
        if let Some([former @ .., _]) = mapping.led_items(logical)
            && queue_ids.contains(&physical)
        {
            resets.extend(
                former
                    .iter()
                    .map(|item| reset_one(other_groups, &mapping.topic, item, reset.clone())),
            );
        }
    }
    try_join_all(resets).await.map(drop)
}

async fn reset_one(
    other_groups: &OtherGroups,
    topic: &str,
    item: &Item,
    mut reset: RemotingCommand,
) -> Result<(), Failure> {
    forward::unmark(&mut reset);
    let reset = reset.with_answer().with_ext("queueId", item.queue_id);
    let answer = queue_owners::ask(other_groups, topic, &item.broker_name, reset).await?;
    match answer.code {
        // A consumer group that the other broker group does not know has no backlog there.
        response::SUCCESS | response::SUBSCRIPTION_GROUP_NOT_EXIST => Ok(()),
        code => Err(Failure::new(code, answer.remark.unwrap_or_default())),
    }
}
