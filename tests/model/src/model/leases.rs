//! The model of POP. Each delivery is a lease: the message is invisible to its group until the lease expires, and is
//! then redelivered.
//!
//! Invariant: a message is redelivered only after its lease has expired, with the next attempt number. An unacked
//! message must be redelivered, or dead-lettered after its last attempt.

use super::queues::Queue;
use super::readers::Reader;
use super::{Allowed, Bounds, CheckResult, Model, Outcome, REPEATS_MAX, Span, violation};
use crate::call::{Front, Group, Labels, Message, Pop, Topic};
use crate::wire::record::Record;

const INVALID_RECEIPT_HANDLE: i32 = 40_013;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaseId {
    pub group: Group,
    pub topic: Topic,
    index: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// Not acknowledged: the message is in flight, or waits for its next attempt.
    Running,
    /// The lease may or may not have ended.
    Unsure,
    /// The lease has ended for the given reason.
    Ended(&'static str),
}

#[derive(Debug, Clone)]
pub struct Lease {
    pub message: Message,
    pub labels: Labels,
    pub queue: usize,
    pub offset: i64,
    pub is_ordered: bool,
    pub state: State,
    pub attempt: Bounds,
    /// The group's `retryMaxTimes` while the lease runs.
    pub retries: Bounds,
    pub visible: Span,
    /// Whether the client's handle is certainly the valid one.
    pub has_handle: bool,
    /// Whether this is a hypothetical lease from a pop whose response was lost.
    pub is_unseen: bool,
}

impl Lease {
    pub fn may_run(&self) -> bool {
        !matches!(self.state, State::Ended(_))
    }

    pub fn may_dead_letter(&self) -> bool {
        !self.is_ordered && self.attempt.most >= self.retries.least
    }

    pub fn may_retry(&self) -> bool {
        self.attempt.least < self.retries.most
    }

    /// Whether the message certainly waits for another attempt in the retry topic.
    pub fn must_redeliver(&self, now: Span) -> bool {
        let is_retried = !self.is_ordered && !self.may_dead_letter();
        self.state == State::Running && is_retried && self.visible.is_before(now)
    }

    pub fn doubt(&mut self) {
        if self.state == State::Running {
            self.state = State::Unsure;
        }
    }

    /// Classifies a use of the receipt handle. Returns the case name, and whether the message is definitely in flight,
    /// definitely not, or uncertain.
    fn case(&self, span: Span) -> (&'static str, Allowed) {
        match self.state {
            _ if !self.has_handle => ("unsure", Allowed::Open),
            State::Running if span.is_before(self.visible) => ("in-time", Allowed::Yes),
            State::Ended(_) => ("ended", Allowed::No),
            _ => ("late", Allowed::Open),
        }
    }
}

impl Reader {
    pub fn allow_retries(&mut self, retries: u32) {
        for lease in &mut self.leases {
            lease.retries = lease.retries.union(Bounds::exactly(retries));
        }
    }

    /// Models that a pop skips messages that do not match its filter, also in the retry topic.
    fn skip_filtered(&mut self, pop: &Pop, queues: &[Queue], span: Span) {
        for (cursor, queue) in self.cursors.iter_mut().zip(queues) {
            let unwanted = queue.from(cursor.most).take_while(|entry| !pop.filter.selects(entry.2));
            cursor.most += unwanted.count() as i64;
        }
        self.unsettled.retain(|_, labels| pop.filter.selects(*labels));
        for lease in &mut self.leases {
            if !pop.filter.selects(lease.labels) && !span.is_before(lease.visible) {
                lease.doubt();
            }
        }
    }

    /// Models a pop whose response was lost, which may have leased any visible message.
    fn pop_unseen(&mut self, pop: &Pop, queues: &[Queue], retries: Bounds, span: Span) {
        // A gRPC front end immediately releases the messages of a call that has already ended.
        let visible = span.union(span.plus(pop.invisible_ms));
        let may_take = |labels| pop.filter.may_pass(labels, Front::Remoting);
        for lease in &mut self.leases {
            if may_take(lease.labels) && !span.is_before(lease.visible) && lease.may_run() {
                lease.attempt.most += REPEATS_MAX;
                (lease.visible, lease.has_handle) = (lease.visible.union(visible), false);
            }
        }
        for (queue, (cursor, entries)) in self.cursors.iter_mut().zip(queues).enumerate() {
            for (offset, message, labels) in
                entries.from(cursor.least).filter(|one| may_take(one.2))
            {
                if offset >= cursor.most && pop.filter.selects(labels) {
                    self.unsettled.insert(message, labels);
                }
                self.leases.push(Lease {
                    message,
                    labels,
                    queue,
                    offset,
                    is_ordered: false,
                    state: State::Unsure,
                    attempt: Bounds { least: 0, most: REPEATS_MAX },
                    retries,
                    visible,
                    has_handle: false,
                    is_unseen: true,
                });
            }
            cursor.most = entries.end();
        }
    }

    /// Checks a delivery from the message's original queue. `may_skip` selects the earlier matching messages that may
    /// be skipped.
    pub fn take_from_queue(
        &mut self,
        pop: &Pop,
        queue: &Queue,
        new: &Lease,
        may_skip: impl Fn(i64) -> bool,
    ) -> CheckResult {
        let cursor = &self.cursors[new.queue];
        if new.offset < cursor.least {
            let text = format!("{} is before offset {}", new.message, cursor.least);
            return violation("pop-before-offset", text);
        }
        let mut skipped = queue.from(cursor.most).take_while(|entry| entry.0 < new.offset);
        if let Some((_, skipped, _)) =
            skipped.find(|one| pop.filter.selects(one.2) && !may_skip(one.0))
        {
            return violation("pop-skips", format!("{} comes without {skipped}", new.message));
        }
        self.narrow_offset(new.queue, new.offset);
        let cursor = &mut self.cursors[new.queue];
        (cursor.least, cursor.most) = (new.offset + 1, new.offset + 1);
        Ok(())
    }

    /// Checks a redelivery from the retry topic, which ends one of the message's leases.
    fn take_again(&mut self, new: &mut Lease, span: Span) -> CheckResult {
        let (message, attempt) = (new.message, new.attempt.least);
        let fault = |lease: &Lease| match lease.state {
            State::Ended(why) => Some(format!("pop-again-after-{why}")),
            _ if span.is_before(lease.visible) => Some("pop-while-invisible".to_owned()),
            _ if !lease.attempt.contains(attempt - 1) => Some("pop-attempt".to_owned()),
            _ if attempt > lease.retries.most => Some("pop-after-last-attempt".to_owned()),
            _ => None,
        };
        let own = self.leases.iter_mut().filter(|lease| lease.message == message);
        let (mut fitting, others): (Vec<_>, Vec<_>) = own.partition(|lease| fault(lease).is_none());
        if fitting.is_empty() {
            // Among several leases, the one for the previous attempt gives the best diagnosis.
            let near = others.iter().max_by_key(|lease| lease.attempt.contains(attempt - 1));
            let rule = near.and_then(|lease| fault(lease)).unwrap_or("pop-attempt".to_owned());
            return violation(rule, format!("{message} comes for attempt {}", attempt + 1));
        }
        // It is unknown which lease expired. End the one with the strictest redelivery obligation, and widen the
        // others' bounds to cover it.
        fitting.sort_by_key(|lease| (lease.state != State::Running, lease.visible.to_ms));
        let (ended, is_ambiguous) = (fitting[0].clone(), fitting.len() > 1);
        for lease in &mut fitting {
            lease.attempt = lease.attempt.union(ended.attempt);
            lease.retries = lease.retries.union(ended.retries);
            lease.has_handle &= !is_ambiguous;
            lease.is_unseen = false;
        }
        fitting[0].state = State::Ended("redelivery");
        (new.queue, new.offset) = (ended.queue, ended.offset);
        Ok(())
    }
}

impl Model {
    /// Checks a pop's outcome. Returns the lease of each record.
    pub fn pop(&mut self, pop: &Pop, outcome: &Outcome<Vec<Record>>) -> CheckResult<Vec<LeaseId>> {
        let Pop { group, topic, front, filter, .. } = *pop;
        let obstacle = self.obstacle(group, topic, filter);
        self.may_consume(&format!("{front}-pop"), obstacle, outcome)?;
        let Some(settings) = self.group(group).filter(|_| obstacle.is_none()) else {
            return Ok(Vec::new());
        };
        let (span, retries) = (outcome.span, Bounds::exactly(settings.retries));
        let records = outcome.success().map_or(&[][..], Vec::as_slice);
        if pop.takes_one && records.len() > 1 {
            self.note(violation("pop-too-many", format!("{} messages", records.len())));
        }
        let new = records.iter().map(|record| self.lease(pop, record, retries, span));
        let mut new = new.collect::<CheckResult<Vec<_>>>()?;
        let (reader, queues) = self.reader(group, topic);
        let unseen = |reader: &mut Reader| match outcome.doubt {
            Some(span) if group == Group::Ordered => {
                reader.pop_unseen_in_order(pop, queues, retries, span)
            }
            Some(span) => reader.pop_unseen(pop, queues, retries, span),
            None => {}
        };
        // Attempts with lost responses may have run before or after the attempt that got a response.
        unseen(reader);
        if group == Group::Ordered {
            reader.pop_in_order(pop, queues, &new, retries, span)?;
        } else {
            for lease in &mut new {
                match lease.attempt.least {
                    0 => reader.take_from_queue(pop, &queues[lease.queue], lease, |_| false)?,
                    _ => reader.take_again(lease, span)?,
                }
            }
        }
        for lease in &new {
            reader.unsettled.remove(&lease.message);
        }
        let indexes = reader.leases.len()..reader.leases.len() + new.len();
        reader.leases.extend(new);
        if outcome.answer.is_some() {
            unseen(reader);
        }
        reader.skip_filtered(pop, queues, outcome.whole_span());
        reader.cursors.iter_mut().for_each(|cursor| cursor.untold_reset = None);
        Ok(indexes.map(|index| LeaseId { group, topic, index }).collect())
    }

    fn lease(&self, pop: &Pop, record: &Record, retries: Bounds, span: Span) -> CheckResult<Lease> {
        let (message, send) = self.identify(record)?;
        let is_ordered = pop.group == Group::Ordered;
        if send.topic != pop.topic {
            return violation(
                "pop-of-other-topic",
                format!("{message} was sent to {}", send.topic),
            );
        }
        if !pop.filter.may_pass(send.labels, pop.front) {
            let text = format!("{message} is not of {}", pop.filter.expression());
            return violation(format!("{}-pop-unwanted", pop.front), text);
        }
        if is_ordered || record.attempt == 0 {
            self.check_place(pop.topic, record, message)?;
        }
        Ok(Lease {
            message,
            labels: send.labels,
            queue: record.queue,
            offset: record.offset,
            is_ordered,
            state: State::Running,
            attempt: Bounds::exactly(record.attempt),
            retries,
            visible: span.plus(pop.invisible_ms),
            has_handle: true,
            is_unseen: false,
        })
    }

    /// Fails if a pop that started at `since_ms` should have returned another message.
    pub fn check_popped(&mut self, pop: &Pop, since_ms: i64) -> CheckResult {
        let Pop { group, topic, filter, .. } = *pop;
        if self.obstacle(group, topic, filter).is_some() {
            return Ok(());
        }
        let (reader, queues) = self.reader(group, topic);
        let since = Span::at(since_ms);
        for (id, (cursor, queue)) in reader.cursors.iter().zip(queues).enumerate() {
            let next = queue.from(cursor.most).find(|entry| filter.selects(entry.2));
            if let Some((_, message, _)) = next.filter(|_| !reader.may_be_blocked(id, since)) {
                return violation("pop-withholds", format!("{group} does not get {message}"));
            }
        }
        match reader
            .leases
            .iter()
            .find(|one| one.must_redeliver(since) && filter.selects(one.labels))
        {
            Some(lease) => {
                violation("pop-no-retry", format!("{} does not come again", lease.message))
            }
            None => Ok(()),
        }
    }

    /// Fails if a message has neither been consumed by the group nor become a dead letter.
    pub fn check_settled(&mut self, group: Group, topic: Topic) -> CheckResult {
        let (reader, queues) = self.reader(group, topic);
        let is_open = |lease: &&Lease| lease.state == State::Running && !lease.is_ordered;
        if let Some(lease) = reader.leases.iter().find(is_open) {
            let rule = if lease.may_retry() { "pop-no-retry" } else { "pop-no-dead-letter" };
            return violation(
                rule,
                format!("nothing follows the invisible time of {}", lease.message),
            );
        }
        let mut cursors = reader.cursors.iter().zip(queues);
        if let Some((_, message, _)) = cursors.find_map(|(at, queue)| queue.from(at.most).next()) {
            return violation("pop-withholds", format!("{group} does not get {message}"));
        }
        match reader.unsettled.keys().next() {
            Some(message) => violation("pop-loses", format!("{group} never gets {message}")),
            None => Ok(()),
        }
    }

    /// Returns the time by which all possibly in-flight messages are visible again.
    pub fn busy_until_ms(&mut self, group: Group, topic: Topic) -> i64 {
        let (reader, _) = self.reader(group, topic);
        let running = reader.leases.iter().filter(|lease| lease.may_run());
        let blocked = reader.cursors.iter().map(|cursor| cursor.blocked_until_ms);
        running.map(|lease| lease.visible.to_ms).chain(blocked).max().unwrap_or(0)
    }

    /// Returns each lease of a group in a topic, with its latest expiry time and whether it may still be active.
    pub fn leases(&mut self, group: Group, topic: Topic) -> Vec<(LeaseId, i64, bool)> {
        let leases = self.reader(group, topic).0.leases.iter().enumerate();
        let id = |index| LeaseId { group, topic, index };
        leases.map(|(index, lease)| (id(index), lease.visible.to_ms, lease.may_run())).collect()
    }

    fn lease_mut(&mut self, id: LeaseId) -> &mut Lease {
        &mut self.reader(id.group, id.topic).0.leases[id.index]
    }

    /// Checks the response to a call with a receipt handle. A handle outlives its group's deletion, but a broker may
    /// then reject it.
    fn handle_verdict<T>(
        &mut self,
        id: LeaseId,
        case: &str,
        allowed: Allowed,
        outcome: &Outcome<T>,
    ) -> CheckResult {
        let (reader, _) = self.reader(id.group, id.topic);
        let lease = &reader.leases[id.index];
        let has_time =
            lease.state == State::Running && outcome.span.plus(1_000).is_before(lease.visible);
        if outcome.success().is_some() && lease.may_run() && !has_time {
            reader.events.insert("last-second");
        }
        let is_open = allowed == Allowed::Yes && self.group(id.group).is_none();
        self.verdict(case, if is_open { Allowed::Open } else { allowed }, outcome)
    }

    pub fn ack<T>(&mut self, id: LeaseId, front: Front, outcome: &Outcome<T>) {
        let lease = self.lease_mut(id).clone();
        let is_late =
            front == Front::Grpc && lease.has_handle && lease.visible.is_before(outcome.span);
        // As in RocketMQ, only a gRPC client learns that its acknowledgement is late.
        let (case, allowed) = match lease.case(outcome.span) {
            ("ended", _) if is_late => ("late", Allowed::No),
            _ if is_late => ("late", Allowed::NoWith(INVALID_RECEIPT_HANDLE)),
            (case, Allowed::No) => (case, Allowed::Open),
            other => other,
        };
        let verdict = self.handle_verdict(id, &format!("{front}-ack-{case}"), allowed, outcome);
        self.note(verdict);
        let is_confirmed = front == Front::Grpc && lease.has_handle && !is_late;
        self.end_lease(id, outcome.success().is_some() && (case == "in-time" || is_confirmed));
    }

    /// gRPC's `ForwardMessageToDeadLetterQueue`: a dead letter, and an acknowledgement.
    pub fn bury<T>(&mut self, id: LeaseId, outcome: &Outcome<T>) {
        let lease = self.lease_mut(id).clone();
        let (case, allowed) = match lease.case(outcome.span) {
            _ if lease.has_handle && lease.visible.is_before(outcome.span) => {
                ("late", Allowed::Either)
            }
            (case, Allowed::No) => (case, Allowed::Open),
            other => other,
        };
        let verdict =
            self.handle_verdict(id, &format!("grpc-dead-letter-{case}"), allowed, outcome);
        self.note(verdict);
        self.expect_dead_letter(id.group, lease.message, outcome);
        if !outcome.is_refused() || outcome.doubt.is_some() {
            self.end_lease(id, outcome.success().is_some() && case == "in-time");
        }
    }

    /// Ends a lease after an ack. Even a late ack takes effect if the broker has not yet noticed the lease's expiry.
    fn end_lease(&mut self, id: LeaseId, is_sure: bool) {
        let (reader, _) = self.reader(id.group, id.topic);
        let lease = &mut reader.leases[id.index];
        reader.unsettled.remove(&lease.message);
        if !lease.may_run() {
            return;
        }
        lease.state = if is_sure { State::Ended("ack") } else { State::Unsure };
        if lease.is_ordered {
            let queue = lease.queue;
            reader.advance_in_order(queue);
        }
    }

    pub fn change<T>(
        &mut self,
        id: LeaseId,
        front: Front,
        invisible_ms: i64,
        outcome: &Outcome<T>,
    ) -> CheckResult {
        let lease = self.lease_mut(id);
        if let Some(doubt) = outcome.doubt.filter(|_| lease.may_run()) {
            (lease.visible, lease.has_handle) =
                (lease.visible.union(doubt.plus(invisible_ms)), false);
        }
        let (case, allowed) = lease.case(outcome.span);
        self.handle_verdict(id, &format!("{front}-change-{case}"), allowed, outcome)?;
        if outcome.success().is_some() {
            let lease = self.lease_mut(id);
            // With orderly POP the old handle stays valid, so an attempt whose response was lost may take effect later.
            let span = if lease.is_ordered { outcome.whole_span() } else { outcome.span };
            (lease.state, lease.visible, lease.has_handle) =
                (State::Running, span.plus(invisible_ms), true);
        }
        Ok(())
    }
}
