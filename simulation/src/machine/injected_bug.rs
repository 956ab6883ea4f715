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
use raftmq_base::hooks::injected_bug::Bug;

/// The page size.
const PAGE_BYTES: u64 = 4_096;

/// An injected bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedBug {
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
    Broker(Bug),
}

impl InjectedBug {
    const OF_DISKS: [InjectedBug; 14] = [
        InjectedBug::EntriesNotSynced,
        InjectedBug::OneMemberNotSynced,
        InjectedBug::VoteNotSynced,
        InjectedBug::VoteNotWritten,
        InjectedBug::NamesNotSynced,
        InjectedBug::RenamedBeforeSynced,
        InjectedBug::ShortWrite,
        InjectedBug::MisdirectedWrite,
        InjectedBug::BootsAlike,
        InjectedBug::SyncErrorIgnored,
        InjectedBug::WriteErrorIgnored,
        InjectedBug::NoRoomIgnored,
        InjectedBug::UnchangedNotWritten,
        InjectedBug::MendsEntriesNotPages,
    ];

    /// Returns all injectable bugs.
    pub fn all() -> impl Iterator<Item = InjectedBug> {
        let of_brokers = Bug::ALL.iter().copied().map(InjectedBug::Broker);
        InjectedBug::OF_DISKS.into_iter().chain(of_brokers)
    }

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            InjectedBug::EntriesNotSynced => "entries-not-synced",
            InjectedBug::OneMemberNotSynced => "one-member-not-synced",
            InjectedBug::VoteNotSynced => "vote-not-synced",
            InjectedBug::VoteNotWritten => "vote-not-written",
            InjectedBug::NamesNotSynced => "names-not-synced",
            InjectedBug::RenamedBeforeSynced => "renamed-before-synced",
            InjectedBug::ShortWrite => "short-write",
            InjectedBug::MisdirectedWrite => "misdirected-write",
            InjectedBug::BootsAlike => "boots-alike",
            InjectedBug::SyncErrorIgnored => "sync-error-ignored",
            InjectedBug::WriteErrorIgnored => "write-error-ignored",
            InjectedBug::NoRoomIgnored => "no-room-ignored",
            InjectedBug::UnchangedNotWritten => "unchanged-not-written",
            InjectedBug::MendsEntriesNotPages => "mends-entries-not-pages",
            InjectedBug::Broker(bug) => bug.name(),
        }
    }

    /// Returns the injectable bug with this name.
    pub fn named(name: &str) -> Option<InjectedBug> {
        InjectedBug::all().find(|bug| bug.name() == name)
    }

    /// Returns the bug to inject into the broker, or `None` for a disk-level bug.
    pub fn in_broker(self) -> Option<Bug> {
        match self {
            InjectedBug::Broker(bug) => Some(bug),
            _ => None,
        }
    }

    /// Returns whether this bug skips fsync for this kind of file.
    fn skips_sync(self, kind: Kind) -> bool {
        match self {
            InjectedBug::EntriesNotSynced | InjectedBug::OneMemberNotSynced => {
                kind == Kind::Segment
            }
            InjectedBug::VoteNotSynced => kind == Kind::HardState,
            InjectedBug::RenamedBeforeSynced => kind == Kind::Temporary,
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
pub struct BuggyFile {
    file: SimFile,
    kind: Kind,
    bug: Option<InjectedBug>,
}

impl BuggyFile {
    /// Wraps a file that was just opened.
    pub(super) fn new(file: SimFile, path: &Path, bug: Option<InjectedBug>) -> BuggyFile {
        BuggyFile { file, kind: Kind::of(path), bug }
    }

    fn skips_sync(&self) -> bool {
        self.bug.is_some_and(|bug| bug.skips_sync(self.kind))
    }

    /// Returns whether the injected bug skips this write because the file already has these bytes.
    fn is_left(&self, bytes: &[u8], offset: u64) -> bool {
        if self.bug != Some(InjectedBug::UnchangedNotWritten) {
            return false;
        }
        let mut present = vec![0; bytes.len()];
        self.file.read_at(&mut present, offset).is_ok() && present == bytes
    }

    /// Returns whether the injected bug drops the first bytes of this write to an unreadable page.
    fn is_cut(&self, bytes: usize, offset: u64) -> bool {
        self.bug == Some(InjectedBug::MendsEntriesNotPages)
            && self.file.read_at(&mut vec![0; bytes.min(8)], offset).is_err()
    }

    /// Returns the size and offset of a short or misdirected write, or `None` if this write is unaffected. The offset
    /// alone selects the affected writes.
    fn astray(&self, bytes: usize, offset: u64) -> Option<(usize, u64)> {
        let turn = self.kind == Kind::Segment && (offset / PAGE_BYTES) % 8 == 5;
        match self.bug? {
            InjectedBug::ShortWrite if turn => Some((bytes / 2, offset)),
            InjectedBug::MisdirectedWrite if turn => Some((bytes, offset + PAGE_BYTES)),
            InjectedBug::VoteNotWritten if self.kind == Kind::HardState => Some((0, offset)),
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
fn ignoring(
    bug: Option<InjectedBug>,
    deed: DiskOperation,
    outcome: io::Result<()>,
) -> io::Result<()> {
    let Err(error) = outcome else { return Ok(()) };
    let no_room = error.kind() == io::ErrorKind::StorageFull;
    let ignored = match bug {
        Some(InjectedBug::SyncErrorIgnored) => deed == DiskOperation::Sync && is_injected(&error),
        Some(InjectedBug::WriteErrorIgnored) => deed == DiskOperation::Write && is_injected(&error),
        Some(InjectedBug::NoRoomIgnored) => no_room,
        _ => false,
    };
    if ignored { Ok(()) } else { Err(error) }
}

impl DiskFile for BuggyFile {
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

    fn read_pages(&self, pages: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_pages(pages, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if self.is_left(bytes, offset) {
            return Ok(());
        }
        let written = match self.astray(bytes.len(), offset) {
            Some((kept, offset)) => self.file.write_at(&bytes[..kept], offset),
            None => self.file.write_at(bytes, offset),
        };
        ignoring(self.bug, DiskOperation::Write, written)
    }

    fn write_pages(&self, pages: &[u8], offset: u64, durable: bool) -> io::Result<()> {
        let written = match self.astray(pages.len(), offset) {
            Some((kept, offset)) => self.file.write_at(&pages[..kept], offset),
            None if self.is_cut(pages.len(), offset) => self.file.write_at(&pages[8..], offset + 8),
            None => self.file.write_pages(pages, offset, false),
        };
        ignoring(self.bug, DiskOperation::Write, written)?;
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
        ignoring(self.bug, DiskOperation::Sync, self.file.sync_now())
    }

    fn next_data(&self, from: u64) -> io::Result<Option<u64>> {
        self.file.next_data(from)
    }
}
