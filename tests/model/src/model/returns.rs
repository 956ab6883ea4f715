//! The model of a consumer group's retry topic and dead letter topic.
//!
//! Invariant: a message that is sent back appears in the retry or the dead letter topic, once and not before it is due.
//! Nothing else does, except popped messages after their last attempt.

use super::leases::State;
use super::{Allowed, CheckResult, Model, Outcome, REPEATS_MAX, Span, violation};
use crate::call::{Group, Message};
use crate::cluster::DELAY_LEVELS_MS;
use crate::wire::record::Record;

/// A copy that may appear in the retry or the dead letter topic.
pub struct ExpectedCopy {
    group: Group,
    is_dead: bool,
    message: Message,
    /// The attempt number of a copy in the retry topic.
    attempt: Option<u32>,
    due: Span,
    is_owed: bool,
}

impl Model {
    pub fn send_back<T>(
        &mut self,
        group: Group,
        record: &Record,
        level: i32,
        outcome: &Outcome<T>,
    ) -> CheckResult {
        let (message, _) = self.identify(record)?;
        let Some(settings) = self.group(group) else {
            return self.verdict("send-back-no-group", Allowed::No, outcome);
        };
        // A copy in the retry topic outlives the message's own topic.
        if record.attempt == 0 && !self.is_alive(&self.sent[&message]) {
            return self.verdict("send-back-after-topic-deletion", Allowed::No, outcome);
        }
        self.must_succeed("send-back", outcome)?;
        let is_dead = level < 0 || record.attempt >= settings.retries;
        let delay_ms = match level {
            _ if is_dead => 0,
            // The broker's default backoff starts at delay level 3, the highest level configured here.
            0 => DELAY_LEVELS_MS[2],
            _ => DELAY_LEVELS_MS[level as usize - 1],
        };
        let (due, is_owed) = (outcome.whole_span().plus(delay_ms), outcome.success().is_some());
        let attempt = (!is_dead).then_some(record.attempt + 1);
        self.returns.push(ExpectedCopy { group, is_dead, message, attempt, due, is_owed });
        Ok(())
    }

    pub(super) fn expect_dead_letter<T>(
        &mut self,
        group: Group,
        message: Message,
        outcome: &Outcome<T>,
    ) {
        let unseen = if outcome.doubt.is_some() { REPEATS_MAX } else { 0 };
        let owed = outcome.success().map(|_| true);
        for is_owed in owed.into_iter().chain((0..unseen).map(|_| false)) {
            let due = outcome.whole_span();
            self.returns.push(ExpectedCopy {
                group,
                is_dead: true,
                message,
                attempt: None,
                due,
                is_owed,
            });
        }
    }

    /// Checks the next record that the test driver has read from the group's retry or dead letter topic.
    pub fn returned(
        &mut self,
        group: Group,
        is_dead: bool,
        record: &Record,
        span: Span,
    ) -> CheckResult {
        let (message, _) = self.identify(record)?;
        let is_meant = |one: &ExpectedCopy| {
            (one.group, one.is_dead, one.message) == (group, is_dead, message)
                && one.attempt.is_none_or(|attempt| attempt == record.attempt)
        };
        let meant = self.returns.iter().enumerate().filter(|(_, one)| is_meant(one));
        let best =
            meant.min_by_key(|(_, one)| (span.is_before(one.due), !one.is_owed, one.due.to_ms));
        let best = best.map(|(index, one)| (index, one.is_owed));
        // If several expected copies match, prefer a mandatory one.
        let is_owed = best.is_some_and(|(_, is_owed)| is_owed);
        let has_died = is_dead && !is_owed && self.died(group, message, best.is_some(), span);
        match best {
            _ if has_died => Ok(()),
            Some((index, _)) if span.is_before(self.returns[index].due) => {
                violation("retry-early", format!("{message} is back before its delay"))
            }
            Some((index, _)) => {
                self.returns.remove(index);
                Ok(())
            }
            None if is_dead => {
                violation("dead-letter-without-cause", format!("{message} of {group}"))
            }
            None => violation(
                "retry-without-cause",
                format!("{message}, attempt {}", record.attempt + 1),
            ),
        }
    }

    /// Returns whether an exhausted POP delivery explains a dead letter. `is_ambiguous` means that another call
    /// explains it too.
    fn died(&mut self, group: Group, message: Message, is_ambiguous: bool, span: Span) -> bool {
        let topic = self.sent[&message].send.topic;
        let Some(reader) = self.readers.get_mut(&(group, topic)) else { return false };
        reader.unsettled.remove(&message);
        let burial = reader.burials.iter().position(|buried| *buried == message);
        let mut dying = Vec::from_iter(reader.leases.iter_mut().filter(|lease| {
            let is_over = lease.may_run() && !span.is_before(lease.visible);
            lease.message == message && lease.may_dead_letter() && is_over
        }));
        dying.sort_by_key(|lease| lease.state != State::Running);
        let is_ambiguous = is_ambiguous || burial.is_some() || dying.len() > 1;
        match (dying.first_mut(), burial) {
            (Some(lease), _) if is_ambiguous && lease.may_retry() => lease.doubt(),
            (Some(lease), _) => lease.state = State::Ended("dead-letter"),
            (None, Some(index)) => drop(reader.burials.remove(index)),
            (None, None) => return false,
        }
        true
    }

    /// Returns the latest due time of any mandatory retry or dead letter.
    pub fn last_return_ms(&self, group: Group) -> Option<i64> {
        let owed = self.returns.iter().filter(|one| one.group == group && one.is_owed);
        owed.map(|one| one.due.to_ms).max()
    }

    /// Fails if a mandatory retry or dead letter has not arrived.
    pub fn check_returned(&self, group: Group, is_dead: bool) -> CheckResult {
        let is_missing =
            |one: &&ExpectedCopy| one.is_owed && (one.group, one.is_dead) == (group, is_dead);
        let rule = if is_dead { "dead-letter-never-arrives" } else { "retry-never-arrives" };
        match self.returns.iter().find(is_missing) {
            Some(missing) => violation(rule, format!("{} of {group}", missing.message)),
            None => Ok(()),
        }
    }
}
