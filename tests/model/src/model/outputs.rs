//! The model of exactly-once outputs: messages that reference the input message from which they were derived.
//!
//! Invariant: an input has at most one output per group and topic, until an offset reset or a deletion clears that
//! record.

use super::{Allowed, CheckResult, Model, Outcome, SendReceipt, violation};
use crate::call::{Group, Message, Topic};

const MESSAGE_ILLEGAL: i32 = 13;

/// A group, its input, and the topic of the output.
pub(super) type Mark = (Group, Message, Topic);

impl Model {
    pub(super) fn may_name(&self, group: Group, input: Message) -> (&'static str, Allowed) {
        if self.group(group).is_none() {
            ("output-of-no-group", Allowed::NoWith(MESSAGE_ILLEGAL))
        } else if !self.is_alive(&self.sent[&input]) {
            ("output-of-deleted-topic", Allowed::NoWith(MESSAGE_ILLEGAL))
        } else {
            ("output", Allowed::Yes)
        }
    }

    /// Returns whether the output was dropped as a duplicate or, if the outcome is unknown, must have been.
    pub(super) fn is_copy(
        &mut self,
        mark: Mark,
        outcome: &Outcome<SendReceipt>,
    ) -> CheckResult<bool> {
        let (input, was_done) = (mark.1, self.marks.get(&mark).copied());
        // A message that a front end has sent twice counts as two inputs.
        let topic = self.sent[&input].send.topic;
        let places = self
            .queues(topic)
            .iter()
            .flat_map(|queue| queue.from(0))
            .filter(|it| it.1 == input)
            .count();
        let is_certain = was_done == Some(true) && places == 1;
        let Some(stored) = outcome.success() else {
            if !outcome.is_refused() {
                self.marks.entry(mark).or_insert(false);
            }
            return Ok(is_certain);
        };
        self.marks.insert(mark, true);
        match stored.offset {
            -1 if was_done.is_none() => {
                violation("output-left-out", format!("{input} had no output"))
            }
            0.. if is_certain => {
                violation("output-stored-twice", format!("{input} had its output"))
            }
            offset => Ok(offset == -1),
        }
    }

    /// Clears the deduplication state of the matching groups and topics, or marks it as uncertain if `is_certain` is
    /// false.
    pub(super) fn clear_input_marks(
        &mut self,
        is_certain: bool,
        is_meant: impl Fn(Group, Topic, Topic) -> bool,
    ) {
        self.marks.retain(|(group, input, output_topic), is_done| {
            let is_opened = is_meant(*group, self.sent[input].send.topic, *output_topic);
            *is_done &= !is_opened;
            !(is_opened && is_certain)
        });
    }
}
