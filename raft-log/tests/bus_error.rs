//! A process that reads an unreadable mapped page exits with a message, a note file and a dedicated exit code. The next
//! process repairs the page before it is read.
//!
//! These tests are a program of their own, because their children would briefly inherit other tests' file locks.
#![allow(clippy::unwrap_used)]

#[allow(dead_code, reason = "the other test program uses the rest")]
#[path = "log/support/mod.rs"]
mod support;

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use raft_log::fault::{Loss, SimDisk};
use raft_log::{
    Disk, DiskFile, DiskMap, Fatal, Log, LogError, LogIndex, LogOptions, Mended, PAGE_BYTES,
    RealDisk, SEGMENT_BYTES_MIN, remove_unreadable_files, touch_what_the_kernel_could_not_read,
};
use support::{ENTRIES, entry, fill, now, options};
use tempfile::TempDir;

/// Environment variable that makes a child process read an unreadable page, and names its directory.
const DIR: &str = "RAFT_LOG_TEST_BUS_ERROR_DIR";
const SIGBUS: i32 = 7;

/// Opens the log without a tail cache.
fn open<D: Disk>(disk: D, dir: &Path) -> Log<D> {
    let options = LogOptions { tail_bytes_max: 0, ..options("n0") };
    Log::open(disk, dir, options).unwrap()
}

fn segment(dir: &Path, start: u64) -> PathBuf {
    dir.join(format!("{start:020}"))
}

/// Length to which the file is truncated, so that later mapped pages become unreadable.
const KEPT_BYTES: u64 = 5 * PAGE_BYTES;
const LOST_OFFSET: u64 = KEPT_BYTES + PAGE_BYTES + 100;

fn set_len(path: &Path, bytes: u64) {
    OpenOptions::new().write(true).open(path).unwrap().set_len(bytes).unwrap();
}

/// Starts the current test again as a child process, in which it runs only `body`. Returns the child's directory.
fn in_a_process(body: fn(&Path)) -> (TempDir, Output) {
    if let Some(dir) = std::env::var_os(DIR) {
        body(Path::new(&dir));
        panic!("the child has survived its bus error");
    }
    let (dir, thread) = (tempfile::tempdir().unwrap(), std::thread::current());
    let mut child = Command::new(std::env::current_exe().unwrap());
    // The test harness names a thread after its test.
    child.args(["--exact", thread.name().unwrap(), "--nocapture"]).env(DIR, dir.path());
    (dir, child.output().unwrap())
}

/// Returns a filled, reopened log.
fn reopened(dir: &Path) -> Log<RealDisk> {
    fill(&mut open(RealDisk::new(), dir));
    open(RealDisk::new(), dir)
}

fn read_a_truncated_page(dir: &Path) {
    let log = reopened(dir);
    let reader = log.reader();
    let position = raft_log::Position(LOST_OFFSET);
    // The read succeeds while the file is still intact.
    assert_eq!(reader.read(position, 10).unwrap().len(), 10);
    set_len(&segment(dir, 0), KEPT_BYTES);
    let bytes = reader.read(position, 10).unwrap();
    panic!("{bytes:?} was read");
}

#[test]
fn reading_an_unreadable_mapped_page_exits_with_code_9_and_records_the_page() {
    let (dir, output) = in_a_process(read_a_truncated_page);
    let told = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(Fatal::PageUnreadable.exit_code()), "{told}");
    // The entry begins in the page before the bytes, and is checked from its beginning.
    let (path, offset) = (segment(dir.path(), 0), KEPT_BYTES);
    let line =
        format!("cannot read {PAGE_BYTES} bytes at byte {offset} of {}; noted", path.display());
    assert!(told.contains(&line) && told.contains("Exit code 9: start again"), "{told}");
    let note = dir.path().join("unreadable");
    let noted = std::fs::read_to_string(&note).unwrap();
    assert_eq!(noted, format!("\npage 1 {offset} {PAGE_BYTES} {:020}\n", 0));

    // The truncated range now reads as zeros, so it is as corrupt as if it were unreadable.
    set_len(&path, SEGMENT_BYTES_MIN + PAGE_BYTES);
    let log = open(RealDisk::new(), dir.path());
    let reader = log.reader();
    let damaged = reader.damaged();
    assert!((1..=6).contains(&damaged.len()), "those of the page, before a search: {damaged:?}");
    let refused = reader.read(raft_log::Position(LOST_OFFSET), 10);
    std::assert_matches!(refused, Err(LogError::Corrupt { .. }), "{refused:?}");
    assert!(note.exists());
}

fn send_a_truncated_page(dir: &Path) {
    let _log = reopened(dir);
    let map = RealDisk::new().open(&segment(dir, 0)).unwrap().map(SEGMENT_BYTES_MIN).unwrap();
    let bytes = map.slice(LOST_OFFSET..LOST_OFFSET + 10);
    set_len(&segment(dir, 0), KEPT_BYTES);
    let (mut socket, _peer) = UnixStream::pair().unwrap();
    let refused = socket.write_all(&bytes).unwrap_err();
    touch_what_the_kernel_could_not_read(&refused, [&bytes[..]]);
    panic!("the kernel said {refused}");
}

#[test]
fn sending_an_unreadable_mapped_page_exits_with_code_9() {
    let (dir, output) = in_a_process(send_a_truncated_page);
    let told = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(Fatal::PageUnreadable.exit_code()), "{told}");
    assert!(dir.path().join("unreadable").exists());
}

fn read_an_unwatched_map(dir: &Path) {
    let gone = dir.join("gone");
    std::fs::create_dir(&gone).unwrap();
    let (disk, path) = (RealDisk::new(), gone.join("file"));
    let file = disk.create(&path).unwrap();
    let map = file.map(PAGE_BYTES).unwrap();
    // Without the directory, no note file can be written.
    disk.remove(&path).unwrap();
    std::fs::remove_dir(&gone).unwrap();
    let byte = map.with(0..1, |bytes| bytes[0]);
    panic!("{byte} was read");
}

#[test]
fn a_bus_error_in_an_unwatched_map_kills_the_process_with_sigbus() {
    let (dir, output) = in_a_process(read_an_unwatched_map);
    let told = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.signal(), Some(SIGBUS), "{:?}: {told}", output.status);
    assert!(!dir.path().join("unreadable").exists());
}

const SIM_DIR: &str = "/log";

fn note_on(disk: &SimDisk, content: &[u8]) -> PathBuf {
    let path = Path::new(SIM_DIR).join("unreadable");
    let file = disk.create(&path).unwrap();
    file.write_at(content, 0).unwrap();
    file.sync_now().unwrap();
    disk.sync_dir(Path::new(SIM_DIR)).unwrap();
    path
}

fn filled() -> SimDisk {
    let disk = SimDisk::new();
    fill(&mut open(disk.clone(), Path::new(SIM_DIR)));
    // Index files are written when a log is opened, too.
    drop(open(disk.clone(), Path::new(SIM_DIR)));
    disk
}

#[test]
fn a_page_recorded_as_unreadable_is_repaired_after_a_restart() {
    let dir = Path::new(SIM_DIR);
    for offset in [0, 3 * PAGE_BYTES, SEGMENT_BYTES_MIN - PAGE_BYTES] {
        let disk = filled();
        let path = segment(dir, SEGMENT_BYTES_MIN);
        let before = disk.content(&path).unwrap();
        assert!(disk.lose_page(&path, offset));
        let line = format!("page 1 {offset} 4096 {SEGMENT_BYTES_MIN:020}\n");
        let note = note_on(&disk, line.as_bytes());
        let log = open(disk.clone(), dir);
        let reader = log.reader();
        let damaged = reader.damaged();
        assert!((1..=6).contains(&damaged.len()), "byte {offset}: {damaged:?}");
        drop((log, reader));
        // If the process crashes before repairing the page, the note file remains for the next one.
        disk.restart(Loss::All);
        let log = open(disk.clone(), dir);
        let reader = log.reader();
        assert_eq!(reader.damaged(), damaged);
        for (left, entry_there) in damaged.iter().enumerate().rev() {
            assert!(disk.exists(&note).unwrap());
            let mended = now(reader.mend(entry(entry_there.index.0), LogIndex(0))).unwrap();
            assert_eq!(mended == Mended::Whole, left == 0, "byte {offset}: {damaged:?}");
        }
        assert!(reader.damaged().is_empty());
        assert!(!disk.has_lost_pages(&path));
        assert_eq!(disk.content(&path).unwrap(), before);
        disk.restart(Loss::All);
        assert!(!disk.exists(&note).unwrap(), "it is gone for good");
    }
}

#[test]
fn invalid_records_of_unreadable_pages_are_ignored() {
    let whole = format!("page 1 4096 4096 {:020}\n", 0);
    let elsewhere = [
        whole.as_str(),
        &whole[..whole.len() - 1],
        "page 1 0 4096 99999999999999065536\n",
        "page 1 0 4096 00000000000000065537\n",
        "page 1 9999999999 4096 00000000000000000000\n",
        "page 1 69632 4096 00000000000000000000\n",
        "page 1 0 4096 identity\n",
        "page 1 0 4096 hard-state\n",
        "page 1 0 4096 unreadable\n",
        "page 7 0 4096 00000000000000000000\n",
        "nonsense",
        "",
    ];
    for content in elsewhere {
        let disk = filled();
        let before = disk.contents();
        let note = note_on(&disk, content.as_bytes());
        let log = open(disk.clone(), Path::new(SIM_DIR));
        assert_eq!(log.reader().damaged(), [], "{content:?}");
        assert_eq!(log.last_index(), LogIndex(ENTRIES), "{content:?}");
        drop(log);
        disk.restart(Loss::All);
        assert!(!disk.exists(&note).unwrap(), "{content:?}");
        drop(open(disk.clone(), Path::new(SIM_DIR)));
        let names = |contents: std::collections::BTreeMap<_, u32>| -> Vec<_> {
            contents.into_keys().collect()
        };
        assert_eq!(names(disk.contents()), names(before), "{content:?}");
    }
}

#[test]
fn the_bad_page_list_file_is_deleted_at_startup_if_it_is_unreadable() {
    let disk = filled();
    let note = note_on(&disk, b"page 1 4096 4096 00000000000000000000\n");
    assert!(disk.lose_page(&note, 0));
    assert_eq!(open(disk.clone(), Path::new(SIM_DIR)).reader().damaged(), []);
    assert!(!disk.exists(&note).unwrap());
}

#[test]
fn the_repair_of_an_unreadable_page_survives_power_loss_at_every_call() {
    let dir = Path::new(SIM_DIR);
    let path = segment(dir, 0);
    let mend_all = |disk: &SimDisk| -> Result<(), String> {
        let log = Log::open(disk.clone(), dir, options("n0")).map_err(|error| error.to_string())?;
        let reader = log.reader();
        for damaged in reader.damaged() {
            now(reader.mend(entry(damaged.index.0), LogIndex(0)))
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    };
    for nth in 1.. {
        let disk = filled();
        assert!(disk.lose_page(&path, LOST_OFFSET));
        let page = LOST_OFFSET - LOST_OFFSET % PAGE_BYTES;
        note_on(&disk, format!("\npage 1 {page} 4096 {:020}\n", 0).as_bytes());
        disk.power_off_at_call(nth);
        let outcome = mend_all(&disk);
        let cut = disk.is_powered_off();
        if !cut {
            outcome.unwrap();
        }
        disk.restart(Loss::Torn(nth));
        mend_all(&disk).unwrap();
        assert!(!disk.has_lost_pages(&path), "power lost during call {nth}");
        if !cut {
            assert!(nth > 10);
            break;
        }
    }
}

#[test]
fn rebuildable_files_with_unreadable_disk_pages_are_deleted() {
    let disk = SimDisk::new();
    let dir = Path::new(SIM_DIR);
    for name in ["sound", "lost"] {
        let file = disk.create(&dir.join(name)).unwrap();
        file.write_at(&[1; 9000], 0).unwrap();
        file.sync_now().unwrap();
    }
    assert!(disk.lose_page(&dir.join("lost"), 5000));
    let note = note_on(&disk, b"page 1 0 4096 sound\npage 1 4096 4096 lost\npage 1 0 4096 gone\n");
    remove_unreadable_files(&disk, dir).unwrap();
    assert_eq!(disk.list(dir).unwrap(), ["sound"]);
    assert!(!disk.exists(&note).unwrap());
}

#[test]
fn the_simulated_disk_reports_a_bus_error_and_records_the_page() {
    let (disk, dir) = (SimDisk::new(), Path::new("/log"));
    fill(&mut open(disk.clone(), dir));
    disk.end_by_maps(true);
    let position = raft_log::Position(LOST_OFFSET);
    let log = open(disk.clone(), dir);
    assert!(disk.lose_page(&segment(dir, 0), LOST_OFFSET));
    assert!(!disk.has_bus_error(), "nobody touched it");
    // A real process would not get the result.
    drop(log.reader().read(position, 10));
    assert!(disk.has_bus_error());
    let met = disk.take_bus_error().unwrap();
    assert!(!disk.has_bus_error(), "it was told");
    let page = LOST_OFFSET - LOST_OFFSET % PAGE_BYTES;
    assert_eq!((met.file, met.offset, met.again), (segment(dir, 0), page, false));
    drop(log);
    disk.restart(Loss::All);
    let log = open(disk.clone(), dir);
    assert!(!log.reader().damaged().is_empty(), "it was noted");
    let refused = log.reader().read(position, 10);
    std::assert_matches!(refused, Err(LogError::Corrupt { .. }), "{refused:?}");
    assert_eq!(disk.take_bus_error(), None, "nobody touched it again");
}
