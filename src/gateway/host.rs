//! What a gateway asks of its broker. Every answer comes from applied entries, and no call changes the group's state.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use raftmq_protocol::gateway::{AmqpResource, Target};

/// A client with its account. Where clients need none, the name is empty.
#[derive(Clone, PartialEq, Eq)]
pub struct User {
    /// The name of the account.
    pub name: String,
    /// The password with which it signed in. None if the broker vouches for the user.
    pub password: Option<Bytes>,
    /// Its address.
    pub address: SocketAddr,
    /// Its client id of MQTT; empty for AMQP.
    pub client_id: String,
    /// Set for an operator whose request was allowed as a whole.
    pub is_operator: bool,
}

impl User {
    /// A user who signed in earlier, or whom the configuration names. `address` is a text of [`SocketAddr`].
    pub fn vouched(name: &str, address: &str) -> User {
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

/// What a user may lack.
#[derive(Clone, Copy)]
pub enum Right<'a> {
    /// An account that is enabled and still has this password. All other rights include it.
    SignIn,
    /// To connect to a virtual host.
    Open(&'a str),
    /// To publish.
    Send(&'a Target<'a>),
    /// To subscribe or bind.
    Consume(&'a Target<'a>),
    /// To be a member of a shared subscription, which counts as a consumer group.
    Join(&'a str),
    /// To use a queue, by its virtual host and its name.
    Queue(&'a str, &'a str),
    /// To get a message, by MQTT or from a queue.
    Read(&'a Stored, Option<AmqpResource<'a>>),
}

/// Why a message is not taken. The text says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The user lacks the right.
    #[error("{0}")]
    Denied(String),
    /// It may be taken later.
    #[error("{0}")]
    Busy(String),
    /// It will never be taken.
    #[error("{0}")]
    Invalid(String),
}

/// A message in one of the gateway's queues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// Its offset in that queue.
    pub offset: i64,
    /// The position of its record in the log, which orders the messages of different queues.
    pub position: i64,
    /// The topic that holds it.
    pub topic: String,
    /// When it was stored.
    pub stored_ms: i64,
    /// The properties of its record.
    pub properties: Bytes,
    /// The body of its record, decompressed.
    pub body: Bytes,
}

/// What a read has found.
#[derive(Debug, Default)]
pub struct Batch {
    /// The messages, in their order. Those that retention has removed are missing.
    pub messages: Vec<Stored>,
    /// The offset behind what was read.
    pub next: i64,
}

/// The broker of a gateway; see the module.
pub trait Host: Send + Sync {
    /// The group's time, with which messages are stamped.
    fn now_ms(&self) -> i64;

    /// Whether clients need an account.
    fn has_accounts(&self) -> bool;

    /// Whether there is an account of this name, enabled or not.
    fn has_account(&self, name: &str) -> bool;

    /// Whether a user has the same rights as another one that is enabled, and so may go on with its sessions.
    fn may_replace(&self, name: &str, former: &str) -> bool;

    /// A number that changes whenever an account does.
    fn accounts_version(&self) -> u64;

    /// Checks a right by the present accounts.
    ///
    /// # Errors
    /// What is missing.
    fn check(&self, user: &User, right: Right<'_>) -> Result<(), String>;

    /// Counts and logs that a client was refused.
    fn note_denied(&self, user: &User, reason: &str);

    /// Whether a topic of that name exists, and is one of the users'.
    fn is_topic(&self, name: &str) -> bool;

    /// Checks whether a user may store a message with a body of so many bytes now.
    ///
    /// # Errors
    /// Why not.
    fn admit(&self, user: &User, target: &Target<'_>, body_bytes: usize) -> Result<(), Refusal>;

    /// Whether the group refuses messages for lack of disk space.
    fn is_disk_full(&self) -> bool;

    /// Whether the group takes copies of messages now.
    fn takes_copies(&self) -> bool;

    /// Whether all members know what feature level 13 has added to the records and rows of AMQP.
    fn has_extensions(&self) -> bool;

    /// Checks whether the gateway may have more rows.
    ///
    /// # Errors
    /// The limit that they have reached.
    fn may_grow(&self) -> Result<(), String>;

    /// The offset that the next message of a queue gets.
    fn end(&self, queue: u64) -> i64;

    /// At most `count` messages of a queue from an offset on. None if they cannot be read at the moment.
    fn read(&self, queue: u64, from: i64, count: usize) -> Option<Batch>;
}
