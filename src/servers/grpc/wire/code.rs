//! The status codes of the gRPC protocol.
//!
//! Invariant: every code here is either known to all released clients, or sent only to clients that support lite
//! topics. The Rust client 5.0.0 panics on unknown codes.

/// The outcome of a call, or of one message in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Code {
    /// Never sent: some clients treat it as a malformed response.
    Unspecified = 0,
    Ok = 20_000,
    /// The parts of the call have different outcomes.
    MultipleResults = 30_000,
    /// The request is wrong in a way that has no code of its own.
    BadRequest = 40_000,
    /// The request has no valid endpoint for this server.
    IllegalAccessPoint = 40_001,
    /// The topic's name is invalid, or clients may not use the topic.
    IllegalTopic = 40_002,
    /// The group's name is invalid, or clients may not use the group.
    IllegalConsumerGroup = 40_003,
    /// The tag is invalid.
    IllegalMessageTag = 40_004,
    /// A key is invalid.
    IllegalMessageKey = 40_005,
    /// The message group is invalid.
    IllegalMessageGroup = 40_006,
    /// A user property has a reserved name.
    IllegalMessagePropertyKey = 40_007,
    /// The transaction's id is missing or invalid.
    InvalidTransactionId = 40_008,
    /// The message has no id.
    IllegalMessageId = 40_009,
    /// The filter expression cannot be parsed.
    IllegalFilterExpression = 40_010,
    /// The visibility timeout is out of range.
    IllegalInvisibleTime = 40_011,
    /// The delivery time is too far ahead.
    IllegalDeliveryTime = 40_012,
    /// The receipt handle is invalid or has expired.
    InvalidReceiptHandle = 40_013,
    /// The topic is for messages of another type.
    MessagePropertyConflictWithType = 40_014,
    /// The client has not sent its settings.
    UnrecognizedClientType = 40_015,
    /// The request contains no message, or its parts contradict each other.
    MessageCorrupted = 40_016,
    /// The client's id is missing.
    ClientIdRequired = 40_017,
    /// The call's deadline leaves no time to wait for messages.
    IllegalPollingTime = 40_018,
    /// The name of the lite topic is invalid.
    IllegalLiteTopic = 40_020,
    /// The call has no valid signature.
    Unauthorized = 40_100,
    /// The user lacks permission, or the topic has no queue that allows the read or write.
    Forbidden = 40_300,
    /// There is nothing to receive.
    MessageNotFound = 40_401,
    /// The topic does not exist.
    TopicNotFound = 40_402,
    /// The consumer group does not exist.
    ConsumerGroupNotFound = 40_403,
    /// The body is too large.
    MessageBodyTooLarge = 41_301,
    /// The server is overloaded. Clients back off before they retry.
    TooManyRequests = 42_900,
    /// There are too many lite topics.
    LiteTopicQuotaExceeded = 42_901,
    /// The client has subscribed to too many lite topics.
    LiteSubscriptionQuotaExceeded = 42_902,
    /// The properties are too large, or too many.
    MessagePropertiesTooLarge = 43_101,
    /// Any other failure in the front end or a broker.
    InternalServerError = 50_001,
    /// The message is stored, but no replica has it.
    HaNotAvailable = 50_002,
    /// The server does not have this feature.
    NotImplemented = 50_100,
    /// The broker did not answer in time.
    ProxyTimeout = 50_400,
    /// The message is stored, but was not flushed in time.
    MasterPersistenceTimeout = 50_401,
    /// The message is stored, but was not replicated in time.
    SlavePersistenceTimeout = 50_402,
}
