//! The header under which a broker delivers a reply to the client that waits for it.

use raftmq_protocol::code::request;

use super::{EncodeHeader as _, request_header};
use crate::remoting::RemotingCommand;

request_header! {
    /// Request 326: pushes a reply message to the requesting client. The body is the reply's body.
    pub struct PushReplyHeader {
        /// Producer group of the client that replies.
        producer_group: String = "producerGroup" required,
        /// The cluster's reply topic.
        topic: String = "topic" required,
        /// Template topic for auto-created topics.
        default_topic: String = "defaultTopic" required,
        /// Maximum number of queues of an auto-created topic.
        default_topic_queue_nums: i32 = "defaultTopicQueueNums" required,
        queue_id: i32 = "queueId" required,
        sys_flag: i32 = "sysFlag" required,
        /// When the reply was created.
        born_timestamp_ms: i64 = "bornTimestamp" required,
        /// The user's flag.
        flag: i32 = "flag" required,
        /// Property string.
        properties: String = "properties" (String::new()),
        /// Number of failed attempts to consume the reply.
        reconsume_times: i32 = "reconsumeTimes" (0),
        /// Obsolete.
        unit_mode: bool = "unitMode" (false),
        /// Address of the client that replies, `ip:port`.
        born_host: String = "bornHost" required,
        /// Address of the broker that received the reply, `ip:port`.
        store_host: String = "storeHost" required,
        /// When the broker received the reply.
        store_timestamp_ms: i64 = "storeTimestamp" required,
    }
}

impl PushReplyHeader {
    /// Builds a request with this header.
    pub fn to_request(&self) -> RemotingCommand {
        self.request(request::PUSH_REPLY_MESSAGE_TO_CLIENT)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_push_reply_header_round_trips_with_the_field_names_clients_expect() {
        let header = PushReplyHeader {
            producer_group: "pg".into(),
            topic: "c_REPLY_TOPIC".into(),
            default_topic: "TBW102".into(),
            default_topic_queue_nums: 4,
            queue_id: 0,
            sys_flag: 1,
            born_timestamp_ms: 5,
            flag: 9,
            properties: "CORRELATION_ID\u{1}x\u{2}".into(),
            reconsume_times: 2,
            unit_mode: true,
            born_host: "127.0.0.1:1".into(),
            store_host: "127.0.0.1:2".into(),
            store_timestamp_ms: 7,
        };
        let command = header.to_request();
        assert_eq!(PushReplyHeader::decode(&command.ext_fields).unwrap(), header);
        let names: Vec<&str> = command.ext_fields.iter().map(|(name, _)| name).collect();
        let expected = "producerGroup topic defaultTopic defaultTopicQueueNums queueId sysFlag bornTimestamp flag \
                        properties reconsumeTimes unitMode bornHost storeHost storeTimestamp";
        assert_eq!(names.join(" "), expected);
    }
}
