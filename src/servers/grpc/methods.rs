//! Dispatches unary RPCs by name. Requests are decoded and responses encoded here, independent of the transport.
//!
//! Invariant: every decodable request gets a response, whose status describes any failure.

use bytes::Bytes;
use prost::{DecodeError, Message};

use super::FrontEnd;
use super::call::Call;
use super::limits::Method;
use super::wire::{
    EndTransactionResponse, ForwardMessageToDeadLetterQueueResponse, HeartbeatRequest,
    HeartbeatResponse, NotifyClientTerminationRequest, NotifyClientTerminationResponse,
    QueryAssignmentResponse, QueryRouteResponse, RecallMessageResponse, SendMessageResponse,
    Status, SyncLiteSubscriptionResponse,
};

/// A response type that can be built from an error status alone.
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

fn answered<A: Refused>(outcome: Result<A, Status>) -> A {
    outcome.unwrap_or_else(A::refused)
}

/// Encodes a status-only response. It is valid for any method, because every response has the status as its first
/// field.
pub fn refusal(status: Status) -> Bytes {
    HeartbeatResponse { status: Some(status) }.encode_to_vec().into()
}

/// Handles a unary call from an authenticated client ([`FrontEnd::identify`]).
///
/// # Errors
/// When the request cannot be decoded.
pub async fn unary(
    front_end: &FrontEnd,
    call: &Call,
    method: &Method,
    encoded: Bytes,
) -> Result<Bytes, DecodeError> {
    if let Err(status) = method.check(&encoded) {
        return Ok(refusal(status));
    }
    macro_rules! method {
        (|$request:ident $(: $kind:ty)?| $answer:expr) => {{
            let $request $(: $kind)? = Message::decode(encoded)?;
            // Box each handler's future, so that a large one does not inflate the future of every call.
            Box::pin(async move { $answer }).await.encode_to_vec().into()
        }};
    }
    Ok(match method.name {
        "QueryRoute" => method!(|request| {
            let queues = front_end.query_route(call, request).await;
            answered(queues.map(|message_queues| QueryRouteResponse {
                status: Some(Status::ok()),
                message_queues,
            }))
        }),
        "Heartbeat" => method!(|_request: HeartbeatRequest| {
            front_end.clients.heard(&call.client_id);
            HeartbeatResponse { status: Some(Status::ok()) }
        }),
        "SendMessage" => {
            method!(|request| answered(front_end.send_message(call, request).await))
        }
        "EndTransaction" => method!(|request| {
            let ended = front_end.end_transaction(call, request).await;
            answered(ended.map(|()| EndTransactionResponse { status: Some(Status::ok()) }))
        }),
        "RecallMessage" => {
            method!(|request| answered(front_end.recall_message(call, request).await))
        }
        "QueryAssignment" => method!(|request| {
            let assignments = front_end.query_assignment(call, request).await;
            answered(assignments.map(|assignments| QueryAssignmentResponse {
                status: Some(Status::ok()),
                assignments,
            }))
        }),
        "AckMessage" => method!(|request| front_end.ack_message(call, request).await),
        "ChangeInvisibleDuration" => {
            method!(|request| front_end.change_invisible_duration(call, request).await)
        }
        "ForwardMessageToDeadLetterQueue" => {
            method!(|request| {
                let forwarded = front_end.forward_to_dead_letters(call, request).await;
                answered(forwarded.map(|()| ForwardMessageToDeadLetterQueueResponse {
                    status: Some(Status::ok()),
                }))
            })
        }
        "SyncLiteSubscription" => method!(|request| {
            let synced = front_end.sync_lite_subscription(call, request).await;
            answered(synced.map(|()| SyncLiteSubscriptionResponse { status: Some(Status::ok()) }))
        }),
        "NotifyClientTermination" => {
            method!(|_request: NotifyClientTerminationRequest| {
                let topics = front_end.clients.remove(&call.client_id);
                front_end.leave(topics);
                NotifyClientTerminationResponse { status: Some(Status::ok()) }
            })
        }
        name => unreachable!("{name} has a stream, and is not answered here"),
    })
}
