//! Formats store statistics as RocketMQ's tools parse them: sizes with a unit, and write latency buckets.
//!
//! Every string has all its fields, whatever the values. Tools show nothing if one is missing.

use std::fmt::Write as _;

use raftmq_base::metrics::histogram::Snapshot;
use raftmq_state_machine::host::DiskSpace;

const UNIT: f64 = 1024.0;
const UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
/// RocketMQ's labels for the write latency buckets, each with its upper bound in microseconds.
const TIMES: [(&str, u64); 13] = [
    ("<=0ms", 0),
    ("0~10ms", 10_000),
    ("10~50ms", 50_000),
    ("50~100ms", 100_000),
    ("100~200ms", 200_000),
    ("200~500ms", 500_000),
    ("500ms~1s", 1_000_000),
    ("1~2s", 2_000_000),
    ("2~3s", 3_000_000),
    ("3~4s", 4_000_000),
    ("4~5s", 5_000_000),
    ("5~10s", 10_000_000),
    ("10s~", u64::MAX),
];

/// Formats disk capacity as `Total : 77.5 GiB, Free : 12.3 GiB.`, with zeros if it is unknown.
pub fn capacity(space: Option<DiskSpace>) -> String {
    let DiskSpace { total_bytes, free_bytes } = space.unwrap_or_default();
    format!("Total : {}, Free : {}.", size(total_bytes), size(free_bytes))
}

/// A size with its unit: `0 B`, `1.5 KiB`.
pub fn size(bytes: u64) -> String {
    #[allow(clippy::cast_precision_loss, reason = "one decimal is shown")]
    let mut shown = bytes as f64;
    let mut unit = 0;
    while shown >= UNIT && unit + 1 < UNITS.len() {
        shown /= UNIT;
        unit += 1;
    }
    if unit == 0 { format!("{bytes} B") } else { format!("{shown:.1} {}", UNITS[unit]) }
}

/// Formats the commit latency histogram as `[<=0ms]:0 [0~10ms]:12 ...`.
pub fn distribution(commits_us: &Snapshot) -> String {
    let at_most = |longest_us: u64| {
        let below = commits_us.cumulative.iter().take_while(|(bound, _)| *bound <= longest_us);
        if longest_us == u64::MAX { commits_us.count } else { below.last().map_or(0, |(_, n)| *n) }
    };
    let mut text = String::new();
    let mut shorter = 0;
    for (name, longest_us) in TIMES {
        let so_far = at_most(longest_us).max(shorter);
        let _ = write!(text, "[{name}]:{} ", so_far - shorter);
        shorter = so_far;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_sizes_are_formatted_with_binary_units() {
        let sizes = [0, 1023, 1536, 83_214_499_840, u64::MAX].map(size);
        assert_eq!(sizes, ["0 B", "1023 B", "1.5 KiB", "77.5 GiB", "16.0 EiB"]);
        let space = DiskSpace { total_bytes: 3 << 40, free_bytes: 1 << 20 };
        assert_eq!(capacity(Some(space)), "Total : 3.0 TiB, Free : 1.0 MiB.");
        assert_eq!(capacity(None), "Total : 0 B, Free : 0 B.");
    }

    #[test]
    fn each_write_is_counted_in_exactly_one_latency_bucket() {
        let cumulative = vec![(5_000, 3), (10_000, 5), (50_000, 6), (5_000_000, 8)];
        let text = distribution(&Snapshot { cumulative, count: 9, sum: 0 });
        let counts: Vec<&str> =
            text.trim().split(' ').map(|part| part.split(':').nth(1).unwrap()).collect();
        assert_eq!(counts, ["0", "5", "1", "0", "0", "0", "0", "0", "0", "0", "2", "0", "1"]);
    }
}
