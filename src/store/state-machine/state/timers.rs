//! Timers: messages scheduled for an individual delivery time.
//!
//! The messages are stored in the timer topic. The state holds a cursor into the delivery order, and the set of
//! recalled (cancelled) pending timers. The entry that delivers messages to their real topics also advances the cursor.
//! Before retention deletes part of the log, the pending timers there are rewritten, and [`TimerProgress::rolled_to`]
//! invalidates the originals.
//!
//! Invariant: the cursor passes each timer exactly once. An entry that does not advance from the current cursor is
//! void, and so are its messages.

use std::collections::BTreeSet;

use prost::{DecodeError, Message as _};
use raft_log::Position;

use super::State;
use super::command::{AdvanceTimers, Command, Kind, RecallTimers, TimerMark};
use super::fit::Misfit;
use super::snapshot::Key;

/// Identifies a timer. Sorts in delivery order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct TimerPlace {
    /// The time from which consumers may see the message.
    pub due_ms: i64,
    /// Position of the waiting message.
    pub position: Position,
}

/// The delivery cursor of timers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TimerProgress {
    /// No timer up to and including this one is pending.
    pub delivered: TimerPlace,
    /// All timers before this position are finished, or were rewritten after it.
    pub rolled_to: Position,
}

impl TimerProgress {
    /// Returns whether a timer record is no longer pending.
    pub fn has_left(&self, timer: TimerPlace) -> bool {
        timer <= self.delivered || timer.position < self.rolled_to
    }

    /// Returns whether this cursor is strictly ahead of `other`.
    fn is_ahead_of(&self, other: &TimerProgress) -> bool {
        self != other && self.delivered >= other.delivered && self.rolled_to >= other.rolled_to
    }
}

/// The timer cursor and the recalled timers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Timers {
    progress: TimerProgress,
    /// Number of records in the timer topic that are no longer pending, for any reason.
    left: u64,
    /// Recalled timers that the cursor has not passed yet.
    recalled: BTreeSet<TimerPlace>,
}

impl Timers {
    /// Returns the delivery cursor.
    pub fn progress(&self) -> TimerProgress {
        self.progress
    }

    /// Returns the number of pending timers, given the number ever stored in the timer topic.
    pub fn waiting(&self, stored: u64) -> u64 {
        stored.saturating_sub(self.left)
    }

    /// Returns the recalled timers that the cursor has not passed yet.
    pub fn recalled(&self) -> &BTreeSet<TimerPlace> {
        &self.recalled
    }

    /// Returns the number of recalled timers that advancing to `until` would pass.
    pub fn recalled_until(&self, until: &TimerProgress) -> usize {
        let leave = |timer: &&TimerPlace| until.has_left(**timer);
        match until.rolled_to == self.progress.rolled_to {
            true => self.recalled.range(..=until.delivered).count(),
            false => self.recalled.iter().filter(leave).count(),
        }
    }

    /// Validates an entry's timer commands, in order.
    pub(super) fn check(&self, commands: &[Command]) -> Result<(), Misfit> {
        let mut progress = self.progress;
        for command in commands {
            if let Some(Kind::AdvanceTimers(advance)) = &command.kind {
                let (from, until) = (advance.from(), advance.until());
                if progress != from || !until.is_ahead_of(&from) {
                    return Err(Misfit::Timers { from, until, next: progress });
                }
                progress = until;
            }
        }
        Ok(())
    }

    /// Applies a command's effect on timers.
    pub(crate) fn apply_command(&mut self, command: &Command) {
        match &command.kind {
            Some(Kind::AdvanceTimers(advance)) => self.advance(advance),
            Some(Kind::RecallTimers(recall)) => self.recall(recall),
            Some(Kind::RewindTime(rewind)) if rewind.to_ms < self.progress.delivered.due_ms => {
                self.progress.delivered.due_ms = rewind.to_ms;
                self.progress.rolled_to =
                    self.progress.rolled_to.max(Position(rewind.timers_rolled_to));
            }
            _ => {}
        }
    }

    fn advance(&mut self, advance: &AdvanceTimers) {
        let rolls = self.progress.rolled_to != advance.until().rolled_to;
        self.progress = advance.until();
        self.left = self.left.saturating_add(advance.left);
        let progress = self.progress;
        if rolls {
            self.recalled.retain(|timer| !progress.has_left(*timer));
        }
        while self.recalled.first().is_some_and(|timer| progress.has_left(*timer)) {
            self.recalled.pop_first();
        }
    }

    fn recall(&mut self, recall: &RecallTimers) {
        let progress = self.progress;
        let waiting = recall.places().filter(|timer| !progress.has_left(*timer));
        self.recalled.extend(waiting);
    }

    /// Encodes the cursor, if it has ever advanced.
    pub(super) fn encode_progress(&self) -> Option<Vec<u8>> {
        let progress = TimerMark::from(self.progress);
        let value = ProgressValue { progress: Some(progress), left: self.left };
        (self.progress != TimerProgress::default()).then(|| value.encode_to_vec())
    }

    pub(super) fn read_progress(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        let value = ProgressValue::decode(bytes)?;
        self.progress = value.progress.unwrap_or_default().into();
        self.left = value.left;
        Ok(())
    }

    /// Encodes the recalled timers, if there are any.
    pub(super) fn encode_recalled(&self) -> Option<Vec<u8>> {
        let recalled = RecallTimers::of(self.recalled.iter().copied());
        (!self.recalled.is_empty()).then(|| recalled.encode_to_vec())
    }

    pub(super) fn read_recalled(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        self.recalled = RecallTimers::decode(bytes)?.places().collect();
        Ok(())
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct ProgressValue {
    #[prost(message, optional, tag = "1")]
    progress: Option<TimerMark>,
    #[prost(uint64, tag = "2")]
    left: u64,
}

impl From<TimerProgress> for TimerMark {
    fn from(progress: TimerProgress) -> TimerMark {
        TimerMark {
            due_ms: progress.delivered.due_ms,
            position: progress.delivered.position.0,
            rolled_to: progress.rolled_to.0,
        }
    }
}

impl From<TimerMark> for TimerProgress {
    fn from(mark: TimerMark) -> TimerProgress {
        let delivered = TimerPlace { due_ms: mark.due_ms, position: Position(mark.position) };
        TimerProgress { delivered, rolled_to: Position(mark.rolled_to) }
    }
}

impl AdvanceTimers {
    fn from(&self) -> TimerProgress {
        self.from.clone().unwrap_or_default().into()
    }

    fn until(&self) -> TimerProgress {
        self.until.clone().unwrap_or_default().into()
    }
}

impl RecallTimers {
    fn of(timers: impl Iterator<Item = TimerPlace>) -> RecallTimers {
        let (due_ms, positions) = timers.map(|timer| (timer.due_ms, timer.position.0)).unzip();
        RecallTimers { due_ms, positions }
    }

    fn places(&self) -> impl Iterator<Item = TimerPlace> + '_ {
        let places = self.due_ms.iter().zip(&self.positions);
        places
            .map(|(due_ms, position)| TimerPlace { due_ms: *due_ms, position: Position(*position) })
    }
}

impl Command {
    /// Advances the timer cursor from `from` to `until`. `left` is the number of timers passed.
    pub fn advance_timers(from: TimerProgress, until: TimerProgress, left: u64) -> Command {
        let (from, until) = (Some(from.into()), Some(until.into()));
        Kind::AdvanceTimers(AdvanceTimers { from, until, left }).into()
    }

    /// Recalls (cancels) timers. Already delivered timers are unaffected.
    pub fn recall_timers(timers: &[TimerPlace]) -> Command {
        Kind::RecallTimers(RecallTimers::of(timers.iter().copied())).into()
    }
}

impl State {
    /// Returns the timer cursor and the recalled timers.
    pub fn timers(&self) -> &Timers {
        &self.timers
    }

    pub(super) fn timers_command(&mut self, command: &Command) {
        self.timers.apply_command(command);
        self.changed.extend([Key::Timers, Key::RecalledTimers]);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::state::CommandBatch;

    fn at(due_ms: i64, position: u64) -> TimerPlace {
        TimerPlace { due_ms, position: Position(position) }
    }

    fn progress(delivered: TimerPlace, rolled_to: u64) -> TimerProgress {
        TimerProgress { delivered, rolled_to: Position(rolled_to) }
    }

    fn batch(commands: Vec<Command>) -> CommandBatch {
        CommandBatch { commands, store_timestamp_ms: 1 }
    }

    fn apply(state: &mut State, command: Command) {
        let batch = batch(vec![command]);
        assert_eq!(state.check_entry(Position(1), &batch, &[]), Ok(()));
        state.apply_entry(Position(1), &batch, &[]);
        *state = State::restore(&state.snapshot()).unwrap();
    }

    #[test]
    fn a_stale_or_backward_update_of_the_timer_delivery_cursor_is_rejected() {
        let mut state = State::default();
        let (begin, first) = (TimerProgress::default(), progress(at(20, 7), 0));
        apply(&mut state, Command::advance_timers(begin, first, 3));
        assert_eq!(state.timers().progress(), first);
        assert_eq!(state.timers().waiting(5), 2);
        let again = batch(vec![Command::advance_timers(begin, first, 3)]);
        let misfit = Misfit::Timers { from: begin, until: first, next: first };
        assert_eq!(state.check_entry(Position(1), &again, &[]), Err(misfit));
        for elsewhere in [first, progress(at(20, 6), 9), progress(at(30, 1), 0)] {
            let moved = batch(vec![Command::advance_timers(first, elsewhere, 1)]);
            let fits = elsewhere.delivered > first.delivered;
            assert_eq!(state.check_entry(Position(1), &moved, &[]).is_ok(), fits, "{elsewhere:?}");
        }
        let second = progress(at(20, 8), 0);
        let both = batch(vec![
            Command::advance_timers(first, second, 1),
            Command::advance_timers(second, progress(at(20, 8), 50), 1),
        ]);
        assert_eq!(state.check_entry(Position(1), &both, &[]), Ok(()));
    }

    #[test]
    fn timers_are_ordered_by_due_time_then_log_position() {
        let progress = progress(at(20, 7), 3);
        for (timer, has_left) in [
            (at(19, 99), true),
            (at(20, 7), true),
            (at(20, 8), false),
            (at(21, 3), false),
            (at(21, 2), true),
        ] {
            assert_eq!(progress.has_left(timer), has_left, "{timer:?}");
        }
    }

    #[test]
    fn a_timer_cancellation_is_kept_until_the_delivery_cursor_passes_the_timer() {
        let mut state = State::default();
        let first = progress(at(20, 7), 0);
        apply(&mut state, Command::advance_timers(TimerProgress::default(), first, 1));
        let recalled = [at(20, 7), at(20, 8), at(30, 2), at(40, 9)];
        apply(&mut state, Command::recall_timers(&recalled));
        let known = |state: &State| state.timers().recalled().iter().copied().collect::<Vec<_>>();
        assert_eq!(known(&state), recalled[1..], "the first had left");
        let second = progress(at(20, 8), 0);
        assert_eq!(state.timers().recalled_until(&second), 1);
        apply(&mut state, Command::advance_timers(first, second, 1));
        assert_eq!(known(&state), recalled[2..]);
        let rolled = progress(at(20, 8), 3);
        assert_eq!(state.timers().recalled_until(&rolled), 1);
        apply(&mut state, Command::advance_timers(second, rolled, 1));
        assert_eq!(known(&state), recalled[3..]);
    }
}
