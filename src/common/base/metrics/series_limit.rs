//! Bounds the series of the metrics that name topics or groups. The largest stay, and the others share a series.
//!
//! Invariant: the shared series of a counter only grows, and by exactly the increase that the named series do not show.
//! So a sum of rates, and an alert on any increase, stay right when a topic enters or leaves the largest.

use std::collections::{BTreeMap, HashMap};

use parking_lot::Mutex;

use super::text::Kind;
use crate::hash::hash_bytes;

/// The labels whose values are unbounded.
pub(super) const NAMING_LABELS: [&str; 3] = ["topic", "consumer_group", "producer_group"];
/// Their value in a shared series.
pub(super) const OTHER: &str = "%OTHER%";

/// The limit, and what it remembers between two scrapes.
pub struct SeriesLimit {
    series_max: usize,
    counters: Mutex<BTreeMap<&'static str, CounterHistory>>,
}

#[derive(Default)]
struct CounterHistory {
    /// Each series at the last scrape, by its hash: its value, and whether it was named.
    last: HashMap<u64, (f64, bool)>,
    shared: BTreeMap<String, f64>,
}

/// One series of a family.
pub(super) struct Series {
    /// Its lines on the page.
    pub text: String,
    /// A histogram's is its count.
    pub value: f64,
    /// The name and labels of the shared series that stands for it.
    pub shared_as: String,
}

impl SeriesLimit {
    /// Lets each family name at most this many series.
    pub fn new(series_max: usize) -> SeriesLimit {
        SeriesLimit { series_max, counters: Mutex::default() }
    }

    /// Writes the largest series of a family, and the shared ones. A histogram has no shared series.
    pub(super) fn write(
        &self,
        name: &'static str,
        kind: Kind,
        mut all: Vec<Series>,
        page: &mut String,
    ) {
        all.sort_by(|one, other| other.value.total_cmp(&one.value));
        let (named, others) = all.split_at(self.series_max.min(all.len()));
        page.extend(named.iter().map(|series| series.text.as_str()));
        let shared = match kind {
            Kind::Counter => {
                self.counters.lock().entry(name).or_default().advance(&all, named.len())
            }
            // Ages do not add up.
            Kind::Gauge if name.contains("latency") => merged(others, f64::max),
            Kind::Gauge => merged(others, |one, other| one + other),
            Kind::Histogram => BTreeMap::new(),
        };
        page.extend(shared.iter().map(|(series, value)| format!("{series} {value}\n")));
    }
}

fn merged(all: &[Series], merge: impl Fn(f64, f64) -> f64) -> BTreeMap<String, f64> {
    let mut shared = BTreeMap::new();
    for series in all {
        let value = shared.entry(series.shared_as.clone()).or_default();
        *value = merge(*value, series.value);
    }
    shared
}

impl CounterHistory {
    /// Takes the values of a scrape, of which the first `named_count` are named. Returns the shared series.
    fn advance(&mut self, all: &[Series], named_count: usize) -> BTreeMap<String, f64> {
        let before = std::mem::take(&mut self.last);
        for (rank, series) in all.iter().enumerate() {
            let labels = series.text.rsplit_once(' ').map_or("", |(labels, _)| labels);
            let (hash, is_named) = (hash_bytes(0, labels.as_bytes()), rank < named_count);
            let (last, was_named) = before.get(&hash).copied().unwrap_or((0.0, true));
            if !(is_named && was_named) {
                // A topic that was deleted and made again counts from zero.
                let increase = if series.value < last { series.value } else { series.value - last };
                *self.shared.entry(series.shared_as.clone()).or_default() += increase;
            }
            self.last.insert(hash, (series.value, is_named));
        }
        self.shared.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::metrics::text::Page;

    fn scrape(limit: &Arc<SeriesLimit>, name: &'static str, kind: Kind, values: &[u64]) -> String {
        let mut page = Page::new(&[]);
        page.set_limit(Some(Arc::clone(limit)));
        let mut family = page.family(name, kind, "", &[]);
        for (topic, value) in ["a", "b", "c", "d"].into_iter().zip(values) {
            family.sample(&[("topic", topic), ("is_system", "false")], value);
        }
        page.family("plain", Kind::Gauge, "", &[])
            .sample(&[("x", "1")], 1)
            .sample(&[("x", "2")], 2);
        let text = page.finish();
        assert!(text.ends_with("plain{x=\"1\",} 1\nplain{x=\"2\",} 2\n"), "{text}");
        let samples = text.lines().filter_map(|line| line.strip_prefix(name));
        let samples =
            samples.map(|it| it.replace("{topic=\"", "").replace("\",is_system=\"false\",}", ""));
        Vec::from_iter(samples).join(", ")
    }

    #[test]
    fn a_bounded_gauge_names_its_largest_series_and_merges_the_rest() {
        let limit = Arc::new(SeriesLimit::new(2));
        assert_eq!(scrape(&limit, "lag", Kind::Gauge, &[3, 9, 4, 7]), "b 9, d 7, %OTHER% 7");
        assert_eq!(scrape(&limit, "latency", Kind::Gauge, &[3, 9, 4, 7]), "b 9, d 7, %OTHER% 4");
        assert_eq!(scrape(&limit, "lag", Kind::Gauge, &[3, 9]), "b 9, a 3");
    }

    #[test]
    fn a_bounded_counter_shows_each_increase_once_while_series_enter_and_leave() {
        let limit = Arc::new(SeriesLimit::new(1));
        let scrape = |values: &[u64]| scrape(&limit, "sent", Kind::Counter, values);
        assert_eq!(scrape(&[0, 0, 0]), "a 0, %OTHER% 0");
        assert_eq!(scrape(&[0, 1, 0]), "b 1, %OTHER% 1", "a new series has no increase");
        assert_eq!(scrape(&[0, 5, 2]), "b 5, %OTHER% 3");
        assert_eq!(scrape(&[0, 6, 9]), "c 9, %OTHER% 11");
        assert_eq!(scrape(&[0]), "a 0, %OTHER% 11", "a deletion takes nothing back");
    }
}
