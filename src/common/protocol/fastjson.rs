//! The JSON dialect of Java's fastjson, in which RocketMQ writes its bodies.
//!
//! Two of its forms are not JSON: integer keys without quotes (`{0:"a"}`), and objects as keys
//! (`{{"brokerName":"b","queueId":0,"topic":"t"}:1}`). For maps keyed by queue, Java tools accept only objects as keys,
//! so that form is written by hand. For reading, [`normalize`] turns both forms into strict JSON.
//!
//! Output is strict, compact JSON wherever Java accepts that. It must be compact because the Go client splits broker
//! addresses at commas without trimming. [`normalize`] preserves the meaning of strict input.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Deepest nesting in a body.
const DEPTH_MAX: usize = 32;

/// Why a body cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// The body is not the expected JSON.
    #[error("the body is not a {what}: {source}")]
    Json {
        /// The expected body.
        what: &'static str,
        /// The parse error, with its location.
        source: serde_json::Error,
    },
    /// The body is truncated, or nested more deeply than any real client's.
    #[error("the body is not a {what}: nested too deeply or cut short at byte {at}")]
    Malformed {
        /// The expected body.
        what: &'static str,
        /// The byte at which reading stopped.
        at: usize,
    },
    /// The body is missing.
    #[error("the body is empty where a {what} was expected")]
    Empty {
        /// The expected body.
        what: &'static str,
    },
    /// The compressed body is malformed.
    #[error("the compressed body is malformed: {0}")]
    Compressed(String),
}

/// A body that is sent as JSON.
pub trait JsonBody: Serialize + DeserializeOwned {
    /// The body's name in error messages.
    const WHAT: &'static str;

    /// Compact, strict JSON.
    fn encode(&self) -> Bytes {
        let text = serde_json::to_vec(self).expect("maps of these bodies have text keys");
        Bytes::from(text)
    }

    /// Reads strict JSON or fastjson's dialect.
    ///
    /// # Errors
    /// When the body is neither strict JSON nor valid fastjson.
    fn decode(body: &[u8]) -> Result<Self, BodyError> {
        decode(body, Self::WHAT)
    }
}

/// Reads strict JSON, or else fastjson's dialect.
///
/// # Errors
/// When the body is neither strict JSON nor valid fastjson. The error comes from the strict parse, unless normalizing
/// changed the text.
pub fn decode<T: DeserializeOwned>(body: &[u8], what: &'static str) -> Result<T, BodyError> {
    if body.is_empty() {
        return Err(BodyError::Empty { what });
    }
    match serde_json::from_slice(body) {
        Ok(value) => Ok(value),
        Err(strict) if strict.is_syntax() => {
            let text = normalize(body).map_err(|at| BodyError::Malformed { what, at })?;
            serde_json::from_slice(&text).map_err(|source| BodyError::Json { what, source })
        }
        Err(source) => Err(BodyError::Json { what, source }),
    }
}

/// Turns unquoted keys and object keys into text keys. The text of an object key is its JSON.
///
/// # Errors
/// The position at which the body ends too early or is nested too deeply.
pub fn normalize(body: &[u8]) -> Result<Vec<u8>, usize> {
    let mut normalizer =
        Normalizer { body, at: 0, out: Vec::with_capacity(body.len() + 64), is_in_key: false };
    normalizer.value(0)?;
    normalizer.blanks();
    if normalizer.at == body.len() { Ok(normalizer.out) } else { Err(normalizer.at) }
}

struct Normalizer<'a> {
    body: &'a [u8],
    at: usize,
    out: Vec<u8>,
    /// Whether the parser is inside an object that is used as a map key.
    is_in_key: bool,
}

impl Normalizer<'_> {
    fn peek(&self) -> Result<u8, usize> {
        self.body.get(self.at).copied().ok_or(self.at)
    }

    fn blanks(&mut self) {
        while self.body.get(self.at).is_some_and(u8::is_ascii_whitespace) {
            self.at += 1;
        }
    }

    fn copy(&mut self) -> Result<u8, usize> {
        let byte = self.peek()?;
        self.out.push(byte);
        self.at += 1;
        Ok(byte)
    }

    fn value(&mut self, depth: usize) -> Result<(), usize> {
        if depth > DEPTH_MAX {
            return Err(self.at);
        }
        self.blanks();
        match self.peek()? {
            b'{' => self.members(depth, b'}'),
            b'[' => self.members(depth, b']'),
            b'"' => self.string(),
            _ => self.scalar(),
        }
    }

    /// Copies an object or array, including its brackets, normalizing its members.
    fn members(&mut self, depth: usize, close: u8) -> Result<(), usize> {
        self.copy()?;
        loop {
            self.blanks();
            match self.peek()? {
                byte if byte == close => return self.copy().map(|_| ()),
                b',' => {
                    self.copy()?;
                }
                _ if close == b']' => self.value(depth + 1)?,
                _ => {
                    self.key(depth + 1)?;
                    self.blanks();
                    if self.copy()? != b':' {
                        return Err(self.at);
                    }
                    self.value(depth + 1)?;
                }
            }
        }
    }

    fn key(&mut self, depth: usize) -> Result<(), usize> {
        if self.peek()? == b'"' {
            return self.string();
        }
        // Reject nested non-string keys: each nesting level would double the backslashes in the output.
        if self.is_in_key {
            return Err(self.at);
        }
        let begin = self.out.len();
        self.is_in_key = true;
        self.value(depth)?;
        self.is_in_key = false;
        let raw = self.out.split_off(begin);
        let raw = std::str::from_utf8(&raw).map_err(|_| self.at)?;
        serde_json::to_writer(&mut self.out, raw).map_err(|_| self.at)
    }

    fn string(&mut self) -> Result<(), usize> {
        self.copy()?;
        loop {
            match self.copy()? {
                b'"' => return Ok(()),
                b'\\' => {
                    self.copy()?;
                }
                _ => {}
            }
        }
    }

    fn scalar(&mut self) -> Result<(), usize> {
        let begin = self.at;
        while let Some(byte) = self.body.get(self.at)
            && !matches!(byte, b',' | b':' | b'}' | b']' | b'{' | b'[' | b'"')
            && !byte.is_ascii_whitespace()
        {
            self.out.push(*byte);
            self.at += 1;
        }
        if self.at == begin { Err(begin) } else { Ok(()) }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn fastjson_with_deeply_nested_objects_as_map_keys_is_rejected() {
        let body = format!(r#"{}"a":1}}{}"#, "{".repeat(30), ":1}".repeat(29));
        assert_eq!(normalize(body.as_bytes()), Err(2));
    }
    use proptest::prelude::*;

    fn normal(text: &str) -> String {
        String::from_utf8(normalize(text.as_bytes()).unwrap()).unwrap()
    }

    #[test]
    fn fastjson_integer_keys_are_normalized_to_strings() {
        assert_eq!(normal(r#"{ 0:"a:1", 1 : "b"}"#), r#"{"0":"a:1","1":"b"}"#);
    }

    #[test]
    fn fastjson_object_keys_are_normalized_to_strings() {
        assert_eq!(
            normal(r#"{"offsetTable":{{"brokerName":"b","queueId":0,"topic":"t"}:123}}"#),
            r#"{"offsetTable":{"{\"brokerName\":\"b\",\"queueId\":0,\"topic\":\"t\"}":123}}"#
        );
    }

    #[test]
    fn normalizing_standard_json_leaves_it_unchanged() {
        let text = r#"{"a":[1,2.5e3,true,null,"x\"y\\"],"b":{}}"#;
        assert_eq!(normal(text), text);
    }

    #[test]
    fn malformed_or_too_deeply_nested_json_is_rejected() {
        assert!(normalize(b"{").is_err());
        assert!(normalize(b"{0}").is_err());
        assert!(normalize(b"{}x").is_err());
        assert!(normalize("[".repeat(1000).as_bytes()).is_err());
        assert!(normalize("{".repeat(1000).as_bytes()).is_err());
    }

    proptest! {
        #[test]
        fn normalizing_arbitrary_text_never_panics(text in "[\\[\\]{}:,\"\\\\0-9a ]{0,40}") {
            let _ = normalize(text.as_bytes());
        }
    }
}
