//! Rebuilds this member's missing indexes of archived messages by reading their log range from the archive.
//!
//! Invariant: a missing or corrupt block makes only its own messages unavailable, and only until it is restored.

use std::sync::Arc;

use raft_log::Position;
use raftmq_archive::{Archive, Checked, Run, block_start, checked};
use raftmq_maintenance::Loss;
use raftmq_state_machine::Reindexing;
use tokio::time::{Duration, Instant, sleep};

use super::{Failure, Storage, note};
use crate::member::Member;

const POLL_PERIOD: Duration = Duration::from_millis(200);
/// Maximum backoff between probes of a missing or corrupt block.
const PROBE_PAUSE_MAX: Duration = Duration::from_secs(20);

/// An index that was built while some archive blocks were unreadable.
struct Partial {
    extent: Position,
    run: Run,
    blocks: Vec<u64>,
    made_at: Instant,
    probe_at: Instant,
}

/// Rebuilds missing indexes for the broker's lifetime.
pub(super) async fn run(storage: Arc<Storage>, archive: Archive) {
    let member = &storage.member;
    let mut partial = Vec::new();
    let report = |failure| {
        note(
            &mut storage.status.lock().reindex_failure,
            failure,
            "archived messages cannot be indexed",
        )
    };
    loop {
        let (mut below, mut has_failed) = (Position(u64::MAX), false);
        while let Some(extent) = member.view.reindex_below(below) {
            below = extent.stretch.start;
            match index(&storage, archive.run(&extent.run), extent).await {
                Ok(made) => partial.extend(made),
                Err(error) => {
                    report(Some(error.to_string()));
                    has_failed = true;
                    sleep(POLL_PERIOD).await;
                }
            }
        }
        if !has_failed {
            report(None);
        }
        for mut index in
            std::mem::take(&mut partial).into_iter().filter(|it| member.view.is_archived(it.extent))
        {
            match index.has_block_again(member).await {
                true => member.view.drop_archived_index(index.extent),
                false => partial.push(index),
            }
        }
        sleep(POLL_PERIOD).await;
    }
}

impl Partial {
    async fn has_block_again(&mut self, member: &Member) -> bool {
        if Instant::now() < self.probe_at {
            return false;
        }
        for start in &self.blocks {
            if self.run.block(member.config.mapped_file_size_commit_log, *start).await.is_ok() {
                return true;
            }
        }
        self.probe_at = Instant::now() + self.made_at.elapsed().min(PROBE_PAUSE_MAX);
        false
    }
}

async fn index(
    storage: &Storage,
    run: Run,
    extent: Reindexing,
) -> Result<Option<Partial>, Failure> {
    let (segment_bytes, stretch) =
        (storage.member.config.mapped_file_size_commit_log, extent.stretch.clone());
    let Err(flaw) = index_without(&[], &run, segment_bytes, extent).await? else { return Ok(None) };
    let loss =
        Loss::around(&run, segment_bytes, stretch.start.0..stretch.end.0, &storage.keys).await;
    let Loss { blocks, messages, .. } = loss.ok().filter(|it| !it.blocks.is_empty()).ok_or(flaw)?;
    let Some(mut extent) =
        storage.member.view.reindex_below(stretch.end).filter(|it| it.stretch == stretch)
    else {
        return Ok(None);
    };
    extent.leave_out(messages);
    index_without(&blocks, &run, segment_bytes, extent).await??;
    Ok(Some(Partial {
        extent: stretch.start,
        run,
        blocks,
        made_at: Instant::now(),
        probe_at: Instant::now(),
    }))
}

/// Builds and installs an index, skipping the `lost` blocks. Fails if any other block is missing or corrupt.
async fn index_without(
    lost: &[u64],
    run: &Run,
    segment_bytes: u64,
    mut extent: Reindexing,
) -> Result<Checked<()>, Failure> {
    let stretch = extent.stretch.clone();
    // The extent's first records may belong to an entry that begins some blocks earlier.
    let mut first = block_start(segment_bytes, stretch.start.0);
    while !first.is_multiple_of(segment_bytes) {
        match checked(run.block(segment_bytes, first).await)? {
            Ok(block) if block.entry_at_or_before(stretch.start).is_some() => break,
            _ => first = block_start(segment_bytes, first - 1),
        }
    }
    let mut walk = run.walk(segment_bytes, first..stretch.end.0);
    while let Some((start, block)) = walk.next().await? {
        let entries = match block {
            _ if lost.contains(&start) => continue,
            Ok(block) => block.entries.into_iter(),
            Err(flaw) => return Ok(Err(flaw)),
        };
        entries
            .filter(|it| it.position < stretch.end && it.end() > stretch.start)
            .try_for_each(|it| extent.take(it))?;
    }
    extent.finish();
    Ok(Ok(()))
}
