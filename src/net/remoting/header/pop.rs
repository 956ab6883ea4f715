//! Consumption by POP.

use super::request_header;

request_header! {
    /// A pop (200050).
    pub struct PopHeader {
        /// Consumer group.
        consumer_group: String = "consumerGroup" required,
        /// Topic.
        topic: String = "topic" required,
        /// Queue; all if it is negative.
        queue_id: i32 = "queueId" required,
        /// Maximal number of messages.
        max_msg_nums: i32 = "maxMsgNums" required,
        /// How long the messages are invisible, in milliseconds.
        invisible_ms: i64 = "invisibleTime" required,
        /// How long the broker may wait for messages, in milliseconds.
        poll_ms: i64 = "pollTime" required,
        /// Where a group without an offset begins: 0 at the first message, 1 at the end.
        init_mode: i32 = "initMode" (0),
        /// `TAG` or `SQL92`.
        expression_type: String = "expType" optional,
        /// Expression.
        expression: String = "exp" optional,
        /// Whether the queue's messages are consumed in order.
        order: bool = "order" (false),
        /// The same for each repetition of one pop in order.
        attempt_id: String = "attemptId" optional,
    }
}

request_header! {
    /// Pops messages of the lite topics to which a client has subscribed (200070).
    pub struct PopLiteHeader {
        /// The client.
        client_id: String = "clientId" required,
        /// Consumer group.
        consumer_group: String = "consumerGroup" required,
        /// The parent topic.
        topic: String = "topic" required,
        /// Maximal number of messages.
        max_msg_num: i32 = "maxMsgNum" required,
        /// How long the messages are invisible, in milliseconds.
        invisible_ms: i64 = "invisibleTime" required,
        /// How long the broker may wait for messages, in milliseconds.
        poll_ms: i64 = "pollTime" required,
        /// The same for each repetition of one pop.
        attempt_id: String = "attemptId" optional,
    }
}

request_header! {
    /// Waits for messages without taking them (200054).
    pub struct NotificationHeader {
        /// Consumer group.
        consumer_group: String = "consumerGroup" required,
        /// Topic.
        topic: String = "topic" required,
        /// Queue; all if it is negative.
        queue_id: i32 = "queueId" required,
        /// How long the broker may wait for messages, in milliseconds.
        poll_ms: i64 = "pollTime" required,
        /// Whether the queue's messages are consumed in order.
        order: bool = "order" (false),
        /// The same for each repetition of one pop in order.
        attempt_id: String = "attemptId" optional,
    }
}

request_header! {
    /// A look at the next messages (200052).
    pub struct PeekHeader {
        /// Consumer group.
        consumer_group: String = "consumerGroup" required,
        /// Topic.
        topic: String = "topic" required,
        /// Queue; all if it is negative.
        queue_id: i32 = "queueId" required,
        /// Maximal number of messages.
        max_msg_nums: i32 = "maxMsgNums" required,
    }
}

request_header! {
    /// A question for the number of waiting pops (200055).
    pub struct PollingInfoHeader {
        /// Consumer group.
        consumer_group: String = "consumerGroup" required,
        /// Topic.
        topic: String = "topic" required,
        /// Queue; negative for the pops that want any.
        queue_id: i32 = "queueId" required,
    }
}

request_header! {
    /// The acknowledgement of a popped message (200051).
    pub struct AckHeader {
        /// Consumer group.
        consumer_group: String = "consumerGroup" required,
        /// Topic in which the message lies.
        topic: String = "topic" required,
        /// Its queue.
        queue_id: i32 = "queueId" required,
        /// Its receipt handle.
        extra_info: String = "extraInfo" required,
        /// Its offset.
        offset: i64 = "offset" required,
    }
}

request_header! {
    /// Another invisible time for a popped message (200053).
    pub struct ChangeInvisibleTimeHeader {
        /// Consumer group.
        consumer_group: String = "consumerGroup" required,
        /// Topic in which the message lies.
        topic: String = "topic" required,
        /// Its queue.
        queue_id: i32 = "queueId" required,
        /// Its receipt handle.
        extra_info: String = "extraInfo" required,
        /// Its offset.
        offset: i64 = "offset" required,
        /// How long the message is invisible from now on, in milliseconds.
        invisible_ms: i64 = "invisibleTime" required,
    }
}
