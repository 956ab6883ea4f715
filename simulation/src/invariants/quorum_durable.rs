//! When a send is acknowledged, its record is on the disks of a majority, not only in their page caches.
//!
//! Checked at the moment of the acknowledgement, in the data that each simulated disk would keep if power
//! failed then.

use std::path::PathBuf;
use std::sync::Arc;

use raft_log::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use raft_log::fault::SimDisk;
use raftmq_encryption::{ENVELOPE_BYTES, Envelope};
use raftmq_protocol::record::RecordView;

use super::Findings;
use super::one_membership::Memberships;
use crate::machine::{Machine, keys, segments};
use crate::workload::message;

/// A message is acknowledged long before the log has grown by this many segments.
const LATER_SEGMENTS: u64 = 8;
/// An upper bound on a record's size excluding its body.
const AROUND_BYTES_MAX: u64 = 4 << 10;
/// An upper bound on a record's offset within its entry.
const ENTRY_BYTES_MAX: usize = 64 << 10;
const ENTRY_ALIGNMENT_BYTES: usize = 8;
const INVARIANT: &str = "durable on a majority before acknowledged";

/// The disks to check. Clones share them.
#[derive(Clone)]
pub struct QuorumDurable {
    inner: Arc<Inner>,
}

struct Inner {
    /// Each member's machine and the directory of its log.
    logs: Vec<(Machine, PathBuf)>,
    memberships: Memberships,
    segment_bytes: u64,
    body_bytes_max: u64,
    findings: Findings,
}

impl QuorumDurable {
    /// A check of the logs of a group's members.
    pub fn new(
        logs: Vec<(Machine, PathBuf)>,
        memberships: Memberships,
        segment_bytes: u64,
        body_bytes_max: u64,
        findings: Findings,
    ) -> QuorumDurable {
        let inner = Inner { logs, memberships, segment_bytes, body_bytes_max, findings };
        QuorumDurable { inner: Arc::new(inner) }
    }

    /// Checks that these just-acknowledged messages are durable on a quorum, at these positions.
    pub fn acknowledged(&self, messages: &[u64], positions: &[i64]) {
        if messages.len() != positions.len() {
            let what = format!("messages {messages:?} have positions {positions:?}");
            self.inner.findings.report(INVARIANT, what);
        }
        for (message, position) in messages.iter().zip(positions) {
            self.check(*message, *position);
        }
    }

    fn check(&self, message: u64, position: i64) {
        let Inner { logs, memberships, findings, .. } = &*self.inner;
        // A disk that was lost a moment ago counts if it had the record.
        let holds = |number: usize| {
            let (machine, dir) = &logs[number];
            machine.disks().iter().any(|disk| self.holds(disk, dir, message, position))
        };
        if !memberships.is_quorum(holds) {
            let holders = Vec::from_iter((0..logs.len()).filter(|number| holds(*number)));
            let what = format!("message {message} at position {position} is only on {holders:?}");
            findings.report(INVARIANT, what);
        }
    }

    fn holds(&self, disk: &SimDisk, dir: &std::path::Path, message: u64, position: i64) -> bool {
        let Inner { segment_bytes, body_bytes_max, .. } = *self.inner;
        let Ok(at) = u64::try_from(position) else { return false };
        let start = at / segment_bytes * segment_bytes;
        let path = segments::path(disk, dir, start);
        let is_it = |bytes: &[u8]| {
            RecordView::parse(bytes).is_ok_and(|record| {
                record.physical_offset == position
                    && message::number_of(record.body, body_bytes_max) == Some(message)
            })
        };
        let end = (at - start + body_bytes_max + AROUND_BYTES_MAX).min(segment_bytes);
        let held = disk.durable(&path, 0..end, |bytes| {
            let (before, record) = bytes.split_at(bytes.len().min((at - start) as usize));
            is_it(record) || decrypted(before, start, record).is_some_and(|plain| is_it(&plain))
        });
        held.unwrap_or_else(|| self.gave_up(disk, dir, start))
    }

    /// Whether retention has removed the segment because the disk was full. That may happen between a commit
    /// and its acknowledgement. The oldest segments go first, so a later one exists then.
    fn gave_up(&self, disk: &SimDisk, dir: &std::path::Path, start: u64) -> bool {
        let segment = |nth| segments::path(disk, dir, start + nth * self.inner.segment_bytes);
        let is_there = |nth| disk.content(&segment(nth)).is_some();
        !is_there(0) && (1..=LATER_SEGMENTS).any(is_there)
    }
}

/// Decrypts a part of an entry. `before` are the bytes before it in the segment that begins at `start`.
fn decrypted(before: &[u8], start: u64, part: &[u8]) -> Option<Vec<u8>> {
    let is_header = |at: &usize| {
        at.is_multiple_of(ENTRY_ALIGNMENT_BYTES)
            && EntryHeader::decode(&before[*at..])
                .is_ok_and(|(it, _)| it.position == start + *at as u64)
    };
    let earliest = before.len().saturating_sub(ENTRY_BYTES_MAX);
    let payload =
        &before[(earliest..before.len()).rfind(is_header)? + ENTRY_HEADER_BYTES as usize..];
    let (envelope, mut plain) = (Envelope::of(payload).ok()?, part.to_vec());
    keys::ALL.decrypt_part(&envelope, (payload.len() - ENVELOPE_BYTES) as u64, &mut plain).ok()?;
    Some(plain)
}
