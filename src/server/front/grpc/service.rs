//! Calls over HTTP/2: decodes the request, has the method answer it, and encodes the response.
//!
//! Invariant: a call that was understood ends with the status of gRPC for success, and says in its response what went
//! wrong. Clients repeat calls, or isolate this server, if they get another status of gRPC.

use std::convert::Infallible;
use std::future::ready;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use http::{Request, Response};
use hyper::body::Incoming;
use tonic::body::Body;
use tonic::server::{Grpc, ServerStreamingService, StreamingService, UnaryService};
use tonic::{Code, Status as Failure, Streaming};
use tonic_prost::ProstCodec;

use super::Front;
use super::call::Call;
use super::intake::Share;
use super::methods::{self, Transport};
use super::telemetry;
use super::wire::{ReceiveMessageRequest, ReceiveMessageResponse, SERVICE, TelemetryCommand};

/// The largest request: a message of the largest size that brokers take, with its properties.
const REQUEST_BYTES_MAX: usize = 17 << 20;
/// The largest command of a client's stream.
const COMMAND_BYTES_MAX: usize = 1 << 20;

type Responses<T> = BoxStream<'static, Result<T, Failure>>;
type Outcome<T> = Pin<Box<dyn Future<Output = Result<tonic::Response<T>, Failure>> + Send>>;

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
    type ResponseStream = Responses<TelemetryCommand>;
    type Future = Outcome<Self::ResponseStream>;

    fn call(&mut self, request: tonic::Request<Streaming<TelemetryCommand>>) -> Self::Future {
        let (front, call) = (Arc::clone(&self.front), self.call.clone());
        // The stream ends at a command that cannot be decoded.
        let commands = request.into_inner().scan((), |(), command| ready(command.ok())).boxed();
        Box::pin(async move {
            let answers = front.telemetry(call, commands).map_err(failure)?;
            Ok(tonic::Response::new(answers.map_err(failure).boxed()))
        })
    }
}

/// The method that answers with a stream of messages.
struct Receive {
    front: Arc<Front>,
    call: Call,
}

impl ServerStreamingService<ReceiveMessageRequest> for Receive {
    type Response = ReceiveMessageResponse;
    type ResponseStream = Responses<ReceiveMessageResponse>;
    type Future = Outcome<Self::ResponseStream>;

    fn call(&mut self, request: tonic::Request<ReceiveMessageRequest>) -> Self::Future {
        let (front, call) = (Arc::clone(&self.front), self.call.clone());
        let request = request.into_inner();
        Box::pin(async move {
            let messages = front.receive_message(call, request).await;
            Ok(tonic::Response::new(messages.map(Ok).boxed()))
        })
    }
}

/// The request of a call, whose bytes count against the memory of all calls.
struct Http2<'a> {
    share: &'a Arc<Share>,
    request: Request<Incoming>,
}

impl Transport for Http2<'_> {
    type Response = Response<Body>;

    async fn answer<Q, A, R>(self, method: impl FnMut(Q) -> R + Send) -> Response<Body>
    where
        Q: prost::Message + Default + 'static,
        A: prost::Message + Default + 'static,
        R: Future<Output = A> + Send + 'static,
    {
        let codec = ProstCodec::<A, Q>::default();
        let mut server = Grpc::new(codec).max_decoding_message_size(REQUEST_BYTES_MAX);
        server.unary(Unary(method), self.request.map(|body| self.share.count(body))).await
    }
}

fn failure(reason: telemetry::Failure) -> Failure {
    let code = match reason {
        telemetry::Failure::InvalidArgument(_) => Code::InvalidArgument,
        telemetry::Failure::TooManyClients => Code::ResourceExhausted,
        telemetry::Failure::NoBroker => Code::Unavailable,
    };
    Failure::new(code, reason.to_string())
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
    Ok(match method.as_str() {
        "ReceiveMessage" => {
            let codec = ProstCodec::<ReceiveMessageResponse, ReceiveMessageRequest>::default();
            Grpc::new(codec).server_streaming(Receive { front, call }, request).await
        }
        "Telemetry" => {
            let codec = ProstCodec::<TelemetryCommand, TelemetryCommand>::default();
            let mut server = Grpc::new(codec).max_decoding_message_size(COMMAND_BYTES_MAX);
            server.streaming(Telemetry { front, call }, request).await
        }
        unary => {
            // It is dropped after the answer.
            let share = Share::of(&front.intake);
            let answer = methods::unary(front, call, unary, Http2 { share: &share, request }).await;
            answer.unwrap_or_else(|| {
                Failure::unimplemented("this server does not have the method").into_http()
            })
        }
    })
}
