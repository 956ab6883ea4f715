//! The handle by which a producer recalls a timed message.
//!
//! The handle has RocketMQ's format, because clients read the broker name from it.

use base64::Engine as _;
use base64::alphabet::URL_SAFE;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

const VERSION: &str = "v1";
/// Java writes the padding, and reads handles with or without it.
const TEXT: GeneralPurpose = GeneralPurpose::new(
    &URL_SAFE,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// A decoded recall handle, which identifies a scheduled message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecallHandle {
    /// The topic to which the message was sent.
    pub topic: String,
    /// The broker that holds the message.
    pub broker_name: String,
    /// The message's delivery time.
    pub due_ms: i64,
    /// The message's unique key.
    pub unique_key: String,
}

/// Error for a malformed recall handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("recall handle is invalid")]
pub struct NoHandle;

impl RecallHandle {
    /// The handle as text.
    pub fn encode(&self) -> String {
        let RecallHandle { topic, broker_name, due_ms, unique_key } = self;
        TEXT.encode(format!("{VERSION} {topic} {broker_name} {due_ms} {unique_key}"))
    }

    /// Reads a handle.
    ///
    /// # Errors
    /// When the text is not a valid handle of this version.
    pub fn decode(text: &str) -> Result<RecallHandle, NoHandle> {
        let bytes = TEXT.decode(text).map_err(|_| NoHandle)?;
        let text = String::from_utf8(bytes).map_err(|_| NoHandle)?;
        let parts: Vec<&str> = text.split(' ').collect();
        let [VERSION, topic, broker_name, due_ms, unique_key] = parts[..] else {
            return Err(NoHandle);
        };
        Ok(RecallHandle {
            topic: topic.to_owned(),
            broker_name: broker_name.to_owned(),
            due_ms: due_ms.parse().map_err(|_| NoHandle)?,
            unique_key: unique_key.to_owned(),
        })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_to_cancel_a_scheduled_message_round_trips_in_rocketmqs_encoding() {
        // `v1 Orders broker-a 1700000000000 U?>`
        let text = "djEgT3JkZXJzIGJyb2tlci1hIDE3MDAwMDAwMDAwMDAgVT8-";
        let handle = RecallHandle::decode(text).unwrap();
        assert_eq!((&*handle.topic, &*handle.broker_name), ("Orders", "broker-a"));
        assert_eq!((handle.due_ms, &*handle.unique_key), (1_700_000_000_000, "U?>"));
        assert_eq!(handle.encode(), text);
        let padded = RecallHandle { unique_key: "U".to_owned(), ..handle }.encode();
        assert!(padded.ends_with('='), "{padded}");
        assert!(RecallHandle::decode(padded.trim_end_matches('=')).is_ok());
    }

    #[test]
    fn malformed_recall_handles_are_rejected() {
        for text in
            ["", "v1", "v1 t b 5 u", "djIgdCBiIDUgdQ==", "djEgdCBiIHggdQ==", "djEgdCBiIDUg/+"]
        {
            assert_eq!(RecallHandle::decode(text), Err(NoHandle), "{text}");
        }
    }
}
