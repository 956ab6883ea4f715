//! Turns a restore target into one run and one entry of the archive.
//!
//! [`Evidence::gather`] reads the archive, and [`Evidence::resolve`] decides without I/O.
//!
//! Invariant: if two runs could be meant and end differently at the target, the operator has to name one.

use raftmq_archive::{Head, RunChoiceError, Runs, Target};
use raftmq_encryption::Keys;
use raftmq_state_machine::state::State;

use super::corrected_runs::corrected_runs;
use super::plan::refusal;
use super::{Cut, RestoreError};

/// What the archive says about a target.
pub(super) struct Evidence<'a> {
    /// The runs with corrected times.
    corrected: Runs,
    /// The runs that could be meant, oldest first, each with its last entry at the target.
    candidates: Vec<(&'a Head, Cut)>,
    /// The state at the end of the newest candidate, if that is after the target and readable.
    newest: Box<State>,
    is_uncorrected: bool,
}

/// Where a restore ends.
pub(super) struct RestorePoint<'a> {
    pub head: &'a Head,
    pub cut: Cut,
    pub corrected: Runs,
    pub newest: Box<State>,
    /// The run was chosen by timestamps whose correction is unreadable.
    pub is_uncorrected: bool,
}

impl<'a> Evidence<'a> {
    pub async fn gather(
        runs: &'a Runs,
        keys: &Keys,
        target: Target,
        run: Option<&str>,
    ) -> Result<Evidence<'a>, RestoreError> {
        let (corrected, errors) = corrected_runs(runs, target, keys).await;
        let (heads, is_uncorrected) = candidates(runs, &corrected, errors, target, run)?;
        let end = match heads.last() {
            Some(head) if target != Target::Last => {
                Cut::if_readable(head, Target::Last, keys).await?
            }
            _ => None,
        };
        let (newest, mut candidates) = (end.map(|cut| cut.state).unwrap_or_default(), Vec::new());
        for head in heads.into_iter().rev() {
            candidates
                .insert(0, (head, Cut::find(head, target, keys, newest.time_rewinds()).await?));
        }
        Ok(Evidence { corrected, candidates, newest, is_uncorrected })
    }

    /// Returns the one run and entry that the target means.
    pub fn resolve(self) -> Result<RestorePoint<'a>, RestoreError> {
        let Evidence { corrected, mut candidates, newest, is_uncorrected } = self;
        let (head, cut) = candidates.pop().expect("a choice has a run");
        match candidates.iter().all(|(_, other)| other.last == cut.last) {
            true => Ok(RestorePoint { head, cut, corrected, newest, is_uncorrected }),
            false => Err(refusal(&corrected, &RunChoiceError::Ambiguous)),
        }
    }
}

/// Returns the runs that could be meant, and whether uncorrected times chose them. `errors` have prevented corrections.
fn candidates<'a>(
    runs: &'a Runs,
    corrected: &Runs,
    errors: Vec<RestoreError>,
    target: Target,
    run: Option<&str>,
) -> Result<(Vec<&'a Head>, bool), RestoreError> {
    let mut choice = corrected.choose(target, run);
    // Naming a run is the operator's way around damage in the others.
    let is_uncorrected = run.is_some() && choice.is_err() && !errors.is_empty();
    if is_uncorrected {
        choice = runs.choose(target, run);
    }
    // If no time decides the choice, another run whose blocks the store refuses must not prevent the restore.
    let is_explicit = run.is_some() || matches!(target, Target::Index(_));
    if (!is_explicit || choice.is_err())
        && let Some(error) = errors.into_iter().find(RestoreError::is_resumable)
    {
        return Err(error);
    }
    let chosen = choice.map_err(|doubt| refusal(corrected, &doubt))?;
    let is_chosen = |head: &&Head| chosen.iter().any(|it| it.run.name() == head.run.name());
    Ok((runs.heads.iter().filter(is_chosen).collect(), is_uncorrected))
}
