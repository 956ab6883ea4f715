//! A log in several directories: written, drained and with a disk replaced, while power may go during any disk call.

use std::path::{Path, PathBuf};

use raft::eraftpb::Entry;
use raft_log::fault::{Loss, SimDisk};
use raft_log::{
    Directories, Disk, Log, LogError, LogIndex, Opened, Patched, Position, RecoveryState,
    SEGMENT_BYTES_MIN, SpreadDisk,
};

use crate::support::{ENTRIES, entry, fill, now, options};

type Spread = SpreadDisk<SimDisk>;

fn directories(writable: &[&str], read_only: &[&str]) -> Directories {
    let paths = |all: &[&str]| all.iter().map(PathBuf::from).collect();
    Directories::new("/log".into(), paths(writable), paths(read_only))
}

fn three() -> Directories {
    directories(&["/a", "/b", "/c"], &[])
}

fn attach(disk: &SimDisk, directories: &Directories) -> Result<Spread, LogError> {
    SpreadDisk::attach(disk.clone(), directories, &options("n0"), Box::new(|_| 0))
}

fn open(disk: &SimDisk, directories: &Directories) -> Result<Log<Spread>, LogError> {
    Log::open(attach(disk, directories)?, Path::new("/log"), options("n0"))
}

fn filled() -> SimDisk {
    let disk = SimDisk::new();
    fill(&mut open(&disk, &three()).unwrap());
    disk.restart(Loss::All);
    disk
}

fn segments(disk: &SimDisk, dir: &str) -> Vec<String> {
    let names = disk.list(Path::new(dir)).unwrap_or_default();
    names.into_iter().filter(|name| name.parse::<u64>().is_ok()).collect()
}

fn assert_has(log: &Log<Spread>, last: u64) {
    let first = log.reader().first_index().0;
    let entries = log.reader().entries_from(log.first_position(), usize::MAX).unwrap();
    let entries = Vec::from_iter(entries.into_iter().map(Entry::from));
    assert!(entries.starts_with(&Vec::from_iter((first..=last).map(entry))), "{first} to {last}");
}

fn destroy(disk: &SimDisk, dir: &str) {
    for name in disk.list(Path::new(dir)).unwrap() {
        disk.remove(&Path::new(dir).join(name)).unwrap();
    }
    disk.sync_dir(Path::new(dir)).unwrap();
}

/// Runs `work` on a copy of the disk with a loss of power at each call, and then `check`.
fn at_every_call(
    disk: &SimDisk,
    mut work: impl FnMut(&SimDisk) -> Result<(), LogError>,
    mut check: impl FnMut(&SimDisk),
) {
    for call in 1.. {
        let mut is_done = false;
        for loss in [Loss::All, Loss::Torn(call), Loss::Nothing] {
            let copy = disk.copy_of(&[(Path::new("/"), Path::new("/"))]);
            copy.power_off_at_call(call);
            is_done = work(&copy).is_ok() && !copy.is_powered_off();
            copy.keep_power();
            copy.restart(loss);
            check(&copy);
        }
        if is_done {
            return;
        }
    }
}

#[test]
fn durable_entries_survive_power_loss_during_appends_and_compaction() {
    let durable = std::cell::Cell::new(0);
    let work = |disk: &SimDisk| {
        durable.set(0);
        let mut log = open(disk, &three())?;
        for last in (30..=ENTRIES).step_by(30) {
            log.append(&Vec::from_iter((last - 29..=last).map(entry)))?;
            log.begin_sync().wait()?;
            durable.set(last);
        }
        let boundary = log.reader().boundary_before(Position(2 * SEGMENT_BYTES_MIN))?.unwrap();
        log.snapshots().save(boundary, b"state")?;
        log.compact_to(boundary.position).map(drop)
    };
    at_every_call(&SimDisk::new(), work, |disk| {
        assert_has(&open(disk, &three()).unwrap(), durable.get())
    });
}

#[test]
fn power_loss_while_draining_a_disk_loses_no_entries() {
    let disk = filled();
    assert!(["/a", "/b", "/c"].iter().all(|dir| !segments(&disk, dir).is_empty()));
    let (draining, drained) =
        (directories(&["/log", "/c"], &["/a", "/b"]), directories(&["/log", "/c"], &[]));
    let drain = |disk: &SimDisk| draining.drain(disk, &options("n0"), |_| 0, |_| {});
    at_every_call(&disk, drain, |disk| {
        assert_has(&open(disk, &draining).unwrap(), ENTRIES);
        drain(disk).unwrap();
        assert!(segments(disk, "/a").is_empty() && segments(disk, "/b").is_empty());
        assert_has(&open(disk, &drained).unwrap(), ENTRIES);
    });
}

#[test]
fn opening_a_log_fails_if_a_data_directory_is_missing_or_belongs_to_another_member() {
    let refusal = |disk: &SimDisk, directories: &Directories| {
        let before = disk.contents();
        let error = attach(disk, directories).err().unwrap();
        std::assert_matches!(error, LogError::WrongIdentity { .. }, "{error}");
        let mut after = disk.contents();
        after.retain(|name, _| before.contains_key(name) || !Path::new(name).ends_with("lock"));
        assert_eq!(after, before);
        error.to_string()
    };
    assert!(
        refusal(&filled(), &directories(&["/log"], &[])).contains("/a is no longer configured")
    );
    for dir in ["/log", "/a", "/c"] {
        let disk = filled();
        destroy(&disk, dir);
        assert!(refusal(&disk, &three()).contains("mount its disk"), "{dir}");
    }
    let other = Directories::new("/other".into(), vec!["/a".into()], vec![]);
    let refused = SpreadDisk::attach(filled(), &other, &options("n1"), Box::new(|_| 0));
    assert!(refused.err().unwrap().to_string().contains("another member"));
}

#[test]
fn opening_another_members_log_fails_and_leaves_a_newly_added_data_directory_untouched() {
    let (disk, new) = (filled(), directories(&["/d"], &[]));
    let before = disk.contents();
    let refused = SpreadDisk::attach(disk.clone(), &new, &options("n1"), Box::new(|_| 0));
    assert!(refused.err().unwrap().to_string().contains("its member is"));
    assert_eq!(disk.contents(), before);
}

#[test]
fn a_replaced_disk_is_refilled_from_a_peer_and_the_member_flagged_for_recovery() {
    let mut peer = Log::open(SimDisk::new(), Path::new("/peer"), options("n1")).unwrap();
    fill(&mut peer);
    for dir in ["/a", "/b", "/c"] {
        let disk = filled();
        open(&disk, &three()).unwrap().set_recovery_state(RecoveryState::Voter).unwrap();
        destroy(&disk, dir);
        let replace =
            |disk: &SimDisk| three().replace(disk, &options("n0"), &[dir.into()]).map(drop);
        at_every_call(&disk, replace, |disk| {
            if attach(disk, &three()).is_err() {
                replace(disk).unwrap();
            }
            let mut opened =
                Log::examine(attach(disk, &three()).unwrap(), Path::new("/log"), options("n0"));
            while let Ok(Opened::Damaged(damaged)) = &opened {
                let mut patch = damaged.patch();
                while let Patched::Wants(first) = patch.state() {
                    let fetched = now(peer.reader().fetch(first, LogIndex(ENTRIES), 1 << 20))
                        .unwrap()
                        .unwrap();
                    let entries = Vec::from_iter(fetched.entries.into_iter().map(Entry::from));
                    patch.add(fetched.previous_crc, &entries, LogIndex(ENTRIES)).unwrap();
                }
                opened = damaged.mend(patch);
            }
            let Ok(Opened::Whole(log)) = opened else { panic!("{dir} is not repaired") };
            assert_eq!(
                (log.first_position(), log.recovery_state()),
                (Position(0), RecoveryState::Lost),
                "{dir}"
            );
            assert_has(&log, ENTRIES);
        });
    }
}

#[test]
fn a_bad_page_on_a_secondary_disk_causes_no_second_sigbus_after_restart() {
    let (disk, position) = (filled(), Position(20_000));
    // This writes the index files, so that later starts do not read the segment.
    drop(open(&disk, &three()).unwrap());
    disk.end_by_maps(true);
    assert!(disk.lose_page(&Path::new("/a").join(format!("{:020}", 0)), position.0));
    for is_first in [true, false] {
        drop(open(&disk, &three()).unwrap().reader().read(position, 10));
        assert_eq!(disk.take_bus_error().is_some(), is_first);
        disk.restart(Loss::All);
    }
}
