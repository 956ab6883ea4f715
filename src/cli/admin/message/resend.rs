//! Resends a message to its topic with the original id and properties. If the topic drops it as a duplicate, the
//! message gets a new id.

use raftmq_client::{Admin, Producer, ProducerOptions, SendResult, StoredMessage};
use raftmq_protocol::exactly_once::DEDUP_KEY;
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::properties::UNIQ_KEY;

use super::contents::name_of;
use super::send;
use crate::common::AdminError;

/// Producer group used for resending.
const GROUP: &str = "ReSendMsgById";

pub fn producer(admin: &Admin) -> Result<Producer, AdminError> {
    Ok(Producer::start(admin.client(), ProducerOptions::new(GROUP))?)
}

/// With these properties, a topic that deduplicates would drop the message.
pub const DEDUP_KEYS: &[&str] = &[UNIQ_KEY, DEDUP_KEY];

/// Sends a message to its original queue, because ordering and compaction are per queue. Falls back to another queue if
/// the original is no longer writable.
pub async fn to_former_queue(
    producer: &Producer,
    stored: &StoredMessage,
    former: Option<(&str, i32)>,
) -> Result<SendResult, AdminError> {
    let queues = producer.queues(&stored.topic).await.unwrap_or_default();
    Ok(match queues.iter().find(|queue| Some((&*queue.broker_name, queue.queue_id)) == former) {
        Some(queue) => producer.send_again_to(stored, queue).await?,
        None => producer.send_again(stored).await?,
    })
}

/// The requested message id and the result of resending it.
pub struct ResendResult {
    id: String,
    sent: SendResult,
}

impl ResendResult {
    pub async fn by(
        producer: &Producer,
        id: &str,
        stored: &StoredMessage,
    ) -> Result<ResendResult, AdminError> {
        let message = &stored.message;
        let former = Some((&*message.broker_name, message.queue_id));
        let mut sent = to_former_queue(producer, stored, former).await?;
        let is_dropped = OffsetMessageId::decode(&sent.offset_message_id).is_ok_and(|id| {
            let is_same_log = sent.queue.broker_name == message.broker_name;
            id.offset == message.physical_offset
                || (is_same_log && id.offset < message.physical_offset)
        });
        if is_dropped {
            let mut new = stored.clone();
            new.message.remove_properties(DEDUP_KEYS);
            sent = to_former_queue(producer, &new, former).await?;
        }
        Ok(ResendResult { id: id.to_owned(), sent })
    }

    /// Formats the result like mqadmin, which prints the first half before sending.
    pub fn line(&self) -> String {
        format!("prepare resend msg. originalMsgId={}{}\n", self.id, as_java(&self.sent))
    }

    pub fn json(&self) -> serde_json::Value {
        let mut shown = send::json(&self.sent);
        shown["originalMsgId"] = self.id.as_str().into();
        shown
    }
}

/// Formats a send result like Java's `toString`.
pub fn as_java(sent: &SendResult) -> String {
    format!(
        "SendResult [sendStatus={}, msgId={}, offsetMsgId={}, messageQueue={}, queueOffset={}, \
         recallHandle=null]",
        sent.status.as_str(),
        sent.message_id,
        sent.offset_message_id,
        name_of(&sent.queue),
        sent.queue_offset
    )
}
