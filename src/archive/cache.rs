//! Keeps the blocks in memory from which consumers read, and fetches those that they ask for.
//!
//! A reader never waits here. It is told that its block is not there, and asks again.
//!
//! Invariant: memory holds at most the budget, or one block that is larger, and the blocks that are being fetched.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use raft_log::{Position, StoredEntry};
use tokio::sync::Notify;
use tokio::time::{Duration, sleep};

use crate::{Archive, ArchiveError, Block, block_end, block_start};

const DOWNLOADS_MAX: usize = 4;
/// Readers ask again, so wishes beyond this are dropped.
const WANTED_MAX: usize = 64;
/// So many blocks are fetched ahead of a reader that comes from the block before.
const AHEAD_BLOCKS: usize = 4;
/// A block that could not be fetched is not asked for during this time.
const FAILURE_PAUSE: Duration = Duration::from_millis(200);

/// A run, and a block's first position.
type Key = (Arc<str>, u64);

/// See the module.
pub struct BlockCache {
    archive: Archive,
    segment_bytes: u64,
    bytes_max: usize,
    content: Mutex<Content>,
    wished: Notify,
}

#[derive(Default)]
struct Content {
    blocks: BTreeMap<Key, Kept>,
    bytes: usize,
    /// Counts the uses of blocks.
    uses: u64,
    wanted: VecDeque<Key>,
    fetching: BTreeSet<Key>,
    /// The outcome of the last fetch, if it failed.
    failure: Option<ArchiveError>,
}

struct Kept {
    block: Block,
    bytes: usize,
    last_use: u64,
    /// A reader has used it, and the blocks behind it were asked for.
    was_read: bool,
}

impl Content {
    fn is_known(&self, key: &Key) -> bool {
        self.blocks.contains_key(key) || self.fetching.contains(key) || self.wanted.contains(key)
    }

    fn keep(&mut self, key: Key, block: Block, bytes_max: usize) {
        let bytes = block.bytes();
        while self.bytes + bytes > bytes_max {
            let oldest = self.blocks.iter().min_by_key(|(_, kept)| kept.last_use);
            let Some(oldest) = oldest.map(|(key, _)| key.clone()) else { break };
            self.bytes -= self.blocks.remove(&oldest).map_or(0, |kept| kept.bytes);
        }
        self.bytes += bytes;
        self.uses += 1;
        self.blocks.insert(key, Kept { block, bytes, last_use: self.uses, was_read: false });
    }
}

impl BlockCache {
    /// An empty cache. Nothing is fetched unless [`BlockCache::serve`] runs.
    pub fn new(archive: Archive, segment_bytes: u64, bytes_max: usize) -> BlockCache {
        let (content, wished) = (Mutex::default(), Notify::new());
        BlockCache { archive, segment_bytes, bytes_max, content, wished }
    }

    /// The memory that the blocks take.
    pub fn bytes(&self) -> usize {
        self.content.lock().bytes
    }

    /// Why the last fetch failed, if it did.
    pub fn failure(&self) -> Option<ArchiveError> {
        self.content.lock().failure.clone()
    }

    /// The last entry that begins at or before a position, in a run that has blocks up to `until`. None while its block
    /// is not in memory.
    pub fn entry_at_or_before(
        &self,
        run: &Arc<str>,
        until: Position,
        position: Position,
    ) -> Option<StoredEntry> {
        let content = &mut *self.content.lock();
        let mut start = block_start(self.segment_bytes, position.0);
        loop {
            let key = (Arc::clone(run), start);
            content.uses += 1;
            let Some(kept) = content.blocks.get_mut(&key) else {
                if !content.is_known(&key) {
                    content.wanted.push_front(key);
                    content.wanted.truncate(WANTED_MAX);
                    self.wished.notify_one();
                }
                return None;
            };
            kept.last_use = content.uses;
            if let Some(entry) = kept.block.entry_at_or_before(position).cloned() {
                if !std::mem::replace(&mut kept.was_read, true) {
                    self.read_ahead(content, key, until);
                }
                return Some(entry);
            }
            // A segment begins with an entry, so this ends within the segment.
            start = block_start(self.segment_bytes, start.checked_sub(1)?);
        }
    }

    fn read_ahead(&self, content: &mut Content, (run, mut start): Key, until: Position) {
        let before = start.checked_sub(1).map(|at| block_start(self.segment_bytes, at));
        if !before.is_some_and(|before| content.blocks.contains_key(&(Arc::clone(&run), before))) {
            return;
        }
        for _ in 0..AHEAD_BLOCKS {
            start = block_end(self.segment_bytes, start);
            let key = (Arc::clone(&run), start);
            if start < until.0 && content.wanted.len() < WANTED_MAX && !content.is_known(&key) {
                content.wanted.push_back(key);
                self.wished.notify_one();
            }
        }
    }

    /// Fetches the blocks that readers ask for. Never returns.
    pub async fn serve(&self) {
        let mut downloads = FuturesUnordered::new();
        loop {
            while downloads.len() < DOWNLOADS_MAX
                && let Some(key) = self.next_wanted()
            {
                downloads.push(self.fetch(key));
            }
            tokio::select! {
                biased;
                Some(()) = downloads.next() => {}
                () = self.wished.notified() => {}
            }
        }
    }

    fn next_wanted(&self) -> Option<Key> {
        let mut content = self.content.lock();
        let key = content.wanted.pop_front()?;
        content.fetching.insert(key.clone());
        Some(key)
    }

    async fn fetch(&self, key: Key) {
        let fetched = self.archive.run(&key.0).block(self.segment_bytes, key.1).await;
        let failure = fetched.as_ref().err().cloned();
        let former = std::mem::replace(&mut self.content.lock().failure, failure.clone());
        if let Some(error) = failure {
            if former.is_none() {
                tracing::warn!(%error, "archived messages cannot be read now");
            }
            sleep(FAILURE_PAUSE).await;
        }
        let mut content = self.content.lock();
        content.fetching.remove(&key);
        if let Ok(block) = fetched {
            content.keep(key, block, self.bytes_max);
        }
    }
}
