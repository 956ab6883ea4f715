//! Topics, sends, and the contents of queues.
//!
//! Invariant: a message is appended only to the queue it was sent to, once, unchanged and not before it is due. Every
//! acknowledged message is appended.

use super::waiting::Transaction;
use super::{Allowed, CheckResult, Model, Outcome, REPEATS_MAX, Span, violation};
use crate::call::{COMPACTED, Front, Kind, Labels, Message, Send, TIMER_MS, Topic, TopicSettings};
use crate::cluster::DELAY_LEVELS_MS;
use crate::wire::record::Record;

/// How long a gRPC front end may use a topic's stale route and settings.
const ROUTE_AGE_MS_MAX: i64 = 35_000;
/// How long before a message is due the test driver starts polling, to detect early delivery.
const EARLY_MS: i64 = 1_000;
const MESSAGE_ILLEGAL: i32 = 13;

#[derive(Default)]
pub struct TopicState {
    /// `None` while the topic does not exist.
    settings: Option<TopicSettings>,
    /// The topic's incarnation: how often it was deleted.
    life: u32,
    pub(super) queues: Vec<Queue>,
    /// When the topic was last changed, not counting its first creation.
    changed_ms: Option<i64>,
    /// The queue that holds the message group of gRPC FIFO messages.
    fifo_queue: Option<usize>,
}

/// The contents of a queue, as far as the test driver has read it.
#[derive(Clone)]
pub struct Queue {
    pub first: i64,
    entries: Vec<(Message, Labels)>,
}

impl Queue {
    pub fn end(&self) -> i64 {
        self.first + self.entries.len() as i64
    }

    /// The messages from an offset on.
    pub fn from(&self, offset: i64) -> impl Iterator<Item = (i64, Message, Labels)> {
        let entries = (self.first..).zip(&self.entries).skip_while(move |(at, _)| *at < offset);
        entries.map(|(at, (message, labels))| (at, *message, *labels))
    }
}

/// The fields of a send response.
#[derive(Debug, Clone, Default)]
pub struct SendReceipt {
    pub queue: Option<usize>,
    pub offset: i64,
    pub transaction_id: String,
    pub recall_handle: String,
    /// The log position.
    pub position: i64,
}

pub struct Sent {
    pub send: Send,
    life: u32,
    /// How many more copies may enter a queue.
    pub copies: u32,
    /// Why no further copy may be stored.
    pub why_not: &'static str,
    /// Whether a copy must still appear in a queue.
    pub is_owed: bool,
    pub is_seen: bool,
    pub due: Span,
    queue: Option<usize>,
    offset: Option<i64>,
    pub transaction: Option<Transaction>,
}

impl Model {
    pub fn topic(&self, topic: Topic) -> Option<TopicSettings> {
        self.topics.get(&topic)?.settings
    }

    /// Whether the topic was ever deleted. Its queues then need not begin at 0.
    pub fn was_deleted(&self, topic: Topic) -> bool {
        self.topics.get(&topic).is_some_and(|state| state.life > 0)
    }

    /// Returns each queue's offset after the last message that the test driver has read.
    pub fn ends(&self, topic: Topic) -> Vec<i64> {
        self.queues(topic).iter().map(Queue::end).collect()
    }

    pub fn first_offset(&self, topic: Topic, queue: usize) -> i64 {
        self.queues(topic).get(queue).map_or(0, |queue| queue.first)
    }

    pub(super) fn queues(&self, topic: Topic) -> &[Queue] {
        self.topics.get(&topic).map_or(&[], |state| &state.queues)
    }

    /// `firsts` has the first offset of each new queue.
    pub fn set_topic(&mut self, topic: Topic, settings: TopicSettings, firsts: &[i64], span: Span) {
        let state = self.topics.entry(topic).or_default();
        if state.settings.replace(settings).is_some() || state.life > 0 {
            state.changed_ms = Some(span.to_ms);
        }
        state.queues.extend(firsts.iter().map(|&first| Queue { first, entries: Vec::new() }));
    }

    pub fn delete_topic(&mut self, topic: Topic, span: Span) {
        let state = self.topics.entry(topic).or_default();
        let (life, changed_ms) = (state.life + 1, Some(span.to_ms));
        *state = TopicState { life, changed_ms, ..TopicState::default() };
        for (_, reader) in self.readers.iter_mut().filter(|(key, _)| key.1 == topic) {
            reader.forget("topic-deletion", span);
        }
        self.clear_input_marks(true, |_, from, to| from == topic || to == topic);
    }

    /// Whether the message's topic has not been deleted since it was sent.
    pub(super) fn is_alive(&self, sent: &Sent) -> bool {
        self.topics.get(&sent.send.topic).is_some_and(|state| state.life == sent.life)
    }

    fn may_send(&self, send: &Send, span: Span) -> (&'static str, Allowed) {
        let state = self.topics.get(&send.topic);
        let changed_ms = state.and_then(|state| state.changed_ms);
        let is_grpc = send.front == Front::Grpc;
        let is_stale =
            is_grpc && changed_ms.is_some_and(|at_ms| span.from_ms < at_ms + ROUTE_AGE_MS_MAX);
        let is_bad =
            matches!(send.kind, Kind::NoBody | Kind::NoQueue | Kind::TooLate | Kind::Reserved);
        let Some(settings) = self.topic(send.topic) else { return ("no-topic", Allowed::No) };
        let has_type = ["MIXED", send.kind.message_type()].contains(&settings.message_type);
        let name = send.kind.name();
        match send.kind {
            _ if !settings.is_writable => ("read-only", Allowed::No),
            Kind::NoBody if !is_grpc => (name, Allowed::NoWith(MESSAGE_ILLEGAL)),
            _ if is_bad => (name, Allowed::No),
            Kind::EmptyFields if settings.retention == Some(COMPACTED) => ("no-key", Allowed::No),
            Kind::Output(group, input) => self.may_name(group, input),
            _ if is_stale => (name, Allowed::Open),
            _ if is_grpc && !has_type => ("other-type", Allowed::No),
            Kind::Cancel(_) => (name, Allowed::Either),
            _ => (name, Allowed::Yes),
        }
    }

    /// Checks and records a send. A timer message is due [`TIMER_MS`] after `began_ms`.
    pub fn send(
        &mut self,
        send: Send,
        began_ms: i64,
        outcome: &Outcome<SendReceipt>,
    ) -> CheckResult {
        let (case, allowed) = self.may_send(&send, outcome.span);
        let verdict = self.verdict(&format!("{}-send-{case}", send.front), allowed, outcome);
        let is_wrong = verdict.is_err();
        self.note(verdict);
        let stored = outcome.success().filter(|_| !is_wrong);
        let may_store = !matches!(allowed, Allowed::No | Allowed::NoWith(_)) || is_wrong;
        let is_copy = match send.kind {
            Kind::Output(group, input) if may_store => {
                self.is_copy((group, input, send.topic), outcome)?
            }
            _ => false,
        };
        let (copies, why_not) = match (outcome.doubt, send.front) {
            _ if !may_store => (0, "after-refusal"),
            _ if is_copy => (0, "as-a-second-output"),
            _ if matches!(send.kind, Kind::Cancel(_)) => (0, "as-a-message"),
            (None, _) if outcome.is_refused() => (0, "after-refusal"),
            (Some(_), Front::Grpc) if send.kind != Kind::Half => (REPEATS_MAX, "twice"),
            _ => (1, "twice"),
        };
        let due = match send.kind {
            Kind::Level(level) => outcome.whole_span().plus(DELAY_LEVELS_MS[level - 1]),
            Kind::Timer => Span::at(began_ms + TIMER_MS),
            _ => outcome.whole_span(),
        };
        let waits = matches!(send.kind, Kind::Level(_) | Kind::Timer | Kind::Half);
        let life = self.topics.get(&send.topic).map_or(0, |state| state.life);
        for (index, message) in (0..).zip(send.messages()) {
            let sent = Sent {
                send,
                life,
                copies,
                why_not,
                is_owed: stored.is_some() && copies > 0 && send.kind != Kind::Half,
                is_seen: false,
                due,
                queue: (send.front == Front::Remoting).then_some(send.queue),
                offset: stored.filter(|_| !waits && copies == 1).map(|to| to.offset + index),
                transaction: (send.kind == Kind::Half).then(Transaction::open),
            };
            self.sent.insert(message, sent);
        }
        if let Some(stored) = stored {
            let verdict = self.check_receipt(&send, stored);
            self.note(verdict);
        }
        match send.kind {
            Kind::Cancel(timer) => self.cancel(timer, outcome),
            _ => Ok(()),
        }
    }

    fn check_receipt(&self, send: &Send, stored: &SendReceipt) -> CheckResult {
        let is_remoting = send.front == Front::Remoting;
        if is_remoting && stored.queue != Some(send.queue) {
            return violation("send-answer-queue", format!("it names queue {:?}", stored.queue));
        }
        let has_id = match is_remoting {
            true => stored.transaction_id == self.names.unique_key(send.message),
            false => send.kind != Kind::Half || !stored.transaction_id.is_empty(),
        };
        // The response to a batch has no single unique key to echo.
        if !has_id && send.kind != Kind::Batch {
            let text = format!("transactionId is {:?}", stored.transaction_id);
            return violation("send-answer-transaction-id", text);
        }
        Ok(())
    }

    fn sent_to(&self, topic: Topic) -> impl Iterator<Item = (Message, &Sent)> {
        let sent = self.sent.iter().map(|(message, sent)| (*message, sent));
        sent.filter(move |(_, sent)| sent.send.topic == topic && self.is_alive(sent))
    }

    /// Returns whether the topic's queues may hold a message that the test driver has not read.
    pub fn may_have_more(&self, topic: Topic, now_ms: i64) -> bool {
        self.sent_to(topic).any(|(_, sent)| {
            let is_decided = sent.transaction.is_none_or(|may| may.be_committed);
            sent.copies > 0 && is_decided && sent.due.from_ms - EARLY_MS <= now_ms
        })
    }

    /// Fails if a message that was due by `since_ms` is not in its queue.
    pub fn check_arrived(&self, topic: Topic, since_ms: i64) -> CheckResult {
        match self.sent_to(topic).find(|(_, sent)| sent.is_owed && sent.due.to_ms <= since_ms) {
            None => Ok(()),
            Some((message, Sent { send, .. })) => violation(
                format!("{}-{}-never-arrives", send.front, send.kind.name()),
                format!("{message} is not in {topic}"),
            ),
        }
    }

    /// Returns the latest due time of any delayed or timer message, whether or not it is expected to arrive.
    pub fn last_due_ms(&self) -> Option<i64> {
        let waits = |sent: &&Sent| matches!(sent.send.kind, Kind::Level(_) | Kind::Timer);
        self.sent.values().filter(waits).map(|sent| sent.due.to_ms).max()
    }

    /// Identifies the sent message that a record holds, and checks that it is unchanged.
    pub(super) fn identify(&self, record: &Record) -> CheckResult<(Message, Send)> {
        let message = self.names.message_of(&record.body);
        let Some((message, sent)) = message.and_then(|one| Some((one, self.sent.get(&one)?)))
        else {
            return violation("unknown-message", format!("nobody has sent {:?}", record.body));
        };
        let Labels { tag, color } = sent.send.labels;
        let key = (sent.send.kind != Kind::EmptyFields).then_some(&*record.body);
        let unique_key = self.names.unique_key(message);
        let expected =
            [("TAGS", tag), ("color", color), ("KEYS", key), ("UNIQ_KEY", Some(&*unique_key))];
        for (name, value) in expected {
            let found = record.property(name);
            if found != value {
                return violation("changed-message", format!("{name} of {message} is {found:?}"));
            }
        }
        Ok((message, sent.send))
    }

    /// Checks the next record that the test driver has read from a queue.
    pub fn stored(
        &mut self,
        topic: Topic,
        queue: usize,
        record: &Record,
        span: Span,
    ) -> CheckResult {
        let (message, send) = self.identify(record)?;
        let (name, end) = (send.kind.name(), self.queues(topic)[queue].end());
        let place = format!("{message} is at {topic}/{queue}@{}", record.offset);
        let sent = &self.sent[&message];
        let why_not = match sent.transaction {
            _ if !self.is_alive(sent) => Some("after-topic-deletion"),
            _ if sent.copies == 0 => Some(sent.why_not),
            Some(may) if !may.be_committed => Some("without-commit"),
            _ => None,
        };
        if let Some(why_not) = why_not {
            return violation(format!("{name}-arrives-{why_not}"), place);
        }
        let is_as_told = sent.queue.is_none_or(|told| told == queue)
            && sent.offset.is_none_or(|told| told == record.offset);
        if send.topic != topic || record.offset != end || record.queue != queue || !is_as_told {
            let told = format!("{}/{:?}@{:?}", send.topic, sent.queue, sent.offset);
            return violation("misplaced", format!("{place}; sent to {told}, next offset {end}"));
        }
        if span.is_before(sent.due) {
            let text = format!("{place}, {} ms early", sent.due.from_ms - span.to_ms);
            self.note(violation(format!("{name}-arrives-early"), text));
        }
        if record.property("POP_CK").is_some() {
            self.note(violation("stored-with-receipt-handle", &*place));
        }
        self.sent.entry(message).and_modify(|sent| {
            (sent.copies, sent.is_owed, sent.is_seen) = (sent.copies - 1, false, true);
            sent.transaction = sent.transaction.map(|_| Transaction::decided(true));
        });
        let state = self.topics.entry(topic).or_default();
        state.queues[queue].entries.push((message, send.labels));
        let is_kept_together =
            send.kind == Kind::Fifo && send.front == Front::Grpc && state.changed_ms.is_none();
        if is_kept_together && *state.fifo_queue.get_or_insert(queue) != queue {
            return violation("message-group-split", place);
        }
        Ok(())
    }
}
