//! Serves calls over HTTP/2: authenticates the caller, reads the request, runs the handler, and writes the response.
//!
//! Invariant: a decodable call ends with gRPC status OK, and reports any failure in its response body. On any other
//! gRPC status, clients retry or isolate this server. The request body of an unauthenticated caller is never read.

use std::future::ready;
use std::marker::PhantomData;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use futures_util::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response};
use http_body_util::StreamBody;
use hyper::body::{Frame, Incoming};
use prost::{DecodeError, Message};
use tonic::body::Body;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::server::{Grpc, ServerStreamingService, StreamingService};
use tonic::{Code, Status as Failure, Streaming};

use super::FrontEnd;
use super::call::Call;
use super::limits::Method;
use super::memory_budget::Reservation;
use super::wire::{self, ReceiveMessageResponse, SERVICE, TelemetryCommand};
use super::{methods, telemetry};

static ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
static STATUS: HeaderName = HeaderName::from_static("grpc-status");
/// The first byte of a message's frame, if the message is not compressed.
const UNCOMPRESSED: u8 = 0;
/// Initial size of the codec buffers, which grow on demand. Tonic's default of two 8 KiB buffers per call is far more
/// than most calls need.
const BUFFER_BYTES: usize = 256;
/// Flush threshold for a stream's buffered responses, the same as tonic's default.
const GATHERED_BYTES: usize = 32 << 10;

type Responses<T> = BoxStream<'static, Result<T, Failure>>;
type Outcome<T> = Pin<Box<dyn Future<Output = Result<tonic::Response<T>, Failure>> + Send>>;

/// A codec that leaves requests encoded, so that their limits can be checked first. Responses have the type `A`.
struct Undecoded<A>(PhantomData<A>);

impl<A: Message + 'static> Codec for Undecoded<A> {
    type Encode = A;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Undecoded(PhantomData)
    }

    fn decoder(&mut self) -> Self {
        Undecoded(PhantomData)
    }
}

impl<A: Message> Encoder for Undecoded<A> {
    type Item = A;
    type Error = Failure;

    fn encode(&mut self, response: A, buffer: &mut EncodeBuf<'_>) -> Result<(), Failure> {
        response.encode(buffer).expect("the buffer grows");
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

/// Serves a method with a stream of responses.
fn of_messages<A: Message + 'static>(method: &Method) -> Grpc<Undecoded<A>> {
    Grpc::new(Undecoded(PhantomData)).max_decoding_message_size(method.request_bytes_max)
}

/// An authenticated call.
#[derive(Clone)]
struct Admitted {
    front_end: Arc<FrontEnd>,
    call: Call,
    method: &'static Method,
}

/// Serves the bidirectional `Telemetry` stream.
impl StreamingService<Bytes> for Admitted {
    type Response = TelemetryCommand;
    type ResponseStream = Responses<TelemetryCommand>;
    type Future = Outcome<Self::ResponseStream>;

    fn call(&mut self, request: tonic::Request<Streaming<Bytes>>) -> Self::Future {
        let Admitted { front_end, call, .. } = self.clone();
        // The stream ends at a command that cannot be read.
        let commands = request.into_inner().scan((), |(), command| ready(command.ok())).boxed();
        Box::pin(async move {
            let answers = front_end.telemetry(call, commands).map_err(failure)?;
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
        let Admitted { front_end, call, method } = self.clone();
        let encoded = request.into_inner();
        Box::pin(async move {
            let request = match method.check(&encoded) {
                Ok(()) => Ok(Message::decode(encoded).map_err(malformed)?),
                Err(status) => Err(status),
            };
            let messages = front_end.receive_message(call, request).await;
            Ok(tonic::Response::new(messages.map(Ok).boxed()))
        })
    }
}

/// Reads the request of a unary call.
async fn unary_request<B>(body: B, bytes_max: usize) -> Result<Bytes, Failure>
where
    B: hyper::body::Body<Error = Failure> + Send + 'static,
{
    let mut messages =
        Streaming::new_request(Undecoded::<()>(PhantomData), body, None, Some(bytes_max));
    match (messages.message().await?, messages.message().await?) {
        (Some(request), None) => Ok(request),
        _ => Err(Failure::internal("a unary call needs exactly one request message")),
    }
}

/// Builds a response with one encoded message and the gRPC status OK. Tonic's server would encode it as a stream, at a
/// higher cost per call.
fn unary_response(message: Bytes) -> Response<Body> {
    let length = u32::try_from(message.len()).expect("a response is far shorter than 4 GiB");
    let framed = [&[UNCOMPRESSED][..], &length.to_be_bytes(), &message].concat();
    let trailers = HeaderMap::from_iter([(STATUS.clone(), HeaderValue::from_static("0"))]);
    let frames = [Frame::data(Bytes::from(framed)), Frame::trailers(trailers)];
    let mut response =
        Response::new(Body::new(StreamBody::new(stream::iter(frames).map(Ok::<_, !>))));
    response.headers_mut().insert(CONTENT_TYPE, tonic::metadata::GRPC_CONTENT_TYPE);
    response
}

fn compression_unsupported() -> Response<Body> {
    let mut response =
        Failure::unimplemented("calls cannot be compressed: turn it off in the client").into_http();
    response.headers_mut().insert("grpc-accept-encoding", HeaderValue::from_static("identity"));
    response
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
    front_end: Arc<FrontEnd>,
    request: Request<Incoming>,
    peer: SocketAddr,
) -> Result<Response<Body>, !> {
    let Some(method) = request.uri().path().strip_prefix(SERVICE).and_then(Method::named) else {
        return Ok(Failure::unimplemented("this server does not have the method").into_http());
    };
    if request.headers().get(&ENCODING).is_some_and(|encoding| encoding != "identity") {
        return Ok(compression_unsupported());
    }
    let authority = request.uri().authority().map(http::uri::Authority::as_str);
    let call = Call::read(method.name, request.headers(), authority, peer);
    let identified = front_end.identify(&call).await;
    // The memory reservation is held until the response is ready.
    let share = Reservation::of(&front_end.memory_budget);
    // The futures of streaming calls are boxed, so that they do not enlarge that of a unary call.
    Ok(match (method.name, identified) {
        ("Telemetry", Ok(())) => {
            Box::pin(of_messages(method).streaming(Admitted { front_end, call, method }, request))
                .await
        }
        ("Telemetry", Err(status)) => failure(status.into()).into_http(),
        ("ReceiveMessage", Ok(())) => {
            let request = request.map(|body| share.count(body));
            Box::pin(
                of_messages(method).server_streaming(Admitted { front_end, call, method }, request),
            )
            .await
        }
        (_, Ok(())) => {
            let body = share.count(request.into_body());
            let answer = match unary_request(body, method.request_bytes_max).await {
                Ok(request) => {
                    methods::unary(&front_end, &call, method, request).await.map_err(malformed)
                }
                Err(failure) => Err(failure),
            };
            answer.map_or_else(Failure::into_http, unary_response)
        }
        (_, Err(status)) => unary_response(methods::refusal(status)),
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    #[tokio::test]
    async fn a_unary_grpc_request_is_rejected_if_oversized_or_not_exactly_one_message() {
        let read = async |body: &'static str| {
            unary_request(Body::new(body.to_owned()), 2).await.map_err(|it| it.code())
        };
        assert_eq!(read("\0\0\0\0\x02ab").await.unwrap(), "ab");
        assert_eq!(read("\0\0\0\0\x03abc").await, Err(Code::OutOfRange));
        for bad in
            ["", "\0\0\0\0\x02a", "\0\0\0\0\x01ab", "\0\0\0\0\0\0\0\0\0\0", "\x01\0\0\0\x01a"]
        {
            assert_eq!(read(bad).await, Err(Code::Internal), "{bad:?}");
        }
    }

    #[tokio::test]
    async fn a_unary_grpc_response_has_one_length_prefixed_message_and_an_ok_trailer() {
        let (head, body) = unary_response(Bytes::from("ab")).into_parts();
        assert_eq!(head.headers[CONTENT_TYPE], "application/grpc");
        let body = body.collect().await.unwrap();
        assert_eq!(body.trailers().unwrap()["grpc-status"], "0");
        assert_eq!(body.to_bytes(), "\0\0\0\0\x02ab");
    }
}
