//! The interface through which a gateway queries its broker. All results reflect applied entries, and no call changes
//! replicated state.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bytes::Bytes;
use raftmq_protocol::gateway::{AmqpResource, Target};

use super::connections::ConnectionId;
use super::pools::Pools;

/// A client and its account. The name is empty if authentication is off.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// The name of the account.
    pub name: String,
    /// The password that the client authenticated with. `None` if the broker trusts the user without one.
    pub password: Option<Bytes>,
    /// The client's address.
    pub address: SocketAddr,
    /// The MQTT client id; empty for AMQP.
    pub client_id: String,
    /// Set for an admin request that was already authorized as a whole.
    pub is_operator: bool,
}

impl User {
    /// Creates a user that needs no password, because it authenticated earlier or is named in the configuration.
    /// `address` is a formatted [`SocketAddr`].
    pub fn trusted(name: &str, address: &str) -> User {
        let address = address.parse().unwrap_or(SocketAddr::new(IpAddr::from([0; 4]), 0));
        User {
            name: name.to_owned(),
            password: None,
            address,
            client_id: String::new(),
            is_operator: false,
        }
    }
}

/// A permission to check.
#[derive(Clone, Copy)]
pub enum Permission<'a> {
    /// Authentication: the account is enabled and the password is still valid. Every other check includes this one.
    SignIn,
    /// Permission to connect to a virtual host.
    Open(&'a str),
    /// Permission to publish.
    Send(&'a Target<'a>),
    /// Permission to subscribe or bind.
    Consume(&'a Target<'a>),
    /// Permission to join a shared subscription, which counts as a consumer group.
    Join(&'a str),
    /// Permission to use a queue, given by virtual host and name.
    Queue(&'a str, &'a str),
    /// Permission to receive a particular message, over MQTT, or over AMQP with the resource to which it was published.
    Read(&'a StoredMessage, Option<AmqpResource<'a>>),
}

/// Why a publish is rejected. The text suggests a remedy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The user lacks permission.
    #[error("{0}")]
    Denied(String),
    /// A temporary rejection: a retry may succeed.
    #[error("{0}")]
    Busy(String),
    /// A permanent rejection: the message is invalid.
    #[error("{0}")]
    Invalid(String),
}

/// A message in one of the gateway's queues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredMessage {
    /// The message's offset in the gateway queue.
    pub offset: i64,
    /// The record's position in the log, which orders messages across queues.
    pub position: i64,
    /// The topic that stores the message.
    pub topic: String,
    /// When the message was stored.
    pub stored_ms: i64,
    /// The record's properties.
    pub properties: Bytes,
    /// The record's body, decompressed.
    pub body: Bytes,
}

/// The result of reading a queue.
#[derive(Debug, Default)]
pub struct Batch {
    /// The messages in offset order, without those that retention has removed.
    pub messages: Vec<StoredMessage>,
    /// The offset at which the next read starts.
    pub next: i64,
}

/// A gateway's view of its broker's applied state.
pub trait Host: Send + Sync {
    /// Returns the time of the group's clock, which is used for message timestamps.
    fn now_ms(&self) -> i64;

    /// Whether clients must authenticate.
    fn has_accounts(&self) -> bool;

    /// Whether there is an account of this name, enabled or not.
    fn has_account(&self, name: &str) -> bool;

    /// Whether a deleted user could publish to a target at its deletion. True if the group has kept no rights of it.
    fn could_send(&self, user: &User, target: &Target<'_>) -> bool;

    /// The deleted users whose rights the group keeps in [`raftmq_protocol::gateway::FORMER_USER_ROWS`].
    fn former_users(&self) -> Vec<String>;

    /// Whether user `name` has the same permissions as the enabled user `former`, and may therefore resume that user's
    /// sessions.
    fn may_replace(&self, name: &str, former: &str) -> bool;

    /// A number that changes whenever an account does, or a password expires.
    fn accounts_version(&self) -> u64;

    /// Checks a permission against the current accounts.
    ///
    /// # Errors
    /// The reason for the denial.
    fn check(&self, user: &User, right: Permission<'_>) -> Result<(), String>;

    /// Records that a connection has signed in as this user.
    fn note_sign_in(&self, _: ConnectionId, _: &User) {}

    /// Counts and logs an access denial.
    fn note_denied(&self, user: &User, reason: &str);

    /// Counts a message that was skipped or not forwarded for lack of a permission.
    fn count_denied_message(&self);

    /// Identifies the incarnation of a non-system topic by the log position of its creation.
    fn topic_position(&self, name: &str) -> Option<u64>;

    /// Checks whether a user may publish a message with a body of this size right now.
    ///
    /// # Errors
    /// The reason for the rejection.
    fn check_publish(
        &self,
        user: &User,
        target: &Target<'_>,
        body_bytes: usize,
    ) -> Result<(), Refusal>;

    /// Whether a user has reached its rate limit, so that its next publish must wait.
    fn is_throttled(&self, user: &User) -> bool;

    /// Whether the group refuses messages for lack of disk space.
    fn is_disk_full(&self) -> bool;

    /// Whether `brokerPermission` lets clients read.
    fn is_readable(&self) -> bool;

    /// Whether the group currently accepts internal copies of messages, such as dead letters.
    fn accepts_dead_letters(&self) -> bool;

    /// Returns the size of the gateway's applied rows, and `gatewayStateBytesMax`.
    fn state_bytes(&self) -> (usize, usize);

    /// Checks that the whole state of the broker group may grow.
    ///
    /// # Errors
    /// The limit that is reached.
    fn check_group_state(&self) -> Result<(), String> {
        Ok(())
    }

    /// Returns what the gateway's users hold.
    fn pools(&self) -> Arc<Pools>;

    /// Returns a queue's end offset, which its next message gets.
    fn end(&self, queue: u64) -> i64;

    /// Reads up to `count` messages of a queue, starting at `from`. Returns `None` if they are temporarily unreadable.
    fn read(&self, queue: u64, from: i64, count: usize) -> Option<Batch>;
}
