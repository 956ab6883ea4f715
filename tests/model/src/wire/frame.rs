//! Frames of the remoting protocol, with headers in JSON.

use std::collections::BTreeMap;
use std::str::FromStr;

use serde_json::{Value, json};

/// The ordinal of a 5.x client's version.
const VERSION: i32 = 493;
const FLAG_RESPONSE: i64 = 1;
const FLAG_ONEWAY: i64 = 2;

/// A request or a response.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Frame {
    pub code: i32,
    /// Whether a request's language is `GO`. Otherwise it is `JAVA`.
    pub is_from_go: bool,
    pub is_oneway: bool,
    /// The header's `extFields`.
    pub fields: BTreeMap<String, String>,
    pub remark: String,
    pub body: Vec<u8>,
}

impl Frame {
    pub(crate) fn new(code: i32) -> Frame {
        Frame { code, ..Frame::default() }
    }

    pub(crate) fn with(mut self, key: &str, value: impl ToString) -> Frame {
        self.fields.insert(key.to_owned(), value.to_string());
        self
    }

    pub(crate) fn with_body(self, body: impl Into<Vec<u8>>) -> Frame {
        Frame { body: body.into(), ..self }
    }

    /// A field; empty if it is missing.
    pub(crate) fn text(&self, key: &str) -> &str {
        self.fields.get(key).map_or("", String::as_str)
    }

    pub(crate) fn number<T: FromStr>(&self, key: &str) -> Option<T> {
        self.text(key).parse().ok()
    }

    /// Encodes a request, including its length prefix.
    pub fn encode(&self, opaque: i64) -> Vec<u8> {
        self.encode_with(opaque, if self.is_oneway { FLAG_ONEWAY } else { 0 })
    }

    /// Encodes the response to a broker-initiated request, including its length prefix.
    pub fn encode_response(&self, opaque: i64) -> Vec<u8> {
        self.encode_with(opaque, FLAG_RESPONSE)
    }

    fn encode_with(&self, opaque: i64, flag: i64) -> Vec<u8> {
        let language = if self.is_from_go { "GO" } else { "JAVA" };
        let header = json!({
            "code": self.code, "language": language, "version": VERSION, "opaque": opaque, "flag": flag,
            "serializeTypeCurrentRPC": "JSON", "extFields": self.fields,
        });
        let header = header.to_string().into_bytes();
        let lengths = [4 + header.len() + self.body.len(), header.len()];
        let [total, of_header] = lengths.map(|bytes| (bytes as u32).to_be_bytes());
        [&total[..], &of_header, &header, &self.body].concat()
    }

    /// Decodes a response and its `opaque` from the bytes after the length prefix. Returns `None` for a
    /// broker-initiated request.
    pub fn decode(bytes: &[u8]) -> Option<(i64, Frame)> {
        let (opaque, is_response, frame) = Frame::decode_any(bytes)?;
        is_response.then_some((opaque, frame))
    }

    /// Like [`Frame::decode`], for requests too. The flag is true for a response. Returns `None` for a malformed frame.
    pub fn decode_any(bytes: &[u8]) -> Option<(i64, bool, Frame)> {
        let (length, rest) = bytes.split_first_chunk()?;
        let (header, body) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        let header: Value = serde_json::from_slice(header).ok()?;
        let flag = header["flag"].as_i64()?;
        let field =
            |(key, value): (&String, &Value)| Some((key.clone(), value.as_str()?.to_owned()));
        let fields = header["extFields"].as_object().into_iter().flatten();
        let frame = Frame {
            code: header["code"].as_i64()?.try_into().ok()?,
            is_oneway: flag & FLAG_ONEWAY != 0,
            fields: fields.map(field).collect::<Option<_>>()?,
            remark: header["remark"].as_str().unwrap_or_default().to_owned(),
            body: body.to_vec(),
            ..Frame::default()
        };
        Some((header["opaque"].as_i64()?, flag & FLAG_RESPONSE != 0, frame))
    }

    /// The body as JSON. RocketMQ writes numbers and objects as keys; these become strings.
    pub fn json(&self) -> Value {
        let text = String::from_utf8_lossy(&self.body);
        let (mut strict, mut open) = (String::new(), Vec::new());
        // Where the last token or object begins in `strict`.
        let (mut start, mut is_quoted, mut is_escaped) = (0, false, false);
        for character in text.chars() {
            match character {
                '"' if !is_escaped => is_quoted = !is_quoted,
                _ if is_quoted => {}
                '{' => {
                    open.push(strict.len());
                    start = strict.len() + 1;
                }
                ',' => start = strict.len() + 1,
                '}' => start = open.pop().unwrap_or(0),
                ':' if !strict.ends_with('"') => {
                    let key = Value::from(strict.split_off(start));
                    strict.push_str(&key.to_string());
                }
                _ => {}
            }
            is_escaped = character == '\\' && !is_escaped;
            strict.push(character);
        }
        serde_json::from_str(&strict).unwrap_or_default()
    }

    /// The rows of the body's `offsetTable`: topic, queue and value.
    pub(crate) fn offset_table(&self) -> Vec<(String, usize, Value)> {
        let row = |(key, value): (&String, &Value)| {
            let queue: Value = serde_json::from_str(key).ok()?;
            let (topic, id) = (queue["topic"].as_str()?, queue["queueId"].as_u64()?);
            Some((topic.to_owned(), id as usize, value.clone()))
        };
        self.json()["offsetTable"].as_object().into_iter().flatten().filter_map(row).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_with_number_or_object_keys_is_parsed() {
        let body = r#"{"a":{0:"x:1",1:"y"},"offsetTable":{{"queueId":0,"topic":"t"}:5,{"queueId":1,"topic":"t"}:{"b":6}}}"#;
        let frame = Frame::new(0).with_body(body);
        assert_eq!(frame.json()["a"]["0"], "x:1");
        let rows = [("t".to_owned(), 0, json!(5)), ("t".to_owned(), 1, json!({"b": 6}))];
        assert_eq!(frame.offset_table(), rows);
    }
}
