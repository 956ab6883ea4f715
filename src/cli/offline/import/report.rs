//! The report of what was imported and what was skipped.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// Maximum number of skipped items listed individually. Further messages are counted together.
const NAMED_MAX: usize = 10_000;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Report {
    pub source: String,
    pub topics: usize,
    pub groups: usize,
    pub group_offsets: usize,
    pub messages: u64,
    pub delayed: u64,
    pub timers: u64,
    pub transactions: u64,
    /// Popped messages that nobody has acknowledged.
    pub popped: usize,
    /// Messages that the first member lacks.
    pub from_other_members: u64,
    pub checksum: u32,
    /// Skipped items, with their message counts if known.
    left_out: BTreeMap<String, u64>,
}

impl Report {
    pub fn record_skipped(&mut self, what: String, messages: u64) {
        let has_room = self.left_out.len() < NAMED_MAX || self.left_out.contains_key(&what);
        let what = if has_room { what } else { "more than can be named here".to_owned() };
        *self.left_out.entry(what).or_default() += messages;
    }

    pub fn record_skipped_in_topic(&mut self, topic: &str, reason: &str, messages: u64) {
        self.record_skipped(format!("topic {} ({reason})", topic.escape_debug()), messages);
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "source: {}", self.source)?;
        writeln!(out, "topics: {}", self.topics)?;
        writeln!(out, "messages: {}", self.messages)?;
        writeln!(out, "groups: {}", self.groups)?;
        writeln!(out, "group offsets: {}", self.group_offsets)?;
        writeln!(out, "waiting with a delay level: {}", self.delayed)?;
        writeln!(out, "waiting with a delivery time: {}", self.timers)?;
        writeln!(out, "open transactions: {}", self.transactions)?;
        if self.popped > 0 {
            writeln!(out, "popped and not acknowledged, so their groups go back: {}", self.popped)?;
        }
        if self.from_other_members > 0 {
            writeln!(out, "read from other members: {}", self.from_other_members)?;
        }
        for (what, messages) in &self.left_out {
            match messages {
                0 => writeln!(out, "not taken: {what}")?,
                1 => writeln!(out, "not taken: 1 message of {what}")?,
                _ => writeln!(out, "not taken: {messages} messages of {what}")?,
            }
        }
        writeln!(out, "checksum: {:08x}", self.checksum)
    }
}
