//! Lists the messages in a superseded log that a forced recovery discarded.
//!
//! Invariant: every committed message that the recovered log lacks is listed, or the command fails.

use std::str::FromStr;

use raft_log::{Depth, LogIndex, StoredEntry, Term};
use raftmq_encryption::Keys;
use raftmq_protocol::record::records;
use raftmq_replication::MemberName;

use super::replay::Replay;
use super::terminal::{Terminal, quoted};
use super::{InspectError, Log, messages};

/// The last entry of the recovered log.
#[derive(Debug, Clone, Copy)]
pub struct LogEnd {
    term: Term,
    index: LogIndex,
}

impl LogEnd {
    /// The recovered log may end with entries that a later leader has replaced, so the index alone does not decide.
    fn lacks(self, entry: &StoredEntry) -> bool {
        entry.index > self.index || entry.term > self.term
    }
}

impl FromStr for LogEnd {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<LogEnd, Self::Err> {
        let numbers = text
            .split_once(':')
            .and_then(|(term, index)| term.parse().ok().zip(index.parse().ok()));
        let (term, index) = numbers
            .ok_or("write term and index as raftmq recover has printed them, such as 4:81230")?;
        Ok(LogEnd { term: Term(term), index: LogIndex(index) })
    }
}

pub fn list(
    log: &Log,
    keys: &Keys,
    end: LogEnd,
    flaws: &mut u64,
    out: &mut Terminal,
) -> Result<(), InspectError> {
    let mut replay = Replay::new(log, keys, end.index, flaws)?;
    let mut next = replay.next_entry()?;
    if next.as_ref().is_none_or(|it| end.lacks(&it.entry)) {
        replay = Replay::new(log, keys, LogIndex(0), flaws)?;
        next = replay.next_entry()?;
    }
    let begins_late =
        next.as_ref().is_none_or(|it| end.lacks(&it.entry) && it.entry.index > LogIndex(1));
    let (mut is_reached, commits_alone) = (false, commits_alone(log)?);
    while let Some(mut replayed) = next {
        // The commit index is stored only now and then, so it cannot show that an entry was not committed.
        replayed.is_committed |= commits_alone;
        replayed.is_unconfirmed = !replayed.is_committed;
        is_reached |= (replayed.entry.term, replayed.entry.index) >= (end.term, end.index);
        // Rewritten messages have no queue runs, because they are copies of older messages.
        let is_lost = end.lacks(&replayed.entry)
            && !replayed.runs.is_empty()
            && replayed.is_void() != Some(true);
        for record in replayed
            .payload
            .iter()
            .filter(|_| is_lost)
            .flat_map(|it| records(&it.records))
            .flatten()
        {
            let body = messages::plain_body(&record);
            let text = || {
                vec![format!(
                    "topic={} {}",
                    quoted(record.topic.as_bytes()),
                    messages::text(&replayed, &record, &body)
                )]
            };
            out.print(text, || messages::json(&replayed, record.topic, &record, &body))?;
        }
        next = replay.next_entry()?;
    }
    if begins_late {
        return Err(InspectError::BeginsLate(end.index));
    }
    if is_reached { Ok(()) } else { Err(InspectError::EndsEarly(end.term, end.index)) }
}

/// Returns whether the group had one voter. Each entry that this voter has stored is committed.
fn commits_alone(log: &Log) -> Result<bool, InspectError> {
    let found = log.overview(Depth::End)?;
    let Some(identity) = found.identity else { return Ok(false) };
    let is_own = |id| MemberName::parse(&identity.member).is_some_and(|own| own.0 == id);
    Ok(found.members.map_or(identity.voters.len() == 1, |members| members.is_quorum(is_own)))
}
