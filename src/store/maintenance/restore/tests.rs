//! Tests the choice of an archive run after clocks that had jumped ahead were corrected.

use std::ops::RangeInclusive;
use std::path::Path;

use bytes::BytesMut;
use raft::eraftpb::Entry;
use raft_log::fault::SimDisk;
use raft_log::{History, Log, LogOptions, Position, SEGMENT_BYTES_MIN};
use raftmq_archive::{Archive, GroupMetadata, Location, Moment, StateFacts, Target};
use raftmq_encryption::Keys;
use raftmq_state_machine::state::{Command, CommandBatch, Kind, LEVEL, RewindTime, payload};

use super::corrected_runs::corrected_runs;

/// The timestamps of entries 1 to 6.
const STORED_MS: [i64; 6] = [10, 900, 901, 20, 30, 40];
const REWIND_INDEX: u64 = 4;

fn log_with_rewind() -> Log<SimDisk> {
    let options =
        LogOptions { segment_bytes: SEGMENT_BYTES_MIN, ..LogOptions::new("c", "g", "n0", vec![1]) };
    let mut log = Log::open(SimDisk::new(), Path::new("/log"), options).unwrap();
    for (index, store_timestamp_ms) in (1..).zip(STORED_MS) {
        let rewind = RewindTime { to_ms: store_timestamp_ms, timers_rolled_to: 0 };
        let command = match index {
            REWIND_INDEX => Kind::RewindTime(rewind).into(),
            _ => Command::raise_level(LEVEL),
        };
        let mut data = BytesMut::new();
        payload::begin(&CommandBatch { commands: vec![command], store_timestamp_ms }, 0, &mut data);
        log.append(&[Entry { index, term: 1, data: data.freeze(), ..Entry::default() }]).unwrap();
    }
    log
}

/// Archives one run for each range of restorable entries, and returns the last index of the chosen run.
async fn chosen(ranges: &[RangeInclusive<usize>], target: Target) -> Option<u64> {
    let directory = tempfile::tempdir().unwrap();
    let archive = Archive::new(Location::Directory(directory.path().to_owned()).store(), "c", "g");
    let (log, history) = (log_with_rewind(), History::founded(7));
    let entries = log.reader().entries_from(Position(0), usize::MAX).unwrap();
    for (first, last) in ranges.iter().map(|range| (*range.start(), *range.end())) {
        let from = Moment { index: first as u64, stored_ms: STORED_MS[first - 1] };
        let start = (SEGMENT_BYTES_MIN, log.reader().start());
        let mut writer = archive.begin((&history, 1), start, (from, from.index), from.stored_ms);
        writer.push_point(StateFacts::default(), None);
        entries[..last].iter().for_each(|entry| writer.push(entry));
        let end = GroupMetadata { last_stored_ms: STORED_MS[last - 1], ..GroupMetadata::default() };
        writer.write(&end).await.unwrap();
    }
    let runs = archive.survey().await.unwrap();
    let runs = corrected_runs(&runs, target, &Keys::default()).await.unwrap();
    Some(runs.choose(target, None).ok()?.pop()?.last().index)
}

#[tokio::test]
async fn a_run_that_begins_at_a_wrong_time_is_restorable_from_the_correction() {
    assert_eq!(chosen(&[3..=6], Target::Time(20)).await, Some(6));
    assert_eq!(chosen(&[3..=6], Target::Time(19)).await, None);
}

#[tokio::test]
async fn a_correction_before_a_run_does_not_extend_its_range() {
    assert_eq!(chosen(&[5..=6], Target::Time(30)).await, Some(6));
    assert_eq!(chosen(&[5..=6], Target::Time(29)).await, None);
}

#[tokio::test]
async fn a_run_that_ends_at_a_wrong_time_does_not_hide_later_entries() {
    let ranges = [1..=3, 3..=6];
    assert_eq!(chosen(&ranges, Target::Last).await, Some(6));
    assert_eq!(chosen(&ranges, Target::Time(30)).await, Some(6));
    assert_eq!(chosen(&ranges, Target::Time(15)).await, Some(3));
}
