//! Tests that the model rejects wrong responses and accepts the corresponding correct ones.

use super::*;
use crate::call::{
    Filter, Front, Kind, Labels, Pop, Pull, Send, SubscriptionSource, Target, TopicSettings,
};
use crate::wire::record::Record;

const T: Topic = Topic::T;
const M1: Message = Message(1);
const M2: Message = Message(2);
const INVISIBLE_MS: i64 = 10_000;

/// A model with one topic of one queue, and two groups that retry once. Each call takes no time.
struct Story {
    model: Model,
    now_ms: i64,
}

fn rule<T>(judged: CheckResult<T>) -> String {
    judged.err().map(|violation| violation.rule).unwrap_or_default()
}

fn pop(group: Group, front: Front) -> Pop {
    Pop {
        group,
        topic: T,
        front,
        filter: Filter::All,
        invisible_ms: INVISIBLE_MS,
        takes_one: false,
    }
}

const PULL: Pull = Pull {
    group: Group::G,
    topic: T,
    filter: Filter::All,
    told: SubscriptionSource::InRequest,
    takes_one: false,
    restarts: false,
};

impl Story {
    fn new() -> Story {
        let mut model = Model::new(Names { prefix: "p-".to_owned() });
        let settings =
            TopicSettings { queues: 1, is_writable: true, message_type: "MIXED", retention: None };
        model.set_topic(T, settings, &[0], Span::at(0));
        for group in [Group::G, Group::Ordered] {
            model.set_group(group, GroupSettings { retries: 1, is_enabled: true });
        }
        Story { model, now_ms: 1_000 }
    }

    /// `M1` and `M2` are in the queue.
    fn with_two_messages() -> Story {
        let mut story = Story::new();
        for message in [M1, M2] {
            story.send(message, Kind::Plain, Front::Remoting);
            story.arrives(message).unwrap();
        }
        story
    }

    fn answer<A>(&self, answer: A) -> Outcome<A> {
        Outcome { span: Span::at(self.now_ms), doubt: None, answer: Some(Ok(answer)) }
    }

    fn refusal(&self, code: i32) -> Outcome<()> {
        Outcome { answer: Some(Err(Rejection { code, remark: String::new() })), ..self.answer(()) }
    }

    fn unknown<A>(&self) -> Outcome<A> {
        Outcome { span: Span::at(self.now_ms), doubt: Some(Span::at(self.now_ms)), answer: None }
    }

    fn noted(&mut self) -> Vec<String> {
        self.model.noted.drain(..).map(|violation| violation.rule).collect()
    }

    fn record(&self, message: Message, attempt: u32) -> Record {
        let (body, unique_key) =
            (self.model.names.body(message), self.model.names.unique_key(message));
        let properties =
            [("KEYS".to_owned(), body.clone()), ("UNIQ_KEY".to_owned(), unique_key)].into();
        Record { offset: i64::from(message.0) - 1, attempt, body, properties, ..Record::default() }
    }

    fn send(&mut self, message: Message, kind: Kind, front: Front) {
        let send = Send { message, topic: T, queue: 0, front, kind, labels: Labels::default() };
        let (offset, transaction_id) =
            (i64::from(message.0) - 1, self.model.names.unique_key(message));
        let stored =
            SendReceipt { queue: Some(0), offset, transaction_id, ..SendReceipt::default() };
        self.model.send(send, self.now_ms, &self.answer(stored)).unwrap();
    }

    fn arrives(&mut self, message: Message) -> CheckResult {
        let record = Record { offset: self.model.ends(T)[0], ..self.record(message, 0) };
        self.model.stored(T, 0, &record, Span::at(self.now_ms))
    }

    fn pops(&mut self, pop: Pop, messages: &[(Message, u32)]) -> CheckResult<Vec<LeaseId>> {
        let records = messages.iter().map(|(message, attempt)| self.record(*message, *attempt));
        self.model.pop(&pop, &self.answer(records.collect()))
    }

    fn pulls(&mut self, pull: Pull, from: i64, messages: &[Message]) -> CheckResult {
        let records = messages.iter().map(|message| self.record(*message, 0)).collect();
        self.model.pull(&pull, (0, from), &self.answer(Pulled::Messages { records, next: 2 }))
    }

    fn runs_out(&mut self) {
        self.now_ms += INVISIBLE_MS + 1_000;
    }
}

#[test]
fn the_reference_model_detects_lost_altered_unknown_and_duplicate_messages() {
    let mut story = Story::new();
    story.send(M1, Kind::Plain, Front::Remoting);
    assert_eq!(rule(story.model.check_arrived(T, story.now_ms)), "remoting-plain-never-arrives");
    let mut changed = story.record(M1, 0);
    changed.properties.remove("KEYS");
    assert_eq!(rule(story.model.stored(T, 0, &changed, Span::at(story.now_ms))), "changed-message");
    assert_eq!(rule(story.arrives(M2)), "unknown-message");
    story.arrives(M1).unwrap();
    story.model.check_arrived(T, story.now_ms).unwrap();
    assert_eq!(rule(story.arrives(M1)), "plain-arrives-twice");
}

#[test]
fn the_reference_model_allows_at_most_one_delivery_of_a_send_with_unknown_outcome() {
    let mut story = Story::new();
    let (front, kind, labels) = (Front::Remoting, Kind::Plain, Labels::default());
    let send = Send { message: M1, topic: T, queue: 0, front, kind, labels };
    story.model.send(send, story.now_ms, &story.unknown()).unwrap();
    story.model.check_arrived(T, story.now_ms).unwrap();
    story.arrives(M1).unwrap();
    assert_eq!(rule(story.arrives(M1)), "plain-arrives-twice");
}

#[test]
fn the_model_rejects_timer_delivery_when_early_recalled_or_after_topic_deletion() {
    let mut story = Story::new();
    for message in [M1, M2, Message(3)] {
        story.send(message, Kind::Timer, Front::Remoting);
    }
    story.arrives(M1).unwrap();
    assert_eq!(story.noted(), ["timer-arrives-early"]);
    story.model.recall(M2, &story.answer(())).unwrap();
    story.runs_out();
    assert_eq!(rule(story.arrives(M2)), "timer-arrives-after-recall");
    assert_eq!(rule(story.model.recall(M1, &story.answer(()))), "remoting-late-recall-accepted");
    let settings = story.model.topic(T).unwrap();
    story.model.delete_topic(T, Span::at(story.now_ms));
    story.model.set_topic(T, settings, &[1], Span::at(story.now_ms));
    assert_eq!(rule(story.arrives(Message(3))), "timer-arrives-after-topic-deletion");
}

#[test]
fn a_half_message_must_be_delivered_if_and_only_if_its_commit_succeeds() {
    let mut story = Story::new();
    story.send(M1, Kind::Half, Front::Grpc);
    story.send(M2, Kind::Half, Front::Grpc);
    assert_eq!(rule(story.arrives(M1)), "half-arrives-without-commit");
    assert_eq!(rule(story.model.end(M1, true, &story.refusal(40_000))), "grpc-commit-refused");
    // By now the broker may have discarded both transactions.
    story.runs_out();
    story.model.end(M1, true, &story.refusal(40_000)).unwrap();
    assert_eq!(rule(story.arrives(M1)), "half-arrives-without-commit");
    story.model.end(M2, true, &story.answer(())).unwrap();
    assert_eq!(rule(story.model.check_arrived(T, story.now_ms)), "grpc-half-never-arrives");
    let rollback = story.model.end(M2, false, &story.answer(()));
    assert_eq!(rule(rollback), "grpc-rollback-after-commit-accepted");
}

#[test]
fn a_pull_gets_exactly_what_its_filter_selects() {
    let mut story = Story::with_two_messages();
    assert_eq!(rule(story.pulls(PULL, 0, &[M2])), "pull-skips");
    assert_eq!(rule(story.pulls(PULL, 0, &[M2, M1])), "pull-order");
    let red = Pull { filter: Filter::Red, told: SubscriptionSource::NotYet, ..PULL };
    assert_eq!(rule(story.pulls(red, 0, &[M1, M2])), "unfiltered-pull");
    story.pulls(red, 0, &[]).unwrap();
    story.pulls(PULL, 0, &[M1, M2]).unwrap();
}

#[test]
fn the_reference_model_detects_an_ignored_offset_commit_or_reset() {
    let (mut story, names) = (Story::with_two_messages(), (Group::G, T));
    assert_eq!(rule(story.model.offset(Group::G, T, 0, 2)), "offset-too-high");
    story.model.commit(names, (0, 2), false, &story.answer(())).unwrap();
    assert_eq!(rule(story.model.offset(Group::G, T, 0, 0)), "offset-too-low");
    story.model.reset(names, Target::Back(1), &[2], &story.answer([(0, 1)].into())).unwrap();
    assert_eq!(rule(story.pulls(PULL, 2, &[])), "reset-ignored");
}

#[test]
fn a_popped_message_is_redelivered_only_after_its_invisible_time() {
    let (mut story, pop) = (Story::with_two_messages(), pop(Group::G, Front::Remoting));
    assert_eq!(rule(story.model.check_popped(&pop, story.now_ms)), "pop-withholds");
    assert_eq!(rule(story.pops(pop, &[(M2, 0)])), "pop-skips");
    let leases = story.pops(pop, &[(M1, 0), (M2, 0)]).unwrap();
    assert_eq!(rule(story.pops(pop, &[(M1, 0)])), "pop-before-offset");
    assert_eq!(rule(story.pops(pop, &[(M1, 1)])), "pop-while-invisible");
    story.model.ack(leases[1], Front::Remoting, &story.answer(()));
    story.runs_out();
    assert_eq!(rule(story.model.check_popped(&pop, story.now_ms)), "pop-no-retry");
    assert_eq!(rule(story.pops(pop, &[(M2, 1)])), "pop-again-after-ack");
    assert_eq!(rule(story.pops(pop, &[(M1, 2)])), "pop-attempt");
    story.pops(pop, &[(M1, 1)]).unwrap();
}

#[test]
fn the_reference_model_requires_one_dead_letter_after_the_last_delivery_attempt() {
    let (mut story, pop) = (Story::with_two_messages(), pop(Group::G, Front::Remoting));
    let dead = story.record(M1, 2);
    let dies =
        |story: &mut Story| story.model.returned(Group::G, true, &dead, Span::at(story.now_ms));
    story.pops(pop, &[(M1, 0)]).unwrap();
    story.runs_out();
    assert_eq!(rule(dies(&mut story)), "dead-letter-without-cause");
    story.pops(pop, &[(M1, 1)]).unwrap();
    story.runs_out();
    assert_eq!(rule(story.pops(pop, &[(M1, 2)])), "pop-after-last-attempt");
    assert_eq!(rule(story.model.check_settled(Group::G, T)), "pop-no-dead-letter");
    dies(&mut story).unwrap();
    assert_eq!(rule(dies(&mut story)), "dead-letter-without-cause");
}

#[test]
fn messages_of_a_lost_pop_response_must_be_redelivered() {
    let (mut story, pop) = (Story::with_two_messages(), pop(Group::G, Front::Remoting));
    story.model.pop(&pop, &story.unknown()).unwrap();
    story.model.check_popped(&pop, story.now_ms).unwrap();
    story.runs_out();
    let first = story.pops(pop, &[(M1, 1)]).unwrap();
    story.model.ack(first[0], Front::Remoting, &story.answer(()));
    assert_eq!(rule(story.model.check_settled(Group::G, T)), "pop-loses");
    let second = story.pops(pop, &[(M2, 0)]).unwrap();
    story.model.ack(second[0], Front::Remoting, &story.answer(()));
    story.model.check_settled(Group::G, T).unwrap();
}

#[test]
fn the_model_requires_grpc_to_reject_a_stale_receipt_handle() {
    let mut story = Story::with_two_messages();
    let leases = story.pops(pop(Group::G, Front::Grpc), &[(M1, 0), (M2, 0)]).unwrap();
    story.model.ack(leases[0], Front::Grpc, &story.answer(()));
    let change = story.model.change(leases[0], Front::Grpc, 1_000, &story.answer(()));
    assert_eq!(rule(change), "grpc-change-ended-accepted");
    story.runs_out();
    story.model.ack(leases[1], Front::Grpc, &story.refusal(40_013));
    assert!(story.noted().is_empty());
    story.model.ack(leases[1], Front::Grpc, &story.answer(()));
    assert_eq!(story.noted(), ["grpc-ack-late-accepted"]);
}

#[test]
fn an_ordered_pop_blocks_its_queue_until_redelivery_or_dead_lettering() {
    let (mut story, pop) = (Story::with_two_messages(), pop(Group::Ordered, Front::Grpc));
    story.pops(pop, &[(M1, 0)]).unwrap();
    story.model.check_popped(&pop, story.now_ms).unwrap();
    assert_eq!(rule(story.pops(pop, &[(M2, 0)])), "pop-out-of-order");
    story.runs_out();
    story.pops(pop, &[(M1, 1)]).unwrap();
    story.runs_out();
    // The first message has used up its attempts, so it may be skipped, but only if it is dead-lettered.
    let second = story.pops(pop, &[(M2, 0)]).unwrap();
    story.model.ack(second[0], Front::Grpc, &story.answer(()));
    assert_eq!(rule(story.model.check_settled(Group::Ordered, T)), "pop-loses");
    story
        .model
        .returned(Group::Ordered, true, &story.record(M1, 1), Span::at(story.now_ms))
        .unwrap();
    story.model.check_settled(Group::Ordered, T).unwrap();
}

#[test]
fn the_model_rejects_an_ordered_redelivery_after_the_last_attempt() {
    let (mut story, pop) = (Story::with_two_messages(), pop(Group::Ordered, Front::Grpc));
    for attempt in 0..2 {
        story.pops(pop, &[(M1, attempt)]).unwrap();
        story.runs_out();
    }
    assert_eq!(rule(story.pops(pop, &[(M1, 2)])), "ordered-pop-after-last-attempt");
}

#[test]
fn the_reference_model_detects_wrong_backlog_and_in_flight_counts() {
    let mut story = Story::with_two_messages();
    story.pops(pop(Group::G, Front::Remoting), &[(M1, 0)]).unwrap();
    let shows = |story: &mut Story, backlog, in_flight| {
        let figures = ConsumeStats { lists_topic: true, backlog, in_flight };
        rule(story.model.progress(Group::G, T, &figures, Span::at(story.now_ms)))
    };
    assert_eq!(shows(&mut story, 1, 0), "progress-in-flight-too-low");
    assert_eq!(shows(&mut story, 1, 1), "");
    story.runs_out();
    assert_eq!(shows(&mut story, 1, 0), "progress-backlog-too-low");
    assert_eq!(shows(&mut story, 2, 0), "");
    assert_eq!(shows(&mut story, 3, 0), "progress-backlog-too-high");
}

#[test]
fn the_reference_model_detects_early_missing_and_duplicate_consumer_retries() {
    let mut story = Story::with_two_messages();
    story.model.send_back(Group::G, &story.record(M1, 0), 1, &story.answer(())).unwrap();
    let copy = story.record(M1, 1);
    let returns = |story: &mut Story| {
        rule(story.model.returned(Group::G, false, &copy, Span::at(story.now_ms)))
    };
    assert_eq!(returns(&mut story), "retry-early");
    story.runs_out();
    assert_eq!(rule(story.model.check_returned(Group::G, false)), "retry-never-arrives");
    assert_eq!(returns(&mut story), "");
    assert_eq!(returns(&mut story), "retry-without-cause");
}
