//! This version restores the archives of all releases that had one, with tiered storage and encryption.

use std::path::Path;

use super::LIMIT;
use crate::support::cluster::built;
use crate::support::fixtures::{
    self, LEVEL_FLOOR, LEVELS_WITH_ARCHIVES, Member, NO_AUTOMATIC_RAISE, NUMBERED_MESSAGES,
    SECOND_KEY, archive_settings, assert_numbered, send_numbered, with_every_feature,
};
use crate::support::poll;

#[test]
fn archives_of_releases_are_restored_with_tiering_and_a_rotated_key() {
    for level in LEVELS_WITH_ARCHIVES {
        restore_and_check(
            fixtures::unpacked(&format!("archive-level-{level}")).path(),
            LEVEL_FLOOR,
        );
    }
}

#[test]
fn archives_of_releases_are_restored_with_the_data_of_every_feature() {
    for level in LEVELS_WITH_ARCHIVES {
        let folder = fixtures::unpacked(&format!("features-level-{level}"));
        let folder = folder.path();
        for directory in ["store", "disk1", "disk2"] {
            std::fs::remove_dir_all(folder.join(directory)).unwrap();
        }
        restore(folder, &fixtures::feature_settings(folder));
        with_every_feature(built(), folder, NO_AUTOMATIC_RAISE, |member, leader| {
            assert_eq!(member.feature_level(), LEVEL_FLOOR);
            member.await_indexes();
            leader.check_at(level);
        });
        super::check_former_user(folder, level);
    }
}

#[test]
fn the_archive_fixture_generator_writes_a_valid_archive() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (member, mut wire) =
        Member::start(&fixtures::writer(), folder, &archive_settings(folder, 1));
    send_numbered(&mut wire, 0..NUMBERED_MESSAGES / 2);
    let first_key = poll::until("the log is encrypted", LIMIT, || member.fact("encryptionKey"));
    archive_settings(folder, SECOND_KEY);
    poll::until("the key changes", LIMIT, || {
        member.fact("encryptionKey").filter(|key| *key != first_key)
    });
    send_numbered(&mut wire, NUMBERED_MESSAGES / 2..NUMBERED_MESSAGES);
    poll::until("segments leave the disk", LIMIT, || member.fact("tieredBytes"));
    await_archived(&member);
    let level = member.feature_level().max(LEVEL_FLOOR);
    drop(member);
    std::fs::remove_dir_all(folder.join("store")).unwrap();
    fixtures::keep("RAFTMQ_KEEP_ARCHIVE", folder, &["archive"]);
    restore_and_check(folder, level);
}

fn await_archived(member: &Member) {
    poll::until("the archive has the whole log", LIMIT, || {
        member.fact("archiveBehindBytes").filter(|bytes| bytes == "0")
    });
}

/// Verifies the archive and restores it. Returns what the restore printed.
fn restore(folder: &Path, settings: &str) -> String {
    let verified = Member::run_offline(built(), folder, settings, "backup verify");
    assert!(verified.contains("are intact"), "{verified}");
    Member::run_offline(built(), folder, settings, "restore --to last")
}

/// Restores with only the second key, and checks that the member has all messages and goes on with the archive.
fn restore_and_check(folder: &Path, level: u64) {
    let settings = format!("{}{NO_AUTOMATIC_RAISE}", archive_settings(folder, SECOND_KEY));
    let restored = restore(folder, &settings);
    assert!(restored.contains("MiB stay in run"), "{restored}");
    let (member, mut wire) = Member::start(built(), folder, &settings);
    assert_eq!(member.feature_level(), level);
    member.await_indexes();
    assert_numbered(&mut wire, NUMBERED_MESSAGES);
    await_archived(&member);
}
