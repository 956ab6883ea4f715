//! A message that is sent again, with its own id and properties, to the topic that it is stored in. If the topic
//! drops it as a duplicate, it gets a new id.

use raftmq_client::{Admin, Producer, ProducerOptions, SendResult, StoredMessage};
use raftmq_protocol::exactly_once::DEDUP_KEY;
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::properties::UNIQ_KEY;

use super::contents::name_of;
use super::send;
use crate::admin::common::AdminError;

/// As which it is sent.
const GROUP: &str = "ReSendMsgById";

pub fn producer(admin: &Admin) -> Result<Producer, AdminError> {
    Ok(Producer::start(admin.client(), ProducerOptions::new(GROUP))?)
}

/// With these properties, a topic that deduplicates would drop the message.
pub const DEDUP_KEYS: &[&str] = &[UNIQ_KEY, DEDUP_KEY];

/// Sends a message to its former queue, because order and compaction go by the queue. If that takes no sends any more,
/// another one does.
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

/// A message by the id that was asked for, and what became of it.
pub struct SentAgain {
    id: String,
    sent: SendResult,
}

impl SentAgain {
    pub async fn by(
        producer: &Producer,
        id: &str,
        stored: &StoredMessage,
    ) -> Result<SentAgain, AdminError> {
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
        Ok(SentAgain { id: id.to_owned(), sent })
    }

    /// As mqadmin prints it, which says the first half before it sends.
    pub fn line(&self) -> String {
        format!("prepare resend msg. originalMsgId={}{}\n", self.id, as_java(&self.sent))
    }

    pub fn json(&self) -> serde_json::Value {
        let mut shown = send::json(&self.sent);
        shown["originalMsgId"] = self.id.as_str().into();
        shown
    }
}

/// As Java writes what became of a send.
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
