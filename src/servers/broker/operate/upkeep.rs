//! Admin requests for maintenance: cleanup (306, 316, 329), and listing a queue's index entries (321).
//!
//! Success means that the work is done, or that it is never necessary here. All other requests are
//! refused with advice.

use raftmq_net::remoting::header::QueryConsumeQueueHeader;
use raftmq_protocol::body::{ConsumeQueueData, QueryConsumeQueueBody};
use raftmq_protocol::fastjson::JsonBody;

use crate::clients::Clients;
use crate::clients::filter::Filter;
use crate::clients::manager::SubscriptionLookup;
use crate::member::disk::LogDisk;
use crate::member::topics::check_queue;
use crate::request::answer::{Failure, Outcome, success, success_with};

/// Maximum number of queue index entries in one response.
const UNITS_MAX: i64 = 10_000;
/// Default number of queue index entries in a response.
const UNITS: i64 = 10;

/// Index files are removed with their part of the log, so there are never expired ones.
pub fn clean_expired_queues() -> Outcome {
    Ok(success())
}

/// The queues of a topic are removed with the topic, so there are never unused ones.
pub fn clean_unused_topics() -> Outcome {
    Ok(success())
}

/// Removes expired messages now, whatever the hour.
pub fn delete_expired(disk: &LogDisk) -> Outcome {
    disk.ask_for_retention();
    tracing::info!("an operator asks for expired messages to be removed now");
    Ok(success())
}

/// Returns a queue's index entries from a given offset on.
pub fn queue_units(clients: &Clients, asked: &QueryConsumeQueueHeader) -> Outcome {
    let member = &clients.member;
    let (topic, queue_id, from) = (asked.topic.as_str(), asked.queue_id, asked.index);
    let count = asked.count.filter(|count| *count > 0).unwrap_or(UNITS);
    let known = member.view.topic(topic).ok_or_else(|| Failure::no_topic(topic))?;
    check_queue(queue_id, known.config.queue_nums(), topic)?;
    let group = asked.consumer_group.as_deref().filter(|group| !group.is_empty());
    let subscription = match group.map(|group| clients.manager.subscription(group, topic)) {
        Some(SubscriptionLookup::Found { subscription, .. }) => Some(subscription),
        _ => None,
    };
    let (bounds, units) = member.view.units(topic, queue_id, from, count.min(UNITS_MAX))?;
    let queue_data = units.into_iter().map(|unit| {
        let tags_code = i64::from(unit.tag_hash);
        let record = || member.view.message_at(unit.position);
        let selects = |filter: &Filter| filter.selects(unit.tag_hash, record);
        ConsumeQueueData {
            eval: subscription
                .as_ref()
                .is_none_or(|known| known.filter.as_ref().is_ok_and(selects)),
            physic_offset: unit.position.0.cast_signed(),
            physic_size: i32::try_from(unit.size).unwrap_or(i32::MAX),
            tags_code,
        }
    });
    let filter_data = group.map(|group| match &subscription {
        Some(subscription) => format!("{} to {}", group, subscription.data.sub_string),
        None => format!("no member of {group} that subscribes to {topic} is connected here"),
    });
    let body = QueryConsumeQueueBody {
        filter_data,
        max_queue_index: bounds.max,
        min_queue_index: bounds.min,
        queue_data: queue_data.collect(),
    };
    Ok(success_with(body.encode()))
}
