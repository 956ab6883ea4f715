//! Tracks and checks every message in the topics that clients of all protocols share.
//!
//! Clients record their acks and deliveries, and the committed log gives each message's location. An acknowledged
//! message must reach each of its readers and stay readable on every member, unless a [`Rule`] has removed it.
//!
//! Invariant: the removal rules are derived from the log's commands and the operator's requests, never from a member's
//! state.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_protocol::record::{RecordView, records};
use raftmq_state_machine::state::{Kind, payload};
use raftmq_state_machine::store::log::LogEntry;

use crate::invariants::Findings;
use crate::invariants::retention_time::TOLERANCE_MS;
use crate::workload::message;

/// The name of the check that readers get their messages.
pub const DELIVERED: &str = "an acknowledged message is delivered, or removed by a rule";
/// The name of the check that expired messages are gone.
pub const HIDDEN: &str = "an expired or deleted message is not readable";
const READABLE: &str = "a message stays readable until a rule removes it";
pub const STORED_ONCE: &str = "a message with a dedup key, an input or QoS 2 is stored once";
const ROLLED_BACK: &str = "a rolled-back message is in no topic";
const GIVEN_ONCE: &str = "a gateway marks what it delivers again";
const IN_TIME: &str = "a topic's messages do not expire before their time";
/// The `reserve.time` of [`RetentionPolicy::Briefly`].
pub const BRIEF_MS: i64 = 4_000;
/// The message property that marks a tombstone.
pub const DELETED: &str = "RAFTMQ_DELETED";

/// How long a topic keeps its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetentionPolicy {
    AsTheLog,
    Briefly,
    ForEver,
    NewestOfEachKey,
}

/// A consumer that must receive messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reader {
    Puller,
    Grpc,
    Subscriber,
    /// The consumers of this AMQP queue and of its dead letters.
    Queue(&'static str),
}

/// How often a message may be stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AllowedCopies {
    PerAttempt,
    /// Stored once, as long as the original is still on the members' disks.
    Deduplicated,
    One,
    /// Never stored, because the message's transaction is rolled back.
    None,
}

/// Why a record may be gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    Retention,
    TopicTime,
    Compaction,
}

/// A queue, by broker group, topic and id.
pub type QueueId = (usize, &'static str, i32);

#[derive(Debug)]
struct Message {
    topic: &'static str,
    copies: AllowedCopies,
    is_acknowledged: bool,
    owed_to: BTreeSet<Reader>,
    /// The number of deliveries that were not flagged as redeliveries, by reader.
    first_deliveries: BTreeMap<Reader, usize>,
    places: Vec<(QueueId, i64)>,
}

#[derive(Debug)]
pub struct Record {
    pub number: u64,
    pub position: u64,
    pub stored_ms: i64,
    pub key: Option<String>,
    pub is_tombstone: bool,
}

#[derive(Default)]
struct Queue {
    records: BTreeMap<i64, Record>,
    newest: BTreeMap<String, i64>,
    expired_below: i64,
    rewritten_below: i64,
}

#[derive(Default)]
pub struct Log {
    followed: usize,
    pub retained: u64,
    offloaded: u64,
    /// The topics that the operator has configured in this group. A topic that a producer has created has no rules.
    pub configured: BTreeMap<&'static str, Configured>,
}

/// The log position and retention position at which a topic's rules were set.
#[derive(Clone, Copy)]
pub struct Configured {
    pub position: u64,
    pub retained: u64,
}

/// The expected state of every message in the shared topics.
#[derive(Default)]
pub struct Ledger {
    topics: BTreeMap<&'static str, RetentionPolicy>,
    body_bytes_max: u64,
    has_wrong_clocks: bool,
    pub findings: Findings,
    messages: Vec<Message>,
    queues: BTreeMap<QueueId, Queue>,
    pub logs: BTreeMap<usize, Log>,
}

impl Ledger {
    /// A ledger for these topics.
    pub fn new(
        topics: BTreeMap<&'static str, RetentionPolicy>,
        body_bytes_max: u64,
        has_wrong_clocks: bool,
        findings: Findings,
    ) -> Ledger {
        Ledger { topics, body_bytes_max, has_wrong_clocks, findings, ..Ledger::default() }
    }

    /// How long a topic keeps its messages.
    pub fn keeps(&self, topic: &str) -> RetentionPolicy {
        self.topics[topic]
    }

    /// Records a message that is about to be sent, and returns its number.
    pub fn enter(
        &mut self,
        topic: &'static str,
        copies: AllowedCopies,
        owed_to: BTreeSet<Reader>,
    ) -> u64 {
        let (is_acknowledged, first_deliveries, places) = Default::default();
        self.messages.push(Message {
            topic,
            copies,
            is_acknowledged,
            owed_to,
            first_deliveries,
            places,
        });
        self.messages.len() as u64 - 1
    }

    /// Records that the send was acknowledged.
    pub fn acknowledged(&mut self, number: u64) {
        self.messages[number as usize].is_acknowledged = true;
    }

    /// A reader has consumed the message.
    pub fn consumed(&mut self, number: u64, reader: Reader) {
        self.messages[number as usize].owed_to.remove(&reader);
    }

    /// Records a delivery that was not flagged as a redelivery.
    pub fn given_as_new(&mut self, number: u64, reader: Reader) {
        *self.messages[number as usize].first_deliveries.entry(reader).or_default() += 1;
    }

    /// Processes a group's newly committed entries. `entries` is the whole committed log.
    pub fn follow(&mut self, group: usize, entries: &[LogEntry]) {
        let followed =
            std::mem::replace(&mut self.logs.entry(group).or_default().followed, entries.len());
        for entry in &entries[followed..] {
            let Ok(parsed) = payload::parse(&entry.payload) else { continue };
            for kind in parsed.batch.commands.iter().filter_map(|command| command.kind.as_ref()) {
                self.take_command(group, kind, entry.position.0, parsed.batch.store_timestamp_ms);
            }
            if payload::rewritten_at_ms(&entry.payload).is_ok_and(|at| at.is_none()) {
                for record in records(&parsed.records).map_while(Result::ok) {
                    self.take_record(group, &record);
                }
            }
        }
    }

    fn queue_id(&self, group: usize, topic: &str, id: i32) -> Option<QueueId> {
        Some((group, self.topics.get_key_value(topic)?.0, id))
    }

    fn take_command(&mut self, group: usize, kind: &Kind, position: u64, now_ms: i64) {
        let log = self.logs.entry(group).or_default();
        let mut configure = |topic: &str| {
            let Some((topic, _)) = self.topics.get_key_value(topic) else { return };
            log.configured.entry(topic).or_insert(Configured { position, retained: log.retained });
        };
        match kind {
            Kind::UpsertTopic(settings) => configure(&settings.topic),
            Kind::SetTopicRules(set) => configure(&set.settings.topic),
            Kind::Retain(retain) => log.retained = log.retained.max(retain.position),
            Kind::Offload(tier) => log.offloaded = log.offloaded.max(tier.until),
            Kind::Carry(carry) => {
                let Some(id) = self.queue_id(group, &carry.topic, carry.queue_id) else { return };
                let queue = self.queues.entry(id).or_default();
                queue.rewritten_below = queue.rewritten_below.max(carry.until);
            }
            Kind::Expire(expire) => {
                for (id, below) in &expire.offsets {
                    let Some(id) = self.queue_id(group, &expire.topic, *id) else { return };
                    let queue = self.queues.entry(id).or_default();
                    queue.expired_below = queue.expired_below.max(*below);
                    let age_ms = now_ms - queue.records[&(below - 1)].stored_ms;
                    let is_early = age_ms < BRIEF_MS - TOLERANCE_MS && !self.has_wrong_clocks;
                    if is_early || self.topics[id.1] != RetentionPolicy::Briefly {
                        self.findings.report(IN_TIME, format!("{id:?} after {age_ms} ms"));
                    }
                }
            }
            _ => {}
        }
    }

    fn take_record(&mut self, group: usize, stored: &RecordView<'_>) {
        let Some(id) = self.queue_id(group, stored.topic, stored.queue_id) else { return };
        assert!(
            group > 0 || self.logs[&group].configured.contains_key(id.1),
            "the first group has the rules of {id:?} before its first message"
        );
        // Another check reports a body that nobody sent.
        let Some(number) = message::number_of(stored.body, self.body_bytes_max) else { return };
        let record = Record {
            number,
            position: stored.physical_offset.cast_unsigned(),
            stored_ms: stored.store_timestamp_ms,
            key: stored.property("KEYS").map(str::to_owned),
            is_tombstone: stored.property(DELETED).is_some(),
        };
        self.place(id, stored.queue_offset, record);
    }

    pub fn place(&mut self, id: QueueId, offset: i64, record: Record) {
        let (log, number) = (&*self.logs.entry(id.0).or_default(), record.number);
        let message = &mut self.messages[number as usize];
        let is_surplus = match message.copies {
            AllowedCopies::PerAttempt => false,
            // Deduplication applies only within one broker group.
            AllowedCopies::Deduplicated => {
                let earlier = message.places.iter().rfind(|(earlier, _)| earlier.0 == id.0);
                earlier.zip(log.configured.get(id.1)).is_some_and(|((id, offset), configured)| {
                    let queue = &self.queues[id];
                    let known_from = log.retained.max(log.offloaded).max(configured.position);
                    queue.records[offset].position >= known_from && *offset >= queue.expired_below
                })
            }
            AllowedCopies::One | AllowedCopies::None => !message.places.is_empty(),
        };
        message.places.push((id, offset));
        if is_surplus || message.topic != id.1 {
            self.findings.report(STORED_ONCE, format!("{number} is {message:?}"));
        }
        if message.copies == AllowedCopies::None {
            self.findings.report(ROLLED_BACK, format!("{number} is {message:?}"));
        }
        let queue = self.queues.entry(id).or_default();
        queue.newest.extend(record.key.clone().map(|key| (key, offset)));
        queue.records.insert(offset, record);
    }

    /// Returns the removal rule that allows a reader to miss a record, if any.
    fn removed_by(&self, (id, offset): (QueueId, i64), reader: Reader) -> Option<Rule> {
        let (queue, keeps) = (&self.queues[&id], self.topics[id.1]);
        let (record, log) = (&queue.records[&offset], &self.logs[&id.0]);
        let has_left_log = record.position < log.retained;
        let retained_without_rules =
            log.configured.get(id.1).map_or(log.retained, |it| it.retained);
        match (reader, keeps, &record.key) {
            (Reader::Queue(_), ..) => None,
            _ if offset < queue.expired_below => Some(Rule::TopicTime),
            _ if record.position < retained_without_rules => Some(Rule::Retention),
            // Light queues and retry topics use the log's retention time.
            (Reader::Subscriber | Reader::Grpc, ..) if has_left_log => Some(Rule::Retention),
            (_, RetentionPolicy::ForEver, _) => None,
            (_, RetentionPolicy::NewestOfEachKey, key) => {
                let is_live = key.as_ref().is_some_and(|key| queue.newest[key] == offset);
                let was_sifted = has_left_log || offset < queue.rewritten_below;
                (was_sifted && (!is_live || record.is_tombstone)).then_some(Rule::Compaction)
            }
            (_, RetentionPolicy::AsTheLog | RetentionPolicy::Briefly, _) => {
                has_left_log.then_some(Rule::Retention)
            }
        }
    }

    /// The first acknowledged message that is not in the log, or that a reader still has to get.
    pub fn owed(&self) -> Option<String> {
        let is_owed = |message: &Message| {
            let is_kept = |reader: &Reader| {
                message.places.iter().any(|place| self.removed_by(*place, *reader).is_none())
            };
            message.places.is_empty() || message.owed_to.iter().any(is_kept)
        };
        let mut all = self.messages.iter().enumerate();
        let (number, message) = all.find(|(_, it)| it.is_acknowledged && is_owed(it))?;
        Some(format!("{number} is {message:?}"))
    }

    /// Checks that no reader received more first deliveries of a message than it has stored copies.
    pub fn judge_deliveries(&self) {
        for (number, message) in self.messages.iter().enumerate() {
            if message.first_deliveries.values().any(|count| *count > message.places.len()) {
                self.findings.report(GIVEN_ONCE, format!("{number} is {message:?}"));
            }
        }
    }

    /// The queues that have had messages.
    pub fn queue_ids(&self) -> Vec<QueueId> {
        self.queues.keys().copied().collect()
    }

    /// Returns the offset after a queue's last record.
    pub fn end_of(&self, id: QueueId) -> i64 {
        self.queues[&id].records.last_key_value().map_or(0, |(offset, _)| offset + 1)
    }

    /// Returns whether any messages of a queue were rewritten to the end of the log.
    pub fn was_rewritten(&self, id: QueueId) -> bool {
        self.queues[&id].rewritten_below > 0
    }

    /// Returns the offset and log position of a queue's last expired message below an offset.
    pub fn last_expired(&self, id: QueueId, below: i64) -> Option<(i64, u64)> {
        let queue = &self.queues[&id];
        let (offset, record) = queue.records.range(..queue.expired_below.min(below)).next_back()?;
        Some((*offset, record.position))
    }

    /// Checks a queue as read from a member, up to offset `end`. `read` maps offsets to message numbers.
    pub fn judge_read(
        &self,
        member: &str,
        id: QueueId,
        read: &BTreeMap<i64, Option<u64>>,
        end: i64,
    ) {
        let queue = &self.queues[&id];
        for (offset, record) in queue.records.range(..end) {
            let (invariant, holds) = match read.get(offset) {
                None => (READABLE, self.removed_by((id, *offset), Reader::Puller).is_some()),
                Some(number) if *number != Some(record.number) => (READABLE, false),
                Some(_) => {
                    let key = record
                        .key
                        .as_ref()
                        .filter(|_| self.topics[id.1] == RetentionPolicy::NewestOfEachKey);
                    let newest = key.map(|key| queue.newest[key]).filter(|newest| *newest < end);
                    (HIDDEN, newest.is_none_or(|newest| read.contains_key(&newest)))
                }
            };
            if !holds {
                let (keeps, given) = (self.topics[id.1], read.get(offset));
                let what =
                    format!("{member}, {id:?}, {keeps:?}: {given:?} at {offset}, for {record:?}");
                return self.findings.report(invariant, what);
            }
        }
    }
}
