//! Checks that a consumer group's offset never moves backwards once acknowledged or read, across leader changes, except
//! by an operator's reset. An acknowledged reset stays pending until the group pulls from the new offset.
//!
//! A single client commits increasing offsets for its group. It also resets the group, each time to a different offset,
//! and pulls from there. So an offset that it reads must be at least the last one acknowledged or read, or come from an
//! unacknowledged commit, which may still arrive. While a reset is pending, the offset must be that of the reset, or of
//! an unacknowledged reset.

use std::collections::BTreeSet;

use super::Findings;

const INVARIANT: &str = "consumer progress never goes back";
const STANDS: &str = "a reset stands until the group pulls from there";

/// The last reset by an operator.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Reset {
    /// There was no reset, or the group has consumed past it.
    #[default]
    None,
    /// The group has not pulled from the new offset yet.
    Stands(i64),
    /// The group has pulled from the new offset, but the leader may not have noticed. If it has, the commit
    /// acknowledged since then applies.
    MaybeTaken { at: i64, since: Option<i64> },
}

/// Tracks which consumer offsets are valid for one queue.
#[derive(Debug, Default)]
pub struct DurableOffsets {
    /// The offset that was acknowledged or read last.
    known: i64,
    /// The highest offset that was committed, with any outcome.
    highest: i64,
    /// Offset commits with an unknown outcome.
    unknown: BTreeSet<i64>,
    reset: Reset,
    /// Offsets of earlier resets.
    resets: BTreeSet<i64>,
    /// Resets with an unknown outcome.
    unknown_resets: BTreeSet<i64>,
}

impl DurableOffsets {
    /// The next offset to commit.
    pub fn report(&mut self) -> i64 {
        self.highest += 1;
        self.unknown.insert(self.highest);
        self.highest
    }

    /// A commit was acknowledged.
    pub fn acknowledged(&mut self, progress: i64) {
        self.unknown.remove(&progress);
        match &mut self.reset {
            Reset::None => self.known = progress,
            Reset::Stands(_) => {}
            Reset::MaybeTaken { since, .. } => *since = Some(progress),
        }
    }

    /// Picks the target offset of a new reset. Returns `None` if the group was reset to it before.
    pub fn asks_reset(&mut self, wanted: i64) -> Option<i64> {
        if self.known < 2 {
            return None;
        }
        let to = 1 + wanted % (self.known - 1);
        let is_new = !self.unknown.contains(&to) && self.resets.insert(to);
        is_new.then(|| {
            self.unknown_resets.insert(to);
            to
        })
    }

    /// A reset was acknowledged.
    pub fn was_reset(&mut self, to: i64) {
        self.unknown_resets.remove(&to);
        self.reset = Reset::Stands(to);
        self.known = to;
    }

    /// Returns the offset of a reset that is or may be pending. The group has to pull from there.
    pub fn stands_at(&self) -> Option<i64> {
        match self.reset {
            Reset::None => None,
            Reset::Stands(at) | Reset::MaybeTaken { at, .. } => Some(at),
        }
    }

    /// Records that the group pulls from an offset.
    pub fn pulls(&mut self, from: i64) {
        if self.reset == Reset::Stands(from) {
            self.reset = Reset::MaybeTaken { at: from, since: None };
        }
    }

    /// Checks a consumer offset that was read from the broker.
    pub fn read(&mut self, progress: i64, findings: &Findings) {
        if self.unknown_resets.contains(&progress) {
            // No commit of this offset is in flight, and the group has not pulled from it, so the reset took
            // effect.
            self.was_reset(progress);
            return;
        }
        if !self.may_be(progress) {
            let invariant = match self.reset {
                Reset::Stands(_) => STANDS,
                _ => INVARIANT,
            };
            findings.report(invariant, format!("{progress} was read: {self:?}"));
        }
        match &mut self.reset {
            Reset::Stands(_) => {}
            Reset::MaybeTaken { at, since } if *at == progress => *since = None,
            Reset::MaybeTaken { .. } | Reset::None => {
                self.reset = Reset::None;
                self.known = progress;
            }
        }
    }

    /// Returns whether a read may return this offset, assuming that no unacknowledged reset has taken effect.
    fn may_be(&self, progress: i64) -> bool {
        let may_come = self.unknown.contains(&progress);
        match self.reset {
            Reset::None => may_come || (self.known..=self.highest).contains(&progress),
            Reset::Stands(at) => progress == at,
            Reset::MaybeTaken { at, since } => {
                may_come || progress == at || since == Some(progress)
            }
        }
    }
}
