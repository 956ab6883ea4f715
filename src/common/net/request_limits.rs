//! The limits of a remoting request to a broker or a name server. They are checked before the request is decoded.
//!
//! Invariant: the check allocates nothing and runs in linear time. A request that passes has no name or list that would
//! expand to many times its size when it is decoded, stored or echoed in the response.

use crate::remoting::RemotingCommand;
use raftmq_protocol::json_limits::{self, JsonOverLimit};
use raftmq_protocol::requests::{self, Limit};

/// The longest name in a field: of a topic, a group, a client, a broker, a user.
const NAME_BYTES_MAX: usize = 1 << 10;
/// Maximum length of a filter expression. The SQL92 parser enforces and reports its own lower limit.
const EXPRESSION_BYTES_MAX: usize = json_limits::EXPRESSION_BYTES_MAX;
/// Maximum length of a field that has no specific limit.
const FIELD_BYTES_MAX: usize = 1 << 20;
/// Maximum size of a heartbeat body, enough for thousands of subscriptions.
const HEARTBEAT_BYTES_MAX: usize = 1 << 20;
/// Maximum body size of a config update.
const SETTINGS_BYTES_MAX: usize = 64 << 10;
/// Maximum size of a body that has no specific limit, enough for ten thousand groups with their settings.
const BODY_BYTES_MAX: usize = 12 << 20;

/// The fields that hold a name.
const NAMES: [&str; 26] = [
    "topic",
    "b",
    "defaultTopic",
    "c",
    "originTopic",
    "liteTopic",
    "producerGroup",
    "a",
    "consumerGroup",
    "group",
    "groupName",
    "srcGroup",
    "destGroup",
    "clientId",
    "clientID",
    "attemptId",
    "brokerName",
    "bname",
    "n",
    "brokerAddr",
    "haServerAddr",
    "clusterName",
    "cluster",
    "namespace",
    "username",
    "subject",
];

/// A part of a request that is larger than allowed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OverLimit {
    #[error("the field `{field}` has {bytes} bytes, but at most {bytes_max} bytes are allowed")]
    Field { field: String, bytes: usize, bytes_max: usize },
    #[error("the body has {bytes} bytes, but at most {bytes_max} bytes are allowed")]
    Body { bytes: usize, bytes_max: usize },
    #[error(transparent)]
    Json(#[from] JsonOverLimit),
}

/// Validates a request against the size limits.
pub fn check(command: &RemotingCommand) -> Result<(), OverLimit> {
    // Most headers are too short for any field to be too long.
    if command.ext_fields.bytes() > NAME_BYTES_MAX {
        command.ext_fields.iter().try_for_each(check_field)?;
    }
    let (bytes_max, is_json) =
        match requests::row(command.code).map_or(Limit::Json, |row| row.limit) {
            Limit::Messages => return Ok(()),
            // A compressed registration is decoded incrementally while it is inflated.
            Limit::Registration if command.ext_fields.get_bool("compressed") == Ok(Some(true)) => {
                return Ok(());
            }
            Limit::Registration => return Ok(json_limits::check_registration(&command.body)?),
            Limit::Settings => (SETTINGS_BYTES_MAX, false),
            Limit::Heartbeat => (HEARTBEAT_BYTES_MAX, true),
            Limit::Json => (BODY_BYTES_MAX, true),
        };
    let bytes = command.body.len();
    if bytes > bytes_max {
        return Err(OverLimit::Body { bytes, bytes_max });
    }
    if is_json {
        json_limits::check_counts_and_texts(&command.body)?;
    }
    Ok(())
}

fn check_field((field, value): (&str, &str)) -> Result<(), OverLimit> {
    let bytes_max = match field {
        // The send handler rejects long properties with the illegal-message code, which clients do not retry.
        "i" | "properties" => return Ok(()),
        "subscription" | "exp" => EXPRESSION_BYTES_MAX,
        _ if NAMES.contains(&field) => NAME_BYTES_MAX,
        _ => FIELD_BYTES_MAX,
    };
    match value.len() {
        bytes if bytes > bytes_max => {
            Err(OverLimit::Field { field: format!("{field:.64}"), bytes, bytes_max })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use raftmq_protocol::code::request;

    use super::*;

    #[test]
    fn header_fields_over_their_size_limit_are_rejected() {
        for (field, bytes_max) in [("topic", 1 << 10), ("exp", 128 << 10), ("value", 1 << 20)] {
            let with = |bytes| RemotingCommand::request(105).with_ext(field, "x".repeat(bytes));
            assert_eq!(check(&with(bytes_max)), Ok(()));
            let refusal = OverLimit::Field { field: field.into(), bytes: bytes_max + 1, bytes_max };
            assert_eq!(check(&with(bytes_max + 1)), Err(refusal));
        }
    }

    #[test]
    fn json_request_limits_do_not_apply_to_message_bodies() {
        let with = |code| RemotingCommand::request(code).with_body("{}".repeat(100_000));
        assert_eq!(check(&with(request::SEND_MESSAGE_V2)), Ok(()));
        assert_eq!(check(&with(request::LOCK_BATCH_MQ)), Err(JsonOverLimit::Containers.into()));
    }
}
