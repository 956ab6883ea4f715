//! Serves calls over HTTP/2: authenticates the caller, reads the request, runs the handler, and writes the response.
//!
//! Invariant: a decodable call ends with gRPC status OK, and reports any failure in its response body. On any other
//! gRPC status, clients retry or isolate this server. The request body of an unauthenticated caller is never read.

use std::convert::Infallible;
use std::future::ready;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use http::{Request, Response};
use hyper::body::Incoming;
use prost::{DecodeError, Message};
use tonic::body::Body;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::{Grpc, ServerStreamingService, StreamingService, UnaryService};
use tonic::{Code, Status as Failure, Streaming};

use super::Front;
use super::call::Call;
use super::intake::Reservation;
use super::limits::Method;
use super::wire::{self, ReceiveMessageResponse, SERVICE, Status, TelemetryCommand};
use super::{methods, telemetry};

/// An empty gRPC frame: uncompressed, with length zero.
const EMPTY_REQUEST: &str = "\0\0\0\0\0";

/// Initial size of the codec buffers, which grow on demand. Tonic's default of two 8 KiB buffers per call is far more
/// than most calls need.
const BUFFER_BYTES: usize = 256;
/// Flush threshold for a stream's buffered responses, the same as tonic's default.
const GATHERED_BYTES: usize = 32 << 10;

type Responses<T> = BoxStream<'static, Result<T, Failure>>;
type Outcome<T> = Pin<Box<dyn Future<Output = Result<tonic::Response<T>, Failure>> + Send>>;

/// A codec that leaves requests encoded, so that their limits can be checked first. The wrapped function encodes a
/// response.
struct Undecoded<A>(fn(A, &mut EncodeBuf<'_>));

impl<A: Send + 'static> Codec for Undecoded<A> {
    type Encode = A;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Undecoded(self.0)
    }

    fn decoder(&mut self) -> Self {
        Undecoded(self.0)
    }
}

impl<A> Encoder for Undecoded<A> {
    type Item = A;
    type Error = Failure;

    fn encode(&mut self, response: A, buffer: &mut EncodeBuf<'_>) -> Result<(), Failure> {
        self.0(response, buffer);
        Ok(())
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, GATHERED_BYTES)
    }
}

impl<A> Decoder for Undecoded<A> {
    type Item = Bytes;
    type Error = Failure;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Failure> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, GATHERED_BYTES)
    }
}

/// Serves a method whose responses are encoded already.
fn of_bytes(method: &Method) -> Grpc<Undecoded<Bytes>> {
    let codec = Undecoded(|response: Bytes, buffer| buffer.put_slice(&response));
    Grpc::new(codec).max_decoding_message_size(method.request_bytes_max)
}

/// Serves a method with a stream of responses.
fn of_messages<A: Message + 'static>(method: &Method) -> Grpc<Undecoded<A>> {
    let codec = Undecoded(|response: A, buffer| response.encode(buffer).expect("the buffer grows"));
    Grpc::new(codec).max_decoding_message_size(method.request_bytes_max)
}

/// An authenticated call.
#[derive(Clone)]
struct Admitted {
    front: Arc<Front>,
    call: Arc<Call>,
    method: &'static Method,
}

impl UnaryService<Bytes> for Admitted {
    type Response = Bytes;
    type Future = Outcome<Bytes>;

    fn call(&mut self, request: tonic::Request<Bytes>) -> Self::Future {
        let Admitted { front, call, method } = self.clone();
        Box::pin(async move {
            let answer = methods::unary(&front, &call, method, request.into_inner()).await;
            answer.map(tonic::Response::new).map_err(malformed)
        })
    }
}

/// Serves the bidirectional `Telemetry` stream.
impl StreamingService<Bytes> for Admitted {
    type Response = TelemetryCommand;
    type ResponseStream = Responses<TelemetryCommand>;
    type Future = Outcome<Self::ResponseStream>;

    fn call(&mut self, request: tonic::Request<Streaming<Bytes>>) -> Self::Future {
        let Admitted { front, call, .. } = self.clone();
        // The stream ends at a command that cannot be read.
        let commands = request.into_inner().scan((), |(), command| ready(command.ok())).boxed();
        Box::pin(async move {
            let answers = front.telemetry(Call::clone(&call), commands).map_err(failure)?;
            Ok(tonic::Response::new(answers.map_err(failure).boxed()))
        })
    }
}

/// Serves the server-streaming `ReceiveMessage` method.
impl ServerStreamingService<Bytes> for Admitted {
    type Response = ReceiveMessageResponse;
    type ResponseStream = Responses<ReceiveMessageResponse>;
    type Future = Outcome<Self::ResponseStream>;

    fn call(&mut self, request: tonic::Request<Bytes>) -> Self::Future {
        let Admitted { front, call, method } = self.clone();
        let encoded = request.into_inner();
        Box::pin(async move {
            let request = match method.check(&encoded) {
                Ok(()) => Ok(Message::decode(encoded).map_err(malformed)?),
                Err(status) => Err(status),
            };
            let messages = front.receive_message(Call::clone(&call), request).await;
            Ok(tonic::Response::new(messages.map(Ok).boxed()))
        })
    }
}

/// A handler that ignores the request and responds with a fixed status.
struct Refused(Status);

impl UnaryService<Bytes> for Refused {
    type Response = Bytes;
    type Future = Outcome<Bytes>;

    fn call(&mut self, _: tonic::Request<Bytes>) -> Self::Future {
        Box::pin(ready(Ok(tonic::Response::new(methods::refusal(self.0.clone())))))
    }
}

fn malformed(error: DecodeError) -> Failure {
    Failure::internal(error.to_string())
}

fn failure(reason: telemetry::Failure) -> Failure {
    let code = match &reason {
        telemetry::Failure::Refused(status) => match wire::Code::try_from(status.code) {
            Ok(wire::Code::Unauthorized) => Code::Unauthenticated,
            Ok(wire::Code::Forbidden) => Code::PermissionDenied,
            Ok(wire::Code::ProxyTimeout) => Code::Unavailable,
            _ => Code::InvalidArgument,
        },
        telemetry::Failure::TooManyClients => Code::ResourceExhausted,
        telemetry::Failure::NoBroker => Code::Unavailable,
    };
    Failure::new(code, reason.to_string())
}

/// Handles a call from `peer`.
pub async fn answer(
    front: Arc<Front>,
    request: Request<Incoming>,
    peer: SocketAddr,
) -> Result<Response<Body>, Infallible> {
    let authority = request.uri().authority().map(http::uri::Authority::as_str);
    let call = Arc::new(Call::read(request.headers(), authority, peer));
    let Some(method) = request.uri().path().strip_prefix(SERVICE).and_then(Method::named) else {
        return Ok(Failure::unimplemented("this server does not have the method").into_http());
    };
    let identified = front.identify(&call).await;
    // The memory reservation is held until the response is ready.
    let share = Reservation::of(&front.intake);
    let admitted = Admitted { front, call, method };
    Ok(match (method.name, identified) {
        ("Telemetry", Ok(())) => of_messages(method).streaming(admitted, request).await,
        ("Telemetry", Err(status)) => failure(status.into()).into_http(),
        ("ReceiveMessage", Ok(())) => {
            let request = request.map(|body| share.count(body));
            of_messages(method).server_streaming(admitted, request).await
        }
        (_, Ok(())) => {
            of_bytes(method).unary(admitted, request.map(|body| share.count(body))).await
        }
        (_, Err(status)) => {
            of_bytes(method).unary(Refused(status), request.map(|_| EMPTY_REQUEST.to_owned())).await
        }
    })
}
