//! Admin requests that reset a consumer group's offsets, or copy them from another group.
//!
//! Invariant: a response lists the offsets that are in the state. A connected consumer learns of a reset with its next
//! pull. That pull comes at once, because waiting pulls are released.

use std::ops::RangeInclusive;

use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::{CloneOffsetsHeader, ResetOffsetHeader};
use raftmq_protocol::body::ResetOffsetBody;
use raftmq_protocol::code::response;
use raftmq_protocol::route::TopicList;
use raftmq_state_machine::state::{Command, CommittedOffset};
use raftmq_state_machine::{Boundary, GroupView};
use tokio::time::Instant;

use super::topic::message_queue;
use crate::consume::Consuming;
use crate::consume::commits::OffsetKey;
use crate::consume::reset_notices::Reset;
use crate::member::topics::check_queue;
use crate::parts::Parts;
use crate::request::answer::{Failure, Outcome, success, success_json, success_with};
use crate::request::fields::{header, named};
use crate::request::long_names::whole_topic;
use crate::static_topics;

/// The timestamp that stands for the end of a queue.
const TO_THE_END: i64 = -1;

/// Resets a group to a time, an offset or the end, in one queue or in all queues of a topic.
pub async fn reset(parts: &Parts, command: &RemotingCommand) -> Outcome {
    let member = &parts.member;
    let asked: ResetOffsetHeader = header(command)?;
    let (topic, group) = (asked.topic.as_str(), asked.group.as_str());
    let queue = Some(asked.queue_id).filter(|queue| *queue >= 0);
    let offset = asked.offset.filter(|offset| *offset >= 0);
    // Given an explicit offset, mqadmin commits it first and then requests the reset without force.
    let (timestamp_ms, force) = (asked.timestamp, asked.is_force || offset.is_some());
    let known = member.view.topic(topic).ok_or_else(|| Failure::no_topic(topic))?;
    member.view.group(group).ok_or_else(|| Failure::no_group(group))?;
    let queues = known.config.queue_nums();
    if let Some(queue) = queue {
        check_queue(queue, queues, topic)?;
    }
    parts.consuming.commits.settled(None).await;
    member.read_barrier().await?;
    let mut body = ResetOffsetBody::default();
    let mut offsets = Vec::new();
    let mut backwards = Vec::new();
    let rules = member.view.rules(topic).filter(|_| offset.is_none());
    let mapping = rules.as_ref().and_then(|rules| rules.mapping.as_ref());
    let mut before_a_move = Vec::new();
    for queue_id in queue.map_or(0..queues, |queue| queue..queue + 1) {
        let bounds = member.view.bounds(topic, queue_id)?;
        let mut target = match offset {
            Some(offset) => within(bounds.min..=bounds.max, offset, queue_id)?,
            None if timestamp_ms == TO_THE_END => bounds.max,
            None => member.view.offset_by_time(topic, queue_id, timestamp_ms, Boundary::Lower)?,
        };
        let current = member.view.offset(group, topic, queue_id);
        // Any offset but 0 would skip the backlog in the logical queue's earlier physical queues.
        if (target == bounds.min || (current.unwrap_or(0) == 0 && !force))
            && mapping.is_some_and(|mapping| static_topics::follows_a_move(mapping, queue_id))
        {
            target = 0;
            before_a_move.push(queue_id);
        }
        let offset = match current {
            Some(current) if current <= target && !force => current,
            _ => {
                let (group, topic) = (group.to_owned(), topic.to_owned());
                let put = CommittedOffset { group, topic, queue_id, offset: target };
                if target < bounds.max {
                    let key = OffsetKey::from(&put);
                    backwards.push(Reset { key, to: target, end: bounds.max });
                }
                offsets.push(put);
                target
            }
        };
        body.offset_table
            .0
            .insert(message_queue(&member.view, &member.config, topic, queue_id), offset);
    }
    if let Some(mapping) = mapping {
        static_topics::reset_former_queues(&parts.other_groups, mapping, &before_a_move, command)
            .await?;
    }
    if !offsets.is_empty() {
        let count = offsets.len();
        store_reset(&parts.consuming, group, offsets, backwards).await?;
        tracing::info!(group, topic, timestamp_ms, queues = count, "a group's offsets were reset");
    }
    Ok(success_with(body.encode()))
}

/// Refuses an offset that its queue does not have.
fn within(bounds: RangeInclusive<i64>, offset: i64, queue_id: i32) -> Result<i64, Failure> {
    if bounds.contains(&offset) {
        return Ok(offset);
    }
    let (min, max) = bounds.into_inner();
    let remark = format!("offset {offset} is not within {min} and {max} of queue {queue_id}");
    Err(Failure::new(response::SYSTEM_ERROR, remark))
}

/// Stores a group's new offsets, and makes its running consumers follow those that go `backwards`.
async fn store_reset(
    consuming: &Consuming,
    group: &str,
    offsets: Vec<CommittedOffset>,
    backwards: Vec<Reset>,
) -> Result<(), Failure> {
    consuming.reset_notices.announce(&backwards);
    let outcome = consuming.member.propose(Command::reset_offsets(offsets)).await;
    if outcome.is_err() {
        consuming.reset_notices.withdraw(&backwards);
    }
    outcome?;
    consuming.pulled.forget(group);
    consuming.reset_notices.begin(backwards, Instant::now());
    consuming.release_waiting();
    Ok(())
}

/// Copies the offsets of one group to another.
pub async fn clone_offsets(consuming: &Consuming, asked: &CloneOffsetsHeader) -> Outcome {
    let (from, to) = (named("srcGroup", &asked.src_group)?, asked.dest_group.as_str());
    consuming.member.view.group(to).ok_or_else(|| Failure::no_group(to))?;
    consuming.commits.settled(None).await;
    consuming.member.read_barrier().await?;
    let topics = match asked.topic.as_deref().filter(|topic| !topic.is_empty()) {
        Some(topic) => vec![topic.into()],
        None => consuming.member.view.topics_of_group(from),
    };
    let of_topic = |topic: std::sync::Arc<str>| {
        let progress = consuming.member.view.progress(from, &topic);
        progress.into_iter().map(move |(queue_id, offset)| CommittedOffset {
            group: to.to_owned(),
            topic: topic.to_string(),
            queue_id,
            offset,
        })
    };
    let offsets: Vec<CommittedOffset> = topics.into_iter().flat_map(of_topic).collect();
    let count = offsets.len();
    consuming.member.propose(Command::reset_offsets(offsets)).await?;
    consuming.pulled.forget(to);
    consuming.release_waiting();
    tracing::info!(from, to, queues = count, "consumer offsets copied between groups");
    Ok(success())
}

/// The topics in which a group has offsets.
pub fn topics_of_group(view: &GroupView, group: &str) -> Outcome {
    let topics = view.topics_of_group(group);
    let topic_list = topics.iter().map(|topic| whole_topic(view, topic).into_owned()).collect();
    success_json(&TopicList { topic_list, ..TopicList::default() })
}
