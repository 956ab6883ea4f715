//! `resendLost`: sends the messages of `raftmq inspect --lost-after` again, in their order and with their ids.
//!
//! What the broker wrote by itself is not sent, because the successor repeats it. Nothing is sent unless the whole file
//! can be read. A message for light queues, such as those of MQTT and AMQP, counts only if it has reached them all.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use raftmq_base::{output, text_file};
use raftmq_client::{Admin, Message, SendResult};
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::properties::{
    DELAY, INNER_MULTI_DISPATCH, INNER_MULTI_QUEUE_OFFSET, REAL_QID, REAL_TOPIC, TIMER_DELAY_MS,
    TIMER_DELAY_SEC, TIMER_DELIVER_MS, TIMER_OUT_MS, TRAN_MSG, UNIQ_KEY,
};
use raftmq_protocol::{names, sysflag};
use serde::Deserialize;
use serde_json::json;

use crate::arguments::ResendLostArgs;
use crate::common::{AdminError, print};

/// The properties that described how a message waited in the lost log.
const OF_WAITING: [&str; 5] = [REAL_TOPIC, REAL_QID, TIMER_DELAY_MS, TIMER_DELAY_SEC, TRAN_MSG];

/// A line of the export.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Exported {
    topic: String,
    queue_id: i32,
    flag: i32,
    sys_flag: i32,
    properties: BTreeMap<String, String>,
    body: Option<String>,
    body_base64: Option<String>,
    /// A timer that its producer has recalled, or the broker's copy of a timer.
    #[serde(default)]
    obsolete: bool,
}

/// The messages to send, each with its line number and queue, and the number left out by topic.
#[derive(Default)]
struct Selection {
    messages: Vec<(usize, i32, Message)>,
    left_out: BTreeMap<String, u64>,
}

impl Exported {
    /// Returns the topic and queue to which a producer sent this message, or `None` for a write of the broker.
    /// `halves` has the ids of the lost half messages so far.
    fn destination(&self, halves: &mut BTreeSet<String>) -> Option<(&str, i32)> {
        let get = |name| self.properties.get(name).map(String::as_str);
        let id = get(UNIQ_KEY).unwrap_or_default();
        let is_commit =
            self.sys_flag & sysflag::TRANSACTION_ROLLBACK == sysflag::TRANSACTION_COMMIT;
        let has_waited =
            get(REAL_TOPIC) == Some(&self.topic) && get(DELAY).or(get(TIMER_OUT_MS)).is_some();
        let (topic, queue_id) = match &*self.topic {
            _ if self.obsolete => return None,
            names::TRANSACTION_HALF_TOPIC => {
                halves.insert(id.to_owned());
                return None;
            }
            // The successor has the half message, and asks its producer for the outcome.
            _ if is_commit && !halves.remove(id) => return None,
            names::SCHEDULE_TOPIC | names::TIMER_TOPIC => {
                (get(REAL_TOPIC)?, get(REAL_QID)?.parse().ok()?)
            }
            _ if has_waited && !is_commit => return None,
            topic => (topic, self.queue_id),
        };
        let is_derived = names::is_system_topic(topic)
            || names::is_retry_topic(topic)
            || names::is_dead_letter_topic(topic);
        (!is_derived).then_some((topic, queue_id))
    }

    fn message(&self, topic: &str) -> Result<Message, String> {
        let body = match (&self.body, &self.body_base64) {
            (Some(text), _) => text.clone().into_bytes(),
            (None, Some(coded)) => {
                base64::prelude::BASE64_STANDARD.decode(coded).map_err(|error| error.to_string())?
            }
            (None, None) => return Err("it has no body".to_owned()),
        };
        let mut message = Message::new(topic, body);
        message.flag = self.flag;
        for (name, value) in self.properties.iter().filter(|(_, value)| !value.is_empty()) {
            message = match &**name {
                UNIQ_KEY => message.with_unique_id(value),
                TIMER_OUT_MS => message.with_property(TIMER_DELIVER_MS, value),
                name if OF_WAITING.contains(&name) => message,
                name => message.with_property(name, value),
            };
        }
        Ok(message)
    }
}

fn select(export: &str) -> Result<Selection, String> {
    let (mut selection, mut halves) = (Selection::default(), BTreeSet::new());
    for (number, line) in (1..).zip(export.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let unreadable = |why: String| {
            format!("line {number} is not from raftmq inspect -o json: {why}; nothing was sent")
        };
        let exported: Exported =
            serde_json::from_str(line).map_err(|it| unreadable(it.to_string()))?;
        match exported.destination(&mut halves) {
            Some((topic, queue_id)) => selection.messages.push((
                number,
                queue_id,
                exported.message(topic).map_err(unreadable)?,
            )),
            None => *selection.left_out.entry(exported.topic).or_default() += 1,
        }
    }
    Ok(selection)
}

pub async fn resend(admin: &Admin, arguments: &ResendLostArgs) -> Result<(), AdminError> {
    let ResendLostArgs { common, file, broker_name, from_line } = arguments;
    let unread = |source| AdminError::File { file: file.display().to_string(), source };
    let bytes = std::fs::read(file).map_err(unread)?;
    let export = text_file::decode(&bytes).map_err(unread)?;
    let Selection { mut messages, left_out } = select(&export).map_err(AdminError::Impossible)?;
    if !admin.brokers(None).await?.iter().any(|it| it.broker_name == *broker_name) {
        return Err(AdminError::NoBrokerName(broker_name.clone()));
    }
    messages.retain(|(number, ..)| number >= from_line);
    let producer = super::resend::producer(admin)?;
    let (mut missed, mut moved) = (Vec::new(), 0);
    for (number, queue_id, message) in &messages {
        let queues = producer.queues(&message.topic).await.unwrap_or_default();
        let sent = match queues
            .iter()
            .find(|it| *it.broker_name == **broker_name && it.queue_id == *queue_id)
        {
            Some(queue) => producer.send_to(message, queue).await,
            None => {
                moved += 1;
                producer.send(message).await
            }
        };
        let sent = sent.map_err(|error| {
            AdminError::Impossible(format!(
                "line {number}: {error}; go on with --fromLine {number}"
            ))
        })?;
        if !has_reached_light_queues(admin, message, &sent).await {
            missed.push(*number);
        }
    }
    let count = messages.len() - missed.len();
    let text = || {
        let line = |(topic, count): (&String, _)| {
            format!(
                "Left out as the broker's own writes, or as recalled: {count} of {}.\n",
                output::escaped(topic)
            )
        };
        let mut text = format!("Sent again: {count}.\n");
        if moved > 0 {
            text += &format!(
                "Sent to other queues, because their own are missing or not writable: {moved}. Their order is lost.\n"
            );
        }
        text + &String::from_iter(left_out.iter().map(line))
    };
    let json = || json!({"sent": count, "inOtherQueues": moved, "leftOut": left_out, "missedLines": missed});
    print(common, text, json)?;
    let Some(first) = missed.first() else { return Ok(()) };
    Err(AdminError::Impossible(format!(
        "{} messages are in their topics, but not known to be in all their queues of AMQP or MQTT or light queues; the \
         first is in line {first}, and -o json lists all. Publish them again by their own protocol",
        missed.len()
    )))
}

/// Returns whether the stored message names all light queues that the lost one did. Only a gateway writes to a queue of
/// AMQP, unless a binding of the shared exchange routes the message there.
async fn has_reached_light_queues(admin: &Admin, lost: &Message, sent: &SendResult) -> bool {
    let Some(wanted) = lost.property(INNER_MULTI_DISPATCH) else { return true };
    let Ok(id) = OffsetMessageId::decode(&sent.offset_message_id) else { return false };
    let Ok(stored) = admin.view_message(&id).await else { return false };
    // The broker adds the offsets when it dispatches the message. Without them the list is only the producer's text.
    let dispatched = stored
        .message
        .property(INNER_MULTI_QUEUE_OFFSET)
        .and(stored.message.property(INNER_MULTI_DISPATCH));
    let reached = BTreeSet::from_iter(dispatched.unwrap_or_default().split(','));
    wanted.split(',').all(|queue| queue.is_empty() || reached.contains(queue))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_that_the_successor_cannot_repeat_are_resent() {
        let line = |topic: &str, sys_flag: i32, properties: serde_json::Value| {
            let line = json!({
                "topic": topic, "queueId": 0, "flag": 0, "sysFlag": sys_flag, "properties": properties, "body": "b"
            });
            format!("{line}\r\n")
        };
        let timer =
            || json!({REAL_TOPIC: "T", REAL_QID: "3", TIMER_OUT_MS: "99", TIMER_DELAY_SEC: "5"});
        let export = [
            line("T", 0, json!({})),
            line(names::TIMER_TOPIC, 0, timer()),
            line("T", 0, timer()),
            line(names::SCHEDULE_TOPIC, 0, json!({REAL_TOPIC: "%RETRY%g", REAL_QID: "0"})),
            line(names::TRANSACTION_HALF_TOPIC, 0, json!({UNIQ_KEY: "A"})),
            line("T", sysflag::TRANSACTION_COMMIT, json!({UNIQ_KEY: "A"})),
            line("T", sysflag::TRANSACTION_COMMIT, json!({UNIQ_KEY: "B"})),
        ]
        .concat();
        let messages = select(&export).unwrap().messages;
        assert_eq!(
            Vec::from_iter(messages.iter().map(|it| (it.0, it.1))),
            [(1, 0), (2, 3), (6, 0)]
        );
        assert_eq!(
            [TIMER_DELIVER_MS, TIMER_DELAY_SEC].map(|it| messages[1].2.property(it)),
            [Some("99"), None]
        );
        assert!(select(&format!("{export}queue=0")).err().unwrap().starts_with("line 8 "));
    }
}
