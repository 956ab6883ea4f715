//! The rows that MQTT persists in the gateway's replicated table. Each topic filter also has a queue row and a route
//! row; see [`raftmq_protocol::gateway`].
//!
//! Invariant: these are stored formats. A field keeps its number and its meaning.

use bytes::Bytes;

/// `s/SESSION`: a [`SessionRow`].
pub const SESSIONS: &str = "s/";
/// `p/SESSION`: a [`ProgressRow`].
pub const PROGRESS: &str = "p/";
/// `u/SUBSCRIPTION`: a [`SubscriptionRow`].
pub const SUBSCRIPTIONS: &str = "u/";
/// `g/SHARE`: a [`ShareRow`].
pub const SHARES: &str = "g/";
/// `k/TOPIC`: the [`Message`] that is retained.
pub const RETAINED: &str = "k/";

/// A stored session. Only persistent sessions and sessions with a will message are stored.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SessionRow {
    #[prost(string, tag = "1")]
    pub client_id: String,
    /// The user to whom the session belongs.
    #[prost(string, tag = "2")]
    pub user: String,
    /// The client address of the session's last connection.
    #[prost(string, tag = "3")]
    pub address: String,
    /// How long the session is kept after a disconnect; `u32::MAX` for forever.
    #[prost(uint32, tag = "4")]
    pub expiry_s: u32,
    #[prost(message, optional, boxed, tag = "5")]
    pub will: Option<Box<Message>>,
    #[prost(uint32, tag = "6")]
    pub will_delay_s: u32,
    /// When the client disconnected; `None` while it is connected.
    #[prost(int64, optional, tag = "7")]
    pub left_ms: Option<i64>,
}

/// A session's unfinished ack handshakes, in both directions.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ProgressRow {
    /// Unacked messages to the client, in send order.
    #[prost(message, repeated, tag = "1")]
    pub flights: Vec<InFlight>,
    #[prost(uint32, tag = "2")]
    pub last_packet_id: u32,
    /// Packet ids of the client's messages with QoS 2 that are stored and await PUBREL.
    #[prost(uint32, repeated, tag = "3")]
    pub received: Vec<u32>,
}

/// An in-flight message: sent to a client, and not fully acked.
#[derive(Clone, PartialEq, prost::Message)]
pub struct InFlight {
    #[prost(uint32, tag = "1")]
    pub packet_id: u32,
    #[prost(uint32, tag = "2")]
    pub qos: u32,
    /// PUBREL was sent, and only the client's PUBCOMP is outstanding.
    #[prost(bool, tag = "3")]
    pub is_released: bool,
    /// The feed (topic filter queue) that holds the message; zero for a retained message.
    #[prost(uint64, tag = "4")]
    pub feed: u64,
    #[prost(int64, tag = "5")]
    pub offset: i64,
    /// The topic of a retained message.
    #[prost(string, tag = "6")]
    pub retained_topic: String,
    #[prost(bool, tag = "7")]
    pub keeps_retain: bool,
    /// The MQTT 5 subscription identifier; zero for none.
    #[prost(uint32, tag = "8")]
    pub identifier: u32,
    /// The shared subscription that delivered the message; zero for none.
    #[prost(uint64, tag = "9")]
    pub share: u64,
}

/// A subscription of a session.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SubscriptionRow {
    #[prost(uint64, tag = "1")]
    pub session: u64,
    #[prost(uint64, tag = "2")]
    pub feed: u64,
    /// The shared subscription that this subscription belongs to; zero for none.
    #[prost(uint64, tag = "3")]
    pub share: u64,
    #[prost(uint32, tag = "4")]
    pub qos: u32,
    #[prost(bool, tag = "5")]
    pub no_local: bool,
    #[prost(bool, tag = "6")]
    pub keeps_retain: bool,
    #[prost(uint32, tag = "7")]
    pub identifier: u32,
    /// Offset of the next message to deliver from the topic filter's queue.
    #[prost(int64, tag = "8")]
    pub next: i64,
    /// Set while retained messages are being sent. Those with topics after this one are still pending.
    #[prost(string, optional, tag = "9")]
    pub retained_after: Option<String>,
}

/// A shared subscription.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ShareRow {
    #[prost(string, tag = "1")]
    pub group: String,
    #[prost(uint64, tag = "2")]
    pub feed: u64,
    /// See [`raftmq_gateway::Deliveries::encode`].
    #[prost(bytes = "vec", tag = "3")]
    pub deliveries: Vec<u8>,
}

/// An application message.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Message {
    #[prost(string, tag = "1")]
    pub topic: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub payload: Bytes,
    #[prost(uint32, tag = "3")]
    pub qos: u32,
    #[prost(bool, tag = "4")]
    pub is_retained: bool,
    /// The publisher's client id.
    #[prost(string, tag = "5")]
    pub client_id: String,
    #[prost(message, required, tag = "6")]
    pub properties: Properties,
    #[prost(int64, tag = "7")]
    pub stored_ms: i64,
    /// The RocketMQ topic that stores the message, used for permission checks.
    #[prost(string, tag = "8")]
    pub stored_in: String,
    /// The user to whom a retained message is charged.
    #[prost(string, tag = "9")]
    pub user: String,
}

/// The MQTT 5 properties that a server forwards to subscribers.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Properties {
    /// The user properties: a name, its value, the next name, and so on.
    #[prost(string, repeated, tag = "1")]
    pub users: Vec<String>,
    #[prost(string, optional, tag = "2")]
    pub content_type: Option<String>,
    #[prost(string, optional, tag = "3")]
    pub response_topic: Option<String>,
    #[prost(bytes = "vec", optional, tag = "4")]
    pub correlation_data: Option<Vec<u8>>,
    /// Zero if the message does not expire.
    #[prost(uint32, tag = "5")]
    pub expiry_s: u32,
    #[prost(bool, tag = "6")]
    pub is_utf8: bool,
}
