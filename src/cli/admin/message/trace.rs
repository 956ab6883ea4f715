//! Message traces, which producers and consumers record in the trace topic.
//!
//! An unparsable record is skipped without affecting the message's other records.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use raftmq_client::trace::record::{ABSENT, FIELD_END, RECORD_END};
use raftmq_client::{Admin, ReceivedMessage};
use serde_json::json;

use crate::arguments::QueryMsgTraceByIdArgs;
use crate::common::table::{Column, left, render};
use crate::common::time;
use crate::common::{AdminError, print};

const PUBLISHED: [Column; 6] = columns("#ProducerGroup", "#SendTime");
const CONSUMED: [Column; 6] = columns("#ConsumerGroup", "#ConsumerTime");

const fn columns(group: &'static str, time: &'static str) -> [Column; 6] {
    [
        left("#Type", 10).then(1),
        left(group, 20).then(1),
        left("#ClientHost", 20).then(1),
        left(time, 20).then(1),
        left("#CostTimes", 10).then(1),
        left("#Status", 10),
    ]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Published,
    Consumed,
}

impl Kind {
    fn as_str(self) -> &'static str {
        match self {
            Kind::Published => "Pub",
            Kind::Consumed => "Sub",
        }
    }
}

/// One client's trace record for one message.
#[derive(Debug, PartialEq, Eq)]
struct Trace {
    kind: Kind,
    message_id: String,
    group: String,
    time_ms: i64,
    cost_ms: i64,
    success: bool,
}

impl Trace {
    /// Parses a record. Returns `None` unless it describes a completed send or consumption.
    fn decode(record: &str) -> Option<Trace> {
        let fields: Vec<&str> = record.split(FIELD_END).collect();
        let number = |index: usize| fields.get(index)?.parse::<i64>().ok();
        let text = |index: usize| fields.get(index).map(|field| (*field).to_owned());
        let is_true = |index: usize| fields.get(index).map(|field| *field == "true");
        match fields[0] {
            "Pub" => Some(Trace {
                kind: Kind::Published,
                message_id: text(5)?,
                group: text(3)?,
                time_ms: number(1)?,
                cost_ms: number(10)?,
                // Older clients omit the offset id.
                success: is_true(if fields.len() == 13 { 12 } else { 13 })?,
            }),
            "SubAfter" => Some(Trace {
                kind: Kind::Consumed,
                message_id: text(2)?,
                // Older clients omit the time and the group.
                group: text(8).unwrap_or_else(|| ABSENT.to_owned()),
                time_ms: number(7).unwrap_or(0),
                cost_ms: number(3)?,
                success: is_true(4)?,
            }),
            _ => None,
        }
    }

    fn row(&self, client: &ReceivedMessage) -> Vec<String> {
        vec![
            self.kind.as_str().to_owned(),
            self.group.clone(),
            client.born_host.ip().to_string(),
            time::to_the_second(self.time_ms),
            format!("{}ms", self.cost_ms),
            self.status().to_owned(),
        ]
    }

    fn status(&self) -> &'static str {
        if self.success { "success" } else { "failed" }
    }

    fn json(&self, client: &ReceivedMessage) -> serde_json::Value {
        json!({
            "type": self.kind.as_str(),
            "group": self.group,
            "clientHost": client.born_host.ip().to_string(),
            "timestamp": self.time_ms,
            "costTime": self.cost_ms,
            "status": self.status(),
        })
    }
}

fn traces_of(id: &str, body: &[u8]) -> Vec<Trace> {
    let text = String::from_utf8_lossy(body);
    let traces = text.split(RECORD_END).filter_map(Trace::decode);
    traces.filter(|trace| trace.message_id == id).collect()
}

pub async fn query(admin: &Admin, arguments: &QueryMsgTraceByIdArgs) -> Result<(), AdminError> {
    let (id, topic) = (&arguments.id, &arguments.trace_topic);
    let span_ms = (arguments.begin_ms, arguments.end_ms);
    let found = admin.query_by_key(topic, None, id, arguments.messages_max, span_ms).await?;
    let mut traces = Vec::new();
    for stored in &found {
        let of_one = traces_of(id, &stored.message.body);
        traces.extend(of_one.into_iter().map(|trace| (trace, &stored.message)));
    }
    if traces.is_empty() {
        let why = format!("topic {topic} has no trace of it");
        return Err(AdminError::NoMessage { id: id.clone(), why });
    }
    let json = || traces.iter().map(|(trace, client)| trace.json(client)).collect();
    print(&arguments.common, || table(&traces), json)
}

/// Renders one table per send and one per consumer group.
fn table(traces: &[(Trace, &ReceivedMessage)]) -> String {
    let mut text = String::new();
    let mut consumed: BTreeMap<&str, Vec<Vec<String>>> = BTreeMap::new();
    for (trace, client) in traces {
        match trace.kind {
            Kind::Published => {
                let _ = writeln!(text, "{}", render(&PUBLISHED, &[trace.row(client)]));
            }
            Kind::Consumed => consumed.entry(&trace.group).or_default().push(trace.row(client)),
        }
    }
    for rows in consumed.values() {
        let _ = writeln!(text, "{}", render(&CONSUMED, rows));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(fields: &str) -> String {
        fields.replace(' ', &FIELD_END.to_string()) + &RECORD_END.to_string()
    }

    #[test]
    fn trace_records_of_old_and_new_clients_are_parsed() {
        let body = [
            record("Pub 1000 r P T id tag key h:1 5 7 0 offset true"),
            record("Pub 1000 r P T id tag key h:1 5 7 0 false h:2"),
            record("Pub 1000 r P T id tag key h:1 5 7 0 true"),
            record("Pub 1000 r P T other tag key h:1 5 7 0 offset true"),
            record("SubBefore 1 r G q id 0 key"),
            record("SubAfter q id 9 false key 1 2000 G"),
            record("SubAfter q id 9 true key 1"),
            record("Pub soon r P T id"),
        ];
        let traces = traces_of("id", body.concat().as_bytes());
        let seen: Vec<_> = traces
            .iter()
            .map(|trace| (trace.kind, &*trace.group, trace.time_ms, trace.cost_ms, trace.success))
            .collect();
        let published = |success| (Kind::Published, "P", 1000, 7, success);
        let consumed = |group, time_ms, success| (Kind::Consumed, group, time_ms, 9, success);
        let expected = [
            published(true),
            published(false),
            published(true),
            consumed("G", 2000, false),
            consumed(ABSENT, 0, true),
        ];
        assert_eq!(seen, expected);
    }
}
