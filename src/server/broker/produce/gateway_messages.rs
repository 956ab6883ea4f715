//! Checks the messages that producers address to clients of MQTT and AMQP.

use raftmq_engine::NewMessage;
use raftmq_engine::access::Asker;
use raftmq_protocol::gateway::Target;

use crate::broker::answer::Failure;

/// Checks the messages with an MQTT topic among those for `topic`.
pub fn check(asker: &Asker, topic: &str, messages: &[NewMessage]) -> Result<(), Failure> {
    for message in messages {
        let target = Target::of_message(topic, &message.properties);
        if target.mqtt_topic.is_none() {
            continue;
        }
        asker.may_publish(&target, "")?;
    }
    Ok(())
}
