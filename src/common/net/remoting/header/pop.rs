//! Request headers for POP consumption.

use super::request_header;

request_header! {
    /// Pops messages (200050).
    pub struct PopHeader {
        consumer_group: String = "consumerGroup" required,
        topic: String = "topic" required,
        /// Queue id; negative for all queues.
        queue_id: i32 = "queueId" required,
        /// Maximal number of messages.
        max_msg_nums: i32 = "maxMsgNums" required,
        /// Visibility timeout in milliseconds.
        invisible_ms: i64 = "invisibleTime" required,
        /// How long the broker may wait for messages, in milliseconds.
        poll_ms: i64 = "pollTime" required,
        /// Where a group without an offset begins: 0 at the first message, 1 at the end.
        init_mode: i32 = "initMode" (0),
        /// `TAG` or `SQL92`.
        expression_type: String = "expType" optional,
        expression: String = "exp" optional,
        /// Whether the queue's messages are consumed in order.
        order: bool = "order" (false),
        /// Idempotency key, shared by all retries of one ordered pop.
        attempt_id: String = "attemptId" optional,
    }
}

request_header! {
    /// Pops messages of the lite topics to which a client has subscribed (200070).
    pub struct PopLiteHeader {
        client_id: String = "clientId" required,
        consumer_group: String = "consumerGroup" required,
        /// The parent topic.
        topic: String = "topic" required,
        /// Maximal number of messages.
        max_msg_num: i32 = "maxMsgNum" required,
        /// Visibility timeout in milliseconds.
        invisible_ms: i64 = "invisibleTime" required,
        /// How long the broker may wait for messages, in milliseconds.
        poll_ms: i64 = "pollTime" required,
        /// Idempotency key, shared by all retries of one pop.
        attempt_id: String = "attemptId" optional,
    }
}

request_header! {
    /// Long-polls for new messages without popping them (200054).
    pub struct NotificationHeader {
        consumer_group: String = "consumerGroup" required,
        topic: String = "topic" required,
        /// Queue id; negative for all queues.
        queue_id: i32 = "queueId" required,
        /// How long the broker may wait for messages, in milliseconds.
        poll_ms: i64 = "pollTime" required,
        /// Whether the queue's messages are consumed in order.
        order: bool = "order" (false),
        /// Idempotency key, shared by all retries of one ordered pop.
        attempt_id: String = "attemptId" optional,
    }
}

request_header! {
    /// Peeks at the next messages without popping them (200052).
    pub struct PeekHeader {
        consumer_group: String = "consumerGroup" required,
        topic: String = "topic" required,
        /// Queue id; negative for all queues.
        queue_id: i32 = "queueId" required,
        /// Maximal number of messages.
        max_msg_nums: i32 = "maxMsgNums" required,
    }
}

request_header! {
    /// Queries the number of pop requests that are long-polling (200055).
    pub struct PollingInfoHeader {
        consumer_group: String = "consumerGroup" required,
        topic: String = "topic" required,
        /// Queue id; negative for pop requests that target all queues.
        queue_id: i32 = "queueId" required,
    }
}

request_header! {
    /// The acknowledgement of a popped message (200051).
    pub struct AckHeader {
        consumer_group: String = "consumerGroup" required,
        /// The message's topic.
        topic: String = "topic" required,
        /// The message's queue id.
        queue_id: i32 = "queueId" required,
        /// The message's receipt handle.
        extra_info: String = "extraInfo" required,
        /// The message's queue offset.
        offset: i64 = "offset" required,
    }
}

request_header! {
    /// Changes the visibility timeout of a popped message (200053).
    pub struct ChangeInvisibleTimeHeader {
        consumer_group: String = "consumerGroup" required,
        /// The message's topic.
        topic: String = "topic" required,
        /// The message's queue id.
        queue_id: i32 = "queueId" required,
        /// The message's receipt handle.
        extra_info: String = "extraInfo" required,
        /// The message's queue offset.
        offset: i64 = "offset" required,
        /// New visibility timeout, in milliseconds from now.
        invisible_ms: i64 = "invisibleTime" required,
    }
}
