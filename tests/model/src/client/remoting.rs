//! Producers' and consumers' requests of the remoting protocol, as Java's client makes them.

use serde_json::json;

use super::{Client, Delivery, Outgoing};
use crate::call::{Filter, Group, Kind, Pop, Send, Topic};
use crate::model::{CheckResult, Outcome, Pulled, SendReceipt, violation};
use crate::wire::record::{self, Record};
use crate::{Cluster, Frame};

/// A consumer group that exists on every broker. The test driver uses it to read queues.
pub const TOOLS_GROUP: &str = "TOOLS_CONSUMER";

const PULL_MESSAGE: i32 = 11;
pub const QUERY_CONSUMER_OFFSET: i32 = 14;
pub const UPDATE_CONSUMER_OFFSET: i32 = 15;
pub const HEART_BEAT: i32 = 34;
const CONSUMER_SEND_MSG_BACK: i32 = 36;
const END_TRANSACTION: i32 = 37;
pub const SEND_MESSAGE_V2: i32 = 310;
const SEND_BATCH_MESSAGE: i32 = 320;
const RECALL_MESSAGE: i32 = 370;
const POP_MESSAGE: i32 = 200_050;
const ACK_MESSAGE: i32 = 200_051;
const CHANGE_MESSAGE_INVISIBLETIME: i32 = 200_053;

const PULL_NOT_FOUND: i32 = 19;
const PULL_RETRY_IMMEDIATELY: i32 = 20;
const PULL_OFFSET_MOVED: i32 = 21;
pub const QUERY_NOT_FOUND: i32 = 22;
const POLLING_TIMEOUT: i32 = 210;

const FLAG_SUBSCRIPTION: i32 = 4;
const TRANSACTION_PREPARED: i32 = 4;
const TRANSACTION_COMMIT: i32 = 8;
const TRANSACTION_ROLLBACK: i32 = 12;

fn expression_type(filter: Filter) -> &'static str {
    if filter.is_sql() { "SQL92" } else { "TAG" }
}

/// A pull that contains its subscription.
pub fn pull_request(
    group: &str,
    topic: &str,
    (queue, offset): (usize, i64),
    filter: Filter,
) -> Frame {
    Frame::new(PULL_MESSAGE)
        .with("consumerGroup", group)
        .with("topic", topic)
        .with("queueId", queue)
        .with("queueOffset", offset)
        .with("maxMsgNums", 32)
        .with("sysFlag", FLAG_SUBSCRIPTION)
        .with("commitOffset", 0)
        .with("suspendTimeoutMillis", 0)
        .with("subVersion", 0)
        .with("subscription", filter.expression())
        .with("expressionType", expression_type(filter))
}

fn records(answer: &Frame) -> CheckResult<Vec<Record>> {
    record::decode(&answer.body).map_or_else(
        || violation("malformed-answer", "a record is cut short, or has no magic number"),
        Ok,
    )
}

/// Returns the number after `key` in a list like `0 1 17;1 0 3`.
fn listed(list: &str, key: &str) -> Option<i64> {
    list.split(';').find_map(|entry| entry.strip_prefix(key)?.strip_prefix(' ')?.parse().ok())
}

impl<C: Cluster> Client<'_, C> {
    fn producer_group(&self) -> String {
        format!("{}p", self.names.prefix)
    }

    pub async fn send(
        &mut self,
        send: &Send,
        messages: Vec<Outgoing>,
    ) -> CheckResult<Outcome<SendReceipt>> {
        let is_batch = send.kind == Kind::Batch;
        let (mut properties, mut body) =
            (messages[0].properties.clone(), messages[0].body.clone().into_bytes());
        if is_batch {
            properties.retain(|name, _| name == "WAIT");
            body = messages
                .iter()
                .flat_map(|one| record::encode_element(&one.body, &one.properties))
                .collect();
        }
        if send.kind == Kind::Half {
            properties.insert("TRAN_MSG".to_owned(), "true".to_owned());
            properties.insert("PGROUP".to_owned(), self.producer_group());
        }
        let request = Frame::new(if is_batch { SEND_BATCH_MESSAGE } else { SEND_MESSAGE_V2 })
            .with("a", self.producer_group())
            .with("b", self.names.topic(send.topic))
            .with("c", "TBW102")
            .with("d", 4)
            .with("e", send.queue)
            .with("f", if send.kind == Kind::Half { TRANSACTION_PREPARED } else { 0 })
            .with("g", self.cluster.now_ms())
            .with("h", 0)
            .with("i", record::encode_properties(&properties))
            .with("j", 0)
            .with("m", is_batch)
            .with_body(body);
        Ok(self.write(&request, &[]).await?.map(|answer| {
            // An offset message id ends with the position.
            let id = answer.text("msgId");
            let position = id.get(id.len().saturating_sub(16)..).unwrap_or_default();
            SendReceipt {
                queue: answer.number("queueId"),
                offset: answer.number("queueOffset").unwrap_or(-1),
                transaction_id: answer.text("transactionId").to_owned(),
                recall_handle: answer.text("recallHandle").to_owned(),
                position: i64::from_str_radix(position, 16).unwrap_or(-1),
            }
        }))
    }

    /// Ends a transaction. Unlike the Java client, waits for the response.
    pub async fn end(
        &mut self,
        send: &Send,
        half: &SendReceipt,
        commits: bool,
    ) -> CheckResult<Outcome<()>> {
        let request = Frame::new(END_TRANSACTION)
            .with("producerGroup", self.producer_group())
            .with("topic", self.names.topic(send.topic))
            .with("tranStateTableOffset", half.offset)
            .with("commitLogOffset", half.position)
            .with(
                "commitOrRollback",
                if commits { TRANSACTION_COMMIT } else { TRANSACTION_ROLLBACK },
            )
            .with("fromTransactionCheck", false)
            .with("msgId", self.names.unique_key(send.message))
            .with("transactionId", &half.transaction_id);
        Ok(self.write(&request, &[]).await?.map(drop))
    }

    pub async fn recall(&mut self, topic: Topic, timer: &SendReceipt) -> CheckResult<Outcome<()>> {
        let request = Frame::new(RECALL_MESSAGE)
            .with("producerGroup", self.producer_group())
            .with("topic", self.names.topic(topic))
            .with("recallHandle", &timer.recall_handle);
        Ok(self.write(&request, &[]).await?.map(drop))
    }

    /// Sends a heartbeat in the format of the Go push consumer.
    pub async fn heartbeat(
        &mut self,
        group: Group,
        topic: Topic,
        filter: Filter,
        version: i64,
    ) -> CheckResult {
        let is_tags = !filter.is_sql() && filter != Filter::All;
        let tags = Vec::from_iter(filter.expression().split(" || ").filter(|_| is_tags));
        let hash = |tag: &&str| tag.bytes().fold(0, |hash, byte| hash * 31 + i32::from(byte));
        let subscription = json!({
            "topic": self.names.topic(topic), "subString": filter.expression(), "subVersion": version,
            "expressionType": expression_type(filter), "classFilterMode": false,
            "tagsSet": tags, "codeSet": Vec::from_iter(tags.iter().map(hash)),
        });
        let consumer = json!({
            "groupName": self.names.group(group), "consumeType": "CONSUME_PASSIVELY", "unitMode": false,
            "messageModel": "CLUSTERING", "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
            "subscriptionDataSet": [subscription],
        });
        let body = json!({"clientID": self.names.prefix, "producerDataSet": [], "consumerDataSet": [consumer]});
        let request = Frame { is_from_go: true, ..Frame::new(HEART_BEAT) };
        self.read(&request.with_body(body.to_string()), &[]).await.map(drop)
    }

    fn about_queue(&self, code: i32, (group, topic): (Group, Topic), queue: usize) -> Frame {
        let (group, topic) = (self.names.group(group), self.names.topic(topic));
        Frame::new(code).with("consumerGroup", group).with("topic", topic).with("queueId", queue)
    }

    /// Queries a group's committed offset, which is `None` if it has not committed one.
    pub async fn offset(
        &mut self,
        names: (Group, Topic),
        queue: usize,
    ) -> CheckResult<Outcome<Option<i64>>> {
        let request = self.about_queue(QUERY_CONSUMER_OFFSET, names, queue);
        let outcome = self.read(&request, &[QUERY_NOT_FOUND]).await?;
        Ok(outcome.map(|answer| answer.number("offset").filter(|_| answer.code == 0)))
    }

    pub async fn commit(
        &mut self,
        names: (Group, Topic),
        (queue, offset): (usize, i64),
    ) -> CheckResult<Outcome<()>> {
        let request = self.about_queue(UPDATE_CONSUMER_OFFSET, names, queue);
        Ok(self.write_to(0, &request.with("commitOffset", offset), &[]).await?.map(drop))
    }

    pub async fn pull(&mut self, request: &Frame) -> CheckResult<Outcome<Pulled>> {
        let successes = [PULL_NOT_FOUND, PULL_RETRY_IMMEDIATELY, PULL_OFFSET_MOVED];
        let outcome = self.read(request, &successes).await?;
        let records = outcome.success().map_or(Ok(Vec::new()), records)?;
        Ok(outcome.map(|answer| {
            match (answer.code, answer.number("nextBeginOffset").unwrap_or(-1)) {
                (PULL_OFFSET_MOVED, to) => Pulled::Moved { to },
                (_, next) => Pulled::Messages { records, next },
            }
        }))
    }

    pub async fn send_back(
        &mut self,
        group: Group,
        record: &Record,
        level: i32,
        retries: u32,
    ) -> CheckResult<Outcome<()>> {
        let request = Frame::new(CONSUMER_SEND_MSG_BACK)
            .with("group", self.names.group(group))
            .with("offset", record.position)
            .with("delayLevel", level)
            .with("originMsgId", record.property("UNIQ_KEY").unwrap_or_default())
            .with("originTopic", record.property("RETRY_TOPIC").unwrap_or(&record.topic))
            .with("unitMode", false)
            .with("maxReconsumeTimes", retries);
        Ok(self.write(&request, &[]).await?.map(drop))
    }

    pub async fn pop(&mut self, pop: &Pop) -> CheckResult<Outcome<Vec<Delivery>>> {
        let request = self
            .about_queue(POP_MESSAGE, (pop.group, pop.topic), 0)
            .with("queueId", -1)
            .with("maxMsgNums", if pop.takes_one { 1 } else { 32 })
            .with("invisibleTime", pop.invisible_ms)
            .with("pollTime", 0)
            // RocketMQ does not look for messages if the request seems old.
            .with("bornTime", self.cluster.now_ms() + super::TIMEOUT_MS)
            .with("initMode", 0)
            .with("expType", expression_type(pop.filter))
            .with("exp", pop.filter.expression())
            .with("order", pop.group == Group::Ordered);
        let mut outcome = self.write(&request, &[PULL_NOT_FOUND, POLLING_TIMEOUT]).await?;
        let records = outcome.success().map_or(Ok(Vec::new()), records)?;
        // A leader that is deposed in the middle of a pop may hand out the messages of some queues only.
        if !records.is_empty() && self.cluster.was_disturbed_since(outcome.span.from_ms) {
            self.doubt(&mut outcome, false).await?;
        }
        Ok(outcome.map(|answer| {
            records.iter().map(|one| self.delivery(&answer, one, &records)).collect()
        }))
    }

    /// Builds a popped record's receipt handle. As in the Java client, a handle already in the record takes precedence.
    fn delivery(&self, answer: &Frame, record: &Record, all: &[Record]) -> Delivery {
        let Record { queue, offset, .. } = *record;
        let kind = match record.topic.strip_prefix("%RETRY%") {
            None => 0,
            Some(rest) => 1 + u8::from(rest.contains('+')),
        };
        let key = format!("{kind} {queue}");
        let first = all.iter().find(|one| one.queue == queue).map_or(offset, |one| one.offset);
        let start = listed(answer.text("startOffsetInfo"), &key).unwrap_or(first);
        let [pop_ms, invisible_ms, revive] =
            ["popTime", "invisibleTime", "reviveQid"].map(|key| answer.text(key));
        let mut record = record.clone();
        let handle = format!(
            "{start} {pop_ms} {invisible_ms} {revive} {kind} {} {queue} {offset}",
            self.broker_name
        );
        let handle = record.properties.entry("POP_CK".to_owned()).or_insert(handle).clone();
        let counts = answer.text("orderCountInfo");
        let count = listed(counts, &format!("{kind} qo{queue}%{offset}")).or(listed(counts, &key));
        record.attempt =
            count.filter(|count| *count > 0).map_or(record.attempt, |count| count as u32);
        Delivery { record, handle }
    }

    /// Builds a request for the message with this receipt handle. Also returns the handle's fields.
    fn about_handle<'h>(&self, code: i32, pop: &Pop, handle: &'h str) -> (Frame, [&'h str; 8]) {
        let mut words = handle.split(' ');
        let parts = [(); 8].map(|()| words.next().unwrap_or_default());
        let [.., kind, _, queue, offset] = parts;
        let (retry, topic) = (self.names.side_topic(pop.group, false), self.names.topic(pop.topic));
        let topic = match kind {
            "1" => format!("{retry}_{topic}"),
            "2" => format!("{retry}+{topic}"),
            _ => topic,
        };
        let request = Frame::new(code)
            .with("consumerGroup", self.names.group(pop.group))
            .with("topic", topic)
            .with("queueId", queue)
            .with("extraInfo", handle)
            .with("offset", offset);
        (request, parts)
    }

    pub async fn ack(&mut self, pop: &Pop, handle: &str) -> CheckResult<Outcome<()>> {
        let (request, _) = self.about_handle(ACK_MESSAGE, pop, handle);
        Ok(self.write(&request, &[]).await?.map(drop))
    }

    /// Changes a message's visibility timeout. Returns the new receipt handle.
    pub async fn change(
        &mut self,
        pop: &Pop,
        handle: &str,
        invisible_ms: i64,
    ) -> CheckResult<Outcome<String>> {
        let (request, [.., kind, broker, queue, offset]) =
            self.about_handle(CHANGE_MESSAGE_INVISIBLETIME, pop, handle);
        let outcome = self.write(&request.with("invisibleTime", invisible_ms), &[]).await?;
        Ok(outcome.map(|answer| {
            let times =
                ["popTime", "invisibleTime", "reviveQid"].map(|key| answer.text(key)).join(" ");
            format!("{offset} {times} {kind} {broker} {queue} {offset}")
        }))
    }
}
