//! Injected bugs, which show that the checks can detect real ones.
//!
//! Most of them make a disk call do less than requested, as if the program had omitted the call. The others are in the
//! broker itself. If no seed catches a bug, the simulation has a blind spot.
//!
//! Invariant: without an injected bug, every call passes through to the disk unchanged.

use std::io;
use std::ops::Range;
use std::path::Path;

use raft_log::DiskFile;
use raft_log::fault::{SimFile, SimMap, is_injected};
use raftmq_base::hooks::mistake::Mistake;

/// The page size.
const PAGE_BYTES: u64 = 4_096;

/// An injected bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// Entries are never synced, so messages are acknowledged from the page cache.
    EntriesNotSynced,
    /// One member does not sync entries: it reports as durable what is only in its page cache.
    OneMemberNotSynced,
    /// Term and vote are never synced.
    VoteNotSynced,
    /// Term and vote are never written.
    VoteNotWritten,
    /// Directories are never synced, so the name of a new segment is lost.
    NamesNotSynced,
    /// Files are renamed into place before they are synced.
    RenamedBeforeSynced,
    /// Writes to every eighth page of a segment write only the first half.
    ShortWrite,
    /// Writes to every eighth page of a segment go to the wrong offset.
    MisdirectedWrite,
    /// A failed sync counts as successful.
    SyncErrorIgnored,
    /// A failed write counts as successful.
    WriteErrorIgnored,
    /// A write that failed because the disk was full counts as successful.
    NoRoomIgnored,
    /// The machine always has the same boot id, so a loss of power looks like the end of a process.
    BootsAlike,
    /// A write that would not change the file is skipped.
    UnchangedNotWritten,
    /// An unreadable page is only partly rewritten, as if entries were repaired instead of pages.
    MendsEntriesNotPages,
    /// An injected bug in the broker itself.
    Broker(Mistake),
}

impl Flaw {
    const OF_DISKS: [Flaw; 14] = [
        Flaw::EntriesNotSynced,
        Flaw::OneMemberNotSynced,
        Flaw::VoteNotSynced,
        Flaw::VoteNotWritten,
        Flaw::NamesNotSynced,
        Flaw::RenamedBeforeSynced,
        Flaw::ShortWrite,
        Flaw::MisdirectedWrite,
        Flaw::BootsAlike,
        Flaw::SyncErrorIgnored,
        Flaw::WriteErrorIgnored,
        Flaw::NoRoomIgnored,
        Flaw::UnchangedNotWritten,
        Flaw::MendsEntriesNotPages,
    ];

    /// Returns all injectable bugs.
    pub fn all() -> impl Iterator<Item = Flaw> {
        let of_brokers = Mistake::ALL.iter().copied().map(Flaw::Broker);
        Flaw::OF_DISKS.into_iter().chain(of_brokers)
    }

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Flaw::EntriesNotSynced => "entries-not-synced",
            Flaw::OneMemberNotSynced => "one-member-not-synced",
            Flaw::VoteNotSynced => "vote-not-synced",
            Flaw::VoteNotWritten => "vote-not-written",
            Flaw::NamesNotSynced => "names-not-synced",
            Flaw::RenamedBeforeSynced => "renamed-before-synced",
            Flaw::ShortWrite => "short-write",
            Flaw::MisdirectedWrite => "misdirected-write",
            Flaw::BootsAlike => "boots-alike",
            Flaw::SyncErrorIgnored => "sync-error-ignored",
            Flaw::WriteErrorIgnored => "write-error-ignored",
            Flaw::NoRoomIgnored => "no-room-ignored",
            Flaw::UnchangedNotWritten => "unchanged-not-written",
            Flaw::MendsEntriesNotPages => "mends-entries-not-pages",
            Flaw::Broker(mistake) => mistake.name(),
        }
    }

    /// Returns the injectable bug with this name.
    pub fn named(name: &str) -> Option<Flaw> {
        Flaw::all().find(|flaw| flaw.name() == name)
    }

    /// Returns the bug to inject into the broker, or `None` for a disk-level bug.
    pub fn mistake(self) -> Option<Mistake> {
        match self {
            Flaw::Broker(mistake) => Some(mistake),
            _ => None,
        }
    }

    /// Returns whether this bug skips fsync for this kind of file.
    fn skips_sync(self, kind: Kind) -> bool {
        match self {
            Flaw::EntriesNotSynced | Flaw::OneMemberNotSynced => kind == Kind::Segment,
            Flaw::VoteNotSynced => kind == Kind::HardState,
            Flaw::RenamedBeforeSynced => kind == Kind::Temporary,
            _ => false,
        }
    }
}

/// The kind of a file, by its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Segment,
    HardState,
    Temporary,
    Other,
}

impl Kind {
    fn of(path: &Path) -> Kind {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        match name {
            "hard-state" => Kind::HardState,
            _ if name.ends_with(".tmp") => Kind::Temporary,
            _ if name.bytes().all(|byte| byte.is_ascii_digit()) => Kind::Segment,
            _ => Kind::Other,
        }
    }
}

/// An open file whose I/O may be altered by an injected bug.
pub struct FlawedFile {
    file: SimFile,
    kind: Kind,
    flaw: Option<Flaw>,
}

impl FlawedFile {
    /// Wraps a file that was just opened.
    pub(super) fn new(file: SimFile, path: &Path, flaw: Option<Flaw>) -> FlawedFile {
        FlawedFile { file, kind: Kind::of(path), flaw }
    }

    fn skips_sync(&self) -> bool {
        self.flaw.is_some_and(|flaw| flaw.skips_sync(self.kind))
    }

    /// Returns whether the injected bug skips this write because the file already has these bytes.
    fn is_left(&self, bytes: &[u8], offset: u64) -> bool {
        if self.flaw != Some(Flaw::UnchangedNotWritten) {
            return false;
        }
        let mut present = vec![0; bytes.len()];
        self.file.read_at(&mut present, offset).is_ok() && present == bytes
    }

    /// Returns whether the injected bug drops the first bytes of this write to an unreadable page.
    fn is_cut(&self, bytes: usize, offset: u64) -> bool {
        self.flaw == Some(Flaw::MendsEntriesNotPages)
            && self.file.read_at(&mut vec![0; bytes.min(8)], offset).is_err()
    }

    /// Returns the size and offset of a short or misdirected write, or `None` if this write is unaffected. The offset
    /// alone selects the affected writes.
    fn astray(&self, bytes: usize, offset: u64) -> Option<(usize, u64)> {
        let turn = self.kind == Kind::Segment && (offset / PAGE_BYTES) % 8 == 5;
        match self.flaw? {
            Flaw::ShortWrite if turn => Some((bytes / 2, offset)),
            Flaw::MisdirectedWrite if turn => Some((bytes, offset + PAGE_BYTES)),
            Flaw::VoteNotWritten if self.kind == Kind::HardState => Some((0, offset)),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DiskOperation {
    Write,
    Sync,
}

/// Swallows the errors that the injected bug ignores. A power loss is never ignored.
fn ignoring(flaw: Option<Flaw>, deed: DiskOperation, outcome: io::Result<()>) -> io::Result<()> {
    let Err(error) = outcome else { return Ok(()) };
    let no_room = error.kind() == io::ErrorKind::StorageFull;
    let ignored = match flaw {
        Some(Flaw::SyncErrorIgnored) => deed == DiskOperation::Sync && is_injected(&error),
        Some(Flaw::WriteErrorIgnored) => deed == DiskOperation::Write && is_injected(&error),
        Some(Flaw::NoRoomIgnored) => no_room,
        _ => false,
    };
    if ignored { Ok(()) } else { Err(error) }
}

impl DiskFile for FlawedFile {
    type Map = SimMap;

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.file.set_len(bytes)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if self.is_left(bytes, offset) {
            return Ok(());
        }
        let written = match self.astray(bytes.len(), offset) {
            Some((kept, offset)) => self.file.write_at(&bytes[..kept], offset),
            None => self.file.write_at(bytes, offset),
        };
        ignoring(self.flaw, DiskOperation::Write, written)
    }

    fn write_pages(&self, pages: &[u8], offset: u64, durable: bool) -> io::Result<()> {
        let written = match self.astray(pages.len(), offset) {
            Some((kept, offset)) => self.file.write_at(&pages[..kept], offset),
            None if self.is_cut(pages.len(), offset) => self.file.write_at(&pages[8..], offset + 8),
            None => self.file.write_pages(pages, offset, false),
        };
        ignoring(self.flaw, DiskOperation::Write, written)?;
        if durable { self.sync_now() } else { Ok(()) }
    }

    fn write_zeros(&self, range: Range<u64>) -> io::Result<()> {
        self.file.write_zeros(range)
    }

    fn allocate(&self, range: Range<u64>) -> io::Result<()> {
        self.file.allocate(range)
    }

    fn map(&self, bytes: u64) -> io::Result<SimMap> {
        self.file.map(bytes)
    }

    fn sync_now(&self) -> io::Result<()> {
        if self.skips_sync() {
            return Ok(());
        }
        ignoring(self.flaw, DiskOperation::Sync, self.file.sync_now())
    }

    fn next_data(&self, from: u64) -> io::Result<Option<u64>> {
        self.file.next_data(from)
    }
}
