//! The index of the newest extent, in memory.
//!
//! Invariant: the index depends only on the inserted records, in log order, so reindexing the same log range gives the
//! same index. Inserting allocates nothing per record, nor per queue if the previous extent had as many queues.

use std::collections::BTreeMap;

use hashbrown::HashTable;
use raft_log::{LogIndex, Position, Term};
use raftmq_base::hash::hash_bytes;

use super::chain::{Chain, ChainedRun};
use super::record::{RecordFacts, key_hash, topic_seed};
use super::unit::{Run, Unit, Units};
use crate::state::LIGHT_QUEUE_ID;
use crate::store::losses::Lost;

/// The last entry whose header lies in an extent. It ties the extent's file to the log from which
/// it was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EntryMark {
    /// The entry's index, zero when no entry begins in the extent.
    pub index: LogIndex,
    pub term: Term,
    /// Position of the entry's header.
    pub position: Position,
}

/// An extent's index in memory.
#[derive(Debug, Default)]
pub struct OpenExtent {
    pub(super) number: u64,
    /// Position of the extent's first byte.
    pub(super) start: u64,
    pub(super) queues: QueueNames,
    /// The run of each queue that gets new records, by the queue's number.
    newest: Vec<ChainedRun>,
    /// The index entries of all queues.
    pub(super) chain: Chain,
    /// Runs before the newest one, oldest first. Only few queues have any.
    earlier: BTreeMap<u32, Vec<ChainedRun>>,
    /// `hash << 32 | distance from start` of each key, in log order.
    pub(super) keys: Vec<u64>,
    pub(super) last_entry: EntryMark,
    /// The earliest and the latest store timestamp.
    pub(super) store_times_ms: Option<(i64, i64)>,
    /// Messages missing from this index because the archive lost them. Such an index is not persisted.
    pub(super) lost: Vec<Lost>,
    /// The numbers of the queues, by [`queue_hash`].
    numbers: HashTable<u32>,
    /// Queue of the last inserted record, because consecutive records are mostly of the same queue.
    last_queue: u32,
}

/// The topic and the id of each queue, by its number. They are packed, because an extent may have a million light
/// queues.
#[derive(Debug, Default)]
pub(super) struct QueueNames {
    topics: String,
    /// Where each queue's topic ends in `topics`, and the queue's id.
    ends: Vec<(u32, i32)>,
}

impl QueueNames {
    pub(super) fn count(&self) -> u32 {
        self.ends.len() as u32
    }

    pub(super) fn get(&self, number: u32) -> (&str, i32) {
        let start = number.checked_sub(1).map_or(0, |before| self.ends[before as usize].0);
        let (end, queue_id) = self.ends[number as usize];
        (&self.topics[start as usize..end as usize], queue_id)
    }

    fn push(&mut self, (topic, queue_id): (&str, i32)) {
        self.topics.push_str(topic);
        let end = u32::try_from(self.topics.len()).expect("an extent is at most 4 GiB");
        self.ends.push((end, queue_id));
    }
}

impl OpenExtent {
    /// Returns an empty index of extent `number`.
    pub fn new(number: u64, extent_bytes: u64) -> OpenExtent {
        let start = number * extent_bytes;
        OpenExtent { number, start, chain: Chain::new(start, 0), ..OpenExtent::default() }
    }

    /// Returns an empty index of the extent after this one, with the capacity that this one needed.
    pub fn next(&self, extent_bytes: u64) -> OpenExtent {
        let mut next = OpenExtent::new(self.number + 1, extent_bytes);
        next.chain = Chain::new(next.start, self.chain.len());
        next.queues.topics.reserve(self.queues.topics.len());
        next.queues.ends.reserve(self.newest.len());
        next.newest.reserve(self.newest.len());
        next.numbers = HashTable::with_capacity(self.newest.len());
        next.keys.reserve(self.keys.len());
        next
    }

    /// Adds a record that follows all earlier ones in the log.
    pub fn insert(&mut self, record: &RecordFacts<'_>) {
        let indexed = record.indexed();
        let unit = Unit {
            position: record.position,
            size: record.size,
            tag_hash: record.tag_hash(&indexed),
        };
        if !record.is_carried() {
            self.append(record.topic, record.queue_id, record.queue_offset, unit);
        }
        let stored_ms = record.store_timestamp_ms;
        let (first_ms, last_ms) = self.store_times_ms.unwrap_or((stored_ms, stored_ms));
        self.store_times_ms = Some((first_ms.min(stored_ms), last_ms.max(stored_ms)));
        if indexed.unique_key.is_some() || indexed.keys.is_some() {
            let (seed, distance) = (topic_seed(record.topic), record.position.0 - self.start);
            debug_assert!(distance >> 32 == 0, "a distance does not reach into its key's hash");
            for key in indexed.each_key().chain(indexed.unique_key) {
                self.keys.push(u64::from(key_hash(seed, key)) << 32 | distance);
            }
        }
        for (light_queue, offset) in record.light_places() {
            inject_bug!(LosesLightUnits => if offset % 16 == 15 { continue });
            self.append(light_queue, LIGHT_QUEUE_ID, offset, unit);
        }
    }

    /// Adds a record's index entry to a queue.
    pub(super) fn append(&mut self, topic: &str, queue_id: i32, offset: i64, unit: Unit) {
        let number =
            self.find((topic, queue_id)).unwrap_or_else(|| self.add((topic, queue_id), offset));
        self.last_queue = number;
        let newest = &mut self.newest[number as usize];
        if newest.next_offset() != offset {
            let before = std::mem::replace(newest, ChainedRun::begin(offset));
            self.earlier.entry(number).or_default().push(before);
        }
        self.chain.append(newest, unit);
    }

    /// Records that an entry begins in this extent.
    pub fn entry(&mut self, mark: EntryMark) {
        debug_assert!(
            self.last_entry.index < mark.index && self.last_entry.position <= mark.position,
            "entries are indexed once, in log order"
        );
        self.last_entry = mark;
    }

    /// Returns the runs of a queue, oldest first.
    pub(super) fn runs(
        &self,
        topic: &str,
        queue_id: i32,
    ) -> impl DoubleEndedIterator<Item = Run<'_>> {
        self.find((topic, queue_id)).into_iter().flat_map(|number| self.runs_of(number))
    }

    /// Returns the runs of a queue by its number, oldest first.
    pub(super) fn runs_of(&self, queue: u32) -> impl DoubleEndedIterator<Item = Run<'_>> {
        let earlier = self.earlier.get(&queue).into_iter().flatten();
        let runs = earlier.chain(std::iter::once(&self.newest[queue as usize]));
        runs.map(|run| Run {
            first_offset: run.first_offset,
            units: Units::Memory { chain: &self.chain, run },
        })
    }

    /// Returns the positions of records with this key hash, oldest first.
    pub(super) fn find_key(&self, hash: u32) -> Vec<Position> {
        let matching = self.keys.iter().filter(|key| (**key >> 32) as u32 == hash);
        matching.map(|key| Position(self.start + (key & u64::from(u32::MAX)))).collect()
    }

    /// Returns the number of a queue that has records here.
    fn find(&self, queue: (&str, i32)) -> Option<u32> {
        if self.last_queue < self.queues.count() && self.queues.get(self.last_queue) == queue {
            return Some(self.last_queue);
        }
        self.numbers.find(queue_hash(queue), |number| self.queues.get(*number) == queue).copied()
    }

    /// Adds a queue, and returns its number.
    fn add(&mut self, queue: (&str, i32), first_offset: i64) -> u32 {
        let number = self.queues.count();
        self.queues.push(queue);
        self.newest.push(ChainedRun::begin(first_offset));
        self.numbers
            .insert_unique(queue_hash(queue), number, |it| queue_hash(self.queues.get(*it)));
        number
    }
}

fn queue_hash((topic, queue_id): (&str, i32)) -> u64 {
    hash_bytes(topic_seed(topic), &queue_id.to_le_bytes())
}
