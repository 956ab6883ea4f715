//! Long polling for POP requests that found no message.
//!
//! A POP registers before it scans for messages, so that no arrival is missed. An arrival wakes one POP per interested
//! group, because a second would find nothing. Notification requests wait here too, and all of them are woken.
//!
//! Invariant: a pop that was woken looks for messages, or another one of its group is woken in its place.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use raftmq_protocol::names;
use tokio::sync::oneshot;

/// What a request waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interest {
    /// The consumer group.
    pub group: String,
    /// The topic that the consumer named.
    pub topic: String,
    /// The queue; any if it is negative.
    pub queue_id: i32,
    /// True for a POP, which consumes messages; false for a notification request.
    pub takes: bool,
}

/// A consumer group and the topic that it polls.
type GroupTopic = (String, String);

/// The queue id of requests that accept any queue.
const ANY_QUEUE: i32 = -1;

/// Key that groups equivalent waiters: whether they consume messages, and their queue id.
type Lane = (bool, i32);

/// The requests of one group for one topic. Requests are numbered in the order of their arrival.
#[derive(Default)]
struct GroupWaiters {
    /// The waiters by kind and queue, then by arrival number. No inner map is empty.
    lanes: BTreeMap<Lane, BTreeMap<u64, oneshot::Sender<()>>>,
    /// The queue id of each waiting POP, by arrival number.
    takers: BTreeMap<u64, i32>,
}

#[derive(Default)]
struct Table {
    /// The groups that wait for each topic.
    topics: HashMap<String, BTreeMap<String, GroupWaiters>>,
    /// Maps each retry topic's name to its groups and their original topics. Names with `_` can share one.
    retry_topics: HashMap<String, BTreeSet<GroupTopic>>,
    next: u64,
}

/// The table of long-polling POP and notification requests.
pub struct WaitingPops {
    table: Mutex<Table>,
    /// Read without the lock, so that an arrival costs nothing if no request waits.
    count: AtomicUsize,
    /// Maximum number of waiting requests per group, topic and queue.
    each_max: usize,
    /// Maximum number of waiting requests in total.
    all_max: usize,
}

/// A request's registration in the table, removed on drop.
pub struct Waiting<'a> {
    pops: &'a WaitingPops,
    interest: Interest,
    number: u64,
    woken: oneshot::Receiver<()>,
    /// Whether the request has consumed its wakeup.
    heard: bool,
}

impl WaitingPops {
    /// Creates a table for at most `all_max` requests, and `each_max` per queue.
    pub fn new(all_max: usize, each_max: usize) -> WaitingPops {
        WaitingPops { table: Mutex::default(), count: AtomicUsize::new(0), each_max, all_max }
    }

    /// The number of requests.
    pub fn count(&self) -> usize {
        self.count.load(Ordering::Acquire)
    }

    /// The number of pops of a group that wait for that queue, or for any if it is negative.
    pub fn count_for(&self, group: &str, topic: &str, queue_id: i32) -> usize {
        let table = self.table.lock();
        let waiters = table.topics.get(topic).and_then(|groups| groups.get(group));
        waiters.map_or(0, |waiters| waiters.count_in((true, queue_id.max(ANY_QUEUE))))
    }

    /// Registers a request. Returns `None` if a limit is reached.
    pub fn enter(&self, interest: Interest) -> Option<Waiting<'_>> {
        let mut table = self.table.lock();
        let known =
            table.topics.get(&interest.topic).and_then(|groups| groups.get(&interest.group));
        let same = known.map_or(0, |waiters| waiters.count_in(interest.lane()));
        if self.count() >= self.all_max || same >= self.each_max {
            return None;
        }
        if known.is_none() {
            let place = (interest.group.clone(), interest.topic.clone());
            table
                .retry_topics
                .entry(retry_topic(&interest.group, &interest.topic))
                .or_default()
                .insert(place);
        }
        let number = table.next;
        table.next += 1;
        let (wake, woken) = oneshot::channel();
        let groups = table.topics.entry(interest.topic.clone()).or_default();
        groups.entry(interest.group.clone()).or_default().insert(interest.lane(), number, wake);
        self.count.fetch_add(1, Ordering::AcqRel);
        debug_assert!(self.count() <= self.all_max, "the table is bounded");
        Some(Waiting { pops: self, interest, number, woken, heard: false })
    }

    /// Wakes requests because a queue has new messages.
    pub fn arrived(&self, topic: &str, queue_id: i32) {
        if self.count() == 0 {
            return;
        }
        let mut table = self.table.lock();
        for (group, named) in table.retry_topics.get(topic).cloned().unwrap_or_default() {
            self.wake(&mut table, &named, Some(&group), None);
        }
        self.wake(&mut table, topic, None, Some(queue_id));
    }

    /// Wakes one more POP of a group, because there may be messages for it. `topic` may also be the retry topic.
    pub fn wake_one(&self, group: &str, topic: &str) {
        if self.count() == 0 {
            return;
        }
        let mut table = self.table.lock();
        let mut sharing = table.retry_topics.get(topic).into_iter().flatten();
        let named = sharing.find(|(of, _)| of == group).map(|(_, named)| named.clone());
        self.wake(&mut table, named.as_deref().unwrap_or(topic), Some(group), None);
    }

    /// Wakes all requests.
    pub fn release_all(&self) {
        let Table { topics, .. } = {
            let mut table = self.table.lock();
            let next = table.next;
            std::mem::replace(&mut *table, Table { next, ..Table::default() })
        };
        let waiters = topics.into_values().flat_map(BTreeMap::into_values);
        let lanes = waiters.flat_map(|waiters| waiters.lanes.into_values());
        self.count.fetch_sub(wake_all(lanes.flat_map(BTreeMap::into_values)), Ordering::AcqRel);
    }

    /// Wakes one POP and all notification requests, in the given group or in each group.
    fn wake(&self, table: &mut Table, topic: &str, group: Option<&str>, queue_id: Option<i32>) {
        let Some(groups) = table.topics.get_mut(topic) else { return };
        let named = group.map_or(Bound::Unbounded, Bound::Included);
        let mut left = Vec::new();
        for (name, waiters) in groups.range_mut::<str, _>((named, named)) {
            self.count.fetch_sub(waiters.wake(queue_id), Ordering::AcqRel);
            if waiters.lanes.is_empty() {
                left.push(name.clone());
            }
        }
        left.iter().for_each(|group| table.forget_if_empty(group, topic));
    }
}

impl Interest {
    fn lane(&self) -> Lane {
        (self.takes, self.queue_id.max(ANY_QUEUE))
    }
}

impl GroupWaiters {
    fn count_in(&self, lane: Lane) -> usize {
        self.lanes.get(&lane).map_or(0, BTreeMap::len)
    }

    fn insert(&mut self, lane @ (takes, queue_id): Lane, number: u64, wake: oneshot::Sender<()>) {
        let replaced = self.lanes.entry(lane).or_default().insert(number, wake);
        debug_assert!(replaced.is_none(), "a replaced request would never be woken");
        if takes {
            self.takers.insert(number, queue_id);
        }
    }

    fn remove(&mut self, lane: Lane, number: u64) -> Option<oneshot::Sender<()>> {
        let requests = self.lanes.get_mut(&lane)?;
        let wake = requests.remove(&number)?;
        if requests.is_empty() {
            self.lanes.remove(&lane);
        }
        self.takers.remove(&number);
        Some(wake)
    }

    /// Wakes the oldest POP and all notification requests that wait on the given queue (on any, if `None`). Returns the
    /// number woken.
    fn wake(&mut self, queue_id: Option<i32>) -> usize {
        let oldest_of = |id: i32| Some((*self.lanes.get(&(true, id))?.first_key_value()?.0, id));
        let (taker, watchers): (_, Vec<_>) = match queue_id {
            Some(id) => (
                [ANY_QUEUE, id].into_iter().filter_map(oldest_of).min(),
                [ANY_QUEUE, id].iter().filter_map(|id| self.lanes.remove(&(false, *id))).collect(),
            ),
            None => (
                self.takers.first_key_value().map(|(number, id)| (*number, *id)),
                self.lanes
                    .extract_if(..(true, ANY_QUEUE), |_, _| true)
                    .map(|(_, all)| all)
                    .collect(),
            ),
        };
        let taker = taker.and_then(|(number, id)| self.remove((true, id), number));
        wake_all(watchers.into_iter().flat_map(BTreeMap::into_values).chain(taker))
    }
}

/// Wakes the requests, and returns how many there were.
fn wake_all(requests: impl Iterator<Item = oneshot::Sender<()>>) -> usize {
    requests.fold(0, |count, wake| {
        // The send fails only if the request has just finished.
        let _ = wake.send(());
        count + 1
    })
}

fn retry_topic(group: &str, topic: &str) -> String {
    names::kept_topic(names::pop_retry_topic(group, topic))
}

impl Table {
    fn forget_if_empty(&mut self, group: &str, topic: &str) {
        let Some(groups) = self.topics.get_mut(topic) else { return };
        if groups.get(group).is_some_and(|waiters| waiters.lanes.is_empty()) {
            groups.remove(group);
            if let Entry::Occupied(mut sharing) = self.retry_topics.entry(retry_topic(group, topic))
            {
                sharing
                    .get_mut()
                    .retain(|(of, named)| (of.as_str(), named.as_str()) != (group, topic));
                if sharing.get().is_empty() {
                    sharing.remove();
                }
            }
        }
        if groups.is_empty() {
            self.topics.remove(topic);
        }
    }
}

impl Waiting<'_> {
    /// Waits until the request is woken to scan again.
    pub async fn woken(mut self) {
        // The table drops the sender only after it has used it.
        let _ = (&mut self.woken).await;
        self.heard = true;
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        if self.heard {
            return;
        }
        let Interest { group, topic, takes, .. } = &self.interest;
        let was_woken = {
            let mut table = self.pops.table.lock();
            let groups = table.topics.get_mut(topic);
            let waiters = groups.and_then(|groups| groups.get_mut(group));
            let left =
                waiters.and_then(|waiters| waiters.remove(self.interest.lane(), self.number));
            if left.is_some() {
                self.pops.count.fetch_sub(1, Ordering::AcqRel);
                table.forget_if_empty(group, topic);
            }
            left.is_none()
        };
        if was_woken && *takes {
            self.pops.wake_one(group, topic);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn interest(group: &str, queue_id: i32, takes: bool) -> Interest {
        Interest { group: group.into(), topic: "t".into(), queue_id, takes }
    }

    fn is_woken(waiting: &mut Option<Waiting<'_>>) -> bool {
        waiting.as_mut().is_some_and(|waiting| waiting.woken.try_recv().is_ok())
    }

    #[test]
    fn a_new_message_wakes_one_pop_per_group_and_all_notification_requests() {
        let pops = WaitingPops::new(9, 9);
        let mut entered = [
            interest("a", 1, true),
            interest("a", -1, true),
            interest("a", -1, true),
            interest("b", 0, true),
            interest("a", 0, false),
            interest("b", -1, false),
        ]
        .map(|interest| pops.enter(interest));
        pops.arrived("other", 0);
        assert_eq!(pops.count(), 6);
        pops.arrived("t", 0);
        let woken = entered.each_mut().map(is_woken);
        assert_eq!(woken, [false, true, false, true, true, true]);
        assert_eq!((pops.count(), pops.count_for("a", "t", -1)), (2, 1));
        pops.arrived("%RETRY%a_t", 0);
        assert!(is_woken(&mut entered[0]), "whatever queue of the topic it wants");
        pops.wake_one("a", "%RETRY%a_t");
        assert!(is_woken(&mut entered[2]));
    }

    #[test]
    fn a_retry_message_wakes_the_pops_of_all_groups_whose_retry_topic_names_collide() {
        let pops = WaitingPops::new(9, 9);
        let [mut first, mut second, gone] =
            [("a", "b_c_t"), ("a_b", "c_t"), ("a_b_c", "t")].map(|(group, topic)| {
                pops.enter(Interest { topic: topic.into(), ..interest(group, -1, true) })
            });
        drop(gone);
        pops.arrived("%RETRY%a_b_c_t", 0);
        assert!(is_woken(&mut first) && is_woken(&mut second));
        assert!(pops.table.lock().retry_topics.is_empty());
    }

    #[test]
    fn a_cancelled_pop_passes_its_wakeup_to_the_next_waiter() {
        let pops = WaitingPops::new(9, 9);
        let (first, mut second) =
            (pops.enter(interest("a", -1, true)), pops.enter(interest("a", 3, true)));
        pops.arrived("t", 3);
        assert!(!is_woken(&mut second));
        drop(first);
        assert!(is_woken(&mut second));
        let (heard, mut next) =
            (pops.enter(interest("a", -1, true)), pops.enter(interest("a", -1, true)));
        pops.arrived("t", 3);
        heard.unwrap().woken().now_or_never().unwrap();
        assert!(!is_woken(&mut next));
    }

    #[test]
    fn a_new_message_wakes_the_oldest_pop_waiting_for_its_queue() {
        let pops = WaitingPops::new(100_000, 9);
        let queue_ids = (0..50_000).rev().chain([-1, 7]);
        let mut entered: Vec<_> = queue_ids.map(|id| pops.enter(interest("a", id, true))).collect();
        for expected in [49_992, 50_000, 50_001] {
            pops.arrived("t", 7);
            assert!(is_woken(&mut entered[expected]));
        }
        pops.wake_one("a", "t");
        assert!(is_woken(&mut entered[0]));
        assert_eq!(pops.count(), 49_998);
    }

    #[test]
    fn waiting_pops_are_capped_and_leak_no_table_entries() {
        let pops = WaitingPops::new(3, 2);
        let entered = [0, 0, 0, 1, 2].map(|queue_id| pops.enter(interest("a", queue_id, true)));
        let has_room = entered.each_ref().map(Option::is_some);
        assert_eq!(has_room, [true, true, false, true, false]);
        drop(entered);
        let is_empty = || {
            let table = pops.table.lock();
            table.topics.is_empty() && table.retry_topics.is_empty() && pops.count() == 0
        };
        assert!(is_empty());
        let mut released = pops.enter(interest("a", 0, true));
        pops.release_all();
        assert!(is_woken(&mut released) && is_empty());
    }
}
