//! Chooses the run (contiguous archived copy of the log) to restore from. The runs' histories form a tree, and only one
//! branch is the live group's.
//!
//! Invariant: nothing is guessed. A history counts as abandoned only if its successor began after its last entry. Or
//! the successor went on after that entry and wrote to the archive last, and the history was seen fenced or took no
//! more messages.

use std::collections::BTreeSet;

use raft_log::History;

use crate::{Archive, ArchiveError, Head, PointInTime, Run, checked};

/// The point in time up to which a log is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The newest entry in the archive.
    Last,
    /// The entry with this index.
    Index(u64),
    /// The last entry with a store timestamp up to this one.
    Time(i64),
}

impl Target {
    /// Returns whether `point_in_time` is at or before this restore target.
    pub fn includes(self, point_in_time: PointInTime) -> bool {
        match self {
            Target::Last => true,
            Target::Index(index) => point_in_time.index <= index,
            Target::Time(time_ms) => point_in_time.stored_ms <= time_ms,
        }
    }

    fn is_reached_by(self, head: &Head) -> bool {
        match self {
            Target::Last => head.flaw.is_none(),
            Target::Index(index) => index <= head.last().index,
            Target::Time(time_ms) => time_ms <= head.last().stored_ms,
        }
    }

    fn is_within(self, head: &Head) -> bool {
        head.is_restorable() && self.is_reached_by(head) && self.includes(head.whole_from)
    }
}

/// Why no archive run could be chosen for a restore.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RunChoiceError {
    /// No archive run contains the restore target.
    #[error("the archive does not have that restore point")]
    Outside,
    /// Two histories ran at the same time, are unrelated, or have different entries at the target.
    #[error("several runs match, so name one with --run")]
    Ambiguous,
    /// A candidate run is corrupt, so its end is unknown.
    #[error("{0}, or name a run with --run and one of its restore points with --to")]
    Damaged(ArchiveError),
    /// A history had entries that no run can restore.
    #[error(
        "the newest run of history {0} is missing or has not caught up; to restore an earlier point in time, name its run with --run"
    )]
    Incomplete(History),
}

/// All runs of an archive.
#[derive(Clone)]
pub struct Runs {
    /// The runs with a readable manifest, oldest first.
    pub heads: Vec<Head>,
    /// The runs with neither an intact tail nor an intact restore point, or whose objects the store refuses.
    pub unreadable: Vec<(Run, ArchiveError)>,
    /// The history that last wrote to the archive, according to its identity object.
    pub last_writer: Option<History>,
    /// See [`Archive::successor`].
    pub successor: Option<History>,
    /// The runs that took messages after their successor began, and were then seen fenced.
    fenced: BTreeSet<String>,
}

impl Archive {
    /// Reads the current state of all runs. A corrupt run does not prevent reading the others.
    ///
    /// # Errors
    /// When the object store fails, unless only for runs that a later one has replaced.
    pub async fn survey(&self) -> Result<Runs, ArchiveError> {
        let last_writer = checked(self.identity().await)?.ok().flatten();
        // It only orders successors, so a restore can do without it.
        let successor = self.successor().await.unwrap_or_default();
        let mut runs = Runs {
            heads: Vec::new(),
            unreadable: Vec::new(),
            last_writer,
            successor,
            fenced: BTreeSet::new(),
        };
        for run in self.runs().await? {
            match run.head().await {
                Ok(head) => runs.heads.extend(head),
                Err(flaw) => runs.unreadable.push((run, flaw)),
            }
        }
        for head in &runs.heads {
            let is_late = runs.last_writer.as_ref().is_some_and(|last| {
                last.succeeds(Some(&head.history)) && head.last_message_ms() > runs.begun_ms(last)
            });
            // Without an answer the run stays a doubt.
            if is_late && head.was_seen_fenced().await.unwrap_or(false) {
                runs.fenced.insert(head.run.name().to_owned());
            }
        }
        let is_fatal = |(run, error): &&(Run, ArchiveError)| {
            error.object().is_none() && !runs.is_replaced(run)
        };
        match runs.unreadable.iter().find(is_fatal) {
            Some((_, error)) => Err(error.clone()),
            None => Ok(runs),
        }
    }
}

impl Runs {
    /// Returns every history that the archive knows.
    pub fn histories(&self) -> impl Iterator<Item = &History> {
        self.heads.iter().map(|head| &head.history).chain(&self.last_writer).chain(&self.successor)
    }

    /// Returns whether the history that wrote last has a readable run that comes after this one.
    pub fn is_replaced(&self, run: &Run) -> bool {
        self.heads.iter().any(|head| self.is_last_writer(&head.history) && head.comes_after(run))
    }

    fn is_last_writer(&self, history: &History) -> bool {
        self.last_writer.as_ref().is_some_and(|it| it.id == history.id)
    }

    /// Returns the candidate runs for a restore, oldest first. If there are several, the caller compares their entries
    /// at the target.
    ///
    /// # Errors
    /// When there is no candidate, or the operator has to choose.
    pub fn choose(&self, target: Target, run: Option<&str>) -> Result<Vec<&Head>, RunChoiceError> {
        let is_named = |it: &Run| run.is_none_or(|name| it.name() == name);
        let named = self.heads.iter().filter(|head| is_named(&head.run));
        let within = Vec::from_iter(named.clone().filter(|head| target.is_within(head)));
        inject_bug!(GuessesRun => if let Some(last) = within.last() { return Ok(vec![last]) });
        let until_ms = match target {
            Target::Time(time_ms) if run.is_none() => time_ms,
            _ => i64::MAX,
        };
        let had_begun = |head: &&Head| self.begun_ms(&head.history) <= until_ms;
        let begun = Vec::from_iter(named.clone().filter(had_begun));
        // Such a run may hold the correction of a candidate's times, even if its name is after the target.
        let may_correct = |it: &Run| within.iter().any(|head| shows_clock_set_back(head, it));
        let unreadable = self
            .unreadable
            .iter()
            .filter(|(it, _)| is_named(it) && (it.began_ms() <= Some(until_ms) || may_correct(it)));
        let cut_short = named.filter(|head| {
            (had_begun(head) || may_correct(&head.run)) && !target.is_reached_by(head)
        });
        let cut_short = cut_short.filter_map(|head| Some((&head.run, head.flaw.as_ref()?)));
        for (damaged, flaw) in cut_short.chain(unreadable.map(|(it, flaw)| (it, flaw))) {
            let continues = |head: &&Head| {
                // Before its begin a successor has only its predecessor's entries, and perhaps not all of them.
                let is_current = self.is_last_writer(&head.history)
                    && had_begun(head)
                    && !matches!(target, Target::Index(_));
                head.comes_after(damaged) && (is_current || damaged.is_of(&head.history))
            };
            if !within.iter().any(continues) {
                return Err(RunChoiceError::Damaged(flaw.clone()));
            }
        }
        let chosen = match target {
            _ if run.is_some() || begun.is_empty() => within,
            Target::Index(_) => within,
            Target::Last => vec![furthest(&self.live_runs(&begun, target)?)?],
            Target::Time(time_ms) => at_time(&self.live_runs(&begun, target)?, time_ms, within),
        };
        if chosen.is_empty() { Err(RunChoiceError::Outside) } else { Ok(chosen) }
    }

    /// When an operator began a history, or else when its first run began.
    fn begun_ms(&self, history: &History) -> i64 {
        let runs = self.heads.iter().filter(|head| head.history.id == history.id);
        history
            .begun_ms()
            .or_else(|| runs.filter_map(|head| head.run.began_ms()).min())
            .unwrap_or(0)
    }

    /// Returns the runs of the single history that was live at the restore target.
    fn live_runs<'a>(
        &self,
        begun: &[&'a Head],
        target: Target,
    ) -> Result<Vec<&'a Head>, RunChoiceError> {
        // Empty machines may have bootstrapped a new group after the loss. Only a time target selects that group.
        let follows = |later: &History, head: &Head| {
            let is_unrelated = later.id != head.history.id && !head.history.succeeds(Some(later));
            let is_later = self.begun_ms(later) > self.begun_ms(&head.history);
            (later.succeeds(Some(&head.history))
                || (is_unrelated && is_later && target != Target::Last))
                && head.last().stored_ms <= self.begun_ms(later)
        };
        // A lost site may archive a few more entries before it is fenced. One that was never fenced may be the real
        // group, and its successor a drill.
        let outlasts = |later: &Head, head: &Head| {
            (head.last_message_ms() <= self.begun_ms(&later.history)
                || self.fenced.contains(head.run.name()))
                && self.is_last_writer(&later.history)
                && later.history.succeeds(Some(&head.history))
                && head.last().stored_ms < later.last().stored_ms
                && target.includes(head.last())
        };
        let mut left = begun.to_vec();
        left.retain(|head| {
            !begun.iter().any(|later| follows(&later.history, head) || outlasts(later, head))
        });
        let history = &left.first().ok_or(RunChoiceError::Ambiguous)?.history;
        if left.iter().any(|head| head.history.id != history.id) {
            return Err(RunChoiceError::Ambiguous);
        }
        let had_begun =
            |it: &History| target.includes(PointInTime { index: 0, stored_ms: self.begun_ms(it) });
        match self.last_writer.as_ref().filter(|it| it.succeeds(Some(history)) && had_begun(it)) {
            Some(lost) => Err(RunChoiceError::Incomplete(lost.clone())),
            None => Ok(left),
        }
    }
}

/// Returns whether a later run of the same history began before `earlier` ended, or inherited the time in its name.
fn shows_clock_set_back(earlier: &Head, later: &Run) -> bool {
    let inherited_ms = earlier.run.began_ms().map(|ms| ms.saturating_add(1));
    later.is_of(&earlier.history)
        && later.name() > earlier.run.name()
        && (later.began_ms() < Some(earlier.last().stored_ms) || later.began_ms() == inherited_ms)
}

/// Returns the run that holds the newest entry, among the runs of one history.
fn furthest<'a>(runs: &[&'a Head]) -> Result<&'a Head, RunChoiceError> {
    let whole = runs.iter().copied().filter(|head| Target::Last.is_within(head));
    let has_all = |head: &&Head| {
        // Earlier releases name runs by the clock alone, so an incomplete run may be later than its name says.
        let may_be_later =
            |other: &Head| other.run.name() >= head.run.name() || !Target::Last.is_within(other);
        runs.iter()
            .filter(|other| may_be_later(other))
            .all(|other| other.began_index() <= head.last().index)
    };
    let furthest = whole.max_by_key(|head| (head.last().stored_ms, head.last().index));
    furthest.filter(has_all).ok_or_else(|| RunChoiceError::Incomplete(runs[0].history.clone()))
}

/// Returns the runs of one history that were being written at `time_ms`. If that part was pruned, falls back to
/// `others`, which may have a copy.
fn at_time<'a>(runs: &[&'a Head], time_ms: i64, others: Vec<&'a Head>) -> Vec<&'a Head> {
    let target = Target::Time(time_ms);
    let mut within = runs.iter().copied().filter(|head| target.is_within(head));
    match within
        .clone()
        .rfind(|head| head.run.began_ms() <= Some(time_ms))
        .or_else(|| within.next())
    {
        // A run that went on beyond the start of this one may have other entries at that time.
        Some(head) => {
            let overlaps = |it: &&Head| {
                it.run.name() < head.run.name()
                    && it.last().index > head.began_index()
                    && target.is_within(it)
            };
            runs.iter().copied().filter(overlaps).chain([head]).collect()
        }
        None if runs.iter().any(|head| target.is_reached_by(head)) => others,
        None => Vec::new(),
    }
}
