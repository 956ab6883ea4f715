//! Detects by the archive that all members were set back to copies of their directories.
//!
//! Invariant: the archive has only committed entries, and a leader that a quorum confirms has all of those. So a run
//! that ends outside its log proves that the group has lost entries.

use raft_log::{Disk, LogIndex, LogReader};
use raftmq_archive::{Archive, ArchiveError, Mark, checked};
use tokio::time::{Duration, sleep, timeout};

use super::Storage;
use crate::member::Member;
use crate::policy::restored::mark_set_back;
use crate::request::answer::Failure;

/// How long the first leader waits for the archive. One that is down must not keep the group from serving.
const ARCHIVE_WAIT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Protects the consumers if the archive continues this leader's log. Call it before the leader serves.
///
/// # Errors
/// If this member no longer leads.
pub async fn check<D: Disk>(storage: &Storage, log: &LogReader<D>) -> Result<(), Failure> {
    let (member, Some((archive, _))) = (&storage.member, &storage.archive) else { return Ok(()) };
    let answered = async {
        loop {
            match archived_end(member, archive).await {
                Ok(end) => return end,
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    };
    let Ok(end) = timeout(ARCHIVE_WAIT, answered).await else {
        tracing::warn!(
            "the archive does not answer: the group serves without checking whether it was set back"
        );
        return Ok(());
    };
    let is_outside = |end: &Mark| {
        end.index >= log.first_index().0 && log.chain_crc_at(LogIndex(end.index)) != Some(end.crc)
    };
    let Some(end) = end.filter(is_outside) else { return Ok(()) };
    // A later leader may have written the run.
    member.read_barrier().await?;
    if is_outside(&end) {
        mark_set_back(member).await?;
        tracing::warn!(
            broker = member.config.broker_name,
            archived_until = end.index,
            "the archive continues this log: the group was set back, and what it acknowledged since then is only \
             in the archive"
        );
    }
    Ok(())
}

/// Returns the last entry of the newest readable run of this member's history.
async fn archived_end(member: &Member, archive: &Archive) -> Result<Option<Mark>, ArchiveError> {
    let Some(history) = member.replica.lineage().watch().borrow().history.clone() else {
        return Ok(None);
    };
    for run in archive.runs().await?.iter().rev().filter(|run| run.is_of(&history)) {
        if let Ok(Some(head)) = checked(run.head().await)? {
            return Ok(Some(head.manifest.end));
        }
    }
    Ok(None)
}
