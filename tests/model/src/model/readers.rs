//! The model of a consumer group's progress in a topic: offsets, pulls, resets, and the statistics that operators see.
//!
//! Invariant: a group gets every message that its filter selects from its offset on, and no other. Only a commit, a pop
//! or a reset moves the offset.

use std::collections::{BTreeMap, BTreeSet};

use super::leases::{Lease, State};
use super::queues::Queue;
use super::{Allowed, Bounds, CheckResult, Model, Outcome, Span, sharer, violation};
use crate::call::{Filter, Front, Group, Labels, Message, Pull, SubscriptionSource, Target, Topic};
use crate::wire::record::Record;

/// A consumer group's state in one topic.
#[derive(Default)]
pub struct Reader {
    pub cursors: Vec<Cursor>,
    /// All deliveries by POP. Ended ones stay, because their handles can still be used.
    pub leases: Vec<Lease>,
    /// Messages that a pop with an unknown outcome may have taken. Each must still reach the group in some way.
    pub unsettled: BTreeMap<Message, Labels>,
    /// Messages that may be dead-lettered without a matching lease.
    pub burials: Vec<Message>,
    /// See [`super::Violation::events`].
    pub events: BTreeSet<&'static str>,
}

/// A consumer group's state in one queue.
#[derive(Default)]
pub struct Cursor {
    /// The committed offset lies between `least` and `most`.
    pub least: i64,
    pub most: i64,
    /// The target of an offset reset that has not yet been reported to a running consumer.
    pub untold_reset: Option<i64>,
    was_reset: bool,
    /// For orderly POP: the delivery count of the message at each offset.
    pub tries: BTreeMap<i64, Bounds>,
    /// For orderly POP: when a batch whose response was lost becomes visible again.
    pub blocked_until_ms: i64,
}

/// The response to a pull.
pub enum Pulled {
    Messages { records: Vec<Record>, next: i64 },
    Moved { to: i64 },
}

/// A group's backlog and in-flight counts, summed over a topic and its POP retry topic.
#[derive(Debug, Default)]
pub struct ConsumeStats {
    pub lists_topic: bool,
    pub backlog: i64,
    pub in_flight: i64,
}

impl Reader {
    /// Narrows the offset to an observed value, which proves that no pop with a lost response leased messages from
    /// there on.
    pub fn narrow_offset(&mut self, queue: usize, offset: i64) {
        let cursor = &mut self.cursors[queue];
        (cursor.least, cursor.most) = (offset, offset);
        for lease in &mut self.leases {
            if lease.is_unseen && lease.queue == queue && lease.offset >= offset {
                lease.state = State::Ended("redelivery");
            }
        }
    }

    /// An operator has removed the group's progress.
    pub fn forget(&mut self, why: &'static str, span: Span) {
        for lease in self.leases.iter_mut().filter(|lease| lease.may_run()) {
            if lease.may_dead_letter() && !span.is_before(lease.visible) {
                self.burials.push(lease.message);
            }
            lease.state = State::Ended(why);
        }
        self.events.insert(why);
        self.cursors.clear();
        self.unsettled.clear();
    }

    fn reset(&mut self, queue: usize, offset: i64, span: Span) {
        let (least, most, untold_reset) = (offset, offset, Some(offset));
        self.cursors[queue] =
            Cursor { least, most, untold_reset, was_reset: true, ..Cursor::default() };
        self.events.insert("reset");
        // A reset ends the leases of messages delivered from the queue. Copies in the retry topic stay.
        let is_hit = |lease: &&mut Lease| {
            lease.may_run()
                && lease.queue == queue
                && (lease.is_ordered || lease.attempt.least == 0)
        };
        for lease in self.leases.iter_mut().filter(is_hit) {
            let is_in_flight = span.is_before(lease.visible) && lease.attempt.most == 0;
            let has_ended = lease.is_ordered || is_in_flight;
            lease.state = if has_ended { State::Ended("reset") } else { State::Unsure };
            lease.is_unseen = false;
        }
        self.unsettled.clear();
    }
}

impl Model {
    /// Returns a group's state in a topic, and the topic's queues.
    pub(super) fn reader(&mut self, group: Group, topic: Topic) -> (&mut Reader, &[Queue]) {
        self.focus = Some((group, topic));
        let queues = &self.topics.entry(topic).or_default().queues;
        let reader = self.readers.entry((group, topic)).or_default();
        // A group without an offset starts at the first message, because the queue was created recently.
        for Queue { first, .. } in &queues[reader.cursors.len()..] {
            reader.cursors.push(Cursor { least: *first, most: *first, ..Cursor::default() });
        }
        (reader, queues)
    }

    /// The groups that have consumed a topic that exists.
    pub fn consumers(&self) -> Vec<(Group, Topic)> {
        self.readers.keys().copied().filter(|(_, topic)| self.topic(*topic).is_some()).collect()
    }

    /// Why a group may not consume, if there is a reason.
    pub fn obstacle(&self, group: Group, topic: Topic, filter: Filter) -> Option<&'static str> {
        match (self.group(group), self.topic(topic)) {
            (None, None) => Some("no-names"),
            (None, _) => Some("no-group"),
            (_, None) => Some("no-topic"),
            (Some(settings), _) if !settings.is_enabled => Some("disabled-group"),
            _ if filter == Filter::Broken => Some("broken-filter"),
            _ => None,
        }
    }

    pub(super) fn may_consume<T>(
        &mut self,
        call: &str,
        obstacle: Option<&str>,
        outcome: &Outcome<T>,
    ) -> CheckResult {
        match obstacle {
            Some(obstacle) => self.verdict(&format!("{call}-{obstacle}"), Allowed::No, outcome),
            None => self.verdict(call, Allowed::Yes, outcome),
        }
    }

    /// Checks a consumer offset that the broker reported.
    pub fn offset(&mut self, group: Group, topic: Topic, queue: usize, offset: i64) -> CheckResult {
        let (reader, _) = self.reader(group, topic);
        let Cursor { least, most, .. } = reader.cursors[queue];
        if !(least..=most).contains(&offset) {
            let rule = if offset < least { "offset-too-low" } else { "offset-too-high" };
            let text =
                format!("{group} is at {topic}/{queue}@{offset}, not within {least}..={most}");
            return violation(rule, text);
        }
        reader.narrow_offset(queue, offset);
        Ok(())
    }

    pub fn pull(
        &mut self,
        pull: &Pull,
        (queue, from): (usize, i64),
        outcome: &Outcome<Pulled>,
    ) -> CheckResult {
        let Pull { group, topic, filter, told, .. } = *pull;
        match self.obstacle(group, topic, filter) {
            None if told == SubscriptionSource::NotYet => {}
            obstacle => self.may_consume("pull", obstacle, outcome)?,
        }
        let Some(pulled) = outcome.success() else { return Ok(()) };
        let place = format!("{topic}/{queue}@{from}");
        let cursor = &mut self.reader(group, topic).0.cursors[queue];
        let untold_reset = cursor.untold_reset.take();
        let (records, next) = match pulled {
            Pulled::Moved { to } if cursor.was_reset => {
                return self.offset(group, topic, queue, *to);
            }
            Pulled::Moved { to } => {
                return violation("moved-without-reset", format!("{place} to {to}"));
            }
            Pulled::Messages { records, next } => (records, *next),
        };
        if let Some(target) = untold_reset.filter(|target| *target != from) {
            return violation(
                "reset-ignored",
                format!("a pull goes on at {place}, not at {target}"),
            );
        }
        let mut got = BTreeSet::new();
        for record in records {
            let (message, send) = self.identify(record)?;
            if !filter.may_pass(send.labels, Front::Remoting) {
                let rule = if told == SubscriptionSource::NotYet {
                    "unfiltered-pull"
                } else {
                    "pull-unwanted"
                };
                return violation(rule, format!("{message} is not of {}", filter.expression()));
            }
            self.check_place(topic, record, message)?;
            let is_next = got.last().map_or(from, |last| last + 1) <= record.offset;
            if record.queue != queue || !is_next || record.offset >= next {
                return violation(
                    "pull-order",
                    format!("{message} in a pull from {place} to {next}"),
                );
            }
            got.insert(record.offset);
        }
        let (reader, queues) = self.reader(group, topic);
        if !(from..=queues[queue].end()).contains(&next) {
            return violation("pull-next-offset", format!("{next} after {place}"));
        }
        for (offset, message, labels) in queues[queue].from(from).take((next - from) as usize) {
            if filter.selects(labels) && !got.contains(&offset) {
                return violation(
                    "pull-skips",
                    format!("{message} is missing from {place} to {next}"),
                );
            }
            reader.unsettled.remove(&message);
        }
        Ok(())
    }

    /// Checks that a consumer's record is the one that the queue has at its offset.
    pub(super) fn check_place(
        &self,
        topic: Topic,
        record: &Record,
        message: Message,
    ) -> CheckResult {
        let Record { queue, offset, .. } = *record;
        match self.queues(topic).get(queue).and_then(|queue| queue.from(offset).next()) {
            Some((at, stored, _)) if (at, stored) == (offset, message) => Ok(()),
            _ => violation("misplaced", format!("{message} is not at {topic}/{queue}@{offset}")),
        }
    }

    /// Checks an offset commit. `is_disturbed` means that a failover may have made a completed reset pending again.
    pub fn commit<T>(
        &mut self,
        (group, topic): (Group, Topic),
        (queue, offset): (usize, i64),
        is_disturbed: bool,
        outcome: &Outcome<T>,
    ) -> CheckResult {
        self.must_succeed("offset-commit", outcome)?;
        let cursor = &mut self.reader(group, topic).0.cursors[queue];
        let is_sure = outcome.doubt.is_none() && !(is_disturbed && cursor.was_reset);
        cursor.least = if is_sure { offset } else { cursor.least.min(offset) };
        // A commit that a follower has forwarded never moves an offset back.
        cursor.most = cursor.most.max(offset);
        Ok(())
    }

    /// Checks an offset reset, whose response has each queue's new offset. `ends` are the queues' end offsets before
    /// the call.
    pub fn reset(
        &mut self,
        (group, topic): (Group, Topic),
        target: Target,
        ends: &[i64],
        outcome: &Outcome<BTreeMap<usize, i64>>,
    ) -> CheckResult {
        let obstacle = self.obstacle(group, topic, Filter::All);
        self.may_consume("reset", obstacle.filter(|why| *why != "disabled-group"), outcome)?;
        let opens_all = target == Target::Start && outcome.success().is_some();
        self.clear_input_marks(opens_all, |of, from, _| {
            target != Target::End && (of, from) == (group, topic)
        });
        let Some(offsets) = outcome.success() else { return Ok(()) };
        let (reader, queues) = self.reader(group, topic);
        let count = if matches!(target, Target::Back(_)) { 1 } else { queues.len() };
        for (id, queue) in queues.iter().enumerate().take(count) {
            let (least, most) = match target {
                Target::Start => (queue.first, queue.first),
                Target::End => (ends[id], queue.end()),
                Target::Back(back) => [queue.first.max(ends[id] - back); 2].into(),
            };
            match offsets.get(&id) {
                Some(offset) if (least..=most).contains(offset) => {
                    reader.reset(id, *offset, outcome.whole_span());
                }
                found => {
                    return violation("reset-answer", format!("{found:?}, not {least}..={most}"));
                }
            }
        }
        Ok(())
    }

    pub fn progress(
        &mut self,
        group: Group,
        topic: Topic,
        figures: &ConsumeStats,
        span: Span,
    ) -> CheckResult {
        // A backlog is a difference of offsets, so it includes another group's copies in a shared retry topic.
        let other = sharer((group, topic)).and_then(|names| self.readers.get(&names));
        let leases = other.into_iter().flat_map(|other| &other.leases);
        let foreign: i64 =
            leases.map(|one| 1 + i64::from(one.attempt.most - one.attempt.least)).sum();
        let (reader, queues) = self.reader(group, topic);
        let cursors = || reader.cursors.iter().zip(queues);
        let count =
            |is: &dyn Fn(&Lease) -> bool| reader.leases.iter().filter(|one| is(one)).count() as i64;
        let unread_most: i64 = cursors().map(|(at, queue)| queue.end() - at.least).sum();
        // A group is not listed in a topic before it has an offset there.
        let is_listed = figures.lists_topic || cursors().any(|(at, queue)| at.least > queue.first);
        let unread = cursors().map(|(at, queue)| queue.end() - at.most).filter(|_| is_listed);
        let backlog = unread.sum::<i64>() + count(&|lease| lease.must_redeliver(span));
        let in_flight =
            count(&|lease| lease.state == State::Running && span.is_before(lease.visible));
        let running = count(&Lease::may_run);
        // Messages that were pulled and perhaps not committed are in flight too.
        let uncommitted = cursors().map(|(at, _)| at.most - at.least).sum();
        let unseen = if group == Group::Ordered { unread_most } else { uncommitted };
        let checks = [
            ("backlog", figures.backlog, backlog, unread_most + running + foreign),
            ("in-flight", figures.in_flight, in_flight, running + unseen),
        ];
        for (name, shown, least, most) in checks {
            if !(least..=most).contains(&shown) {
                let side = if shown < least { "low" } else { "high" };
                let text = format!("{group} in {topic}: {shown}, not within {least}..={most}");
                return violation(format!("progress-{name}-too-{side}"), text);
            }
        }
        Ok(())
    }
}
