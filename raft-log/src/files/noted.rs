//! Notes about unreadable mapped pages that made an earlier process exit.
//!
//! Before exiting, that process appended a line to the note file `unreadable`, next to the file that it was reading
//! (see `disk::bus_error`). The next process checks these pages before serving reads. In a log, an unreadable page is
//! treated like any other corruption.
//!
//! A note is only a hint. Each listed page is read before any action is taken, and malformed lines are skipped. The
//! note is durably removed once no listed page is corrupt.

use std::collections::BTreeSet;
use std::path::Path;

use crate::disk::{Disk, DiskFile, LINE_TITLE, NOTE, is_unreadable};
use crate::error::{IoContext, LogError};
use crate::files;

/// Maximum bytes read from a note file. Each process adds only one line.
const NOTE_BYTES_MAX: u64 = 64 * 1024;

/// A file range that an earlier process could not read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NotedPage {
    pub(crate) file: String,
    pub(crate) offset: u64,
    pub(crate) bytes: u64,
}

impl NotedPage {
    fn parse(line: &str) -> Option<Self> {
        let mut words = line.strip_prefix(LINE_TITLE)?.strip_prefix(' ')?.splitn(3, ' ');
        let (offset, bytes) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        let file = words.next()?;
        let is_name = !file.is_empty() && !file.contains('/') && file != "." && file != "..";
        let is_page = (1..=1 << 20).contains(&bytes) && offset < u64::MAX / 2;
        (is_name && is_page).then(|| Self { file: file.to_owned(), offset, bytes })
    }
}

/// Parses all complete, well-formed lines.
fn parse(note: &[u8]) -> BTreeSet<NotedPage> {
    let lines = note.split_inclusive(|byte| *byte == b'\n');
    let whole = lines.filter_map(|line| str::from_utf8(line.strip_suffix(b"\n")?).ok());
    whole.filter_map(NotedPage::parse).collect()
}

fn note_path(dir: &Path) -> std::path::PathBuf {
    dir.join(NOTE.to_string_lossy().as_ref())
}

/// Loads the pages noted as unreadable in all of the log's directories. Returns `None` if there is no note file.
pub(crate) fn load<D: Disk>(disk: &D, dir: &Path) -> Result<Option<BTreeSet<NotedPage>>, LogError> {
    let mut noted = load_one(disk, dir)?;
    for further in disk.further_directories(dir) {
        if let Some(pages) = load_one(disk, &further)? {
            noted.get_or_insert_default().extend(pages);
        }
    }
    Ok(noted)
}

fn load_one<D: Disk>(disk: &D, dir: &Path) -> Result<Option<BTreeSet<NotedPage>>, LogError> {
    let path = note_path(dir);
    if !files::exists(disk, &path)? {
        return Ok(None);
    }
    let file = disk.open(&path).during("open", &path)?;
    let bytes = file.len().during("measure", &path)?.min(NOTE_BYTES_MAX);
    let mut note = vec![0; usize::try_from(bytes).expect("it is bounded")];
    match file.read_at(&mut note, 0) {
        Err(error) if is_unreadable(&error) => note.clear(),
        read => read.during("read", &path)?,
    }
    Ok(Some(parse(&note)))
}

pub(crate) fn forget<D: Disk>(disk: &D, dir: &Path) -> Result<(), LogError> {
    for further in disk.further_directories(dir) {
        files::remove_durably(disk, &further, &note_path(&further))?;
    }
    files::remove_durably(disk, dir, &note_path(dir))
}

/// Removes files in which an earlier process found an unreadable page. For directories whose files are rebuilt when
/// missing.
///
/// # Errors
/// When disk I/O fails.
pub fn remove_unreadable_files<D: Disk>(disk: &D, dir: &Path) -> Result<(), LogError> {
    let Some(noted) = load(disk, dir)? else { return Ok(()) };
    for page in noted {
        let path = dir.join(&page.file);
        if files::exists(disk, &path)? && is_lost(disk, &path, &page)? {
            tracing::warn!(
                file = %path.display(), offset = page.offset,
                "the disk cannot read all of the file; it is removed, to be made again"
            );
            disk.remove(&path).during("remove", &path)?;
        }
    }
    forget(disk, dir)
}

fn is_lost<D: Disk>(disk: &D, path: &Path, page: &NotedPage) -> Result<bool, LogError> {
    let file = disk.open(path).during("open", path)?;
    let end = file.len().during("measure", path)?.min(page.offset + page.bytes);
    let bytes = end.saturating_sub(page.offset);
    if bytes == 0 {
        // The page was lost in a power failure before it was durable. Opening the file detects that it is too short.
        return Ok(false);
    }
    let mut content = vec![0; usize::try_from(bytes).expect("a page is small")];
    match file.read_at(&mut content, page.offset) {
        Err(error) if is_unreadable(&error) => Ok(true),
        read => read.map(|()| false).during("read", path),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::disk::fault::SimDisk;

    fn page(file: &str, offset: u64, bytes: u64) -> NotedPage {
        NotedPage { file: file.to_owned(), offset, bytes }
    }

    #[test]
    fn torn_lines_in_the_bad_page_list_are_skipped() {
        let note = b"\npage 1 4096 4096 00000000000000000000\n\npage 1 0 16384 0-9.extent\n";
        let both = [page("0-9.extent", 0, 16384), page("00000000000000000000", 4096, 4096)];
        assert_eq!(parse(note), both.into());
        // A note truncated at any byte yields a subset of its pages.
        for cut in 0..note.len() {
            let left = parse(&note[..cut]);
            assert!(left.iter().all(|page| both_holds(note, page)), "{cut} bytes: {left:?}");
            // A line appended after a torn line is still read.
            let mut torn = note[..cut].to_vec();
            torn.extend_from_slice(b"\npage 1 8192 4096 behind\n");
            assert!(parse(&torn).contains(&page("behind", 8192, 4096)), "{cut} bytes");
        }
    }

    #[test]
    fn a_bad_page_record_past_the_end_of_a_file_is_dropped_and_the_file_kept() {
        let (disk, dir) = (SimDisk::new(), Path::new("/derived"));
        disk.create_dir_all(dir).unwrap();
        let file = dir.join("0.index");
        disk.create(&file).unwrap();
        let note = disk.create(&note_path(dir)).unwrap();
        note.write_at(b"page 1 4096 4096 0.index\n", 0).unwrap();
        remove_unreadable_files(&disk, dir).unwrap();
        assert!(disk.exists(&file).unwrap() && load(&disk, dir).unwrap().is_none());
    }

    fn both_holds(note: &[u8], page: &NotedPage) -> bool {
        parse(note).contains(page)
    }

    #[test]
    fn malformed_lines_in_the_bad_page_list_are_ignored() {
        for line in [
            "page 2 0 4096 name",
            "page 1 0 4096",
            "page 1 0 4096 ",
            "page 1 0 0 name",
            "page 1 -1 4096 name",
            "page 1 0 99999999999 name",
            "page 1 18446744073709551615 4096 name",
            "page 1 0 4096 ../name",
            "page 1 0 4096 ..",
            "page 1 x y name",
            "\u{0}\u{1}",
            "",
        ] {
            assert_eq!(NotedPage::parse(line), None, "{line:?}");
        }
        assert_eq!(parse(&[0xff; 100]), BTreeSet::new());
    }
}
