//! Finds the topic and the queue to which a send is addressed.

use std::sync::Arc;

use raftmq_net::remoting::header::SendHeader;
use raftmq_protocol::code::response;
use raftmq_protocol::names;
use raftmq_protocol::topic::{TopicConfig, permission};
use raftmq_state_machine::GroupView;

use super::SendRequest;
use crate::member::Member;
use crate::member::topics::check_queue;
use crate::policy::topic_rules;
use crate::produce::light_queues;
use crate::request::answer::Failure;
use crate::request::long_names::group_of_topic;

/// The queue to which a send is addressed.
pub struct Destination {
    pub topic: Arc<str>,
    pub config: Arc<TopicConfig>,
    /// Negative if the broker chooses the queue.
    pub queue_id: i32,
    /// The topic's settings, if this send creates the topic.
    pub create_topics: Vec<Arc<TopicConfig>>,
    pub is_compacted: bool,
    /// Whether the message was sent to a retry topic, and has used up its attempts.
    pub is_dead_letter: bool,
}

/// Finds the topic and the queue of a send, and refuses those that take no messages from clients.
pub(super) fn destination(
    member: &Member,
    sending: &SendRequest<'_>,
) -> Result<Destination, Failure> {
    let header = &sending.header;
    names::validate_topic(header.topic).map_err(|error| Failure::invalid(error.to_string()))?;
    if names::is_closed_to_clients(header.topic) {
        let remark = format!("Sending message to topic[{}] is forbidden.", header.topic);
        return Err(Failure::new(response::NO_PERMISSION, remark));
    }
    light_queues::refuse(&member.view, header.topic)?;
    let exhausted = out_of_retries(&member.view, header)?;
    let (topic, is_dead_letter) =
        (exhausted.as_deref().unwrap_or(header.topic), exhausted.is_some());
    let (topic, config, create_topics) = topic_or_template(member, topic, header)?;
    let mut queue_id = if is_dead_letter { 0 } else { header.queue_id };
    let rules = member.view.rules(&topic);
    if let Some(mapping) = rules.as_ref().and_then(|rules| rules.mapping.as_ref()) {
        queue_id = topic_rules::led_queue(mapping, queue_id, sending.logical.is_some())?;
    }
    if queue_id >= 0 {
        check_queue(queue_id, config.queue_nums(), &topic)?;
    } else if config.write_queue_nums == 0 {
        return Err(Failure::invalid(format!("the topic[{topic}] has no queue to write to")));
    }
    let is_compacted = rules.is_some_and(|it| it.is_compacted);
    Ok(Destination { topic, config, queue_id, create_topics, is_compacted, is_dead_letter })
}

/// The topic, its settings, and the topics to create for it.
type FoundTopic = (Arc<str>, Arc<TopicConfig>, Vec<Arc<TopicConfig>>);

fn topic_or_template(
    member: &Member,
    topic: &str,
    header: &SendHeader<'_>,
) -> Result<FoundTopic, Failure> {
    if let Some(known) = member.view.topic(topic) {
        return Ok((known.name.clone(), known.config.clone(), Vec::new()));
    }
    let config = if names::is_retry_topic(topic) || names::is_dead_letter_topic(topic) {
        TopicConfig::new(topic, 1, permission::READ_WRITE)
    } else {
        let template = template(member, header).ok_or_else(|| Failure::no_topic(topic))?;
        member.check_state_room("a topic")?;
        let queues = header.default_topic_queue_nums.min(template.write_queue_nums).max(1);
        TopicConfig::new(topic, queues, template.perm & !permission::INHERIT)
    };
    let config = Arc::new(config);
    Ok((Arc::from(topic), config.clone(), vec![config]))
}

/// The settings for a topic that this send creates; none if it may not create the topic.
fn template(member: &Member, header: &SendHeader<'_>) -> Option<Arc<TopicConfig>> {
    let automatic = header.default_topic == names::AUTO_CREATE_TOPIC;
    if automatic && !member.settings().auto_create_topic_enable {
        return None;
    }
    match member.view.topic(header.default_topic) {
        Some(known) => Some(known.config.clone()).filter(|c| permission::is_inherited(c.perm)),
        // The first leader of a new group has not created this topic yet.
        None if automatic => Some(Arc::new(TopicConfig::new(
            names::AUTO_CREATE_TOPIC,
            member.config.default_topic_queue_nums,
            permission::READ_WRITE | permission::INHERIT,
        ))),
        None => None,
    }
}

/// The dead letter topic, if a message that is sent to a retry topic has used up its attempts.
fn out_of_retries(view: &GroupView, header: &SendHeader<'_>) -> Result<Option<String>, Failure> {
    if !names::is_retry_topic(header.topic) {
        return Ok(None);
    }
    if header.batch {
        let remark = "a batch cannot be sent to a retry topic";
        return Err(Failure::new(response::MESSAGE_ILLEGAL, remark));
    }
    let group = group_of_topic(view, header.topic);
    let group = group.ok_or_else(|| Failure::no_group(header.topic))?;
    let config = view.group(&group).ok_or_else(|| Failure::no_group(&group))?;
    let retries_max = header.max_reconsume_times.unwrap_or(config.retry_max_times);
    // Ordered consumers retry a message in place, and send it back only when they give up. Redelivery from the retry
    // topic would be out of order.
    let exhausted = header.reconsume_times > retries_max.max(0) || view.consumes_in_order(&group);
    Ok(exhausted.then(|| names::kept_topic(names::dead_letter_topic(&group))))
}
