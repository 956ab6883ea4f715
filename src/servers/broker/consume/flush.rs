//! Writes collected offset commits to the log.

use std::sync::Arc;

use raftmq_state_machine::state::{Command, CommittedOffset};

use super::Consuming;
use super::commits::OffsetKey;

/// Proposes the buffered offset commits, preceded by the offset resets that consumers have adopted.
pub async fn flush_commits(consuming: Arc<Consuming>) {
    loop {
        let flush = consuming.commits.next_flush().await;
        let taken = flush.taken.iter().map(committed).map(Command::reset_taken);
        let commits: Vec<_> = flush.commits.iter().map(|(key, at)| committed((key, at))).collect();
        let commits = (!commits.is_empty()).then(|| Command::commit_offsets(commits));
        // All commands are proposed before the first outcome is awaited, so that they share an entry.
        let proposed: Vec<_> =
            taken.chain(commits).map(|command| consuming.member.propose(command)).collect();
        let outcomes = futures_util::future::join_all(proposed).await;
        let outcome = outcomes.into_iter().collect::<Result<(), _>>();
        if let Err(refusal) = &outcome {
            tracing::debug!(%refusal, commits = flush.commits.len(), "offset commits were lost");
        }
        consuming.commits.done(flush, &outcome);
    }
}

fn committed((key, offset): (&OffsetKey, &i64)) -> CommittedOffset {
    let OffsetKey { group, topic, queue_id } = key.clone();
    CommittedOffset { group, topic, queue_id, offset: *offset }
}
