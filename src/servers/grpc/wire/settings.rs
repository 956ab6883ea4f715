//! Messages of the telemetry stream: settings in both directions, and commands from the server.

use super::message::{Duration, Endpoints, FilterExpression, Message, Resource, Status};

/// The kind of client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum ClientType {
    Unspecified = 0,
    Producer = 1,
    PushConsumer = 2,
    SimpleConsumer = 3,
    PullConsumer = 4,
    LitePushConsumer = 5,
    LiteSimpleConsumer = 6,
}

/// The maximum number of attempts, and the backoff between them.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RetryPolicy {
    #[prost(int32, tag = "1")]
    pub max_attempts: i32,
    #[prost(oneof = "Backoff", tags = "2, 3")]
    pub backoff: Option<Backoff>,
}

/// The delays between attempts.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Backoff {
    #[prost(message, tag = "2")]
    Exponential(ExponentialBackoff),
    #[prost(message, tag = "3")]
    Customized(CustomizedBackoff),
}

/// Exponential backoff: each delay is a multiple of the previous one.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct ExponentialBackoff {
    #[prost(message, optional, tag = "1")]
    pub initial: Option<Duration>,
    #[prost(message, optional, tag = "2")]
    pub max: Option<Duration>,
    #[prost(float, tag = "3")]
    pub multiplier: f32,
}

/// An explicit list of retry delays. The last one repeats.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CustomizedBackoff {
    #[prost(message, repeated, tag = "1")]
    pub next: Vec<Duration>,
}

/// The part of the settings for producers.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Publishing {
    #[prost(message, repeated, tag = "1")]
    pub topics: Vec<Resource>,
    #[prost(int32, tag = "2")]
    pub max_body_size: i32,
    #[prost(bool, tag = "3")]
    pub validate_message_type: bool,
}

/// A subscribed topic and its filter.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SubscriptionEntry {
    #[prost(message, optional, tag = "1")]
    pub topic: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    pub expression: Option<FilterExpression>,
}

/// The part of the settings for consumers.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Subscription {
    #[prost(message, optional, tag = "1")]
    pub group: Option<Resource>,
    #[prost(message, repeated, tag = "2")]
    pub subscriptions: Vec<SubscriptionEntry>,
    #[prost(bool, optional, tag = "3")]
    pub fifo: Option<bool>,
    #[prost(int32, optional, tag = "4")]
    pub receive_batch_size: Option<i32>,
    #[prost(message, optional, tag = "5")]
    pub long_polling_timeout: Option<Duration>,
    /// Maximum number of lite topics that the client may subscribe to.
    #[prost(int32, optional, tag = "6")]
    pub lite_subscription_quota: Option<i32>,
    /// Maximum length of a lite topic's name.
    #[prost(int32, optional, tag = "7")]
    pub max_lite_topic_size: Option<i32>,
}

/// The client's language, version and host.
#[derive(Clone, PartialEq, prost::Message)]
pub struct UserAgent {
    #[prost(int32, tag = "1")]
    pub language: i32,
    #[prost(string, tag = "2")]
    pub version: String,
    #[prost(string, tag = "3")]
    pub platform: String,
    #[prost(string, tag = "4")]
    pub hostname: String,
}

/// Whether and where the client reports metrics.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Metric {
    #[prost(bool, tag = "1")]
    pub on: bool,
    #[prost(message, optional, tag = "2")]
    pub endpoints: Option<Endpoints>,
}

/// A client's settings. The client sends its requested values, and the server replies with the effective ones.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Settings {
    #[prost(enumeration = "ClientType", optional, tag = "1")]
    pub client_type: Option<i32>,
    #[prost(message, optional, tag = "2")]
    pub access_point: Option<Endpoints>,
    #[prost(message, optional, tag = "3")]
    pub backoff_policy: Option<RetryPolicy>,
    #[prost(message, optional, tag = "4")]
    pub request_timeout: Option<Duration>,
    #[prost(oneof = "PubSub", tags = "5, 6")]
    pub pub_sub: Option<PubSub>,
    #[prost(message, optional, tag = "7")]
    pub user_agent: Option<UserAgent>,
    #[prost(message, optional, tag = "8")]
    pub metric: Option<Metric>,
}

/// Producer or consumer.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum PubSub {
    #[prost(message, tag = "5")]
    Publishing(Publishing),
    #[prost(message, tag = "6")]
    Subscription(Subscription),
}

/// One message of the stream.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TelemetryCommand {
    #[prost(message, optional, tag = "1")]
    pub status: Option<Status>,
    #[prost(oneof = "Command", tags = "2, 3, 4, 5, 9")]
    pub command: Option<Command>,
}

/// The content of a [`TelemetryCommand`].
#[derive(Clone, PartialEq, prost::Oneof)]
#[allow(clippy::large_enum_variant, reason = "each stream has one at a time")]
pub enum Command {
    #[prost(message, tag = "2")]
    Settings(Settings),
    #[prost(message, tag = "3")]
    ThreadStackTrace(Answered),
    #[prost(message, tag = "4")]
    VerifyMessageResult(Answered),
    #[prost(message, tag = "5")]
    RecoverOrphanedTransaction(RecoverOrphanedTransaction),
    #[prost(message, tag = "9")]
    NotifyUnsubscribeLite(NotifyUnsubscribeLite),
}

/// A client's reply to a diagnostic command from an operator.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Answered {
    #[prost(string, tag = "1")]
    pub nonce: String,
}

/// Asks a producer for the outcome of a transaction.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RecoverOrphanedTransaction {
    #[prost(message, optional, tag = "1")]
    pub message: Option<Message>,
    #[prost(string, tag = "2")]
    pub transaction_id: String,
}

/// Tells a consumer that another one has taken its subscription to a lite topic over.
#[derive(Clone, PartialEq, prost::Message)]
pub struct NotifyUnsubscribeLite {
    #[prost(string, tag = "1")]
    pub lite_topic: String,
}
