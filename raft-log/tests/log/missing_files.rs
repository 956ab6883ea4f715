//! A log whose files were deleted keeps what is intact, and gets its first segments back while it is in use.

use std::path::{Path, PathBuf};

use raft_log::fault::{Loss, SimDisk};
use raft_log::{
    BoundarySnapshot, Disk, Log, LogIndex, Position, RecoveryState, RefillError, SEGMENT_BYTES_MIN,
};

use crate::support::hurt::*;
use crate::support::{ENTRIES, entry, now};

fn start_of(nth: u64) -> Position {
    Position(nth * SEGMENT_BYTES_MIN)
}

fn snapshot_file(nth: u64) -> PathBuf {
    Path::new(DIR).join(format!("{:020}.snapshot", start_of(nth).0))
}

/// A voter's log of four segments, each with its snapshot.
fn with_snapshots() -> SimDisk {
    let disk = filled("n0");
    let mut log = open(&disk, "n0");
    log.set_recovery_state(RecoveryState::Voter).unwrap();
    for nth in 1..4 {
        let boundary = log.reader().boundary_before(start_of(nth)).unwrap().unwrap();
        log.snapshots().save(boundary, b"state").unwrap();
    }
    disk
}

fn without(files: impl IntoIterator<Item = PathBuf>) -> SimDisk {
    let disk = with_snapshots();
    files.into_iter().for_each(|file| disk.remove(&file).unwrap());
    disk.sync_dir(Path::new(DIR)).unwrap();
    disk
}

fn segments(range: std::ops::Range<u64>) -> impl Iterator<Item = PathBuf> {
    range.map(|nth| segment(start_of(nth).0))
}

fn snapshot(nth: u64) -> Option<BoundarySnapshot> {
    open(&with_snapshots(), "n0").snapshots().at(start_of(nth)).unwrap()
}

/// Refills the log from a segment on, with entries that `change` may falsify.
fn refill(
    log: &Log<SimDisk>,
    from: u64,
    change: fn(&mut raft::eraftpb::Entry),
) -> Result<(), RefillError> {
    let mut refill = log.reader().refill(snapshot(from));
    let (first, last) = refill.wanted().into_inner();
    let mut entries = Vec::from_iter((first.0..=last.0).map(entry));
    change(&mut entries[3]);
    for some in entries.chunks(20) {
        refill = now(refill.add(some.to_vec()))?;
    }
    now(refill.finish())
}

fn assert_reads_to_the_end(log: &Log<SimDisk>) {
    let reader = log.reader();
    for index in reader.first_index().0..=ENTRIES {
        let read = reader.entries_between(LogIndex(index), LogIndex(index), 1).unwrap();
        assert_eq!(read[0].payload, entry(index).data, "entry {index}");
    }
}

#[test]
fn refilled_segments_equal_the_deleted_ones_and_survive_a_power_loss() {
    let disk = without(segments(0..3));
    let log = open(&disk, "n0");
    for from in [2, 0] {
        refill(&log, from, |_| {}).unwrap();
        assert_eq!(log.first_position(), start_of(from));
        assert_reads_to_the_end(&log);
    }
    drop(log);
    disk.restart(Loss::All);
    assert_eq!(open(&disk, "n0").first_position(), start_of(0));
    assert_eq!(log_bytes(&disk), log_bytes(&with_snapshots()));
}

#[test]
fn entries_of_another_log_are_refused_and_leave_no_file() {
    let disk = without(segments(0..3));
    let log = open(&disk, "n0");
    let files = disk.list(Path::new(DIR)).unwrap();
    let changes: [fn(&mut raft::eraftpb::Entry); 3] =
        [|it| it.term += 1, |it| it.index += 1, |it| it.data = vec![0; 60_000].into()];
    for change in changes {
        std::assert_matches!(refill(&log, 1, change), Err(RefillError::OtherLog));
        assert_eq!(
            (log.first_position(), &disk.list(Path::new(DIR)).unwrap()),
            (start_of(3), &files)
        );
    }
}

#[test]
fn a_power_loss_during_a_refill_leaves_a_contiguous_log() {
    for nth in 1.. {
        let disk = without(segments(0..3));
        let log = open(&disk, "n0");
        // Most calls write one entry each, so those are sampled.
        disk.power_off_at_call(if nth < 8 { nth * 10 } else { nth + 70 });
        let outcome = refill(&log, 1, |_| {});
        let is_done = !disk.is_powered_off();
        disk.keep_power();
        drop(log);
        disk.restart(Loss::Torn(nth));
        let log = open(&disk, "n0");
        assert_reads_to_the_end(&log);
        assert!(outcome.is_err() || log.first_position() == start_of(1), "call {nth}");
        if is_done {
            assert!(outcome.is_ok() && nth > 20, "{outcome:?} after {nth}");
            break;
        }
    }
}

#[test]
fn a_log_without_its_first_snapshot_keeps_its_segments_and_takes_a_peers_copy() {
    let disk = without(segments(0..1).chain([snapshot_file(1)]));
    let log = open(&disk, "n0");
    let (reader, copy) = (log.reader(), snapshot(1).unwrap());
    assert_eq!(reader.lost_snapshot(), Some(start_of(1)));
    assert_reads_to_the_end(&log);
    now(reader.renew_snapshot(copy.encoded().to_vec().into())).unwrap();
    assert_eq!((reader.lost_snapshot(), reader.start()), (None, copy.boundary));
}

#[test]
fn a_member_without_its_last_segment_or_without_any_counts_as_lost() {
    let disk = without(segments(3..4));
    assert!(damaged(&disk).is_lost().unwrap());
    assert!(!damaged(&without(segments(1..2))).is_lost().unwrap(), "later entries prove a repair");
    // The fifth is the prepared one.
    let log = open(&without(segments(0..5)), "n0");
    assert_eq!((log.recovery_state(), log.last_index()), (RecoveryState::Lost, LogIndex(0)));
}
