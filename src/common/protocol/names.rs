//! Which topic and group names are valid, and which have a special meaning.
//!
//! Invariant: the length of every name that passes [`validate_topic`] fits the record's signed byte. A group's name may
//! leave no room for a prefix. Its retry and dead letter topics are then stored under [`kept_topic`].

/// Prefix of a consumer group's retry topic.
pub const RETRY_PREFIX: &str = "%RETRY%";
/// Prefix of a consumer group's dead-letter topic.
pub const DEAD_LETTER_PREFIX: &str = "%DLQ%";
/// The topic whose configuration new topics inherit.
pub const AUTO_CREATE_TOPIC: &str = "TBW102";
/// The topic in which delayed messages wait.
pub const SCHEDULE_TOPIC: &str = "SCHEDULE_TOPIC_XXXX";
/// The topic in which half messages wait.
pub const TRANSACTION_HALF_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
/// The topic for marks of half messages that were committed or rolled back.
pub const TRANSACTION_OP_TOPIC: &str = "RMQ_SYS_TRANS_OP_HALF_TOPIC";
/// The topic for half messages whose producers never reported a transaction outcome.
pub const TRANSACTION_GIVEN_UP_TOPIC: &str = "TRANS_CHECK_MAX_TIME_TOPIC";
/// The topic in which messages with a delivery time wait.
pub const TIMER_TOPIC: &str = "rmq_sys_wheel_timer";
pub const TRACE_TOPIC: &str = "RMQ_SYS_TRACE_TOPIC";
/// The region of every broker, which clients write into traces.
pub const REGION: &str = "DefaultRegion";
/// Every topic with this prefix belongs to the system.
pub const SYSTEM_TOPIC_PREFIX: &str = "rmq_sys_";
/// Every group with this prefix belongs to the system.
pub const SYSTEM_GROUP_PREFIX: &str = "CID_RMQ_SYS_";
/// The producer group that every client has for its own messages.
pub const CLIENT_INNER_PRODUCER_GROUP: &str = "CLIENT_INNER_PRODUCER";
/// The group of command line tools.
pub const TOOLS_CONSUMER_GROUP: &str = "TOOLS_CONSUMER";

const REPLY_SUFFIX: &str = "_REPLY_TOPIC";

/// Longest topic name: the record stores its length in a signed byte.
pub const TOPIC_BYTES_MAX: usize = 127;
const _: () = assert!(TOPIC_BYTES_MAX <= i8::MAX as usize);
/// Longest group name that clients allow.
pub const GROUP_BYTES_MAX: usize = 255;
/// Digits of the hash in a shortened name: 128 bits, so that no two groups share a topic.
const DIGEST_DIGITS: usize = 32;
/// Separates the retained prefix from the hash in a shortened name.
const DIGEST_MARK: u8 = b'|';
/// Number of bytes of the original name that a shortened name retains.
const RETAINED_PREFIX_BYTES: usize = TOPIC_BYTES_MAX - DIGEST_DIGITS - 1;

const SYSTEM_TOPICS: [&str; 10] = [
    AUTO_CREATE_TOPIC,
    SCHEDULE_TOPIC,
    "BenchmarkTest",
    TRANSACTION_HALF_TOPIC,
    TRANSACTION_OP_TOPIC,
    TRACE_TOPIC,
    TRANSACTION_GIVEN_UP_TOPIC,
    "SELF_TEST_TOPIC",
    "OFFSET_MOVED_EVENT",
    "CHECKPOINT_TOPIC",
];

const TOPICS_CLOSED_TO_CLIENTS: [&str; 7] = [
    SCHEDULE_TOPIC,
    TIMER_TOPIC,
    TRANSACTION_HALF_TOPIC,
    TRANSACTION_OP_TOPIC,
    TRANSACTION_GIVEN_UP_TOPIC,
    "SELF_TEST_TOPIC",
    "OFFSET_MOVED_EVENT",
];

/// Groups that exist on every broker from its start on.
pub const SYSTEM_GROUPS: [&str; 8] = [
    TOOLS_CONSUMER_GROUP,
    "FILTERSRV_CONSUMER",
    "SELF_TEST_C_GROUP",
    "CID_ONS-HTTP-PROXY",
    "CID_ONSAPI_PULL",
    "CID_ONSAPI_PERMISSION",
    "CID_ONSAPI_OWNER",
    "CID_RMQ_SYS_TRANS",
];

/// Why a name is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// Empty or blank.
    #[error("the specified {kind} is blank")]
    Blank {
        /// `topic` or `group`.
        kind: &'static str,
    },
    #[error("the specified {kind} is longer than {bytes_max} bytes")]
    TooLong {
        /// `topic` or `group`.
        kind: &'static str,
        bytes_max: usize,
    },
    /// The name has a character outside of the allowed set.
    #[error("the specified {kind} contains illegal characters, allowing only ^[%|a-zA-Z0-9_-]+$")]
    IllegalCharacter {
        /// `topic` or `group`.
        kind: &'static str,
    },
}

/// Checks a topic's name, including retry and dead letter topics.
///
/// # Errors
/// The reason why the name is invalid.
pub fn validate_topic(name: &str) -> Result<(), NameError> {
    validate(name, "topic", TOPIC_BYTES_MAX)
}

/// Checks a group's name.
///
/// # Errors
/// The reason why the name is invalid.
pub fn validate_group(name: &str) -> Result<(), NameError> {
    validate(name, "group", GROUP_BYTES_MAX)
}

pub(super) fn validate(name: &str, kind: &'static str, bytes_max: usize) -> Result<(), NameError> {
    if name.trim().is_empty() {
        return Err(NameError::Blank { kind });
    }
    if name.len() > bytes_max {
        return Err(NameError::TooLong { kind, bytes_max });
    }
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"%|_-".contains(&byte);
    if !name.bytes().all(allowed) {
        return Err(NameError::IllegalCharacter { kind });
    }
    Ok(())
}

/// Whether the topic belongs to the system. Requests cannot create, change or delete it.
pub fn is_system_topic(name: &str) -> bool {
    SYSTEM_TOPICS.contains(&name) || name.starts_with(SYSTEM_TOPIC_PREFIX)
}

/// The topic for a cluster's replies in request-reply.
pub fn reply_topic(cluster: &str) -> String {
    format!("{cluster}{REPLY_SUFFIX}")
}

/// Whether the topic is the reply topic of this cluster.
pub fn is_reply_topic(topic: &str, cluster: &str) -> bool {
    topic.strip_suffix(REPLY_SUFFIX) == Some(cluster)
}

/// Whether clients may not send to the topic.
pub fn is_closed_to_clients(name: &str) -> bool {
    TOPICS_CLOSED_TO_CLIENTS.contains(&name)
}

/// Returns whether a topic is a staging topic, whose messages await delivery to the topic in their `REAL_TOPIC`
/// property.
pub fn is_staging_topic(name: &str) -> bool {
    matches!(
        name,
        SCHEDULE_TOPIC | TIMER_TOPIC | TRANSACTION_HALF_TOPIC | TRANSACTION_GIVEN_UP_TOPIC
    )
}

/// Whether the group belongs to the system.
pub fn is_system_group(name: &str) -> bool {
    SYSTEM_GROUPS.contains(&name) || name.starts_with(SYSTEM_GROUP_PREFIX)
}

/// The retry topic of a group.
pub fn retry_topic(group: &str) -> String {
    format!("{RETRY_PREFIX}{group}")
}

/// Returns the retry topic for messages that `group` popped from `topic`.
pub fn pop_retry_topic(group: &str, topic: &str) -> String {
    format!("{RETRY_PREFIX}{group}_{topic}")
}

/// The dead letter topic of a group.
pub fn dead_letter_topic(group: &str) -> String {
    format!("{DEAD_LETTER_PREFIX}{group}")
}

pub fn group_of_retry_topic(topic: &str) -> Option<&str> {
    topic.strip_prefix(RETRY_PREFIX)
}

/// The name under which a broker stores a topic. It differs for a retry or dead letter topic whose name does not fit
/// into a record.
pub fn kept_topic(topic: String) -> String {
    shortened(&topic).unwrap_or(topic)
}

/// The name under which a broker stores a topic, if it differs from the topic's name.
pub fn shortened(topic: &str) -> Option<String> {
    let is_of_group = || is_retry_topic(topic) || is_dead_letter_topic(topic);
    if topic.len() <= TOPIC_BYTES_MAX || !topic.is_ascii() || !is_of_group() {
        return None;
    }
    let (beginning, mark) = (&topic[..RETAINED_PREFIX_BYTES], char::from(DIGEST_MARK));
    Some(format!("{beginning}{mark}{:032x}", digest(topic.as_bytes())))
}

/// Whether this is the shortened name of a topic.
pub fn is_shortened(kept: &str) -> bool {
    let Some([DIGEST_MARK, digest @ ..]) = kept.as_bytes().get(RETAINED_PREFIX_BYTES..) else {
        return false;
    };
    let is_digest = digest.len() == DIGEST_DIGITS && digest.iter().all(u8::is_ascii_hexdigit);
    is_digest && (is_retry_topic(kept) || is_dead_letter_topic(kept))
}

/// FNV-1a with 128 bits. It must never change, because the log contains names that are made with
/// it.
fn digest(bytes: &[u8]) -> u128 {
    const BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = 0x0100_0000_0000_0000_0000_013b;
    bytes.iter().fold(BASIS, |digest, byte| (digest ^ u128::from(*byte)).wrapping_mul(PRIME))
}

/// Whether the topic is a group's retry topic.
pub fn is_retry_topic(topic: &str) -> bool {
    topic.starts_with(RETRY_PREFIX)
}

/// Whether the topic is a group's dead letter topic.
pub fn is_dead_letter_topic(topic: &str) -> bool {
    topic.starts_with(DEAD_LETTER_PREFIX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blank_overlong_or_illegal_topic_and_group_names_are_rejected() {
        assert_eq!(validate_topic("Order_1-%RETRY%|x"), Ok(()));
        assert_eq!(validate_topic(" "), Err(NameError::Blank { kind: "topic" }));
        assert_eq!(validate_topic("a b"), Err(NameError::IllegalCharacter { kind: "topic" }));
        assert_eq!(validate_topic("ä"), Err(NameError::IllegalCharacter { kind: "topic" }));
        assert!(validate_topic(&"t".repeat(127)).is_ok());
        assert!(validate_topic(&"t".repeat(128)).is_err());
        assert!(validate_group(&"g".repeat(255)).is_ok());
        assert!(validate_group(&"g".repeat(256)).is_err());
    }

    #[test]
    fn overlong_retry_and_dead_letter_topic_names_are_shortened_uniquely() {
        let fits = retry_topic(&"g".repeat(120));
        assert!(validate_topic(&fits).is_ok() && !is_shortened(&fits));
        assert_eq!(kept_topic(fits.clone()), fits);
        let long = |end: &str| format!("{}{end}", "g".repeat(200));
        let mut kept = Vec::new();
        for topic in
            [retry_topic(&long("a")), retry_topic(&long("b")), dead_letter_topic(&long("a"))]
        {
            let short = kept_topic(topic);
            assert!(validate_topic(&short).is_ok() && is_shortened(&short), "{short}");
            assert_eq!(kept_topic(short.clone()), short);
            assert!(!kept.contains(&short), "{short} is another group's");
            kept.push(short);
        }
        // Logs contain this name, so it never changes.
        assert!(kept[0].ends_with("|6264950154e65fe5402b07b0a97addfc"), "{}", kept[0]);
        assert_eq!(shortened(&"t".repeat(200)), None, "no topic of a group");
        assert_eq!(shortened(&retry_topic(&"ä".repeat(200))), None, "no name at all");
        assert!(!is_shortened("%RETRY%g") && !is_shortened(&"t".repeat(127)));
    }

    #[test]
    fn retry_reply_and_system_topics_are_recognized_by_name() {
        assert_eq!(group_of_retry_topic("%RETRY%NS%g"), Some("NS%g"));
        assert_eq!(group_of_retry_topic("%DLQ%g"), None);
        assert!(is_system_topic(TIMER_TOPIC));
        assert!(is_reply_topic(&reply_topic("c"), "c") && !is_reply_topic("d_REPLY_TOPIC", "c"));
        assert!(is_closed_to_clients(SCHEDULE_TOPIC));
        assert!(!is_closed_to_clients(AUTO_CREATE_TOPIC));
        assert!(is_system_group("CID_RMQ_SYS_x"));
    }
}
