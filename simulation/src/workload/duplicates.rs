//! A client that sends concurrent duplicates of each message, through random members, to a deduplicating topic. It also
//! sends batches, and a message may occur in several batches.
//!
//! Invariant: all duplicates of a message have the same unique key and body, whichever queue they target.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::join_all;
use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::batch;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::message_id::OffsetMessageId;
use tokio::time::sleep;

use super::{message, part};
use crate::clients;
use crate::cluster::client_address;
use crate::dice::Dice;
use crate::history::History;
use crate::invariants::stored_once::{AckedLocations, Location};
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The deduplicating topic.
pub const DEDUP_TOPIC: &str = "receipts";
const QUEUES: usize = 3;
const READ_AND_WRITE: i64 = 6;
/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of attempts of each concurrent sender.
const ATTEMPTS: usize = 6;
/// The most messages in a batch.
const BATCH_MAX: u64 = 4;

/// The context of the client that sends duplicates.
pub struct DuplicateWorkload {
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// The target broker group.
    pub group: usize,
    /// The message locations reported in send responses.
    pub told: AckedLocations,
    /// Signals the client when to stop.
    pub history: History,
    /// The run's events.
    pub trace: Trace,
}

/// Sends duplicates until the fault phase ends.
pub async fn send_duplicates(with: DuplicateWorkload) {
    let client = clients::remoting();
    let mut dice = Dice::of(with.parameters.seed, &part("repeater", with.group));
    let members = with.parameters.members;
    while !make_topic(&client, &client_address(with.group, dice.below(members))).await {
        sleep(Duration::from_millis(200)).await;
    }
    let mut first = 0;
    while !with.history.is_calm() {
        let end = first + if dice.one_in(2) { 1 } else { dice.between(2, BATCH_MAX) };
        let senders = dice.between(1, 3);
        let sending = (0..senders).map(|sender| {
            let name = format!("{} {first} {sender}", part("receipt", with.group));
            let mut dice = Dice::of(with.parameters.seed, &name);
            let begin = dice.between(first, end - 1);
            let numbers = begin..dice.between(begin + 1, end);
            send(&with, &client, numbers, dice)
        });
        join_all(sending).await;
        sleep(Duration::from_millis(dice.between(0, 200))).await;
        first = end;
    }
}

/// Sends one message or a batch until it is acknowledged, and perhaps once more.
async fn send(
    with: &DuplicateWorkload,
    client: &RemotingClient,
    numbers: Range<u64>,
    mut dice: Dice,
) {
    let is_batch = numbers.end - numbers.start > 1;
    let (body, properties) = content(&numbers, with.parameters.body_bytes_max);
    for _ in 0..ATTEMPTS {
        sleep(Duration::from_millis(dice.between(0, 100))).await;
        let member = client_address(with.group, dice.below(with.parameters.members));
        let mut command = RemotingCommand::request(request::SEND_MESSAGE);
        for (name, value) in [
            ("producerGroup", "repeaters"),
            ("topic", DEDUP_TOPIC),
            ("defaultTopic", "TBW102"),
            ("properties", &properties),
            ("batch", if is_batch { "true" } else { "false" }),
        ] {
            command.ext_fields.insert(name, value);
        }
        let queue_id = dice.below(QUEUES) as i64;
        for (name, value) in [
            ("defaultTopicQueueNums", 1),
            ("queueId", queue_id),
            ("sysFlag", 0),
            ("bornTimestamp", 0),
            ("flag", 0),
        ] {
            command.ext_fields.insert(name, value);
        }
        command.body = body.clone();
        let Ok(answer) = client.invoke(&member, command, REQUEST_TIMEOUT).await else { continue };
        if answer.code != response::SUCCESS {
            continue;
        }
        let field = |name| answer.ext_fields.get(name).unwrap_or_default().to_owned();
        let first = (field("queueId").parse(), field("queueOffset").parse());
        let in_queue = (first.0.unwrap_or(-1), first.1.unwrap_or(-1));
        let ids = field("msgId");
        with.trace
            .note(format_args!("receipts {numbers:?} of {}: {in_queue:?}, {ids}", with.group));
        let mut ids = ids.split(',');
        for number in numbers.clone() {
            let id = OffsetMessageId::decode(ids.next().unwrap_or_default());
            let place = Location {
                position: id.map_or(-1, |id| id.offset),
                in_queue: (number == numbers.start).then_some(in_queue),
            };
            with.told.acknowledged(with.group, number, place);
        }
        if dice.one_in(2) {
            return;
        }
    }
}

/// The body and the properties of a send.
fn content(numbers: &Range<u64>, bytes_max: u64) -> (Bytes, String) {
    let key = |number: u64| format!("UNIQ_KEY\u{1}{number:032}\u{2}");
    if numbers.end - numbers.start == 1 {
        return (message::body(numbers.start, bytes_max).into(), key(numbers.start));
    }
    let mut bodies = BytesMut::new();
    for number in numbers.clone() {
        batch::encode(0, &message::body(number, bytes_max), key(number).as_bytes(), &mut bodies);
    }
    (bodies.freeze(), String::new())
}

async fn make_topic(client: &RemotingClient, member: &str) -> bool {
    let mut command = RemotingCommand::request(request::UPDATE_AND_CREATE_TOPIC);
    command.ext_fields.insert("topic", DEDUP_TOPIC);
    command.ext_fields.insert("readQueueNums", QUEUES);
    command.ext_fields.insert("writeQueueNums", QUEUES);
    command.ext_fields.insert("perm", READ_AND_WRITE);
    command.ext_fields.insert("attributes", "+dedup=true");
    let answer = client.invoke(member, command, REQUEST_TIMEOUT).await;
    answer.is_ok_and(|answer| answer.code == response::SUCCESS)
}
