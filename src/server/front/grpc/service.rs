//! Finds the method of a call, decodes the request, and encodes the response.
//!
//! Invariant: a call that was understood ends with the status of gRPC for success, and says in its response what went
//! wrong. Clients repeat calls, or isolate this server, if they get another status of gRPC.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use http::{Request, Response};
use hyper::body::Incoming;
use tonic::body::Body;
use tonic::server::{Grpc, ServerStreamingService, StreamingService, UnaryService};
use tonic::{Status as Failure, Streaming};
use tonic_prost::ProstCodec;

use super::Front;
use super::call::Call;
use super::consume::Messages;
use super::intake::Share;
use super::telemetry::Commands;
use super::wire::{
    EndTransactionResponse, ForwardMessageToDeadLetterQueueResponse, HeartbeatRequest,
    HeartbeatResponse, NotifyClientTerminationRequest, NotifyClientTerminationResponse,
    QueryAssignmentResponse, QueryRouteResponse, RecallMessageResponse, ReceiveMessageRequest,
    ReceiveMessageResponse, SERVICE, SendMessageResponse, Status, SyncLiteSubscriptionResponse,
    TelemetryCommand,
};

/// The largest request: a message of the largest size that brokers take, with its properties.
const REQUEST_BYTES_MAX: usize = 17 << 20;
/// The largest command of a client's stream.
const COMMAND_BYTES_MAX: usize = 1 << 20;

type Outcome<T> = Pin<Box<dyn Future<Output = Result<tonic::Response<T>, Failure>> + Send>>;

/// A response that has a status and can consist of nothing else.
trait Refused: Default {
    fn refused(status: Status) -> Self;
}

macro_rules! refused {
    ($($response:ident),*) => {$(
        impl Refused for $response {
            #[allow(clippy::needless_update, reason = "some responses have only a status")]
            fn refused(status: Status) -> Self {
                Self { status: Some(status), ..Self::default() }
            }
        }
    )*};
}
refused!(
    EndTransactionResponse,
    ForwardMessageToDeadLetterQueueResponse,
    QueryAssignmentResponse,
    QueryRouteResponse,
    RecallMessageResponse,
    SendMessageResponse,
    SyncLiteSubscriptionResponse
);

/// A method with one request and one response.
struct Unary<F>(F);

impl<F, R, Q, A> UnaryService<Q> for Unary<F>
where
    F: FnMut(Q) -> R,
    R: Future<Output = A> + Send + 'static,
{
    type Response = A;
    type Future = Outcome<A>;

    fn call(&mut self, request: tonic::Request<Q>) -> Self::Future {
        // The future of a method may be large. In a box it is not copied again.
        let answer = Box::pin((self.0)(request.into_inner()));
        Box::pin(async move { Ok(tonic::Response::new(answer.await)) })
    }
}

/// The method with a stream in each direction.
struct Telemetry {
    front: Arc<Front>,
    call: Call,
}

impl StreamingService<TelemetryCommand> for Telemetry {
    type Response = TelemetryCommand;
    type ResponseStream = Commands;
    type Future = Outcome<Commands>;

    fn call(&mut self, request: tonic::Request<Streaming<TelemetryCommand>>) -> Self::Future {
        let (front, call) = (Arc::clone(&self.front), self.call.clone());
        let commands = request.into_inner();
        Box::pin(async move { front.telemetry(call, commands).map(tonic::Response::new) })
    }
}

/// The method that answers with a stream of messages.
struct Receive {
    front: Arc<Front>,
    call: Call,
}

impl ServerStreamingService<ReceiveMessageRequest> for Receive {
    type Response = ReceiveMessageResponse;
    type ResponseStream = Messages;
    type Future = Outcome<Messages>;

    fn call(&mut self, request: tonic::Request<ReceiveMessageRequest>) -> Self::Future {
        let (front, call) = (Arc::clone(&self.front), self.call.clone());
        let request = request.into_inner();
        Box::pin(
            async move { Ok(tonic::Response::new(front.receive_message(call, request).await)) },
        )
    }
}

/// Answers with a method whose outcome is a response or a refusal.
async fn unary<Q, A, R>(
    share: &Arc<Share>,
    request: Request<Incoming>,
    method: impl FnMut(Q) -> R + Send,
) -> Response<Body>
where
    Q: prost::Message + Default + 'static,
    A: prost::Message + Default + 'static,
    R: Future<Output = A> + Send + 'static,
{
    let codec = ProstCodec::<A, Q>::default();
    let mut server = Grpc::new(codec).max_decoding_message_size(REQUEST_BYTES_MAX);
    server.unary(Unary(method), request.map(|body| share.count(body))).await
}

fn answered<A: Refused>(outcome: Result<A, Status>) -> A {
    outcome.unwrap_or_else(A::refused)
}

/// Answers a call from `peer`.
pub async fn answer(
    front: Arc<Front>,
    request: Request<Incoming>,
    peer: SocketAddr,
) -> Result<Response<Body>, Infallible> {
    let authority = request.uri().authority().map(http::uri::Authority::as_str);
    let call = Call::read(request.headers(), authority, peer);
    let method = request.uri().path().strip_prefix(SERVICE).unwrap_or_default().to_owned();
    // It is dropped after the answer.
    let share = Share::of(&front.intake);
    // Each method is called once, so it may take what it needs.
    macro_rules! method {
        (|$front:ident, $call:ident, $request:ident $(: $kind:ty)?| $answer:expr) => {{
            unary(&share, request, move |$request $(: $kind)?| {
                let ($front, $call) = (Arc::clone(&front), call.clone());
                async move { $answer }
            })
            .await
        }};
    }
    Ok(match method.as_str() {
        "QueryRoute" => method!(|front, call, request| {
            let queues = front.query_route(&call, request).await;
            answered(queues.map(|message_queues| QueryRouteResponse {
                status: Some(Status::ok()),
                message_queues,
            }))
        }),
        "Heartbeat" => method!(|front, call, _request: HeartbeatRequest| {
            front.clients.heard(&call.client_id);
            HeartbeatResponse { status: Some(Status::ok()) }
        }),
        "SendMessage" => {
            method!(|front, call, request| answered(front.send_message(&call, request).await))
        }
        "EndTransaction" => method!(|front, call, request| {
            let ended = front.end_transaction(&call, request).await;
            answered(ended.map(|()| EndTransactionResponse { status: Some(Status::ok()) }))
        }),
        "RecallMessage" => {
            method!(|front, call, request| answered(front.recall_message(&call, request).await))
        }
        "QueryAssignment" => method!(|front, call, request| {
            let assignments = front.query_assignment(&call, request).await;
            answered(assignments.map(|assignments| QueryAssignmentResponse {
                status: Some(Status::ok()),
                assignments,
            }))
        }),
        "ReceiveMessage" => {
            let codec = ProstCodec::<ReceiveMessageResponse, ReceiveMessageRequest>::default();
            Grpc::new(codec).server_streaming(Receive { front, call }, request).await
        }
        "AckMessage" => method!(|front, call, request| front.ack_message(&call, request).await),
        "ChangeInvisibleDuration" => method!(|front, call, request| {
            front.change_invisible_duration(&call, request).await
        }),
        "ForwardMessageToDeadLetterQueue" => {
            method!(|front, call, request| {
                let forwarded = front.forward_to_dead_letters(&call, request).await;
                answered(forwarded.map(|()| ForwardMessageToDeadLetterQueueResponse {
                    status: Some(Status::ok()),
                }))
            })
        }
        "SyncLiteSubscription" => method!(|front, call, request| {
            let synced = front.sync_lite_subscription(&call, request).await;
            answered(synced.map(|()| SyncLiteSubscriptionResponse { status: Some(Status::ok()) }))
        }),
        "NotifyClientTermination" => {
            method!(|front, call, _request: NotifyClientTerminationRequest| {
                let topics = front.clients.remove(&call.client_id);
                front.leave(topics);
                NotifyClientTerminationResponse { status: Some(Status::ok()) }
            })
        }
        "Telemetry" => {
            let codec = ProstCodec::<TelemetryCommand, TelemetryCommand>::default();
            let mut server = Grpc::new(codec).max_decoding_message_size(COMMAND_BYTES_MAX);
            server.streaming(Telemetry { front, call }, request).await
        }
        _ => Failure::unimplemented("this server does not have the method").into_http(),
    })
}
