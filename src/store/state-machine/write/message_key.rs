//! The key by which duplicate messages are detected.

use raftmq_protocol::exactly_once::DEDUP_KEY;
use raftmq_protocol::properties::{self, UNIQ_KEY};
use sha2::{Digest as _, Sha256};

const KEY_BYTES: usize = 16;

/// A hash of a topic and a message's unique key. The hash is cryptographic, because messages with equal hashes count as
/// duplicates, and clients choose their keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct MessageKey([u8; KEY_BYTES]);

impl MessageKey {
    /// Returns the key of a message for `topic`. The application's key takes precedence over the unique key. `None` if
    /// the message has neither.
    pub fn of(topic: &str, properties: &[u8]) -> Option<MessageKey> {
        let (mut own_key, mut unique_key) = (None, None);
        for (name, value) in properties::iter(properties) {
            if name == UNIQ_KEY.as_bytes() {
                unique_key = Some(value);
            } else if name == DEDUP_KEY.as_bytes() {
                own_key = Some(value);
            }
        }
        inject_bug!(IgnoresDedupKeys => let own_key = None);
        Some(MessageKey::of_text(topic, own_key.is_some(), own_key.or(unique_key)?))
    }

    /// Returns the key of a half message. Until committed, a half message deduplicates only its own retries: another
    /// attempt with the same application key is a separate transaction and may have a different outcome.
    pub fn of_half(topic: &str, properties: &[u8]) -> Option<MessageKey> {
        let Some(own_key) = properties::get(properties, DEDUP_KEY) else {
            return MessageKey::of(topic, properties);
        };
        // No property's value has this separator.
        let both = [own_key, properties::get(properties, UNIQ_KEY)?].join("\u{2}");
        Some(MessageKey::of_text(topic, true, both.as_bytes()))
    }

    pub(crate) fn of_text(topic: &str, is_applications: bool, key: &[u8]) -> MessageKey {
        let mut hash = Sha256::new();
        // The length separates the topic from the key.
        hash.update((topic.len() as u64).to_be_bytes());
        hash.update(topic.as_bytes());
        hash.update([u8::from(is_applications)]);
        hash.update(key);
        let digest = hash.finalize();
        MessageKey(*digest.first_chunk().expect("SHA-256 gives 32 bytes"))
    }

    /// Returns a part of the key, for hash tables.
    pub(crate) fn part(&self) -> u32 {
        u32::from_be_bytes(*self.0.first_chunk().expect("a key has 16 bytes"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dedup_key_depends_only_on_topic_and_unique_or_application_key() {
        let key = |topic, properties: &str| MessageKey::of(topic, properties.as_bytes());
        let first = key("t", "UNIQ_KEY\u{1}a\u{2}TAGS\u{1}x\u{2}");
        assert!(first.is_some());
        assert_eq!(first, key("t", "WAIT\u{1}true\u{2}UNIQ_KEY\u{1}a"), "other properties differ");
        assert_ne!(first, key("t", "UNIQ_KEY\u{1}b\u{2}"));
        assert_ne!(first, key("u", "UNIQ_KEY\u{1}a\u{2}"));
        assert_ne!(key("ta", "UNIQ_KEY\u{1}b\u{2}"), key("t", "UNIQ_KEY\u{1}ab\u{2}"));
        assert_eq!(key("t", "KEYS\u{1}a\u{2}"), None);
        let own = |unique: &str| {
            MessageKey::of("t", format!("{DEDUP_KEY}\u{1}a\u{2}UNIQ_KEY\u{1}{unique}").as_bytes())
        };
        assert_eq!(own("b"), own("c"));
        assert_ne!(own("a"), first, "an application's key is no unique key");
    }
}
