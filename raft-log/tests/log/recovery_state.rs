//! The recovery state that a log reports across restarts, data loss and crashes.

use std::path::Path;

use raft::Storage as _;
use raft::eraftpb::{Entry, HardState};
use raft_log::fault::{Loss, SimDisk};
use raft_log::{Log, LogOptions, Past, RecoveryState, SEGMENT_BYTES_MIN};

use crate::support::empty::{open, options};

#[test]
fn each_change_of_a_members_recovery_state_survives_power_loss() {
    let past = Past { term: 3, last_term: 2, last_index: 70 };
    let steps = [
        RecoveryState::New,
        RecoveryState::Founding,
        RecoveryState::Lost,
        RecoveryState::Recovering(past),
        RecoveryState::Voter,
    ];
    let disk = SimDisk::new();
    assert_eq!(open(&disk).recovery_state(), RecoveryState::New);
    for pair in steps.windows(2) {
        disk.restart(Loss::All);
        let mut log = open(&disk);
        assert_eq!(log.recovery_state(), pair[0]);
        log.set_recovery_state(pair[1]).unwrap();
        drop(log);
        disk.restart(Loss::All);
        assert_eq!(open(&disk).recovery_state(), pair[1], "durable when it returned");
    }
}

#[test]
fn the_recovery_stage_is_updated_atomically_under_power_loss() {
    for call in 1..=12 {
        let disk = SimDisk::new();
        open(&disk).set_recovery_state(RecoveryState::Lost).unwrap();
        let mut log = open(&disk);
        disk.power_off_at_call(call);
        let changed = log.set_recovery_state(RecoveryState::Voter);
        drop(log);
        disk.restart(Loss::Torn(call));
        let found = open(&disk).recovery_state();
        std::assert_matches!(found, RecoveryState::Lost | RecoveryState::Voter, "{found:?}");
        assert!(changed.is_err() || found == RecoveryState::Voter, "call {call}");
    }
}

#[test]
fn a_log_directory_whose_creation_was_interrupted_by_power_loss_opens_as_a_new_log() {
    for call in 1..=30 {
        let disk = SimDisk::new();
        disk.power_off_at_call(call);
        let options = LogOptions {
            segment_bytes: SEGMENT_BYTES_MIN,
            ..LogOptions::new("cluster", "group", "n0", vec![1, 2, 3])
        };
        let _ = Log::open(disk.clone(), Path::new("/log"), options);
        disk.restart(Loss::Torn(call));
        assert_eq!(open(&disk).recovery_state(), RecoveryState::New, "call {call}");
    }
}

#[test]
fn a_corrupt_or_missing_hard_state_forces_recovery_but_keeps_the_log() {
    for damage in ["both slots", "no file"] {
        let disk = SimDisk::new();
        let mut log = open(&disk);
        log.set_recovery_state(RecoveryState::Voter).unwrap();
        let entry = |index| Entry { index, term: 4, data: vec![7; 10].into(), ..Entry::default() };
        log.append(&[entry(1), entry(2)]).unwrap();
        log.set_hard_state(HardState { term: 6, vote: 2, commit: 2, ..HardState::default() });
        log.begin_sync().wait().unwrap();
        drop(log);
        let path = Path::new("/log/hard-state");
        match damage {
            "both slots" => assert!(disk.flip_bit(path, 20, 3) && disk.flip_bit(path, 4116, 3)),
            _ => raft_log::Disk::remove(&disk, path).unwrap(),
        }
        let log = open(&disk);
        assert_eq!(log.recovery_state(), RecoveryState::Lost, "{damage}");
        let state = log.initial_state().unwrap().hard_state;
        assert_eq!((state.term, state.vote, log.last_index().0), (4, 0, 2), "{damage}");
        drop(log);
        assert_eq!(open(&disk).recovery_state(), RecoveryState::Lost, "{damage}, once more");
    }
}

fn open_in(boot: &str, disk: &SimDisk) -> Log<SimDisk> {
    let options = LogOptions { boot: boot.to_owned(), ..options() };
    Log::open(disk.clone(), Path::new("/log"), options).unwrap()
}

#[test]
fn acks_before_fsync_force_recovery_after_a_reboot_but_not_a_process_restart() {
    let disk = SimDisk::new();
    let mut log = open_in("first", &disk);
    log.answer_unsynced(true).unwrap();
    drop(log);
    assert_eq!(
        open_in("second", &disk).recovery_state(),
        RecoveryState::New,
        "it promised nothing yet"
    );
    let mut log = open_in("first", &disk);
    log.set_recovery_state(RecoveryState::Voter).unwrap();
    log.answer_unsynced(true).unwrap();
    drop(log);
    disk.restart(Loss::Nothing);
    assert_eq!(
        open_in("first", &disk).recovery_state(),
        RecoveryState::Voter,
        "the page cache survived"
    );
    disk.restart(Loss::All);
    assert_eq!(open_in("second", &disk).recovery_state(), RecoveryState::Doubtful);
    assert_eq!(
        open_in("second", &disk).recovery_state(),
        RecoveryState::Doubtful,
        "until it is told more"
    );
    let mut log = open_in("second", &disk);
    log.answer_unsynced(true).unwrap();
    log.set_recovery_state(RecoveryState::Recovering(Past::default())).unwrap();
    drop(log);
    assert_eq!(
        open_in("third", &disk).recovery_state(),
        RecoveryState::Lost,
        "it went on after that past"
    );
}

#[test]
fn a_member_that_stopped_acking_before_fsync_is_still_a_voter_after_a_reboot() {
    let disk = SimDisk::new();
    let mut log = open_in("first", &disk);
    log.set_recovery_state(RecoveryState::Voter).unwrap();
    log.answer_unsynced(true).unwrap();
    log.answer_unsynced(false).unwrap();
    drop(log);
    disk.restart(Loss::All);
    assert_eq!(open_in("second", &disk).recovery_state(), RecoveryState::Voter);
    assert_eq!(open_in("", &disk).recovery_state(), RecoveryState::Voter);
}

#[test]
fn an_unknown_or_corrupt_boot_id_forces_recovery_after_unsynced_acks() {
    for (boot, damaged) in [("", false), ("first", true)] {
        let disk = SimDisk::new();
        let mut log = open_in(boot, &disk);
        log.set_recovery_state(RecoveryState::Voter).unwrap();
        log.answer_unsynced(true).unwrap();
        drop(log);
        disk.restart(Loss::All);
        assert!(!damaged || disk.flip_bit(Path::new("/log/unsynced"), 4, 3));
        assert_eq!(open_in(boot, &disk).recovery_state(), RecoveryState::Doubtful, "{boot:?}");
    }
}

#[test]
fn a_member_that_acked_before_fsync_still_needs_recovery_after_a_second_power_loss() {
    for call in 1..=16 {
        let disk = SimDisk::new();
        let mut log = open_in("first", &disk);
        log.set_recovery_state(RecoveryState::Voter).unwrap();
        log.answer_unsynced(true).unwrap();
        drop(log);
        disk.restart(Loss::All);
        disk.power_off_at_call(call);
        let mut options = LogOptions::new("cluster", "group", "n0", vec![1, 2, 3]);
        options.segment_bytes = SEGMENT_BYTES_MIN;
        options.boot = "second".to_owned();
        if let Ok(mut log) = Log::open(disk.clone(), Path::new("/log"), options) {
            assert_eq!(log.recovery_state(), RecoveryState::Doubtful);
            let _ = log.answer_unsynced(true);
        }
        disk.restart(Loss::Torn(call));
        assert_eq!(
            open_in("third", &disk).recovery_state(),
            RecoveryState::Doubtful,
            "call {call}"
        );
    }
}
