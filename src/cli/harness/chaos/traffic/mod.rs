//! What the application sends, receives and commits, on any protocol, and which of it an armed fault hits.
//!
//! Invariant: memory is bounded by [`TRACKED_MAX`], however long a run lasts. The journal has everything.

mod sends;
mod transactions;
mod work;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs::File;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use raftmq_scenario::{Action, Traffic as Lane};
use rustix::process::{Pid, Signal, kill_process_group};

pub(super) use self::sends::{Closure, PendingSend, TopicSends};
use self::transactions::Transactions;
use self::work::Work;
use super::journal::{Entry, Event, Message, Protocol, hash};
use crate::load::RunRecords;

/// The most messages in any one table.
pub(super) const TRACKED_MAX: usize = 100_000;

/// The traffic, as a connection sees it.
#[derive(Clone, Default)]
pub(super) struct SharedTraffic {
    traffic: Arc<Mutex<Traffic>>,
    /// The connection is one of `--load`. Its sends are journaled, and no fault hits them.
    pub is_load: bool,
}

impl SharedTraffic {
    pub(super) fn lock(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock()
    }
}

/// A fault that waits for a message, or has hit one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Armed {
    pub action: Action,
    /// `None` stands for any protocol.
    pub protocol: Option<Protocol>,
    pub at: Duration,
    /// How long sends are refused.
    pub lasts: Duration,
}

/// A message that the application has received.
#[derive(Debug, Clone)]
pub(super) struct Delivery {
    pub group: String,
    pub message: Message,
    pub at: Duration,
    is_repeated: bool,
}

/// How a consumer commits, which decides the faults that can hit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Commit {
    /// An offset. A later one covers it, so dropping it redelivers nothing.
    Offset,
    /// An acknowledgement of single messages.
    Ack,
    /// The broker has forgotten the message already.
    Implicit,
}

/// The deliveries to one consumer group, AMQP queue or MQTT client.
#[derive(Default)]
pub(super) struct Consumption {
    pub repeated: u64,
    pub committed: i64,
    pub last: Option<Entry>,
}

/// The state that the taps of all connections share.
#[derive(Default)]
pub(super) struct Traffic {
    /// `None` once the application has stopped, so that the check reads a journal that stays the same.
    pub output: Option<(File, Arc<Mutex<RunRecords>>)>,
    pub journal_error: Option<io::Error>,
    pub connected_at: Option<Duration>,
    /// Why some of the traffic cannot be read.
    pub unreadable: Option<&'static str>,
    /// The faults that would have had a message to hit.
    pub possible: Vec<(Action, Protocol)>,
    pub armed: Vec<Armed>,
    /// The faults that have hit since the run last took them.
    pub hits: Vec<Armed>,
    /// The fault that began last, and its time.
    pub fault: Option<String>,
    pub refusal: Option<Armed>,
    /// The `refuse-message` that hit last, with the fingerprint of its message.
    pub refused_message: Option<(Armed, u64)>,
    /// Set at the end of a run whose application makes its own load.
    pub closure: Option<Closure>,
    /// When the application last sent, received or committed a message.
    pub active_at: Duration,
    pub process_group: Option<Pid>,
    /// The process group of `--load`.
    pub load_group: Option<Pid>,
    pub transactions: Transactions,
    work: Work,
    /// For the timer of `kill-during-work`.
    shared: Weak<Mutex<Traffic>>,
    /// The kill for which the application is stopped.
    pub kill: Option<Armed>,
    /// The delivery whose commit the last `kill-after-commit` followed, by the hash of its group and id.
    killed_after: Option<u64>,
    /// The protocols on which such a message came again, so that the kill has shown nothing.
    pub void_kills: Vec<Protocol>,
    /// The longest time for which a dead consumer may keep its messages or queues.
    pub lease: Duration,
    pub topics: BTreeMap<String, TopicSends>,
    pub groups: BTreeMap<String, Consumption>,
    /// By fingerprint, the sends that await an acknowledgement, with their first failure.
    pub unacknowledged: HashMap<u64, Option<Entry>>,
    /// Uncommitted deliveries by group, queue and offset. A commit may come on another connection.
    uncommitted: BTreeMap<(String, String, i64), Delivery>,
    /// Leased or returned messages that will come again, by group and id. No offset shows them.
    pub outstanding: BTreeSet<(String, String)>,
    delivered: HashSet<u64>,
}

impl Traffic {
    pub(super) fn shared(journal: File, records: Arc<Mutex<RunRecords>>) -> SharedTraffic {
        let traffic = Arc::new_cyclic(|shared| {
            let (output, shared) = (Some((journal, records)), Weak::clone(shared));
            Mutex::new(Traffic { output, shared, ..Traffic::default() })
        });
        SharedTraffic { traffic, is_load: false }
    }

    /// Whether the application has sent or received a message.
    pub(super) fn has_messages(&self) -> bool {
        !self.topics.is_empty() || !self.groups.is_empty()
    }

    pub(super) fn now(&self) -> Duration {
        self.output.as_ref().map_or(Duration::ZERO, |(_, records)| records.lock().began.elapsed())
    }

    pub(super) fn connected(&mut self) {
        self.connected_at = self.connected_at.or_else(|| Some(self.now()));
    }

    pub(super) fn begin_fault(&mut self, name: &str) {
        self.fault = Some(format!("{name} at {:.1} s", self.now().as_secs_f64()));
    }

    pub(super) fn record(
        &mut self,
        event: Event,
        protocol: Protocol,
        group: &str,
        message: &Message,
    ) -> Entry {
        let (at_ms, group, message) =
            (self.now().as_millis() as u64, group.to_owned(), message.clone());
        let entry = Entry { at_ms, event, protocol, group, message, fault: self.fault.clone() };
        if let Some(Err(error)) = self.output.as_ref().map(|(file, _)| entry.write(file)) {
            self.journal_error = Some(error);
        }
        entry
    }

    fn count(&self, lane: Lane) {
        let now = self.now();
        self.output
            .iter()
            .for_each(|(_, records)| records.lock().run_record.count_traffic(now, lane));
    }

    fn armed_at(&self, action: Action, protocol: Protocol, since: Duration) -> Option<usize> {
        let waits = |it: &Armed| {
            it.action == action && it.at <= since && it.protocol.is_none_or(|it| it == protocol)
        };
        self.armed.iter().position(waits)
    }

    fn note_possible(&mut self, action: Action, protocol: Protocol) {
        if !self.possible.contains(&(action, protocol)) {
            self.possible.push((action, protocol));
        }
    }

    /// Stops the application at once. SIGKILL follows later: a closed connection could overtake a commit.
    fn stop_for(&mut self, kill: Armed) {
        let _ = self.process_group.map(|group| kill_process_group(group, Signal::STOP));
        self.kill = Some(kill);
    }

    /// Triggers the fault and returns it, if it was armed by `since`.
    pub(super) fn trigger_fault(
        &mut self,
        action: Action,
        protocol: Protocol,
        since: Duration,
    ) -> Option<Armed> {
        self.note_possible(action, protocol);
        let hit =
            Armed { at: self.now(), ..self.armed.remove(self.armed_at(action, protocol, since)?) };
        self.begin_fault(action.name());
        self.hits.push(Armed { protocol: Some(protocol), ..hit });
        Some(hit)
    }

    /// Records a delivery. `is_repeated` is the protocol's flag, for messages without an id.
    pub(super) fn deliver(
        &mut self,
        protocol: Protocol,
        group: &str,
        message: Message,
        is_repeated: bool,
    ) -> Delivery {
        if self.delivered.len() > TRACKED_MAX {
            self.delivered.clear();
        }
        let is_repeated = !message.id.is_empty()
            && !self.delivered.insert(hash((group, &message.id)))
            || is_repeated;
        let killed_after =
            self.killed_after.take_if(|it| is_repeated && *it == hash((group, &message.id)));
        self.void_kills.extend(killed_after.map(|_| protocol));
        self.count(if is_repeated { Lane::Redelivered } else { Lane::Delivered });
        let last = Some(self.record(Event::Delivered, protocol, group, &message));
        let consumption = self.groups.entry(group.to_owned()).or_default();
        (consumption.last, consumption.repeated) =
            (last, consumption.repeated + u64::from(is_repeated));
        let delivery = Delivery { group: group.to_owned(), message, at: self.now(), is_repeated };
        self.note_work(&delivery);
        self.begin_work(protocol, &delivery);
        delivery
    }

    /// Keeps a delivery until [`Traffic::take`] asks for its offset. A popped message has a lease.
    pub(super) fn keep(
        &mut self,
        queue: String,
        offset: i64,
        delivery: Delivery,
        lease_ms: Option<i64>,
    ) {
        // Broadcast consumers never commit.
        if self.uncommitted.len().max(self.outstanding.len()) > TRACKED_MAX {
            (self.uncommitted, self.outstanding) = Default::default();
        }
        if let Some(lease_ms) = lease_ms {
            self.lease = self.lease.max(Duration::from_millis(lease_ms.unsigned_abs()));
            self.outstanding.insert((delivery.group.clone(), delivery.message.id.clone()));
        }
        self.uncommitted.insert((delivery.group.clone(), queue, offset), delivery);
    }

    pub(super) fn take(
        &mut self,
        group: &str,
        queue: &str,
        offsets: std::ops::Range<i64>,
    ) -> Vec<Delivery> {
        let key = |offset| (group.to_owned(), queue.to_owned(), offset);
        self.uncommitted
            .extract_if(key(offsets.start)..key(offsets.end), |_, _| true)
            .map(|it| it.1)
            .collect()
    }

    /// Returns how long ago a queue had its last delivery, if a kill waits for the commit of that delivery.
    pub(super) fn awaited_commit(
        &self,
        protocol: Protocol,
        group: &str,
        queue: &str,
    ) -> Option<Duration> {
        let key = |offset| (group.to_owned(), queue.to_owned(), offset);
        let at = self.uncommitted.range(key(0)..key(i64::MAX)).next_back()?.1.at;
        let kills = [Action::KillAfterCommit, Action::KillBeforeCommit, Action::KillDuringWork];
        kills
            .iter()
            .find_map(|kill| self.armed_at(*kill, protocol, at))
            .map(|_| self.now().saturating_sub(at))
    }

    /// Records a commit. Returns the fault that keeps it from the broker: `Redeliver` or `KillBeforeCommit`.
    pub(super) fn commit(
        &mut self,
        protocol: Protocol,
        deliveries: &[Delivery],
        kind: Commit,
    ) -> Option<Action> {
        let faults = match kind {
            Commit::Implicit => &[Action::KillAfterCommit][..],
            Commit::Offset => &[Action::KillAfterCommit, Action::KillBeforeCommit],
            Commit::Ack => &[Action::KillAfterCommit, Action::KillBeforeCommit, Action::Redeliver],
        };
        // A repeated message may be processed already, so that a kill would show nothing.
        let newest = deliveries.iter().filter(|it| !it.is_repeated).map(|it| it.at).max();
        let hit = self.kill.or_else(|| {
            faults.iter().find_map(|fault| self.trigger_fault(*fault, protocol, newest?))
        });
        self.end_work(protocol, deliveries);
        if let Some(hit) = hit.filter(|it| self.kill.is_none() && it.action.kills_application()) {
            self.stop_for(hit);
            if hit.action == Action::KillAfterCommit {
                self.killed_after = deliveries
                    .last()
                    .filter(|it| !it.message.id.is_empty())
                    .map(|it| hash((&it.group, &it.message.id)));
            }
        }
        let fault = hit
            .map(|it| it.action)
            .filter(|it| *it != Action::KillAfterCommit && kind != Commit::Implicit);
        for delivery @ Delivery { group, message, .. } in deliveries {
            self.note_work(delivery);
            self.record(
                fault.map_or(Event::Committed, |_| Event::CommitDropped),
                protocol,
                group,
                message,
            );
            if fault.is_none() {
                self.outstanding.remove(&(group.clone(), message.id.clone()));
                self.groups.entry(group.clone()).or_default().committed += 1;
            }
        }
        fault
    }

    /// Records that the application has rejected messages.
    pub(super) fn returned(&mut self, protocol: Protocol, deliveries: &[Delivery]) {
        self.end_work(protocol, deliveries);
        for Delivery { group, message, .. } in deliveries {
            self.record(Event::Returned, protocol, group, message);
        }
    }

    /// Records that the application has sent a message back, for a retry or as a dead letter.
    pub(super) fn sent_back(
        &mut self,
        protocol: Protocol,
        group: &str,
        id: &str,
        comes_again: bool,
    ) {
        let taken =
            self.uncommitted.extract_if(.., |_, it| it.group == group && it.message.id == id);
        let (deliveries, key) =
            (Vec::from_iter(taken.map(|it| it.1)), (group.to_owned(), id.to_owned()));
        self.returned(protocol, &deliveries);
        self.outstanding.remove(&key);
        self.outstanding.extend((comes_again && !deliveries.is_empty()).then_some(key));
    }
}
