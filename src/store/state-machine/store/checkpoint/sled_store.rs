//! The checkpoint in a sled database.
//!
//! Nothing relies on sled being correct. Its flush does not survive a loss of power, and it may fail to open
//! after an abrupt stop. With corrupt files it panics, or skips records and reads on. Each of these costs a replay of
//! the log, never a message. sled has a small cache here, because the whole state is in memory anyway. A database
//! that is still in use is never taken for a corrupt one.

use std::borrow::Borrow;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_log::{Disk as _, LogIndex, RealDisk};
use raftmq_base::contained::contained;

use super::chunks::{Chunks, Joiner};
use super::{Checkpoint, CheckpointStore};
use crate::state::Change;
use crate::store::StoreError;

/// The key of the applied index. No state item has this key.
const APPLIED_KEY: &[u8] = b"\xffapplied";
/// sled's file in the directory. sled locks it while the database is open.
const LOCKED_FILE: &str = "db";
/// Pages that sled may keep, in bytes on disk. Small state items take four times as much in memory.
const CACHE_BYTES: u64 = 2 << 20;
/// Maximum number of changes in one batch. Until a batch ends, sled keeps about 4 KiB for each.
const BATCH_CHANGES_MAX: usize = 1_024;
/// Period of sled's flush thread, which also collects garbage. Without that thread, the file grows while the state does
/// not. Each round costs an fsync.
const GC_PERIOD_MS: u64 = if cfg!(test) { 50 } else { 5_000 };
/// Closing a database waits for its flush thread, and would wait forever if that has panicked.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The checkpoint in a sled database.
pub struct SledCheckpoint {
    dir: PathBuf,
    database: Option<sled::Db>,
    /// `None` until the database was read.
    chunks: Option<Chunks>,
}

impl SledCheckpoint {
    /// Opens the database in `dir`, once its former holder has released it. A database that does not open is removed,
    /// and an empty one is created.
    ///
    /// # Errors
    /// When an empty one cannot be created either.
    pub fn open(dir: &Path) -> Result<SledCheckpoint, StoreError> {
        await_holder(dir);
        let mut store = SledCheckpoint { dir: dir.to_owned(), database: None, chunks: None };
        match open_database(dir) {
            Ok(database) => store.database = Some(database),
            Err(reason) => {
                tracing::warn!(dir = %dir.display(), reason, "checkpoint does not open: made again");
                store.wipe()?;
            }
        }
        Ok(store)
    }

    /// Runs an operation on the database. A database that panicked is not used again, not even to close it.
    fn with_database<T>(
        &mut self,
        work: impl FnOnce(&sled::Db) -> sled::Result<T>,
    ) -> Result<T, StoreError> {
        let Some(database) = self.database.take() else {
            return Err(self.error(&"it is closed, because it was found damaged"));
        };
        let done = contained(|| work(&database));
        match done {
            Ok(result) => {
                self.database = Some(database);
                result.map_err(|error| self.error(&error))
            }
            Err(panicked) => {
                std::mem::forget(database);
                Err(self.error(&panicked))
            }
        }
    }

    /// Writes one batch. Without `applied`, the checkpoint is left invalid, so a crash in the middle of a save only
    /// costs a replay.
    fn apply(&mut self, changes: &[Change], applied: Option<LogIndex>) -> Result<(), StoreError> {
        let mut batch = sled::Batch::default();
        let index = (APPLIED_KEY.to_vec(), applied.map(|it| it.0.to_be_bytes().to_vec()));
        for (key, value) in changes.iter().chain([&index]) {
            match value {
                Some(value) => batch.insert(&key[..], &value[..]),
                None => batch.remove(&key[..]),
            }
        }
        self.with_database(|database| {
            database.apply_batch(batch)?;
            release_old_pages(database, changes.len())
        })
    }

    /// Saves the changes in as many batches as their rows need.
    fn write(
        &mut self,
        changes: impl Iterator<Item = impl Borrow<Change>>,
        applied: LogIndex,
    ) -> Result<(), StoreError> {
        let mut chunks = match self.chunks.take() {
            Some(chunks) => chunks,
            None => self.with_database(read_all)?.0.finish().1,
        };
        let mut batch = Vec::new();
        for row in changes.flat_map(|change| chunks.split(change.borrow())) {
            if batch.len() == BATCH_CHANGES_MAX {
                self.apply(&std::mem::take(&mut batch), None)?;
            }
            batch.push(row);
        }
        self.apply(&batch, Some(applied))?;
        self.chunks = Some(chunks);
        self.with_database(|database| database.flush().map(drop))
    }

    fn read(&mut self) -> Result<Option<Checkpoint>, StoreError> {
        let (joiner, applied) = self.with_database(read_all)?;
        let has_large_rows = joiner.has_large_rows;
        let (entries, chunks) = joiner.finish();
        self.chunks = Some(chunks);
        let Some(applied) = applied else { return Ok(None) };
        // Only a new database is rid of the blob files that an earlier release has leaked.
        if has_large_rows {
            self.wipe()?;
            let changes = entries.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
            self.write(changes, applied)?;
        }
        Ok(Some(Checkpoint { applied, entries }))
    }

    fn error(&self, error: &dyn std::fmt::Display) -> StoreError {
        StoreError::File { name: self.dir.display().to_string(), message: error.to_string() }
    }
}

impl CheckpointStore for SledCheckpoint {
    fn load(&mut self) -> Option<Checkpoint> {
        self.read()
            .inspect_err(|error| tracing::warn!(%error, "checkpoint does not read: made again"))
            .ok()
            .flatten()
    }

    fn save(&mut self, changes: &[Change], applied: LogIndex) -> Result<(), StoreError> {
        self.write(changes.iter(), applied)
    }

    fn wipe(&mut self) -> Result<(), StoreError> {
        self.chunks = None;
        if let Some(database) = self.database.take() {
            close(database, CLOSE_TIMEOUT);
        }
        match std::fs::remove_dir_all(&self.dir) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(self.error(&error));
            }
            _ => {}
        }
        self.database = Some(open_database(&self.dir).map_err(|reason| self.error(&reason))?);
        Ok(())
    }
}

impl Drop for SledCheckpoint {
    fn drop(&mut self) {
        if self.database.take().is_some_and(|database| !close(database, CLOSE_TIMEOUT)) {
            // The file may still be locked, and the next `open` in this process would wait for it.
            let removed = std::fs::remove_dir_all(&self.dir);
            tracing::warn!(?removed, "checkpoint does not close; a restart will replay the log");
        }
    }
}

/// Drops a database on another thread. Returns false if that panics or times out.
fn close(database: impl Send + 'static, timeout: Duration) -> bool {
    let (report, outcome) = std::sync::mpsc::channel();
    let closing = move || {
        let _ = report.send(contained(|| drop(database)));
    };
    let started = raft_log::start_thread("checkpoint-close", closing);
    started.is_ok() && outcome.recv_timeout(timeout) == Ok(Ok(()))
}

/// Each change leaves an old copy of its page in sled's memory. sled frees a few of these in each later call, and a
/// whole batch is one call. Without further calls, memory would grow with every checkpoint that has many changes.
fn release_old_pages(database: &sled::Db, changes: usize) -> sled::Result<()> {
    (0..changes).try_for_each(|_| database.contains_key(APPLIED_KEY).map(drop))
}

/// Waits until the database is released. sled's own threads keep the file open for a moment after a
/// database is dropped. So does a child process that is just being forked, with all files of its
/// parent. Other processes are kept away by the lock of the data directory.
fn await_holder(dir: &Path) {
    #[allow(clippy::disallowed_methods)] // sled's own file, outside of the Disk trait
    let Ok(file) = File::open(dir.join(LOCKED_FILE)) else { return };
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        tracing::info!(dir = %dir.display(), "the checkpoint is still in use; waiting until it is released");
        // If the wait fails, sled will not open the database either, and reports the reason.
        let _ = file.lock();
    }
    // Unlocked explicitly: a child that is just being forked would keep the lock beyond the drop.
    let _ = file.unlock();
}

fn open_database(dir: &Path) -> Result<sled::Db, String> {
    // sled would let every user read these directories. If they cannot be made, it reports why.
    let _ = [dir, &dir.join("blobs")].map(|dir| RealDisk::new().create_dir_all(dir));
    let config = sled::Config::new()
        .path(dir)
        .cache_capacity(CACHE_BYTES)
        .flush_every_ms(Some(GC_PERIOD_MS));
    let opened = contained(|| config.open()).map_err(|panicked| panicked.to_string())?;
    opened.map_err(|error| error.to_string())
}

/// Returns all rows, and the applied index.
fn read_all(database: &sled::Db) -> sled::Result<(Joiner, Option<LogIndex>)> {
    let mut joiner = Joiner::default();
    let mut applied = None;
    for row in database.iter() {
        let (key, value) = row?;
        if key == APPLIED_KEY {
            applied = value.as_ref().try_into().ok().map(u64::from_be_bytes);
        } else {
            joiner.add(&key, &value);
        }
    }
    Ok((joiner, applied.map(LogIndex)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::mpsc::RecvTimeoutError;

    use rustix::fs::inotify;

    use super::*;
    use crate::store::checkpoint::{Tally, seal, unseal};

    fn change(key: &str, value: Option<&str>) -> Change {
        (key.as_bytes().to_vec(), value.map(|value| value.as_bytes().to_vec()))
    }

    #[test]
    fn a_saved_checkpoint_is_loaded_after_reopening() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("checkpoint");
        let mut store = SledCheckpoint::open(&path).unwrap();
        assert_eq!(store.load(), None);
        store.save(&[change("a", Some("1")), change("b", Some("2"))], LogIndex(7)).unwrap();
        store.save(&[change("a", None)], LogIndex(9)).unwrap();
        drop(store);
        let mut store = SledCheckpoint::open(&path).unwrap();
        let expected =
            Checkpoint { applied: LogIndex(9), entries: vec![(b"b".to_vec(), b"2".to_vec())] };
        assert_eq!(store.load(), Some(expected));
        store.wipe().unwrap();
        assert_eq!(store.load(), None);
        store.save(&[], LogIndex(1)).unwrap();
        assert_eq!(store.load().unwrap().applied, LogIndex(1));
    }

    #[test]
    fn a_checkpoint_saved_in_several_batches_is_atomic() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = SledCheckpoint::open(dir.path()).unwrap();
        let changes =
            Vec::from_iter((0..=2 * BATCH_CHANGES_MAX).map(|n| change(&n.to_string(), Some("1"))));
        store.save(&changes, LogIndex(7)).unwrap();
        assert_eq!(store.load().unwrap().entries.len(), changes.len());
        store.apply(&[change("0", Some("2"))], None).unwrap();
        drop(store);
        assert_eq!(SledCheckpoint::open(dir.path()).unwrap().load(), None);
    }

    fn blob_files(dir: &Path) -> usize {
        #[allow(clippy::disallowed_methods)] // sled's own files, outside of the Disk trait
        std::fs::read_dir(dir.join("blobs")).unwrap().count()
    }

    /// Its bytes differ from chunk to chunk.
    fn large_value(bytes: usize, seed: usize) -> Vec<u8> {
        (0..bytes).map(|at| (at % 251 + seed) as u8).collect()
    }

    #[test]
    fn large_items_survive_restarts_and_leave_no_blob_files() {
        let dir = tempfile::tempdir().unwrap();
        let lengths = [300_000, 4_095, 4_096, 0, 8_183, 20_000, 4_000];
        let mut keys = Vec::from_iter((0..40).map(|n| vec![n]));
        keys.push(vec![7; 12_000]);
        let mut expected = std::collections::BTreeMap::new();
        // Every item grows, shrinks and is deleted, each both before and after a restart.
        for round in 0..16 {
            let mut store = SledCheckpoint::open(dir.path()).unwrap();
            for step in 0..1 + round % 2 {
                let changes = Vec::from_iter(keys.iter().enumerate().map(|(n, key)| {
                    let length = lengths.get((n * (1 + step) + round) % 8);
                    (key.clone(), length.map(|bytes| large_value(*bytes, n + round)))
                }));
                store.save(&changes, LogIndex(1)).unwrap();
                expected.extend(changes);
            }
            let entries = expected.clone().into_iter().filter_map(|(key, it)| Some((key, it?)));
            assert!(store.load().unwrap().entries == Vec::from_iter(entries), "round {round}");
            assert_eq!(blob_files(dir.path()), 0, "round {round}");
        }
    }

    #[test]
    fn large_rows_of_an_earlier_release_are_loaded_and_their_blob_files_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let entries = Vec::from_iter((0..3).map(|n| (vec![n], large_value(200_000, n.into()))));
        let database = open_database(dir.path()).unwrap();
        for (key, value) in &entries {
            database.insert(key, &value[..]).unwrap();
        }
        database.insert(APPLIED_KEY, &7_u64.to_be_bytes()).unwrap();
        drop(database);
        assert!(blob_files(dir.path()) >= entries.len());
        let expected = Some(Checkpoint { applied: LogIndex(7), entries });
        for _ in 0..2 {
            assert!(SledCheckpoint::open(dir.path()).unwrap().load() == expected);
            assert_eq!(blob_files(dir.path()), 0);
        }
    }

    /// Three items of this size, and their seal.
    fn sealed_items(bytes: usize) -> Vec<Change> {
        let mut items =
            Vec::from_iter((0..3).map(|n| (vec![n], Some(large_value(bytes, n.into())))));
        let mut tally = Tally::default();
        tally.take(&items);
        items.push(seal(tally.digest(), LogIndex(7)));
        items
    }

    fn is_usable(store: &mut SledCheckpoint) -> bool {
        store.load().and_then(unseal).is_some()
    }

    #[test]
    fn a_checkpoint_with_a_missing_or_damaged_chunk_is_not_used() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = SledCheckpoint::open(dir.path()).unwrap();
        store.save(&sealed_items(10_000), LogIndex(7)).unwrap();
        let database = store.database.clone().unwrap();
        let chunks = Vec::from_iter(database.scan_prefix(b"\xffchunk").map(Result::unwrap));
        assert_eq!(chunks.len(), 9);
        for (key, value) in chunks {
            database.remove(&key).unwrap();
            assert!(!is_usable(&mut store), "{key:?} is missing");
            // In a first chunk, the second of these claims the longest possible key.
            for damaged in [&value[1..], &[0xff; 8]] {
                database.insert(&key, damaged).unwrap();
                assert!(!is_usable(&mut store), "{key:?} has {} bytes", damaged.len());
            }
            database.insert(&key, value).unwrap();
            assert!(is_usable(&mut store), "{key:?} is intact");
        }
    }

    #[test]
    #[allow(clippy::disallowed_methods)] // sled's own files, outside of the Disk trait
    fn a_crash_while_an_earlier_checkpoint_is_deleted_only_costs_a_rebuild() {
        let items = sealed_items(200_000);
        for deleted in ["blobs", LOCKED_FILE, "conf"] {
            let dir = tempfile::tempdir().unwrap();
            let mut store = SledCheckpoint::open(dir.path()).unwrap();
            // Without chunks, as an earlier release saves them.
            store.apply(&items, Some(LogIndex(7))).unwrap();
            drop(store);
            await_holder(dir.path());
            assert!(blob_files(dir.path()) > 0);
            let path = dir.path().join(deleted);
            std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path)).unwrap();
            let mut store = SledCheckpoint::open(dir.path()).unwrap();
            // The file `conf` has only sled's settings, which sled writes again.
            assert_eq!(is_usable(&mut store), deleted == "conf", "{deleted}");
            store.wipe().unwrap();
            store.save(&items, LogIndex(7)).unwrap();
            assert!(is_usable(&mut store), "{deleted}");
            assert_eq!(blob_files(dir.path()), 0, "{deleted}");
        }
    }

    fn is_modified_within(path: &Path, timeout: Duration) -> bool {
        let events = inotify::init(inotify::CreateFlags::CLOEXEC).unwrap();
        inotify::add_watch(&events, path, inotify::WatchFlags::MODIFY).unwrap();
        let (report, modified) = std::sync::mpsc::channel();
        let watching = move || {
            let _ = report.send(rustix::io::read(events, &mut [0; 256]));
        };
        raft_log::start_thread("watcher", watching).unwrap();
        matches!(modified.recv_timeout(timeout), Ok(Ok(_)))
    }

    #[test]
    fn garbage_is_collected_between_saves() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = SledCheckpoint::open(dir.path()).unwrap();
        let path = dir.path().join(LOCKED_FILE);
        let file = || std::fs::read(&path).unwrap();
        // Scattered keys, as in an encrypted checkpoint.
        let key = |n: u64| n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes().to_vec();
        // Not every save leaves a segment that is worth collecting.
        let is_collected = (0..100).any(|round| {
            let items = (0..300).map(|n| (key(300 * round + n), Some(vec![1; 2_000])));
            store.save(&Vec::from_iter(items), LogIndex(round + 1)).unwrap();
            let saved = file();
            // sled shortens the file without a collection too.
            is_modified_within(&path, Duration::from_millis(3 * GC_PERIOD_MS))
                && file().iter().zip(&saved).any(|(now, before)| now != before)
        });
        assert!(is_collected, "sled has moved no page");
        let loaded = store.load().unwrap();
        assert_eq!(loaded.entries.len() as u64, 300 * loaded.applied.0);
    }

    #[test]
    fn closing_reports_a_database_that_hangs_or_panics() {
        struct OnDrop<F: FnMut()>(F);
        impl<F: FnMut()> Drop for OnDrop<F> {
            fn drop(&mut self) {
                self.0();
            }
        }
        assert!(close(OnDrop(|| ()), CLOSE_TIMEOUT));
        assert!(!close(OnDrop(|| panic!("on purpose")), CLOSE_TIMEOUT));
        let (release, released) = std::sync::mpsc::channel();
        assert!(!close(OnDrop(move || released.recv().unwrap()), Duration::from_millis(10)));
        release.send(()).unwrap();
    }

    #[test]
    fn opening_a_locked_checkpoint_waits_for_the_lock_and_keeps_the_data() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("checkpoint");
        let mut store = SledCheckpoint::open(&path).unwrap();
        store.save(&[], LogIndex(7)).unwrap();
        drop(store);
        #[allow(clippy::disallowed_methods)]
        let holder = File::open(path.join(LOCKED_FILE)).unwrap();
        holder.lock().unwrap();
        let (loaded, result) = std::sync::mpsc::channel();
        std::thread::scope(|scope| {
            scope.spawn(|| loaded.send(SledCheckpoint::open(&path).unwrap().load()).unwrap());
            let early = result.recv_timeout(Duration::from_millis(200));
            holder.unlock().unwrap();
            assert_eq!(early, Err(RecvTimeoutError::Timeout));
            assert_eq!(result.recv().unwrap().unwrap().applied, LogIndex(7));
        });
    }

    #[test]
    #[allow(clippy::disallowed_methods)] // sled's own files, outside of the Disk trait
    fn a_damaged_checkpoint_loads_as_an_earlier_save_or_not_at_all_and_can_be_rebuilt() {
        const PAGE: usize = 4096;
        let dir = tempfile::tempdir().unwrap();
        let whole = dir.path().join("whole");
        let mut store = SledCheckpoint::open(&whole).unwrap();
        let value = |n: u64| vec![n as u8; 100 + n as usize % 400];
        let mut saved = Vec::new();
        for round in 0..3 {
            let changes: Vec<Change> = (0..300)
                .map(|n| (format!("key {n}").into_bytes(), Some(value(n * (round + 1)))))
                .collect();
            store.save(&changes, LogIndex(round + 1)).unwrap();
            saved.push(store.load());
        }
        drop(store);
        await_holder(&whole);
        let files: Vec<_> = std::fs::read_dir(&whole).unwrap().map(|file| file.unwrap()).collect();
        let files: Vec<_> =
            files.iter().filter(|file| file.metadata().unwrap().is_file()).collect();
        let mut damaged = 0;
        for file in &files {
            let bytes = std::fs::read(file.path()).unwrap();
            let pages = bytes.len().div_ceil(PAGE);
            for page in (0..pages).step_by(pages.div_ceil(16)) {
                let path = dir.path().join(format!("damaged {damaged}"));
                std::fs::create_dir(&path).unwrap();
                for other in &files {
                    std::fs::copy(other.path(), path.join(other.file_name())).unwrap();
                }
                let mut bytes = bytes.clone();
                let end = bytes.len().min((page + 1) * PAGE);
                bytes[page * PAGE..end].fill(0x5a);
                std::fs::write(path.join(file.file_name()), bytes).unwrap();
                let mut store = SledCheckpoint::open(&path).unwrap();
                let loaded = store.load();
                let place = format!("page {page} of {:?}", file.file_name());
                let as_of = loaded.as_ref().map(|checkpoint| checkpoint.applied);
                assert!(loaded.is_none() || saved.contains(&loaded), "{place}: {as_of:?}");
                store.wipe().unwrap();
                store.save(&[change("a", Some("1"))], LogIndex(9)).unwrap();
                assert_eq!(store.load().unwrap().applied, LogIndex(9), "{place}");
                damaged += 1;
            }
        }
        assert!(damaged > 8, "{damaged} pages");
    }

    #[test]
    fn a_corrupt_checkpoint_database_is_recreated_empty() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("checkpoint");
        std::fs::create_dir_all(&path).unwrap();
        #[allow(clippy::disallowed_methods)]
        std::fs::write(path.join("conf"), b"no configuration of sled").unwrap();
        let mut store = SledCheckpoint::open(&path).unwrap();
        assert_eq!(store.load(), None);
        store.save(&[change("a", Some("1"))], LogIndex(2)).unwrap();
        assert_eq!(store.load().unwrap().applied, LogIndex(2));
    }
}
