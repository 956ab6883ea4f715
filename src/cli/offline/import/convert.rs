//! Turns a RocketMQ store into entries, in one pass over its log.
//!
//! Topics and groups come first, then messages. Timers, open transactions and consumer offsets come last, because their
//! final state is known only at the end of the log.
//!
//! Invariant: a message that consumers could read keeps its queue offset and all its fields except its position. If it
//! is left out, the report counts it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU8, Ordering};

use bytes::{Bytes, BytesMut};
use raftmq_config::BrokerConfig;
use raftmq_protocol::names::{
    self, SCHEDULE_TOPIC, TIMER_TOPIC, TRANSACTION_HALF_TOPIC, TRANSACTION_OP_TOPIC,
};
use raftmq_protocol::properties::{self, INNER_MULTI_DISPATCH, PGROUP, REAL_TOPIC, TIMER_OUT_MS};
use raftmq_protocol::record::{RecordParts, RecordView};
use raftmq_protocol::topic::{TopicConfig, permission};
use raftmq_protocol::{sysflag, timer};
use raftmq_state_machine::state::{
    Command, CommittedOffset, Kind, LEVEL, SetRequestMode, schedule_topic,
};
use serde::{Deserialize, Serialize};

use super::entries::{Entries, Sink, Step, Written};
use super::error::ImportError;
use super::popped::{self, Popped};
use super::report::Report;
use super::source::Source;
use super::source::settings::{
    ROCKSDB_HALF_TOPIC, ROCKSDB_OP_TOPIC, Settings, is_internal, is_valid_queue_offset,
};
use super::waiting::{self, Waiting};

/// Source bytes (at most one segment) after which the current entry is closed and a bookmark may be saved.
const CHUNK_BYTES: u64 = 64 << 20;
/// Minimum source bytes between bookmarks, as a multiple of the bookmark's size, which grows with pending messages.
const BOOKMARK_DISTANCE: u64 = 16;
/// How many messages a record of a `BatchCQ` topic holds.
const INNER_NUM: &str = "INNER_NUM";
const ONLY_TIERED: &str = "only in tiered storage";

/// The state needed to resume an import at a source position.
#[derive(Serialize, Deserialize)]
pub struct Bookmark {
    /// Fingerprint of the version, settings and source. It must match for the import to resume.
    pub premises: String,
    pub position: u64,
    pub written: Written,
    next_offsets: NextOffsets,
    waiting: Waiting,
    popped: Popped,
    report: Report,
}

/// The next offset of each queue seen so far, by full topic name.
#[derive(Default, Serialize, Deserialize)]
struct NextOffsets(BTreeMap<String, BTreeMap<i32, i64>>);

pub struct Converter<'a> {
    source: Source,
    at: Bookmark,
    entries: Entries<'a>,
    stretch_bytes: u64,
}

impl Bookmark {
    pub fn first(source: &Source, config: &BrokerConfig) -> Bookmark {
        let (version, segment_bytes) =
            (env!("CARGO_PKG_VERSION"), config.mapped_file_size_commit_log);
        // Include the segment size: positions depend on it, but payloads are checksummed before positions are assigned.
        let checksum = crc32fast::hash(&segment_bytes.to_be_bytes());
        Bookmark {
            premises: format!("{version} {LEVEL} {segment_bytes} {:08x}", source.fingerprint()),
            position: source.start,
            written: Written { checksum, ..Written::default() },
            next_offsets: NextOffsets::default(),
            waiting: Waiting::default(),
            popped: Popped::default(),
            report: source.findings.clone(),
        }
    }

    fn note_pop(&mut self, record: &RecordView<'_>, is_open: bool) {
        if !self.popped.note(record, is_open) {
            self.report.record_skipped_in_topic(record.topic, "malformed note about a pop", 1);
        }
    }

    /// Reports the messages before a queue's first imported offset that exist only in tiered storage.
    fn note_begin(&mut self, settings: &Settings, (topic, queue_id): (&str, i32), offset: i64) {
        let tiered = settings.tiered.get(topic).and_then(|queues| queues.get(&queue_id));
        if let Some(count @ 1..) = tiered.map(|tiered| tiered.count_below(offset)) {
            self.report.record_skipped_in_topic(topic, ONLY_TIERED, count);
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("its keys are texts and numbers, which always encode")
    }
}

impl NextOffsets {
    fn get(&self, topic: &str, queue_id: i32) -> Option<i64> {
        self.0.get(topic)?.get(&queue_id).copied()
    }

    fn set(&mut self, topic: &str, queue_id: i32, offset: i64) {
        match self.0.get_mut(topic) {
            Some(queues) => queues.insert(queue_id, offset),
            None => self.0.entry(topic.to_owned()).or_default().insert(queue_id, offset),
        };
    }
}

impl<'a> Converter<'a> {
    pub fn new(source: Source, config: &BrokerConfig, at: Bookmark, sink: Sink<'a>) -> Self {
        let stretch_bytes = CHUNK_BYTES.min(config.mapped_file_size_commit_log);
        Converter { source, entries: Entries::new(config, at.written, sink), at, stretch_bytes }
    }

    /// Generates all entries after the bookmark. `percent` receives the progress through the log.
    pub fn run(mut self, percent: &AtomicU8) -> Result<Report, ImportError> {
        if self.at.written.entries == 0 {
            self.topics_and_groups()?;
        }
        self.log(percent)?;
        self.entries.reach(self.source.last_stored_ms);
        for position in self.at.waiting.positions(&self.source.settings) {
            let bytes = self.source.frame(position)?.0.record.unwrap_or_default();
            self.still_waiting(&parse(&bytes, position)?)?;
        }
        self.queue_ends()?;
        self.group_offsets()?;
        self.entries.end_entry()?;
        self.at.report.checksum = self.entries.written.checksum;
        Ok(self.at.report)
    }

    fn topics_and_groups(&mut self) -> Result<(), ImportError> {
        let (settings, report) = (&self.source.settings, &mut self.at.report);
        self.entries.command(Command::raise_level(LEVEL))?;
        self.entries.end_entry()?;
        let for_waiting = [
            schedule_topic(),
            TopicConfig::new(TIMER_TOPIC, timer::QUEUES, permission::READ_WRITE),
            TopicConfig::new(TRANSACTION_HALF_TOPIC, 1, permission::READ_WRITE),
        ];
        let topics = settings.topics.values().chain(&for_waiting).map(Command::upsert_topic);
        let groups = settings.groups.values().map(Command::upsert_group);
        let modes = settings.request_modes.values().flat_map(BTreeMap::values);
        let modes = modes.filter(|mode| mode.mode == "POP").map(|mode| {
            let (group, topic) = (mode.consumer_group.clone(), mode.topic.clone());
            let pops_sharing = Some(mode.pop_share_queue_num);
            Kind::SetRequestMode(SetRequestMode { group, topic, pops_sharing }).into()
        });
        for (topic, reason) in &settings.refused_topics {
            report.record_skipped_in_topic(topic, reason, 0);
        }
        (report.topics, report.groups) = (settings.topics.len(), settings.groups.len());
        topics.chain(groups).chain(modes).try_for_each(|command| self.entries.command(command))
    }

    fn log(&mut self, percent: &AtomicU8) -> Result<(), ImportError> {
        let (start, end) = (self.source.start, self.source.end);
        let mut next_bookmark = 0;
        while self.at.position < end {
            self.stretch(end.min(self.at.position + self.stretch_bytes))?;
            let share = (self.at.position.min(end) - start) as f64 / (end - start) as f64;
            percent.store((share * 100.0) as u8, Ordering::Relaxed);
            if self.at.position >= next_bookmark {
                self.at.written = self.entries.written;
                let bookmark = self.at.encode();
                next_bookmark = self.at.position + bookmark.len() as u64 * BOOKMARK_DISTANCE;
                (self.entries.sink)(Step::Bookmark(bookmark))?;
            }
        }
        Ok(())
    }

    fn stretch(&mut self, until: u64) -> Result<(), ImportError> {
        while self.at.position < until {
            let (frame, is_from_other) = self.source.frame(self.at.position)?;
            if let Some(bytes) = &frame.record {
                let record = parse(bytes, self.at.position)?;
                // Clamp the timestamp, so that a past jump of RocketMQ's clock cannot leave the group's time in the
                // future.
                self.entries.reach(record.store_timestamp_ms.min(self.source.last_stored_ms));
                self.record(&record, bytes)?;
                self.at.report.from_other_members += u64::from(is_from_other);
            }
            self.at.position = frame.end;
        }
        self.entries.end_entry()
    }

    fn record(&mut self, record: &RecordView<'_>, bytes: &Bytes) -> Result<(), ImportError> {
        let (at, settings) = (&mut self.at, &self.source.settings);
        match record.topic {
            SCHEDULE_TOPIC => return self.delayed(record),
            TRANSACTION_HALF_TOPIC | ROCKSDB_HALF_TOPIC => at.waiting.half(record, at.position),
            ROCKSDB_OP_TOPIC => at.waiting.outcome_by_position(record),
            TRANSACTION_OP_TOPIC => at.waiting.outcomes(record),
            TIMER_TOPIC if record.property(REAL_TOPIC).is_some_and(popped::is_revive_topic) => {
                // A rewritten pop checkpoint must not undo later acknowledgements.
                let is_open = waiting::is_in_wheel(record, settings) && !waiting::is_copy(record);
                at.note_pop(record, is_open);
            }
            TIMER_TOPIC if waiting::is_in_wheel(record, settings) => {
                at.waiting.timer(record, at.position);
            }
            TIMER_TOPIC => {}
            topic if popped::is_revive_topic(topic) => {
                at.note_pop(record, popped::awaits_revival(record, settings));
            }
            _ => {
                at.waiting.arrival(record);
                return self.message(record, bytes);
            }
        }
        Ok(())
    }

    /// Imports a message of a consumer-visible topic.
    fn message(&mut self, record: &RecordView<'_>, bytes: &Bytes) -> Result<(), ImportError> {
        let RecordView { topic, queue_id, queue_offset: offset, .. } = *record;
        let next = self.at.next_offsets.get(topic, queue_id);
        if let Some(reason) = self.skip_reason(record, next) {
            let count = record.property(INNER_NUM).and_then(|count| count.parse::<u16>().ok());
            self.at.report.record_skipped_in_topic(topic, reason, count.unwrap_or(1).max(1).into());
            return Ok(());
        }
        if next.is_some_and(|next| next != offset) || !is_valid_queue_offset(queue_id, offset) {
            let (position, topic) = (self.at.position, topic.to_owned());
            return Err(ImportError::Gap { position, topic, queue_id, offset });
        }
        self.at.next_offsets.set(topic, queue_id, offset + 1);
        self.at.report.messages += 1;
        if next.is_none() {
            self.at.note_begin(&self.source.settings, (topic, queue_id), offset);
        }
        if let Some(queues) = record.property(INNER_MULTI_DISPATCH) {
            let what = format!("light queues and lite topics; topic {topic} has them");
            self.at.report.record_skipped(what, queues.split(',').count() as u64);
        }
        let shortened = names::shortened(topic);
        let parts = RecordParts { topic: shortened.as_deref().unwrap_or(topic), ..record.parts() };
        let begins_late = next.is_none() && offset > 0;
        let begin = begins_late.then(|| Command::begin_queue(parts.topic, queue_id, offset));
        // Re-encode if the lengths differ. Formats that raftmq does not write, such as version 2, are always longer.
        let bytes =
            if parts.encoded_len() == bytes.len() { bytes.clone() } else { encoded(&parts) };
        self.entries.record((topic, queue_id), bytes, begin)
    }

    /// Returns the reason to skip a message, if any. `next` is its queue's next offset, if the queue has been seen.
    fn skip_reason(&self, record: &RecordView<'_>, next: Option<i64>) -> Option<&'static str> {
        let (queues, RecordView { topic, queue_id, .. }) = (&self.source.queues, *record);
        if record.sys_flag & sysflag::TRANSACTION_PREPARED != 0 {
            return Some("never committed");
        }
        let Some(next) = next else {
            let position = record.physical_offset.cast_unsigned();
            let is_deleted = position < queues.first_position(topic, queue_id);
            let deleted = is_deleted.then_some("in no ConsumeQueue, as after a deletion");
            return self.why_no_topic(topic).or(deleted);
        };
        // A ConsumeQueue keeps the first message at each offset. A repeated offset zero suggests a recreated topic.
        let repeats =
            (1..next).contains(&record.queue_offset) && queues.get(topic, queue_id).is_some();
        repeats.then_some("with the offset of an earlier message")
    }

    fn why_no_topic(&self, topic: &str) -> Option<&'static str> {
        let settings = &self.source.settings;
        (!settings.topics.contains_key(topic)).then(|| match settings.refused_topics.get(topic) {
            Some(reason) => *reason,
            None if is_internal(topic) => "RocketMQ's own",
            None => "not in topics.json, as after a deletion",
        })
    }

    /// Imports a delay-level message if it is still pending. Its store time determines when it is due.
    fn delayed(&mut self, record: &RecordView<'_>) -> Result<(), ImportError> {
        let level = record.queue_id.saturating_add(1);
        if Some(&record.queue_offset) >= self.source.settings.delay_offsets.get(&level) {
            self.at.report.delayed += self.park(record.parts(), |_| None)?;
        }
        Ok(())
    }

    /// Imports a pending half message or timer, with the log's last store timestamp.
    fn still_waiting(&mut self, record: &RecordView<'_>) -> Result<(), ImportError> {
        let now_ms = self.source.last_stored_ms;
        let parts = RecordParts { store_timestamp_ms: now_ms, ..record.parts() };
        if record.topic != TIMER_TOPIC {
            let group = record.property(PGROUP).unwrap_or_default();
            let check_at_ms = waiting::check_at_ms(record);
            let open = |offset| Some(Command::open_transaction(offset, group, check_at_ms, None));
            let parts = RecordParts { topic: TRANSACTION_HALF_TOPIC, queue_id: 0, ..parts };
            self.at.report.transactions += self.park(parts, open)?;
        } else if !self.at.waiting.is_recalled(record) {
            // A timer's due time must be later than its entry's timestamp.
            let due_ms = waiting::due_ms(record).max(now_ms.saturating_add(1));
            let properties =
                &properties::with(record.properties, TIMER_OUT_MS, &due_ms.to_string());
            let parts = RecordParts { queue_id: timer::queue_of(due_ms), properties, ..parts };
            self.at.report.timers += self.park(parts, |_| None)?;
        }
        Ok(())
    }

    /// Appends a pending message to its holding queue, with a command for its new offset. Returns 1, or 0 if skipped.
    fn park(
        &mut self,
        parts: RecordParts<'_>,
        command: impl FnOnce(i64) -> Option<Command>,
    ) -> Result<u64, ImportError> {
        let RecordParts { topic, queue_id, properties, .. } = parts;
        let destination = properties::get(properties, REAL_TOPIC).unwrap_or(topic);
        let shortened = names::shortened(destination);
        let changed = shortened.map(|kept| properties::with(properties, REAL_TOPIC, &kept));
        let properties = changed.as_deref().unwrap_or(properties);
        let queue_offset = self.at.next_offsets.get(topic, queue_id).unwrap_or(0);
        // Clear RocketMQ's position, which would be misread as the message's original position in the new log.
        let prepared_transaction_offset = 0;
        let parts = RecordParts { queue_offset, properties, prepared_transaction_offset, ..parts };
        let is_malformed = parts.check().is_err() || !is_valid_queue_offset(queue_id, queue_offset);
        if let Some(reason) = self.why_no_topic(destination).or(is_malformed.then_some("malformed"))
        {
            self.at.report.record_skipped_in_topic(destination, reason, 1);
            return Ok(0);
        }
        self.at.next_offsets.set(topic, queue_id, queue_offset + 1);
        self.entries.record((topic, queue_id), encoded(&parts), command(queue_offset))?;
        Ok(1)
    }

    /// Preserves the end offsets of empty queues, and checks the other queues against their ConsumeQueues.
    fn queue_ends(&mut self) -> Result<(), ImportError> {
        let Source { queues, settings, .. } = &self.source;
        let mut ends: BTreeMap<(&str, i32), i64> =
            queues.iter().map(|(topic, id, queue)| ((topic, id), queue.end_offset)).collect();
        if ends.is_empty() {
            // Without ConsumeQueues, consumer offsets are the only record of a queue's end.
            for (topic, _, queue_id, offset) in settings.offsets() {
                let end = ends.entry((topic, queue_id)).or_default();
                *end = offset.max(*end);
            }
        }
        for ((topic, queue_id), end) in ends {
            match self.at.next_offsets.get(topic, queue_id) {
                Some(next) if next < end => {
                    self.at.report.record_skipped_in_topic(
                        topic,
                        "missing at the end",
                        end.abs_diff(next),
                    );
                }
                Some(_) => {}
                None => {
                    self.at.next_offsets.set(topic, queue_id, end);
                    self.at.note_begin(settings, (topic, queue_id), end);
                    let kept = names::kept_topic(topic.to_owned());
                    self.entries.command(Command::begin_queue(&kept, queue_id, end))?;
                }
            }
        }
        for (topic, queues) in settings.tiered.iter().filter(|(topic, _)| !is_internal(topic)) {
            for &queue_id in queues.keys() {
                if self.at.next_offsets.get(topic, queue_id).is_none() {
                    self.at.note_begin(settings, (topic, queue_id), i64::MAX);
                }
            }
        }
        Ok(())
    }

    fn group_offsets(&mut self) -> Result<(), ImportError> {
        for (topic, group, queue_id, committed) in self.source.settings.offsets() {
            let in_flight = self.at.popped.first_offset(topic, group, queue_id);
            // Clamp the offset. A group beyond the end of its queue would skip new messages.
            let end = self.at.next_offsets.get(topic, queue_id).unwrap_or(0);
            let offset = committed.min(in_flight.unwrap_or(committed)).clamp(0, end);
            let (group, topic) = (group.to_owned(), names::kept_topic(topic.to_owned()));
            let offsets = vec![CommittedOffset { group, topic, queue_id, offset }];
            self.entries.command(Command::commit_offsets(offsets))?;
            self.at.report.group_offsets += 1;
        }
        self.at.report.popped = self.at.popped.count();
        Ok(())
    }
}

fn parse(bytes: &[u8], position: u64) -> Result<RecordView<'_>, ImportError> {
    RecordView::parse(bytes)
        .map_err(|why| ImportError::Damaged { position, reason: why.to_string() })
}

fn encoded(parts: &RecordParts<'_>) -> Bytes {
    let mut record = BytesMut::new();
    parts.encode(&mut record);
    record.freeze()
}
