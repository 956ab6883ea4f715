//! The tail cache's memory accounting is accurate, whatever buffers the entries arrived in.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use raft::eraftpb::Entry;
use raft_log::{ENTRY_MEMORY_BYTES, Log, LogIndex, LogOptions, RealDisk};

fn open(dir: &Path, tail_bytes_max: usize) -> Log<RealDisk> {
    let mut options = LogOptions::new("cluster", "group", "n0", vec![1, 2, 3]);
    options.segment_bytes = 1 << 20;
    options.tail_bytes_max = tail_bytes_max;
    Log::open(RealDisk::new(), dir, options).unwrap()
}

/// A network receive buffer. Its reference count shows whether the log still retains it.
struct Received(Arc<Vec<u8>>);

impl AsRef<[u8]> for Received {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// Appends an entry whose payload is a slice of a larger buffer, and returns that buffer.
fn append(log: &mut Log<RealDisk>, index: u64, payload_bytes: usize) -> Arc<Vec<u8>> {
    let buffer = Arc::new(vec![index as u8; payload_bytes + 1000]);
    let data = Bytes::from_owner(Received(buffer.clone())).slice(500..500 + payload_bytes);
    log.append(&[Entry { index, term: 1, data, ..Entry::default() }]).unwrap();
    buffer
}

#[test]
fn small_entries_release_their_source_buffers_and_large_ones_are_zero_copy() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), 64 << 20);
    for (index, payload_bytes) in [(1, 0), (2, 1), (3, 100), (4, 4096), (5, 60_000)] {
        let buffer = append(&mut log, index, payload_bytes);
        assert_eq!(Arc::strong_count(&buffer), 1, "{payload_bytes} bytes keep their buffer");
    }
    let buffer = append(&mut log, 6, 300_000);
    let held = log.reader().in_memory(LogIndex(6), LogIndex(6)).unwrap();
    assert_eq!(held[0].payload.as_ptr(), buffer[500..].as_ptr(), "a large payload was copied");
}

#[test]
fn the_tail_cache_stays_within_its_memory_budget_with_tiny_entries() {
    const MOST: usize = 100 * ENTRY_MEMORY_BYTES;
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), MOST);
    for index in 1..=1000 {
        append(&mut log, index, 10);
        log.begin_sync().wait().unwrap();
    }
    assert!((MOST / 2..=MOST).contains(&log.tail_bytes()), "{} bytes", log.tail_bytes());
    let kept = log.reader().in_memory(LogIndex(901), LogIndex(1000));
    assert!(kept.is_none(), "more entries than the budget has room for");
    assert_eq!(log.reader().in_memory(LogIndex(950), LogIndex(1000)).unwrap().len(), 51);
}
