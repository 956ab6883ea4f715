//! Checks that a deleted and recreated topic serves none of its earlier messages, and that its consumer group receives
//! every new message, however often that group is deleted and recreated.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Findings;

const EARLIER: &str = "a deleted topic's messages are not served";
/// The name of the check that all new messages are delivered.
pub const SERVED: &str = "what is created again serves each new message";

#[derive(Default)]
struct Message {
    /// The message's log position, if the send was acknowledged.
    position: Option<i64>,
    /// Whether the consumer has tried to ack the message.
    is_consumed: bool,
    /// A log index by which the message's topic was deleted.
    ended_at: Option<u64>,
}

#[derive(Default)]
struct Observed {
    /// Indexed by message number.
    messages: Vec<Message>,
    has_sent_all: bool,
}

/// The messages of all incarnations of one topic in one broker group. Clones share them.
#[derive(Clone, Default)]
pub struct TopicIncarnations {
    known: Arc<Mutex<Observed>>,
}

impl TopicIncarnations {
    fn known(&self) -> MutexGuard<'_, Observed> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a message that is about to be sent. Returns its number.
    pub fn sends(&self) -> u64 {
        let mut known = self.known();
        known.messages.push(Message::default());
        known.messages.len() as u64 - 1
    }

    /// A send was acknowledged.
    pub fn is_stored(&self, number: u64, position: i64) {
        self.known().messages[number as usize].position = Some(position);
    }

    /// The consumer is about to acknowledge a message.
    pub fn is_consumed(&self, number: u64) {
        self.known().messages[number as usize].is_consumed = true;
    }

    /// Records an acknowledged topic deletion, whose entry is at or before `index`.
    pub fn has_ended(&self, index: u64) {
        let mut known = self.known();
        for message in known.messages.iter_mut().filter(|message| message.position.is_some()) {
            message.ended_at.get_or_insert(index);
        }
    }

    /// No more messages are sent.
    pub fn has_sent_all(&self) {
        self.known().has_sent_all = true;
    }

    /// Checks a message that a member served at applied index `applied`.
    pub fn is_given(&self, number: u64, applied: u64, findings: &Findings) {
        let known = self.known();
        let ended_at = known.messages.get(number as usize).and_then(|message| message.ended_at);
        if let Some(index) = ended_at.filter(|index| *index <= applied) {
            findings.report(EARLIER, format!("message {number} came, deleted by entry {index}"));
        }
    }

    /// Describes the messages at or after position `from` that the consumer has yet to receive.
    pub fn owed(&self, from: i64) -> Option<String> {
        let known = self.known();
        let is_owed = |message: &Message| !message.is_consumed && message.position >= Some(from);
        let owed = known.messages.iter().enumerate().filter(|(_, message)| is_owed(message));
        let owed: Vec<usize> = owed.map(|(number, _)| number).collect();
        (!owed.is_empty() || !known.has_sent_all).then(|| format!("messages {owed:?} do not come"))
    }
}
