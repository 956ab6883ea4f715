//! What RocketMQ's ConsumeQueues know beyond the CommitLog: where a queue without messages ends, and which messages
//! belong to a deleted topic of the same name.
//!
//! A ConsumeQueue has a unit for each offset: position u64, size u32, tag u64. Fillers precede the first message, and
//! zeros follow the last one.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use bytes::Buf as _;

use super::files::{self, NumberedFile};
use super::settings::is_internal;
use crate::import::error::ImportError;

const UNIT_BYTES: u64 = 20;
const FILLER_SIZE: u32 = i32::MAX as u32;

#[derive(Debug, Clone, Copy)]
pub struct ConsumeQueue {
    /// The position of the first message.
    pub first_position: u64,
    /// The position after the last message.
    pub end_position: u64,
    /// The offset of the next message.
    pub end_offset: i64,
}

#[derive(Debug, Default)]
pub struct ConsumeQueues {
    by_topic: BTreeMap<String, BTreeMap<i32, ConsumeQueue>>,
    /// RocketMQ has put the messages below this position into their queues. Zero if the store has no ConsumeQueues.
    pub dispatched: u64,
}

impl ConsumeQueues {
    pub fn read<'a>(
        root: &Path,
        topics: impl Iterator<Item = &'a String>,
    ) -> Result<ConsumeQueues, ImportError> {
        let mut queues = ConsumeQueues::default();
        for topic in topics {
            let directory = root.join("consumequeue").join(topic);
            for name in files::names(&directory)? {
                let Ok(queue_id) = name.parse::<u16>() else { continue };
                let Some(queue) = read_queue(&directory.join(name))? else { continue };
                queues.dispatched = queues.dispatched.max(queue.end_position);
                queues.by_topic.entry(topic.clone()).or_default().insert(queue_id.into(), queue);
            }
        }
        Ok(queues)
    }

    /// Returns the position after the last message in RocketMQ's internal topics, which hold pending messages.
    pub fn end_of_waiting(root: &Path) -> Result<u64, ImportError> {
        let topics = files::names(&root.join("consumequeue"))?;
        Ok(ConsumeQueues::read(root, topics.iter().filter(|topic| is_internal(topic)))?.dispatched)
    }

    pub fn get(&self, topic: &str, queue_id: i32) -> Option<&ConsumeQueue> {
        self.by_topic.get(topic)?.get(&queue_id)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, i32, &ConsumeQueue)> {
        self.by_topic.iter().flat_map(|(topic, queues)| {
            queues.iter().map(move |(queue_id, queue)| (topic.as_str(), *queue_id, queue))
        })
    }

    /// Messages of the queue below this position were deleted with their topic.
    pub fn first_position(&self, topic: &str, queue_id: i32) -> u64 {
        self.get(topic, queue_id).map_or(self.dispatched, |queue| queue.first_position)
    }
}

fn read_queue(directory: &Path) -> Result<Option<ConsumeQueue>, ImportError> {
    let mut whole: Option<ConsumeQueue> = None;
    for file in files::numbered(directory)? {
        let Some(part) = read_file(&file).map_err(ImportError::at(&file.path))? else { continue };
        whole = Some(ConsumeQueue { first_position: whole.unwrap_or(part).first_position, ..part });
    }
    Ok(whole)
}

fn read_file(numbered: &NumberedFile) -> io::Result<Option<ConsumeQueue>> {
    let file = files::open(&numbered.path)?;
    let unit = |number: u64| -> io::Result<(u64, u32)> {
        let mut bytes = [0; UNIT_BYTES as usize];
        file.read_exact_at(&mut bytes, number * UNIT_BYTES)?;
        let mut fields = &bytes[..];
        Ok((fields.get_u64(), fields.get_u32()))
    };
    let units = (numbered.end - numbered.start) / UNIT_BYTES;
    let end = partition_point(units, |number| Ok(unit(number)?.1 != 0))?;
    if end == 0 {
        return Ok(None);
    }
    let first = partition_point(end - 1, |number| Ok(unit(number)?.1 == FILLER_SIZE))?;
    let end_position = match unit(end - 1)? {
        (_, FILLER_SIZE) => 0,
        (position, size) => position.saturating_add(size.into()),
    };
    let end_offset = (numbered.start / UNIT_BYTES + end).cast_signed();
    Ok(Some(ConsumeQueue { first_position: unit(first)?.0, end_position, end_offset }))
}

/// The first number below `count` for which `is_before` does not hold, or else `count`.
fn partition_point(count: u64, is_before: impl Fn(u64) -> io::Result<bool>) -> io::Result<u64> {
    let (mut low, mut high) = (0, count);
    while low < high {
        let middle = low.midpoint(high);
        (low, high) = if is_before(middle)? { (middle + 1, high) } else { (low, middle) };
    }
    Ok(low)
}
