//! Makes the indexes again that this member lacks of archived messages. It reads their part of the log for that.

use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use raftmq_archive::{Archive, Block, block_end, block_start};
use raftmq_engine::Reindexing;
use tokio::time::{Duration, sleep};

use super::note;
use crate::broker::core::Core;

const POLL_PERIOD: Duration = Duration::from_millis(200);
const DOWNLOADS_MAX: usize = 4;

/// Runs as long as the broker does.
pub(super) async fn run(core: Arc<Core>, archive: Archive) {
    let segment_bytes = core.config.mapped_file_size_commit_log;
    loop {
        let outcome = match core.view.reindex() {
            Some(extent) => Some(index(&archive, segment_bytes, extent).await),
            None => None,
        };
        let goes_on = matches!(outcome, Some(Ok(())));
        let failure = outcome.and_then(Result::err).map(|error| error.to_string());
        let what = "archived messages cannot be indexed";
        note(&mut core.storage.status.lock().reindex_failure, failure, what);
        if !goes_on {
            sleep(POLL_PERIOD).await;
        }
    }
}

async fn index(
    archive: &Archive,
    segment_bytes: u64,
    mut extent: Reindexing,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let (run, stretch) = (archive.run(&extent.run), extent.stretch.clone());
    let mut take = |block: Block| {
        let overlaps = block.entries.into_iter();
        let mut overlaps =
            overlaps.filter(|it| it.position < stretch.end && it.end() > stretch.start);
        overlaps.try_for_each(|entry| extent.take(entry))
    };
    // The extent's first records may belong to an entry that begins some blocks earlier.
    let mut first = block_start(segment_bytes, stretch.start.0);
    let mut block = run.block(segment_bytes, first).await?;
    while block.entry_at_or_before(stretch.start).is_none() && !first.is_multiple_of(segment_bytes)
    {
        first = block_start(segment_bytes, first - 1);
        block = run.block(segment_bytes, first).await?;
    }
    take(block)?;
    let starts = std::iter::successors(Some(first), |start| Some(block_end(segment_bytes, *start)));
    let starts = Vec::from_iter(starts.skip(1).take_while(|start| *start < stretch.end.0));
    let mut blocks =
        stream::iter(starts).map(|at| run.block(segment_bytes, at)).buffered(DOWNLOADS_MAX);
    while let Some(block) = blocks.next().await {
        take(block?)?;
    }
    extent.finish();
    Ok(())
}
