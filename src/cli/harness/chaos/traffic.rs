//! What the application sends, receives and commits, on any protocol, and which of it an armed fault hits.
//!
//! Invariant: memory is bounded by [`TRACKED_MAX`], however long a run lasts. The journal has everything.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_scenario::{Action, Traffic as Lane};
use rustix::process::{Pid, Signal, kill_process_group};

use super::journal::{Entry, Event, Message, Protocol, hash};
use crate::load::RunRecords;

/// The most messages in any one table.
pub(super) const TRACKED_MAX: usize = 100_000;

pub(super) type SharedTraffic = Arc<Mutex<Traffic>>;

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

/// The sends to one topic.
pub(super) struct TopicSends {
    pub acknowledged: u64,
    pub last: Entry,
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
    /// From this time on sends are refused, so that the backlog can reach zero.
    pub closed_at: Option<Duration>,
    pub process_group: Option<Pid>,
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
    pub(super) fn new(journal: File, records: Arc<Mutex<RunRecords>>) -> SharedTraffic {
        Arc::new(Mutex::new(Traffic { output: Some((journal, records)), ..Traffic::default() }))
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

    fn record(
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

    /// Triggers the fault and returns it, if it was armed by `since`.
    pub(super) fn trigger_fault(
        &mut self,
        action: Action,
        protocol: Protocol,
        since: Duration,
    ) -> Option<Armed> {
        if !self.possible.contains(&(action, protocol)) {
            self.possible.push((action, protocol));
        }
        let hit =
            Armed { at: self.now(), ..self.armed.remove(self.armed_at(action, protocol, since)?) };
        self.begin_fault(action.name());
        self.hits.push(Armed { protocol: Some(protocol), ..hit });
        Some(hit)
    }

    fn answered(&mut self, protocol: Protocol, messages: &[Message], event: Event) {
        let is_sent = matches!(event, Event::Acknowledged | Event::Unconfirmed);
        for message in messages {
            let last = self.record(event, protocol, "", message);
            if is_sent {
                self.unacknowledged.remove(&message.fingerprint);
            } else if self.closed_at.is_some() {
                continue;
            } else if let Some(failure) = self.unacknowledged.get_mut(&message.fingerprint) {
                failure.get_or_insert_with(|| last.clone());
            } else if event == Event::Unanswered {
                // A repetition was acknowledged before this attempt's connection ended.
                self.count(Lane::Failed);
                continue;
            }
            self.count(if is_sent { Lane::Acknowledged } else { Lane::Failed });
            if self.topics.len() > TRACKED_MAX {
                self.topics.clear();
            }
            let acknowledged = self.topics.get(&message.topic).map_or(0, |it| it.acknowledged)
                + u64::from(is_sent);
            self.topics.insert(message.topic.clone(), TopicSends { acknowledged, last });
        }
    }

    /// Records a send for which the application wants no answer.
    pub(super) fn unconfirmed(&mut self, protocol: Protocol, messages: &[Message]) {
        self.answered(protocol, messages, Event::Unconfirmed);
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
        Delivery { group: group.to_owned(), message, at: self.now(), is_repeated }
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
        let kills = [Action::KillAfterCommit, Action::KillBeforeCommit];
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
        if self.kill.is_none() && hit.is_some_and(|it| it.action.kills_application()) {
            // SIGKILL follows later: a closed connection could overtake the commit.
            let _ = self.process_group.map(|group| kill_process_group(group, Signal::STOP));
            self.kill = hit;
            if hit.is_some_and(|it| it.action == Action::KillAfterCommit) {
                self.killed_after = deliveries
                    .last()
                    .filter(|it| !it.message.id.is_empty())
                    .map(|it| hash((&it.group, &it.message.id)));
            }
        }
        let fault = hit
            .map(|it| it.action)
            .filter(|it| *it != Action::KillAfterCommit && kind != Commit::Implicit);
        for Delivery { group, message, .. } in deliveries {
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

/// A send on its way to the broker. Dropping it records that no answer came.
pub(super) struct PendingSend {
    traffic: SharedTraffic,
    protocol: Protocol,
    messages: Vec<Message>,
    pub outcome: Event,
}

impl PendingSend {
    /// Returns `None` if the send is to be refused.
    pub(super) fn begin(
        shared: &SharedTraffic,
        protocol: Protocol,
        messages: Vec<Message>,
    ) -> Option<PendingSend> {
        let mut traffic = shared.lock();
        let room = TRACKED_MAX.saturating_sub(traffic.unacknowledged.len());
        for message in messages.iter().take(room) {
            traffic.unacknowledged.entry(message.fingerprint).or_default();
        }
        traffic.refusal =
            traffic.trigger_fault(Action::RefuseSend, protocol, Duration::MAX).or(traffic.refusal);
        let refuses = |it: Armed| {
            traffic.now() <= it.at + it.lasts && it.protocol.is_none_or(|it| it == protocol)
        };
        if traffic.closed_at.is_some() || traffic.refusal.is_some_and(refuses) {
            traffic.answered(protocol, &messages, Event::Refused);
            return None;
        }
        Some(PendingSend {
            traffic: Arc::clone(shared),
            protocol,
            messages,
            outcome: Event::Unanswered,
        })
    }

    /// Takes the broker's answer, and returns whether the application gets it.
    pub(super) fn answer(mut self, is_stored: bool) -> bool {
        let drops = || {
            self.traffic
                .lock()
                .trigger_fault(Action::DropAnswer, self.protocol, Duration::MAX)
                .is_some()
        };
        self.outcome = match is_stored {
            true if drops() => Event::AnswerDropped,
            true => Event::Acknowledged,
            false => Event::Refused,
        };
        self.outcome != Event::AnswerDropped
    }
}

impl Drop for PendingSend {
    fn drop(&mut self) {
        self.traffic.lock().answered(self.protocol, &self.messages, self.outcome);
    }
}
