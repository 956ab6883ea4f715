//! Long polling: parks pulls that found no message until their queue has one.
//!
//! A waiting ("parked") pull is stored by topic and queue, with the offset that the queue's end has to pass. It
//! leaves the table exactly once, with a reason: its queue grew, its deadline passed, or the broker released all
//! pulls (because of a change of leader or a shutdown). The caller of [`LongPolling::woken`] evaluates the pull
//! again and answers it. This module never answers a pull.
//!
//! Invariant: if a message arrives while a pull is being parked, the caller's check after [`LongPolling::park`]
//! wakes the pull, so no arrival is missed. For each connection, the table knows the queues in which its pulls wait.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A parked pull.
#[derive(Debug)]
pub struct Parked<P> {
    /// Topic of the queue.
    pub topic: String,
    /// Queue in the topic.
    pub queue_id: i32,
    /// The pull wakes as soon as the queue's next offset is greater than this.
    pub offset: i64,
    /// The time at which the parked pull times out.
    pub deadline: Instant,
    /// The connection of the pull. When it closes, the pull is discarded.
    pub connection_id: u64,
    /// The pull to evaluate again.
    pub pull: P,
}

/// Why a parked pull has left the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The pull's queue now has a message at or after the requested offset.
    Arrived,
    /// The pull timed out.
    Deadline,
    /// All pulls were released.
    Released,
}

/// A pull that has left the table and has to be answered.
#[derive(Debug)]
pub struct Woken<P> {
    /// The pull.
    pub parked: Parked<P>,
    /// Why the pull was woken.
    pub reason: Reason,
}

struct Table<P> {
    queues: HashMap<String, HashMap<i32, Vec<Parked<P>>>>,
    /// The queues of each connection's pulls, with one entry for each pull.
    places: HashMap<u64, Vec<(String, i32)>>,
    ready: Vec<Woken<P>>,
}

/// The table of parked pulls.
pub struct LongPolling<P> {
    table: Mutex<Table<P>>,
    /// Number of pulls in `queues`. It is read without the lock, so that an arrival costs nothing if no pull waits.
    parked: AtomicUsize,
    parked_max: usize,
    wake: Notify,
}

impl<P> LongPolling<P> {
    /// An empty table that holds at most `parked_max` pulls.
    pub fn new(parked_max: usize) -> Self {
        LongPolling {
            table: Mutex::new(Table {
                queues: HashMap::new(),
                places: HashMap::new(),
                ready: Vec::new(),
            }),
            parked: AtomicUsize::new(0),
            parked_max,
            wake: Notify::new(),
        }
    }

    /// The number of parked pulls.
    pub fn parked(&self) -> usize {
        self.parked.load(Ordering::Acquire)
    }

    /// Parks a pull, or returns it if too many are parked. Afterwards the caller must read the queue's next offset
    /// and report it with [`LongPolling::arrived`].
    pub fn park(&self, parked: Parked<P>) -> Result<(), Parked<P>> {
        let mut table = self.table.lock();
        if self.parked.load(Ordering::Relaxed) >= self.parked_max {
            return Err(parked);
        }
        self.parked.fetch_add(1, Ordering::AcqRel);
        let place = (parked.topic.clone(), parked.queue_id);
        table.places.entry(parked.connection_id).or_default().push(place);
        let queues = match table.queues.get_mut(parked.topic.as_str()) {
            Some(queues) => queues,
            None => table.queues.entry(parked.topic.clone()).or_default(),
        };
        queues.entry(parked.queue_id).or_default().push(parked);
        Ok(())
    }

    /// Records that the queue's next offset is now `max_offset`, and wakes the pulls that wait for an earlier one.
    pub fn arrived(&self, topic: &str, queue_id: i32, max_offset: i64) {
        if self.parked() == 0 {
            return;
        }
        let mut table = self.table.lock();
        let Table { queues, places, ready } = &mut *table;
        let Some(waiting) = queues.get_mut(topic).and_then(|queues| queues.get_mut(&queue_id))
        else {
            return;
        };
        let before = ready.len();
        move_out(waiting, ready, Reason::Arrived, |parked| parked.offset < max_offset);
        ready[before..].iter().for_each(|woken| forget(places, &woken.parked));
        self.left(ready.len() - before);
    }

    /// Removes all pulls whose deadline has passed from the table.
    pub fn expire(&self, now: Instant) {
        self.release_if(Reason::Deadline, |parked| parked.deadline <= now);
    }

    /// Releases all parked pulls, so that they are answered with whatever is available.
    pub fn release_all(&self) {
        self.release_if(Reason::Released, |_| true);
    }

    /// Discards the pulls of a closed connection.
    pub fn connection_closed(&self, connection_id: u64) {
        if self.parked() == 0 {
            return;
        }
        let mut discarded = Vec::new();
        {
            let mut table = self.table.lock();
            let Table { queues, places, .. } = &mut *table;
            let own = places.remove(&connection_id).unwrap_or_default();
            let indexed = own.len();
            for (topic, queue_id) in own {
                let Some(of_topic) = queues.get_mut(&topic) else { continue };
                let Some(waiting) = of_topic.get_mut(&queue_id) else { continue };
                move_out(waiting, &mut discarded, Reason::Released, |parked| {
                    parked.connection_id == connection_id
                });
                if waiting.is_empty() {
                    of_topic.remove(&queue_id);
                }
                if of_topic.is_empty() {
                    queues.remove(&topic);
                }
            }
            debug_assert_eq!(discarded.len(), indexed, "the index has one entry for each pull");
            self.parked.fetch_sub(discarded.len(), Ordering::AcqRel);
        }
        // Dropped outside the lock, because a pull owns the responder of its connection.
        drop(discarded);
    }

    /// Waits until parked pulls are woken, and returns them.
    pub async fn woken(&self) -> Vec<Woken<P>> {
        loop {
            let ready = std::mem::take(&mut self.table.lock().ready);
            if !ready.is_empty() {
                return ready;
            }
            self.wake.notified().await;
        }
    }

    fn release_if(&self, reason: Reason, leaves: impl Fn(&Parked<P>) -> bool) {
        if self.parked() == 0 {
            return;
        }
        let mut table = self.table.lock();
        let mut out = std::mem::take(&mut table.ready);
        let before = out.len();
        table.sweep(&mut out, reason, leaves);
        out[before..].iter().for_each(|woken| forget(&mut table.places, &woken.parked));
        self.left(out.len() - before);
        debug_assert_eq!(
            table.places.is_empty(),
            self.parked() == 0,
            "only parked pulls are indexed"
        );
        table.ready = out;
    }

    fn left(&self, count: usize) {
        if count > 0 {
            self.parked.fetch_sub(count, Ordering::AcqRel);
            self.wake.notify_one();
        }
    }
}

impl<P> Table<P> {
    /// Removes pulls from all queues, and forgets queues without a pull.
    fn sweep(
        &mut self,
        out: &mut Vec<Woken<P>>,
        reason: Reason,
        leaves: impl Fn(&Parked<P>) -> bool,
    ) {
        self.queues.retain(|_, queues| {
            queues.retain(|_, waiting| {
                move_out(waiting, out, reason, &leaves);
                !waiting.is_empty()
            });
            !queues.is_empty()
        });
    }
}

/// Removes a pull from the per-connection index.
fn forget<P>(places: &mut HashMap<u64, Vec<(String, i32)>>, parked: &Parked<P>) {
    debug_assert!(places.contains_key(&parked.connection_id), "every parked pull is indexed");
    let Some(of_connection) = places.get_mut(&parked.connection_id) else { return };
    let is_its = |place: &(String, i32)| place.1 == parked.queue_id && place.0 == parked.topic;
    if let Some(at) = of_connection.iter().position(is_its) {
        of_connection.swap_remove(at);
    }
    if of_connection.is_empty() {
        places.remove(&parked.connection_id);
    }
}

fn move_out<P>(
    waiting: &mut Vec<Parked<P>>,
    out: &mut Vec<Woken<P>>,
    reason: Reason,
    leaves: impl Fn(&Parked<P>) -> bool,
) {
    let mut at = 0;
    while at < waiting.len() {
        if leaves(&waiting[at]) {
            out.push(Woken { parked: waiting.swap_remove(at), reason });
        } else {
            at += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use super::*;

    fn parked(topic: &str, queue_id: i32, offset: i64, deadline: Instant) -> Parked<&'static str> {
        let topic = topic.to_owned();
        Parked { topic, queue_id, offset, deadline, connection_id: 7, pull: "pull" }
    }

    #[tokio::test]
    async fn a_new_message_wakes_only_long_polls_waiting_for_its_queue_and_offset() {
        let table = LongPolling::new(10);
        let far = Instant::now() + Duration::from_secs(60);
        table.park(parked("T", 0, 5, far)).unwrap();
        table.park(parked("T", 0, 9, far)).unwrap();
        table.park(parked("T", 1, 0, far)).unwrap();
        table.arrived("T", 0, 5);
        assert_eq!(table.parked(), 3, "a maximum equal to the offset is no message");
        table.arrived("T", 0, 6);
        let woken = table.woken().await;
        assert_eq!(woken.len(), 1);
        assert_eq!(woken[0].parked.offset, 5);
        assert_eq!(woken[0].reason, Reason::Arrived);
        assert_eq!(table.parked(), 2);
    }

    #[tokio::test]
    async fn a_parked_long_poll_is_woken_exactly_once_on_timeout_or_forced_release() {
        let table = LongPolling::new(10);
        let now = Instant::now();
        table.park(parked("T", 0, 0, now)).unwrap();
        table.park(parked("T", 0, 0, now + Duration::from_secs(9))).unwrap();
        table.expire(now);
        assert_eq!(table.woken().await[0].reason, Reason::Deadline);
        table.release_all();
        let woken = table.woken().await;
        assert_eq!((woken.len(), woken[0].reason), (1, Reason::Released));
        assert_eq!(table.parked(), 0);
        let table = table.table.lock();
        assert!(table.queues.is_empty() && table.places.is_empty());
    }

    #[tokio::test]
    async fn long_polls_are_capped_and_dropped_when_their_connection_closes() {
        let table = LongPolling::new(1);
        let far = Instant::now() + Duration::from_secs(60);
        table.park(parked("T", 0, 0, far)).unwrap();
        assert!(table.park(parked("T", 0, 0, far)).is_err());
        table.connection_closed(8);
        assert_eq!(table.parked(), 1);
        table.connection_closed(7);
        assert_eq!(table.parked(), 0);
        assert!(table.table.lock().queues.is_empty());
        table.park(parked("T", 0, 0, far)).unwrap();
    }
}
