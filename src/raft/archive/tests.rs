//! Writes archive runs from a real log, then reads, truncates, corrupts and prunes them.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use raft::eraftpb::Entry;
use raft_log::fault::SimDisk;
use raft_log::{History, Log, LogIndex, LogOptions, Position, SEGMENT_BYTES_MIN, StoredEntry};

use crate::memory::MemoryStore;
use crate::*;

const SEGMENT: u64 = SEGMENT_BYTES_MIN;
const ENTRIES: u64 = 300;
/// Number of segments that the simulated group retains.
const KEPT_SEGMENTS: u64 = 2;

fn log_of(fill: u8) -> Log<SimDisk> {
    let options = LogOptions { segment_bytes: SEGMENT, ..LogOptions::new("c", "g", "n0", vec![1]) };
    let mut log = Log::open(SimDisk::new(), Path::new("/log"), options).unwrap();
    for index in 1..=ENTRIES {
        // Some entries cover several blocks.
        let bytes = if index % 97 == 0 { 40_000 } else { index * 37 % 2_000 };
        let data = vec![fill ^ index as u8; bytes as usize].into();
        log.append(&[Entry { index, term: 1, data, ..Entry::default() }]).unwrap();
    }
    log
}

fn entries(log: &Log<SimDisk>) -> Vec<StoredEntry> {
    log.reader().entries_from(Position(0), usize::MAX).unwrap()
}

/// Archives the log up to entry `last`, with one tail chunk per entry. An entry's timestamp is its index.
async fn copy(archive: &Archive, log: &Log<SimDisk>, last: u64) -> Result<(), ArchiveError> {
    copy_as(&History::founded(7), archive, log, last).await
}

async fn copy_as(
    history: &History,
    archive: &Archive,
    log: &Log<SimDisk>,
    last: u64,
) -> Result<(), ArchiveError> {
    static TERM: AtomicU64 = AtomicU64::new(1);
    let (term, reader) = (TERM.fetch_add(1, Ordering::Relaxed), log.reader());
    let runs = archive.runs().await?;
    let resumed =
        Archive::resume(&runs, history, term, |index| reader.chain_crc_at(LogIndex(index))).await?;
    let now_ms = runs.len() as i64;
    let begin = || {
        archive.begin(&runs, (history, term), (SEGMENT, reader.start()), Default::default(), now_ms)
    };
    let mut writer = resumed.unwrap_or_else(begin);
    for entry in &entries(log)[writer.next_index() as usize - 1..last as usize] {
        if entry.position.0 % SEGMENT == 0 {
            let kept_from = entry.position.0.saturating_sub(KEPT_SEGMENTS * SEGMENT);
            let state = StateFacts {
                stored_ms: entry.index.0 as i64 - 1,
                kept_from,
                ..StateFacts::default()
            };
            let boundary = reader.boundary_before(entry.position).unwrap().unwrap();
            let snapshot =
                (entry.index.0 > 1).then(|| log.snapshots().save(boundary, b"state").unwrap());
            writer.push_point(state, snapshot.map(Into::into));
        }
        writer.push(entry);
        writer
            .write(&GroupMetadata {
                last_stored_ms: entry.index.0 as i64,
                ..GroupMetadata::default()
            })
            .await?;
    }
    Ok(())
}

/// All entries of the newest run. Every object of it is read.
async fn read(archive: &Archive) -> Result<Vec<StoredEntry>, ArchiveError> {
    let Some(head) = archive.heads().await?.pop() else { return Ok(Vec::new()) };
    head.flaw.clone().map_or(Ok(()), Err)?;
    for position in head.run.points().await? {
        head.run.scan_point(position).await?;
    }
    let (mut walk, mut entries) = (head.walk(head.first_position, None), Vec::new());
    while let Some((_, block)) = walk.next().await? {
        entries.extend(block?.entries);
    }
    Ok(entries)
}

fn in_memory() -> (Arc<MemoryStore>, Archive) {
    let store = Arc::new(MemoryStore::default());
    (Arc::clone(&store), Archive::new(store, "a cluster/..", "g"))
}

#[tokio::test]
async fn a_log_archived_to_a_directory_by_successive_leaders_round_trips() {
    let directory = tempfile::tempdir().unwrap();
    let store = Location::Directory(directory.path().to_owned()).store();
    let (archive, log) = (Archive::new(store, "a cluster/..", "g"), log_of(0));
    for last in [1, 20, 97, 110] {
        copy(&archive, &log, last).await.unwrap();
        assert_eq!(read(&archive).await.unwrap(), entries(&log)[..last as usize]);
    }
    let runs = archive.runs().await.unwrap();
    assert_eq!(runs.len(), 1);
    assert!(runs[0].list(run::TAIL).await.unwrap().len() <= 4, "pieces are merged");
}

/// A store that fails every call from a given one on. The first failing call still takes effect.
struct Failing(Arc<MemoryStore>, AtomicU64);

impl Failing {
    fn call<'a, T: Send + 'a>(&'a self, call: Answer<'a, T>) -> Answer<'a, T> {
        let left = self.1.load(Ordering::Relaxed);
        self.1.store(left.saturating_sub(1), Ordering::Relaxed);
        Box::pin(async move {
            let outcome = if left > 0 { Some(call.await) } else { None };
            outcome.filter(|_| left > 1).unwrap_or(Err(ArchiveError::Store("down".to_owned())))
        })
    }
}

impl ObjectStore for Failing {
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()> {
        self.call(self.0.put(name, content))
    }
    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>> {
        self.call(self.0.get(name))
    }
    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>> {
        self.call(self.0.list(folder))
    }
    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()> {
        self.call(self.0.delete(name))
    }
}

fn failing(store: &Arc<MemoryStore>, call: u64) -> Archive {
    Archive::new(Arc::new(Failing(Arc::clone(store), call.into())), "a cluster/..", "g")
}

#[tokio::test]
async fn an_interrupted_upload_leaves_a_log_prefix_and_can_resume() {
    let log = log_of(0);
    for call in 1.. {
        let (store, archive) = in_memory();
        let is_done = copy(&failing(&store, call), &log, 100).await.is_ok();
        assert!(entries(&log).starts_with(&read(&archive).await.unwrap()), "call {call}");
        copy(&archive, &log, 110).await.unwrap();
        assert_eq!(read(&archive).await.unwrap(), entries(&log)[..110], "call {call}");
        if is_done {
            break;
        }
    }
}

#[tokio::test]
async fn archiving_a_diverged_log_creates_a_second_copy_instead_of_overwriting() {
    let (_, archive) = in_memory();
    copy(&archive, &log_of(0), 50).await.unwrap();
    copy(&archive, &log_of(1), 60).await.unwrap();
    let heads = archive.heads().await.unwrap();
    assert_eq!(Vec::from_iter(heads.iter().map(|head| head.last().index)), [50, 60]);
}

#[tokio::test]
async fn a_truncated_corrupt_or_swapped_archive_object_is_named_in_the_error() {
    let ((store, archive), log) = (in_memory(), log_of(0));
    copy(&archive, &log, 120).await.unwrap();
    let whole = store.0.lock().clone();
    for (name, object) in &whole {
        let flipped = |at: usize| {
            let mut bytes = object.to_vec();
            bytes[at] ^= 4;
            Bytes::from(bytes)
        };
        let other = whole.values().find(|other| *other != object).unwrap().clone();
        let last = object.len() - 1;
        for wrong in [
            object.slice(..last),
            Bytes::new(),
            flipped(5),
            flipped(last / 2),
            flipped(last),
            other,
        ] {
            store.0.lock().insert(name.clone(), wrong);
            let error = read(&archive).await.unwrap_err();
            assert!(
                matches!(&error, ArchiveError::Damaged { name: named, .. } if named == name),
                "{error}"
            );
        }
        store.0.lock().insert(name.clone(), object.clone());
    }
}

#[tokio::test]
async fn interrupted_archive_pruning_can_be_retried_without_losing_retained_entries() {
    let ((store, archive), log) = (in_memory(), log_of(0));
    copy(&archive, &log, ENTRIES).await.unwrap();
    let (whole, all) = (store.0.lock().clone(), entries(&log));
    let kept_from = (all[249].position.0 / SEGMENT - KEPT_SEGMENTS) * SEGMENT;
    assert!(kept_from > 0);
    for call in 1.. {
        store.0.lock().clone_from(&whole);
        let is_done = failing(&store, call).prune(250).await.is_ok();
        let head = archive.heads().await.unwrap().remove(0);
        assert!([0, kept_from].contains(&head.first_position) && head.whole_from.index <= 250);
        archive.prune(250).await.unwrap();
        let left = read(&archive).await.unwrap();
        assert!(left[0].position.0 == kept_from && all.ends_with(&left), "call {call}");
        assert_eq!(head.run.numbers(run::BLOCKS).await.unwrap()[0], kept_from);
        if is_done {
            break;
        }
    }
}

#[tokio::test]
async fn the_archive_cache_serves_all_entries_of_intact_blocks_within_its_memory_limit() {
    let ((store, archive), log) = (in_memory(), log_of(0));
    copy(&archive, &log, ENTRIES).await.unwrap();
    let head = archive.heads().await.unwrap().remove(0);
    let (run, until) = (Arc::from(head.run.name()), Position(head.manifest.blocks_end));
    let lost = block_end(SEGMENT, 0);
    store.0.lock().remove(&head.run.path(&run::block_name(SEGMENT, lost)));
    head.run.give_up(&head.run.block(SEGMENT, lost).await.unwrap_err()).await.unwrap();
    for budget in [SEGMENT as usize, 3 * SEGMENT as usize] {
        let cache = BlockCache::new(archive.clone(), SEGMENT, budget);
        let reading = async {
            for entry in entries(&log).into_iter().filter(|entry| entry.end() <= until) {
                let found = loop {
                    match cache.entry_at_or_before(&run, until, Position(entry.end().0 - 1)) {
                        Err(Miss::NotNow) => tokio::task::yield_now().await,
                        found => break found.ok(),
                    }
                };
                let is_lost = block_start(SEGMENT, entry.position.0) == lost;
                assert!(
                    found.as_ref() == (!is_lost).then_some(&entry) && cache.bytes() <= budget,
                    "entry {}",
                    entry.index
                );
            }
        };
        tokio::select! {
            () = cache.serve() => unreachable!("it never returns"),
            () = reading => assert!(until.0 > 2 * budget as u64),
        }
    }
}

#[tokio::test]
async fn archive_prefetch_is_limited_to_a_fraction_of_the_block_cache() {
    let ((_, archive), log) = (in_memory(), log_of(0));
    copy(&archive, &log, ENTRIES).await.unwrap();
    let head = archive.heads().await.unwrap().remove(0);
    let (run, until) = (Arc::from(head.run.name()), Position(head.manifest.blocks_end));
    let cache = BlockCache::new(archive.clone(), SEGMENT, 8 * 3 * block_end(SEGMENT, 0) as usize);
    let positions = [0, 1, SEGMENT, 2 * SEGMENT, 3 * SEGMENT].map(Position);
    cache.prefetch(&run, &positions);
    tokio::select! {
        () = cache.serve() => unreachable!("it never returns"),
        // The in-memory store never sleeps, so yielding is enough.
        () = async { for _ in 0..100 { tokio::task::yield_now().await } } => {}
    }
    assert_eq!(
        positions.map(|it| cache.entry_at_or_before(&run, until, it).is_ok()),
        [true, true, true, true, false]
    );
}

fn restored_at(time_ms: i64) -> History {
    History::successor_of(Some(&History::founded(7)), 8).begun_at(time_ms)
}

/// The ids of the chosen histories.
async fn chosen(archive: &Archive, target: Target) -> Result<Vec<u64>, RunChoiceError> {
    let runs = archive.survey().await.unwrap();
    Ok(runs.choose(target, None)?.iter().map(|head| head.history.id).collect())
}

#[tokio::test]
async fn restore_picks_the_archived_log_covering_the_restore_point_or_fails_if_ambiguous() {
    for (second, target, expected) in [
        (restored_at(25), Target::Last, Ok(vec![8])),
        (restored_at(25), Target::Time(15), Ok(vec![7])),
        (restored_at(25), Target::Time(22), Err(RunChoiceError::Outside)),
        (restored_at(25), Target::Time(27), Ok(vec![8])),
        (restored_at(25), Target::Index(15), Ok(vec![7, 8])),
        (restored_at(10), Target::Last, Err(RunChoiceError::Ambiguous)),
        (restored_at(10), Target::Time(5), Ok(vec![7])),
        (restored_at(10), Target::Time(15), Err(RunChoiceError::Ambiguous)),
        (restored_at(10), Target::Time(27), Err(RunChoiceError::Ambiguous)),
        (History::founded(9).begun_at(25), Target::Last, Err(RunChoiceError::Ambiguous)),
        (History::founded(9).begun_at(25), Target::Time(27), Ok(vec![9])),
    ] {
        let (_, archive) = in_memory();
        copy(&archive, &log_of(0), 20).await.unwrap();
        copy_as(&second, &archive, &log_of(1), 30).await.unwrap();
        assert_eq!(chosen(&archive, target).await, expected, "{second:?} {target:?}");
    }
}

#[tokio::test]
async fn a_history_that_went_on_after_its_successor_began_is_a_doubt_unless_it_was_seen_fenced() {
    let (_, archive) = in_memory();
    let note_fenced = async || archive.heads().await.unwrap()[0].note_fenced().await.unwrap();
    copy(&archive, &log_of(0), 15).await.unwrap();
    note_fenced().await;
    copy(&archive, &log_of(0), 20).await.unwrap();
    copy_as(&restored_at(10), &archive, &log_of(1), 30).await.unwrap();
    archive.set_identity(Some(&restored_at(10))).await.unwrap();
    assert_eq!(chosen(&archive, Target::Last).await, Err(RunChoiceError::Ambiguous));
    note_fenced().await;
    assert_eq!(chosen(&archive, Target::Last).await, Ok(vec![8]));
}

#[tokio::test]
async fn two_runs_of_one_history_that_were_written_at_one_time_are_both_candidates() {
    let (_, archive) = in_memory();
    copy(&archive, &log_of(0), 20).await.unwrap();
    copy(&archive, &log_of(1), 30).await.unwrap();
    assert_eq!(chosen(&archive, Target::Time(15)).await, Ok(vec![7, 7]));
    assert_eq!(chosen(&archive, Target::Time(25)).await, Ok(vec![7]));
}

#[tokio::test]
async fn restore_does_not_fall_back_to_an_older_archived_log_if_the_newest_is_corrupt() {
    let ((store, archive), second) = (in_memory(), restored_at(25));
    copy(&archive, &log_of(0), 20).await.unwrap();
    copy_as(&second, &archive, &log_of(1), 30).await.unwrap();
    archive.set_identity(Some(&second)).await.unwrap();
    let whole = store.0.lock().clone();
    for (folder, is_lost) in [("tail", false), ("tail", true), ("", false), ("", true)] {
        let mut objects = whole.clone();
        let hit =
            objects.iter_mut().filter(|(name, _)| name.contains(&format!("-{second}/{folder}")));
        hit.for_each(|(_, object)| object.clear());
        objects.retain(|_, object| !(is_lost && object.is_empty()));
        *store.0.lock() = objects;
        let refused = chosen(&archive, Target::Last).await;
        assert!(
            matches!(refused, Err(RunChoiceError::Damaged(_) | RunChoiceError::Incomplete(_))),
            "{folder} {refused:?}"
        );
        let runs = archive.survey().await.unwrap();
        assert!(runs.choose(Target::Last, Some(runs.heads[0].run.name())).is_ok());
    }
}

#[tokio::test]
async fn a_log_archived_before_a_restore_does_not_block_pruning_of_the_new_log() {
    let ((_, archive), log) = (in_memory(), log_of(0));
    copy(&archive, &log, 20).await.unwrap();
    copy_as(&restored_at(25), &archive, &log, ENTRIES).await.unwrap();
    let pruned = archive.prune(i64::MAX).await.unwrap();
    assert!(pruned[0].segments == 0 && pruned[1].segments > 0, "{pruned:?}");
}

#[tokio::test]
async fn an_unreadable_newest_run_is_not_skipped_after_the_clock_was_set_back() {
    let (log, history) = (log_of(0), History::founded(7));
    for first_ms in [20, 5_000, i64::MAX] {
        let (store, archive) = in_memory();
        let mut written = Vec::new();
        for (last, now_ms) in [(2, first_ms), (4, 20)] {
            let (runs, start) = (archive.runs().await.unwrap(), (SEGMENT, log.reader().start()));
            let mut writer = archive.begin(&runs, (&history, 1), start, Default::default(), now_ms);
            entries(&log)[..last].iter().for_each(|entry| writer.push(entry));
            writer.write(&GroupMetadata::default()).await.unwrap();
            written.push(writer.run().clone());
        }
        for chunk in written[1].list(run::TAIL).await.unwrap() {
            let path = written[1].path(&format!("{}/{chunk}", run::TAIL));
            store.put(&path, vec![Bytes::from_static(b"corrupt")]).await.unwrap();
        }
        let runs = archive.survey().await.unwrap();
        assert_eq!((runs.heads.len(), runs.unreadable.len()), (1, 1), "{first_ms}");
        let choice = runs.choose(Target::Last, None);
        assert!(matches!(choice, Err(RunChoiceError::Damaged(_))), "{first_ms}");
    }
}
