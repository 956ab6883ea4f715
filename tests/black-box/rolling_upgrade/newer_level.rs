//! The releases without the level's escape refuse entries of level 15 and 16, which both have 15 in their four bits.

#[path = "../smoke/newer_level/store.rs"]
mod store;

use std::os::unix::process::ExitStatusExt as _;

use bytes::Bytes;
use raft_log::LogIndex;
use rustix::process::Signal;

use self::store::{Ending, NEWER_FORMAT_EXIT_CODE, Store};
use super::{LAST, released};

/// The last releases without the escape, as `tests/released/prepare` names them.
const RELEASES: [&str; 2] = ["level-13", LAST];
const LEVELS: [u32; 2] = [15, 16];

#[test]
fn releases_refuse_a_store_at_an_escaped_level_and_leave_it_unchanged() {
    for program in RELEASES.map(released) {
        for level in LEVELS {
            let store = Store::raised(&program, level, Ending::Stopped);
            let before = store.checksums();
            let mut member = store.spawn(&program, "refusing");
            assert_eq!(member.wait().code(), Some(NEWER_FORMAT_EXIT_CODE), "{}", member.tail());
            assert!(member.said("a newer one has run here"), "{}", member.tail());
            assert_eq!(store.checksums(), before, "{program:?}, level {level}");
        }
    }
}

/// These releases meet the entry only when they apply it. They abort, as at any level above their own.
#[test]
fn releases_stop_at_an_entry_of_an_escaped_level_and_do_not_skip_it() {
    for program in RELEASES.map(released) {
        for level in LEVELS {
            let store = Store::raised(&program, level, Ending::Killed);
            let (payloads_before, checksums_before) = (payloads(&store), store.checksums());
            let mut member = store.spawn(&program, "refusing");
            assert_eq!(member.wait().signal(), Some(Signal::ABORT.as_raw()), "{}", member.tail());
            for reason in ["needs feature level 15,", "a newer version wrote it"] {
                assert!(member.said(reason), "{}", member.tail());
            }
            assert_eq!(store.checksums()["checkpoint"], checksums_before["checkpoint"]);
            assert_eq!(payloads(&store), payloads_before, "{program:?}, level {level}");
        }
    }
}

/// Returns the log's payloads. A member without peers may begin a term before it applies; that entry has none.
fn payloads(store: &Store) -> Vec<(LogIndex, Bytes)> {
    let log = store.open_log();
    let reader = log.reader();
    let entries = reader.entries_between(reader.first_index(), log.last_index(), usize::MAX);
    let entries = entries.unwrap().into_iter().filter(|entry| !entry.payload.is_empty());
    entries.map(|entry| (entry.index, Bytes::copy_from_slice(&entry.payload))).collect()
}
