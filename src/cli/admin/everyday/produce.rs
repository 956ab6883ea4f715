//! `raftmq produce`: sends the lines of standard input.
//!
//! Lines are sent one after the other, so an error can say exactly which ones are stored.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use raftmq_base::output;
use raftmq_client::{Admin, ClientError, Message, Producer, ProducerOptions};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

use crate::arguments::OutputFormat;
use crate::common::AdminError;

/// The largest body of 4 MiB, with each byte escaped in JSON.
const LINE_BYTES_MAX: u64 = 32 << 20;

#[derive(Debug, Args, Default)]
pub struct ProduceArgs {
    /// The topic.
    topic: String,
    /// Each line is an object with body or bodyBase64, and optionally key, tag, properties and delay.
    #[arg(long)]
    json: bool,
    /// The key, or several separated by spaces. Messages with equal keys go to one queue.
    #[arg(short, long)]
    key: Option<String>,
    /// The tag.
    #[arg(long)]
    tag: Option<String>,
    /// A property. Can be repeated.
    #[arg(short, long = "property", value_name = "NAME=VALUE", value_parser = property)]
    properties: Vec<(String, String)>,
    /// Deliver after this time, such as 30s or 2h.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    delay: Option<Duration>,
    /// With json, one line for each message that is stored.
    #[arg(short, long, value_enum, default_value_t)]
    output: OutputFormat,
}

/// A line of `--json`. Its values override the flags.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Line {
    body: Option<Box<RawValue>>,
    body_base64: Option<String>,
    key: Option<String>,
    tag: Option<String>,
    properties: BTreeMap<String, Box<RawValue>>,
    delay: Option<String>,
    /// `raftmq consume -o json` writes it.
    #[serde(rename = "stored")]
    _stored: IgnoredAny,
}

fn property(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').filter(|it| !it.0.is_empty());
    pair.map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or("write NAME=VALUE")
}

/// A string without its quotes, and anything else as it is written: parsing would round large numbers.
fn text_of(value: &RawValue) -> String {
    serde_json::from_str(value.get()).unwrap_or_else(|_| value.get().to_owned())
}

impl ProduceArgs {
    fn message(&self, bytes: &[u8]) -> Result<Message, Box<dyn std::error::Error>> {
        let line: Line = if self.json { serde_json::from_slice(bytes)? } else { Line::default() };
        let body = match (&line.body, &line.body_base64) {
            _ if !self.json => bytes.to_vec(),
            (None, Some(encoded)) => STANDARD.decode(encoded)?,
            (None, None) | (_, Some(_)) => return Err("give either body or bodyBase64".into()),
            (Some(body), None) => text_of(body).into_bytes(),
        };
        let mut message = Message::new(&*self.topic, body);
        let own = line.properties.iter().map(|(name, value)| (name.clone(), text_of(value)));
        for (name, value) in BTreeMap::from_iter(self.properties.iter().cloned().chain(own)) {
            message = message.with_property(&name, &value);
        }
        message = line
            .key
            .as_deref()
            .or(self.key.as_deref())
            .into_iter()
            .fold(message, Message::with_key);
        message = line
            .tag
            .as_deref()
            .or(self.tag.as_deref())
            .into_iter()
            .fold(message, Message::with_tag);
        let delay = line.delay.as_deref().map(humantime::parse_duration).transpose()?;
        Ok(delay.or(self.delay).into_iter().fold(message, Message::with_delivery_after))
    }
}

/// After a timeout, the client's error names only the last attempt.
fn explain(error: &ClientError) -> String {
    match error {
        ClientError::Budget { .. } => format!(
            "{error}; this line may or may not be stored. Run `raftmq admin doctor` to see whether the group has a leader"
        ),
        _ => error.to_string(),
    }
}

pub async fn run(admin: &Admin, arguments: ProduceArgs) -> Result<(), AdminError> {
    let producer = Producer::start(admin.client(), ProducerOptions::new("raftmq_produce"))?;
    if std::io::stdin().is_terminal() {
        output::diagnostic("Each line is a message. End with Ctrl-D.");
    }
    let (mut input, mut count) = (BufReader::new(tokio::io::stdin()), 0_u64);
    for number in 1_u64.. {
        let stopped = |error: &dyn std::fmt::Display| {
            AdminError::Impossible(format!("line {number}: {error}; sent before it: {count}"))
        };
        let mut bytes = Vec::new();
        match (&mut input).take(LINE_BYTES_MAX).read_until(b'\n', &mut bytes).await? as u64 {
            0 => break,
            LINE_BYTES_MAX => return Err(stopped(&"it is longer than any message")),
            _ => {}
        }
        let line = match (number, &bytes[..]) {
            (1, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) => {
                return Err(stopped(&"this is UTF-16; pipe it through iconv -f UTF-16 -t UTF-8"));
            }
            (1, [0xef, 0xbb, 0xbf, line @ ..]) | (_, line) => line,
        };
        let ([line @ .., b'\r', b'\n'] | [line @ .., b'\n'] | line) = line;
        if line.is_empty() {
            continue;
        }
        let message = arguments.message(line).map_err(|error| stopped(&error))?;
        let sent = match message.property(raftmq_protocol::properties::KEYS) {
            Some(key) => {
                producer
                    .send_selected(&message, |queues| {
                        raftmq_protocol::record::body_crc(key.as_bytes()) as usize % queues.len()
                    })
                    .await
            }
            None => producer.send(&message).await,
        };
        let sent = sent.map_err(|error| stopped(&explain(&error)))?;
        count += 1;
        if arguments.output == OutputFormat::Json {
            // The rest of the input is sent even if nobody reads the receipts.
            output::announce(crate::message::send::json(&sent));
        }
    }
    producer.shutdown().await;
    output::diagnostic(format_args!("sent {count} to {}", arguments.topic));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_send_that_timed_out_points_to_doctor() {
        let last = Box::new(ClientError::NoLeader("a".into()));
        let timed_out = ClientError::Budget { waited: Duration::ZERO, attempts: 2, last };
        assert!(explain(&timed_out).contains("`raftmq admin doctor`"));
        assert!(!explain(&ClientError::IllegalMessage("empty".into())).contains("doctor"));
    }

    #[test]
    fn a_json_line_overrides_the_flags_and_a_mistyped_field_is_refused() {
        let flags = ProduceArgs {
            json: true,
            key: Some("k".into()),
            tag: Some("t".into()),
            ..ProduceArgs::default()
        };
        let message = flags
            .message(br#"{"body": {"b":1.10, "a":2}, "tag": "own", "properties": {"n": 7}}"#)
            .unwrap();
        assert_eq!(
            ["KEYS", "TAGS", "n"].map(|it| message.property(it).unwrap()),
            ["k", "own", "7"]
        );
        assert_eq!(message.body, r#"{"b":1.10, "a":2}"#);
        for line in [r#"{"body": "x", "dealy": "1s"}"#, r#"{"body": "x", "delay": "1"}"#, "{}", "x"]
        {
            assert!(flags.message(line.as_bytes()).is_err(), "{line}");
        }
    }
}
