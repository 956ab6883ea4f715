//! Groups an entry's records into runs of consecutive offsets, and counts them as stored traffic.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raftmq_base::hash::FastMap;
use raftmq_protocol::names::TIMER_TOPIC;
use raftmq_protocol::properties::{self, REAL_TOPIC};

use crate::shared::Shared;
use crate::state::{LIGHT_QUEUE_ID, QueueRun};
use crate::store::extent::{RecordFacts, RecordSink};
use crate::traffic::{Gathered, TopicTraffic, Traffic};

/// Maximum number of cached topic names.
const CACHED_NAMES_MAX: usize = 1 << 16;

/// Groups an entry's records into runs of consecutive offsets in one queue.
pub(super) struct RunCollector {
    /// The runs of ordinary queues, followed by those of light queues.
    pub(super) runs: Vec<QueueRun>,
    /// The messages that enter light queues, before they are gathered into runs.
    light: Vec<QueueRun>,
    /// The traffic counters of each run.
    gathered: Vec<(Arc<TopicTraffic>, Gathered)>,
    /// The destination topics of the entry's timers, each with its number of consecutive timers.
    timers: Vec<(Arc<str>, u64)>,
    names: FastMap<Arc<str>, Arc<TopicTraffic>>,
    traffic: Arc<Traffic>,
}

impl RecordSink for RunCollector {
    fn record(&mut self, record: &RecordFacts<'_>) {
        if record.is_carried() {
            return;
        }
        if record.topic == TIMER_TOPIC {
            self.timer(record);
        }
        let light = record.light_places().map(|(queue, first_offset)| QueueRun {
            topic: Arc::from(queue),
            queue_id: LIGHT_QUEUE_ID,
            first_offset,
            count: 1,
        });
        self.light.extend(light);
        if let Some(run) = self.runs.last_mut()
            && run.queue_id == record.queue_id
            && run.first_offset + i64::from(run.count) == record.queue_offset
            && *run.topic == *record.topic
        {
            run.count += 1;
            let (_, gathered) = self.gathered.last_mut().expect("each run has its counts");
            gathered.add(record.size);
            return;
        }
        let traffic = match self.names.get(record.topic) {
            Some(traffic) => Arc::clone(traffic),
            None => self.first_seen(record.topic),
        };
        self.runs.push(QueueRun {
            topic: Arc::clone(&traffic.topic),
            queue_id: record.queue_id,
            first_offset: record.queue_offset,
            count: 1,
        });
        let mut gathered = Gathered::default();
        gathered.add(record.size);
        self.gathered.push((traffic, gathered));
    }
}

impl RunCollector {
    pub(super) fn new(traffic: Arc<Traffic>) -> RunCollector {
        let names = FastMap::default();
        RunCollector {
            runs: Vec::new(),
            light: Vec::new(),
            gathered: Vec::new(),
            timers: Vec::new(),
            names,
            traffic,
        }
    }

    pub(super) fn clear(&mut self) {
        self.runs.clear();
        self.light.clear();
        self.gathered.clear();
        self.timers.clear();
    }

    /// Returns the runs collected so far, and resets the collector for the next entry.
    pub(super) fn take_runs(&mut self) -> Vec<QueueRun> {
        self.gather_light_queues();
        let runs = std::mem::take(&mut self.runs);
        self.clear();
        runs
    }

    fn timer(&mut self, record: &RecordFacts<'_>) {
        let Some(topic) = properties::get(record.properties, REAL_TOPIC) else { return };
        match self.timers.last_mut() {
            Some((last, count)) if **last == *topic => *count += 1,
            _ => self.timers.push((Arc::from(topic), 1)),
        }
    }

    /// Adds the runs of light queues. The messages of one queue may be anywhere in the entry.
    pub(super) fn gather_light_queues(&mut self) {
        self.light.sort_by(|a, b| (&a.topic, a.first_offset).cmp(&(&b.topic, b.first_offset)));
        self.light.dedup_by(|next, run| {
            let continues = next.topic == run.topic
                && next.first_offset == run.first_offset + i64::from(run.count);
            run.count += u32::from(continues);
            continues
        });
        self.runs.append(&mut self.light);
    }

    fn first_seen(&mut self, topic: &str) -> Arc<TopicTraffic> {
        if self.names.len() >= CACHED_NAMES_MAX {
            self.names.clear();
        }
        let traffic = self.traffic.of_topic(topic);
        self.names.insert(Arc::clone(&traffic.topic), Arc::clone(&traffic));
        traffic
    }

    /// Counts the messages that the entry stored.
    pub(super) fn count(&self, shared: &Shared) {
        for (topic, gathered) in &self.gathered {
            self.traffic.stored(topic, gathered);
        }
        for (topic, count) in &self.timers {
            // A timer may be stored again after its topic was deleted.
            if shared.topics.read().contains_key(topic) {
                self.traffic.of_topic(topic).timers_begun.fetch_add(*count, Ordering::Relaxed);
            }
        }
    }

    /// Drops the traffic counters of changed topics that no longer exist.
    pub(super) fn forget_gone(&mut self, changed: &[Arc<str>], shared: &Shared) {
        for topic in changed {
            if shared.topics.read().get(topic).is_none() {
                self.names.remove(topic);
                self.traffic.forget_topic(topic);
            }
        }
    }

    pub(super) fn forget_all_gone(&mut self, shared: &Shared) {
        let known: Vec<Arc<str>> =
            self.traffic.topics().iter().map(|topic| Arc::clone(&topic.topic)).collect();
        self.forget_gone(&known, shared);
    }
}
