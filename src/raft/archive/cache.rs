//! An in-memory cache of archive blocks for consumers, filled on demand.
//!
//! Readers never block here. On a cache miss they get an error and retry.
//!
//! Invariants: memory use is bounded by the budget (or one larger block) plus the downloads in flight. A block is not
//! evicted until the reader that requested it has had time to retry.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use raft_log::{Position, StoredEntry};
use tokio::sync::Notify;
use tokio::time::{Duration, Instant, sleep};

use crate::{Archive, ArchiveError, Block, block_end, block_start, checked};

const DOWNLOADS_MAX: usize = 4;
/// Maximum length of the download queue. Excess requests are dropped, since readers retry.
const QUEUED_DOWNLOADS_MAX: usize = 64;
/// Number of blocks read ahead for a sequential reader.
const AHEAD_BLOCKS: usize = 4;
/// One request may prefetch at most the cache budget divided by this, so that other readers' blocks stay cached.
const PREFETCH_SHARE: usize = 8;
/// Backoff before a failed block download is retried.
const FAILURE_BACKOFF: Duration = Duration::from_millis(200);
/// How long a requested block is protected from eviction. A waiting request is retried several times in this period.
const PIN_DURATION: Duration = Duration::from_millis(300);
const ROOM_POLL_PERIOD: Duration = Duration::from_millis(10);
/// How long a block is remembered as missing or corrupt. After that it may have been restored or tombstoned.
const FLAW_TTL: Duration = Duration::from_secs(1);
/// How long a block is remembered as tombstoned, and how long a download failure is reported.
const TOMBSTONE_TTL: Duration = Duration::from_secs(60);

/// The reason for a cache miss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Miss {
    /// The block is being downloaded, or is missing or corrupt.
    NotNow,
    /// An operator has declared the block lost with a tombstone.
    GivenUp,
}

/// A cache key: the archive run's name and the block's start position.
type Key = (Arc<str>, u64);

/// An LRU cache of archive blocks, with background downloads.
pub struct BlockCache {
    archive: Archive,
    segment_bytes: u64,
    bytes_max: usize,
    content: Mutex<CacheState>,
    wished: Notify,
}

#[derive(Default)]
struct CacheState {
    blocks: BTreeMap<Key, CachedBlock>,
    bytes: usize,
    /// Access counter that serves as the LRU clock.
    uses: u64,
    wanted: VecDeque<Key>,
    fetching: BTreeSet<Key>,
    /// The blocks in `wanted` or `fetching` that a reader is waiting for. The others are read-ahead.
    awaited: BTreeSet<Key>,
    /// Negative cache of missing or corrupt blocks, with expiry times.
    flawed: BTreeMap<Key, (Miss, Instant)>,
    /// The outcome of the last fetch, if it failed.
    failure: Option<(ArchiveError, Instant)>,
}

struct CachedBlock {
    block: Block,
    bytes: usize,
    last_use: u64,
    /// Whether the block has been read, which triggers read-ahead once.
    was_read: bool,
    awaited_until: Option<Instant>,
}

impl CacheState {
    fn is_known(&self, key: &Key) -> bool {
        self.blocks.contains_key(key) || self.fetching.contains(key) || self.wanted.contains(key)
    }

    /// Evicts blocks until `bytes` more fit. Returns false if all remaining blocks are pinned for waiting readers.
    fn make_room(&mut self, bytes: usize, bytes_max: usize) -> bool {
        let now = Instant::now();
        while self.bytes + bytes > bytes_max && !self.blocks.is_empty() {
            let free = self
                .blocks
                .iter()
                .filter(|(_, kept)| kept.awaited_until.is_none_or(|until| until <= now));
            let oldest = free.min_by_key(|(_, kept)| kept.last_use);
            let Some(oldest) = oldest.map(|(key, _)| key.clone()) else { return false };
            self.bytes -= self.blocks.remove(&oldest).map_or(0, |kept| kept.bytes);
        }
        true
    }

    fn keep(&mut self, key: Key, block: Block, bytes: usize) {
        self.bytes += bytes;
        self.uses += 1;
        let awaited_until = self.awaited.contains(&key).then(|| Instant::now() + PIN_DURATION);
        self.blocks.insert(
            key,
            CachedBlock { block, bytes, last_use: self.uses, was_read: false, awaited_until },
        );
    }

    fn request_download(&mut self, key: Key) {
        if !self.is_known(&key) {
            self.wanted.push_front(key.clone());
        }
        self.awaited.insert(key);
        if self.wanted.len() > QUEUED_DOWNLOADS_MAX
            && let Some(dropped) = self.wanted.pop_back()
        {
            self.awaited.remove(&dropped);
        }
    }

    /// Returns the start of the cached block whose entry covers `position`. This avoids fetching the later blocks that
    /// a long entry spans.
    fn covering(&self, run: &Arc<str>, position: Position) -> Option<u64> {
        let mut earlier =
            self.blocks.range((Arc::clone(run), 0)..=(Arc::clone(run), position.0)).rev();
        let (key, entry) = earlier
            .find_map(|(key, kept)| Some((key, kept.block.entry_at_or_before(position)?)))?;
        (position < entry.end()).then_some(key.1)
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

    /// Why the last fetch failed, if it did so lately.
    pub fn failure(&self) -> Option<ArchiveError> {
        let (error, at) = self.content.lock().failure.clone()?;
        (at.elapsed() < TOMBSTONE_TTL).then_some(error)
    }

    /// The last entry that begins at or before a position, in a run that has blocks up to `until`.
    ///
    /// # Errors
    /// When the entry's block is not cached.
    pub fn entry_at_or_before(
        &self,
        run: &Arc<str>,
        until: Position,
        position: Position,
    ) -> Result<StoredEntry, Miss> {
        let content = &mut *self.content.lock();
        let mut start =
            content.covering(run, position).unwrap_or(block_start(self.segment_bytes, position.0));
        // An intact entry may extend into a missing or corrupt block, so keep searching in earlier blocks.
        let mut flaw = None;
        loop {
            let key = (Arc::clone(run), start);
            content.uses += 1;
            if let Some(kept) = content.blocks.get_mut(&key) {
                (kept.last_use, kept.awaited_until) = (content.uses, None);
                if let Some(entry) = kept.block.entry_at_or_before(position).cloned() {
                    if !std::mem::replace(&mut kept.was_read, true) {
                        self.read_ahead(content, key, until);
                    }
                    return flaw.map_or(Ok(entry), Err);
                }
            } else if let Some((miss, _)) =
                content.flawed.get(&key).filter(|(_, until)| Instant::now() < *until)
            {
                flaw = flaw.filter(|it| *it == Miss::NotNow).or(Some(*miss));
            } else {
                content.request_download(key);
                self.wished.notify_one();
                return Err(Miss::NotNow);
            }
            // Stop at the segment's start, because entries never span segments.
            if start.is_multiple_of(self.segment_bytes) {
                return Err(flaw.unwrap_or(Miss::NotNow));
            }
            start = block_start(self.segment_bytes, start - 1);
        }
    }

    fn read_ahead(&self, content: &mut CacheState, (run, mut start): Key, until: Position) {
        let before = start.checked_sub(1).map(|at| block_start(self.segment_bytes, at));
        if !before.is_some_and(|before| content.blocks.contains_key(&(Arc::clone(&run), before))) {
            return;
        }
        for _ in 0..AHEAD_BLOCKS {
            start = block_end(self.segment_bytes, start);
            if start < until.0 {
                self.queue_prefetch(content, (Arc::clone(&run), start));
            }
        }
    }

    /// Prefetches the blocks that contain these ascending positions, up to the per-request limit.
    pub fn prefetch(&self, run: &Arc<str>, positions: &[Position]) {
        let mut starts =
            Vec::from_iter(positions.iter().map(|it| block_start(self.segment_bytes, it.0)));
        starts.dedup();
        starts
            .truncate(self.bytes_max / PREFETCH_SHARE / block_end(self.segment_bytes, 0) as usize);
        let content = &mut *self.content.lock();
        starts.into_iter().for_each(|start| self.queue_prefetch(content, (Arc::clone(run), start)));
    }

    fn queue_prefetch(&self, content: &mut CacheState, key: Key) {
        if content.wanted.len() < QUEUED_DOWNLOADS_MAX
            && !content.is_known(&key)
            && !content.flawed.contains_key(&key)
        {
            content.wanted.push_back(key);
            self.wished.notify_one();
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
        let run = self.archive.run(&key.0);
        match checked(run.block(self.segment_bytes, key.1).await) {
            Ok(Ok(block)) => {
                self.note(None);
                // No race: there is no `await` between the eviction and the insert, and all downloads run in one task.
                let bytes = block.bytes();
                while !self.content.lock().make_room(bytes, self.bytes_max) {
                    sleep(ROOM_POLL_PERIOD).await;
                }
                self.content.lock().keep(key.clone(), block, bytes);
            }
            Ok(Err(flaw)) => {
                let (miss, memory, failure) = match run.is_given_up(&flaw).await {
                    Ok(true) => (Miss::GivenUp, TOMBSTONE_TTL, None),
                    _ => (Miss::NotNow, FLAW_TTL, Some(flaw)),
                };
                self.note(failure);
                let (now, flawed) = (Instant::now(), &mut self.content.lock().flawed);
                flawed.retain(|_, (_, until)| now < *until);
                flawed.insert(key.clone(), (miss, now + memory));
            }
            Err(error) => {
                self.note(Some(error));
                sleep(FAILURE_BACKOFF).await;
            }
        }
        let mut content = self.content.lock();
        content.fetching.remove(&key);
        content.awaited.remove(&key);
    }

    fn note(&self, failure: Option<ArchiveError>) {
        if let Some(error) = failure.as_ref().filter(|_| self.failure().is_none()) {
            tracing::warn!(%error, "archived messages cannot be read now");
        }
        self.content.lock().failure = failure.map(|error| (error, Instant::now()));
    }
}
