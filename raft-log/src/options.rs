//! Options for opening a log. Some are fixed when the log is created.

use crate::entry::ENTRY_HEADER_BYTES;
use crate::error::LogError;
use crate::types::Position;

/// Smallest segment; meant for tests.
pub const SEGMENT_BYTES_MIN: u64 = 64 * 1024;
/// Largest segment: offsets inside a segment fit 32 bits.
pub const SEGMENT_BYTES_MAX: u64 = 2 * 1024 * 1024 * 1024;
const _: () = assert!(SEGMENT_BYTES_MAX <= u32::MAX as u64, "an offset or a length has 32 bits");

/// Settings of a log. Everything but `voters`, `prepare_ahead_bytes`, `tail_bytes_max`, `boot` and `doubted`
/// is fixed at creation and checked at every later start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogOptions {
    /// Bytes per segment, a multiple of 4096. Positions depend on it: the same on every member.
    pub segment_bytes: u64,
    /// Name of the cluster.
    pub cluster: String,
    /// Name of the group, which all members share.
    pub group: String,
    /// Name of this member within the group.
    pub member: String,
    /// Raft ids of the initial voters; used only until the member first participates in the group.
    pub voters: Vec<u64>,
    /// How much space is preallocated ahead of the tail, so that a full disk is detected before entries need it. A new
    /// log occupies this much, unless more is requested with
    /// [`LogReader::set_ahead_at_rest_bytes`](crate::LogReader::set_ahead_at_rest_bytes).
    pub prepare_ahead_bytes: u64,
    /// Memory budget for caching the newest entries, so that tailing readers do no file I/O. Unwritten entries are
    /// always cached.
    pub tail_bytes_max: usize,
    /// The machine's boot id. The page cache retains unsynced writes only within one boot. Empty if unknown.
    pub boot: String,
    /// Forces a full scan of the segment that contains this position, even if its index file is valid. Set it for
    /// corruption that cannot be repaired online, so that opening detects it.
    pub doubted: Option<Position>,
    /// Injected bug for simulations: an unreadable tail is treated as a torn write.
    #[cfg(madsim)]
    pub cuts_unreadable_tail: bool,
}

impl LogOptions {
    /// Returns the defaults: 1 GiB segments, 32 MiB of preallocation and a 64 MiB tail cache.
    pub fn new(cluster: &str, group: &str, member: &str, voters: Vec<u64>) -> Self {
        Self {
            segment_bytes: 1 << 30,
            cluster: cluster.to_owned(),
            group: group.to_owned(),
            member: member.to_owned(),
            voters,
            prepare_ahead_bytes: 32 << 20,
            tail_bytes_max: 64 << 20,
            boot: String::new(),
            doubted: None,
            #[cfg(madsim)]
            cuts_unreadable_tail: false,
        }
    }

    pub(crate) fn check(&self) -> Result<(), LogError> {
        let bytes = self.segment_bytes;
        if !(SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&bytes) || !bytes.is_multiple_of(4096)
        {
            return Err(LogError::Options(format!(
                "segment_bytes is {bytes}; it must be a multiple of 4096 from {SEGMENT_BYTES_MIN} to {SEGMENT_BYTES_MAX}"
            )));
        }
        for (field, text) in
            [("cluster", &self.cluster), ("group", &self.group), ("member", &self.member)]
        {
            if text.is_empty() || text.chars().any(char::is_control) {
                return Err(LogError::Options(format!(
                    "{field} is {text:?}; it must not be empty nor contain control characters"
                )));
            }
        }
        Ok(())
    }
}

/// The largest payload that fits into a segment of this size.
pub fn payload_bytes_max(segment_bytes: u64) -> usize {
    usize::try_from(segment_bytes - ENTRY_HEADER_BYTES).unwrap_or(usize::MAX)
}
