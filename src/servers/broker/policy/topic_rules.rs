//! Checks messages for compacted and for static topics.

use raftmq_protocol::code::response;
use raftmq_protocol::retention::{compaction_key, is_deletion};
use raftmq_protocol::static_topic::Mapping;
use raftmq_protocol::topic_policy::TopicPolicy;
use raftmq_state_machine::NewMessage;

use super::WritePolicy;
use super::admission::{Origin, Sent};
use super::kept_topics::KeptTopics;
use crate::request::answer::Failure;

/// The physical queue for a send. A client that does not know logical queues may name one that has moved away, and
/// gets another.
pub fn led_queue(mapping: &Mapping, queue_id: i32, is_logical: bool) -> Result<i32, Failure> {
    let led = || mapping.led_queues().map(|(_, physical)| physical);
    if led().any(|physical| physical == queue_id) {
        return Ok(queue_id);
    }
    let other = (queue_id.unsigned_abs() as usize)
        .checked_rem(led().count())
        .and_then(|nth| led().nth(nth));
    other.filter(|_| !is_logical).ok_or_else(|| {
        Failure::unavailable(format!(
            "the queue of {} has moved to another broker group; send it again",
            mapping.topic
        ))
    })
}

/// Returns whether every message is a tombstone for a live key, and no larger than the value that it deletes.
pub fn free_space(
    kept_topics: &KeptTopics,
    (topic, queue_id): (&str, i32),
    messages: &[NewMessage],
) -> bool {
    messages.iter().all(|NewMessage { body, properties, .. }| {
        is_deletion(body, properties)
            && kept_topics.value_bytes(topic, queue_id, properties) >= Some(body.len().max(1))
    })
}

/// Checks messages against their topic's policy.
pub fn check(policy: &WritePolicy, origin: Origin, send: Sent<'_>) -> Result<(), Failure> {
    let member = &policy.member;
    let (topic, Sent { queue_id, messages, waits, .. }) = (&*send.topic.topic_name, send);
    let Some(rules) = member.view.rules(topic) else { return Ok(()) };
    // As in RocketMQ, only gRPC checks the message type. Duplicates are found when the write is proposed.
    let TopicPolicy {
        is_compacted,
        message_type: _,
        deduplicates: _,
        reserve_ms: _,
        has_batch_queues: _,
    } = TopicPolicy::of(send.topic);
    let illegal = |remark: String| Err(Failure::new(response::MESSAGE_ILLEGAL, remark));
    if waits && rules.mapping.is_some() {
        // If the queue moved during the delay, consumers would have left the physical queue and never see the message.
        return illegal(format!(
            "{topic} is a static topic, whose queues may move: its messages cannot be delayed or transactional"
        ));
    }
    for message in messages.iter().filter(|_| is_compacted && rules.is_compacted) {
        if compaction_key(&message.properties).is_none() {
            // The source may have stored the message before its topic was compacted.
            if origin == Origin::Mirror {
                continue;
            }
            return illegal("Required message key is missing".to_owned());
        }
        let Some(body_bytes) =
            policy.kept_topics.room_when_full(member, topic, queue_id, &message.properties)
        else {
            continue;
        };
        let is_taken = body_bytes.is_some_and(|bytes| {
            message.body.len() <= bytes || is_deletion(&message.body, &message.properties)
        });
        if !is_taken {
            return illegal(format!(
                "the newest messages of the keys of {topic} have reached compactionLiveBytesMax, so no key can be added \
                 or grow: {}, or raise the limit",
                policy.kept_topics.remedy(member, topic)
            ));
        }
    }
    Ok(())
}
