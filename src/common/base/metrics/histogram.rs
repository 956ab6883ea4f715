//! Histograms with fixed bounds, like those of Prometheus.
//!
//! Observing a value costs two or three relaxed atomic additions. A bucket counts the values up to its bound that are
//! above the previous bound.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts values by size. Values have the unit of the bounds.
pub struct Histogram {
    bounds: &'static [u64],
    /// One bucket for each bound, and a last one for values above all bounds.
    buckets: Box<[AtomicU64]>,
    sum: AtomicU64,
}

/// The content of a histogram at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// Each bound with the number of values up to it.
    pub cumulative: Vec<(u64, u64)>,
    /// The number of values.
    pub count: u64,
    /// The sum of all values.
    pub sum: u64,
}

impl Histogram {
    /// Creates an empty histogram. `bounds` must be in ascending order.
    pub fn new(bounds: &'static [u64]) -> Histogram {
        assert!(bounds.is_sorted(), "bounds rise");
        let buckets = (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Histogram { bounds, buckets, sum: AtomicU64::new(0) }
    }

    /// Observes one value.
    pub fn observe(&self, value: u64) {
        let at = self.bounds.partition_point(|bound| *bound < value);
        self.buckets[at].fetch_add(1, Ordering::Relaxed);
        self.sum.fetch_add(value, Ordering::Relaxed);
    }

    /// The present content. A concurrent observation may be in the sum and not yet in a bucket.
    pub fn snapshot(&self) -> Snapshot {
        let counts = self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed));
        snapshot(self.bounds, counts, self.sum.load(Ordering::Relaxed))
    }
}

/// Makes a snapshot from the counts of separate buckets.
pub fn snapshot(bounds: &[u64], counts: impl Iterator<Item = u64>, sum: u64) -> Snapshot {
    let mut count = 0;
    let totals: Vec<u64> = counts
        .map(|of_bucket| {
            count += of_bucket;
            count
        })
        .collect();
    Snapshot { cumulative: bounds.iter().copied().zip(totals).collect(), count, sum }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_bucket_upper_bounds_are_inclusive() {
        let histogram = Histogram::new(&[10, 100]);
        for value in [0, 10, 11, 100, 101] {
            histogram.observe(value);
        }
        let held = histogram.snapshot();
        assert_eq!(held.cumulative, [(10, 2), (100, 4)]);
        assert_eq!((held.count, held.sum), (5, 222));
    }
}
