//! The tap for gRPC: an HTTP/2 proxy with one connection to the broker for each of the application's.

use std::future::poll_fn;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use h2::client::SendRequest;
use h2::server::SendResponse;
use h2::{Ping, Reason, RecvStream, SendStream};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request, Response, header};
use raftmq_grpc::wire::{
    self, Code, Received, Resource, Status, TransactionResolution, TransactionSource,
};
use raftmq_net::tls::Stream;

use tokio::io::DuplexStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{FRAME_BYTES_MAX, REFUSAL};
use crate::chaos::journal::{Message, Protocol};
use crate::chaos::traffic::{Commit, PendingSend, SharedTraffic};

const PROTOCOL: Protocol = Protocol::Grpc;
/// A call whose answer was dropped is reset after this time, if the client has no deadline.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The time in which the broker's last answers reach the application after the broker has closed the connection.
const LINGER: Duration = Duration::from_millis(50);
const PREFIX_BYTES: usize = 5;
const WINDOW_BYTES: u32 = 1 << 20;

pub(super) async fn serve(
    application: Stream,
    broker: DuplexStream,
    traffic: SharedTraffic,
) -> Option<()> {
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
    let (broker, mut upstream) = builder.handshake(broker).await.ok()?;
    let mut pings = upstream.ping_pong()?;
    let serving = async {
        // A client must not find a frozen broker ready.
        pings.ping(Ping::opaque()).await.ok()?;
        let (mut connection, mut calls) =
            (h2::server::handshake(application).await.ok()?, JoinSet::new());
        loop {
            let (request, respond) = connection.accept().await?.ok()?;
            traffic.lock().connected();
            if broker.clone().ready().await.is_err() {
                // The broker has sent GOAWAY.
                connection.graceful_shutdown();
            }
            calls.spawn(
                Call { broker: broker.clone(), traffic: traffic.clone() }.serve(request, respond),
            );
            while calls.try_join_next().is_some() {}
        }
    };
    let lingering = async {
        let _ = upstream.await;
        sleep(LINGER).await;
    };
    tokio::select! {
        biased;
        ended = serving => ended,
        () = lingering => None,
    }
}

/// A whole response.
struct Answer {
    head: Response<()>,
    body: Bytes,
    trailers: Option<HeaderMap>,
}

impl Answer {
    fn of(message: &impl prost::Message) -> Option<Answer> {
        let head =
            Response::builder().header(header::CONTENT_TYPE, "application/grpc").body(()).ok()?;
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", HeaderValue::from(0));
        Some(Answer { head, body: encode(message), trailers: Some(trailers) })
    }

    fn send(self, respond: &mut SendResponse<Bytes>) -> Option<()> {
        let has_only_head = self.body.is_empty() && self.trailers.is_none();
        let mut stream = respond.send_response(self.head, has_only_head).ok()?;
        if !has_only_head {
            stream.send_data(self.body, false).ok()?;
            stream.send_trailers(self.trailers.unwrap_or_default()).ok()?;
        }
        Some(())
    }
}

struct Call {
    broker: SendRequest<Bytes>,
    traffic: SharedTraffic,
}

impl Call {
    async fn serve(self, request: Request<RecvStream>, mut respond: SendResponse<Bytes>) {
        let (head, mut body) = request.into_parts();
        let served = if self.broker.clone().ready().await.is_err() {
            return respond.send_reset(Reason::REFUSED_STREAM);
        } else if head.uri.path().ends_with("/Telemetry") {
            self.stream(head, body, &mut respond).await
        } else {
            let answer = tokio::select! {
                biased;
                _ = poll_fn(|context| respond.poll_reset(context)) => None,
                answer = async { self.answer(head, collect(&mut body).await?).await } => answer,
            };
            answer.and_then(|answer| answer.send(&mut respond))
        };
        if served.is_none() {
            // If the broker's connection has ended, the application's ends meanwhile, as it would without a proxy.
            let _ = timeout(2 * LINGER, poll_fn(|context| respond.poll_reset(context))).await;
            respond.send_reset(Reason::CANCEL);
        }
    }

    async fn stream(
        self,
        head: Parts,
        body: RecvStream,
        respond: &mut SendResponse<Bytes>,
    ) -> Option<()> {
        let (response, up) = self
            .broker
            .ready()
            .await
            .ok()?
            .send_request(Request::from_parts(head, ()), false)
            .ok()?;
        let down = async {
            let (head, body) = response.await.ok()?.into_parts();
            let stream =
                respond.send_response(Response::from_parts(head, ()), body.is_end_stream()).ok()?;
            if body.is_end_stream() { Some(()) } else { copy(body, stream).await }
        };
        tokio::select! {
            biased;
            ended = down => ended,
            None = copy(body, up) => None,
        }
    }

    async fn forward(&self, head: Parts, body: Bytes) -> Option<Answer> {
        let mut broker = self.broker.clone().ready().await.ok()?;
        let (response, mut up) = broker.send_request(Request::from_parts(head, ()), false).ok()?;
        up.send_data(body, true).ok()?;
        let (head, mut stream) = response.await.ok()?.into_parts();
        let (body, trailers) = (collect(&mut stream).await?, stream.trailers().await.ok()?);
        Some(Answer { head: Response::from_parts(head, ()), body, trailers })
    }

    async fn answer(&self, head: Parts, body: Bytes) -> Option<Answer> {
        match head.uri.path().strip_prefix(wire::SERVICE).unwrap_or_default() {
            "SendMessage" => self.send(head, body).await,
            "ReceiveMessage" => self.receive(head, body).await,
            "AckMessage" => self.ack(head, body).await,
            "EndTransaction" => self.end_transaction(head, body).await,
            "ForwardMessageToDeadLetterQueue" => {
                let request: wire::ForwardMessageToDeadLetterQueueRequest = first(&body);
                self.traffic.lock().sent_back(
                    PROTOCOL,
                    &name(&request.group),
                    &request.message_id,
                    false,
                );
                self.forward(head, body).await
            }
            _ => self.forward(head, body).await,
        }
    }

    async fn send(&self, head: Parts, body: Bytes) -> Option<Answer> {
        let messages =
            first::<wire::SendMessageRequest>(&body).messages.iter().map(message).collect();
        let Some(send) = PendingSend::begin(&self.traffic, PROTOCOL, messages) else {
            let status = Some(Status::new(Code::InternalServerError, REFUSAL));
            return Answer::of(&wire::SendMessageResponse { status, entries: Vec::new() });
        };
        let answer = self.forward(head, body).await?;
        if send.answer(
            first::<wire::SendMessageResponse>(&answer.body).status.is_some_and(|it| it.is_ok()),
        ) {
            return Some(answer);
        }
        sleep(SILENCE_MAX).await;
        None
    }

    async fn end_transaction(&self, head: Parts, body: Bytes) -> Option<Answer> {
        let request: wire::EndTransactionRequest = first(&body);
        let commits = request.resolution() == TransactionResolution::Commit;
        let is_check = request.source() == TransactionSource::ServerCheck;
        let passes = request.resolution() == TransactionResolution::Unspecified
            || self.traffic.lock().end_transaction(
                PROTOCOL,
                &request.message_id,
                commits,
                is_check,
            );
        match passes {
            true => self.forward(head, body).await,
            false => Answer::of(&wire::EndTransactionResponse { status: Some(Status::ok()) }),
        }
    }

    async fn receive(&self, head: Parts, body: Bytes) -> Option<Answer> {
        let group = name(&first::<wire::ReceiveMessageRequest>(&body).group);
        let answer = self.forward(head, body).await?;
        for response in decode::<wire::ReceiveMessageResponse>(answer.body.clone()) {
            let Some(Received::Message(received)) = response.content else { continue };
            let mut traffic = self.traffic.lock();
            let delivery = traffic.deliver(PROTOCOL, &group, message(&received), false);
            let lease =
                received.system_properties.and_then(|it| it.invisible_duration).unwrap_or_default();
            traffic.keep(delivery.message.id.clone(), 0, delivery, Some(lease.to_ms()));
        }
        Some(answer)
    }

    async fn ack(&self, mut head: Parts, body: Bytes) -> Option<Answer> {
        let wire::AckMessageRequest { group, topic, entries } = first(&body);
        let take = |it: &wire::AckMessageEntry| {
            self.traffic.lock().take(&name(&group), &it.message_id, 0..1)
        };
        let deliveries = Vec::from_iter(entries.iter().flat_map(take));
        let fault = self.traffic.lock().commit(PROTOCOL, &deliveries, Commit::Ack);
        if fault.is_none() {
            return self.forward(head, body).await;
        }
        // Ending the leases has the effect of a lost ack, without the wait.
        head.uri =
            head.uri.to_string().replace("/AckMessage", "/ChangeInvisibleDuration").parse().ok()?;
        head.headers.remove(header::CONTENT_LENGTH);
        let mut response =
            wire::AckMessageResponse { status: Some(Status::ok()), entries: Vec::new() };
        for wire::AckMessageEntry { message_id, receipt_handle } in entries {
            let change = wire::ChangeInvisibleDurationRequest {
                group: group.clone(),
                topic: topic.clone(),
                receipt_handle: receipt_handle.clone(),
                invisible_duration: Some(wire::Duration { seconds: 1, nanos: 0 }),
                message_id: message_id.clone(),
            };
            self.forward(head.clone(), encode(&change)).await?;
            response.entries.push(wire::AckMessageResultEntry {
                message_id,
                receipt_handle,
                status: Some(Status::ok()),
            });
        }
        Answer::of(&response)
    }
}

async fn collect(stream: &mut RecvStream) -> Option<Bytes> {
    let mut whole = BytesMut::new();
    while let Some(chunk) = stream.data().await {
        let chunk = chunk.ok().filter(|_| whole.len() <= FRAME_BYTES_MAX)?;
        stream.flow_control().release_capacity(chunk.len()).ok()?;
        whole.extend_from_slice(&chunk);
    }
    Some(whole.freeze())
}

async fn copy(mut from: RecvStream, mut to: SendStream<Bytes>) -> Option<()> {
    while let Some(chunk) = from.data().await {
        let chunk = chunk.ok()?;
        to.reserve_capacity(1);
        while to.capacity() == 0 {
            poll_fn(|context| to.poll_capacity(context)).await?.ok()?;
        }
        from.flow_control().release_capacity(chunk.len()).ok()?;
        to.send_data(chunk, false).ok()?;
    }
    match from.trailers().await.ok()? {
        Some(trailers) => to.send_trailers(trailers).ok(),
        None => to.send_data(Bytes::new(), true).ok(),
    }
}

fn encode(message: &impl prost::Message) -> Bytes {
    [&[0][..], &(message.encoded_len() as u32).to_be_bytes(), &message.encode_to_vec()]
        .concat()
        .into()
}

fn decode<M: prost::Message + Default>(mut body: Bytes) -> impl Iterator<Item = M> {
    std::iter::from_fn(move || {
        let bytes = PREFIX_BYTES + u32::from_be_bytes(*body.get(1..)?.first_chunk()?) as usize;
        (bytes <= body.len()).then(|| M::decode(body.split_to(bytes).slice(PREFIX_BYTES..)).ok())?
    })
}

fn first<M: prost::Message + Default>(body: &Bytes) -> M {
    decode(body.clone()).next().unwrap_or_default()
}

fn name(resource: &Option<Resource>) -> String {
    resource.as_ref().map(raftmq_grpc::full_name).unwrap_or_default()
}

fn message(message: &wire::Message) -> Message {
    let system = message.system_properties.clone().unwrap_or_default();
    let is_half = system.message_type() == wire::MessageType::Transaction;
    Message {
        is_half,
        ..Message::new(&name(&message.topic), &system.message_id, system.keys, &message.body)
    }
}
