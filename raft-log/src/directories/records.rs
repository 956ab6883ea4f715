//! The small files that tie a log's directories together.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::disk::Disk;
use crate::error::{IoContext as _, LogError};
use crate::files::{self, DIRECTORIES, FileKind, OWNER, sealed_text};
use crate::options::LogOptions;

const LIST_TITLE: &str = "raftmq directories, format 1";
const OWNER_TITLE: &str = "raftmq segments, format 1";
/// Suffix of the marker file that the primary directory holds for each segment stored elsewhere.
const MARKER: &str = ".elsewhere";

pub(super) fn load_list<D: Disk>(disk: &D, first: &Path) -> Result<Vec<PathBuf>, LogError> {
    let path = first.join(DIRECTORIES);
    let Some(text) = read(disk, &path)? else { return Ok(Vec::new()) };
    let mut fields = sealed_text::open(LIST_TITLE, &text).ok_or_else(|| {
        LogError::corrupt(
            &path,
            0,
            "the list cannot be read; remove it, and it is recreated at startup",
        )
    })?;
    Ok(std::iter::from_fn(|| fields.next("path").map(PathBuf::from)).collect())
}

pub(super) fn store_list<D: Disk>(
    disk: &D,
    first: &Path,
    further: &[PathBuf],
) -> Result<(), LogError> {
    let lines: String = further.iter().map(|dir| format!("path={}\n", dir.display())).collect();
    files::store_sealed(disk, first, DIRECTORIES, &sealed_text::seal(LIST_TITLE, &lines))
}

fn owner_text(options: &LogOptions) -> String {
    let LogOptions { cluster, group, member, .. } = options;
    sealed_text::seal(OWNER_TITLE, &format!("cluster={cluster}\ngroup={group}\nmember={member}\n"))
}

/// Returns whether this member owns the directory, or `None` if it has no owner file.
pub(super) fn is_owned<D: Disk>(
    disk: &D,
    dir: &Path,
    options: &LogOptions,
) -> Result<Option<bool>, LogError> {
    Ok(read(disk, &dir.join(OWNER))?.map(|text| text == owner_text(options)))
}

pub(super) fn claim_directory<D: Disk>(
    disk: &D,
    dir: &Path,
    options: &LogOptions,
) -> Result<(), LogError> {
    disk.create_dir_all(dir).during("create", dir)?;
    files::replace_with(disk, dir, &dir.join(OWNER), &[owner_text(options).as_bytes()])?;
    match dir.parent().filter(|parent| !parent.as_os_str().is_empty()) {
        Some(parent) => files::sync_dir(disk, parent),
        None => Ok(()),
    }
}

pub(super) fn marker_path(first: &Path, start: u64) -> PathBuf {
    first.join(format!("{start:020}{MARKER}"))
}

/// The segments that have a marker.
pub(super) fn marked<D: Disk>(disk: &D, first: &Path) -> Result<BTreeSet<u64>, LogError> {
    let names = names(disk, first)?;
    Ok(names.iter().filter_map(|name| segment_of(name.strip_suffix(MARKER)?)).collect())
}

pub(super) fn segments<D: Disk>(disk: &D, dir: &Path) -> Result<BTreeSet<u64>, LogError> {
    Ok(names(disk, dir)?.iter().filter_map(|name| segment_of(name)).collect())
}

pub(super) fn segment_of(name: &str) -> Option<u64> {
    match FileKind::of(name) {
        FileKind::Segment(start) => Some(start),
        _ => None,
    }
}

/// The files of a directory; none if it is missing.
pub(super) fn names<D: Disk>(disk: &D, dir: &Path) -> Result<Vec<String>, LogError> {
    match disk.list(dir) {
        Err(error) if is_absent(&error) => Ok(Vec::new()),
        listed => listed.during("list", dir),
    }
}

fn is_absent(error: &std::io::Error) -> bool {
    matches!(error.kind(), std::io::ErrorKind::NotFound | std::io::ErrorKind::NotADirectory)
}

fn read<D: Disk>(disk: &D, path: &Path) -> Result<Option<String>, LogError> {
    use crate::disk::DiskFile as _;
    // Far more than any valid metadata file needs.
    const BYTES_MAX: u64 = 1 << 20;
    let file = match disk.open_to_read(path) {
        Err(error) if is_absent(&error) => return Ok(None),
        opened => opened.during("open", path)?,
    };
    let mut text = vec![0; file.len().during("measure", path)?.min(BYTES_MAX) as usize];
    file.read_at(&mut text, 0).during("read", path)?;
    Ok(Some(String::from_utf8_lossy(&text).into_owned()))
}
