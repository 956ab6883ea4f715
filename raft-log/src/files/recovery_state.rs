//! A member's recovery state: whether its directory still holds all its votes and acknowledged entries.
//!
//! A newly created directory holds no votes or entries, but the member may have voted and acknowledged entries before.
//! Until that is resolved, the file `standing` records the recovery state. The file is removed once the member is an
//! ordinary voter.
//!
//! Invariants: in a new directory this file is made durable first, so a member without it has lost nothing. An
//! unreadable file counts as [`RecoveryState::Lost`], the most conservative state.

use std::path::Path;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files;
use crate::files::sealed_text;

pub(crate) const TITLE: &str = "raftmq standing, format 1";

/// The recovery state of a member that may have lost votes or acknowledged entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecoveryState {
    /// The directory is new. Whether the member is new too is not known yet.
    New,
    /// A majority of the members is new too, so the group is bootstrapping.
    Founding,
    /// The group is not new. This member lost its votes and its log, or never had any.
    Lost,
    /// The votes are all there, but entries that were acknowledged may be missing at the log's end.
    Doubtful,
    /// The member has learned an upper bound on the votes and acknowledgements that it gave before losing its state.
    Recovering(Past),
    /// The directory holds all of the member's votes and acknowledged entries.
    Voter,
}

/// An upper bound on the votes and acknowledgements that a member gave before losing its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Past {
    /// The highest term in which the member may have voted.
    pub term: u64,
    /// Term of the last entry that the member may have acknowledged.
    pub last_term: u64,
    /// Index of the last entry that the member may have acknowledged.
    pub last_index: u64,
}

impl Past {
    /// Whether a log with this end holds everything that was acknowledged.
    pub fn is_within(&self, last_term: u64, last_index: u64) -> bool {
        (last_term, last_index) >= (self.last_term, self.last_index)
    }
}

impl RecoveryState {
    fn word(self) -> &'static str {
        match self {
            RecoveryState::New => "new",
            RecoveryState::Founding => "founding",
            RecoveryState::Lost => "lost",
            RecoveryState::Doubtful => "doubtful",
            RecoveryState::Recovering(_) => "recovering",
            RecoveryState::Voter => "voter",
        }
    }

    /// Encodes the state as text, so that an operator can see why a member does not vote.
    pub(crate) fn encode(self) -> String {
        let Past { term, last_term, last_index } = match self {
            RecoveryState::Recovering(past) => past,
            _ => Past::default(),
        };
        let word = self.word();
        sealed_text::seal(
            TITLE,
            &format!(
                "standing={word}\nterm={term}\nlastTerm={last_term}\nlastIndex={last_index}\n"
            ),
        )
    }

    pub(crate) fn decode(text: &str) -> Option<Self> {
        let mut fields = sealed_text::open(TITLE, text)?;
        let word = fields.next("standing")?;
        let term = fields.next("term")?.parse().ok()?;
        let last_term = fields.next("lastTerm")?.parse().ok()?;
        let last_index = fields.next("lastIndex")?.parse().ok()?;
        let past = Past { term, last_term, last_index };
        let all = [
            RecoveryState::New,
            RecoveryState::Founding,
            RecoveryState::Lost,
            RecoveryState::Doubtful,
            RecoveryState::Recovering(past),
            RecoveryState::Voter,
        ];
        all.into_iter().find(|recovery_state| recovery_state.word() == word)
    }

    pub(crate) fn load<D: Disk>(disk: &D, dir: &Path) -> Result<Self, LogError> {
        let path = dir.join(files::RECOVERY_STATE);
        if !files::exists(disk, &path)? {
            return Ok(RecoveryState::Voter);
        }
        let content = files::read_if_readable(disk, &path)?.unwrap_or_default();
        let recovery_state = std::str::from_utf8(&content).ok().and_then(Self::decode);
        Ok(recovery_state.unwrap_or_else(|| {
            tracing::warn!(file = %path.display(), "unreadable recovery state; assuming lost state");
            RecoveryState::Lost
        }))
    }

    /// Persists the recovery state; durable on return.
    pub(crate) fn store<D: Disk>(self, disk: &D, dir: &Path) -> Result<(), LogError> {
        let path = dir.join(files::RECOVERY_STATE);
        if self == RecoveryState::Voter {
            return files::remove_durably(disk, dir, &path);
        }
        files::replace_with(disk, dir, &path, &[self.encode().as_bytes()]).map(drop)
    }

    /// Returns the recovery state after the stored vote was found unreadable.
    pub(crate) fn without_votes(self) -> Self {
        match self {
            // The member has not voted yet.
            RecoveryState::New | RecoveryState::Founding => self,
            RecoveryState::Lost
            | RecoveryState::Doubtful
            | RecoveryState::Recovering(_)
            | RecoveryState::Voter => RecoveryState::Lost,
        }
    }

    /// Returns the recovery state after the last acknowledged entries may have been lost.
    pub(crate) fn without_end(self) -> Self {
        match self {
            RecoveryState::New
            | RecoveryState::Founding
            | RecoveryState::Lost
            | RecoveryState::Doubtful => self,
            // The bound learned from peers is stale, because the member has acknowledged entries since.
            RecoveryState::Recovering(_) => RecoveryState::Lost,
            RecoveryState::Voter => RecoveryState::Doubtful,
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_members_recovery_state_encoding_round_trips_and_detects_corruption() {
        let past = Past { term: 7, last_term: 6, last_index: u64::MAX };
        for recovery_state in [
            RecoveryState::New,
            RecoveryState::Founding,
            RecoveryState::Lost,
            RecoveryState::Doubtful,
            RecoveryState::Recovering(past),
        ] {
            let text = recovery_state.encode();
            assert_eq!(RecoveryState::decode(&text), Some(recovery_state));
            for at in 0..text.len() {
                let mut damaged = text.clone().into_bytes();
                damaged[at] ^= 1;
                let read =
                    String::from_utf8(damaged).ok().and_then(|text| RecoveryState::decode(&text));
                assert_eq!(read, None, "byte {at} of {text:?}");
            }
        }
    }

    #[test]
    fn a_log_is_caught_up_once_it_reaches_the_recovery_target_term_and_index() {
        let past = Past { term: 9, last_term: 5, last_index: 100 };
        assert!(past.is_within(5, 100) && past.is_within(6, 1) && past.is_within(5, 101));
        assert!(!past.is_within(5, 99) && !past.is_within(4, 1000));
    }
}
