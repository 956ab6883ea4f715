//! Finds messages in the extents: by queue offset, by position, by key.
//!
//! Invariant: the caches hold hints, or results that stay true for their keys. Dropping them
//! changes no result.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft_log::Position;
use raftmq_base::hash::{FastMap, hash_bytes};

use super::record::{key_hash, topic_seed};
use super::set::{Extent, Extents};
use super::unit::{Run, Unit};
use crate::state::LIGHT_QUEUE_ID;
use crate::store::StoreError;

/// Maximal number of queues in the cache.
const CACHED_QUEUES: usize = 1 << 14;

/// A queue of a topic's current incarnation.
#[derive(Debug, Clone, Copy)]
pub struct QueueKey<'a> {
    pub topic: &'a str,
    /// The queue; [`LIGHT_QUEUE_ID`] for the light queue that `topic` names.
    pub queue_id: i32,
    /// Position at which the topic was created. Records below belong to a former topic of this
    /// name.
    pub created: Position,
}

impl QueueKey<'_> {
    /// Returns whether this is a light queue.
    pub fn is_light(&self) -> bool {
        self.queue_id == LIGHT_QUEUE_ID
    }
}

/// Results of earlier searches.
#[derive(Default)]
pub(super) struct Caches {
    first_offsets: FastMap<u64, FirstOffset>,
}

/// The first offset of a queue at or above a position.
struct FirstOffset {
    topic: Box<str>,
    queue_id: i32,
    bound: Position,
    /// The first offset at or above the bound, once there is one.
    offset: Option<i64>,
    /// No closed extent up to this number contains the queue.
    searched: Option<u64>,
}

impl Caches {
    pub(super) fn clear(&mut self) {
        *self = Caches::default();
    }
}

impl QueueKey<'_> {
    fn hash(&self) -> u64 {
        hash_bytes(u64::from(self.queue_id.cast_unsigned()), self.topic.as_bytes())
    }
}

impl Extents {
    /// Calls `visit` with the index entries of a queue from offset `from` to below `until`, until it returns `false`.
    /// Returns the offset after the last visited index entry.
    ///
    /// # Errors
    /// When an index is corrupt, and the log cannot be read to rebuild it.
    pub fn scan(
        &self,
        queue: QueueKey<'_>,
        from: i64,
        until: i64,
        visit: &mut dyn FnMut(i64, Unit) -> bool,
    ) -> Result<i64, StoreError> {
        let mut next = from;
        loop {
            if next >= until {
                return Ok(next);
            }
            // Search the open extent first: see the invariant of `set`.
            let open = self.open.read();
            let run = open.runs(queue.topic, queue.queue_id).next_back();
            if let Some(run) = run.filter(|run| run.offsets_since(queue.created).contains(&next)) {
                return Ok(visit_run(&run, next, until, visit).0);
            }
            drop(open);
            let closed = Arc::clone(&self.closed.read());
            let Some(extent) = self.find_closed(&closed, queue, next)? else { return Ok(next) };
            let (before, mut go_on) = (next, true);
            // If the file is corrupt, the closure runs again and resumes after the index entries already visited.
            self.look_up(extent, |index| {
                let run = index.run(queue.topic, queue.queue_id, queue.created);
                if let Some(run) = run.filter(|_| go_on) {
                    (next, go_on) = visit_run(&run, next, until, visit);
                }
            })?;
            if !go_on || next == before {
                return Ok(next);
            }
        }
    }

    /// Returns the position of one message of a queue.
    ///
    /// # Errors
    /// Same as [`Extents::scan`].
    pub fn unit(&self, queue: QueueKey<'_>, offset: i64) -> Result<Option<Unit>, StoreError> {
        let mut found = None;
        self.scan(queue, offset, offset + 1, &mut |_, unit| {
            found = Some(unit);
            false
        })?;
        Ok(found)
    }

    /// Returns the offset of the queue's first message at or above `bound`, which is not below the topic's creation.
    /// `None` when there is no such message.
    ///
    /// # Errors
    /// Same as [`Extents::scan`].
    pub fn first_offset(
        &self,
        queue: QueueKey<'_>,
        bound: Position,
    ) -> Result<Option<i64>, StoreError> {
        let hash = queue.hash();
        let mut above = None;
        if let Some(known) = self.caches.lock().first_offsets.get(&hash)
            && known.bound == bound
            && known.queue_id == queue.queue_id
            && *known.topic == *queue.topic
        {
            if known.offset.is_some() {
                return Ok(known.offset);
            }
            above = known.searched;
        }
        let in_open = {
            let open = self.open.read();
            let run = open.runs(queue.topic, queue.queue_id).next_back();
            run.and_then(|run| first_above(&run, bound))
        };
        let closed = Arc::clone(&self.closed.read());
        let mut offset = None;
        let mut searched = above;
        let from = self.number_of(bound).max(above.map_or(0, |number| number + 1));
        for extent in &closed[closed.partition_point(|extent| extent.number < from)..] {
            offset = self.look_up(extent, |index| {
                first_above(&index.run(queue.topic, queue.queue_id, queue.created)?, bound)
            })?;
            searched = Some(extent.number);
            if offset.is_some() {
                break;
            }
        }
        let offset = offset.or(in_open);
        let mut caches = self.caches.lock();
        if caches.first_offsets.len() >= CACHED_QUEUES {
            caches.first_offsets.clear();
        }
        let (topic, queue_id) = (Box::from(queue.topic), queue.queue_id);
        let known = FirstOffset { topic, queue_id, bound, offset, searched };
        caches.first_offsets.insert(hash, known);
        Ok(offset)
    }

    /// Calls `visit` with the positions of records that may have the key, newest first, until it
    /// returns `false`. Only extents with store times in the range are searched. Another key may
    /// have the same hash.
    ///
    /// # Errors
    /// Same as [`Extents::scan`].
    pub fn find_key(
        &self,
        topic: &str,
        key: &str,
        (begin_ms, end_ms): (i64, i64),
        visit: &mut dyn FnMut(Position) -> bool,
    ) -> Result<(), StoreError> {
        let hash = key_hash(topic_seed(topic), key);
        let in_open = self.open.read().find_key(hash);
        // The open extent may close before the closed ones are listed.
        let oldest_visited = in_open.first().copied();
        let is_new = |position: &Position| oldest_visited.is_none_or(|oldest| *position < oldest);
        if !in_open.into_iter().rev().all(&mut *visit) {
            return Ok(());
        }
        let closed = Arc::clone(&self.closed.read());
        for extent in closed.iter().rev() {
            let Some((first_ms, last_ms)) = extent.store_times_ms() else { continue };
            // Store times of imported messages may go backwards, so an older extent may still be in the range.
            if first_ms > end_ms || last_ms < begin_ms {
                continue;
            }
            let positions = self.look_up(extent, |index| index.find_key(hash))?;
            if !positions.into_iter().rev().filter(is_new).all(&mut *visit) {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Returns the closed extent that holds an offset of a queue. A missing index fails only the readers of its own
    /// messages.
    fn find_closed<'a>(
        &self,
        closed: &'a [Arc<Extent>],
        queue: QueueKey<'_>,
        offset: i64,
    ) -> Result<Option<&'a Arc<Extent>>, StoreError> {
        let oldest = self.number_of(queue.created);
        let complete_from = self.complete_from.load(Ordering::Acquire);
        match self.find_from(closed, oldest.max(complete_from), queue, offset) {
            Ok(None) | Err(_) if oldest < complete_from => {
                self.find_from(closed, oldest, queue, offset)
            }
            found => found,
        }
    }

    /// Offsets rise from extent to extent, so this is a binary search that skips extents without the queue.
    fn find_from<'a>(
        &self,
        closed: &'a [Arc<Extent>],
        oldest: u64,
        queue: QueueKey<'_>,
        offset: i64,
    ) -> Result<Option<&'a Arc<Extent>>, StoreError> {
        let mut low = closed.partition_point(|extent| extent.number < oldest);
        let (mut high, mut missing) = (closed.len(), None);
        while low < high {
            let middle = low + (high - low) / 2;
            let mut at = middle;
            loop {
                let offsets = self.look_up(&closed[at], |index| {
                    let run = index.run(queue.topic, queue.queue_id, queue.created)?;
                    Some(run.offsets_since(queue.created))
                });
                let offsets = match offsets {
                    Err(error) if closed[at].is_missing() => {
                        missing = Some(error);
                        None
                    }
                    offsets => offsets?,
                };
                if let Some(offsets) = offsets {
                    if offsets.contains(&offset) {
                        return Ok(Some(&closed[at]));
                    }
                    if offset < offsets.start {
                        high = at;
                    } else {
                        low = middle + 1;
                    }
                    break;
                }
                if at == low {
                    low = middle + 1;
                    break;
                }
                at -= 1;
            }
        }
        missing.map_or(Ok(None), Err)
    }
}

fn first_above(run: &Run<'_>, bound: Position) -> Option<i64> {
    let first = run.units.first_at_or_above(bound);
    (first < run.units.len()).then(|| run.first_offset + first as i64)
}

/// Calls `visit` with a run's index entries from offset `from` on. Returns the offset after the last one, and whether
/// to continue.
fn visit_run(
    run: &Run<'_>,
    from: i64,
    until: i64,
    visit: &mut dyn FnMut(i64, Unit) -> bool,
) -> (i64, bool) {
    let end = until.min(run.end_offset());
    let number_of = |offset: i64| (offset - run.first_offset) as usize;
    let (mut next, mut go_on) = (from, true);
    run.units.visit(number_of(from)..number_of(end), |_, unit| {
        go_on = visit(next, unit);
        next += 1;
        go_on
    });
    (next, go_on)
}
