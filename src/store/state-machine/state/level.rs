//! Feature levels: what every member of a group is known to understand.
//!
//! A group runs mixed versions during a rolling upgrade. The log must hold nothing that some member cannot apply, so a
//! level's commands and rules are used only after the entry that raises the group to that level.
//!
//! This program writes nothing below [`LEVEL_FLOOR`]. The constants for lower levels give the entries of earlier
//! releases their meaning, and say which level a reader of each command needs.
//!
//! Invariant: the level is never lowered. An entry's meaning depends on the level set by earlier entries, never on a
//! member's version.

/// The highest level that this program knows.
pub const LEVEL: u32 = 16;

/// The lowest level at which this program writes: the highest of the last release, which every member therefore knows.
/// A leader raises its group to this level before it serves.
pub const LEVEL_FLOOR: u32 = 15;

const _: () = assert!(LEVEL_FLOOR <= LEVEL, "a program knows the level at which it writes");

/// From this level on, a recreated topic continues from its previous queue offsets.
pub const CONTINUES_QUEUES: u32 = 1;

/// From this level on, there are transactions.
pub const TRANSACTIONS: u32 = 2;

/// From this level on, there are timers.
pub const TIMERS: u32 = 2;

/// From this level on, consumers can pop messages.
pub const POP: u32 = 3;

/// From this level on, there are light queues.
pub const LIGHT_QUEUES: u32 = 3;

/// From this level on, the state holds accounts and their permissions.
pub const ACCOUNTS: u32 = 4;

/// From this level on, changes by operators are recorded.
pub const AUDIT: u32 = 4;

/// From this level on, there are lite topics, and consumers can pop messages of light queues.
pub const LITE_TOPICS: u32 = 5;

/// From this level on, an empty queue can begin at any offset.
pub const QUEUE_BEGINS: u32 = 6;

/// From this level on, deleting a topic deletes all its lite topics. A consumer group that is deleted but keeps its
/// offsets also keeps its unacked messages.
pub const WHOLE_DELETIONS: u32 = 7;

/// From this level on, queue start offsets and mirror progress have dedicated commands.
pub const OWN_MIRROR_COMMANDS: u32 = 8;

/// From this level on, the state holds subscriptions.
pub const SUBSCRIPTIONS: u32 = 9;

/// From this level on, a broker group can be retired.
pub const RETIREMENT: u32 = 9;

/// From this level on, a part of the log can be only in the archive, and a restore is marked in the log.
pub const ARCHIVE: u32 = 10;

/// From this level on, the state tracks which pipeline inputs have stored outputs, and every member supports
/// application-defined deduplication keys.
pub const EXACTLY_ONCE: u32 = 11;

/// From this level on, a topic can have its own retention, be compacted, or be static.
pub const TOPIC_RULES: u32 = 11;

/// From this level on, the gateways for MQTT and AMQP have rows in the state, and light queues of their own.
pub const GATEWAYS: u32 = 12;

/// From this level on, the state holds the settings that decide what the group keeps and accepts.
pub const GROUP_SETTINGS: u32 = 13;

/// From this level on, pending messages in a gateway queue or delay level are rewritten to survive retention.
pub const REWRITTEN_QUEUES: u32 = 13;

/// From this level on, the state lists the master keys that the group has replaced.
pub const REPLACED_KEYS: u32 = 13;

/// From this level on, the log's time can be set back.
pub const TIME_REWINDS: u32 = 14;

/// From this level on, the state records when a group first reads a topic.
pub const SUBSCRIPTION_STARTS: u32 = 14;

/// From this level on, the state records when a topic loses its write permission.
pub const CLOSING_TIMES: u32 = 14;

/// From this level on, the state records when a group that begins at the end subscribes, before it has an offset.
pub const EARLY_STARTS: u32 = 15;

/// From this level on, the AMQP routes of a deleted user keep the rights that the user had last.
pub const FORMER_USERS: u32 = 15;

/// From this level on, a member with accounts admits only peers that prove the servers' secret.
pub const MEMBER_PROOFS: u32 = 16;

/// From this level on, a user's previous password can stay valid for a time.
pub const PREVIOUS_PASSWORDS: u32 = 16;
