//! The model of orderly POP. A queue has at most one batch in flight, and acks advance the group's offset.
//!
//! Invariant: a queue delivers nothing while a message of its current batch is invisible. Afterwards delivery restarts
//! at the first unacked message. A gRPC receive dead-letters a message that has used up its attempts.

use std::collections::BTreeMap;

use super::leases::{Lease, State};
use super::queues::Queue;
use super::readers::Reader;
use super::{Bounds, CheckResult, REPEATS_MAX, Span, violation};
use crate::call::{Front, Pop};

impl Reader {
    fn batch(&self, queue: usize) -> impl Iterator<Item = &Lease> {
        self.leases.iter().filter(move |lease| lease.is_ordered && lease.queue == queue)
    }

    fn is_blocked(&self, queue: usize, span: Span) -> bool {
        self.batch(queue)
            .any(|lease| lease.state == State::Running && span.is_before(lease.visible))
    }

    pub fn may_be_blocked(&self, queue: usize, span: Span) -> bool {
        !Span::at(self.cursors[queue].blocked_until_ms).is_before(span)
            || self.batch(queue).any(|lease| lease.may_run() && !lease.visible.is_before(span))
    }

    /// Ends a queue's batch. Later acknowledgements have no effect on the offset.
    fn end_batch(&mut self, queue: usize, why: &'static str) {
        for lease in self.leases.iter_mut().filter(|lease| lease.queue == queue) {
            if lease.may_run() || lease.state == State::Ended("ack") {
                lease.state = State::Ended(why);
            }
        }
        self.cursors[queue].blocked_until_ms = 0;
    }

    /// Models a group deletion that keeps offsets: popped messages are redelivered immediately, as first attempts.
    pub fn release_all(&mut self) {
        for queue in 0..self.cursors.len() {
            self.end_batch(queue, "group-deletion");
            self.cursors[queue].tries.clear();
        }
    }

    /// Moves the offset to the first message of the batch that is not acknowledged.
    pub fn advance_in_order(&mut self, queue: usize) {
        let is_current = |lease: &&Lease| lease.may_run() || lease.state == State::Ended("ack");
        let batch = Vec::from_iter(self.batch(queue).filter(is_current));
        let Some(end) = batch.last().map(|lease| lease.offset + 1) else { return };
        let first =
            |is: fn(&Lease) -> bool| batch.iter().find(|one| is(one)).map_or(end, |one| one.offset);
        let (least, most) = (first(Lease::may_run), first(|lease| lease.state == State::Running));
        let cursor = &mut self.cursors[queue];
        (cursor.least, cursor.most) = (cursor.least.max(least), cursor.most.max(most));
    }

    /// Models that a gRPC receive may dead-letter and skip messages that have used up their attempts.
    fn dead_letter_exhausted(&mut self, pop: &Pop, id: usize, queue: &Queue, retries: Bounds) {
        let cursor = &mut self.cursors[id];
        let mut first_worn = None;
        for (offset, message, labels) in queue.from(cursor.least) {
            let is_wanted = pop.filter.selects(labels);
            let is_exhausted = is_wanted && is_exhausted(pop, &cursor.tries, offset, retries);
            if is_exhausted {
                self.burials.push(message);
                first_worn.get_or_insert(offset);
                if offset >= cursor.most {
                    self.unsettled.insert(message, labels);
                }
            }
            if offset == cursor.most && (is_exhausted || !is_wanted) {
                cursor.most += 1;
            }
        }
        if let Some(first) = first_worn {
            // A dead-lettered message may have formed a batch by itself.
            cursor.tries.range_mut(first + 1..).for_each(|(_, tries)| tries.least = 0);
            self.doubt_batch(id);
        }
    }

    /// Marks the queue's in-flight batch as uncertain, because another batch may have replaced it.
    fn doubt_batch(&mut self, id: usize) {
        for lease in self.leases.iter_mut().filter(|lease| lease.queue == id && lease.may_run()) {
            (lease.state, lease.has_handle) = (State::Unsure, false);
        }
    }

    /// Models an orderly pop whose response was lost, which may have leased a batch from each unblocked queue.
    pub fn pop_unseen_in_order(
        &mut self,
        pop: &Pop,
        queues: &[Queue],
        retries: Bounds,
        span: Span,
    ) {
        for (id, queue) in queues.iter().enumerate() {
            if self.is_blocked(id, span) {
                continue;
            }
            let cursor = &mut self.cursors[id];
            cursor.blocked_until_ms = cursor.blocked_until_ms.max(span.to_ms + pop.invisible_ms);
            for (offset, ..) in queue.from(cursor.least) {
                let tries = cursor.tries.entry(offset).or_default();
                *tries = Bounds { least: 0, most: tries.most + REPEATS_MAX };
            }
            self.doubt_batch(id);
            self.dead_letter_exhausted(pop, id, queue, retries);
        }
    }

    pub fn pop_in_order(
        &mut self,
        pop: &Pop,
        queues: &[Queue],
        new: &[Lease],
        retries: Bounds,
        span: Span,
    ) -> CheckResult {
        for (id, queue) in queues.iter().enumerate() {
            let batch = Vec::from_iter(new.iter().filter(|lease| lease.queue == id));
            if self.is_blocked(id, span) {
                let Some(first) = batch.first() else { continue };
                let text =
                    format!("{} comes while its queue has a message in flight", first.message);
                return violation("pop-out-of-order", text);
            }
            self.dead_letter_exhausted(pop, id, queue, retries);
            let Some(first) = batch.first() else { continue };
            self.end_batch(id, "redelivery");
            let (before, least) = (self.cursors[id].tries.clone(), self.cursors[id].least);
            // A broker may count attempts only for the last batch.
            self.cursors[id].tries.values_mut().for_each(|tries| tries.least = 0);
            for lease in &batch {
                self.take_from_queue(pop, queue, lease, |at| {
                    is_exhausted(pop, &before, at, retries)
                })?;
                let attempt = lease.attempt.least;
                let text = format!("{} comes for attempt {}", lease.message, attempt + 1);
                let tries = before.get(&lease.offset).copied().unwrap_or_default();
                if !tries.contains(attempt) {
                    let side = if attempt < tries.least { "low" } else { "high" };
                    return violation(format!("{}-ordered-attempt-too-{side}", pop.front), text);
                }
                if pop.front == Front::Grpc && attempt > retries.most {
                    return violation("ordered-pop-after-last-attempt", text);
                }
                self.cursors[id].tries.insert(lease.offset, Bounds::exactly(attempt + 1));
            }
            self.narrow_offset(id, first.offset);
            // The offset may stay before filtered-out messages that precede the batch.
            let passed = queue.from(least).take_while(|entry| entry.0 < first.offset);
            let buried = passed.filter(|entry| pop.filter.selects(entry.2)).last();
            self.cursors[id].least = buried.map_or(least, |entry| entry.0 + 1);
        }
        Ok(())
    }
}

fn is_exhausted(pop: &Pop, tries: &BTreeMap<i64, Bounds>, offset: i64, retries: Bounds) -> bool {
    pop.front == Front::Grpc && tries.get(&offset).is_some_and(|tries| tries.most > retries.least)
}
