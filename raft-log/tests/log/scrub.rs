//! Corruption in an open log: a scrub finds it, readers never see it, and only the original entry can replace it. Power
//! may fail during any disk call.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use raft::eraftpb::Entry;
use raft::{GetEntriesContext, Storage, StorageError};
use raft_log::fault::{Loss, SimDisk};
use raft_log::{DamagedEntry, Log, LogError, LogIndex, MendError, Mended, SEGMENT_BYTES_MIN};

use crate::support::{ENTRIES, entry, fill, now, options};

const DIR: &str = "/log";
const STEP_BYTES: u64 = 10_000;

fn open(disk: &SimDisk) -> Log<SimDisk> {
    Log::open(disk.clone(), Path::new(DIR), options("n0")).unwrap()
}

/// Four segments of entries, all durable and committed, the first three with index files.
fn filled() -> SimDisk {
    let disk = SimDisk::new();
    fill(&mut open(&disk));
    disk
}

fn place(log: &Log<SimDisk>, index: u64) -> (PathBuf, u64) {
    let position = log.reader().position_of(LogIndex(index)).unwrap().0;
    let start = position - position % SEGMENT_BYTES_MIN;
    (Path::new(DIR).join(format!("{start:020}")), position - start)
}

/// Scrubs the whole log and returns the indexes of corrupt entries.
fn scrub(log: &Log<SimDisk>) -> Result<Vec<u64>, LogError> {
    let (reader, mut next) = (log.reader(), LogIndex(1));
    while next <= reader.last_index() {
        let step = now(reader.scrub(next, reader.last_index(), STEP_BYTES))?;
        assert!(step.next > next, "a scrub goes on");
        next = step.next;
    }
    Ok(indexes(&reader.damaged()))
}

fn indexes(entries: &[DamagedEntry]) -> Vec<u64> {
    entries.iter().map(|damaged| damaged.index.0).collect()
}

fn mend(log: &Log<SimDisk>, index: u64) -> Result<Mended, MendError> {
    now(log.reader().mend(entry(index), LogIndex(0)))
}

#[test]
fn scrub_detects_corrupt_entries_and_blocks_their_reads_until_repair() {
    let disk = filled();
    let mut log = open(&disk);
    // Append more entries, so that no corruption is at the log's end.
    log.append(&(ENTRIES + 1..=ENTRIES + 9).map(entry).collect::<Vec<_>>()).unwrap();
    log.begin_sync().wait().unwrap();
    let told = Arc::new(AtomicUsize::new(0));
    let telling = Arc::clone(&told);
    log.reader().on_damage(move || {
        telling.fetch_add(1, Ordering::Relaxed);
    });
    assert_eq!(scrub(&log).unwrap(), Vec::<u64>::new());
    let sealed = log.reader().sealed_to().0;
    assert!((100..ENTRIES).contains(&sealed), "three segments are full: {sealed}");

    for (times, (index, at)) in
        [(1, 20), (2, 60), (sealed, 3), (sealed + 1, 47), (70, 48), (71, 500)]
            .into_iter()
            .enumerate()
    {
        let (path, offset) = place(&log, index);
        let before = disk.content(&path).unwrap();
        assert!(disk.flip_bit(&path, offset + at, 6));
        assert_eq!(scrub(&log).unwrap(), vec![index], "byte {at} of entry {index}");
        assert_eq!(scrub(&log).unwrap(), vec![index]);
        assert_eq!(told.load(Ordering::Relaxed), times + 1, "told once each time");

        let reader = log.reader();
        let position = reader.position_of(LogIndex(index)).unwrap();
        let corrupt =
            |error: LogError| std::assert_matches!(error, LogError::Corrupt { .. }, "{error}");
        corrupt(reader.read(position, 8).unwrap_err());
        corrupt(reader.entries_from(position, 1).unwrap_err());
        let waits = log.entries(index, index + 1, None, GetEntriesContext::empty(true));
        assert_eq!(waits, Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable)));
        assert_eq!(log.term(index).unwrap(), entry(index).term, "the index knows the term");
        let next = log.entries(index + 1, index + 2, None, GetEntriesContext::empty(true));
        assert_eq!(next.unwrap(), [entry(index + 1)], "its neighbours are read");

        let other = Entry { term: entry(index).term + 1, ..entry(index) };
        let refused = now(reader.mend(other, LogIndex(ENTRIES))).unwrap_err();
        std::assert_matches!(refused, MendError::OtherEntry(LogIndex(named)) if named == index);
        assert_eq!(mend(&log, index).unwrap(), Mended::Whole);
        assert_eq!(disk.content(&path).unwrap(), before);
        assert!(reader.damaged().is_empty());
        let read = log.entries(index, index + 1, None, GetEntriesContext::empty(true));
        assert_eq!(read.unwrap(), [entry(index)]);
    }
}

#[test]
fn a_read_that_hits_a_corrupt_entry_lists_it_for_repair() {
    let disk = filled();
    let log = open(&disk);
    let (path, offset) = place(&log, 30);
    assert!(disk.flip_bit(&path, offset + 100, 0));
    let from = log.reader().position_of(LogIndex(28)).unwrap();
    assert!(log.reader().entries_from(from, usize::MAX).is_err());
    assert_eq!(log.reader().damaged()[0].index, LogIndex(30));
}

#[test]
fn an_unreadable_page_is_rewritten_once_all_its_entries_are_fetched() {
    let sealed = open(&filled()).reader().sealed_to().0;
    for (index, at) in [(1, 0), (50, 300), (51, 0), (sealed, 100), (sealed + 1, 10)] {
        let disk = filled();
        let log = open(&disk);
        let (path, offset) = place(&log, index);
        let before = disk.content(&path).unwrap();
        assert!(disk.lose_page(&path, offset + at));
        let found = scrub(&log).unwrap();
        assert!(found.contains(&index) && found.len() <= 6, "{found:?}");
        for &damaged in &found {
            let waits = log.entries(damaged, damaged + 1, None, GetEntriesContext::empty(true));
            assert_eq!(waits, Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable)));
        }
        let outcomes: Vec<Mended> =
            found.iter().rev().map(|&damaged| mend(&log, damaged).unwrap()).collect();
        let (last, others) = outcomes.split_last().unwrap();
        assert!(others.iter().all(|mended| *mended == Mended::Waits), "{outcomes:?} of {found:?}");
        assert_eq!(*last, Mended::Whole);
        assert!(!disk.has_lost_pages(&path), "entry {index}");
        assert_eq!(disk.content(&path).unwrap(), before);
        assert_eq!(scrub(&log).unwrap(), Vec::<u64>::new());
        let read = log.entries(index, index + 1, None, GetEntriesContext::empty(true));
        assert_eq!(read.unwrap(), [entry(index)]);
    }
}

#[test]
fn repairing_one_entry_of_an_unreadable_page_queues_its_other_entries_for_repair() {
    let disk = filled();
    let (path, offset) = place(&open(&disk), 50);
    assert!(disk.lose_page(&path, offset));
    let all = scrub(&open(&disk)).unwrap();
    assert!(all.len() > 4, "{all:?}");
    for &one in &all {
        let log = open(&disk);
        let reader = log.reader();
        let (index, missing) = (LogIndex(one), || indexes(&log.reader().missing()));
        assert_eq!(now(reader.scrub(index, index, 1)).unwrap().next, LogIndex(one + 1));
        assert_eq!(missing(), [one]);
        assert_eq!(mend(&log, one).unwrap(), Mended::Waits);
        assert_eq!(indexes(&reader.damaged()), all, "entry {one} was given");
        let others: Vec<u64> = all.iter().copied().filter(|&other| other != one).collect();
        assert_eq!(missing(), others, "entry {one} was given");
    }
}

#[test]
fn online_repair_of_an_unreadable_page_survives_power_loss() {
    for nth in 1.. {
        let disk = filled();
        let log = open(&disk);
        let (path, offset) = place(&log, 50);
        let before = disk.content(&path).unwrap();
        assert!(disk.lose_page(&path, offset + 300));
        disk.power_off_at_call(nth);
        let found = scrub(&log).unwrap_or_default();
        let outcome = found.iter().try_for_each(|&index| mend(&log, index).map(drop));
        if !disk.is_powered_off() {
            outcome.unwrap();
            assert!(nth > 5);
            break;
        }
        drop(log);
        disk.restart(Loss::Torn(nth));
        let log = open(&disk);
        for index in scrub(&log).unwrap() {
            mend(&log, index).unwrap();
        }
        assert!(!disk.has_lost_pages(&path), "power lost during call {nth}");
        assert_eq!(disk.content(&path).unwrap(), before, "power lost during call {nth}");
    }
}

#[test]
fn the_scrub_finds_a_repair_that_a_failed_sync_left_only_in_the_page_cache() {
    for is_unreadable in [false, true] {
        let disk = filled();
        let log = open(&disk);
        let (path, offset) = place(&log, 50);
        let before = disk.content(&path).unwrap();
        assert!(match is_unreadable {
            true => disk.lose_page(&path, offset + 300),
            false => disk.flip_bit(&path, offset + 300, 1),
        });
        let found = scrub(&log).unwrap();
        // The repair that makes the page whole is the last one.
        let (last, others) = found.split_last().unwrap();
        others.iter().for_each(|&index| _ = mend(&log, index).unwrap());
        disk.fail_sync(1);
        mend(&log, *last).unwrap_err();
        drop(log);

        disk.restart(Loss::Nothing);
        let log = open(&disk);
        assert_eq!(scrub(&log).unwrap(), found);
        found.iter().for_each(|&index| _ = mend(&log, index).unwrap());
        drop(log);
        disk.restart(Loss::All);
        assert!(!disk.has_lost_pages(&path));
        assert_eq!(disk.content(&path).unwrap(), before);
    }
}

#[test]
fn the_last_page_of_an_idle_log_can_be_repaired() {
    for is_lost in [false, true] {
        let disk = filled();
        let mut log = open(&disk);
        let (path, offset) = place(&log, ENTRIES);
        let before = disk.content(&path).unwrap();
        let last_byte = offset + 47 + entry(ENTRIES).data.len() as u64;
        assert!(if is_lost {
            disk.lose_page(&path, last_byte)
        } else {
            disk.flip_bit(&path, last_byte, 2)
        });
        for index in scrub(&log).unwrap() {
            mend(&log, index).unwrap();
        }
        assert_eq!(log.reader().damaged(), []);
        assert_eq!(disk.content(&path).unwrap(), before);
        log.append(&[entry(ENTRIES + 1)]).unwrap();
        log.begin_sync().wait().unwrap();
        assert_eq!(scrub(&log).unwrap(), Vec::<u64>::new());
    }
}

#[test]
fn an_append_does_not_write_corrupt_bytes_back_over_a_repaired_page() {
    let disk = filled();
    let mut log = open(&disk);
    let (path, offset) = place(&log, ENTRIES);
    assert!(disk.flip_bit(&path, offset + 47 + entry(ENTRIES).data.len() as u64, 2));
    for index in ENTRIES + 1..=ENTRIES + 2 {
        log.append(&[Entry { data: vec![1].into(), ..entry(index) }]).unwrap();
        log.begin_sync().wait().unwrap();
        if index == ENTRIES + 1 {
            assert_eq!(scrub(&log).unwrap(), vec![ENTRIES]);
            assert_eq!(mend(&log, ENTRIES).unwrap(), Mended::Whole);
        }
    }
    assert_eq!(scrub(&log).unwrap(), Vec::<u64>::new());
}

#[test]
fn truncating_a_corrupt_entry_removes_it_from_the_repair_list() {
    let disk = filled();
    let mut log = open(&disk);
    log.append(&(ENTRIES + 1..=ENTRIES + 30).map(entry).collect::<Vec<_>>()).unwrap();
    log.begin_sync().wait().unwrap();
    let (path, offset) = place(&log, ENTRIES + 5);
    assert!(disk.flip_bit(&path, offset + 60, 2));
    assert_eq!(scrub(&log).unwrap(), vec![ENTRIES + 5]);
    let other = Entry { term: 9, ..entry(ENTRIES + 2) };
    log.append(&[other]).unwrap();
    assert!(log.reader().damaged().is_empty());
}

#[test]
fn online_repair_of_a_corrupt_entry_survives_power_loss() {
    for (index, at) in [(40, 12), (41, 300), (ENTRIES, 60)] {
        let before = filled().content(&place(&open(&filled()), index).0).unwrap();
        for nth in 1.. {
            let disk = filled();
            let log = open(&disk);
            let (path, offset) = place(&log, index);
            assert!(disk.flip_bit(&path, offset + at, 1));
            disk.power_off_at_call(nth);
            let found = scrub(&log);
            let outcome = mend(&log, index);
            if !disk.is_powered_off() {
                assert_eq!(found.unwrap(), vec![index]);
                outcome.unwrap();
                assert!(nth > 5);
                break;
            }
            drop(log);
            disk.restart(Loss::Torn(nth));
            // Startup reads the newest segment, and finds the damage if it is still there.
            let Ok(log) = Log::open(disk.clone(), Path::new(DIR), options("n0")) else {
                assert!(index == ENTRIES && disk.flip_bit(&path, offset + at, 1));
                assert_eq!(disk.content(&path).unwrap(), before, "power lost during call {nth}");
                continue;
            };
            let left = scrub(&log).unwrap();
            assert!(left.is_empty() || left == [index], "{left:?}");
            mend(&log, index).unwrap();
            assert_eq!(disk.content(&path).unwrap(), before, "power lost during call {nth}");
        }
    }
}
