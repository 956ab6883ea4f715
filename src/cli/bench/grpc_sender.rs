//! Sends by gRPC, with a fixed number of calls in flight or at a fixed rate. The counterpart of [`super::produce`]'s
//! sender, with the same plan and the same counts.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use parking_lot::Mutex;
use raftmq_grpc::wire::{
    Code, Message, MessageType, Resource, SendMessageRequest, SendMessageResponse,
    SystemProperties, Timestamp,
};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::frame::UniqueId;
use super::grpc::{Channel, GrpcError};
use super::produce::{ELECTION_TIME, Plan, TIMER_SLACK, Tally, tag};

const RECONNECT_PAUSE: Duration = Duration::from_millis(20);

/// One connection with its calls.
pub(super) struct GrpcSender {
    pub plan: Plan,
    pub tally: Arc<Mutex<Tally>>,
    pub endpoint: String,
    /// Index of the endpoint in the run's endpoint list.
    pub endpoint_index: usize,
    /// The number of this connection.
    pub index: usize,
    /// Calls in flight.
    pub calls: usize,
    pub topic: String,
    pub tags: u8,
    pub batch: u16,
    pub body: Bytes,
    pub written: AtomicU64,
    pub unanswered: AtomicU64,
}

impl GrpcSender {
    /// Sends until the run ends, and reconnects whenever the connection is lost.
    pub(super) async fn run(self) -> Result<(), GrpcError> {
        let client_id = format!("bench@{:x}-{}", self.plan.run, self.index);
        let mut channel = Channel::connect(&self.endpoint, &client_id).await?;
        loop {
            let calls = (0..self.calls).map(|_| self.send_on(&channel));
            let Ok(Err(error)) = timeout_at(self.plan.stop, try_join_all(calls)).await else {
                self.tally.lock().unanswered += self.unanswered.load(Ordering::Relaxed);
                return Ok(());
            };
            tracing::debug!(endpoint = self.endpoint, %error, "connection lost");
            let unanswered = self.unanswered.swap(0, Ordering::Relaxed);
            self.tally.lock().lost(Instant::now(), self.plan.stop, unanswered);
            channel = loop {
                match Channel::connect(&self.endpoint, &client_id).await {
                    Ok(channel) => break channel,
                    Err(error) if Instant::now() > self.plan.stop + ELECTION_TIME => {
                        self.tally.lock().dead.insert(self.endpoint, error.to_string());
                        return Ok(());
                    }
                    Err(_) => sleep(RECONNECT_PAUSE).await,
                }
            };
        }
    }

    /// Sends messages sequentially until a call fails.
    async fn send_on(&self, channel: &Channel) -> Result<(), GrpcError> {
        loop {
            let number = self.written.fetch_add(1, Ordering::Relaxed);
            let begun = self.await_turn(number).await;
            let id = UniqueId::timed(self.plan.run, begun - self.plan.start, self.index, number);
            let messages = (0..self.batch).map(|nth| self.message(id.in_batch(nth), number));
            let request = SendMessageRequest { messages: messages.collect() };
            self.unanswered.fetch_add(1, Ordering::Relaxed);
            let answer: SendMessageResponse = channel.call("SendMessage", &request).await?;
            self.unanswered.fetch_sub(1, Ordering::Relaxed);
            let code = answer.status.map_or(0, |status| status.code);
            let refused = Some(code).filter(|code| *code != i32::from(Code::Ok));
            self.tally.lock().answered(self.endpoint_index, begun, refused);
        }
    }

    /// Waits until a message is due, if there is a rate. Returns the time from which its latency counts.
    async fn await_turn(&self, number: u64) -> Instant {
        let Some(rate) = self.plan.rate else { return Instant::now() };
        let due = self.plan.begin + Duration::from_secs_f64(number as f64 / rate);
        sleep_until(due).await;
        let now = Instant::now();
        if now - due > TIMER_SLACK { due } else { now }
    }

    fn message(&self, id: UniqueId, number: u64) -> Message {
        let system_properties = SystemProperties {
            message_id: id.to_string(),
            tag: tag(number, self.tags),
            message_type: MessageType::Normal.into(),
            born_timestamp: Some(Timestamp::from_ms(raftmq_base::clock::now_ms())),
            ..SystemProperties::default()
        };
        Message {
            topic: Some(Resource::named(&self.topic)),
            system_properties: Some(system_properties),
            body: self.body.clone(),
            ..Message::default()
        }
    }
}
