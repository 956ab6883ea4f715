//! Pops that found no message and wait for one.
//!
//! A pop enters the table before it looks for messages, so that none arrives unnoticed. An arrival wakes one pop of
//! each group that wants the queue, because a second one would find nothing. Requests that only want to know of
//! messages wait here too, and all of them are woken.
//!
//! Invariant: a pop that was woken looks for messages, or another one of its group is woken in its place.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use raftmq_protocol::code::request;
use raftmq_protocol::names;
use tokio::sync::oneshot;
use tokio::time::Duration;

/// The longest time for which a request is held, whatever its client asks.
const HOLD_MAX: Duration = Duration::from_secs(20);

/// Whether requests with this code wait for messages.
pub fn may_wait(code: i32) -> bool {
    matches!(code, request::POP_MESSAGE | request::POP_LITE_MESSAGE | request::NOTIFICATION)
}

/// How long a request is held.
pub fn hold(poll_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(poll_ms).unwrap_or(0)).min(HOLD_MAX)
}

/// What a request waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interest {
    /// The consumer group.
    pub group: String,
    /// The topic that the consumer named.
    pub topic: String,
    /// The queue; any if it is negative.
    pub queue_id: i32,
    /// Whether the request takes messages.
    pub takes: bool,
}

/// A group and a topic that its consumers name.
type Place = (String, String);

struct Waiter {
    queue_id: i32,
    takes: bool,
    wake: oneshot::Sender<()>,
}

#[derive(Default)]
struct Table {
    /// The groups that wait for each topic, and their requests in the order of their arrival.
    topics: HashMap<String, BTreeMap<String, BTreeMap<u64, Waiter>>>,
    /// The same places by the name of the topic for further attempts.
    retry_topics: HashMap<String, Place>,
    next: u64,
}

/// The requests that wait; see the module.
pub struct WaitingPops {
    table: Mutex<Table>,
    /// Read without the lock, so that an arrival costs nothing if no request waits.
    count: AtomicUsize,
    /// The most requests for one queue of a group and topic.
    each_max: usize,
    /// The most requests.
    all_max: usize,
}

/// A request's place in the table. It is given up when this is dropped.
pub struct Waiting<'a> {
    pops: &'a WaitingPops,
    interest: Interest,
    number: u64,
    woken: oneshot::Receiver<()>,
    /// The request knows that it was woken.
    heard: bool,
}

impl WaitingPops {
    /// A table for so many requests, and so many for one queue.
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
        waiters.map_or(0, |waiters| same(waiters, queue_id, true))
    }

    /// Enters a request. None if there is no room.
    pub fn enter(&self, interest: Interest) -> Option<Waiting<'_>> {
        let mut table = self.table.lock();
        let known =
            table.topics.get(&interest.topic).and_then(|groups| groups.get(&interest.group));
        let same = known.map_or(0, |waiters| same(waiters, interest.queue_id, interest.takes));
        if self.count() >= self.all_max || same >= self.each_max {
            return None;
        }
        if known.is_none() {
            let place = (interest.group.clone(), interest.topic.clone());
            table.retry_topics.insert(retry_topic(&interest.group, &interest.topic), place);
        }
        let number = table.next;
        table.next += 1;
        let (wake, woken) = oneshot::channel();
        let waiter = Waiter { queue_id: interest.queue_id, takes: interest.takes, wake };
        let groups = table.topics.entry(interest.topic.clone()).or_default();
        groups.entry(interest.group.clone()).or_default().insert(number, waiter);
        self.count.fetch_add(1, Ordering::AcqRel);
        Some(Waiting { pops: self, interest, number, woken, heard: false })
    }

    /// Wakes requests because a queue has new messages.
    pub fn arrived(&self, topic: &str, queue_id: i32) {
        if self.count() == 0 {
            return;
        }
        let mut table = self.table.lock();
        if let Some((group, named)) = table.retry_topics.get(topic).cloned() {
            self.wake(&mut table, &named, Some(&group), None);
        }
        self.wake(&mut table, topic, None, Some(queue_id));
    }

    /// Wakes one more pop of a group, because there may be messages for it. `topic` may also be the one for further
    /// attempts.
    pub fn wake_one(&self, group: &str, topic: &str) {
        if self.count() == 0 {
            return;
        }
        let mut table = self.table.lock();
        let named = table.retry_topics.get(topic).map(|(_, named)| named.clone());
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
        for waiter in waiters.flat_map(BTreeMap::into_values) {
            self.count.fetch_sub(1, Ordering::AcqRel);
            // A request that has just ended needs no word.
            let _ = waiter.wake.send(());
        }
    }

    /// Wakes, in one group or all, one pop and all requests that only want to know.
    fn wake(&self, table: &mut Table, topic: &str, group: Option<&str>, queue_id: Option<i32>) {
        let Some(groups) = table.topics.get_mut(topic) else { return };
        let mut left = Vec::new();
        for (name, waiters) in groups.iter_mut() {
            if group.is_some_and(|group| group != name) {
                continue;
            }
            let mut has_taker = false;
            let mut wakes = |waiter: &Waiter| {
                let wants = queue_id.is_none_or(|id| waiter.queue_id < 0 || waiter.queue_id == id);
                wants && !(waiter.takes && std::mem::replace(&mut has_taker, true))
            };
            let woken = waiters.extract_if(.., |_, waiter| wakes(waiter));
            for (_, waiter) in woken {
                self.count.fetch_sub(1, Ordering::AcqRel);
                let _ = waiter.wake.send(());
            }
            if waiters.is_empty() {
                left.push(name.clone());
            }
        }
        left.iter().for_each(|group| table.forget_if_empty(group, topic));
    }
}

/// How many requests of that kind wait for the same queue.
fn same(waiters: &BTreeMap<u64, Waiter>, queue_id: i32, takes: bool) -> usize {
    waiters.values().filter(|one| one.queue_id == queue_id && one.takes == takes).count()
}

fn retry_topic(group: &str, topic: &str) -> String {
    names::kept_topic(names::pop_retry_topic(group, topic))
}

impl Table {
    fn forget_if_empty(&mut self, group: &str, topic: &str) {
        let Some(groups) = self.topics.get_mut(topic) else { return };
        if groups.get(group).is_some_and(BTreeMap::is_empty) {
            groups.remove(group);
            self.retry_topics.remove(&retry_topic(group, topic));
        }
        if groups.is_empty() {
            self.topics.remove(topic);
        }
    }
}

impl Waiting<'_> {
    /// Waits until the request is to look again.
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
            let left = waiters.and_then(|waiters| waiters.remove(&self.number));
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
    fn an_arrival_wakes_one_pop_of_each_group_and_who_wants_to_know() {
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
    fn who_was_woken_and_does_not_look_wakes_the_next() {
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
    fn the_bounds_hold_and_nothing_is_left() {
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
