//! Self-verifying message bodies: a message number, followed by bytes derived from it.
//!
//! Invariant: a body passes verification only if it is exactly the one generated for its number.

use raftmq_net::remoting::RemotingCommand;
use raftmq_net::remoting::header::{EncodeHeader as _, PullHeader, SendHeader};
use raftmq_protocol::code::request;
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::properties::PropertiesBuilder;

use crate::dice::Dice;

/// The size of the number at the beginning.
const NUMBER_BYTES: usize = 8;
/// The sysFlag of a pull that brings its own subscription.
const FLAG_SUBSCRIPTION: i32 = 4;
const FLAG_SUSPEND: i32 = 2;

/// The body of a message, between eight bytes and about `bytes_max` long.
pub fn body(number: u64, bytes_max: u64) -> Vec<u8> {
    let mut dice = Dice::of(number, "body");
    let padding = dice.between(0, bytes_max) as usize;
    let pattern = dice.roll().to_be_bytes().repeat(padding.div_ceil(8));
    let mut body = Vec::with_capacity(NUMBER_BYTES + padding);
    body.extend_from_slice(&number.to_be_bytes());
    body.extend_from_slice(&pattern[..padding]);
    body
}

/// The request that sends a message to any queue of a topic, which it creates if need be.
pub fn request(
    producer_group: &str,
    topic: &str,
    properties: PropertiesBuilder,
    body: Vec<u8>,
) -> RemotingCommand {
    let properties = String::from_utf8_lossy(&properties.build()).into_owned();
    let header = SendHeader {
        producer_group,
        topic,
        default_topic: "TBW102",
        default_topic_queue_nums: 4,
        queue_id: -1,
        sys_flag: 0,
        born_timestamp_ms: 0,
        flag: 0,
        properties: &properties,
        reconsume_times: 0,
        unit_mode: false,
        max_reconsume_times: None,
        batch: false,
        broker_name: None,
    };
    header.request(request::SEND_MESSAGE_V2).with_body(body)
}

/// Extracts a message's log position from its send response.
pub fn position_in(answer: &RemotingCommand) -> i64 {
    let id = answer.ext_fields.get("msgId").expect("the answer to a send has it");
    OffsetMessageId::decode(id).expect("it is an id").offset
}

/// The request for the messages of a queue from an offset on.
pub fn pull(group: &str, topic: &str, queue_id: i32, offset: i64) -> RemotingCommand {
    let header = PullHeader {
        consumer_group: group,
        topic,
        queue_id,
        queue_offset: offset,
        max_msg_nums: 32,
        sys_flag: FLAG_SUBSCRIPTION,
        commit_offset: 0,
        suspend_timeout_ms: 0,
        sub_version: 0,
        subscription: Some("*"),
        expression_type: "TAG",
        max_msg_bytes: None,
        broker_name: None,
    };
    header.request(request::PULL_MESSAGE)
}

/// Builds a pull that waits for messages as long as the Java client's.
pub fn long_poll(group: &str, topic: &str, queue_id: i32, offset: i64) -> RemotingCommand {
    pull(group, topic, queue_id, offset)
        .with_ext("sysFlag", FLAG_SUBSCRIPTION | FLAG_SUSPEND)
        .with_ext("suspendTimeoutMillis", 15_000)
}

/// Builds the request that sends the message at a position back for a retry. A negative level dead-letters it.
pub fn send_back(group: &str, position: i64, delay_level: i32) -> RemotingCommand {
    RemotingCommand::request(request::CONSUMER_SEND_MSG_BACK)
        .with_ext("group", group)
        .with_ext("offset", position)
        .with_ext("delayLevel", delay_level)
}

/// The number of the message with this body, or `None` if no message has it.
pub fn number_of(found: &[u8], bytes_max: u64) -> Option<u64> {
    let number = u64::from_be_bytes(*found.first_chunk::<NUMBER_BYTES>()?);
    (body(number, bytes_max) == found).then_some(number)
}
