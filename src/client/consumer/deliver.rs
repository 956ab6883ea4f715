//! Passes pulled messages to the listener.
//!
//! Invariant: a message stays in flight until the listener is done with it, or until the queue goes to another
//! member, which receives the message again.

use std::sync::Arc;

use futures_util::future::join_all;
use raftmq_protocol::code::request;
use tokio::time::{Instant, sleep};

use super::puller::Puller;
use super::{ClientError, ConsumeResult, Shared};
use crate::message::ReceivedMessage;
use crate::remote::Ask;

/// Starts listener calls for `messages`, in batches. There are at most as many tasks as messages in flight, which
/// the puller limits. Permits limit the number of concurrent calls.
pub(super) fn messages(shared: &Arc<Shared>, puller: &Arc<Puller>, messages: Vec<ReceivedMessage>) {
    let mut messages = messages.into_iter().peekable();
    while messages.peek().is_some() {
        let batch: Arc<[ReceivedMessage]> =
            messages.by_ref().take(shared.options.consume_batch_max.max(1)).collect();
        tokio::spawn(consume(shared.clone(), puller.clone(), batch));
    }
}

async fn consume(shared: Arc<Shared>, puller: Arc<Puller>, mut batch: Arc<[ReceivedMessage]>) {
    loop {
        let result = {
            let permit = shared.permits.acquire().await;
            let _permit = permit.expect("the semaphore is never closed");
            if puller.is_abandoned() {
                return;
            }
            let called_at = Instant::now();
            let result = (shared.listener)(batch.clone()).await;
            let consumed = result == ConsumeResult::Success;
            puller.rates.handled(batch.len(), consumed, called_at.elapsed());
            result
        };
        let Some(delay_level) = result.delay_level() else { break };
        if shared.is_broadcast() {
            // The retry topic belongs to the whole group, and other members may have consumed the message.
            tracing::warn!(queue = ?puller.queue, offset = batch[0].queue_offset, "not consumed, skipped");
            break;
        }
        if shared.options.send_back {
            batch = send_back(&shared, &puller, &batch, delay_level).await;
            if batch.is_empty() {
                return;
            }
        }
        sleep(shared.options.later_pause).await;
    }
    puller.consumed(&batch);
}

/// Sends messages back to the broker for retry and marks the accepted ones as consumed. Returns the rest.
pub(super) async fn send_back(
    shared: &Shared,
    puller: &Puller,
    batch: &[ReceivedMessage],
    delay_level: i32,
) -> Arc<[ReceivedMessage]> {
    let asked = batch.iter().map(|message| send_one_back(shared, puller, message, delay_level));
    let outcomes = join_all(asked).await;
    let (mut taken, mut left) = (Vec::new(), Vec::new());
    for (message, outcome) in batch.iter().zip(outcomes) {
        match outcome {
            Ok(()) => taken.push(message.clone()),
            Err(error) => {
                let offset = message.queue_offset;
                tracing::warn!(queue = ?puller.queue, offset, %error, "send-back failed: the message is redelivered locally");
                left.push(message.clone());
            }
        }
    }
    puller.consumed(&taken);
    left.into()
}

async fn send_one_back(
    shared: &Shared,
    puller: &Puller,
    message: &ReceivedMessage,
    delay_level: i32,
) -> Result<(), ClientError> {
    let queue = &puller.queue;
    let ask = Ask::new(request::CONSUMER_SEND_MSG_BACK)
        .with("offset", message.physical_offset)
        .with("group", &shared.options.group)
        .with("delayLevel", delay_level)
        .with("originMsgId", message.message_id())
        .with("originTopic", &message.topic)
        .with("bname", &queue.broker_name)
        .with_some("maxReconsumeTimes", shared.options.max_reconsume_times);
    let client = &shared.client.shared;
    let route = client.routes.for_reading(&queue.topic).await?;
    let address = route.leader(&queue.broker_name)?;
    let asked = client.remote.ask(address, &ask).await;
    if asked.as_ref().is_err_and(ClientError::is_transport) {
        // If this fails, the next request that needs the route reports the error.
        let _ = client.routes.refresh(&queue.topic, route.generation).await;
    }
    asked?.success().map(drop)
}
