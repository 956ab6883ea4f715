//! Scheduled messages: the producer chooses the delivery time and can recall the message until then.
//!
//! Invariant: after a successful recall no consumer gets the message.

use std::time::Duration;

use raftmq_protocol::code::request;
use raftmq_protocol::properties::{TIMER_DELAY_MS, TIMER_DELIVER_MS};
use raftmq_protocol::recall_handle::RecallHandle;

use super::error::ClientError;
use super::message::{Message, SendResult};
use super::producer::Producer;
use super::remote::Ask;

/// The result of sending a scheduled message.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimedResult {
    /// Where the message was stored.
    pub sent: SendResult,
    /// Handle for [`Producer::recall`]. `None` if the message has no delivery time, or the broker issues no handles.
    pub recall_handle: Option<String>,
}

impl Message {
    /// Sets when consumers see the message, in milliseconds since 1970. It cannot be part of a batch.
    ///
    /// ```
    /// use raftmq_client::Message;
    ///
    /// let reminder = Message::new("Reminders", "call back").with_delivery_at(1_900_000_000_000);
    /// assert_eq!(reminder.property("TIMER_DELIVER_MS"), Some("1900000000000"));
    /// ```
    #[must_use]
    pub fn with_delivery_at(self, time_ms: i64) -> Message {
        self.without_property(TIMER_DELAY_MS).with_property(TIMER_DELIVER_MS, &time_ms.to_string())
    }

    /// Sets how long after it was stored consumers see the message. It cannot be part of a batch.
    #[must_use]
    pub fn with_delivery_after(self, delay: Duration) -> Message {
        let delay_ms = delay.as_millis().to_string();
        self.without_property(TIMER_DELIVER_MS).with_property(TIMER_DELAY_MS, &delay_ms)
    }

    /// Whether the message has a delivery time.
    pub(super) fn is_timed(&self) -> bool {
        [TIMER_DELIVER_MS, TIMER_DELAY_MS].iter().any(|name| self.property(name).is_some())
    }
}

impl Producer {
    /// Sends a message with a delivery time, as [`Producer::send`] does. The result also has the handle for a recall.
    ///
    /// ```no_run
    /// # async fn example(producer: raftmq_client::Producer) -> Result<(), raftmq_client::ClientError> {
    /// use std::time::Duration;
    ///
    /// use raftmq_client::Message;
    ///
    /// let reminder = Message::new("Reminders", "unpaid").with_delivery_after(Duration::from_secs(3600));
    /// let result = producer.send_timed(&reminder).await?;
    /// // Paid in time: nobody is reminded.
    /// if let Some(handle) = &result.recall_handle {
    ///     producer.recall("Reminders", handle).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Producer::send`].
    pub async fn send_timed(&self, message: &Message) -> Result<TimedResult, ClientError> {
        let sent = self.deliver_one(message, None).await?;
        Ok(TimedResult { sent: sent.result, recall_handle: sent.recall_handle })
    }

    /// Recalls a scheduled message before its delivery and returns its unique id. Requires `recallMessageEnable=true`
    /// on the broker.
    ///
    /// # Errors
    /// When the message was delivered already, or the broker does not allow recalls.
    pub async fn recall(&self, topic: &str, recall_handle: &str) -> Result<String, ClientError> {
        let handle = RecallHandle::decode(recall_handle)
            .map_err(|error| ClientError::IllegalArgument(error.to_string()))?;
        let ask = Ask::new(request::RECALL_MESSAGE)
            .with("producerGroup", &self.options().group)
            .with("topic", topic)
            .with("recallHandle", recall_handle)
            .with("bname", &handle.broker_name);
        let answer = self.ask_leader(topic, &handle.broker_name, &ask).await?;
        Ok(answer.text("msgId").map_or(handle.unique_key, str::to_owned))
    }
}
