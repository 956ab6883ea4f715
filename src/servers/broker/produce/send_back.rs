//! Handles messages that a consumer sends back after failing to process them. They are redelivered after a delay.
//!
//! The delay grows with each attempt, unless the consumer names a delay level. After the last attempt, or when the
//! consumer gives up, the message goes to the group's dead letter topic.
//!
//! Invariant: success is answered after the new copy is committed. The copy is one record, so a failover never leaves
//! half of it. If the response is lost, the consumer sends the message back again, and then there are two copies: the
//! broker cannot tell this from a second failure.

use std::sync::Arc;

use bytes::Bytes;
use raft_log::Position;
use raftmq_access::{Principal, Reading};
use raftmq_net::remoting::header::SendBackHeader;
use raftmq_protocol::code::response;
use raftmq_protocol::exactly_once::{FIRST_PLACE, OriginalLocation};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::names;
use raftmq_protocol::properties::{
    self, CONSUMED_FROM, DELAY, DLQ_ORIGIN_MESSAGE_ID, DLQ_ORIGIN_TOPIC, ORIGIN_GROUP,
    ORIGIN_MESSAGE_ID, PROPERTIES_BYTES_MAX, REAL_QID, REAL_TOPIC, RETRY_TOPIC,
};
use raftmq_protocol::record::RecordView;
use raftmq_protocol::topic::{TopicConfig, permission};
use raftmq_state_machine::{GroupView, NewMessage};

use super::delayed::{self, TopicQueue};
use super::{Producing, held_message};
use crate::consume::retry_owner;
use crate::member::Member;
use crate::member::propose::WritePermit;
use crate::policy::admission::{Origin, Sent};
use crate::request::answer::Failure;

/// The delay level before the first repeated attempt. Each later attempt has the next level.
const FIRST_LEVEL: i32 = 3;
/// Queues of a dead letter topic.
const DEAD_LETTER_QUEUES: i32 = 1;
/// The first client version that sends its own retry limit.
const SAYS_ATTEMPTS_FROM_VERSION: i32 = 121;
/// A retry copy records the original's location only if its properties have this much free space.
const ROOM_BYTES: usize = 2_048;

/// Takes a message back and stores a copy for a later attempt, or in the dead letter topic.
pub async fn take(
    producing: &Producing,
    header: &SendBackHeader,
    client_version: i32,
    principal: &Principal,
) -> Result<(), Failure> {
    let member = &producing.member;
    let group = member.group_or_create(&header.group).await?;
    let position = u64::try_from(header.offset).map_err(|_| not_there(header.offset))?;
    let bytes = held_message::find(
        &member.view,
        &header.group,
        Position(position),
        header.origin_msg_id.as_deref(),
    )?;
    let bytes = bytes.ok_or_else(|| not_there(header.offset))?;
    let record = RecordView::parse(&bytes).map_err(|_| not_there(header.offset))?;
    if !was_deliverable(&record) {
        return Err(not_there(header.offset));
    }
    producing.access.check_reads(principal, &bytes, Reading::Consumes)?;
    let origin_topic = record.property(RETRY_TOPIC).unwrap_or(record.topic);
    if !is_meant(&member.view, header, &record, origin_topic) {
        return Err(not_there(header.offset));
    }
    let attempts_max = attempts_max(header, &group, client_version);
    // A group without retry queues wants no retries. RocketMQ drops its message, and answers success.
    let wants_no_retry = header.delay_level < 0 || group.retry_queue_nums <= 0;
    let dead = wants_no_retry || record.reconsume_times >= attempts_max;
    let (topic, queues) = match dead {
        true => (names::dead_letter_topic(&header.group), DEAD_LETTER_QUEUES),
        false => (names::retry_topic(&header.group), group.retry_queue_nums),
    };
    let (permit, destination, mut create_topics) =
        destination(producing, &names::kept_topic(topic), queues)?;
    let mut message = again(member, &bytes, &record, origin_topic, dead);
    retry_owner::mark(&mut message.properties, &destination.topic, &header.group);
    let place = if dead {
        destination
    } else {
        let level = match header.delay_level {
            0 => FIRST_LEVEL.saturating_add(record.reconsume_times),
            named => named,
        };
        delayed::park(member, &destination, level, &mut message, &mut create_topics)
    };
    if message.properties.len() > PROPERTIES_BYTES_MAX {
        let remark = format!("its properties would exceed {PROPERTIES_BYTES_MAX} bytes");
        return Err(Failure::new(response::MESSAGE_ILLEGAL, remark));
    }
    store(member, permit, place, create_topics, message).await?;
    member
        .view
        .traffic()
        .of_group(&header.group, origin_topic)
        .sent_back
        .count(1, bytes.len() as u64);
    if dead {
        let (group, times) = (&header.group, record.reconsume_times);
        tracing::info!(group, origin_topic, times, "a message went to the dead letter topic");
    }
    Ok(())
}

/// Returns whether a consumer can have received this record.
fn was_deliverable(record: &RecordView<'_>) -> bool {
    // The retry copy of a waiting message would arrive before it is due, or without its transaction's commit.
    let waits =
        names::is_staging_topic(record.topic) && record.topic != names::TRANSACTION_GIVEN_UP_TOPIC;
    record.body_is_intact() && !waits
}

/// Returns whether the client means this record, and its topic was not deleted or recreated since.
fn is_meant(
    view: &GroupView,
    header: &SendBackHeader,
    record: &RecordView<'_>,
    origin_topic: &str,
) -> bool {
    let created = view.topic(record.topic).map(|topic| topic.created_position.0.cast_signed());
    let named = header.origin_topic.as_deref().filter(|topic| !topic.is_empty());
    created.is_some_and(|created| created <= header.offset)
        && named.is_none_or(|topic| topic == record.topic || topic == origin_topic)
}

fn not_there(offset: i64) -> Failure {
    Failure::new(response::SYSTEM_ERROR, format!("look message by offset failed, {offset}"))
}

fn attempts_max(header: &SendBackHeader, group: &SubscriptionGroupConfig, version: i32) -> i32 {
    let said = header.max_reconsume_times.filter(|_| version >= SAYS_ATTEMPTS_FROM_VERSION);
    said.unwrap_or(group.retry_max_times)
}

/// A queue of a retry or dead letter topic, and the topics that have to be created for it.
fn destination(
    producing: &Producing,
    topic: &str,
    queues: i32,
) -> Result<(WritePermit, TopicQueue, Vec<Arc<TopicConfig>>), Failure> {
    let (name, config, create) = match producing.member.view.topic(topic) {
        Some(known) => (known.name.clone(), known.config.clone(), false),
        None => {
            let config = TopicConfig::new(topic, queues, permission::READ_WRITE);
            (Arc::from(topic), Arc::new(config), true)
        }
    };
    let permit = producing.policy.admit(Origin::Retry, Some(Sent::to(&config)))?;
    let queue_id = delayed::any_queue(producing, queues.min(config.write_queue_nums));
    let create_topics = if create { vec![config] } else { Vec::new() };
    Ok((permit, TopicQueue { topic: name, queue_id }, create_topics))
}

/// The copy of the message for the next attempt, without its delay. `stored` holds the record.
pub fn again(
    member: &Member,
    stored: &Bytes,
    record: &RecordView<'_>,
    origin_topic: &str,
    dead: bool,
) -> NewMessage {
    let own_id =
        OffsetMessageId { store_host: record.store_host, offset: record.physical_offset }.text();
    let origin_id = record.property(ORIGIN_MESSAGE_ID).unwrap_or(own_id.as_str());
    let replaced = [
        CONSUMED_FROM,
        DELAY,
        REAL_TOPIC,
        REAL_QID,
        RETRY_TOPIC,
        ORIGIN_GROUP,
        ORIGIN_MESSAGE_ID,
        DLQ_ORIGIN_TOPIC,
        DLQ_ORIGIN_MESSAGE_ID,
    ];
    let mut text = properties::without(record.properties, &replaced);
    properties::append(&mut text, RETRY_TOPIC, origin_topic);
    // Record the topic really consumed: a republished message may name an original topic that this group may not read.
    let consumed_from = match names::is_retry_topic(record.topic) {
        true => record.property(CONSUMED_FROM),
        false => Some(record.topic),
    };
    if let Some(topic) = consumed_from.filter(|topic| *topic != origin_topic) {
        properties::append(&mut text, CONSUMED_FROM, topic);
    }
    properties::append(&mut text, ORIGIN_MESSAGE_ID, origin_id);
    if dead {
        properties::append(&mut text, DLQ_ORIGIN_TOPIC, origin_topic);
        properties::append(&mut text, DLQ_ORIGIN_MESSAGE_ID, origin_id);
    }
    if !names::is_retry_topic(record.topic) && text.len() + ROOM_BYTES <= PROPERTIES_BYTES_MAX {
        // Record the original's location: it may be deleted by the time an exactly-once output refers to this copy.
        let first = OriginalLocation::of(record, &member.config.broker_name);
        text = properties::with(&text, FIRST_PLACE, &first.to_string());
    }
    NewMessage {
        reconsume_times: record.reconsume_times.saturating_add(1),
        prepared_transaction_offset: 0,
        properties: text.freeze(),
        ..NewMessage::like(record, stored, member.identity.address)
    }
}

async fn store(
    member: &Member,
    permit: WritePermit,
    place: TopicQueue,
    create_topics: Vec<Arc<TopicConfig>>,
    message: NewMessage,
) -> Result<(), Failure> {
    let outcome = member.write(permit, place.write(message, create_topics)).await;
    inject_bug!(TakesBackUnknown => return Ok(()));
    outcome.map(drop).map_err(|error| member.why_failed(error))
}
