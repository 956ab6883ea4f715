//! Tests the choice of an archive run after clocks that had jumped ahead were corrected.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::{Bytes, BytesMut};
use raft::eraftpb::Entry;
use raft_log::fault::SimDisk;
use raft_log::{History, Log, LogOptions, Position, SEGMENT_BYTES_MIN};
use raftmq_archive::{
    Answer, Archive, ArchiveError, GroupMetadata, Location, ObjectStore, PointInTime,
    RunChoiceError, StateFacts, Target,
};
use raftmq_config::{BrokerConfig, Configuration};
use raftmq_state_machine::state::{Command, CommandBatch, Kind, LEVEL, RewindTime, payload};

use super::Planner;
use crate::successor::Purpose;

/// Later than the real clock, which a successor reads.
const AHEAD_MS: i64 = 9_000_000_000_000;
/// The timestamps of entries 1 to 6.
const STORED_MS: [i64; 6] = [10, AHEAD_MS, AHEAD_MS + 1, 20, 30, 40];
const REWIND_INDEX: u64 = 4;

/// An object store that can fail to read the objects of one run.
struct Store {
    objects: Arc<dyn ObjectStore>,
    failure: OnceLock<(String, ArchiveError)>,
    _directory: tempfile::TempDir,
}

impl Default for Store {
    fn default() -> Store {
        let directory = tempfile::tempdir().unwrap();
        let objects = Location::Directory(directory.path().to_owned()).store();
        Store { objects, failure: OnceLock::new(), _directory: directory }
    }
}

impl ObjectStore for Store {
    fn put<'a>(&'a self, name: &'a str, content: Vec<Bytes>) -> Answer<'a, ()> {
        self.objects.put(name, content)
    }
    fn get<'a>(&'a self, name: &'a str) -> Answer<'a, Option<Bytes>> {
        match self.failure.get().filter(|(run, _)| name.contains(run)) {
            Some((_, error)) => Box::pin(async { Err(error.clone()) }),
            None => self.objects.get(name),
        }
    }
    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>> {
        self.objects.list(folder)
    }
    fn delete<'a>(&'a self, name: &'a str) -> Answer<'a, ()> {
        self.objects.delete(name)
    }
}

fn config() -> BrokerConfig {
    let text =
        "dLegerGroup=g\nbrokerName=g\ndLegerPeers=n0-h:1\ndLegerSelfId=n0\nstorePathRootDir=/store";
    let mut config = BrokerConfig::from_text(text).unwrap();
    config.mapped_file_size_commit_log = SEGMENT_BYTES_MIN;
    config
}

fn log_with_rewind() -> Log<SimDisk> {
    let options =
        LogOptions { segment_bytes: SEGMENT_BYTES_MIN, ..LogOptions::new("c", "g", "n0", vec![1]) };
    let mut log = Log::open(SimDisk::new(), Path::new("/log"), options).unwrap();
    for (index, store_timestamp_ms) in (1..).zip(STORED_MS) {
        let rewind = RewindTime { to_ms: store_timestamp_ms, timers_rolled_to: 0 };
        let command = match index {
            REWIND_INDEX => Kind::RewindTime(rewind).into(),
            _ => Command::raise_level(LEVEL),
        };
        let mut data = BytesMut::new();
        payload::begin(&CommandBatch { commands: vec![command], store_timestamp_ms }, 0, &mut data);
        log.append(&[Entry { index, term: 1, data: data.freeze(), ..Entry::default() }]).unwrap();
    }
    log
}

/// Archives one run for each range of restorable entries, named by the clock alone, as earlier releases do.
async fn planner<'a>(
    config: &'a BrokerConfig,
    store: Arc<Store>,
    ranges: &[RangeInclusive<usize>],
) -> Planner<'a> {
    let runs = ranges.iter().map(|range| (range.clone(), STORED_MS[range.start() - 1]));
    planner_with_names(config, store, runs).await
}

/// Archives one run for each range of restorable entries, with the given time in its name.
async fn planner_with_names(
    config: &BrokerConfig,
    store: Arc<Store>,
    runs: impl IntoIterator<Item = (RangeInclusive<usize>, i64)>,
) -> Planner<'_> {
    let archive = Archive::new(store, "c", "g");
    let (log, history) = (log_with_rewind(), History::founded(7));
    let entries = log.reader().entries_from(Position(0), usize::MAX).unwrap();
    for (range, name_ms) in runs {
        let (first, last) = range.into_inner();
        let from = PointInTime { index: first as u64, stored_ms: STORED_MS[first - 1] };
        let start = (SEGMENT_BYTES_MIN, log.reader().start());
        let mut writer = archive.begin(&[], (&history, 1), start, (from, from.index), name_ms);
        writer.push_point(StateFacts::default(), None);
        entries[..last].iter().for_each(|entry| writer.push(entry));
        let end = GroupMetadata { last_stored_ms: STORED_MS[last - 1], ..GroupMetadata::default() };
        writer.write(&end).await.unwrap();
    }
    Planner::new(SimDisk::new(), config, &archive).await.unwrap()
}

/// Returns the last index of the chosen run.
async fn chosen(ranges: &[RangeInclusive<usize>], target: Target) -> Option<u64> {
    let config = config();
    let planner = planner(&config, Arc::default(), ranges).await;
    Some(planner.plan(target, None).await.ok()?.head.last().index)
}

#[tokio::test]
#[expect(clippy::single_range_in_vec_init, reason = "the archive has one run")]
async fn a_run_that_begins_at_a_wrong_time_is_restorable_from_the_correction() {
    assert_eq!(chosen(&[3..=6], Target::Time(20)).await, Some(6));
    assert_eq!(chosen(&[3..=6], Target::Time(19)).await, None);
}

#[tokio::test]
#[expect(clippy::single_range_in_vec_init, reason = "the archive has one run")]
async fn a_correction_before_a_run_does_not_extend_its_range() {
    assert_eq!(chosen(&[5..=6], Target::Time(30)).await, Some(6));
    assert_eq!(chosen(&[5..=6], Target::Time(29)).await, None);
}

#[tokio::test]
async fn a_run_that_ends_at_a_wrong_time_does_not_hide_later_entries() {
    let ranges = [1..=3, 3..=6];
    assert_eq!(chosen(&ranges, Target::Last).await, Some(6));
    assert_eq!(chosen(&ranges, Target::Time(30)).await, Some(6));
    assert_eq!(chosen(&ranges, Target::Time(20)).await, Some(6));
    assert_eq!(chosen(&ranges, Target::Time(15)).await, Some(3));
}

#[tokio::test]
async fn a_run_that_ends_at_a_wrong_time_does_not_postpone_the_successor() {
    let config = config();
    let planner = planner(&config, Arc::default(), &[1..=3, 3..=6]).await;
    for target in [Target::Last, Target::Time(30), Target::Index(5)] {
        let successor = planner.plan(target, None).await.unwrap().successor(Purpose::Replace);
        assert!(successor.begun_ms < AHEAD_MS, "{target:?}");
    }
}

/// Archives a run that ends at a wrong time and a run with the correction. Reads of the `nth` then fail.
async fn planner_with_failing_run(
    config: &BrokerConfig,
    nth: usize,
    error: ArchiveError,
) -> Planner<'_> {
    let store = Arc::<Store>::default();
    let planner = planner(config, Arc::clone(&store), &[1..=3, 3..=6]).await;
    store.failure.set((planner.runs.heads[nth].run.name().to_owned(), error)).unwrap();
    planner
}

fn permanent_error() -> ArchiveError {
    ArchiveError::Newer { name: "a restore point".to_owned(), version: u16::MAX }
}

#[tokio::test]
async fn an_unreadable_correction_fails_only_a_choice_that_depends_on_it() {
    let config = config();
    let refusal = ArchiveError::Store("refused".to_owned());
    for (error, is_resumable) in [(refusal, true), (permanent_error(), false)] {
        let planner = planner_with_failing_run(&config, 1, error).await;
        let first = Some(planner.runs.heads[0].run.name());
        for (target, run, index) in [
            (Target::Time(10), first, 1),
            (Target::Time(15), first, 1),
            (Target::Index(1), None, 1),
            (Target::Index(2), None, 2),
            (Target::Last, first, 3),
        ] {
            let plan = planner.plan(target, run).await.unwrap();
            assert_eq!(plan.cut.point_in_time().index, index);
            // A successor never begins before the last timestamp in its own log.
            let is_postponed = plan.successor(Purpose::Replace).begun_ms >= AHEAD_MS;
            assert_eq!(is_postponed, plan.cut.point_in_time().stored_ms >= AHEAD_MS, "{target:?}");
        }
        for target in [Target::Last, Target::Time(30)] {
            let error = planner.plan(target, None).await.err();
            assert_eq!(error.map(|it| it.is_resumable()), Some(is_resumable), "{target:?}");
        }
    }
}

#[tokio::test]
async fn an_unreadable_run_that_ends_at_a_wrong_time_does_not_hide_a_later_run() {
    let config = config();
    let planner = planner_with_failing_run(&config, 0, permanent_error()).await;
    for (target, index) in [(Target::Last, 6), (Target::Time(30), 5)] {
        assert_eq!(planner.plan(target, None).await.unwrap().cut.point_in_time().index, index);
    }
}

#[tokio::test]
async fn a_run_that_is_named_after_a_wrong_time_does_not_hide_a_later_run() {
    for target in [Target::Last, Target::Time(30)] {
        assert_eq!(chosen(&[2..=3, 4..=6], target).await, Some(6), "{target:?}");
    }
}

#[tokio::test]
async fn a_run_that_is_named_after_a_wrong_time_does_not_replace_a_damaged_later_run() {
    let config = config();
    let mut planner = planner(&config, Arc::default(), &[2..=3, 4..=6]).await;
    let later = planner.runs.heads.iter_mut().find(|head| head.last().index == 6).unwrap();
    later.flaw = Some(ArchiveError::Missing("the tail".to_owned()));
    let error = planner.plan(Target::Last, None).await.err().unwrap();
    assert!(error.to_string().contains("--run"), "{error}");
}

#[tokio::test]
async fn a_time_target_needs_the_run_with_the_correction_whatever_time_its_name_has() {
    let (config, target) = (config(), Target::Time(35));
    for names_ms in [[10, 40], [AHEAD_MS, AHEAD_MS + 1], [AHEAD_MS + 5, AHEAD_MS + 6]] {
        let runs = [1..=3, 4..=6].into_iter().zip(names_ms);
        let mut planner = planner_with_names(&config, Arc::default(), runs).await;
        assert_eq!(planner.plan(target, None).await.unwrap().cut.point_in_time().index, 5);

        let (mut later, flaw) = (planner.runs.heads.remove(1), permanent_error());
        let (mut unreadable, mut cut_short) = (planner.runs.clone(), planner.runs.clone());
        unreadable.unreadable.push((later.run.clone(), flaw.clone()));
        (later.flaw, later.manifest.last_stored_ms) = (Some(flaw.clone()), 20);
        cut_short.heads.push(later);
        for runs in [unreadable, cut_short] {
            let error = runs.choose(target, None).err();
            assert_eq!(error, Some(RunChoiceError::Damaged(flaw.clone())), "{names_ms:?}");
        }
    }
}

#[tokio::test]
async fn a_time_target_does_not_need_a_run_that_began_after_the_chosen_run_ended() {
    let config = config();
    let mut planner = planner(&config, Arc::default(), &[4..=5, 6..=6]).await;
    let later = planner.runs.heads.remove(1);
    planner.runs.unreadable.push((later.run, permanent_error()));
    assert_eq!(planner.plan(Target::Time(25), None).await.unwrap().cut.point_in_time().index, 4);
}

#[tokio::test]
async fn a_named_run_with_an_unreadable_correction_is_restored_with_a_warning() {
    let config = config();
    let planner = planner_with_failing_run(&config, 1, permanent_error()).await;
    for (time_ms, is_warned) in [(10, false), (15, true), (30, true)] {
        let plan =
            planner.plan(Target::Time(time_ms), Some(planner.runs.heads[0].run.name())).await;
        let findings = plan.unwrap().successor(Purpose::Replace).found.to_string();
        assert_eq!(findings.contains("may end too early"), is_warned, "{time_ms}: {findings}");
    }
}

#[tokio::test]
async fn a_store_error_on_one_run_does_not_prevent_the_correction_of_another() {
    let (config, refusal) = (config(), ArchiveError::Store("refused".to_owned()));
    let planner = planner_with_failing_run(&config, 0, refusal).await;
    let plan = planner.plan(Target::Time(30), Some(planner.runs.heads[1].run.name())).await;
    assert_eq!(plan.unwrap().cut.point_in_time().index, 5);
}
