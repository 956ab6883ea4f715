//! Finds the segments in a log's directories before the log is opened.
//!
//! Invariant: nothing is removed before every directory and every marked segment was found.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::records::{self, marker_path};
use super::spread::{Placements, Spread, SpreadDisk};
use super::{Directories, DiskGauge};
use crate::disk::Disk;
use crate::error::{IoContext as _, LogError};
use crate::files;
use crate::files::identity::Identity;
use crate::open;
use crate::options::LogOptions;

const IF_REPLACED: &str = "mount its disk, or if the disk was replaced, run raftmq disk replace";

impl<D: Disk> SpreadDisk<D> {
    /// Returns the disk for a log in these directories, and initializes directories that are new to the log.
    ///
    /// # Errors
    /// `WrongIdentity` when a directory is missing or another log's.
    pub fn attach(
        disk: D,
        directories: &Directories,
        options: &LogOptions,
        gauge: DiskGauge,
    ) -> Result<Self, LogError> {
        let (first, configured) = (&directories.first, directories.further());
        let listed = records::load_list(&disk, first)?;
        if configured.is_empty() && listed.is_empty() && records::marked(&disk, first)?.is_empty() {
            return Ok(Self::new(disk, None));
        }
        let _lock = open::lock(&disk, first)?;
        // An unreadable identity file is reported later, when the log is opened.
        if let Ok(Some(identity)) = Identity::load(&disk, first) {
            identity.check(options, first)?;
        }
        let mut further = Vec::new();
        for dir in configured {
            if is_usable(&disk, first, &dir, listed.contains(&dir), options)? {
                disk.make_private(&dir, &files::belongs_to_log);
                further.push(dir);
            }
        }
        let found = find_segments(&disk, first, &further, &listed)?;
        if further != listed {
            records::store_list(&disk, first, &further)?;
        }
        let mut writable = directories.writable.clone();
        writable.retain(|dir| dir == first || further.contains(dir));
        if writable.is_empty() {
            writable.push(first.clone());
        }
        let places = Mutex::new(reconcile_segments(&disk, first, &further, &writable, found)?);
        Ok(Self::new(disk, Some(Spread { first: first.clone(), writable, gauge, places })))
    }

    /// Returns a disk for reading the log whose primary directory is `first`. Modifies no file.
    ///
    /// # Errors
    /// When a directory cannot be read, or a segment is missing.
    pub fn to_read(disk: D, first: &Path) -> Result<Self, LogError> {
        let further = records::load_list(&disk, first)?;
        if further.is_empty() {
            return Ok(Self::new(disk, None));
        }
        let mut places = Placements::default();
        for (start, dirs) in find_segments(&disk, first, &further, &[])? {
            if let Some(dir) = dirs.first().filter(|dir| *dir != first) {
                places.files.insert(format!("{start:020}"), dir.clone());
            }
        }
        let (first, places) = (first.to_owned(), Mutex::new(places));
        let spread =
            Spread { writable: vec![first.clone()], first, gauge: Box::new(|_| 0), places };
        Ok(Self::new(disk, Some(spread)))
    }
}

pub(super) fn refusal(dir: &Path, reason: impl Into<String>) -> LogError {
    LogError::WrongIdentity { dir: dir.to_owned(), reason: reason.into() }
}

/// Validates an additional directory, and claims it if it is new. Returns false if a new directory is not writable.
fn is_usable<D: Disk>(
    disk: &D,
    first: &Path,
    dir: &Path,
    is_listed: bool,
    options: &LogOptions,
) -> Result<bool, LogError> {
    let segments = records::segments(disk, dir)?;
    match records::is_owned(disk, dir, options)? {
        Some(false) => Err(refusal(dir, "its file `owner` names another member")),
        Some(true) if is_listed || segments.is_subset(&records::marked(disk, first)?) => Ok(true),
        Some(true) => {
            let reason =
                format!("it lacks the log of the segments in {}: {IF_REPLACED}", dir.display());
            Err(refusal(first, reason))
        }
        None if is_listed => Err(refusal(dir, format!("it is missing or empty: {IF_REPLACED}"))),
        None if !segments.is_empty() => Err(refusal(dir, "it holds segments of no known owner")),
        // Earlier releases ignored additional directories, and a configuration that worked then must still start.
        None => Ok(records::claim_directory(disk, dir, options)
            .inspect_err(|error| tracing::error!(%error, "skipping an unusable log directory"))
            .is_ok()),
    }
}

/// Returns the directories that hold each segment. An interrupted drain can leave a segment in two directories.
fn find_segments<D: Disk>(
    disk: &D,
    first: &Path,
    further: &[PathBuf],
    listed: &[PathBuf],
) -> Result<BTreeMap<u64, Vec<PathBuf>>, LogError> {
    let mut found: BTreeMap<u64, Vec<PathBuf>> = BTreeMap::new();
    for dir in further.iter().map(PathBuf::as_path).chain([first]) {
        for start in records::segments(disk, dir)? {
            found.entry(start).or_default().push(dir.to_owned());
        }
    }
    let marked = records::marked(disk, first)?;
    let Some(missing) = marked.iter().find(|start| !found.contains_key(start)) else {
        return Ok(found);
    };
    let advice = match listed.iter().find(|dir| !further.contains(dir)) {
        Some(dir) => format!(
            "{} is no longer configured: name it in readOnlyCommitLogStorePaths until it is drained",
            dir.display()
        ),
        None => IF_REPLACED.to_owned(),
    };
    Err(refusal(first, format!("segment {missing:020} is in none of its directories; {advice}")))
}

/// Finishes interrupted work, so that each segment is in exactly one directory, and has a marker file if that is not
/// the primary directory.
fn reconcile_segments<D: Disk>(
    disk: &D,
    first: &Path,
    further: &[PathBuf],
    writable: &[PathBuf],
    found: BTreeMap<u64, Vec<PathBuf>>,
) -> Result<Placements, LogError> {
    for dir in further {
        for name in records::names(disk, dir)?.iter().filter(|name| name.ends_with(".tmp")) {
            files::remove_if_exists(disk, &dir.join(name))?;
        }
        // The previous process may have crashed before syncing this directory.
        files::sync_dir(disk, dir)?;
    }
    files::sync_dir(disk, first)?;
    let (marked, mut places): (BTreeSet<u64>, _) =
        (records::marked(disk, first)?, Placements::default());
    for (start, mut dirs) in found {
        dirs.sort_by_key(|dir| writable.contains(dir));
        let Some(dir) = dirs.pop() else { continue };
        for copy in &dirs {
            files::remove_durably(disk, copy, &files::segment_path(copy, start))?;
        }
        let marker = marker_path(first, start);
        if dir == first {
            files::remove_if_exists(disk, &marker)?;
            continue;
        }
        if !marked.contains(&start) {
            disk.create(&marker).during("create", &marker)?;
        }
        places.files.insert(format!("{start:020}"), dir);
    }
    files::sync_dir(disk, first)?;
    Ok(places)
}
