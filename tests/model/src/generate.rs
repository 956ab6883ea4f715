//! Generates a random sequence of calls from a seed.
//!
//! Each seed uses only some of the features, as in swarm testing, so that a short sequence has several calls of each.
//! The generator guesses which messages a consumer has. A wrong guess only makes a call do nothing.
//!
//! Invariant: a seed always gives the same calls.

use crate::call::{
    Attribute, Call, Filter, Front, Group, GroupSettings, HandleRef, Kind, LONG_MS, Labels,
    Message, Pop, Pull, SHORT_GRPC_MS, Send, SubscriptionSource, Target, Topic, TopicSettings,
};
use crate::dice::Dice;

/// A sequence ends when its waits would exceed this time.
const WAITS_MS_MAX: i64 = 25_000;
/// A gRPC receive that finds nothing takes this long.
const EMPTY_RECEIVE_MS: i64 = 5_000;

const fn attribute(key: &'static str, value: &'static str, has_effect: bool) -> Attribute {
    Attribute { is_of_group: false, key, value, has_effect }
}

const ATTRIBUTES: [Attribute; 10] = [
    attribute("message.type", "FIFO", true),
    attribute("cleanup.policy", "DELETE", true),
    attribute("dedup", "true", true),
    attribute("dedupe", "true", false),
    attribute("message.type", "FIFOO", false),
    attribute("reserve.time", "720", true),
    attribute("cleanup.policy", "COMPACTION", true),
    attribute("queue.type", "BatchCQ", true),
    Attribute { is_of_group: true, ..attribute("lite.sub.model", "Exclusive", true) },
    Attribute { is_of_group: true, ..attribute("lite.sub.modell", "Exclusive", false) },
];

/// A step that appends random calls to the sequence.
type Action = fn(&mut Generator);

/// The generator's estimate of a consumer's state.
#[derive(Clone)]
struct Consumer {
    group: Group,
    topic: Topic,
    front: Front,
    filter: Filter,
    pops: bool,
    /// How many of the sent messages the consumer has scanned.
    passed: usize,
    popped: Vec<Message>,
    pulled: Vec<Message>,
}

struct Generator {
    dice: Dice,
    calls: Vec<Call>,
    consumers: Vec<Consumer>,
    /// The consumer of the present action.
    turn: usize,
    kinds: Vec<Kind>,
    sent: Vec<Send>,
    next_message: u32,
    queues: usize,
    retries: u32,
    waits_ms: i64,
}

/// The calls of a seed.
pub fn sequence(seed: u64) -> Vec<Call> {
    let mut generator = Generator::new(Dice(seed));
    let actions = generator.actions();
    generator.create_all();
    let length = generator.calls.len() + 10 + generator.dice.below(16);
    generator.send();
    while generator.calls.len() < length && generator.waits_ms < WAITS_MS_MAX {
        generator.turn = generator.dice.below(generator.consumers.len());
        generator.dice.pick(&actions)(&mut generator);
    }
    generator.calls
}

impl Generator {
    fn new(mut dice: Dice) -> Generator {
        use {Group::*, Topic::*};
        let pairs: &[(Group, Topic)] = dice.pick(&[
            &[(G, T)][..],
            &[(G, T)],
            &[(Ordered, T)],
            &[(Ordered, T)],
            &[(G, T), (Ordered, T)],
            &[(G, T), (G, XT)],
            &[(GX, T), (G, XT)],
        ]);
        let consumer = |&(group, topic): &(Group, Topic)| {
            let front = dice.pick(&[Front::Remoting, Front::Remoting, Front::Grpc]);
            let filter = if dice.one_in(2) { Filter::All } else { filter(&mut dice) };
            let pops = front == Front::Grpc || group == Ordered || dice.one_in(2);
            Consumer {
                group,
                topic,
                front,
                filter,
                pops,
                passed: 0,
                popped: vec![],
                pulled: vec![],
            }
        };
        let consumers = pairs.iter().map(consumer).collect();
        let mut kinds = vec![Kind::Plain; 2];
        for kind in [Kind::Batch, Kind::Fifo, Kind::Level(1), Kind::Timer, Kind::Half] {
            if dice.one_in(3) {
                kinds.push(kind);
            }
        }
        Generator {
            queues: dice.pick(&[1, 1, 2]),
            retries: dice.pick(&[0, 1, 2, 16]),
            dice,
            calls: Vec::new(),
            consumers,
            turn: 0,
            kinds,
            sent: Vec::new(),
            next_message: 1,
            waits_ms: 0,
        }
    }

    /// Chooses this seed's actions. An action listed twice is picked twice as often.
    fn actions(&mut self) -> Vec<Action> {
        let mut actions: Vec<Action> = vec![Self::send, Self::send, Self::send, Self::wait];
        actions.extend([Self::consume as Action, Self::consume, Self::consume, Self::settle]);
        if self.kinds.contains(&Kind::Half) {
            actions.extend([Self::end as Action, Self::end]);
        }
        if self.kinds.contains(&Kind::Timer) {
            actions.push(Self::recall);
        }
        let optional: [(Action, usize); 11] = [
            (Self::settle, 2),
            (Self::fail, 2),
            (Self::progress, 2),
            (Self::reset, 3),
            (Self::relay, 4),
            (Self::switch, 4),
            (Self::change_topic, 4),
            (Self::change_group, 4),
            (Self::odd_send, 4),
            (Self::odd_filter, 6),
            (Self::attribute, 12),
        ];
        for (action, one_in) in optional {
            if self.dice.one_in(one_in) {
                actions.push(action);
            }
        }
        actions
    }

    fn consumer(&mut self) -> &mut Consumer {
        &mut self.consumers[self.turn]
    }

    fn create_all(&mut self) {
        for Consumer { group, topic, .. } in self.consumers.clone() {
            for call in [self.usual_topic(topic), self.usual_group(group)] {
                if !self.calls.contains(&call) {
                    self.calls.push(call);
                }
            }
        }
    }

    fn usual_topic(&self, topic: Topic) -> Call {
        let queues = self.queues;
        Call::Topic(
            topic,
            TopicSettings { queues, is_writable: true, message_type: "MIXED", retention: None },
        )
    }

    fn usual_group(&self, group: Group) -> Call {
        Call::Group(group, GroupSettings { retries: self.retries, is_enabled: true })
    }

    fn new_message(&mut self) -> Message {
        self.next_message += 1;
        Message(self.next_message - 1)
    }

    fn send(&mut self) {
        let kind = match self.dice.pick(&self.kinds) {
            Kind::Level(_) => Kind::Level(1 + self.dice.below(2)),
            kind => kind,
        };
        let topic = self.consumer().topic;
        self.send_of(kind, topic);
    }

    fn send_of(&mut self, kind: Kind, topic: Topic) {
        let front = match kind {
            Kind::Batch | Kind::Level(_) | Kind::Cancel(_) | Kind::NoQueue => Front::Remoting,
            Kind::EmptyFields | Kind::Reserved => Front::Grpc,
            _ => self.dice.pick(&[Front::Remoting, Front::Grpc]),
        };
        let mut labels = Labels::default();
        if kind != Kind::EmptyFields && self.consumers.iter().any(|one| one.filter != Filter::All) {
            labels.tag = self.dice.pick(&[None, Some("Aa"), Some("Aa"), Some("BB"), Some("Cc")]);
            labels.color = self.dice.pick(&[None, Some("red"), Some("red"), Some("blue")]);
        }
        let (message, queue) = (self.new_message(), self.dice.below(self.queues));
        let send = Send { message, topic, queue, front, kind, labels };
        self.calls.push(Call::Send(send));
        self.sent.push(send);
        if kind == Kind::Batch {
            let message = self.new_message();
            self.sent.push(Send { message, ..send });
        }
    }

    fn odd_send(&mut self) {
        let kinds = [Kind::EmptyFields, Kind::NoBody, Kind::NoQueue, Kind::TooLate, Kind::Reserved];
        let (kind, topic) = (self.dice.pick(&kinds), self.consumer().topic);
        self.send_of(kind, topic);
    }

    fn recent(&mut self, kind: Kind) -> Option<Send> {
        self.dice.recent(&Vec::from_iter(self.sent.iter().copied().filter(|one| one.kind == kind)))
    }

    fn end(&mut self) {
        if let Some(Send { message, .. }) = self.recent(Kind::Half) {
            self.calls.push(Call::End { message, commits: !self.dice.one_in(3) });
        }
    }

    fn recall(&mut self) {
        match self.recent(Kind::Timer) {
            Some(timer) if self.dice.one_in(4) => {
                self.send_of(Kind::Cancel(timer.message), timer.topic);
            }
            Some(timer) => self.calls.push(Call::Recall(timer.message)),
            None => {}
        }
    }

    fn wait(&mut self) {
        let duration_ms = self.dice.pick(&[1_500, 1_500, 4_000, SHORT_GRPC_MS + 1_000]);
        self.waits_ms += duration_ms;
        self.calls.push(Call::Wait { duration_ms });
    }

    fn consume(&mut self) {
        let filter = self.consumer().filter;
        self.consume_with(filter);
    }

    fn odd_filter(&mut self) {
        let filter = if self.dice.one_in(3) { Filter::Broken } else { filter(&mut self.dice) };
        self.consume_with(filter);
    }

    fn consume_with(&mut self, filter: Filter) {
        let Consumer { group, topic, front, pops, passed, .. } = self.consumer().clone();
        let takes_one = self.dice.one_in(4);
        let is_new = |one: &&Send| one.topic == topic && filter.selects(one.labels);
        let new = Vec::from_iter(self.sent[passed..].iter().filter(is_new).map(|one| one.message));
        self.consumer().passed = self.sent.len();
        if pops {
            let short_ms = if front == Front::Grpc { SHORT_GRPC_MS } else { 1_000 };
            let invisible_ms = self.dice.pick(&[short_ms, short_ms, LONG_MS]);
            if front == Front::Grpc && new.is_empty() {
                self.waits_ms += EMPTY_RECEIVE_MS;
            }
            self.consumer().popped.extend(new);
            self.calls.push(Call::Pop(Pop {
                group,
                topic,
                front,
                filter,
                invisible_ms,
                takes_one,
            }));
            return;
        }
        let told = match self.dice.pick(&[
            SubscriptionSource::InRequest,
            SubscriptionSource::ByHeartbeat,
            SubscriptionSource::NotYet,
        ]) {
            // Use the request, because a heartbeat with an invalid expression is not rejected, and remoting clients
            // filter tags themselves.
            _ if filter == Filter::Broken => SubscriptionSource::InRequest,
            SubscriptionSource::NotYet if !filter.is_sql() => SubscriptionSource::InRequest,
            told => told,
        };
        let restarts = self.dice.one_in(3);
        self.consumer().pulled.extend(new);
        self.calls.push(Call::Pull(Pull { group, topic, filter, told, takes_one, restarts }));
    }

    fn held(&mut self) -> Option<HandleRef> {
        let Consumer { group, ref popped, .. } = self.consumers[self.turn];
        let message = self.dice.recent(popped)?;
        Some(HandleRef { group, message, is_older: self.dice.one_in(8) })
    }

    /// Generates an ack, a dead-letter request or a visibility timeout change for a popped message.
    fn settle(&mut self) {
        let Some(held) = self.held() else { return };
        let call = match self.dice.below(6) {
            0 => Call::Change { held, invisible_ms: self.dice.pick(&[1_000, LONG_MS]) },
            1 if self.consumer().front == Front::Grpc => Call::Bury(held),
            _ => Call::Ack(held),
        };
        self.calls.push(call);
    }

    /// A consumer fails on a message, once or several times.
    fn fail(&mut self) {
        let Consumer { group, pops, ref popped, ref pulled, .. } = self.consumers[self.turn];
        let Some(message) = self.dice.recent(if pops { popped } else { pulled }) else { return };
        for _ in 0..self.dice.pick(&[1, 1, 2, 3]) {
            if pops {
                let held = HandleRef { group, message, is_older: false };
                self.calls.push(Call::Change { held, invisible_ms: 200 });
                self.calls.push(Call::Wait { duration_ms: 500 });
                self.consume();
            } else {
                let level = self.dice.pick(&[1, 1, 0, -1]);
                self.calls
                    .extend([Call::SendBack { group, message, level }, Call::PullRetries(group)]);
                self.waits_ms += 2_000;
            }
        }
    }

    fn relay(&mut self) {
        let Some(held) = self.held() else { return };
        let original = self.sent.iter().find(|one| one.message == held.message).copied();
        let Some(original) = original.filter(|one| one.kind == Kind::Plain) else { return };
        let (copy, topic) = (self.new_message(), self.consumers[self.consumers.len() - 1].topic);
        self.sent.push(Send { message: copy, topic, ..original });
        self.calls.push(Call::Relay { held, copy, topic });
    }

    /// A group changes between PULL and POP, or between the protocols.
    fn switch(&mut self) {
        let (pops, front) = self.dice.pick(&[
            (false, Front::Remoting),
            (true, Front::Remoting),
            (true, Front::Grpc),
        ]);
        (self.consumer().pops, self.consumer().front) = (pops, front);
        self.consume();
    }

    fn progress(&mut self) {
        let Consumer { group, topic, .. } = *self.consumer();
        self.calls.push(Call::Progress { group, topic });
    }

    fn reset(&mut self) {
        let Consumer { group, topic, .. } = *self.consumer();
        let target =
            self.dice.pick(&[Target::Start, Target::End, Target::Back(1), Target::Back(2)]);
        self.calls.push(Call::Reset { group, topic, target });
        if target != Target::End {
            self.consumer().passed = 0;
        }
    }

    /// Changes or deletes a topic or group, generates a random call against it, and then restores it.
    fn meanwhile(&mut self, change: Call, restore: Call) {
        self.calls.push(change);
        let actions: [Action; 7] =
            [Self::send, Self::send, Self::consume, Self::settle, Self::end, Self::reset, |_| {}];
        self.dice.pick(&actions)(self);
        self.calls.push(restore);
    }

    fn change_topic(&mut self) {
        let topic = self.consumer().topic;
        let (queues, mut is_writable, mut message_type) = (self.queues, true, "MIXED");
        match self.dice.below(5) {
            0 => is_writable = false,
            1 => message_type = self.dice.pick(&["NORMAL", "FIFO"]),
            2 => {
                self.queues = (queues + 1).min(3);
                return self.calls.push(self.usual_topic(topic));
            }
            _ => {
                self.queues = self.dice.pick(&[queues, 1, 2]);
                return self.meanwhile(Call::DeleteTopic(topic), self.usual_topic(topic));
            }
        }
        let change = Call::Topic(
            topic,
            TopicSettings { queues, is_writable, message_type, retention: None },
        );
        self.meanwhile(change, self.usual_topic(topic));
    }

    fn change_group(&mut self) {
        let group = self.consumer().group;
        let change = match self.dice.below(4) {
            0 => Call::Group(group, GroupSettings { retries: self.retries, is_enabled: false }),
            1 => {
                self.retries = self.dice.pick(&[0, 1, 16]);
                return self.calls.push(self.usual_group(group));
            }
            choice => Call::DeleteGroup { group, with_offsets: choice == 2 },
        };
        self.meanwhile(change, self.usual_group(group));
    }

    fn attribute(&mut self) {
        self.calls.push(Call::Attribute(self.dice.pick(&ATTRIBUTES)));
    }
}

fn filter(dice: &mut Dice) -> Filter {
    dice.pick(&[Filter::Aa, Filter::BbOrCc, Filter::Red, Filter::ColorlessOrAa])
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeSet, HashSet};
    use std::mem::discriminant;

    use super::*;

    #[test]
    fn generated_call_sequences_are_deterministic_and_distinct_per_seed() {
        assert_eq!(sequence(7), sequence(7));
        let texts = BTreeSet::from_iter((0..200).map(|seed| format!("{:?}", sequence(seed))));
        assert_eq!(texts.len(), 200);
    }

    #[test]
    fn the_random_test_generator_covers_every_api_call_and_message_type_in_300_seeds() {
        let calls = Vec::from_iter((0..300).flat_map(sequence));
        assert_eq!(calls.iter().map(discriminant).collect::<HashSet<_>>().len(), 19);
        let kinds = calls.iter().filter_map(|call| match call {
            Call::Send(send) => Some(send.kind.name()),
            _ => None,
        });
        assert_eq!(BTreeSet::from_iter(kinds).len(), 12);
    }
}
