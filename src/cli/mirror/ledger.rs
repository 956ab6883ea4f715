//! Maps messages to their copies in the other cluster, in order to translate consumer offsets.
//!
//! Once producers write to both sides, the two queues order their messages differently. A group has consumed a prefix
//! of the source queue. Its target offset is that of the first message outside that prefix.
//!
//! Invariant: a translated offset never skips an unconsumed message. Ledgers only cache the messages' origin marks, so
//! any part may be dropped and read again.

use std::collections::BTreeMap;
use std::ops::Range;

/// Maximum runs before a ledger is cleared. Each switch between copies and local messages starts a run.
const RUNS_MAX: usize = 8192;
/// How far below a group's offset the source is read to find a copy from the target.
const LOOK_BACK_MESSAGES: i64 = 2048;
/// Step size of the backward search: the number of messages that RocketMQ returns per pull.
const STEP_BACK_MESSAGES: i64 = 32;

/// The kind of a run of consecutive offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Run {
    /// Messages that did not come from the other side.
    Own,
    /// Copies whose offsets on the other side are higher by `shift`.
    Copies { shift: i64 },
    /// Messages that no longer exist, for example after compaction.
    Gap,
}

/// Cached origins of the messages in one side's queue.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// Runs by start offset, each with its exclusive end offset.
    runs: BTreeMap<i64, (i64, Run)>,
    /// Minimum offset. Retention has removed earlier messages.
    pub first: i64,
}

impl Ledger {
    /// Notes a message, with its offset on the other side if it came from there.
    pub fn note(&mut self, offset: i64, origin: Option<i64>) {
        let run = origin.map_or(Run::Own, |origin| Run::Copies { shift: origin - offset });
        self.note_run(offset..offset + 1, run);
    }

    /// Records a range without messages, up to the first offset already known.
    pub fn note_gap(&mut self, offsets: Range<i64>) {
        let known = self.runs.range(offsets.start..).next().map_or(i64::MAX, |(first, _)| *first);
        self.note_run(offsets.start..offsets.end.min(known), Run::Gap);
    }

    fn note_run(&mut self, offsets: Range<i64>, run: Run) {
        match self.runs.range_mut(..=offsets.start).next_back() {
            _ if offsets.is_empty() => {}
            Some((_, (end, _))) if offsets.start < *end => {}
            Some((_, (end, before))) if offsets.start == *end && run == *before => {
                *end = offsets.end
            }
            _ => {
                if self.runs.len() >= RUNS_MAX {
                    self.runs.clear();
                }
                self.runs.insert(offsets.start, (offsets.end, run));
            }
        }
    }

    /// Returns the start, exclusive end and kind of the run that contains `offset`.
    fn around(&self, offset: i64) -> Option<(i64, i64, Run)> {
        let (first, (end, run)) = self.runs.range(..=offset).next_back()?;
        (offset < *end).then_some((*first, *end, *run))
    }
}

/// Why a translation stops.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The next message is not known to be consumed.
    Done,
    /// The target must be read at the offset that was reached.
    ReadTarget,
    /// The source must be read from this offset on.
    ReadSource(i64),
}

/// Both sides of one queue.
#[derive(Debug, Default)]
pub(super) struct Ledgers {
    pub source: Ledger,
    pub target: Ledger,
}

impl Ledgers {
    /// Advances a target offset past the messages whose source offsets are below `consumed`.
    pub fn translate(&self, consumed: i64, offset: &mut i64) -> Stop {
        *offset = self.target.first.max(*offset);
        while let Some((_, end, run)) = self.target.around(*offset) {
            let until = match run {
                Run::Copies { shift } => consumed.saturating_sub(shift),
                Run::Gap => end,
                Run::Own => match self.returned_below(consumed) {
                    Ok(until) => until,
                    Err(unknown) => return Stop::ReadSource(unknown),
                },
            };
            *offset = until.clamp(*offset, end);
            if *offset < end {
                return Stop::Done;
            }
        }
        Stop::ReadTarget
    }

    /// Returns the target offset below which all target-originated messages have source copies below `consumed`.
    /// Copying preserves order, so the last copy determines it. `Err` holds a source offset that must be read first.
    fn returned_below(&self, consumed: i64) -> Result<i64, i64> {
        let mut below = consumed;
        while below > self.source.first {
            match self.source.around(below - 1) {
                Some((_, _, Run::Copies { shift })) => return Ok(below + shift),
                Some((first, _, Run::Own | Run::Gap)) => below = first,
                None if consumed - below >= LOOK_BACK_MESSAGES => break,
                None => {
                    let step = (below - STEP_BACK_MESSAGES).max(self.source.first)..below;
                    let mut unknown = step.filter(|offset| self.source.around(*offset).is_none());
                    return Err(unknown.next().unwrap_or(below - 1));
                }
            }
        }
        Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Each message with its number, and its offset on the other side if it is a copy.
    type Messages = Vec<(usize, Option<i64>)>;

    /// Builds both queues. Each step adds a new message to a side, or mirrors one from that side.
    fn queues(steps: &[(usize, bool)]) -> [Messages; 2] {
        let (mut sides, mut copied) = ([Messages::new(), Messages::new()], [0, 0]);
        for (number, &(side, is_new)) in steps.iter().enumerate() {
            if is_new {
                sides[side].push((number, None));
            } else if let Some(&(number, origin)) = sides[side].get(copied[side]) {
                if origin.is_none() {
                    sides[1 - side].push((number, Some(copied[side] as i64)));
                }
                copied[side] += 1;
            }
        }
        sides
    }

    proptest! {
        #[test]
        fn mirroring_maps_a_consumer_offset_to_the_first_unconsumed_target_message(
            steps in prop::collection::vec((0..2usize, prop::bool::weighted(0.3)), 0..300),
            consumed: prop::sample::Index,
        ) {
            let [source, target] = queues(&steps);
            let consumed = &source[..consumed.index(source.len() + 1)];
            let (mut ledgers, mut offset) = (Ledgers::default(), 0);
            loop {
                match ledgers.translate(consumed.len() as i64, &mut offset) {
                    Stop::ReadSource(at) => ledgers.source.note(at, source[at as usize].1),
                    Stop::ReadTarget if offset < target.len() as i64 => {
                        ledgers.target.note(offset, target[offset as usize].1);
                    }
                    _ => break,
                }
            }
            let passed = target.iter().take_while(|one| consumed.iter().any(|other| one.0 == other.0));
            prop_assert_eq!(offset, passed.count() as i64);
        }
    }

    #[test]
    fn mirror_offset_translation_skips_missing_offsets_but_no_unconsumed_message() {
        let mut ledgers = Ledgers::default();
        [0, 3, 4].into_iter().for_each(|offset| ledgers.target.note(offset, Some(offset)));
        ledgers.target.note_gap(1..3);
        let translated = [0, 1, 2, 4, 5].map(|consumed| {
            let mut offset = 0;
            ledgers.translate(consumed, &mut offset);
            offset
        });
        assert_eq!(translated, [0, 3, 3, 4, 5]);
    }

    #[test]
    fn the_offset_translation_table_stays_bounded() {
        let (mut equal, mut mixed) = (Ledger::default(), Ledger::default());
        for offset in 0..3 * RUNS_MAX as i64 {
            equal.note(offset, Some(offset));
            mixed.note(offset, (offset % 2 == 0).then_some(offset));
        }
        assert_eq!(equal.runs.len(), 1);
        assert!(mixed.runs.len() <= RUNS_MAX);
    }
}
