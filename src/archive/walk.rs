//! Reads the entries of a run in their order, some blocks ahead.
//!
//! Invariant: every block that is returned continues the one before it.

use std::collections::VecDeque;

use tokio::task::JoinHandle;

use crate::run::block_name;
use crate::{ArchiveError, Block, Head, Mark, Point, block_end};

const AHEAD_BLOCKS: usize = 4;

/// See the module.
pub struct Walk<'a> {
    head: &'a Head,
    /// The first block that was not asked for.
    next: u64,
    asked: VecDeque<(u64, JoinHandle<Result<Block, ArchiveError>>)>,
    passed: Mark,
    is_over: bool,
}

impl Head {
    /// The entries from a point to the run's end.
    pub fn walk(&self, from: &Point) -> Walk<'_> {
        let (next, passed) = (from.position(), from.manifest.end);
        Walk { head: self, next, asked: VecDeque::new(), passed, is_over: false }
    }
}

impl Walk<'_> {
    /// The next block and its first position. The last one is the tail.
    ///
    /// # Errors
    /// When a block is missing or damaged, or the store fails.
    pub async fn next(&mut self) -> Result<Option<(u64, Block)>, ArchiveError> {
        let (run, manifest) = (&self.head.run, &self.head.manifest);
        let segment_bytes = manifest.segment_bytes;
        while self.asked.len() < AHEAD_BLOCKS && self.next < manifest.blocks_end {
            let (run, start) = (run.clone(), self.next);
            let read = tokio::spawn(async move { run.block(segment_bytes, start).await });
            self.asked.push_back((start, read));
            self.next = block_end(segment_bytes, start);
        }
        let (start, block) = match self.asked.pop_front() {
            Some((start, read)) => {
                (start, read.await.map_err(|error| ArchiveError::Store(error.to_string()))??)
            }
            None if std::mem::replace(&mut self.is_over, true) => return Ok(None),
            None => (manifest.blocks_end, self.head.tail.clone()),
        };
        if block.before != std::mem::replace(&mut self.passed, block.last) {
            let name = run.path(&block_name(segment_bytes, start));
            return Err(ArchiveError::damaged(&name, "it does not continue the entries before it"));
        }
        Ok(Some((start, block)))
    }
}

impl Drop for Walk<'_> {
    fn drop(&mut self) {
        self.asked.iter().for_each(|(_, read)| read.abort());
    }
}
