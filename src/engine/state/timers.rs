//! Timers: messages that wait for a delivery time of their own.
//!
//! The messages lie in the timer topic. The state holds how far their delivery has got, as one place in the order of
//! delivery, and which of the others were recalled. An entry that brings messages to their topics also moves this
//! place on. Before retention removes a part of the log, the timers that still wait there are stored again, and
//! [`TimerProgress::rolled_to`] says that the first copies no longer count.
//!
//! Invariant: a timer leaves once. An entry that moves the progress on from elsewhere than where it stands is void, and
//! so are its messages.

use std::collections::BTreeSet;

use prost::{DecodeError, Message as _};
use raft_log::Position;

use super::State;
use super::command::{AdvanceTimers, Command, Kind, RecallTimers, TimerMark};
use super::fit::Misfit;
use super::snapshot::Key;

/// A timer, by its place in the order of delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct TimerPlace {
    /// The time from which consumers may see the message.
    pub due_ms: i64,
    /// Position of the waiting message.
    pub position: Position,
}

/// How far timers have left.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TimerProgress {
    /// All timers up to this one have left.
    pub delivered: TimerPlace,
    /// All timers below this position have left, or were stored again behind it.
    pub rolled_to: Position,
}

impl TimerProgress {
    /// Whether a timer no longer waits.
    pub fn has_left(&self, timer: TimerPlace) -> bool {
        timer <= self.delivered || timer.position < self.rolled_to
    }

    /// Whether this is farther than `other`.
    fn is_behind(&self, other: &TimerProgress) -> bool {
        self != other && self.delivered >= other.delivered && self.rolled_to >= other.rolled_to
    }
}

/// The progress of timers, and those that were recalled.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Timers {
    progress: TimerProgress,
    /// How many have left the timer topic, in whatever way.
    left: u64,
    /// Recalled timers that have not left yet.
    recalled: BTreeSet<TimerPlace>,
}

impl Timers {
    /// How far timers have left.
    pub fn progress(&self) -> TimerProgress {
        self.progress
    }

    /// How many of the messages that were ever stored in the timer topic still wait there.
    pub fn waiting(&self, stored: u64) -> u64 {
        stored.saturating_sub(self.left)
    }

    /// Recalled timers that have not left yet.
    pub fn recalled(&self) -> &BTreeSet<TimerPlace> {
        &self.recalled
    }

    /// How many recalled timers leave when the progress gets there.
    pub fn recalled_until(&self, until: &TimerProgress) -> usize {
        let leave = |timer: &&TimerPlace| until.has_left(**timer);
        match until.rolled_to == self.progress.rolled_to {
            true => self.recalled.range(..=until.delivered).count(),
            false => self.recalled.iter().filter(leave).count(),
        }
    }

    /// Whether the commands of an entry fit, one after the other.
    pub(super) fn check(&self, commands: &[Command]) -> Result<(), Misfit> {
        let mut progress = self.progress;
        for command in commands {
            if let Some(Kind::AdvanceTimers(advance)) = &command.kind {
                let (from, until) = (advance.from(), advance.until());
                if progress != from || !until.is_behind(&from) {
                    return Err(Misfit::Timers { from, until, next: progress });
                }
                progress = until;
            }
        }
        Ok(())
    }

    /// Notes what a command changes in timers.
    pub(crate) fn apply_command(&mut self, command: &Command) {
        match &command.kind {
            Some(Kind::AdvanceTimers(advance)) => self.advance(advance),
            Some(Kind::RecallTimers(recall)) => self.recall(recall),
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

    /// The progress, if a timer has left.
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

    /// The recalled timers, if there are any.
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
    /// Moves the progress of timers on from where it stands. `left` is how many leave.
    pub fn advance_timers(from: TimerProgress, until: TimerProgress, left: u64) -> Command {
        let (from, until) = (Some(from.into()), Some(until.into()));
        Kind::AdvanceTimers(AdvanceTimers { from, until, left }).into()
    }

    /// Recalls timers. Those that have left stay delivered.
    pub fn recall_timers(timers: &[TimerPlace]) -> Command {
        Kind::RecallTimers(RecallTimers::of(timers.iter().copied())).into()
    }
}

impl State {
    /// How far timers have left, and which were recalled.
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
    fn timers_leave_from_where_the_others_stopped() {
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
    fn the_order_is_by_time_and_then_by_position() {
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
    fn a_recall_is_remembered_until_its_timer_would_have_left() {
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
