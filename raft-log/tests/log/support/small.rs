//! A log of the smallest segments, and entries whose bytes depend on index and term.

use bytes::Bytes;
use raft::eraftpb::Entry;
use raft_log::{LogOptions, SEGMENT_BYTES_MIN};

pub const DIR: &str = "/log";

pub fn options() -> LogOptions {
    LogOptions {
        segment_bytes: SEGMENT_BYTES_MIN,
        // A tiny tail cache, so that most reads go to files.
        tail_bytes_max: 6000,
        prepare_ahead_bytes: SEGMENT_BYTES_MIN / 2,
        ..LogOptions::new("cluster", "group", "n0", vec![1, 2, 3])
    }
}

pub fn entry(index: u64, term: u64, payload_bytes: usize) -> Entry {
    let payload: Vec<u8> =
        (0..payload_bytes).map(|at| (at as u64 ^ (index * 3) ^ (term * 7)) as u8).collect();
    Entry { index, term, data: Bytes::from(payload), ..Entry::default() }
}
