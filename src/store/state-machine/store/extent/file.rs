//! An extent's index as a file: written once, never changed.
//!
//! ```text
//! header | topics: name start u32, name bytes u32, by name | names
//!        | runs: topic u32, queue u32, first offset u64, first unit u32, units u32,
//!                by topic and queue, in log order within a queue
//!        | units: distance u32, size u32, tag hash u32
//!        | keys: hash u32, distance u32, ordered
//!        | checksums: u32 for each page of the file up to here, without the header
//! ```
//! Everything is big-endian. Distances count from the extent's first byte. Version 1 has no checksums at
//! its end, but one in its header.
//!
//! Invariant: no result comes from a block whose checksum is unverified. The file may still be corrupted later, so no
//! content may panic a reader, and a reader that finds an unexpected record triggers re-verification.

use bytes::{BufMut as _, Bytes};
use raft_log::{LogIndex, Position, Term};

use super::blocks::{Blocks, Layout};
use super::open::{EntryMark, OpenExtent};
use super::unit::{FILE_UNIT_BYTES, Run, Units, be_u32, be_u64};

const MAGIC: u32 = 0x7271_5854;
const VERSION: u32 = 2;
/// The old format, still supported because rebuilding an index scans its extent, which may be in the archive.
const VERSION_WITH_ONE_CHECKSUM: u32 = 1;
const HEADER_BYTES: usize = 92;
const TOPIC_BYTES: usize = 8;
const RUN_BYTES: usize = 24;
const KEY_BYTES: usize = 8;

const _: () = {
    let (word, long) = (size_of::<u32>(), size_of::<u64>());
    // Magic and version; the extent's number and size; five counts; two times; the last entry; two checksums.
    assert!(HEADER_BYTES == 2 * word + 2 * long + 5 * word + 2 * long + 3 * long + 2 * word);
    assert!(TOPIC_BYTES == 2 * word, "the start and the length of a name");
    assert!(RUN_BYTES == 4 * word + long, "topic, queue, first offset, first unit and count");
    assert!(KEY_BYTES == long, "a key's hash and distance sort as one number");
};

/// Why a file is not used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FileFault {
    /// The file is too short, or longer than its header says.
    #[error("its length is not what its header says")]
    Length,
    /// The file is not an index of this version, or belongs to another extent or extent size.
    #[error("it is not an index of this version and extent size")]
    Header,
    /// A checksum is wrong.
    #[error("its checksum differs")]
    Checksum,
}

/// The index of a closed extent, in a file.
#[derive(Debug)]
pub struct ExtentFile {
    blocks: Blocks,
    extent_start: u64,
    last_entry: EntryMark,
    store_times_ms: Option<(i64, i64)>,
    topics: (usize, usize),
    names: (usize, usize),
    runs: (usize, usize),
    units: (usize, usize),
    keys: (usize, usize),
}

impl ExtentFile {
    /// Opens an index from a file's content. Only the header is checked yet.
    ///
    /// # Errors
    /// When the content is not an index of extent `number`.
    pub fn open(content: Bytes, number: u64, extent_bytes: u64) -> Result<ExtentFile, FileFault> {
        let header = content.get(..HEADER_BYTES).ok_or(FileFault::Length)?;
        let (header_crc, version) = (be_u32(header, HEADER_BYTES - 4), be_u32(header, 4));
        if crc32fast::hash(&header[..HEADER_BYTES - 4]) != header_crc {
            return Err(FileFault::Checksum);
        }
        let known =
            be_u32(header, 0) == MAGIC && (VERSION_WITH_ONE_CHECKSUM..=VERSION).contains(&version);
        if !known || be_u64(header, 8) != number || be_u64(header, 16) != extent_bytes {
            return Err(FileFault::Header);
        }
        let count = |i: usize| be_u32(header, 24 + 4 * i) as usize;
        let mut at = HEADER_BYTES;
        let mut section = |bytes: usize| {
            let section = (at, at + bytes);
            at += bytes;
            section
        };
        let topics = section(count(0) * TOPIC_BYTES);
        let names = section(count(1));
        let runs = section(count(2) * RUN_BYTES);
        let units = section(count(3) * FILE_UNIT_BYTES);
        let keys = section(count(4) * KEY_BYTES);
        let layout = match version {
            VERSION_WITH_ONE_CHECKSUM => Layout::of_whole(HEADER_BYTES..at, HEADER_BYTES - 8),
            _ => Layout::of_pages(HEADER_BYTES..at, header_crc),
        };
        if layout.file_bytes() != content.len() {
            return Err(FileFault::Length);
        }
        let times = (be_u64(header, 44).cast_signed(), be_u64(header, 52).cast_signed());
        Ok(ExtentFile {
            extent_start: number * extent_bytes,
            last_entry: EntryMark {
                index: LogIndex(be_u64(header, 60)),
                term: Term(be_u64(header, 68)),
                position: Position(be_u64(header, 76)),
            },
            store_times_ms: (count(3) > 0 || count(4) > 0).then_some(times),
            topics,
            names,
            runs,
            units,
            keys,
            blocks: Blocks::new(content, layout),
        })
    }

    /// Returns the whole content.
    #[cfg(madsim)]
    pub(super) fn content(&self) -> &Bytes {
        &self.blocks.content
    }

    /// Returns whether all checksums are right. Each is computed once, and again after [`ExtentFile::doubt`].
    pub fn intact(&self) -> bool {
        self.blocks.are_intact()
    }

    /// Returns whether a reader has hit a corrupt block. If so, results read from the file are invalid.
    pub(super) fn is_damaged(&self) -> bool {
        self.blocks.is_damaged()
    }

    /// Forces the checksums to be verified again, after a reader found an inconsistency or a long time has passed.
    pub fn doubt(&self) {
        self.blocks.doubt();
    }

    /// Returns the last entry that begins in the extent.
    pub fn last_entry(&self) -> EntryMark {
        self.last_entry
    }

    /// Returns the store timestamps of the first and last record; `None` when there is no record.
    pub fn store_times_ms(&self) -> Option<(i64, i64)> {
        self.store_times_ms
    }

    /// Returns the runs of a queue, oldest first.
    pub(super) fn runs(
        &self,
        topic: &str,
        queue_id: i32,
    ) -> impl DoubleEndedIterator<Item = Run<'_>> {
        let run = |i| self.item::<RUN_BYTES>(self.runs, i);
        let found = self.topic(topic).map_or(0..0, |topic| {
            let wanted = u64::from(topic) << 32 | u64::from(queue_id.cast_unsigned());
            let count = count_in::<RUN_BYTES>(self.runs);
            let first = partition(count, |i| be_u64(run(i), 0) < wanted);
            first..partition(count, |i| be_u64(run(i), 0) <= wanted)
        });
        found.filter_map(move |i| {
            let run = run(i);
            let at = self.units.0 + be_u32(run, 16) as usize * FILE_UNIT_BYTES;
            let count = be_u32(run, 20) as usize;
            let is_sound = !self.is_damaged() && at + count * FILE_UNIT_BYTES <= self.units.1;
            let (blocks, extent_start) = (&self.blocks, self.extent_start);
            is_sound.then(|| Run {
                first_offset: be_u64(run, 8).cast_signed(),
                units: Units::File { blocks, at, count, extent_start },
            })
        })
    }

    /// Returns the positions of records with this key hash, oldest first.
    pub(super) fn find_key(&self, hash: u32) -> Vec<Position> {
        let key = |i| self.item::<KEY_BYTES>(self.keys, i);
        let count = count_in::<KEY_BYTES>(self.keys);
        let first = partition(count, |i| be_u32(key(i), 0) < hash);
        (first..count)
            .map(key)
            .take_while(|key| be_u32(key, 0) == hash)
            .map(|key| Position(self.extent_start + u64::from(be_u32(key, 4))))
            .collect()
    }

    fn topic(&self, name: &str) -> Option<u32> {
        let count = count_in::<TOPIC_BYTES>(self.topics);
        let name_of = |i: usize| {
            let topic = self.item::<TOPIC_BYTES>(self.topics, i);
            let start = self.names.0 + be_u32(topic, 0) as usize;
            let end = start + be_u32(topic, 4) as usize;
            if end <= self.names.1 { self.blocks.read(start..end) } else { &[][..] }
        };
        let i = partition(count, |i| name_of(i) < name.as_bytes());
        (i < count && name_of(i) == name.as_bytes()).then_some(i as u32)
    }

    /// Returns item `i` of a section of fixed-size items.
    fn item<const BYTES: usize>(&self, (start, _): (usize, usize), i: usize) -> &[u8] {
        self.blocks.read(start + i * BYTES..start + (i + 1) * BYTES)
    }
}

fn count_in<const BYTES: usize>((start, end): (usize, usize)) -> usize {
    (end - start) / BYTES
}

/// Returns the first of `0..count` for which `below` is false.
fn partition(count: usize, below: impl Fn(usize) -> bool) -> usize {
    let (mut low, mut high) = (0, count);
    while low < high {
        let middle = low + (high - low) / 2;
        if below(middle) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

/// Encodes the file of an extent that gets no more records.
pub fn encode(extent: &OpenExtent, extent_bytes: u64) -> Vec<u8> {
    let mut queues = Vec::from_iter(0..extent.queues.count());
    queues.sort_unstable_by_key(|number| extent.queues.get(*number));
    let (mut topics, mut names, mut last_topic) = (Vec::new(), Vec::new(), None);
    let unit_count = extent.chain.len();
    let mut units = Vec::with_capacity(unit_count * FILE_UNIT_BYTES);
    let mut runs = Vec::with_capacity(queues.len() * RUN_BYTES);
    for number in queues {
        let (topic, queue_id) = extent.queues.get(number);
        if last_topic.replace(topic) != Some(topic) {
            topics.put_u32(names.len() as u32);
            topics.put_u32(topic.len() as u32);
            names.extend_from_slice(topic.as_bytes());
        }
        for run in extent.runs_of(number) {
            runs.put_u32((topics.len() / TOPIC_BYTES - 1) as u32);
            runs.put_i32(queue_id);
            runs.put_i64(run.first_offset);
            runs.put_u32((units.len() / FILE_UNIT_BYTES) as u32);
            runs.put_u32(run.units.len() as u32);
            run.units.visit(0..run.units.len(), |_, unit| {
                units.put_u32((unit.position.0 - extent.start) as u32);
                units.put_u32(unit.size);
                units.put_i32(unit.tag_hash);
                true
            });
        }
    }
    debug_assert_eq!(units.len(), unit_count * FILE_UNIT_BYTES, "each unit is in one run");
    let mut keys = extent.keys.clone();
    keys.sort_unstable();
    let counts =
        [topics.len() / TOPIC_BYTES, names.len(), runs.len() / RUN_BYTES, unit_count, keys.len()];
    let mut out = header(extent, extent_bytes, counts);
    let body_bytes = topics.len() + names.len() + runs.len() + units.len() + keys.len() * KEY_BYTES;
    // The checksums add about 0.1 %.
    out.reserve(body_bytes + body_bytes / 1000 + 8);
    for section in [topics, names, runs, units] {
        out.extend_from_slice(&section);
    }
    keys.iter().for_each(|key| out.put_u64(*key));
    let header_crc = crc32fast::hash(&out[..HEADER_BYTES - 4]);
    out[HEADER_BYTES - 4..HEADER_BYTES].copy_from_slice(&header_crc.to_be_bytes());
    Layout::of_pages(HEADER_BYTES..out.len(), header_crc).append_checksums(&mut out);
    out
}

/// Returns the header. Its checksum is still zero.
fn header(extent: &OpenExtent, extent_bytes: u64, counts: [usize; 5]) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEADER_BYTES);
    out.put_u32(MAGIC);
    out.put_u32(VERSION);
    out.put_u64(extent.number);
    out.put_u64(extent_bytes);
    for count in counts {
        out.put_u32(u32::try_from(count).expect("an extent is at most 4 GiB"));
    }
    let (first_ms, last_ms) = extent.store_times_ms.unwrap_or_default();
    out.put_i64(first_ms);
    out.put_i64(last_ms);
    out.put_u64(extent.last_entry.index.0);
    out.put_u64(extent.last_entry.term.0);
    out.put_u64(extent.last_entry.position.0);
    out.put_u64(0);
    debug_assert_eq!(out.len(), HEADER_BYTES);
    out
}
