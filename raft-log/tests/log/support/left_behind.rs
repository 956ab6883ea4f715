//! A log whose uncommitted suffix was superseded while its member was offline.

use raft::Storage as _;
use raft::eraftpb::{Entry, HardState};
use raft_log::fault::SimDisk;
use raft_log::{Log, LogIndex, RecoveryState};

use super::hurt::{lost_pages, open};
use super::{ENTRIES, entry};

/// The last index of the prefix that the member shares with the group.
pub const SHARED: u64 = 100;
/// The term in which the group went on without this member.
pub const LATER: u64 = 9;

/// Returns the entry that the group committed at an index after the common prefix.
pub fn other(index: u64) -> Entry {
    let data = vec![!index as u8; 300 + (index * 53 % 1900) as usize];
    Entry { index, term: LATER, data: data.into(), ..Entry::default() }
}

/// A disk with all entries, of which only the shared ones are known to be committed.
pub fn left_behind() -> SimDisk {
    let disk = SimDisk::new();
    let mut log = open(&disk, "n0");
    log.append(&(1..=ENTRIES).map(entry).collect::<Vec<_>>()).unwrap();
    log.begin_sync().wait().unwrap();
    let term = entry(ENTRIES).term;
    log.set_hard_state(HardState { term, vote: 1, commit: SHARED - 9, ..HardState::default() });
    log.begin_sync().wait().unwrap();
    disk
}

/// Returns a peer's log: the common prefix, then different entries up to `last`.
pub fn gone_on(last: u64) -> Log<SimDisk> {
    let mut log = open(&SimDisk::new(), "n1");
    let shared = (1..=SHARED).map(entry);
    log.append(&shared.chain((SHARED + 1..=last).map(other)).collect::<Vec<_>>()).unwrap();
    log
}

/// Asserts that the log holds exactly the common prefix and part of one of the two suffixes.
pub fn check_left(disk: &SimDisk, entries: u64, case: &str) {
    let log = open(disk, "n0");
    assert_eq!(log.last_index(), LogIndex(entries), "{case}");
    assert_eq!(log.recovery_state(), RecoveryState::New, "{case}: it forgot nothing");
    let state = log.initial_state().unwrap().hard_state;
    assert!(state.term >= LATER && state.vote == 0, "{case}: {state:?}");
    let held = log.reader().entries_from(log.first_position(), usize::MAX).unwrap();
    let held: Vec<Entry> = held.into_iter().map(Entry::from).collect();
    let (shared, rest) = held.split_at(SHARED as usize);
    assert!(shared.iter().eq((1..=SHARED).map(entry).collect::<Vec<_>>().iter()), "{case}");
    let own = rest.iter().all(|held| *held == entry(held.index));
    let theirs = rest.iter().all(|held| *held == other(held.index));
    assert!(own || theirs, "{case}");
    assert!(!lost_pages(disk), "{case}");
}
