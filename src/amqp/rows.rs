//! The rows of AMQP. A lane also has the row of its light queue, with its [`raftmq_gateway::Deliveries`]. A binding
//! that other protocols can follow also has the row of a route; see [`raftmq_protocol::gateway`].
//!
//! Invariant: these are stored formats. A field keeps its number and its meaning.

use std::collections::BTreeMap;

/// `x/NUMBER`: an [`ExchangeRow`]. The exchanges that every virtual host has are not stored.
pub const EXCHANGES: &str = "x/";
/// `d/QUEUE`: a [`QueueRow`].
pub const QUEUES: &str = "d/";
/// `b/NUMBER`: a [`BindingRow`].
pub const BINDINGS: &str = "b/";
/// `c/LANE`: a [`CountersRow`], if the queue counts deliveries or bytes.
pub const COUNTERS: &str = "c/";

/// An exchange as it was declared.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ExchangeRow {
    #[prost(string, tag = "1")]
    pub virtual_host: String,
    #[prost(string, tag = "2")]
    pub name: String,
    /// `direct`, `fanout`, `topic` or `headers`.
    #[prost(string, tag = "3")]
    pub kind: String,
    #[prost(bool, tag = "4")]
    pub is_durable: bool,
    #[prost(bool, tag = "5")]
    pub is_auto_delete: bool,
    #[prost(bool, tag = "6")]
    pub is_internal: bool,
    /// The exchange that gets what this one cannot route.
    #[prost(string, optional, tag = "7")]
    pub alternate: Option<String>,
    #[prost(message, optional, tag = "8")]
    pub declarer: Option<Declarer>,
}

/// The user with whose rights messages are forwarded under their own keys; see [`crate::rights`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Declarer {
    #[prost(string, tag = "1")]
    pub user: String,
    #[prost(string, tag = "2")]
    pub address: String,
}

/// A queue.
#[derive(Clone, PartialEq, prost::Message)]
pub struct QueueRow {
    #[prost(string, tag = "1")]
    pub virtual_host: String,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(bool, tag = "3")]
    pub is_durable: bool,
    #[prost(bool, tag = "4")]
    pub is_exclusive: bool,
    #[prost(bool, tag = "5")]
    pub is_auto_delete: bool,
    #[prost(message, required, tag = "6")]
    pub rules: Rules,
    /// Whether it has had a consumer. Noted only if it is deleted with its last one.
    #[prost(bool, tag = "7")]
    pub was_consumed: bool,
    /// Set if it is deleted, and may still owe dead letters. The row is then exclusive and has a reserved name, so
    /// that a leader of 0b3e144 removes it and does not take it for a queue of the former name.
    #[prost(message, optional, tag = "8")]
    pub tombstone: Option<Tombstone>,
    #[prost(message, optional, tag = "9")]
    pub declarer: Option<Declarer>,
    /// Whether redeliveries have `x-delivery-count`.
    #[prost(bool, tag = "10")]
    pub counts_deliveries: bool,
}

/// What the dead letters of a deleted queue need.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Tombstone {
    /// The name with which the queue was declared.
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(int64, tag = "2")]
    pub deleted_ms: i64,
    /// The dead letters that it owed then.
    #[prost(message, repeated, tag = "6")]
    pub owed: Vec<Owed>,
}

/// A message that has to become a dead letter.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Owed {
    #[prost(uint64, tag = "1")]
    pub lane: u64,
    #[prost(int64, tag = "2")]
    pub offset: i64,
    #[prost(enumeration = "Death", tag = "3")]
    pub death: i32,
}

/// Why a message leaves its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
pub enum Death {
    Rejected = 0,
    Expired = 1,
    Overflow = 2,
    DeliveryLimit = 3,
}

/// What a lane counts beside its deliveries.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CountersRow {
    /// By the offset of each open message that was redelivered.
    #[prost(btree_map = "int64, uint32", tag = "1")]
    pub redeliveries: BTreeMap<i64, u32>,
    #[prost(int64, tag = "2")]
    pub counted_until: i64,
    /// The bytes of the bodies below that offset.
    #[prost(uint64, tag = "3")]
    pub unsettled_bytes: u64,
}

/// The arguments with which a queue was declared.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Rules {
    #[prost(string, optional, tag = "1")]
    pub dead_letter_exchange: Option<String>,
    #[prost(string, optional, tag = "2")]
    pub dead_letter_key: Option<String>,
    #[prost(int64, optional, tag = "3")]
    pub message_ttl_ms: Option<i64>,
    /// The queue is deleted when it was not used for so long.
    #[prost(int64, optional, tag = "4")]
    pub expires_ms: Option<i64>,
    #[prost(uint64, optional, tag = "5")]
    pub length_max: Option<u64>,
    /// At that length, new messages are refused. Otherwise the oldest ones leave.
    #[prost(bool, tag = "6")]
    pub refuses_overflow: bool,
    #[prost(bool, tag = "7")]
    pub has_single_consumer: bool,
    /// The queue owns so many numbers behind its own, for its lanes.
    #[prost(uint32, tag = "8")]
    pub priority_max: u32,
    /// The length limit in bytes of waiting bodies.
    #[prost(uint64, optional, tag = "9")]
    pub bytes_max: Option<u64>,
    /// How often a message may be requeued.
    #[prost(uint32, optional, tag = "10")]
    pub delivery_limit: Option<u32>,
    /// How long a delivery may stay unacknowledged.
    #[prost(int64, optional, tag = "11")]
    pub consumer_timeout_ms: Option<i64>,
}

/// A binding.
#[derive(Clone, PartialEq, prost::Message)]
pub struct BindingRow {
    #[prost(string, tag = "1")]
    pub virtual_host: String,
    #[prost(string, tag = "2")]
    pub source: String,
    #[prost(string, tag = "3")]
    pub key: String,
    /// The queue to which it leads; zero if it leads to an exchange.
    #[prost(uint64, tag = "4")]
    pub queue: u64,
    #[prost(string, tag = "5")]
    pub exchange: String,
    /// Its arguments, as a field table of AMQP.
    #[prost(bytes = "vec", tag = "6")]
    pub arguments: Vec<u8>,
    #[prost(message, optional, tag = "7")]
    pub declarer: Option<Declarer>,
}
