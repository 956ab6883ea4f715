//! Makes a message from the flags of `raftmq produce` and one text of its input.
//!
//! Invariant: a value is stored as it was meant, or refused.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use raftmq_client::Message;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::ProduceArgs;

/// An object of `--json`. Its values override the flags, and null counts as absent.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Fields {
    body: Option<Box<RawValue>>,
    body_base64: Option<String>,
    key: Option<Box<RawValue>>,
    tag: Option<Box<RawValue>>,
    properties: Option<BTreeMap<String, Option<Box<RawValue>>>>,
    delay: Option<Box<RawValue>>,
    /// `raftmq consume -o json` writes it.
    #[serde(rename = "stored")]
    _stored: IgnoredAny,
}

/// A string without its quotes, and anything else as it is written: parsing would round large numbers.
fn text_of(name: &str, value: &RawValue) -> Result<String, String> {
    match value.get().starts_with('"') {
        true => serde_json::from_str(value.get())
            .map_err(|error| format!("{name} is no valid text: {error}")),
        false => Ok(value.get().to_owned()),
    }
}

/// The text of a string, a number or a boolean.
fn word_of(name: &str, value: Option<&RawValue>) -> Result<Option<String>, String> {
    if value.is_some_and(|it| it.get().starts_with(['[', '{'])) {
        return Err(format!(
            "{name} must be a string or a number; separate several keys by spaces"
        ));
    }
    value.map(|it| text_of(name, it)).transpose()
}

fn parse(bytes: &[u8]) -> Result<Fields, String> {
    let text =
        str::from_utf8(bytes).map_err(|_| "this is not UTF-8; convert it with iconv -t UTF-8")?;
    serde_json::from_str(text).map_err(|error| {
        let advice = match error.to_string().starts_with("unknown field") {
            true => {
                ". To send whole objects as bodies, pipe them through jq -c, and leave out --json"
            }
            false if error.is_syntax() => {
                ". JSON has double quotes, true, false and null, and no NaN"
            }
            false => "",
        };
        format!("{error} of the object{advice}")
    })
}

impl ProduceArgs {
    pub(super) fn message(&self, bytes: Vec<u8>) -> Result<Message, String> {
        let fields = if self.json { parse(&bytes)? } else { Fields::default() };
        let body = match (&fields.body, &fields.body_base64) {
            _ if !self.json => bytes,
            (None, Some(encoded)) => {
                STANDARD.decode(encoded).map_err(|error| format!("bodyBase64: {error}"))?
            }
            (None, None) | (_, Some(_)) => return Err("give either body or bodyBase64".to_owned()),
            (Some(body), None) => text_of("body", body)?.into_bytes(),
        };
        let mut properties = BTreeMap::from_iter(self.properties.iter().cloned());
        for (name, value) in fields.properties.into_iter().flatten() {
            if let Some(value) = value {
                let text = text_of(&name, &value)?;
                properties.insert(name, text);
            }
        }
        let message = Message::new(&*self.topic, body);
        let message =
            properties.iter().fold(message, |it, (name, value)| it.with_property(name, value));
        // Exports write an empty string for a missing value.
        let given = |own: Option<String>, flag: &Option<String>| {
            own.filter(|it| !it.is_empty()).or(flag.clone())
        };
        let key = given(word_of("key", fields.key.as_deref())?, &self.key);
        let tag = given(word_of("tag", fields.tag.as_deref())?, &self.tag);
        let message = key.as_deref().into_iter().fold(message, Message::with_key);
        let message = tag.as_deref().into_iter().fold(message, Message::with_tag);
        let delay =
            word_of("delay", fields.delay.as_deref())?.map(|it| humantime::parse_duration(&it));
        let delay = delay.transpose().map_err(|error| format!("delay: {error}"))?;
        Ok(delay.or(self.delay).into_iter().fold(message, Message::with_delivery_after))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(text: &str) -> Result<Message, String> {
        let (key, tag) = (Some("k".into()), Some("t".into()));
        ProduceArgs { json: true, key, tag, ..ProduceArgs::default() }.message(text.into())
    }

    #[test]
    fn an_object_overrides_the_flags_unless_its_value_is_null_or_empty() {
        let own = message(
            r#"{"body": {"b":1.10, "a":2}, "key": 17, "tag": "", "properties": {"n": 7, "x": null}}"#,
        );
        let own = own.unwrap();
        assert_eq!(
            ["KEYS", "TAGS", "n", "x"].map(|it| own.property(it)),
            [Some("17"), Some("t"), Some("7"), None]
        );
        assert_eq!(own.body, r#"{"b":1.10, "a":2}"#);
        assert_eq!(
            message(r#"{"body": "x", "key": null, "properties": null}"#).unwrap().property("KEYS"),
            Some("k")
        );
    }

    #[test]
    fn a_refusal_names_the_field_or_the_way_out() {
        for (text, cause) in [
            (r#"{"body": "x", "dealy": "1s"}"#, "dealy"),
            (r#"{"id": 1}"#, "leave out --json"),
            (r#"{"body": "x", "delay": 1}"#, "delay: "),
            (r#"{"body": "x", "key": ["a"]}"#, "key must be"),
            (r#"{"body": "\ud83d"}"#, "body is no valid text"),
            ("{'body': 'x'}", "double quotes"),
            ("{}", "give either"),
        ] {
            assert!(message(text).unwrap_err().contains(cause), "{text}");
        }
    }
}
