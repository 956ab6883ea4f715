//! Corruption of synced but uncommitted entries in a sealed segment with a valid index. The log opens, the group's
//! conflicting entries prove that they are superseded, and the log is reopened with a forced scan of that segment.
//! Power may fail during any disk call.

use std::path::Path;

use raft::Storage as _;
use raft_log::fault::{Loss, SimDisk};
use raft_log::{
    Disk, Log, LogError, LogIndex, LogOptions, MendError, Opened, PAGE_BYTES, Position,
    SEGMENT_BYTES_MIN,
};

use crate::support::hurt::*;
use crate::support::left_behind::*;
use crate::support::{ENTRIES, now, options};

/// The outcome of an online repair.
#[derive(Debug, PartialEq)]
enum Met {
    /// No corruption remains.
    Nothing,
    /// The corrupt entry at this position is superseded by a committed one.
    GivenUp(Position),
    /// The peer cannot repair this entry.
    NoHelp(LogIndex),
}

/// Scrubs an open log after its commit index, and repairs it from the peer.
fn mend_open(log: &Log<SimDisk>, peer: &Log<SimDisk>, committed: u64) -> Result<Met, LogError> {
    let (reader, last) = (log.reader(), log.last_index());
    let mut next = LogIndex(log.initial_state().unwrap().hard_state.commit + 1);
    while next <= last {
        next = now(reader.scrub(next, last, 1 << 20))?.next;
    }
    while let Some(damaged) = reader.missing().into_iter().next() {
        let index = damaged.index;
        let fetched = now(peer.reader().fetch(index, index, 1))?;
        let given = fetched.map(raft_entries).unwrap_or_default().pop();
        let Some(given) = given else { return Ok(Met::NoHelp(index)) };
        match now(reader.mend(given, LogIndex(committed))) {
            Ok(_) => {}
            Err(MendError::GivenUp(_)) => return Ok(Met::GivenUp(damaged.position)),
            Err(MendError::Log(error)) => return Err(error),
            Err(_) => return Ok(Met::NoHelp(index)),
        }
    }
    Ok(Met::Nothing)
}

/// Runs the startup repair until the log opens and no entry that Raft reads is corrupt.
fn start(disk: &SimDisk, peer: &Log<SimDisk>, committed: u64) -> Result<(), LogError> {
    let mut doubted = None;
    for _ in 0..9 {
        let options = LogOptions { doubted, ..options("n0") };
        let mut opened = Log::examine(disk.clone(), Path::new(DIR), options)?;
        let log = loop {
            opened = match opened {
                Opened::Whole(log) => break log,
                Opened::Damaged(damaged) => {
                    let mut patch = damaged.patch();
                    fill_patch(&mut patch, peer, committed).unwrap();
                    damaged.mend(patch)?
                }
                Opened::Headless(log) => return Err(log.error()),
            };
        };
        match mend_open(&log, peer, committed)? {
            Met::Nothing => return Ok(()),
            Met::GivenUp(position) => doubted = Some(position),
            Met::NoHelp(index) => panic!("entry {index} is still damaged"),
        }
    }
    panic!("it does not end");
}

/// Returns whether the log opens as intact, trusting its index files.
fn opens(disk: &SimDisk) -> bool {
    matches!(examine(disk).unwrap(), Opened::Whole(_))
}

/// Corrupts a byte of an entry, keeping the index files.
fn flip(disk: &SimDisk, index: u64, offset: u64) {
    let (path, begin) = place(&filled("n0"), index);
    assert!(disk.flip_bit(&path, begin + offset, 5));
}

/// Makes a page of an entry unreadable, keeping the index files.
fn lose_sealed(disk: &SimDisk, index: u64, offset: u64) {
    let (path, begin) = place(&filled("n0"), index);
    assert!(disk.lose_page(&path, begin + offset));
}

/// Returns the last index of the segment in which the group's log diverges.
fn last_of_sealed() -> u64 {
    first_of(&filled("n0"), 3) - 1
}

type Least = fn() -> u64;

/// Corruption cases, each with the minimum entry count after repair.
const GIVEN_UP: &[(&str, Least, Hurt)] = &[
    ("a header, the first of them", || SHARED + 1, |disk| flip(disk, SHARED + 1, 17)),
    ("a payload, the first of them", || SHARED + 1, |disk| flip(disk, SHARED + 1, 300)),
    ("a header, one of them", || SHARED + 4, |disk| flip(disk, SHARED + 6, 17)),
    ("a payload, one of them", || SHARED + 4, |disk| flip(disk, SHARED + 6, 300)),
    ("the last of them in the segment", || SHARED, |disk| flip(disk, last_of_sealed(), 17)),
    ("a page around the first of them", || SHARED + 1, |disk| lose_sealed(disk, SHARED + 1, 0)),
    ("a page within the first of them", || SHARED + 1, |disk| lose_sealed(disk, SHARED + 1, 400)),
    ("a page around one of them", || SHARED + 1, |disk| lose_sealed(disk, SHARED + 6, 0)),
    (
        "some of them and some before",
        || SHARED + 1,
        |disk| (SHARED - 3..=SHARED + 3).for_each(|index| flip(disk, index, 17)),
    ),
    (
        "one of them and one long before",
        || SHARED + 4,
        |disk| [SHARED - 5, SHARED + 6].iter().for_each(|&index| flip(disk, index, 17)),
    ),
    (
        "all pages of the segment from the first of them on",
        || SHARED,
        |disk| {
            let (path, begin) = place(&filled("n0"), SHARED + 1);
            for page in begin / PAGE_BYTES..SEGMENT_BYTES_MIN / PAGE_BYTES {
                assert!(disk.lose_page(&path, page * PAGE_BYTES));
            }
        },
    ),
];

#[test]
fn a_corrupt_divergent_entry_in_a_sealed_segment_does_not_block_startup() {
    let peer = gone_on(ENTRIES);
    for (what, least, hurt) in GIVEN_UP {
        let disk = left_behind();
        drop(open(&disk, "n0"));
        hurt(&disk);
        assert!(opens(&disk), "{what}: the index is sound");
        start(&disk, &peer, ENTRIES).unwrap();
        let entries = open(&disk, "n0").last_index().0;
        assert!((least()..=ENTRIES).contains(&entries), "{what}: {entries}");
        check_left(&disk, entries, what);
    }
}

#[test]
fn discarding_divergent_entries_of_a_sealed_segment_survives_power_loss() {
    let peer = gone_on(ENTRIES);
    for (what, _, hurt) in GIVEN_UP {
        for nth in 1.. {
            let disk = left_behind();
            drop(open(&disk, "n0"));
            hurt(&disk);
            disk.power_off_at_call(nth);
            let outcome = start(&disk, &peer, ENTRIES);
            if !disk.is_powered_off() {
                outcome.unwrap();
                assert!(nth > 20, "{what}: it takes some calls");
                break;
            }
            disk.restart(Loss::Torn(nth));
            let case = format!("{what}, power lost during call {nth}");
            start(&disk, &peer, ENTRIES).unwrap();
            let entries = open(&disk, "n0").last_index().0;
            assert!((SHARED..=ENTRIES).contains(&entries), "{case}: {entries}");
            check_left(&disk, entries, &case);
        }
    }
}

#[test]
fn a_corrupt_entry_that_may_be_committed_is_not_replaced_by_a_conflicting_one() {
    let peer = gone_on(ENTRIES);
    for (disk, committed, case) in [
        (left_behind(), SHARED + 1, "the peer does not know its entry to be committed"),
        (filled("n0"), ENTRIES, "this member knew its own to be committed"),
    ] {
        drop(open(&disk, "n0"));
        flip(&disk, SHARED + 2, 17);
        let bytes = log_bytes(&disk);
        let log = open(&disk, "n0");
        now(log.reader().scrub(LogIndex(SHARED + 2), LogIndex(SHARED + 2), 1)).unwrap();
        let met = mend_open(&log, &peer, committed).unwrap();
        assert_eq!(met, Met::NoHelp(LogIndex(SHARED + 2)), "{case}");
        drop(log);
        assert_eq!(log_bytes(&disk), bytes, "{case}");
    }
}

#[test]
fn rescanning_an_intact_segment_for_suspected_corruption_changes_no_file() {
    let disk = filled("n0");
    drop(open(&disk, "n0"));
    let before = disk.contents();
    for nth in 0..4 {
        let doubted = Some(Position(nth * SEGMENT_BYTES_MIN + 17));
        let log = Log::open(disk.clone(), Path::new(DIR), LogOptions { doubted, ..options("n0") });
        assert_eq!(log.unwrap().last_index(), LogIndex(ENTRIES));
        assert_eq!(disk.contents(), before, "segment {nth}");
    }
}

#[test]
fn a_segment_rescan_uses_the_index_file_to_distinguish_corruption_from_a_torn_tail() {
    let disk = left_behind();
    let index = last_of_sealed() - 2;
    let doubted = Some(open(&disk, "n0").reader().position_of(LogIndex(index)).unwrap());
    flip(&disk, index, 17);
    // The trailers of the earlier segments hold no sync markers.
    disk.remove(&segment(3 * SEGMENT_BYTES_MIN)).unwrap();
    let doubting = LogOptions { doubted, ..options("n0") };
    let opened = Log::examine(disk.clone(), Path::new(DIR), doubting).unwrap();
    let Opened::Damaged(damaged) = opened else { panic!("the damage is not seen") };
    assert_eq!(damaged.damage().before.index, LogIndex(index - 1));
    assert!(damaged.reach() > LogIndex(index));
    drop(damaged);
    forget_indexes(&disk);
    assert!(opens(&disk), "nothing else says that there was more");
}
