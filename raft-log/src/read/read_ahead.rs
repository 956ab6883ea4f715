//! Read-ahead for sequential readers.
//!
//! Most reads miss the page cache, because the writer bypasses it. Kernel read-ahead can fetch many megabytes at a
//! time, depending on the device, and would delay the writer's fsyncs. So maps are advised as random access, and
//! sequential readers prefetch in small steps.
//!
//! This is only advice. What was not fetched ahead is fetched page by page when it is read.

use crate::disk::{Disk, DiskMap};
use crate::memory::Shared;

/// Maximum bytes prefetched for one read.
const READ_BYTES_MAX: u64 = 4 << 20;

impl<D: Disk> Shared<D> {
    /// Prefetches about `bytes` bytes from `position` on. Returns false if they are in memory or not in the log.
    pub(crate) fn will_read(&self, position: u64, bytes: u64) -> bool {
        let (segment, end) = {
            let table = self.table();
            let tail = table.tail.first_position();
            let Some(held) = table.segment_at(position) else { return false };
            if position >= tail {
                return false;
            }
            (held.segment.clone(), held.segment.end().min(tail))
        };
        let to = position.saturating_add(bytes.min(READ_BYTES_MAX)).min(end);
        let wanted = self.readers().wanted(position, to);
        if let Some(wanted) = wanted {
            let to = wanted.end.min(end);
            if wanted.start < to {
                segment.map.will_need(wanted.start - segment.start..to - segment.start);
            }
        }
        true
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use raft::eraftpb::Entry;

    use crate::disk::fault::SimDisk;
    use crate::options::{LogOptions, SEGMENT_BYTES_MIN};
    use crate::types::Position;
    use crate::write::Log;

    #[test]
    fn read_ahead_skips_ranges_in_the_tail_cache_or_past_the_log_end() {
        let disk = SimDisk::new();
        let mut options = LogOptions::new("cluster", "group", "n1", vec![1]);
        options.segment_bytes = SEGMENT_BYTES_MIN;
        let dir = std::path::Path::new("/log");
        let entry =
            |index| Entry { index, term: 1, data: vec![7; 10_000].into(), ..Entry::default() };
        let mut log = Log::open(disk.clone(), dir, options.clone()).unwrap();
        log.append(&[entry(1), entry(2)]).unwrap();
        log.begin_sync().wait().unwrap();
        let first = log.first_position();
        assert!(!log.reader().will_read(first, 5_000), "its end is in memory");
        let end = log.tail();
        drop(log);
        let mut log = Log::open(disk, dir, options).unwrap();
        log.append(&[entry(3)]).unwrap();
        let reader = log.reader();
        assert!(reader.will_read(first, 5_000));
        assert!(!reader.will_read(end, 5_000));
        assert!(!reader.will_read(Position(1 << 40), 5_000), "no log is so long");
    }
}
