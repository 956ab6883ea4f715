//! The files of a log's directory: naming, atomic replacement, and one module per kind of file.
//!
//! Invariant: after a crash, a file written by [`replace`] has its old or its new content, never a mixture. Once
//! the call has returned, the file has the new content.

pub(crate) mod format;
pub(crate) mod former_keys;
pub(crate) mod group;
pub(crate) mod hard_state;
pub(crate) mod heard;
pub(crate) mod high_water;
pub(crate) mod history;
pub(crate) mod identity;
pub(crate) mod index;
pub(crate) mod marker;
pub(crate) mod members;
pub(crate) mod noted;
pub(crate) mod pages;
pub(crate) mod prepared;
pub(crate) mod recovery_state;
pub(crate) mod reserve;
pub(crate) mod sealed_text;
pub(crate) mod segment;
pub(crate) mod snapshot;
pub(crate) mod snapshot_file;
pub(crate) mod snapshot_store;
pub(crate) mod snapshot_writer;
pub(crate) mod unsynced;

use std::path::{Path, PathBuf};

use crate::disk::{Disk, DiskFile, is_unreadable};
use crate::error::{IoContext, LogError};

pub(crate) const IDENTITY: &str = "identity";
pub(crate) const HARD_STATE: &str = "hard-state";
pub(crate) const RECOVERY_STATE: &str = "standing";
pub(crate) const UNSYNCED: &str = "unsynced";
pub(crate) const HEARD: &str = "heard";
pub(crate) const MEMBERS: &str = "members";
pub(crate) const PROOFS: &str = "proofs-required";
pub(crate) const HISTORY: &str = "history";
pub(crate) const INSTALL: &str = "install";
pub(crate) const LOCK: &str = "lock";
pub(crate) const RESERVE: &str = "reserve";
const FORMER_KEYS: &str = "former-keys";
/// File in the primary directory that lists the additional directories in use.
pub(crate) const DIRECTORIES: &str = "directories";
/// File in an additional directory that names the member owning its segments.
pub(crate) const OWNER: &str = "owner";
const TEMPORARY: &str = ".tmp";
const INDEX: &str = ".index";
const SNAPSHOT: &str = ".snapshot";

/// The kind of a file, derived from its name. The number is a segment's start position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileKind {
    Segment(u64),
    Index(u64),
    Snapshot(u64),
    Temporary,
    Other,
}

impl FileKind {
    pub(crate) fn of(name: &str) -> Self {
        if name.ends_with(TEMPORARY) {
            return Self::Temporary;
        }
        let (number, kind): (&str, fn(u64) -> Self) = if let Some(stem) = name.strip_suffix(INDEX) {
            (stem, Self::Index)
        } else if let Some(stem) = name.strip_suffix(SNAPSHOT) {
            (stem, Self::Snapshot)
        } else {
            (name, Self::Segment)
        };
        if number.len() != 20 || !number.bytes().all(|byte| byte.is_ascii_digit()) {
            return Self::Other;
        }
        number.parse().map_or(Self::Other, kind)
    }
}

/// Whether a log makes files of this name. Its directory may be one that the operator uses for other files too.
pub(crate) fn belongs_to_log(name: &str) -> bool {
    const SMALL: [&str; 14] = [
        IDENTITY,
        HARD_STATE,
        RECOVERY_STATE,
        UNSYNCED,
        HEARD,
        MEMBERS,
        HISTORY,
        INSTALL,
        LOCK,
        RESERVE,
        FORMER_KEYS,
        DIRECTORIES,
        OWNER,
        PROOFS,
    ];
    let stem = name.split('.').next().unwrap_or(name);
    SMALL.contains(&name.strip_suffix(TEMPORARY).unwrap_or(name))
        || name.as_bytes() == crate::disk::NOTE.to_bytes()
        || matches!(FileKind::of(stem), FileKind::Segment(_))
        || stem.starts_with("partial-") && name.contains(SNAPSHOT)
}

/// Whether the space of removed files is needed immediately.
#[derive(Clone, Copy)]
pub(crate) enum SpaceUrgency {
    WantedNow,
    NotAwaited,
}

pub(crate) fn segment_path(dir: &Path, start: u64) -> PathBuf {
    dir.join(format!("{start:020}"))
}

pub(crate) fn index_path(dir: &Path, start: u64) -> PathBuf {
    dir.join(format!("{start:020}{INDEX}"))
}

pub(crate) fn snapshot_path(dir: &Path, position: u64) -> PathBuf {
    dir.join(format!("{position:020}{SNAPSHOT}"))
}

/// Returns the path of a snapshot that is still being written or received.
pub(crate) fn partial_snapshot_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("partial-{number}{SNAPSHOT}{TEMPORARY}"))
}

/// Returns the path of a removed segment's file that is kept for recycling.
pub(crate) fn spare_path(dir: &Path, start: u64) -> PathBuf {
    dir.join(format!("{start:020}.spare{TEMPORARY}"))
}

pub(crate) fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(TEMPORARY);
    PathBuf::from(name)
}

/// Creates `path` anew under a temporary name, lets `fill` write it, and renames it into place, all
/// of it durable on return.
pub(crate) fn replace<D: Disk>(
    disk: &D,
    dir: &Path,
    path: &Path,
    fill: impl FnOnce(&D::File) -> std::io::Result<()>,
) -> Result<D::File, LogError> {
    let temporary = temporary_path(path);
    remove_if_exists(disk, &temporary)?;
    let file = disk.create(&temporary).during("create", &temporary)?;
    if let Err(error) = fill(&file).during("write", &temporary) {
        // Remove the partial file: on a full disk, other writes need its space.
        drop(file);
        remove_if_exists(disk, &temporary)?;
        return Err(error);
    }
    file.sync_now().map_err(|source| LogError::sync(&temporary, source))?;
    disk.rename(&temporary, path).during("rename into place", path)?;
    sync_dir(disk, dir)?;
    Ok(file)
}

/// [`replace`] with the content given as parts.
pub(crate) fn replace_with<D: Disk>(
    disk: &D,
    dir: &Path,
    path: &Path,
    parts: &[&[u8]],
) -> Result<D::File, LogError> {
    replace(disk, dir, path, |file| {
        let mut offset = 0;
        for part in parts {
            file.write_at(part, offset)?;
            offset += part.len() as u64;
        }
        Ok(())
    })
}

/// Writes `content` to `path` atomically: after a crash, the file has its old or its new content.
///
/// The content is written to `path` with the suffix `.tmp`, synced and renamed. It is durable on return. The
/// directory must exist.
pub fn replace_file<D: Disk>(disk: &D, path: &Path, content: &[u8]) -> std::io::Result<()> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    replace_with(disk, dir, path, &[content]).map(drop).map_err(|error| match error {
        // The texts of these errors speak of a log, which the file need not belong to.
        LogError::Io { source, .. }
        | LogError::NoSpace { source, .. }
        | LogError::SyncFailed { source, .. } => std::io::Error::new(source.kind(), source),
        other => std::io::Error::other(other),
    })
}

/// Reads a whole small file.
pub(crate) fn read_all<D: Disk>(disk: &D, path: &Path) -> Result<Vec<u8>, LogError> {
    let file = disk.open(path).during("open", path)?;
    let bytes = file.len().during("measure", path)?;
    let mut content = vec![0; usize::try_from(bytes).unwrap_or(usize::MAX)];
    file.read_at(&mut content, 0).during("read", path)?;
    Ok(content)
}

/// Like [`read_all`], but returns `None` if the disk cannot read the file.
pub(crate) fn read_if_readable<D: Disk>(
    disk: &D,
    path: &Path,
) -> Result<Option<Vec<u8>>, LogError> {
    match read_all(disk, path) {
        Err(LogError::Io { source, .. }) if is_unreadable(&source) => Ok(None),
        read => read.map(Some),
    }
}

/// Reads a small file that may be missing, but must not be damaged. `advice` is the error's text if it is.
pub(crate) fn load_sealed<D: Disk, T>(
    disk: &D,
    dir: &Path,
    name: &str,
    decode: impl FnOnce(&[u8]) -> Option<T>,
    advice: &str,
) -> Result<Option<T>, LogError> {
    let path = dir.join(name);
    if !exists(disk, &path)? {
        return Ok(None);
    }
    // The previous process may have crashed between the rename and the directory sync.
    sync_dir(disk, dir)?;
    let content = read_if_readable(disk, &path)?.unwrap_or_default();
    decode(&content).map(Some).ok_or_else(|| LogError::corrupt(&path, 0, advice))
}

/// Replaces a small file that must be written even when the disk is full; durable on return.
pub(crate) fn store_sealed<D: Disk>(
    disk: &D,
    dir: &Path,
    name: &str,
    text: &str,
) -> Result<(), LogError> {
    let path = dir.join(name);
    reserve::with_reserve(disk, dir, || {
        replace_with(disk, dir, &path, &[text.as_bytes()]).map(drop)
    })
}

pub(crate) fn exists<D: Disk>(disk: &D, path: &Path) -> Result<bool, LogError> {
    disk.exists(path).during("look for", path)
}

pub(crate) fn remove_if_exists<D: Disk>(disk: &D, path: &Path) -> Result<bool, LogError> {
    if !exists(disk, path)? {
        return Ok(false);
    }
    match disk.remove(path) {
        // Another thread removed the file first, as happens with the reserve file on a full disk.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(true),
        removed => removed.during("remove", path).map(|()| true),
    }
}

/// Removes a file, durably, when it exists.
pub(crate) fn remove_durably<D: Disk>(disk: &D, dir: &Path, path: &Path) -> Result<(), LogError> {
    if remove_if_exists(disk, path)? {
        sync_dir(disk, dir)?;
    }
    Ok(())
}

pub(crate) fn sync_dir<D: Disk>(disk: &D, dir: &Path) -> Result<(), LogError> {
    disk.sync_dir(dir).map_err(|source| LogError::sync(dir, source))
}
