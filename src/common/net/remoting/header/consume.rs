//! Request headers for pulls, consumer offsets and consumer group membership.
//!
//! A pull response always has all four header fields, because clients commit the offsets that they read from it.

use super::{EncodeHeader, FieldSink, request_header};
use crate::remoting::encode::{ExtValue, ExtWriter};
use crate::remoting::ext_fields::{ExtFields, FieldError, parse_i32, parse_i64};

/// The fields of a pull (11 and 361), borrowed from the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PullHeader<'a> {
    pub consumer_group: &'a str,
    pub topic: &'a str,
    pub queue_id: i32,
    /// Offset of the first wanted message.
    pub queue_offset: i64,
    /// Maximal number of messages.
    pub max_msg_nums: i32,
    /// Bits of [`raftmq_protocol::sysflag::pull`].
    pub sys_flag: i32,
    /// Offset to commit, if the commit flag is set.
    pub commit_offset: i64,
    /// How long the broker may wait for messages.
    pub suspend_timeout_ms: i64,
    /// Version of the subscription.
    pub sub_version: i64,
    /// Filter expression, if the subscription flag is set.
    pub subscription: Option<&'a str>,
    /// `TAG` or `SQL92`.
    pub expression_type: &'a str,
    /// Maximal number of bytes.
    pub max_msg_bytes: Option<i32>,
    /// Broker name the request is meant for.
    pub broker_name: Option<&'a str>,
}

#[derive(Default)]
struct PartialPullHeader<'a> {
    consumer_group: Option<&'a str>,
    topic: Option<&'a str>,
    queue_id: Option<i32>,
    queue_offset: Option<i64>,
    max_msg_nums: Option<i32>,
    sys_flag: Option<i32>,
    commit_offset: Option<i64>,
    suspend_timeout_ms: Option<i64>,
    sub_version: Option<i64>,
    subscription: Option<&'a str>,
    expression_type: Option<&'a str>,
    max_msg_bytes: Option<i32>,
    broker_name: Option<&'a str>,
}

impl<'a> PartialPullHeader<'a> {
    fn of(fields: &'a ExtFields) -> Result<Self, FieldError> {
        let mut found = Self::default();
        for (key, value) in fields.iter() {
            match key {
                "consumerGroup" => found.consumer_group = Some(value),
                "topic" => found.topic = Some(value),
                "queueId" => found.queue_id = parse_i32("queueId", value)?,
                "queueOffset" => found.queue_offset = parse_i64("queueOffset", value)?,
                "maxMsgNums" => found.max_msg_nums = parse_i32("maxMsgNums", value)?,
                "sysFlag" => found.sys_flag = parse_i32("sysFlag", value)?,
                "commitOffset" => found.commit_offset = parse_i64("commitOffset", value)?,
                "suspendTimeoutMillis" => {
                    found.suspend_timeout_ms = parse_i64("suspendTimeoutMillis", value)?;
                }
                "subVersion" => found.sub_version = parse_i64("subVersion", value)?,
                "subscription" => found.subscription = Some(value),
                "expressionType" => found.expression_type = Some(value),
                "maxMsgBytes" => found.max_msg_bytes = parse_i32("maxMsgBytes", value)?,
                "bname" => found.broker_name = Some(value),
                _ => {}
            }
        }
        Ok(found)
    }
}

impl<'a> PullHeader<'a> {
    /// Reads the fields of a pull in one pass.
    ///
    /// # Errors
    /// When a field is missing or invalid.
    pub fn decode(fields: &'a ExtFields) -> Result<Self, FieldError> {
        let found = PartialPullHeader::of(fields)?;
        let missing = |field| FieldError::Missing { field };
        Ok(Self {
            consumer_group: found.consumer_group.ok_or_else(|| missing("consumerGroup"))?,
            topic: found.topic.ok_or_else(|| missing("topic"))?,
            queue_id: found.queue_id.ok_or_else(|| missing("queueId"))?,
            queue_offset: found.queue_offset.ok_or_else(|| missing("queueOffset"))?,
            max_msg_nums: found.max_msg_nums.ok_or_else(|| missing("maxMsgNums"))?,
            sys_flag: found.sys_flag.ok_or_else(|| missing("sysFlag"))?,
            commit_offset: found.commit_offset.unwrap_or(0),
            suspend_timeout_ms: found.suspend_timeout_ms.unwrap_or(0),
            sub_version: found.sub_version.unwrap_or(0),
            subscription: found.subscription,
            expression_type: found.expression_type.filter(|t| !t.is_empty()).unwrap_or("TAG"),
            max_msg_bytes: found.max_msg_bytes,
            broker_name: found.broker_name,
        })
    }
}

impl EncodeHeader for PullHeader<'_> {
    fn encode(&self, sink: &mut dyn FieldSink) {
        sink.text("consumerGroup", self.consumer_group);
        sink.text("topic", self.topic);
        let mut put = |key, value: i64| value.with_text(|text| sink.text(key, text));
        put("queueId", i64::from(self.queue_id));
        put("queueOffset", self.queue_offset);
        put("maxMsgNums", i64::from(self.max_msg_nums));
        put("sysFlag", i64::from(self.sys_flag));
        put("commitOffset", self.commit_offset);
        put("suspendTimeoutMillis", self.suspend_timeout_ms);
        put("subVersion", self.sub_version);
        if let Some(max_msg_bytes) = self.max_msg_bytes {
            put("maxMsgBytes", i64::from(max_msg_bytes));
        }
        if let Some(subscription) = self.subscription {
            sink.text("subscription", subscription);
        }
        sink.text("expressionType", self.expression_type);
        if let Some(broker_name) = self.broker_name {
            sink.text("bname", broker_name);
        }
    }
}

/// Header of a pull response. Present whenever the queue exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PullResponseHeader {
    /// Broker id to pull from next.
    pub suggest_which_broker_id: i64,
    /// Offset for the next pull.
    pub next_begin_offset: i64,
    /// First offset that is still stored.
    pub min_offset: i64,
    /// Offset of the next message.
    pub max_offset: i64,
}

impl PullResponseHeader {
    /// Writes the fields.
    pub fn write(&self, ext: &mut ExtWriter<'_>) {
        ext.put("suggestWhichBrokerId", self.suggest_which_broker_id);
        ext.put("nextBeginOffset", self.next_begin_offset);
        ext.put("minOffset", self.min_offset);
        ext.put("maxOffset", self.max_offset);
    }

    /// Reads the fields.
    ///
    /// # Errors
    /// When a field is missing or invalid.
    pub fn decode(fields: &ExtFields) -> Result<Self, FieldError> {
        let required = |field| Ok(fields.get_i64(field)?.ok_or(FieldError::Missing { field }));
        Ok(Self {
            suggest_which_broker_id: fields.get_i64("suggestWhichBrokerId")?.unwrap_or(0),
            next_begin_offset: required("nextBeginOffset")??,
            min_offset: required("minOffset")??,
            max_offset: required("maxOffset")??,
        })
    }
}

request_header! {
    /// Request 14: queries a consumer group's committed offset.
    pub struct QueryConsumerOffsetHeader {
        consumer_group: String = "consumerGroup" required,
        topic: String = "topic" required,
        queue_id: i32 = "queueId" required,
        /// Whether the broker may answer zero when no offset was committed.
        set_zero_if_not_found: bool = "setZeroIfNotFound" optional,
    }
}

request_header! {
    /// Request 15: commits a consumer offset.
    pub struct UpdateConsumerOffsetHeader {
        consumer_group: String = "consumerGroup" required,
        topic: String = "topic" required,
        queue_id: i32 = "queueId" required,
        /// Offset of the next message to consume.
        commit_offset: i64 = "commitOffset" required,
    }
}

/// Whether a search by timestamp returns the lower or the upper bound.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Boundary {
    /// The first message stored at or after the timestamp.
    #[default]
    Lower,
    /// The last message stored at or before the timestamp.
    Upper,
}

request_header! {
    /// Request 29: looks up a queue offset by timestamp.
    pub struct SearchOffsetHeader {
        topic: String = "topic" required,
        queue_id: i32 = "queueId" required,
        /// Timestamp in milliseconds.
        timestamp: i64 = "timestamp" required,
        /// `LOWER` or `UPPER`, case-insensitive.
        boundary_type: String = "boundaryType" optional,
    }
}

impl SearchOffsetHeader {
    /// The requested boundary.
    pub fn boundary(&self) -> Boundary {
        let is_upper =
            self.boundary_type.as_deref().is_some_and(|text| text.eq_ignore_ascii_case("UPPER"));
        if is_upper { Boundary::Upper } else { Boundary::Lower }
    }
}

request_header! {
    /// Request 30: queries a queue's end offset, which the next message will get.
    pub struct GetMaxOffsetHeader {
        topic: String = "topic" required,
        queue_id: i32 = "queueId" required,
        /// Only committed messages count.
        committed: bool = "committed" (true),
    }
}

request_header! {
    /// Requests 31 and 32: query the offset or store time of a queue's first message.
    pub struct QueueHeader {
        topic: String = "topic" required,
        queue_id: i32 = "queueId" required,
    }
}

request_header! {
    /// Request 12: queries messages by key.
    pub struct QueryMessageHeader {
        topic: String = "topic" required,
        key: String = "key" required,
        /// Maximal number of messages.
        max_num: i32 = "maxNum" required,
        /// Earliest store time.
        begin_timestamp: i64 = "beginTimestamp" required,
        /// Latest store time.
        end_timestamp: i64 = "endTimestamp" required,
        /// The key is a unique id.
        is_unique_key: bool = "_UNIQUE_KEY_QUERY" (false),
    }
}

request_header! {
    /// Request 33: reads one message by its log position.
    pub struct ViewMessageHeader {
        /// Log position of the message.
        offset: i64 = "offset" required,
        topic: String = "topic" optional,
    }
}

request_header! {
    /// Request 35: unregisters a client from its groups.
    pub struct UnregisterClientHeader {
        client_id: String = "clientID" required,
        /// Group in which the client was a producer.
        producer_group: String = "producerGroup" optional,
        /// Group in which the client was a consumer.
        consumer_group: String = "consumerGroup" optional,
    }
}

request_header! {
    /// Requests 38, 40 and 203, which take a consumer group name.
    pub struct ConsumerGroupHeader {
        consumer_group: String = "consumerGroup" required,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_pull_header_round_trips() {
        let header = PullHeader {
            consumer_group: "g",
            topic: "T",
            queue_id: 1,
            queue_offset: 2,
            max_msg_nums: 32,
            sys_flag: 7,
            commit_offset: 3,
            suspend_timeout_ms: 15_000,
            sub_version: 4,
            subscription: Some("a || b"),
            expression_type: "TAG",
            max_msg_bytes: Some(5),
            broker_name: Some("broker-a"),
        };
        let command = header.request(11);
        assert_eq!(PullHeader::decode(&command.ext_fields).unwrap(), header);
    }

    #[test]
    fn a_pull_header_without_expression_type_defaults_to_tag() {
        let mut fields = ExtFields::default();
        for key in ["queueId", "queueOffset", "maxMsgNums", "sysFlag"] {
            fields.insert(key, 1);
        }
        fields.insert("topic", "T");
        assert_eq!(
            PullHeader::decode(&fields).unwrap_err(),
            FieldError::Missing { field: "consumerGroup" }
        );
        fields.insert("consumerGroup", "g");
        let header = PullHeader::decode(&fields).unwrap();
        assert_eq!((header.expression_type, header.subscription), ("TAG", None));
    }
}
