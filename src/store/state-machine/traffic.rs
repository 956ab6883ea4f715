//! Counts the messages that pass through a broker: stored messages by topic while it leads, pulled messages by
//! consumer group and topic.
//!
//! The hot path holds its counters directly. A table is locked only for a new name, once per pull, and to
//! read statistics. The tables hold only topics and groups that exist.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use raftmq_base::clock;
use raftmq_base::hash::FastMap;
use raftmq_base::metrics::histogram::{self, Snapshot};
use raftmq_base::metrics::history::Flow;
use raftmq_base::read_lock::RwLock;

/// Upper bounds of the size buckets, as RocketMQ has them: 1 KiB, 4 KiB, 512 KiB, 1 MiB, 2 MiB, 4 MiB.
pub const SIZE_BOUNDS: [u64; 6] = [1 << 10, 1 << 12, 1 << 19, 1 << 20, 1 << 21, 1 << 22];
const SIZE_BUCKETS: usize = SIZE_BOUNDS.len() + 1;
/// The bucket of a size, by the number of bits of the size minus one. That works because all bounds are powers of
/// two.
const BUCKET_BY_BITS: [u8; 33] = {
    let mut buckets = [0; 33];
    let mut bits = 0;
    while bits < buckets.len() {
        let mut bucket = 0;
        while bucket < SIZE_BOUNDS.len() && (1 << bits) > SIZE_BOUNDS[bucket] {
            bucket += 1;
        }
        buckets[bits] = bucket as u8;
        bits += 1;
    }
    buckets
};

/// Counts of the messages of one queue in one entry. They are gathered without touching shared memory, and added to
/// the shared counters at once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Gathered {
    messages: u32,
    bytes: u64,
    sizes: [u32; SIZE_BUCKETS],
}

impl Gathered {
    /// Adds one message.
    pub fn add(&mut self, size: u32) {
        let bits = u32::BITS - size.saturating_sub(1).leading_zeros();
        self.messages += 1;
        self.bytes += u64::from(size);
        self.sizes[usize::from(BUCKET_BY_BITS[bits as usize])] += 1;
    }
}

/// Counters of the messages that were stored in a topic.
#[derive(Debug)]
pub struct TopicTraffic {
    pub topic: Arc<str>,
    /// Messages stored.
    pub put: Flow,
    /// Timers scheduled for the topic.
    pub timers_begun: AtomicU64,
    /// Timers delivered to the topic.
    pub timers_delivered: AtomicU64,
    sizes: [AtomicU64; SIZE_BUCKETS],
}

impl TopicTraffic {
    fn count(&self, gathered: &Gathered) {
        self.put.count(u64::from(gathered.messages), gathered.bytes);
        for (bucket, count) in self.sizes.iter().zip(gathered.sizes) {
            if count > 0 {
                bucket.fetch_add(u64::from(count), Ordering::Relaxed);
            }
        }
    }

    /// Returns the sizes of the stored messages.
    pub fn sizes(&self) -> Snapshot {
        let counts = self.sizes.iter().map(|bucket| bucket.load(Ordering::Relaxed));
        histogram::snapshot(&SIZE_BOUNDS, counts, self.put.totals().bytes)
    }
}

/// Counters of the messages of a topic that a consumer group received.
#[derive(Debug)]
pub struct GroupTraffic {
    /// The consumer group.
    pub group: Arc<str>,
    pub topic: Arc<str>,
    /// Messages that the group pulled.
    pub get: Flow,
    /// Messages that the group sent back for another attempt later.
    pub sent_back: Flow,
}

type Groups = FastMap<Arc<str>, FastMap<Arc<str>, Arc<GroupTraffic>>>;

/// The counters of one broker.
pub struct Traffic {
    /// All stored messages.
    pub put: Flow,
    /// All pulled messages.
    pub get: Flow,
    topics: RwLock<BTreeMap<Arc<str>, Arc<TopicTraffic>>>,
    groups: RwLock<Groups>,
}

impl Default for Traffic {
    fn default() -> Self {
        let now_ms = clock::now_ms();
        Traffic {
            put: Flow::with_ten_minutes(now_ms),
            get: Flow::with_ten_minutes(now_ms),
            topics: RwLock::default(),
            groups: RwLock::default(),
        }
    }
}

impl Traffic {
    /// Returns the counters of a topic; creates them if there are none.
    pub fn of_topic(&self, topic: &str) -> Arc<TopicTraffic> {
        let mut topics = self.topics.write();
        if let Some(known) = topics.get(topic) {
            return Arc::clone(known);
        }
        let topic: Arc<str> = Arc::from(topic);
        let put = Flow::new(clock::now_ms());
        let traffic = Arc::new(TopicTraffic {
            topic: Arc::clone(&topic),
            put,
            timers_begun: AtomicU64::default(),
            timers_delivered: AtomicU64::default(),
            sizes: Default::default(),
        });
        topics.insert(topic, Arc::clone(&traffic));
        traffic
    }

    /// Returns the counters of a topic, if there are any.
    pub fn known(&self, topic: &str) -> Option<Arc<TopicTraffic>> {
        self.topics.read().get(topic).cloned()
    }

    /// Counts messages that were stored in a topic.
    pub fn stored(&self, topic: &TopicTraffic, gathered: &Gathered) {
        topic.count(gathered);
        self.put.count(u64::from(gathered.messages), gathered.bytes);
    }

    /// Counts messages of a topic that a group pulled.
    pub fn handed_out(&self, group: &GroupTraffic, messages: usize, bytes: usize) {
        group.get.count(messages as u64, bytes as u64);
        self.get.count(messages as u64, bytes as u64);
    }

    /// Removes the counters of a deleted topic.
    pub fn forget_topic(&self, topic: &str) {
        self.topics.write().remove(topic);
    }

    /// Returns the counters of a group in a topic; creates them if there are none. Group and topic must exist.
    pub fn of_group(&self, group: &str, topic: &str) -> Arc<GroupTraffic> {
        if let Some(known) = self.groups.read().get(group).and_then(|topics| topics.get(topic)) {
            return Arc::clone(known);
        }
        let mut groups = self.groups.write();
        let (group, topic): (Arc<str>, Arc<str>) = (Arc::from(group), Arc::from(topic));
        let topics = groups.entry(Arc::clone(&group)).or_default();
        let now_ms = clock::now_ms();
        let made = || GroupTraffic {
            group,
            topic: Arc::clone(&topic),
            get: Flow::new(now_ms),
            sent_back: Flow::new(now_ms),
        };
        let made = topics.entry(Arc::clone(&topic)).or_insert_with(|| Arc::new(made()));
        Arc::clone(made)
    }

    /// Returns the counters of a topic, if a message was stored in it.
    pub fn topic(&self, topic: &str) -> Option<Arc<TopicTraffic>> {
        self.topics.read().get(topic).cloned()
    }

    /// Returns the counters of a group in a topic, if the group pulled from the topic.
    pub fn group(&self, group: &str, topic: &str) -> Option<Arc<GroupTraffic>> {
        self.groups.read().get(group).and_then(|topics| topics.get(topic)).cloned()
    }

    /// Returns all topics, by name.
    pub fn topics(&self) -> Vec<Arc<TopicTraffic>> {
        self.topics.read().values().cloned().collect()
    }

    /// Returns all groups, each with each of its topics, by name.
    pub fn groups(&self) -> Vec<Arc<GroupTraffic>> {
        let groups = self.groups.read();
        let mut all: Vec<_> = groups.values().flat_map(FastMap::values).cloned().collect();
        drop(groups);
        all.sort_by(|a, b| (&a.group, &a.topic).cmp(&(&b.group, &b.topic)));
        all
    }

    /// Removes the counters for which `exists` returns false.
    pub fn retain_groups(&self, exists: impl Fn(&GroupTraffic) -> bool) {
        // `exists` takes locks of its own, so it is called before the table is locked.
        let gone: Vec<_> = self.groups().into_iter().filter(|group| !exists(group)).collect();
        if gone.is_empty() {
            return;
        }
        let mut groups = self.groups.write();
        for traffic in gone {
            if let Some(topics) = groups.get_mut(&traffic.group) {
                topics.remove(&traffic.topic);
                if topics.is_empty() {
                    groups.remove(&traffic.group);
                }
            }
        }
    }

    /// Takes a sample of all counters.
    pub fn sample(&self, now_ms: i64) {
        self.put.sample(now_ms);
        self.get.sample(now_ms);
        for topic in self.topics() {
            topic.put.sample(now_ms);
        }
        for group in self.groups() {
            group.get.sample(now_ms);
            group.sent_back.sample(now_ms);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn message_sizes_are_counted_in_the_right_histogram_buckets() {
        let traffic = Traffic::default();
        let topic = traffic.of_topic("T");
        let mut gathered = Gathered::default();
        for size in [0, 1, 1024, 1025, 4096, 4097, 1 << 19, (1 << 22) + 1, u32::MAX] {
            gathered.add(size);
        }
        traffic.stored(&topic, &gathered);
        let cumulative: Vec<u64> = topic.sizes().cumulative.iter().map(|(_, n)| *n).collect();
        assert_eq!(cumulative, [3, 5, 7, 7, 7, 7]);
        assert_eq!((topic.sizes().count, topic.put.totals().messages), (9, 9));
        assert_eq!(traffic.put.totals().bytes, topic.sizes().sum);
    }

    #[test]
    fn traffic_counters_are_shared_per_topic_and_group_until_removed() {
        let traffic = Traffic::default();
        let group = traffic.of_group("g", "T");
        traffic.handed_out(&group, 3, 300);
        assert_eq!(traffic.of_group("g", "T").get.totals().messages, 3);
        traffic.of_group("g", "U");
        traffic.of_group("h", "T");
        let names = |traffic: &Traffic| -> Vec<String> {
            traffic.groups().iter().map(|g| format!("{}@{}", g.topic, g.group)).collect()
        };
        assert_eq!(names(&traffic), ["T@g", "U@g", "T@h"]);
        traffic.retain_groups(|group| *group.topic != *"T");
        assert_eq!(names(&traffic), ["U@g"]);
        assert!(traffic.group("g", "T").is_none() && traffic.group("g", "U").is_some());
        assert!(Arc::ptr_eq(&traffic.of_topic("T"), &traffic.topic("T").unwrap()));
        traffic.forget_topic("T");
        assert!(traffic.topic("T").is_none());
    }
}
