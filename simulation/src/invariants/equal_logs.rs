//! Committed entries are byte for byte the same on all members, at any time, and the members' states follow
//! from them.
//!
//! The first copy of an entry that any member applies is the reference. Every other member's copy is compared with it
//! when applied, and so are the logs on all disks at the end. The checker keeps entries that retention has removed.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use raft_log::fault::SimDisk;
use raft_log::{Log, LogIndex, LogOptions, SpreadDisk, Term};
use raftmq_encryption::{Envelope, KeyId, Seal};
use raftmq_protocol::light_queue;
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::names::SCHEDULE_TOPIC;
use raftmq_protocol::properties::{DELAY, ORIGIN_MESSAGE_ID, REAL_QID, REAL_TOPIC};
use raftmq_protocol::record::{RecordView, records};
use raftmq_state_machine::state::{LIGHT_QUEUE_ID, QueueRun, State, payload};
use raftmq_state_machine::store::decrypting::decrypt_payload;
use raftmq_state_machine::store::log::{CommittedLog, LogEntry};

use super::monotonic_timestamps::MonotonicTimestamps;
use super::{Findings, checked_when_due};
use crate::machine::keys;

const INVARIANT: &str = "committed logs are byte-identical";
const REBUILT: &str = "the state follows from the log";
const READ_BYTES: usize = 64 << 10;

/// The fields of a stored record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// The topic.
    pub topic: String,
    /// The queue id.
    pub queue_id: i32,
    /// The queue offset.
    pub offset: i64,
    /// The position in the log.
    pub position: i64,
    /// The store timestamp.
    pub store_timestamp_ms: i64,
    /// The number of failed attempts to consume the message.
    pub reconsume_times: i32,
    /// The delay level at which the message waits or waited.
    pub delay_level: Option<i32>,
    /// The target topic and queue of a delayed message.
    pub waits_for: Option<(String, i32)>,
    /// The position of the original message, if this is a retry.
    pub origin: Option<i64>,
    /// The light queues to which the message was added, and its offset in each.
    pub light_places: Vec<(String, i64)>,
    /// The message's body.
    pub body: Vec<u8>,
}

impl From<&RecordView<'_>> for Stored {
    fn from(record: &RecordView<'_>) -> Stored {
        let place = || {
            let queue_id = record.property(REAL_QID)?.parse().ok()?;
            Some((record.property(REAL_TOPIC)?.to_owned(), queue_id))
        };
        let origin = record.property(ORIGIN_MESSAGE_ID);
        Stored {
            topic: record.topic.to_owned(),
            queue_id: record.queue_id,
            offset: record.queue_offset,
            position: record.physical_offset,
            store_timestamp_ms: record.store_timestamp_ms,
            reconsume_times: record.reconsume_times,
            delay_level: record.property(DELAY).and_then(|level| level.parse().ok()),
            waits_for: (record.topic == SCHEDULE_TOPIC).then(place).flatten(),
            origin: origin.and_then(|id| Some(OffsetMessageId::decode(id).ok()?.offset)),
            light_places: Vec::new(),
            body: record.body.to_vec(),
        }
    }
}

/// The committed entries of a run.
#[derive(Default)]
pub struct EqualLogs {
    /// The entry with index n is at n - 1. Payloads are decrypted.
    entries: Vec<LogEntry>,
    /// The encryption parameters of each entry.
    seals: Vec<Option<Seal>>,
    /// The entries that followed `entries` before a total power loss, and that only a damaged log may still hold.
    in_doubt: VecDeque<(LogEntry, Option<Seal>)>,
}

impl EqualLogs {
    /// Compares the entries from `first` to `last` that the log still has. Returns the last one compared.
    fn compare(
        &mut self,
        member: &str,
        log: &dyn CommittedLog,
        first: u64,
        last: u64,
        findings: &Findings,
    ) -> Result<u64, String> {
        let found = log.position_of(LogIndex(first));
        let mut position = found.unwrap_or_else(|| log.first_position());
        let mut compared = first - 1;
        loop {
            let entries =
                log.entries_from(position, READ_BYTES).map_err(|error| error.to_string())?;
            for entry in entries {
                if entry.index.0 > last {
                    return Ok(compared);
                }
                compared = entry.index.0;
                self.seen(member, entry, findings);
            }
            match log.position_of(LogIndex(compared + 1)) {
                Some(next) if compared < last => position = next,
                _ => return Ok(compared),
            }
        }
    }

    /// Records or compares an entry that a member applies or has on its disk.
    pub fn seen(&mut self, member: &str, mut entry: LogEntry, findings: &Findings) {
        let (index, seal) = (entry.index.0, Envelope::of(&entry.payload).ok().map(|it| it.seal));
        let LogEntry { payload_position, payload, .. } = &mut entry;
        if let Err(error) = decrypt_payload(&keys::ALL, LogIndex(index), payload_position, payload)
        {
            return findings.report(INVARIANT, format!("entry {index} of {member}: {error}"));
        }
        // A member whose log was repaired does not apply again what its checkpoint covers.
        while self.committed() + 1 < index
            && let Some((survivor, seal)) = self.in_doubt.pop_front()
        {
            self.entries.push(survivor);
            self.seals.push(seal);
        }
        let known = self.committed();
        if index == known + 1 {
            if self.in_doubt.pop_front().is_some_and(|(former, _)| !same(&former, &entry)) {
                self.in_doubt.clear();
            }
            let payload = Bytes::copy_from_slice(&entry.payload);
            self.entries.push(LogEntry { payload, ..entry });
            self.seals.push(seal);
        } else if index > known {
            findings.report(INVARIANT, format!("{member} has {index}, nobody has {}", known + 1));
        } else {
            let first = &self.entries[usize::try_from(index - 1).expect("it is known")];
            if !same(first, &entry) {
                let what = format!("entry {index} of {member} is not the one committed");
                findings.report(INVARIANT, what);
            }
        }
    }

    /// The entries that were seen as committed, from the first one on.
    pub fn entries(&self) -> &[LogEntry] {
        &self.entries
    }

    /// The master keys with which entries were encrypted, one for each change.
    pub fn keys_used(&self) -> Vec<KeyId> {
        let mut keys = Vec::from_iter(self.seals.iter().flatten().map(|seal| seal.key));
        keys.dedup();
        keys
    }

    /// The index of the last entry that was seen as committed.
    pub fn committed(&self) -> u64 {
        self.entries.len() as u64
    }

    /// The index of the last committed entry in a log that ends with this term and index. A deposed leader's log may
    /// continue with other entries: it holds no committed entry of a term later than its last entry's.
    pub fn held_by(&self, term: Term, last: LogIndex) -> u64 {
        self.entries.partition_point(|entry| entry.index <= last && entry.term <= term) as u64
    }

    /// Forgets the entries after an index, because all disks that held them have lost them. Returns the
    /// position at which the log ends now.
    pub fn truncate_after(&mut self, index: u64) -> i64 {
        self.in_doubt.clear();
        self.entries.truncate(usize::try_from(index).unwrap_or(usize::MAX));
        self.seals.truncate(self.entries.len());
        let end = self.entries.last().map_or(0, |last| last.end().0);
        i64::try_from(end).unwrap_or(i64::MAX)
    }

    /// Like [`EqualLogs::truncate_after`], but the entries count as committed again if a member continues after them.
    pub fn doubt_after(&mut self, index: u64) -> i64 {
        let all = self.entries.iter().zip(&self.seals);
        let later = all.filter(|(entry, _)| entry.index.0 > index);
        let in_doubt = later.map(|(entry, seal)| (entry.clone(), *seal)).collect();
        let end = self.truncate_after(index);
        self.in_doubt = in_doubt;
        end
    }

    /// Compares the log on a stopped member's disk. Returns its last index.
    pub fn on_disk(
        &mut self,
        member: &str,
        disk: &SimDisk,
        dir: &Path,
        options: LogOptions,
        findings: &Findings,
    ) -> Result<u64, String> {
        let open = |disk| Log::open(disk, dir, options);
        let log = SpreadDisk::to_read(disk.clone(), dir)
            .and_then(open)
            .map_err(|error| error.to_string())?;
        let (reader, last) = (log.reader(), log.last_index().0);
        let committed = last.min(self.committed());
        self.compare(member, &reader, reader.first_index().0.max(1), committed, findings)?;
        Ok(last)
    }

    /// Applies all entries to an empty state, and compares it with the members' states at the indexes where
    /// these were seen. Returns the records, the position below which retention removed everything, and the
    /// state.
    pub fn rebuild(
        &self,
        seen: impl Fn(u64) -> Option<u32>,
        findings: &Findings,
    ) -> (Vec<Stored>, i64, State) {
        let (mut state, mut stored) = (State::default(), Vec::new());
        let mut time = MonotonicTimestamps::default();
        for (entry, seal) in self.entries.iter().zip(&self.seals) {
            seal.iter().for_each(|seal| state.note_seal(*seal));
            let rewound_ms = state.time_rewinds().last_ms();
            match apply(&mut state, entry, &mut stored, findings) {
                Ok(Some(stamp_ms)) if state.time_rewinds().last_ms() != rewound_ms => {
                    time = MonotonicTimestamps::default();
                    // A waiting message counts as stored at the correction.
                    for record in stored.iter_mut().filter(|it| it.topic == SCHEDULE_TOPIC) {
                        record.store_timestamp_ms = record.store_timestamp_ms.min(stamp_ms);
                    }
                }
                Ok(Some(stamp_ms)) => time.seen(entry.index.0, stamp_ms, findings),
                Ok(None) => {}
                Err(error) => {
                    findings.report(REBUILT, format!("entry {}: {error}", entry.index));
                    break;
                }
            }
            let digest = seen(entry.index.0).filter(|digest| *digest != state.digest());
            if let Some(digest) = digest {
                let (index, own) = (entry.index, state.digest());
                let what = format!("at {index} members had {digest:08x}, the log gives {own:08x}");
                findings.report(REBUILT, what);
                break;
            }
        }
        let given_up = i64::try_from(state.min_position().0).unwrap_or(i64::MAX);
        (stored, given_up, state)
    }
}

fn same(one: &LogEntry, other: &LogEntry) -> bool {
    (one.index, one.term, one.position, one.payload_position, &one.payload)
        == (other.index, other.term, other.position, other.payload_position, &other.payload)
}

/// Applies an entry and returns its store timestamp, if it has one.
fn apply(
    state: &mut State,
    entry: &LogEntry,
    stored: &mut Vec<Stored>,
    findings: &Findings,
) -> Result<Option<i64>, String> {
    if entry.payload.is_empty() {
        return Ok(None);
    }
    let parsed = payload::parse(&entry.payload).map_err(|error| error.to_string())?;
    let mut runs: Vec<QueueRun> = Vec::new();
    let first = stored.len();
    // Skip records rewritten from earlier in the log: they already have their queue offsets.
    let rewritten = payload::rewritten_at_ms(&entry.payload).map_err(|error| error.to_string())?;
    for record in records(&parsed.records).filter(|_| rewritten.is_none()) {
        take(&record.map_err(|error| error.to_string())?, &mut runs, stored);
    }
    let entering = payload::entering_light_queues(&entry.payload);
    for number in entering.map_err(|error| error.to_string())? {
        enter(&parsed.records, number, &mut runs, &mut stored[first..])?;
    }
    checked_when_due::judge(state, &parsed.batch, findings);
    state.apply_entry(entry.position, &parsed.batch, &runs);
    Ok(Some(parsed.batch.store_timestamp_ms))
}

/// Adds a record of an entry to the light queues listed in its properties.
fn enter(
    entry_records: &Bytes,
    number: u32,
    runs: &mut Vec<QueueRun>,
    stored: &mut [Stored],
) -> Result<(), String> {
    let number = number as usize;
    let record = records(entry_records).nth(number).and_then(Result::ok);
    let record = record.ok_or_else(|| format!("it has no record {number}"))?;
    for (queue, offset) in light_queue::places(record.properties) {
        stored[number].light_places.push((queue.to_owned(), offset));
        runs.push(QueueRun {
            topic: Arc::from(queue),
            queue_id: LIGHT_QUEUE_ID,
            first_offset: offset,
            count: 1,
        });
    }
    Ok(())
}

fn take(record: &RecordView<'_>, runs: &mut Vec<QueueRun>, stored: &mut Vec<Stored>) {
    stored.push(Stored::from(record));
    if let Some(run) = runs.last_mut()
        && run.queue_id == record.queue_id
        && *run.topic == *record.topic
        && run.first_offset + i64::from(run.count) == record.queue_offset
    {
        run.count += 1;
        return;
    }
    runs.push(QueueRun {
        topic: Arc::from(record.topic),
        queue_id: record.queue_id,
        first_offset: record.queue_offset,
        count: 1,
    });
}
