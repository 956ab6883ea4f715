//! Snapshots of several pieces: written, read, received and installed, with a power cut at every disk call.

use std::io::{self, Read as _, Write};
use std::path::{Path, PathBuf};
use std::task::{Context, Waker};

use raft::eraftpb::Entry;
use raft_log::fault::{Loss, SimDisk};
use raft_log::{
    Boundary, BoundarySnapshot, Disk as _, Log, LogError, Position, ReceivedSnapshot,
    SEGMENT_BYTES_MIN, SNAPSHOT_PIECE_BYTES, SnapshotState,
};

use crate::support::small::{DIR, entry, options};

const AT: Position = Position(2 * SEGMENT_BYTES_MIN);
const PREFIX: &[u8] = b"known last";

/// A state with a prefix, which is long enough for a sync before its end.
struct Streamed(Vec<u8>);

impl Streamed {
    fn new() -> Streamed {
        Streamed(Vec::from_iter(0..=250).repeat(SNAPSHOT_PIECE_BYTES / 110))
    }

    fn whole(&self) -> Vec<u8> {
        [PREFIX, &self.0].concat()
    }
}

impl SnapshotState for Streamed {
    fn approximate_bytes(&self) -> u64 {
        self.0.len() as u64
    }

    fn prefix_bytes(&self) -> usize {
        PREFIX.len()
    }

    fn write_to(&self, out: &mut dyn Write) -> io::Result<Vec<u8>> {
        self.0.chunks(70_001).try_for_each(|item| out.write_all(item)).map(|()| PREFIX.to_vec())
    }
}

fn open(disk: &SimDisk) -> Log<SimDisk> {
    Log::open(disk.clone(), Path::new(DIR), options()).unwrap()
}

fn filled(disk: &SimDisk, entries: u64) -> Log<SimDisk> {
    let mut log = open(disk);
    let entries: Vec<Entry> = (1..=entries).map(|index| entry(index, 3, 16_000)).collect();
    log.append(&entries).unwrap();
    log.begin_sync().wait().unwrap();
    log
}

fn boundary(log: &Log<SimDisk>) -> Boundary {
    log.reader().boundary_before(AT).unwrap().unwrap()
}

/// The snapshot as a release writes it, from one array.
fn saved_whole() -> BoundarySnapshot {
    let log = filled(&SimDisk::new(), 12);
    log.snapshots().save(boundary(&log), &Streamed::new().whole()).unwrap()
}

fn path() -> PathBuf {
    Path::new(DIR).join(format!("{:020}.snapshot", AT.0))
}

fn has_partial_file(disk: &SimDisk) -> bool {
    disk.list(Path::new(DIR)).unwrap().iter().any(|name| name.ends_with(".snapshot.tmp"))
}

fn receive(log: &Log<SimDisk>, encoded: &[u8]) -> Result<ReceivedSnapshot, LogError> {
    let mut incoming = log.snapshots().receive()?;
    // The first pieces split the header and the members.
    let (head, rest) = encoded.split_at(90);
    for piece in head.chunks(7).chain(rest.chunks(SNAPSHOT_PIECE_BYTES)) {
        let is_last = piece.as_ptr_range().end == encoded.as_ptr_range().end;
        assert!(!incoming.add(piece)? || is_last, "it is complete only with its last piece");
    }
    incoming.finish()
}

#[test]
fn a_power_cut_at_any_step_of_writing_leaves_no_snapshot_or_the_bytes_of_a_release() {
    let (state, expected) = (Streamed::new(), saved_whole());
    for call in 1.. {
        let disk = SimDisk::new();
        let log = filled(&disk, 12);
        disk.power_off_at_call(call);
        let written = log.snapshots().begin(boundary(&log)).write(&state);
        let was_cut = disk.is_powered_off();
        assert!(written.is_ok() || was_cut, "{written:?}");
        drop(log);
        disk.restart(Loss::Torn(call));
        match disk.content(&path()) {
            Some(found) => assert!(found == expected.encoded(), "call {call}"),
            None => assert!(written.is_err(), "call {call}: it was reported as durable"),
        }
        assert_eq!(open(&disk).last_index().0, 12);
        assert!(!has_partial_file(&disk), "call {call}");
        if !was_cut {
            return assert!(call > 8, "{call} calls");
        }
    }
}

#[test]
fn a_power_cut_at_any_step_of_receiving_and_installing_leaves_the_old_log_or_the_new_one() {
    let snapshot = saved_whole();
    for call in 1.. {
        let disk = SimDisk::new();
        let mut log = filled(&disk, 2);
        disk.power_off_at_call(call);
        let installed = receive(&log, snapshot.encoded())
            .and_then(|received| log.install_received(&snapshot.to_raft(), &received));
        let was_cut = disk.is_powered_off();
        assert!(installed.is_ok() || was_cut, "{installed:?}");
        drop(log);
        disk.restart(Loss::Torn(call));
        let log = open(&disk);
        if log.first_position() == AT {
            assert!(log.snapshots().at(AT).unwrap().as_ref() == Some(&snapshot), "call {call}");
        } else {
            assert!(installed.is_err(), "call {call}: it was reported as durable");
            assert_eq!((log.last_index().0, log.snapshots().positions().unwrap()), (2, vec![]));
        }
        assert!(!has_partial_file(&disk), "call {call}");
        if !was_cut {
            return assert!(call > 30, "{call} calls");
        }
    }
}

#[test]
fn a_snapshot_that_is_refused_or_damaged_on_its_way_leaves_no_file() {
    let (disk, whole) = (SimDisk::new(), saved_whole().encoded().to_vec());
    let log = filled(&disk, 2);
    let received = receive(&log, &whole).unwrap();
    assert!(has_partial_file(&disk));
    drop(received);
    let flipped = |at: usize| [&whole[..at], &[!whole[at]], &whole[at + 1..]].concat();
    let (short, long) = (whole[..whole.len() - 1].to_vec(), [&whole[..], b"x"].concat());
    for wrong in [flipped(9), flipped(66), flipped(whole.len() - 1), short, long] {
        assert!(matches!(receive(&log, &wrong), Err(LogError::BadSnapshot(_))));
    }
    assert!(!has_partial_file(&disk));
}

#[test]
fn a_snapshot_for_which_the_disk_has_no_room_yet_is_received_into_memory() {
    let snapshot = saved_whole();
    for room_bytes in [0, 3 * SNAPSHOT_PIECE_BYTES as u64 / 2] {
        let disk = SimDisk::new();
        let mut log = filled(&disk, 2);
        disk.set_capacity_bytes(Some(room_bytes));
        let received = receive(&log, snapshot.encoded()).unwrap();
        assert!(!has_partial_file(&disk));
        disk.set_capacity_bytes(None);
        log.install_received(&snapshot.to_raft(), &received).unwrap();
        assert!(disk.content(&path()).unwrap() == snapshot.encoded());
    }
}

#[test]
fn the_last_piece_of_a_damaged_snapshot_is_never_returned() {
    let (disk, state) = (SimDisk::new(), Streamed::new());
    let log = filled(&disk, 12);
    log.snapshots().begin(boundary(&log)).write(&state).unwrap();
    let (file, mut read) = (log.snapshots().open(AT).unwrap().unwrap(), Vec::new());
    file.state().read_to_end(&mut read).unwrap();
    assert!(read == state.whole());

    assert!(disk.flip_bit(&path(), 500, 1));
    let pieces = Vec::from_iter(file.pieces().map(|piece| piece.map(|it| it.len())));
    assert!(matches!(pieces[..], [Ok(_), Ok(_), Err(LogError::Corrupt { .. })]), "{pieces:?}");
    let mut reader = file.state();
    assert!(reader.read_to_end(&mut read).is_err() && reader.read(&mut [0]).is_err());
    assert_eq!(log.snapshots().boundary_at_or_below(AT).unwrap(), None);
}

#[test]
fn readers_can_wait_for_a_snapshot_that_is_being_written() {
    let log = filled(&SimDisk::new(), 12);
    let (snapshots, mut context) = (log.snapshots(), Context::from_waker(Waker::noop()));
    let pending = snapshots.begin(boundary(&log));
    let mut settled = Box::pin(snapshots.settled(AT));
    assert!(snapshots.is_pending(AT) && settled.as_mut().poll(&mut context).is_pending());
    pending.write(&b"state".to_vec()).unwrap();
    assert!(!snapshots.is_pending(AT) && settled.as_mut().poll(&mut context).is_ready());
}
