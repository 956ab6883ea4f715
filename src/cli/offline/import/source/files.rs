//! RocketMQ's files, opened for reading only.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::import::error::ImportError;

/// Digits in the name of a file of a CommitLog or a ConsumeQueue.
const NAME_DIGITS: usize = 20;

/// One segment file of a CommitLog or a ConsumeQueue.
pub struct NumberedFile {
    pub path: PathBuf,
    /// The position of its first byte, which is its name.
    pub start: u64,
    pub end: u64,
}

#[allow(clippy::disallowed_methods, reason = "`raft_log::Disk` opens files for writing")]
pub fn open(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// None if the file or directory does not exist.
pub fn if_present<T>(outcome: io::Result<T>, path: &Path) -> Result<Option<T>, ImportError> {
    match outcome {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        outcome => outcome.map(Some).map_err(ImportError::at(path)),
    }
}

/// The sorted names in a directory, which need not exist.
pub fn names(directory: &Path) -> Result<Vec<String>, ImportError> {
    let mut names = Vec::new();
    for entry in if_present(directory.read_dir(), directory)?.into_iter().flatten() {
        let entry = entry.map_err(ImportError::at(directory))?;
        names.push(entry.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

/// The files of a directory that are named by a position, in order.
pub fn numbered(directory: &Path) -> Result<Vec<NumberedFile>, ImportError> {
    let mut files = Vec::new();
    for name in names(directory)? {
        let (NAME_DIGITS, Ok(start @ 0..)) = (name.len(), name.parse::<i64>()) else { continue };
        let (path, start) = (directory.join(name), start.cast_unsigned());
        let bytes = path.metadata().map_err(ImportError::at(&path))?.len();
        files.push(NumberedFile { path, start, end: start + bytes });
    }
    Ok(files)
}
