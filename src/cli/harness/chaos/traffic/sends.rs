//! The application's sends: their answers, the faults that hit them, and their refusal at the end of a run.
//!
//! An application that makes its own load is stopped by refusing its sends. The sends that finish earlier work must
//! pass, though. A topic can only be fed from topics that had their first send before its own. So a topic stays open
//! while the application works on messages of an older one, and the oldest is closed at once.

use std::collections::BTreeMap;
use std::time::Duration;

use raftmq_scenario::{Action, Traffic as Lane};

use super::{Armed, Delivery, SharedTraffic, TRACKED_MAX, Traffic};
use crate::chaos::journal::{Entry, Event, Message, Protocol};

/// The sends to one topic.
pub(in crate::chaos) struct TopicSends {
    pub acknowledged: u64,
    pub last: Entry,
    /// How many topics had a send before this one.
    rank: usize,
}

/// The refusal of new sends at the end of a run.
#[derive(Default)]
pub(in crate::chaos) struct Closure {
    /// How long after a delivery or its commit the application may still send because of it.
    quiet: Duration,
    at: Duration,
    /// The last delivery or commit by the rank of its topic. `None` stands for topics without a send.
    worked_at: BTreeMap<Option<usize>, Duration>,
    /// Some sends ask for no answer, so they cannot be refused.
    pub is_incomplete: bool,
}

impl Traffic {
    /// Refuses the sends that begin new work from now on.
    pub(in crate::chaos) fn close(&mut self, quiet: Duration) {
        // AMQP and MQTT keep their open deliveries in their taps, so any topic may have one.
        let ranks =
            self.groups.values().flat_map(|it| &it.last).map(|it| self.rank_of(&it.message));
        let worked_at = ranks.map(|rank| (rank, self.now())).collect();
        self.closure = Some(Closure { quiet, at: self.now(), worked_at, is_incomplete: false });
        self.begin_fault("refuse-send before the shutdown");
    }

    fn rank_of(&self, message: &Message) -> Option<usize> {
        self.topics.get(&message.topic).map(|it| it.rank)
    }

    /// Notes that the application works on a message, and may send because of it.
    pub(super) fn note_work(&mut self, delivery: &Delivery) {
        let (rank, now) = (self.rank_of(&delivery.message), self.now());
        self.active_at = now;
        self.closure.as_mut().map(|closure| closure.worked_at.insert(rank, now));
    }

    /// Whether the end of the run refuses a message.
    fn is_closed_to(&self, message: &Message) -> bool {
        let Some(Closure { quiet, at, worked_at, .. }) = &self.closure else { return false };
        let failure = self.unacknowledged.get(&message.fingerprint).and_then(Option::as_ref);
        let is_repetition = failure.is_some_and(|it| Duration::from_millis(it.at_ms) <= *at);
        let rank = Some(self.rank_of(message).unwrap_or(usize::MAX));
        let follows_work = worked_at.range(..rank).any(|(_, at)| self.now() < *at + *quiet)
            || self.uncommitted.values().any(|it| self.rank_of(&it.message) < rank);
        !is_repetition && !follows_work
    }

    /// Whether an armed or a lasting fault refuses a send.
    fn is_refused(&mut self, protocol: Protocol, messages: &[Message]) -> bool {
        self.refusal =
            self.trigger_fault(Action::RefuseSend, protocol, Duration::MAX).or(self.refusal);
        if let Some(first) = messages.first()
            && let Some(hit) = self.trigger_fault(Action::RefuseMessage, protocol, Duration::MAX)
        {
            self.refused_message = Some((hit, first.fingerprint));
        }
        let of_message = self
            .refused_message
            .filter(|(_, fingerprint)| messages.iter().any(|it| it.fingerprint == *fingerprint));
        let lasts = |it: Armed| {
            self.now() <= it.at + it.lasts && it.protocol.is_none_or(|it| it == protocol)
        };
        self.refusal.is_some_and(lasts) || of_message.is_some_and(|it| lasts(it.0))
    }

    fn answered(&mut self, protocol: Protocol, messages: &[Message], event: Event) {
        let is_sent = matches!(event, Event::Acknowledged | Event::Unconfirmed);
        for message in messages {
            let last = self.record(event, protocol, "", message);
            if message.is_half && event != Event::Refused {
                self.transactions.open(message);
            }
            if is_sent {
                self.unacknowledged.remove(&message.fingerprint);
                self.active_at = self.now();
            } else if self.closure.is_some() {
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
            let known = self.topics.get(&message.topic).map(|it| (it.acknowledged, it.rank));
            let (before, rank) = known.unwrap_or((0, self.topics.len()));
            let acknowledged = before + u64::from(is_sent);
            self.topics.insert(message.topic.clone(), TopicSends { acknowledged, last, rank });
        }
    }
}

impl SharedTraffic {
    fn answered(&self, protocol: Protocol, messages: &[Message], event: Event) {
        let mut traffic = self.lock();
        if self.is_load {
            messages.iter().for_each(|message| drop(traffic.record(event, protocol, "", message)));
        } else {
            traffic.answered(protocol, messages, event);
        }
    }

    /// Records a send for which the application wants no answer.
    pub(in crate::chaos) fn unconfirmed(&self, protocol: Protocol, messages: &[Message]) {
        self.lock().closure.iter_mut().for_each(|closure| closure.is_incomplete = true);
        self.answered(protocol, messages, Event::Unconfirmed);
    }
}

/// A send on its way to the broker. Dropping it records that no answer came.
pub(in crate::chaos) struct PendingSend {
    traffic: SharedTraffic,
    protocol: Protocol,
    messages: Vec<Message>,
    pub outcome: Event,
}

impl PendingSend {
    /// Returns `None` if the send is to be refused.
    pub(in crate::chaos) fn begin(
        shared: &SharedTraffic,
        protocol: Protocol,
        messages: Vec<Message>,
    ) -> Option<PendingSend> {
        if !shared.is_load {
            let mut traffic = shared.lock();
            let room = TRACKED_MAX.saturating_sub(traffic.unacknowledged.len());
            for message in messages.iter().take(room) {
                traffic.unacknowledged.entry(message.fingerprint).or_default();
            }
            if traffic.is_refused(protocol, &messages)
                || messages.iter().any(|it| traffic.is_closed_to(it))
            {
                traffic.answered(protocol, &messages, Event::Refused);
                return None;
            }
        }
        Some(PendingSend {
            traffic: shared.clone(),
            protocol,
            messages,
            outcome: Event::Unanswered,
        })
    }

    /// Takes the broker's answer, and returns whether the application gets it.
    pub(in crate::chaos) fn answer(mut self, is_stored: bool) -> bool {
        let drops =
            || self.traffic.lock().trigger_fault(Action::DropAnswer, self.protocol, Duration::MAX);
        self.outcome = match is_stored {
            true if !self.traffic.is_load && drops().is_some() => Event::AnswerDropped,
            true => Event::Acknowledged,
            false => Event::Refused,
        };
        self.outcome != Event::AnswerDropped
    }
}

impl Drop for PendingSend {
    fn drop(&mut self) {
        self.traffic.answered(self.protocol, &self.messages, self.outcome);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(topic: &str, body: &str) -> Message {
        Message::new(topic, body, Vec::new(), body.as_bytes())
    }

    /// Returns whether the broker gets the message.
    fn send(traffic: &SharedTraffic, topic: &str, body: &str) -> bool {
        PendingSend::begin(traffic, Protocol::Grpc, vec![message(topic, body)])
            .is_some_and(|it| it.answer(true))
    }

    fn arm(traffic: &SharedTraffic, action: Action) {
        let (at, lasts) = (Duration::ZERO, Duration::from_secs(4));
        traffic.lock().armed.push(Armed { action, protocol: None, at, lasts });
    }

    #[test]
    fn refuse_message_refuses_one_message_and_its_retries_but_no_other() {
        let traffic = SharedTraffic::default();
        arm(&traffic, Action::RefuseMessage);
        assert_eq!(["a", "b", "a"].map(|it| send(&traffic, "Orders", it)), [false, true, false]);
    }

    #[test]
    fn no_fault_hits_a_send_of_the_load() {
        let traffic = SharedTraffic { is_load: true, ..SharedTraffic::default() };
        [Action::RefuseSend, Action::DropAnswer].into_iter().for_each(|it| arm(&traffic, it));
        assert!(send(&traffic, "Orders", "a") && !traffic.lock().has_messages());
    }

    #[test]
    fn the_end_of_a_run_refuses_new_work_but_neither_retries_nor_the_outputs_of_a_delivery() {
        let traffic = SharedTraffic::default();
        assert!(send(&traffic, "Orders", "1") && send(&traffic, "Invoices", "1"));
        drop(PendingSend::begin(&traffic, Protocol::Grpc, vec![message("Orders", "failed")]));
        traffic.lock().close(Duration::ZERO);
        assert!(!send(&traffic, "Invoices", "2"), "nothing is being worked on");
        for topic in ["Orders", "Invoices"] {
            let delivery = traffic.lock().deliver(Protocol::Grpc, "g", message(topic, "1"), false);
            traffic.lock().keep(topic.to_owned(), 0, delivery, None);
        }
        assert!(send(&traffic, "Invoices", "3") && send(&traffic, "Orders", "failed"));
        assert!(!send(&traffic, "Orders", "2") && !send(&traffic, "Orders", "2"));
    }
}
