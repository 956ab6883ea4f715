//! Flips single bits in the logs of a running leader and follower. Every read, and every copy that the leader makes of
//! a message, must still have the bytes that were sent.
//!
//! `RAFTMQ_FLIPS` sets the number of bits. Each hits a message of its own, in the header of its entry or in the header,
//! the properties or the body of its record.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};

use crate::support::cluster::{BROKER_NAME, Cluster};
use crate::support::damage::{FILLER_BODIES, LIMIT, MEMBERS, create_topics, segment, send_filler};
use crate::support::grpc::{Channel, Receive};
use crate::support::poll;
use crate::support::pop::PopGroup;
use crate::support::wire::{Answer, SUCCESS, Wire};

/// The scrub is off, so that the readers find the damage.
const SETTINGS: &str = "memoryBudgetBytes=33554432\nlogScrubBytesPerSecond=0\n\
                        mappedFileSizeCommitLog=67108864\nenablePropertyFilter=true\n\
                        transactionTimeOut=600000\nmessageDelayLevel=10s\n\
                        grpcServerPort=GRPC-PORT";
/// How long timers, delayed messages and unacked messages stay pending. The bits are flipped during this time.
const WAITS_MS: i64 = 10_000;
const ENTRY_HEADER_BYTES: u64 = 48;
/// Where a record's body begins.
const BODY_AT: usize = 88;

/// The read path that encounters a corrupt message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reader {
    Pull,
    PullAtFollower,
    TagsAtFollower,
    Sql,
    SqlAtFollower,
    IdAtFollower,
    KeyAtFollower,
    Pop,
    PopInOrder,
    Peek,
    Grpc,
    SendBack,
    Commit,
    Timer,
    DelayLevel,
    Revival,
}

/// All read paths. The time-triggered ones come last, because their messages are sent last.
const READERS: [Reader; 16] = [
    Reader::Pull,
    Reader::PullAtFollower,
    Reader::TagsAtFollower,
    Reader::Sql,
    Reader::SqlAtFollower,
    Reader::IdAtFollower,
    Reader::KeyAtFollower,
    Reader::Pop,
    Reader::PopInOrder,
    Reader::Peek,
    Reader::Grpc,
    Reader::SendBack,
    Reader::Commit,
    Reader::Timer,
    Reader::DelayLevel,
    Reader::Revival,
];

impl Reader {
    /// Returns the reader's topic name, which is also its consumer group's name.
    fn topic(self) -> String {
        format!("{self:?}")
    }

    fn is_at_follower(self) -> bool {
        self.topic().ends_with("AtFollower")
    }

    /// Returns the topic into which the leader copies the message, if any.
    fn topic_of_copies(self) -> Option<String> {
        match self {
            Reader::SendBack => Some("%DLQ%SendBack".to_owned()),
            Reader::Revival => Some("%RETRY%Revival_Revival".to_owned()),
            Reader::Commit | Reader::Timer | Reader::DelayLevel => Some(self.topic()),
            _ => None,
        }
    }
}

struct Message {
    reader: Reader,
    /// The message's index among those of its reader.
    nth: usize,
    key: String,
    position: u64,
    queue_offset: i64,
    /// When the leader is due to copy the message without a request.
    due_ms: Option<i64>,
    /// The stored record before the bit flip.
    stored: Vec<u8>,
}

#[derive(Debug, Default)]
struct Tally {
    wrong_bytes: usize,
    lost: usize,
    longest_wait: Duration,
    longest_lateness_ms: i64,
}

struct Scene {
    cluster: Cluster,
    leader: usize,
    follower: usize,
    /// The member without damage.
    third: usize,
}

#[test]
fn no_flipped_bit_reaches_a_consumer_and_no_message_is_lost() {
    let flips = std::env::var("RAFTMQ_FLIPS").map_or(4 * READERS.len(), |it| it.parse().unwrap());
    let cluster = Cluster::start_with(SETTINGS);
    let (leader, _) = cluster.await_leader(None);
    let (follower, third) = ((leader + 1) % MEMBERS, (leader + 2) % MEMBERS);
    create_topics(&cluster, leader);
    let mut scene = Scene { cluster, leader, follower, third };
    let mut wire = scene.cluster.connect(leader);
    READERS.iter().for_each(|reader| wire.create_topic(&reader.topic(), 1).unwrap());
    let mut messages = Vec::new();
    for (turn, reader) in READERS.into_iter().enumerate() {
        let count = (flips + READERS.len() - 1 - turn) / READERS.len();
        messages.extend((0..count).map(|nth| scene.send(&mut wire, reader, nth)));
    }
    send_filler(&scene.cluster, leader, FILLER_BODIES);
    scene.cluster.await_equal_logs(LIMIT);

    let flipped: Vec<_> = messages.iter().map(|message| scene.flip(message)).collect();
    let flipped_ms = now_ms();
    let too_late =
        messages.iter().filter(|it| it.due_ms.is_some_and(|at| at <= flipped_ms)).count();
    let mut tally = Tally::default();
    for message in &messages {
        scene.consume(message, &mut tally);
    }
    println!("{flips} flipped bits, {too_late} of them after their message was due: {tally:?}");
    assert_eq!((tally.wrong_bytes, tally.lost), (0, 0));

    for (message, (file, at, byte)) in messages.iter().zip(flipped) {
        if too_late > 0 {
            by_id(&mut scene.cluster.connect(scene.member_of(message)), message);
        }
        assert_eq!(read(&file, at..at + 1), [byte], "{} is repaired", message.key);
    }
    assert_eq!(scene.cluster.leader(), Some(leader));
    for member in 0..MEMBERS {
        assert!(scene.cluster.process_mut(member).ended().is_none());
    }
}

impl Scene {
    fn member_of(&self, message: &Message) -> usize {
        if message.reader.is_at_follower() { self.follower } else { self.leader }
    }

    fn log_of(&self, member: usize) -> File {
        File::options().read(true).write(true).open(segment(&self.cluster, member)).unwrap()
    }

    fn send(&self, wire: &mut Wire, reader: Reader, nth: usize) -> Message {
        let (topic, key) = (reader.topic(), format!("{reader:?}-{nth}"));
        // Small entries are checked whole, and large ones in blocks.
        let body = key.repeat(if (nth / 4 + reader as usize).is_multiple_of(2) { 9 } else { 900 });
        let mut due_ms = now_ms() + WAITS_MS;
        let due = due_ms.to_string();
        let mut properties = vec![("TAGS", "T"), ("KEYS", &key), ("amount", "100")];
        match reader {
            Reader::Commit => properties.extend([("TRAN_MSG", "true"), ("PGROUP", "load")]),
            Reader::Timer => properties.push(("TIMER_DELIVER_MS", &due)),
            Reader::DelayLevel => properties.push(("DELAY", "1")),
            _ => {}
        }
        // A new group refuses timers and transactions until its feature level has risen.
        let sent = poll::until("the message is stored", LIMIT, || {
            wire.request_send_with(&topic, 0, &properties, body.as_bytes()).unwrap();
            wire.receive().unwrap().succeeded().ok()
        });
        if reader == Reader::Revival {
            // Pop the message and leave it unacked.
            due_ms = popper(&topic, WAITS_MS, None).pop(wire, 1)[0].pop_time_ms + WAITS_MS;
        }
        let id = &sent.ext["msgId"];
        let position = u64::from_str_radix(&id[id.len() - 16..], 16).unwrap();
        let stored = by_position(wire, position).body;
        let by_clock = matches!(reader, Reader::Timer | Reader::DelayLevel | Reader::Revival);
        let (queue_offset, due_ms) = (sent.number("queueOffset"), by_clock.then_some(due_ms));
        assert_eq!(&stored[body_of(&stored)], body.as_bytes());
        Message { reader, nth, key, position, queue_offset, due_ms, stored }
    }

    /// Flips a bit of a message on the member that reads it. Returns the file, the offset and the original byte.
    fn flip(&self, message: &Message) -> (File, u64, u8) {
        let (file, position) = (self.log_of(self.member_of(message)), message.position);
        let in_log = |part: Range<usize>| position + part.start as u64..position + part.end as u64;
        let body = body_of(&message.stored);
        let part = match message.nth % 4 {
            0 => in_log(body.end..message.stored.len()),
            1 => in_log(body),
            2 => in_log(0..BODY_AT),
            _ => {
                let before = read(&file, position.saturating_sub(1_000)..position);
                let found = before.windows(4).rposition(|window| window == b"RMQE").unwrap();
                let header = position - (before.len() - found) as u64;
                header..header + ENTRY_HEADER_BYTES
            }
        };
        let drawn =
            (message.nth as u64 * 31 + message.reader as u64).wrapping_mul(0x9E37_79B9) >> 7;
        let at = part.start + drawn / 8 % (part.end - part.start);
        let byte = read(&file, at..at + 1)[0];
        file.write_all_at(&[byte ^ (1 << (drawn % 8))], at).unwrap();
        (file, at, byte)
    }

    fn consume(&self, message: &Message, tally: &mut Tally) {
        let began = Instant::now();
        let answered = self.read_by_request(message);
        tally.longest_wait = tally.longest_wait.max(began.elapsed());
        let (got, sent) = match message.reader.topic_of_copies() {
            Some(topic) => {
                let copy = self.await_copy(&topic, message);
                if let (Some(copy), Some(due_ms)) = (&copy, message.due_ms) {
                    let stored_ms = i64::from_be_bytes(copy[56..64].try_into().unwrap());
                    tally.longest_lateness_ms = tally.longest_lateness_ms.max(stored_ms - due_ms);
                }
                (copy.as_deref().map(as_sent), as_sent(&message.stored))
            }
            None if message.reader == Reader::Grpc => {
                (answered, message.stored[body_of(&message.stored)].to_vec())
            }
            None => (answered, message.stored.clone()),
        };
        let Some(got) = got else {
            println!("{} is lost", message.key);
            tally.lost += 1;
            return;
        };
        let differing = got.iter().zip(&sent).filter(|(got, sent)| got != sent).count();
        tally.wrong_bytes += differing + got.len().abs_diff(sent.len());
    }

    /// Makes the request that reads the message, once. Returns what the client gets of it.
    fn read_by_request(&self, message: &Message) -> Option<Vec<u8>> {
        let wire = &mut self.cluster.connect(self.member_of(message));
        let (topic, offset) = (message.reader.topic(), message.queue_offset);
        let position = message.position.to_string();
        let answer = match message.reader {
            Reader::Pull | Reader::PullAtFollower => pull(wire, &topic, offset, ("TAG", "*")),
            Reader::TagsAtFollower => pull(wire, &topic, offset, ("TAG", "T")),
            Reader::Sql | Reader::SqlAtFollower => {
                pull(wire, &topic, offset, ("SQL92", "amount = 100"))
            }
            Reader::IdAtFollower => by_id(wire, message),
            Reader::KeyAtFollower => {
                let fields = json!({
                    "topic": topic, "key": message.key, "maxNum": "9", "beginTimestamp": "0",
                    "endTimestamp": i64::MAX.to_string(),
                });
                call(wire, 12, fields)
            }
            Reader::Pop => pop_and_ack(wire, &topic, None),
            Reader::PopInOrder => pop_and_ack(wire, &topic, Some("")),
            Reader::Peek => {
                let fields = json!({
                    "consumerGroup": topic, "topic": topic, "queueId": "0", "maxMsgNums": "1",
                });
                let peeked = call(wire, 200_052, fields);
                pop_and_ack(wire, &topic, None);
                peeked
            }
            Reader::Grpc => return self.receive(&topic),
            Reader::SendBack => {
                call(wire, 36, json!({"offset": position, "group": topic, "delayLevel": "-1"}))
            }
            Reader::Commit => {
                let fields = json!({
                    "producerGroup": "load", "tranStateTableOffset": offset.to_string(),
                    "commitLogOffset": position, "commitOrRollback": "8",
                });
                call(wire, 37, fields)
            }
            Reader::Timer | Reader::DelayLevel | Reader::Revival => return None,
        };
        let answer = answer.succeeded().inspect_err(|error| println!("{}: {error}", message.key));
        Some(answer.ok()?.body)
    }

    /// The body of the next message, by gRPC.
    fn receive(&self, topic: &str) -> Option<Vec<u8>> {
        let wish = Receive {
            group: topic,
            topic,
            broker: BROKER_NAME,
            batch_size: 1,
            invisible: Duration::from_secs(3_600),
            polling: Duration::from_secs(5),
            deadline: LIMIT,
        };
        let address = self.cluster.grpc_addresses()[self.leader];
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let received =
            runtime.block_on(async { Channel::connect(address).await.receive(wish).await });
        received.bodies.into_iter().next()
    }

    /// Waits for the leader's copy of a message, and reads it from the undamaged member.
    fn await_copy(&self, topic: &str, message: &Message) -> Option<Vec<u8>> {
        let wire = &mut self.cluster.connect(self.third);
        let mut offset = 0;
        // A message that waited for its repair may be overtaken.
        poll::until_or_none(LIMIT, || {
            loop {
                let copy = pull(wire, topic, offset, ("TAG", "*")).succeeded().ok()?.body;
                if property(&copy, "KEYS") == message.key.as_bytes() {
                    return Some(copy);
                }
                offset += 1;
            }
        })
    }
}

fn popper<'a>(topic: &'a str, invisible_ms: i64, attempt_id: Option<&'a str>) -> PopGroup<'a> {
    PopGroup { group: topic, topic, invisible_ms, poll_ms: 0, attempt_id }
}

fn pop_and_ack(wire: &mut Wire, topic: &str, attempt_id: Option<&str>) -> Answer {
    let group = popper(topic, 3_600_000, attempt_id);
    group.request(wire, 0, 1).unwrap();
    let answer = wire.receive().unwrap();
    if answer.code == SUCCESS {
        assert_eq!(group.ack(wire, &group.read(&answer)[0]).unwrap(), SUCCESS);
    }
    answer
}

/// Pulls one message.
fn pull(wire: &mut Wire, topic: &str, offset: i64, (kind, expression): (&str, &str)) -> Answer {
    let fields = json!({
        "consumerGroup": "reader", "topic": topic, "queueId": "0", "maxMsgNums": "1",
        "queueOffset": offset.to_string(), "sysFlag": "4", "commitOffset": "0",
        "suspendTimeoutMillis": "0", "subscription": expression, "subVersion": "0",
        "expressionType": kind,
    });
    call(wire, 11, fields)
}

fn by_id(wire: &mut Wire, message: &Message) -> Answer {
    by_position(wire, message.position)
}

fn by_position(wire: &mut Wire, position: u64) -> Answer {
    call(wire, 33, json!({"offset": position.to_string()}))
}

fn call(wire: &mut Wire, code: i32, fields: Value) -> Answer {
    wire.call(code, fields, b"").unwrap()
}

fn body_of(record: &[u8]) -> Range<usize> {
    let bytes = u32::from_be_bytes(record[BODY_AT - 4..BODY_AT].try_into().unwrap());
    BODY_AT..BODY_AT + bytes as usize
}

fn property<'a>(record: &'a [u8], name: &str) -> &'a [u8] {
    let topic_at = body_of(record).end;
    let properties = &record[topic_at + 1 + usize::from(record[topic_at]) + 2..];
    let prefix = format!("{name}\u{1}");
    let mut pairs = properties.split(|byte| *byte == 2);
    pairs.find_map(|pair| pair.strip_prefix(prefix.as_bytes())).unwrap_or_default()
}

/// Returns the fields that a copy shares with its original: flag, born timestamp and host, body, and the sender's
/// properties.
fn as_sent(record: &[u8]) -> Vec<u8> {
    let properties = ["TAGS", "KEYS", "amount"].map(|name| property(record, name)).concat();
    [&record[16..20], &record[40..56], &record[body_of(record)], &properties].concat()
}

fn read(file: &File, range: Range<u64>) -> Vec<u8> {
    let mut bytes = vec![0; (range.end - range.start) as usize];
    file.read_exact_at(&mut bytes, range.start).unwrap();
    bytes
}

#[allow(clippy::disallowed_methods, reason = "delivery times are those of the machine's clock")]
fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64
}
