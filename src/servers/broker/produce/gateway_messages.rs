//! Checks the messages that producers address to clients of MQTT and AMQP.

use raftmq_access::Principal;
use raftmq_protocol::code::response;
use raftmq_protocol::gateway::{Gateway, ROUTE_ROWS, Target};
use raftmq_protocol::properties::{self, INNER_MULTI_DISPATCH};
use raftmq_state_machine::NewMessage;

use crate::other_groups::OtherGroups;
use crate::other_groups::gateway_discovery::has_gateway_port;
use crate::request::answer::Failure;

/// Checks those of the messages sent to `topic` that carry an MQTT topic.
pub fn check(
    other_groups: &OtherGroups,
    principal: &Principal,
    topic: &str,
    messages: &[NewMessage],
) -> Result<(), Failure> {
    for message in messages {
        let target = Target::of_message(topic, &message.properties);
        if target.mqtt_topic.is_none() {
            continue;
        }
        principal.may_publish(&target, "")?;
        // Apache's MQTT proxy names light queues and reads them from every broker group, so any group may store its
        // messages.
        if properties::get(&message.properties, INNER_MULTI_DISPATCH).is_none() {
            check_served_here(other_groups)?;
        }
    }
    Ok(())
}

/// Rejects the send if only another group serves MQTT and AMQP, with a code that makes producers try another group.
fn check_served_here(other_groups: &OtherGroups) -> Result<(), Failure> {
    let Some(other) = other_groups.gateway_group.lock().clone() else { return Ok(()) };
    let has_routes = |gateway| {
        other_groups
            .member
            .view
            .with_state(|state| state.rows(gateway).below(ROUTE_ROWS).next().is_some())
    };
    if has_gateway_port(&other_groups.member.config) || Gateway::ALL.into_iter().any(has_routes) {
        return Ok(());
    }
    let remark = format!(
        "clients of MQTT and AMQP are served by {other}: send messages with originMqttTopic there"
    );
    Err(Failure::new(response::NO_PERMISSION, remark))
}
