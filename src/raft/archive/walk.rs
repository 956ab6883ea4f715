//! Reads the blocks of an archive run in order, with read-ahead.
//!
//! Invariant: a block that is returned continues the one before it, if that one was intact.

use std::collections::VecDeque;
use std::ops::Range;

use tokio::task::JoinHandle;

use crate::run::block_name;
use crate::{ArchiveError, Block, Checked, Head, Mark, Run, block_end, checked};

const AHEAD_BLOCKS: usize = 4;

/// A sequential reader of archive blocks, with read-ahead.
pub struct Walk {
    run: Run,
    segment_bytes: u64,
    /// The position range of the blocks not yet requested.
    left: Range<u64>,
    asked: VecDeque<(u64, JoinHandle<Result<Block, ArchiveError>>)>,
    tail: Option<Block>,
    passed: Option<Mark>,
}

impl Run {
    /// Returns a reader for the blocks that start in a position range, which must begin at a block boundary.
    pub fn walk(&self, segment_bytes: u64, left: Range<u64>) -> Walk {
        Walk {
            run: self.clone(),
            segment_bytes,
            left,
            asked: VecDeque::new(),
            tail: None,
            passed: None,
        }
    }
}

impl Head {
    /// Returns a reader for the blocks from `from` on, followed by the tail. They must chain to `before`, if given.
    pub fn walk(&self, from: u64, before: Option<Mark>) -> Walk {
        let mut walk = self.run.walk(self.manifest.segment_bytes, from..self.manifest.blocks_end);
        (walk.tail, walk.passed) = (Some(self.tail.clone()), before);
        walk
    }
}

impl Walk {
    /// Returns the next block's start position, with the block or the error if it is missing or corrupt.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn next(&mut self) -> Result<Option<(u64, Checked<Block>)>, ArchiveError> {
        let segment_bytes = self.segment_bytes;
        while self.asked.len() < AHEAD_BLOCKS && !self.left.is_empty() {
            let (run, start) = (self.run.clone(), self.left.start);
            let read = tokio::spawn(async move { run.block(segment_bytes, start).await });
            self.asked.push_back((start, read));
            self.left.start = block_end(segment_bytes, start);
        }
        let (start, read) = match self.asked.front_mut() {
            Some((start, read)) => {
                (*start, read.await.map_err(|error| ArchiveError::Store(error.to_string()))?)
            }
            None => match self.tail.take() {
                Some(tail) => (self.left.end, Ok(tail)),
                None => return Ok(None),
            },
        };
        self.asked.pop_front();
        let block = checked(read)?.and_then(|block| match self.passed {
            Some(passed) if passed != block.before => {
                let name = self.run.path(&block_name(segment_bytes, start));
                Err(ArchiveError::damaged(&name, "it does not continue the entries before it"))
            }
            _ => Ok(block),
        });
        self.passed = block.as_ref().ok().map(|block| block.last);
        Ok(Some((start, block)))
    }
}

impl Drop for Walk {
    fn drop(&mut self) {
        self.asked.iter().for_each(|(_, read)| read.abort());
    }
}
