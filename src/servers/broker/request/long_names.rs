//! Retry and dead letter topics of consumer groups with long names.
//!
//! Most clients cannot read a record whose topic has more than 127 bytes, and a group's name alone may have 255. So
//! such a topic is stored under a shorter name ([`names::kept_topic`]).
//!
//! Invariant: clients, tools and name servers use only the whole name. A retried message is delivered with the name
//! of the topic to which it was sent, which is what clients show to applications.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::heartbeat::HeartbeatData;
use raftmq_protocol::names;
use raftmq_protocol::properties::RETRY_TOPIC;
use raftmq_protocol::record::records;
use raftmq_state_machine::GroupView;

/// The fields in which requests name a topic. Short send headers use the second one.
const TOPIC_FIELDS: [&str; 2] = ["topic", "b"];

/// Replaces the topic in a request by the name under which it is stored.
pub fn shorten(command: &mut RemotingCommand) {
    for field in TOPIC_FIELDS {
        if let Some(kept) = command.ext_fields.get(field).and_then(names::shortened) {
            command.ext_fields.insert(field, kept);
        }
    }
}

/// Replaces the topics in a heartbeat by the names under which they are stored.
pub fn shorten_subscriptions(data: &mut HeartbeatData) {
    let consumers = data.consumer_data_set.iter_mut();
    for subscription in consumers.flat_map(|consumer| &mut consumer.subscription_data_set) {
        if let Some(kept) = names::shortened(&subscription.topic) {
            subscription.topic = kept;
        }
    }
}

/// Restores the original topic name in the records of a retry topic with a shortened name.
pub fn retried(topic: &str, stored: &Bytes) -> Bytes {
    if !names::is_shortened(topic) || !names::is_retry_topic(topic) {
        return stored.clone();
    }
    let mut shown = BytesMut::with_capacity(stored.len());
    // A record that cannot be parsed is left for the client to report.
    for record in records(stored).map_while(Result::ok) {
        let mut parts = record.parts();
        parts.topic = record.property(RETRY_TOPIC).unwrap_or(record.topic);
        match parts.check() {
            Ok(()) => parts.encode(&mut shown),
            Err(_) => shown.extend_from_slice(record.bytes),
        }
    }
    shown.freeze()
}

/// Returns the full name of a topic that may be stored under a shortened one.
pub fn whole_topic<'a>(view: &GroupView, kept: &'a str) -> Cow<'a, str> {
    if !names::is_shortened(kept) {
        return kept.into();
    }
    let group = group_of_topic(view, kept);
    group.map_or(kept.into(), |group| of_group(kept)(&group).into())
}

/// The group whose retry or dead letter topic is stored under a name.
pub fn group_of_topic(view: &GroupView, kept: &str) -> Option<String> {
    let of_group = of_group(kept);
    if !names::is_shortened(kept) {
        return kept.strip_prefix(&*of_group("")).map(str::to_owned);
    }
    let (groups, _) = view.groups();
    let mut groups = groups.iter().map(|(name, _)| &**name);
    groups.find(|group| names::kept_topic(of_group(group)) == kept).map(str::to_owned)
}

/// Returns the function that builds a group's full retry or dead-letter topic name, matching the kind of `kept`.
fn of_group(kept: &str) -> fn(&str) -> String {
    match names::is_retry_topic(kept) {
        true => names::retry_topic,
        false => names::dead_letter_topic,
    }
}
