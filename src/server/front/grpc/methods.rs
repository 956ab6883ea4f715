//! The methods with one request and one response, by name. How a call arrives is left to a [`Transport`].
//!
//! Invariant: a request that was understood gets a response, which says what went wrong.

use std::sync::Arc;

use super::Front;
use super::call::Call;
use super::wire::{
    EndTransactionResponse, ForwardMessageToDeadLetterQueueResponse, HeartbeatRequest,
    HeartbeatResponse, NotifyClientTerminationRequest, NotifyClientTerminationResponse,
    QueryAssignmentResponse, QueryRouteResponse, RecallMessageResponse, SendMessageResponse,
    Status, SyncLiteSubscriptionResponse,
};

/// Holds the encoded request of one call.
pub trait Transport: Send {
    /// The encoded response.
    type Response;

    /// Decodes the request, lets `method` answer it, and encodes the response.
    fn answer<Q, A, R>(
        self,
        method: impl FnMut(Q) -> R + Send,
    ) -> impl Future<Output = Self::Response> + Send
    where
        Q: prost::Message + Default + 'static,
        A: prost::Message + Default + 'static,
        R: Future<Output = A> + Send + 'static;
}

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

fn answered<A: Refused>(outcome: Result<A, Status>) -> A {
    outcome.unwrap_or_else(A::refused)
}

/// Answers a call of the method with this name; none if there is no such method.
pub async fn unary<T: Transport>(
    front: Arc<Front>,
    call: Call,
    method: &str,
    transport: T,
) -> Option<T::Response> {
    macro_rules! method {
        (|$front:ident, $call:ident, $request:ident $(: $kind:ty)?| $answer:expr) => {{
            let method = move |$request $(: $kind)?| {
                let ($front, $call) = (Arc::clone(&front), call.clone());
                async move { $answer }
            };
            transport.answer(method).await
        }};
    }
    Some(match method {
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
        _ => return None,
    })
}
