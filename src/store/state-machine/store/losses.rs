//! Identifies the messages lost in unreadable archive blocks.
//!
//! Queue offsets have no gaps, so two snapshots determine which offsets were written between them. Those found in no
//! intact entry are lost.

use std::collections::BTreeMap;
use std::ops::Range;

use raft_log::{Position, StoredEntry};
use raftmq_encryption::Keys;

use super::StoreError;
use super::decrypting::decrypted;
use super::extent::records_of;
use crate::state::{LIGHT_QUEUE_ID, State};

/// Messages of one queue that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lost {
    /// The topic, or the name of a light queue.
    pub topic: String,
    pub queue_id: i32,
    /// The offsets of the lost messages.
    pub offsets: Range<i64>,
    /// The last position of the first log gap that may have held these messages.
    pub position: Position,
    /// The last positions of later gaps that may have held some of these messages.
    pub later_gaps: Vec<Position>,
    /// Whether these were rewritten messages, which are in no queue index.
    pub is_carried: bool,
}

/// Scans the log between two snapshots for lost messages.
pub struct Losses {
    /// The state at the second snapshot.
    after: State,
    queues: BTreeMap<(String, i32), Expected>,
    /// The log ranges without intact entries.
    gaps: Vec<Range<Position>>,
    /// The end of the last intact entry.
    passed: Position,
    is_in_gap: bool,
    lost: Vec<Lost>,
}

/// The offsets of a queue that the scan still expects, starting at a position.
struct Expected {
    offsets: Range<i64>,
    from: Position,
}

impl Losses {
    /// Begins at `start`, where the state was `before`.
    pub fn new(start: Position, before: &State, after: State) -> Losses {
        let mut queues = BTreeMap::new();
        let mut expect =
            |queue: (&str, i32), created: Position, all: Range<i64>, next_before: i64| {
                let first = if created < start { next_before.max(all.start) } else { all.start };
                queues.insert(
                    (queue.0.to_owned(), queue.1),
                    Expected { offsets: first..all.end, from: created },
                );
            };
        for (name, topic) in after.topics().iter() {
            for id in 0..topic.queues.as_slice().len() as i32 {
                let all = topic.first_offset(id)..topic.queues.next(id);
                expect(
                    (name, id),
                    topic.created_position,
                    all,
                    before.topics().next_offset(name, id),
                );
            }
        }
        for (name, queue) in after.light_queues().idle_below(Position(u64::MAX), usize::MAX) {
            let next_before = before.light_queues().next_offset(name);
            expect(
                (name, LIGHT_QUEUE_ID),
                queue.first_position,
                queue.first..queue.next,
                next_before,
            );
        }
        Losses {
            after,
            queues,
            gaps: Vec::new(),
            passed: start,
            is_in_gap: false,
            lost: Vec::new(),
        }
    }

    /// Records that the next block is unreadable.
    pub fn skip(&mut self) {
        self.is_in_gap = true;
    }

    /// Processes the next intact entry.
    ///
    /// # Errors
    /// When the entry cannot be decrypted, or one of its records does not parse.
    pub fn take(&mut self, keys: &Keys, entry: StoredEntry) -> Result<(), StoreError> {
        self.end_gap(entry.position);
        self.passed = entry.end();
        if self.after.void_entries().iter().any(|(void, _)| void == entry.index) {
            return Ok(());
        }
        let entry = decrypted(keys, entry.into())?;
        for record in records_of(&entry)?.iter().filter(|record| !record.is_carried()) {
            let light = record.light_places().map(|(name, offset)| (name, LIGHT_QUEUE_ID, offset));
            for (topic, id, offset) in
                light.chain([(record.topic, record.queue_id, record.queue_offset)])
            {
                self.reach((topic.to_owned(), id), offset, record.position);
            }
        }
        Ok(())
    }

    /// Returns the lost messages. `end` is the position of the second snapshot.
    pub fn finish(mut self, end: Position) -> Vec<Lost> {
        self.end_gap(end);
        for (queue, next) in
            Vec::from_iter(self.queues.iter().map(|(queue, it)| (queue.clone(), it.offsets.end)))
        {
            let rewritten = self.after.kept_queues().get(&queue.0, queue.1);
            for stretch in rewritten.iter().flat_map(|it| it.ranges_from(0)) {
                let (position, offsets) =
                    (Position(stretch.position), stretch.first_offset..stretch.last_offset + 1);
                if self.gaps.iter().any(|gap| gap.contains(&position)) {
                    let (topic, queue_id) = queue.clone();
                    self.lost.push(Lost {
                        topic,
                        queue_id,
                        offsets,
                        position,
                        later_gaps: Vec::new(),
                        is_carried: true,
                    });
                }
            }
            self.reach(queue, next, end);
        }
        self.lost
    }

    fn end_gap(&mut self, position: Position) {
        if std::mem::take(&mut self.is_in_gap) && self.passed < position {
            self.gaps.push(self.passed..position);
        }
    }

    /// Advances a queue to `offset` and records the skipped offsets as lost. Ignores records of a topic's earlier
    /// incarnation.
    fn reach(&mut self, queue: (String, i32), offset: i64, at: Position) {
        let Some(expected) = self.queues.get_mut(&queue).filter(|it| it.from <= at) else { return };
        let offsets = expected.offsets.start..offset;
        let mut gaps = self
            .gaps
            .iter()
            .filter(|gap| gap.end > expected.from)
            .map(|gap| Position(gap.end.0 - 1));
        if !offsets.is_empty()
            && let Some(position) = gaps.next()
        {
            let ((topic, queue_id), later_gaps) = (queue, gaps.collect());
            self.lost.push(Lost {
                topic,
                queue_id,
                offsets,
                position,
                later_gaps,
                is_carried: false,
            });
        }
        (expected.offsets.start, expected.from) = (offset + 1, at);
    }
}
