//! Parts of entries are read as they were appended or not at all, whichever bit flips and whenever it does.

use std::path::{Path, PathBuf};

use raft::eraftpb::Entry;
use raft_log::fault::SimDisk;
use raft_log::{
    Disk, DiskFile, ENTRY_HEADER_BYTES, Log, LogError, LogIndex, LogOptions, Position, RealDisk,
    SEGMENT_BYTES_MIN,
};

use crate::support::{now, options};

const DIR: &str = "/log";
/// Payload sizes for entries verified whole and block by block, at and near block boundaries. The first eight fill a
/// segment.
const SIZES: [usize; 10] = [0, 1, 1_500, 4_095, 4_096, 4_097, 9_216, 30_001, 20_000, 100];
const LARGE: u64 = 8;

fn entry(index: u64, term: u64) -> Entry {
    let byte = |at: usize| (at as u64 * 31 + at as u64 / 251 + index + term) as u8;
    let data: Vec<u8> = (0..SIZES[index as usize - 1]).map(byte).collect();
    Entry { index, term, data: data.into(), ..Entry::default() }
}

/// A log that holds nothing in memory.
fn filled<D: Disk>(disk: &D, dir: &Path) -> Log<D> {
    let options = LogOptions { tail_bytes_max: 0, ..options("n0") };
    let mut log = Log::open(disk.clone(), dir, options.clone()).unwrap();
    log.append(&(1..=SIZES.len() as u64).map(|index| entry(index, 1)).collect::<Vec<_>>()).unwrap();
    log.begin_sync().wait().unwrap();
    drop(log);
    Log::open(disk.clone(), dir, options).unwrap()
}

fn segment(dir: &Path, position: u64) -> PathBuf {
    dir.join(format!("{:020}", position - position % SEGMENT_BYTES_MIN))
}

fn payload_of<D: Disk>(log: &Log<D>, index: u64) -> u64 {
    log.reader().position_of(LogIndex(index)).unwrap().0 + ENTRY_HEADER_BYTES
}

fn flip(disk: &SimDisk, position: u64) {
    let (path, offset) = (segment(Path::new(DIR), position), position % SEGMENT_BYTES_MIN);
    assert!(disk.flip_bit(&path, offset, (position % 8) as u32));
}

fn assert_reads_what_is_stored(disk: &SimDisk, log: &Log<SimDisk>) {
    let stored = disk.content(&segment(Path::new(DIR), 0)).unwrap();
    let stored = &stored[..SEGMENT_BYTES_MIN as usize];
    for from in (0..stored.len()).step_by(509) {
        for bytes in [0, 1, 47, 1_024, 5_000, usize::MAX].map(|it| it.min(stored.len() - from)) {
            let read = log.reader().read(Position(from as u64), bytes).unwrap();
            assert!(read == stored[from..from + bytes], "{bytes} bytes at {from}");
        }
    }
}

#[test]
fn reading_any_byte_range_of_a_segment_returns_the_stored_bytes() {
    let disk = SimDisk::new();
    let log = filled(&disk, Path::new(DIR));
    assert_reads_what_is_stored(&disk, &log);
    let parts = [(8, 5, 10), (8, 20_000, 3_000), (3, 0, 1_500), (9, 19_999, 1)];
    let places = parts.map(|(index, at, bytes)| (Position(payload_of(&log, index) + at), bytes));
    let wanted =
        parts.map(|(index, at, bytes)| entry(index, 1).data[at as usize..][..bytes].to_vec());
    assert_eq!(log.reader().read_parts(&places).unwrap(), wanted.concat());
}

#[test]
fn a_log_read_detects_a_payload_bit_flip_even_if_the_entry_was_read_before() {
    for index in 2..=SIZES.len() as u64 {
        let payload = entry(index, 1).data;
        let places = [0, 1_023, 1_024, 4_095, 4_096, 17_000, payload.len() - 1];
        for at in places.into_iter().filter(|at| *at < payload.len()) {
            for was_read in [false, true] {
                let disk = SimDisk::new();
                let log = filled(&disk, Path::new(DIR));
                let (reader, begin) = (log.reader(), payload_of(&log, index));
                let read = || reader.read(Position(begin + at as u64), 1);
                if was_read {
                    read().unwrap();
                }
                flip(&disk, begin + at as u64);
                let Err(LogError::Corrupt { position, .. }) = read() else {
                    panic!("byte {at} of entry {index} was read")
                };
                assert_eq!(position.0, begin - ENTRY_HEADER_BYTES);
                let damaged: Vec<u64> = reader.damaged().iter().map(|it| it.index.0).collect();
                assert_eq!(damaged, [index]);
                reader.read(Position(payload_of(&log, index - 1) - 1), 1).unwrap();
                now(reader.mend(entry(index, 1), LogIndex(0))).unwrap();
                assert_eq!(read().unwrap()[..], [payload[at]]);
            }
        }
    }
}

#[test]
fn a_log_read_detects_corruption_in_any_byte_of_the_entry_header() {
    for before in 1..=ENTRY_HEADER_BYTES {
        let disk = SimDisk::new();
        let log = filled(&disk, Path::new(DIR));
        flip(&disk, payload_of(&log, LARGE) - before);
        log.reader().read(Position(payload_of(&log, LARGE) + 20_000), 10).unwrap_err();
        assert_eq!(log.reader().damaged()[0].index, LogIndex(LARGE));
    }
}

#[test]
fn reads_succeed_despite_a_bit_flip_in_the_index_file() {
    let index = Path::new(DIR).join(format!("{:020}.index", 0));
    for record in 0..LARGE {
        for byte in [0, 2, 5] {
            let disk = SimDisk::new();
            let log = filled(&disk, Path::new(DIR));
            assert!(disk.flip_bit(&index, 64 + 24 * record + byte, 5));
            assert_reads_what_is_stored(&disk, &log);
            let all = log.reader().entries_between(LogIndex(1), LogIndex(LARGE), usize::MAX);
            assert_eq!(all.unwrap().len() as u64, LARGE, "one flipped bit is corrected");
        }
    }
}

#[test]
fn an_overwritten_entry_is_not_verified_against_stale_checksums() {
    let disk = SimDisk::new();
    let mut log = filled(&disk, Path::new(DIR));
    let begin = Position(payload_of(&log, LARGE));
    log.reader().read(begin, 3_000).unwrap();
    for index in LARGE..=SIZES.len() as u64 {
        log.append(&[entry(index, 2)]).unwrap();
        log.begin_sync().wait().unwrap();
    }
    assert!(log.reader().will_read(begin, 1), "it is read from its file");
    assert_eq!(log.reader().read(begin, 3_000).unwrap(), entry(LARGE, 2).data[..3_000]);
}

#[test]
fn bytes_already_read_are_unaffected_by_later_file_corruption() {
    let (disk, dir) = (RealDisk::new(), tempfile::tempdir().unwrap());
    let log = filled(&disk, dir.path());
    let begin = payload_of(&log, LARGE);
    let read = log.reader().read(Position(begin), 3_000).unwrap();
    disk.open(&segment(dir.path(), begin)).unwrap().write_at(&[!read[9]], begin + 9).unwrap();
    assert_eq!(read, entry(LARGE, 1).data[..3_000]);
    log.reader().read(Position(begin), 3_000).unwrap_err();
}
