//! Receives messages for a consumer.
//!
//! Invariant: a message popped for a disconnected client or a finished call is made visible again immediately, without
//! waiting for its visibility timeout.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::Stream;
use raftmq_base::clock;
use raftmq_client::{Answer, Ask, ClientError};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::exactly_once::{GROUP_ATTRIBUTE, INPUT, InputName};
use raftmq_protocol::heartbeat::{ConsumeType, SubscriptionData};
use raftmq_protocol::record::{RecordView, records};
use tokio::sync::oneshot;
use tokio::time::{Duration, Instant, sleep, sleep_until};

use super::handle::{Handle, Popped};
use super::renewal::{LEASE_MS, LeaseHolder};
use super::settle::check_invisible_ms;
use crate::FrontEnd;
use crate::access::{CallSignature, ClientIdentity};
use crate::call::Call;
use crate::message::{self, Delivery};
use crate::wire::{
    self, Code, ReceiveMessageRequest, ReceiveMessageResponse, Received, Resource, Status,
    Timestamp,
};

/// Maximum number of messages per call.
const BATCH_MAX: i32 = 32;
/// Bounds on the long-polling time.
const POLL_MIN: Duration = Duration::from_secs(5);
const POLL_MAX: Duration = Duration::from_secs(20);
/// How long after the long-polling time a call still waits for the broker's response.
const RESPONSE_MARGIN: Duration = Duration::from_secs(1);
/// Backoff after an empty response that arrived before the long-polling time was over.
const EARLY_PAUSE: Duration = Duration::from_millis(100);
/// Bounds on the visibility timeout that a consumer may choose.
const INVISIBLE_MS_MIN: i64 = 10_000;
/// The queue id that means any queue of a broker.
const ANY_QUEUE: i32 = -1;
/// A group without an offset begins at the end of a queue.
const INIT_AT_END: i32 = 1;

/// A validated `ReceiveMessage` request.
#[derive(Debug, Clone)]
struct CheckedReceive {
    client: ClientIdentity,
    signed: CallSignature,
    topic: String,
    group: String,
    broker_name: String,
    /// The topic as the client names it.
    resource: Resource,
    subscription: SubscriptionData,
    messages_max: i32,
    invisible_ms: i64,
    is_renewed: bool,
    is_in_order: bool,
    /// Whether each message gets the `INPUT` property, which a message produced from it can use to refer to it.
    names_inputs: bool,
    /// Maximum number of deliveries to the group before a message is dead-lettered.
    attempts_max: i32,
    /// The client's id, if it receives from the lite topics below the topic.
    lite_client: Option<String>,
    attempt_id: String,
    until: Instant,
}

/// A message and its handle.
struct PoppedMessage {
    /// The raw record. It is converted only when streamed, so that a call decompresses one body at a time.
    record: Bytes,
    earlier_attempts: i32,
    handle: Handle,
}

/// The response stream: a status, the messages, and the delivery timestamp. Messages not yet streamed when it is
/// dropped become visible again.
pub struct Messages {
    front_end: Arc<FrontEnd>,
    checked: Option<Arc<CheckedReceive>>,
    status: Option<Status>,
    parcels: VecDeque<PoppedMessage>,
    has_ended: bool,
}

impl Stream for Messages {
    type Item = ReceiveMessageResponse;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let content = if let Some(status) = self.status.take() {
            Received::Status(status)
        } else if let Some(parcel) = self.parcels.pop_front() {
            Received::Message(Box::new(self.hand_over(parcel)))
        } else if !self.has_ended {
            self.has_ended = true;
            Received::DeliveryTimestamp(Timestamp::from_ms(clock::now_ms()))
        } else {
            return Poll::Ready(None);
        };
        Poll::Ready(Some(ReceiveMessageResponse { content: Some(content) }))
    }
}

impl Drop for Messages {
    fn drop(&mut self) {
        let Some(checked) = self.checked.take().filter(|_| !self.parcels.is_empty()) else {
            return;
        };
        let handles = self.parcels.drain(..).map(|parcel| parcel.handle).collect();
        self.front_end.finish_before_stop(release(Arc::clone(&self.front_end), checked, handles));
    }
}

impl Messages {
    fn hand_over(&self, parcel: PoppedMessage) -> wire::Message {
        let checked = self.checked.as_ref().expect("only a checked request gets messages");
        let delivery = Delivery {
            receipt_handle: Some(parcel.handle.to_string()),
            invisible_ms: Some(if checked.is_renewed { LEASE_MS } else { checked.invisible_ms }),
            earlier_attempts: parcel.earlier_attempts,
        };
        let record = parcel.parsed();
        let mut message = message::of_record(&record, checked.resource.clone(), delivery);
        if checked.names_inputs {
            let name = InputName {
                group: &checked.group,
                broker_name: &checked.broker_name,
                position: record.physical_offset.cast_unsigned(),
                message_id: &message::id_of(&record),
            };
            message.user_properties.insert(INPUT.to_owned(), name.to_string());
        }
        message
    }
}

impl PoppedMessage {
    fn parsed(&self) -> RecordView<'_> {
        RecordView::parse(&self.record).expect("it was parsed when it arrived")
    }
}

impl FrontEnd {
    /// Receives messages, with long polling. `request` is an error status if the request exceeded a limit.
    pub(crate) async fn receive_message(
        self: Arc<FrontEnd>,
        call: Call,
        request: Result<ReceiveMessageRequest, Status>,
    ) -> Messages {
        self.clients.heard(&call.client_id);
        let received = self.try_receive(&call, request).await;
        let (status, checked, parcels) = match received {
            Ok((checked, parcels)) if parcels.is_empty() => (
                Status::new(Code::MessageNotFound, "there is no new message"),
                Some(checked),
                parcels,
            ),
            Ok((checked, parcels)) => (Status::ok(), Some(checked), parcels),
            Err(status) => (status, None, VecDeque::new()),
        };
        if let Some(checked) = checked.as_ref().filter(|it| it.is_renewed && !parcels.is_empty()) {
            let holder = Arc::new(LeaseHolder {
                client_id: call.client_id,
                peer: call.peer,
                group: checked.group.clone(),
                topic: checked.topic.clone(),
                is_in_order: checked.is_in_order || checked.lite_client.is_some(),
            });
            parcels.iter().for_each(|parcel| self.renewals.add(&holder, parcel.handle.clone()));
        }
        Messages { front_end: self, checked, status: Some(status), parcels, has_ended: false }
    }

    async fn try_receive(
        self: &Arc<FrontEnd>,
        call: &Call,
        request: Result<ReceiveMessageRequest, Status>,
    ) -> Result<(Arc<CheckedReceive>, VecDeque<PoppedMessage>), Status> {
        let checked = Arc::new(self.check_receive(call, request?).await?);
        // Run the pop in its own task, so that its messages can be released even if the client cancels the call.
        let (tell, mut popped) = oneshot::channel();
        let (front_end, asked) = (Arc::clone(self), Arc::clone(&checked));
        self.finish_before_stop(async move {
            let outcome = front_end.pop(&asked).await;
            if let Err(Ok(parcels)) = tell.send(outcome) {
                let handles =
                    parcels.into_iter().map(|parcel: PoppedMessage| parcel.handle).collect();
                release(front_end, asked, handles).await;
            }
        });
        let outcome = tokio::select! {
            biased;
            outcome = &mut popped => outcome.ok(),
            // On shutdown, return early. The client continues with another front end.
            () = self.stopped() => None,
            () = sleep_until(call.deadline.min(checked.until + RESPONSE_MARGIN)) => None,
        };
        // After this close, the pop task releases the messages itself. It may have sent them just before, so check once
        // more.
        popped.close();
        let parcels = outcome.or_else(|| popped.try_recv().ok()).transpose()?;
        Ok((checked, parcels.unwrap_or_default()))
    }

    async fn check_receive(
        &self,
        call: &Call,
        request: ReceiveMessageRequest,
    ) -> Result<CheckedReceive, Status> {
        let group = call.group(request.group.as_ref())?;
        let queue = request.message_queue.unwrap_or_default();
        let topic = call.topic(queue.topic.as_ref())?;
        self.may_consume(call, &group, &topic).await?;
        let broker_name = queue.broker.map(|broker| broker.name).unwrap_or_default();
        if broker_name.is_empty() {
            return Err(Status::new(Code::BadRequest, "the message queue names no broker"));
        }
        let invisible_ms = match request.auto_renew {
            true => LEASE_MS,
            false => request.invisible_duration.map_or(0, wire::Duration::to_ms),
        };
        check_invisible_ms(invisible_ms, INVISIBLE_MS_MIN)?;
        let subscription = message::subscription(topic.clone(), request.filter_expression.as_ref());
        self.clients.receives(&call.client_id, &group, &subscription, || {
            let consume_type = match request.auto_renew {
                true => ConsumeType::Passively,
                false => ConsumeType::Actively,
            };
            (call.connection(), consume_type)
        });
        let polling = request.long_polling_timeout.map(wire::Duration::to_ms);
        let polling = polling.and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis);
        let request_timeout = self.clients.request_timeout(&call.client_id);
        let settings = self.cluster.group(&topic, &group).await?;
        let lite_client = match self.cluster.topic(&topic).await?.has_lite_topics() {
            true => Some(call.client_id()?.to_owned()),
            false => None,
        };
        let invisible_ms = match request.auto_renew {
            true => self
                .renewals
                .first_lease_ms(settings.consume_message_orderly || lite_client.is_some()),
            false => invisible_ms,
        };
        Ok(CheckedReceive {
            client: self.client_of(call),
            signed: call.signed.clone(),
            subscription,
            messages_max: request.batch_size.clamp(1, BATCH_MAX),
            invisible_ms,
            is_renewed: request.auto_renew,
            is_in_order: settings.consume_message_orderly,
            names_inputs: settings.attributes.get(GROUP_ATTRIBUTE).is_some_and(|it| it == "true"),
            attempts_max: settings.retry_max_times.max(0).saturating_add(1),
            lite_client,
            attempt_id: request.attempt_id.unwrap_or_default(),
            until: polls_until(call.deadline, polling, request_timeout)?,
            resource: queue.topic.unwrap_or_default(),
            topic,
            group,
            broker_name,
        })
    }

    async fn pop(&self, checked: &CheckedReceive) -> Result<VecDeque<PoppedMessage>, Status> {
        let ask =
            |left: Duration| checked.signed.attach_to(checked.client.attach_to(ask(checked, left)));
        loop {
            let answer =
                self.cluster.poll(&checked.topic, &checked.broker_name, checked.until, ask).await;
            match answer {
                Ok(answer) if answer.code() == response::SUCCESS => {
                    let parcels =
                        self.dead_letter_exhausted(checked, parcels(checked, &answer)?).await;
                    if !parcels.is_empty() || Instant::now() >= checked.until {
                        return Ok(parcels);
                    }
                }
                // A broker responds early when it has too many long polls or is shutting down.
                Ok(_)
                    if Instant::now() + EARLY_PAUSE < checked.until && !*self.stopping.borrow() =>
                {
                    sleep(EARLY_PAUSE).await
                }
                Ok(_) => return Ok(VecDeque::new()),
                // The polling time expired with no leader or no connection. Return no messages; the client polls again.
                Err(ClientError::Budget { last, .. }) if last.code().is_none() => {
                    return Ok(VecDeque::new());
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Dead-letters messages that have exhausted their attempts, and returns the rest. In ordered consumption such a
    /// message blocks the head of its queue, and a simple consumer has no call to remove it. If dead-lettering fails,
    /// the message is delivered.
    async fn dead_letter_exhausted(
        &self,
        checked: &CheckedReceive,
        parcels: VecDeque<PoppedMessage>,
    ) -> VecDeque<PoppedMessage> {
        if !checked.is_in_order && checked.lite_client.is_none() {
            return parcels;
        }
        let (CheckedReceive { group, topic, .. }, mut alive) = (checked, VecDeque::new());
        let deadline = Instant::now() + POLL_MIN;
        for parcel in parcels {
            if parcel.earlier_attempts >= checked.attempts_max {
                let (id, client) = (message::id_of(&parcel.parsed()), &checked.client);
                match self
                    .make_dead_letter(client, (group, topic), &id, &parcel.handle, deadline)
                    .await
                {
                    Ok(()) => continue,
                    Err(status) => tracing::debug!(reason = status.message, "cannot dead-letter"),
                }
            }
            alive.push_back(parcel);
        }
        alive
    }
}

/// Returns when long polling ends. The response must arrive before the client's deadline.
fn polls_until(
    deadline: Instant,
    polling: Option<Duration>,
    request_timeout: Option<Duration>,
) -> Result<Instant, Status> {
    let now = Instant::now();
    let left = deadline.saturating_duration_since(now);
    // If the request has no polling time, derive it from the deadline, which is the polling time plus the normal
    // request timeout.
    let usual = || left.saturating_sub(request_timeout.unwrap_or_default() / 2);
    let polling = polling.unwrap_or_else(usual).clamp(POLL_MIN, POLL_MAX);
    if polling <= left {
        return Ok(now + polling);
    }
    if left >= POLL_MIN {
        return Ok(deadline);
    }
    let text =
        format!("the deadline leaves {left:?} to wait for messages, but {POLL_MIN:?} are needed");
    Err(Status::new(Code::IllegalPollingTime, text))
}

fn ask(checked: &CheckedReceive, left: Duration) -> Ask {
    if let Some(client_id) = &checked.lite_client {
        return Ask::new(request::POP_LITE_MESSAGE)
            .with("clientId", client_id)
            .with("consumerGroup", &checked.group)
            .with("topic", &checked.topic)
            .with("maxMsgNum", checked.messages_max)
            .with("invisibleTime", checked.invisible_ms)
            .with("pollTime", left.as_millis())
            .with("bornTime", clock::now_ms())
            .with_some("attemptId", Some(&checked.attempt_id).filter(|id| !id.is_empty()))
            .with("bname", &checked.broker_name);
    }
    Ask::new(request::POP_MESSAGE)
        .with("consumerGroup", &checked.group)
        .with("topic", &checked.topic)
        .with("queueId", ANY_QUEUE)
        .with("maxMsgNums", checked.messages_max)
        .with("invisibleTime", checked.invisible_ms)
        .with("pollTime", left.as_millis())
        .with("bornTime", clock::now_ms())
        .with("initMode", INIT_AT_END)
        .with("expType", &checked.subscription.expression_type)
        .with("exp", &checked.subscription.sub_string)
        .with("order", checked.is_in_order)
        .with_some("attemptId", Some(&checked.attempt_id).filter(|id| !id.is_empty()))
        .with("bname", &checked.broker_name)
}

fn parcels(checked: &CheckedReceive, answer: &Answer) -> Result<VecDeque<PoppedMessage>, Status> {
    let popped = Popped::of(answer)?;
    let parcel = |(number, record): (usize, Result<_, raftmq_protocol::record::RecordError>)| {
        let broken = |text: String| Status::new(Code::InternalServerError, text);
        let record = record.map_err(|error| broken(error.to_string()))?;
        let (handle, earlier_attempts) = match checked.lite_client {
            Some(_) => {
                let handle = popped.lite_handle(&record, &checked.topic, &checked.broker_name);
                let handle = handle.ok_or_else(|| broken("a message has no lite topic".into()))?;
                (handle, popped.earlier_lite_attempts(number))
            }
            None => {
                (popped.handle(&record, &checked.broker_name), popped.earlier_attempts(&record))
            }
        };
        Ok(PoppedMessage {
            record: answer.body().slice_ref(record.bytes),
            earlier_attempts,
            handle,
        })
    };
    records(answer.body()).enumerate().map(parcel).collect()
}

/// Makes messages visible again that were popped but never reached a client.
async fn release(front_end: Arc<FrontEnd>, checked: Arc<CheckedReceive>, handles: Vec<Handle>) {
    let (CheckedReceive { group, topic, .. }, deadline) = (&*checked, Instant::now() + POLL_MIN);
    let released = handles.iter().map(async |handle| {
        let newest = front_end.renewals.take(group, topic, &handle.to_string()).await?;
        front_end.set_invisible(group, topic, &newest, 0, deadline).await
    });
    for status in futures_util::future::join_all(released).await.into_iter().filter_map(Result::err)
    {
        tracing::debug!(reason = status.message, "could not release an undelivered message");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn long_polling_time_is_clamped_to_fit_the_clients_deadline() {
        let waits = |deadline: u32, polling: Option<u32>, request_timeout: Option<u32>| {
            let (polling, usual) =
                (polling.map(|s| s * SECOND), request_timeout.map(|s| s * SECOND));
            let now = Instant::now();
            polls_until(now + deadline * SECOND, polling, usual).map(|until| until - now)
        };
        // The Java and Python clients allow 3 s for the response.
        assert_eq!(waits(23, Some(20), Some(3)).unwrap(), 20 * SECOND);
        // The Rust client's polling time equals its deadline.
        assert_eq!(waits(40, Some(40), None).unwrap(), 20 * SECOND);
        assert_eq!(waits(10, Some(40), None).unwrap(), 10 * SECOND);
        // Go's simple consumer sends only a deadline.
        assert_eq!(waits(13, None, Some(6)).unwrap(), 10 * SECOND);
        assert_eq!(waits(5, Some(1), None).unwrap(), 5 * SECOND);
        assert_eq!(waits(3, Some(20), None).unwrap_err().code, 40_018);
    }
}
