//! The in-memory index entries ("units") of an extent: one list for all queues, in log order.
//!
//! A cluster may have ten thousand queues, each with only a few messages per extent. A list per queue would cost an
//! allocation for those few messages, and a cache miss for almost every message. Here a message costs one append to the
//! shared list and an update of its queue's run.
//!
//! Invariant: each index entry links to its predecessor in its queue's run, and every sixteenth has a skip pointer (a
//! "mark"). So any index entry is at most fifteen steps from a skip pointer.

use std::ops::Range;

use raft_log::Position;

use super::unit::Unit;

/// Number of index entries between two skip pointers of a run.
const STRIDE: usize = 16;

/// The index entries of all runs of an extent.
#[derive(Debug, Default)]
pub(super) struct Chain {
    /// Position of the extent's first byte.
    start: u64,
    links: Vec<Link>,
    /// Skip pointers, for each run with a full stride: the slot of the last index entry of each full stride.
    marks: Vec<Vec<u32>>,
}

/// An index entry, with a link to the one before it in its run.
#[derive(Debug, Clone, Copy)]
struct Link {
    /// Distance of the record from the extent's start.
    distance: u32,
    size: u32,
    tag_hash: i32,
    /// Slot of the previous index entry in the same run. Undefined for a run's first.
    previous: u32,
}

const _: () = assert!(size_of::<Link>() == 16, "each message of the open extent has a link");

/// Consecutive offsets of one queue, whose index entries are in a [`Chain`].
#[derive(Debug)]
pub(super) struct ChainedRun {
    pub(super) first_offset: i64,
    count: u32,
    /// Slots of the run's first and last index entries.
    oldest: u32,
    newest: u32,
    /// The run's index in [`Chain::marks`], once it has a full stride. Most runs of light queues never do.
    marks: u32,
}

impl Chain {
    /// Returns an empty chain for the extent that starts at `start`, with capacity for `room` index entries.
    pub(super) fn new(start: u64, room: usize) -> Chain {
        Chain { start, links: Vec::with_capacity(room), marks: Vec::new() }
    }

    /// Returns the number of index entries in all runs.
    pub(super) fn len(&self) -> usize {
        self.links.len()
    }

    /// Appends an index entry to a run. Entries must be appended in log order.
    pub(super) fn append(&mut self, run: &mut ChainedRun, unit: Unit) {
        let at = self.links.len() as u32;
        debug_assert!(
            unit.position.0.checked_sub(self.start).is_some_and(|distance| distance >> 32 == 0),
            "a record belongs to the extent in which it starts"
        );
        // A record has an index entry in its topic and in each of its light queues.
        debug_assert!(
            at == 0 || self.unit(at - 1).position <= unit.position,
            "units are in log order"
        );
        self.links.push(Link {
            distance: (unit.position.0 - self.start) as u32,
            size: unit.size,
            tag_hash: unit.tag_hash,
            previous: run.newest,
        });
        if run.count == 0 {
            run.oldest = at;
        }
        run.newest = at;
        run.count += 1;
        if run.len() == STRIDE {
            run.marks = self.marks.len() as u32;
            self.marks.push(Vec::new());
        }
        if run.len().is_multiple_of(STRIDE) {
            let marks = &mut self.marks[run.marks as usize];
            marks.push(at);
            debug_assert_eq!(marks.len(), run.len() / STRIDE, "each full stride is marked");
        }
    }

    /// Returns the index entry of a run by its number.
    pub(super) fn get(&self, run: &ChainedRun, number: usize) -> Unit {
        self.unit(self.place(run, number))
    }

    /// Calls `visit` with the run's index entries in `range` and their numbers, oldest first, until it returns `false`.
    pub(super) fn visit(
        &self,
        run: &ChainedRun,
        range: Range<usize>,
        mut visit: impl FnMut(usize, Unit) -> bool,
    ) {
        let mut next = range.start;
        while next < range.end {
            let end = ((next / STRIDE + 1) * STRIDE).min(range.end);
            let mut places = [0; STRIDE];
            let mut at = self.place(run, end - 1);
            for place in places[..end - next].iter_mut().rev() {
                *place = at;
                at = self.links[at as usize].previous;
            }
            for (number, place) in (next..end).zip(places) {
                if !visit(number, self.unit(place)) {
                    return;
                }
            }
            next = end;
        }
    }

    fn unit(&self, place: u32) -> Unit {
        let link = &self.links[place as usize];
        Unit {
            position: Position(self.start + u64::from(link.distance)),
            size: link.size,
            tag_hash: link.tag_hash,
        }
    }

    fn place(&self, run: &ChainedRun, number: usize) -> u32 {
        assert!(number < run.len(), "a run has no unit behind its end");
        if number == 0 {
            return run.oldest;
        }
        let stride = number / STRIDE;
        let (from, mut place) = match stride < run.len() / STRIDE {
            true => (stride * STRIDE + STRIDE - 1, self.marks[run.marks as usize][stride]),
            false => (run.len() - 1, run.newest),
        };
        for _ in number..from {
            place = self.links[place as usize].previous;
        }
        place
    }
}

impl ChainedRun {
    /// Returns an empty run.
    pub(super) fn begin(first_offset: i64) -> ChainedRun {
        ChainedRun { first_offset, count: 0, oldest: 0, newest: 0, marks: 0 }
    }

    /// Returns the number of index entries.
    pub(super) fn len(&self) -> usize {
        self.count as usize
    }

    /// Returns the offset of the record that would continue the run.
    pub(super) fn next_offset(&self) -> i64 {
        self.first_offset + i64::from(self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs whose index entries are interleaved.
    fn filled(counts: &[usize]) -> (Chain, Vec<ChainedRun>, Vec<Vec<Unit>>) {
        let mut chain = Chain::new(1 << 33, 0);
        let mut runs: Vec<_> = counts.iter().map(|_| ChainedRun::begin(7)).collect();
        let mut units = vec![Vec::new(); counts.len()];
        let mut at = 0;
        while runs.iter().zip(counts).any(|(run, count)| run.len() < *count) {
            for (number, run) in runs.iter_mut().enumerate() {
                if run.len() < counts[number] {
                    at += 10;
                    let position = Position((1 << 33) + at);
                    let unit = Unit { position, size: at as u32, tag_hash: -(at as i32) };
                    chain.append(run, unit);
                    units[number].push(unit);
                }
            }
        }
        (chain, runs, units)
    }

    #[test]
    fn queues_sharing_one_in_memory_index_each_read_back_their_own_entries() {
        let (chain, runs, units) = filled(&[1, 2, STRIDE - 1, STRIDE, STRIDE + 1, 5 * STRIDE + 3]);
        assert_eq!(chain.len(), units.iter().map(Vec::len).sum::<usize>());
        for (run, units) in runs.iter().zip(&units) {
            assert_eq!(run.next_offset(), 7 + units.len() as i64);
            for (number, unit) in units.iter().enumerate() {
                assert_eq!(chain.get(run, number), *unit);
            }
        }
    }

    #[test]
    fn any_range_of_a_queue_index_is_visited_in_order() {
        let (chain, runs, units) = filled(&[3 * STRIDE + 5, 2 * STRIDE]);
        for (run, units) in runs.iter().zip(&units) {
            for start in 0..=units.len() {
                for end in start..=units.len() {
                    let mut shown = Vec::new();
                    chain.visit(run, start..end, |number, unit| {
                        assert_eq!(number, start + shown.len());
                        shown.push(unit);
                        true
                    });
                    assert_eq!(shown, units[start..end]);
                }
            }
        }
    }

    #[test]
    fn an_index_scan_stops_when_the_visitor_returns_false() {
        let (chain, runs, _) = filled(&[3 * STRIDE]);
        let mut shown = 0;
        chain.visit(&runs[0], 1..3 * STRIDE, |_, _| {
            shown += 1;
            shown < STRIDE + 2
        });
        assert_eq!(shown, STRIDE + 2);
    }
}
