//! Fetches the segment before the start of this member's log from the archive.
//!
//! Invariant: an archive that is unreachable or not mounted does not count as lacking the segment.

use raft_log::{Disk, LogReader, RefillError};
use raftmq_archive::{Archive, Run, block_start, checked};
use raftmq_replication::Supply;

use super::{Failure, Storage, identity};

/// Fetches the segment from the newest run that has it.
pub async fn from_archive<D: Disk>(storage: &Storage, log: &LogReader<D>) -> Supply {
    let fetched = match &storage.archive {
        Some((archive, _)) => from_runs(storage, archive, log).await,
        None if storage.member.lacks_archive() => Err("this member's file names none".into()),
        None => Ok(false),
    };
    match fetched {
        Ok(true) => Supply::Fetched,
        Ok(false) => Supply::Lacked,
        Err(error) => Supply::Unknown(format!("the archive: {error}")),
    }
}

async fn from_runs<D: Disk>(
    storage: &Storage,
    archive: &Archive,
    log: &LogReader<D>,
) -> Result<bool, Failure> {
    for run in archive.runs().await?.iter().rev() {
        if from_run(run, storage.member.config.mapped_file_size_commit_log, log).await? {
            return Ok(true);
        }
    }
    if identity::is_expected(storage) {
        identity::check(archive).await?;
    }
    Ok(false)
}

/// Returns `false` if the run is of another log, or lacks a part of the segment.
async fn from_run<D: Disk>(
    run: &Run,
    segment_bytes: u64,
    log: &LogReader<D>,
) -> Result<bool, Failure> {
    let start = log.start();
    let last_byte = start.position.0.saturating_sub(1);
    let last = checked(run.block(segment_bytes, block_start(segment_bytes, last_byte)).await)?;
    if !last.is_ok_and(|it| (it.last.index, it.last.crc) == (start.index.0, start.chain_crc)) {
        return Ok(false);
    }
    let Ok(snapshot) = checked(run.snapshot_at_or_before(last_byte).await)? else {
        return Ok(false);
    };
    let from = snapshot.as_ref().map_or(0, |it| it.boundary.position.0);
    let (mut walk, mut refill) =
        (run.walk(segment_bytes, from..start.position.0), log.refill(snapshot));
    while let Some((_, block)) = walk.next().await? {
        let Ok(block) = block else { return Ok(false) };
        refill = match refill.add(block.entries.into_iter().map(Into::into).collect()).await {
            Err(RefillError::OtherLog) => return Ok(false),
            added => added?,
        };
    }
    refill.finish().await?;
    Ok(true)
}
