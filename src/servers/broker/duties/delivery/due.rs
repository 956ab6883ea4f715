//! Groups due delayed messages by destination, and writes them to the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use raftmq_protocol::names::{SCHEDULE_TOPIC, TIMER_TOPIC, TRANSACTION_HALF_TOPIC};
use raftmq_protocol::properties;
use raftmq_protocol::record::RecordView;
use raftmq_replication::machine::Refusal;
use raftmq_state_machine::{
    Advance, Guard, NewMessage, Records, Write, WriteError, WriteOutcome, Written,
};
use tokio::time::Duration;

use crate::member::Member;
use crate::member::propose::WritePermit;
use crate::member::repair_wait::PAUSE_STUCK;
use crate::member::topics::remaining_queue;

/// Backoff before a refused delivery is repeated.
const PAUSE_REFUSED: Duration = Duration::from_millis(20);

/// Due messages. Those for one queue keep the order in which they are added.
#[derive(Default)]
pub struct DueBatch {
    /// The messages of each queue.
    pub messages: Vec<Records>,
    /// Index of each queue in `messages`.
    places: BTreeMap<Arc<str>, BTreeMap<i32, usize>>,
}

impl DueBatch {
    /// Adds a due message. `stored` holds its record. A message without a destination is discarded.
    ///
    /// The message is stored as it was sent. As in RocketMQ, it keeps its properties about the delay, which no code
    /// reads again.
    pub fn add(&mut self, member: &Member, record: &RecordView<'_>, stored: &Bytes) {
        let Some((topic, queue_id)) = destination(record) else {
            let position = record.physical_offset;
            tracing::error!(position, "a delayed message without destination is discarded");
            return;
        };
        let (topic, queue_id) = match member.view.topic(topic) {
            Some(known) => (known.name.clone(), remaining_queue(&known.config, queue_id)),
            None => (topic.into(), queue_id),
        };
        let queues = self.places.entry(Arc::clone(&topic)).or_default();
        let at = *queues.entry(queue_id).or_insert_with(|| {
            self.messages.push(Records { topic, queue_id, messages: Default::default() });
            self.messages.len() - 1
        });
        let message = NewMessage::that_waited(record, stored, member.identity.address);
        self.messages[at].messages.push(message);
    }
}

/// Delivers messages and records the progress `advance` in one entry. `due_ms` is the last message's due time. Proposes
/// immediately; if the write failed or its outcome is unknown, the future yields the backoff before a retry.
pub fn deliver(
    member: &Member,
    permit: WritePermit,
    messages: Vec<Records>,
    advance: Advance,
    due_ms: i64,
) -> impl Future<Output = Result<(), Duration>> + use<> {
    let waited = advance.to_string();
    let asked = member.write(permit, Write::new(Guard::Advance { advance, due_ms }, messages));
    async move { outcome_of(asked.await, &waited) }
}

/// Logs a delivery's outcome, and maps a failure to its retry backoff.
fn outcome_of(outcome: WriteOutcome, waited: &str) -> Result<(), Duration> {
    match outcome {
        Ok(written) => {
            if let Written::Applied { discarded: discarded @ 1.., .. } = written {
                tracing::warn!(discarded, waited, "dropped delayed messages of deleted topics");
            }
            Ok(())
        }
        Err(WriteError::Refused(Refusal::TooLarge)) => {
            tracing::warn!(
                waited,
                "a message is due and larger than an entry may be, so it waits; raise maxMessageSize to what it was \
                 when it was sent"
            );
            Err(PAUSE_STUCK)
        }
        Err(error) => {
            tracing::debug!(%error, waited, "the delivery is tried again");
            Err(PAUSE_REFUSED)
        }
    }
}

/// The topic and queue to which a message was sent.
pub fn destination<'a>(record: &RecordView<'a>) -> Option<(&'a str, i32)> {
    let (topic, queue_id) = properties::destination(record.properties)?;
    let waits_again = [SCHEDULE_TOPIC, TIMER_TOPIC, TRANSACTION_HALF_TOPIC].contains(&topic);
    (!waits_again && queue_id >= 0).then_some((topic, queue_id))
}

/// Returns whether a record is the one at that offset of the topic, and its body matches its checksum. The copy gets a
/// new checksum, so later reads could not detect the damage.
pub fn is_intact(record: &RecordView<'_>, topic: &str, offset: i64) -> bool {
    record.topic == topic && record.queue_offset == offset && record.body_is_intact()
}
