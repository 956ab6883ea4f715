//! Delayed messages: they are stored in the queue of their delay level, with their destination in their properties.
//!
//! Invariant: a waiting message contains everything for its delivery, and [`crate::duties::delivery::schedule`] uses
//! nothing else. So any later leader can deliver it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raftmq_protocol::code::response;
use raftmq_protocol::names;
use raftmq_protocol::properties::{
    self, DELAY, REAL_QID, REAL_TOPIC, TIMER_DELAY_MS, TIMER_DELAY_SEC, TIMER_DELIVER_MS,
};
use raftmq_protocol::topic::TopicConfig;
use raftmq_state_machine::state::schedule_topic;
use raftmq_state_machine::{Guard, NewMessage, Records, Write};

use super::Producing;
use crate::member::Member;
use crate::request::answer::Failure;

/// A topic and queue: a message's destination, or the system queue that holds it until delivery.
pub struct TopicQueue {
    pub topic: Arc<str>,
    pub queue_id: i32,
}

impl TopicQueue {
    /// The write that stores a message here.
    pub fn write(self, message: NewMessage, create_topics: Vec<Arc<TopicConfig>>) -> Write {
        let records =
            Records { topic: self.topic, queue_id: self.queue_id, messages: [message].into() };
        Write { create_topics, ..Write::new(Guard::None, [records]) }
    }
}

/// The queue of a delay level in the schedule topic.
pub fn queue_of_level(level: i32) -> i32 {
    level - 1
}

/// The level whose messages wait in a queue of the schedule topic.
pub fn level_of_queue(queue_id: i32) -> i32 {
    queue_id + 1
}

/// Prepares a message for `destination` to wait as long as its delay level says. Returns the place where it waits.
/// Levels above the highest count as the highest. If the message also has properties of a timed message, the level
/// takes precedence. If the schedule topic does not exist yet, it is added to `create_topics`.
pub fn park(
    member: &Member,
    destination: &TopicQueue,
    level: i32,
    message: &mut NewMessage,
    create_topics: &mut Vec<Arc<TopicConfig>>,
) -> TopicQueue {
    let topic = match member.view.topic(names::SCHEDULE_TOPIC) {
        Some(known) => known.name.clone(),
        None => {
            // The first leader of a new group has not created the topic yet.
            create_topics.push(Arc::new(schedule_topic()));
            Arc::from(names::SCHEDULE_TOPIC)
        }
    };
    let level = level.min(member.config.message_delay_level.max());
    let replaced = [DELAY, REAL_TOPIC, REAL_QID, TIMER_DELAY_SEC, TIMER_DELAY_MS, TIMER_DELIVER_MS];
    let mut properties = properties::without(&message.properties, &replaced);
    properties::append(&mut properties, DELAY, &level.to_string());
    properties::append_destination(&mut properties, &destination.topic, destination.queue_id);
    message.properties = properties.freeze();
    TopicQueue { topic, queue_id: queue_of_level(level) }
}

/// Picks one of `queues` queues, round-robin.
pub fn any_queue(producing: &Producing, queues: i32) -> i32 {
    let turn = producing.queue_turn.fetch_add(1, Ordering::Relaxed);
    (turn % queues.max(1).cast_unsigned()).cast_signed()
}

/// The delay level in the text of a property.
///
/// # Errors
/// When the text is not a number.
pub fn level(text: &str) -> Result<i32, Failure> {
    let level = text.parse::<i32>().map_err(|_| {
        let remark = format!(
            "the property DELAY is {text:?}, but must be a delay level, which is a whole number"
        );
        Failure::new(response::MESSAGE_ILLEGAL, remark)
    })?;
    Ok(level.max(0))
}
