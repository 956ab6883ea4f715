//! A POP consumer. Like a real client, it builds receipt handles from the response's fields.

use std::collections::BTreeMap;
use std::io;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use raftmq_model::StoredRecord;
use serde_json::{Value, json};

use super::wire::{Answer, SUCCESS, Wire};

const POP_MESSAGE: i32 = 200_050;
const ACK_MESSAGE: i32 = 200_051;
const CHANGE_MESSAGE_INVISIBLETIME: i32 = 200_053;
const PEEK_MESSAGE: i32 = 200_052;
const NOTIFICATION: i32 = 200_054;
const POLLING_INFO: i32 = 200_055;
const GET_CONSUME_STATS: i32 = 208;
const SET_MESSAGE_REQUEST_MODE: i32 = 401;
const QUERY_ASSIGNMENT: i32 = 400;
const BATCH_ACK_MESSAGE: i32 = 200_151;
pub const POLLING_TIMEOUT: i32 = 210;
/// Retryable response codes: no leader at the moment, or the group does not support POP yet.
const NOT_NOW: [i32; 2] = [14, 3];

/// A message that a pop handed out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Popped {
    pub body: String,
    /// The topic that stores the message.
    pub topic: String,
    pub queue_id: i32,
    pub offset: i64,
    pub reconsume_times: i32,
    pub pop_time_ms: i64,
    pub handle: String,
}

impl Popped {
    /// Returns whether both messages came from the same pop and queue, so that they can be acked together.
    pub fn is_of_the_same_pop(&self, other: &Popped) -> bool {
        // Only the last field of their handles differs, which is the offset.
        let pop = |message: &Popped| message.handle.rsplit_once(' ').map(|(pop, _)| pop.to_owned());
        pop(self) == pop(other)
    }
}

/// A consumer group that pops from one topic.
#[derive(Debug, Clone, Copy)]
pub struct PopGroup<'a> {
    pub group: &'a str,
    pub topic: &'a str,
    pub invisible_ms: i64,
    /// How long a pop may wait.
    pub poll_ms: i64,
    /// For orderly pops: an id shared by all retries of one pop, or empty.
    pub attempt_id: Option<&'a str>,
}

impl PopGroup<'_> {
    pub fn request(&self, wire: &mut Wire, queue_id: i32, count: usize) -> io::Result<i32> {
        let ext = json!({
            "consumerGroup": self.group, "topic": self.topic, "queueId": queue_id.to_string(),
            "maxMsgNums": count.to_string(), "invisibleTime": self.invisible_ms.to_string(),
            "pollTime": self.poll_ms.to_string(), "bornTime": "0", "initMode": "0",
            "expType": "TAG", "exp": "*", "order": self.attempt_id.is_some().to_string(),
            "attemptId": self.attempt_id.unwrap_or_default(),
        });
        wire.request(POP_MESSAGE, ext, b"")
    }

    /// Pops from all queues, again and again while the group has no leader.
    pub fn pop(&self, wire: &mut Wire, count: usize) -> Vec<Popped> {
        loop {
            let opaque = self.request(wire, -1, count).unwrap();
            let answer = wire.receive().unwrap();
            assert_eq!(answer.opaque, opaque);
            if !NOT_NOW.contains(&answer.code) {
                return self.read(&answer);
            }
        }
    }

    pub fn read(&self, answer: &Answer) -> Vec<Popped> {
        let pop_time_ms = answer.number("popTime");
        assert_eq!(answer.number("invisibleTime"), self.invisible_ms);
        if answer.code == POLLING_TIMEOUT {
            assert!(answer.body.is_empty());
            return Vec::new();
        }
        assert_eq!(answer.code, SUCCESS, "{}", answer.remark);
        assert!(!answer.body.is_empty(), "clients do not expect a success without messages");
        let starts = offsets(&answer.ext["startOffsetInfo"]);
        let offsets = offsets(&answer.ext["msgOffsetInfo"]);
        let records = StoredRecord::decode_all(&answer.body).expect("whole records");
        let popped =
            Vec::from_iter(records.iter().map(|it| self.message(it, answer, &starts, &offsets)));
        assert_eq!(popped.len(), offsets.values().map(Vec::len).sum::<usize>());
        assert!(popped.iter().all(|message| message.pop_time_ms == pop_time_ms));
        popped
    }

    fn message(
        &self,
        record: &StoredRecord<'_>,
        answer: &Answer,
        starts: &Offsets,
        all: &Offsets,
    ) -> Popped {
        let (queue_id, offset) = (record.queue_id, record.queue_offset);
        assert_eq!(record.topic, self.topic.as_bytes(), "whatever the attempt");
        let handle = match record.properties().remove("POP_CK") {
            Some(handle) => handle,
            None => {
                let key = ("0".to_owned(), queue_id);
                assert!(all[&key].contains(&offset), "{offset} in {all:?}");
                let (start, time) = (starts[&key][0], answer.number("popTime"));
                let (invisible_ms, revive) = (self.invisible_ms, answer.number("reviveQid"));
                format!("{start} {time} {invisible_ms} {revive} 0 broker {queue_id} {offset}")
            }
        };
        let fields: Vec<&str> = handle.split(' ').collect();
        let topic = match fields[4] {
            "0" => self.topic.to_owned(),
            "1" => format!("%RETRY%{}_{}", self.group, self.topic),
            other => panic!("a message of an unknown topic: {other}"),
        };
        assert_eq!((fields[6], fields[7]), (&*queue_id.to_string(), &*offset.to_string()));
        Popped {
            body: String::from_utf8(record.body.to_vec()).unwrap(),
            topic,
            queue_id,
            offset,
            reconsume_times: record.reconsume_times.max(attempts(answer, queue_id, offset)),
            pop_time_ms: fields[1].parse().unwrap(),
            handle,
        }
    }

    /// The number of pops that wait for any queue.
    pub fn waiting(&self, wire: &mut Wire) -> i64 {
        let ext = json!({"consumerGroup": self.group, "topic": self.topic, "queueId": "-1"});
        let answer = wire.call(POLLING_INFO, ext, b"").unwrap();
        answer.succeeded().unwrap().number("pollingNum")
    }

    /// The messages of the topic that are in flight, as tools show them.
    pub fn in_flight(&self, wire: &mut Wire) -> i64 {
        self.ahead_of_consumers(wire, "\"pullOffset\":")
    }

    /// The messages of the topic that are not acknowledged, as tools show them.
    pub fn backlog(&self, wire: &mut Wire) -> i64 {
        self.ahead_of_consumers(wire, "\"brokerOffset\":")
    }

    fn ahead_of_consumers(&self, wire: &mut Wire, field: &str) -> i64 {
        let ext = json!({"consumerGroup": self.group, "topic": self.topic});
        let answer = wire.call(GET_CONSUME_STATS, ext, b"").unwrap().succeeded().unwrap();
        // The table's keys are objects, which strict JSON does not have.
        let table = String::from_utf8(answer.body).unwrap();
        let sum = |name: &str| -> i64 {
            let values = table.split(name).skip(1);
            values
                .map(|value| value.split([',', '}']).next().unwrap().parse::<i64>().unwrap())
                .sum()
        };
        sum(field) - sum("\"consumerOffset\":")
    }

    /// Sets the group's consumption mode, pull or pop.
    pub fn set_mode(&self, wire: &mut Wire, mode: &str) -> i32 {
        let body = json!({
            "consumerGroup": self.group, "mode": mode, "popShareQueueNum": 0, "topic": self.topic,
        });
        let body = serde_json::to_vec(&body).unwrap();
        wire.call(SET_MESSAGE_REQUEST_MODE, json!({}), &body).unwrap().code
    }

    /// The queues of a consumer, as the broker assigns them.
    pub fn assigned(&self, wire: &mut Wire, client_id: &str) -> Value {
        let body = json!({
            "clientId": client_id, "consumerGroup": self.group, "messageModel": "CLUSTERING",
            "strategyName": "AVG", "topic": self.topic,
        });
        let body = serde_json::to_vec(&body).unwrap();
        let answer = wire.call(QUERY_ASSIGNMENT, json!({}), &body).unwrap().succeeded().unwrap();
        let body: Value = serde_json::from_slice(&answer.body).unwrap();
        body["messageQueueAssignments"].clone()
    }

    /// Long-polls for a notification, and returns whether messages are available.
    pub fn await_notice(&self, wire: &mut Wire) -> bool {
        let ext = json!({
            "consumerGroup": self.group, "topic": self.topic, "queueId": "-1",
            "pollTime": self.poll_ms.to_string(), "bornTime": "0",
        });
        let answer = wire.call(NOTIFICATION, ext, b"").unwrap().succeeded().unwrap();
        assert_eq!(answer.ext["pollingFull"], "false");
        answer.ext["hasMsg"] == "true"
    }

    /// The number of messages that the group would get next, and the bytes of some of them.
    pub fn peek(&self, wire: &mut Wire) -> (i64, usize) {
        let ext = json!({
            "consumerGroup": self.group, "topic": self.topic, "queueId": "-1", "maxMsgNums": "4",
        });
        let answer = wire.call(PEEK_MESSAGE, ext, b"").unwrap();
        assert_eq!(answer.code, if answer.body.is_empty() { 19 } else { SUCCESS });
        (answer.number("restNum"), answer.body.len())
    }

    fn names(&self, message: &Popped) -> Value {
        json!({
            "consumerGroup": self.group, "topic": message.topic,
            "queueId": message.queue_id.to_string(), "extraInfo": message.handle,
            "offset": message.offset.to_string(),
        })
    }

    /// Acknowledges a message and returns the answer's code.
    pub fn ack(&self, wire: &mut Wire, message: &Popped) -> io::Result<i32> {
        wire.call(ACK_MESSAGE, self.names(message), b"").map(|answer| answer.code)
    }

    /// Acknowledges messages of one pop and queue.
    pub fn ack_all(&self, wire: &mut Wire, messages: &[Popped]) -> io::Result<i32> {
        let fields: Vec<&str> = messages[0].handle.split(' ').collect();
        let number = |at: usize| fields[at].parse::<i64>().unwrap();
        let mut bits = [0_u8; 12];
        for message in messages {
            let distance = (message.offset - number(0)) as usize;
            bits[distance / 8] |= 1 << (distance % 8);
        }
        let body = json!({"brokerName": "broker", "acks": [{
            "c": self.group, "t": self.topic, "r": fields[4], "so": number(0), "q": number(6),
            "rq": number(3), "pt": number(1), "it": number(2), "b": BASE64_STANDARD.encode(bits),
        }]});
        let body = serde_json::to_vec(&body)?;
        wire.call(BATCH_ACK_MESSAGE, json!({}), &body).map(|answer| answer.code)
    }

    /// Changes a message's visibility timeout. Returns the message with its new handle, or the error code.
    pub fn change(
        &self,
        wire: &mut Wire,
        message: &Popped,
        after_ms: i64,
    ) -> io::Result<Result<Popped, i32>> {
        let mut ext = self.names(message);
        ext["invisibleTime"] = after_ms.to_string().into();
        let answer = wire.call(CHANGE_MESSAGE_INVISIBLETIME, ext, b"")?;
        if answer.code != SUCCESS {
            return Ok(Err(answer.code));
        }
        let (time, invisible_ms) = (answer.number("popTime"), answer.number("invisibleTime"));
        let fields: Vec<&str> = message.handle.split(' ').collect();
        let (offset, revive) = (message.offset, answer.number("reviveQid"));
        let rest = fields[4..].join(" ");
        let handle = format!("{offset} {time} {invisible_ms} {revive} {rest}");
        Ok(Ok(Popped { handle, pop_time_ms: time, ..message.clone() }))
    }
}

/// Returns the number of previous deliveries of a message from an orderly pop.
fn attempts(answer: &Answer, queue_id: i32, offset: i64) -> i32 {
    let counts = answer.ext.get("orderCountInfo").into_iter().flat_map(|text| text.split(';'));
    let key = format!("0 qo{queue_id}%{offset} ");
    let mut counts = counts.filter_map(|count| count.strip_prefix(&*key));
    counts.next().map_or(0, |count| count.parse().unwrap())
}

type Offsets = BTreeMap<(String, i32), Vec<i64>>;

/// Reads `type queueId offset,offset;…`. Clients refuse a queue that appears twice.
fn offsets(text: &str) -> Offsets {
    let mut offsets = Offsets::new();
    for queue in text.split(';') {
        let [kind, queue_id, numbers] = queue.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{text:?}");
        };
        let numbers = numbers.split(',').map(|number| number.parse().unwrap()).collect();
        let key = (kind.to_owned(), queue_id.parse().unwrap());
        assert!(offsets.insert(key, numbers).is_none(), "twice in {text:?}");
    }
    offsets
}
