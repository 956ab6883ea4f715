//! In-process calls for the simulation, which has no HTTP/2. They reach the same handlers as network calls.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use http::{HeaderMap, HeaderName, HeaderValue};
use prost::Message as _;

use super::FrontEnd;
use super::call::Call;
use super::limits::Method;
use super::methods;
use super::wire::{ReceiveMessageRequest, TelemetryCommand};

/// The encoded responses of a call. An error represents a non-OK gRPC status.
pub type Answers = BoxStream<'static, io::Result<Bytes>>;

impl FrontEnd {
    /// Calls a method, such as `SendMessage`, with one request. The stream of `Telemetry` stays open until it is
    /// dropped.
    ///
    /// # Errors
    /// When there is no such method, or the metadata or the request cannot be decoded.
    pub async fn call(
        self: Arc<FrontEnd>,
        method: &str,
        metadata: &[(&str, &str)],
        peer: SocketAddr,
        request: Bytes,
    ) -> io::Result<Answers> {
        let mut headers = HeaderMap::new();
        for (name, value) in metadata {
            let name = HeaderName::try_from(*name).map_err(io::Error::other)?;
            headers.insert(name, HeaderValue::try_from(*value).map_err(io::Error::other)?);
        }
        let unknown = || io::Error::other(format!("there is no method {method}"));
        let method = Method::named(method).ok_or_else(unknown)?;
        let call = Call::read(method.name, &headers, None, peer);
        match (method.name, self.identify(&call).await) {
            ("Telemetry", identified) => {
                identified.map_err(|status| io::Error::other(status.message))?;
                let commands = stream::once(ready(request)).chain(stream::pending()).boxed();
                let answers = self.telemetry(call, commands).map_err(io::Error::other)?;
                let encoded = |command: TelemetryCommand| command.encode_to_vec().into();
                Ok(answers.map(move |next| next.map(encoded).map_err(io::Error::other)).boxed())
            }
            (_, Err(status)) => Ok(stream::once(ready(Ok(methods::refusal(status)))).boxed()),
            ("ReceiveMessage", Ok(())) => {
                let request = match method.check(&request) {
                    Ok(()) => Ok(ReceiveMessageRequest::decode(request)?),
                    Err(status) => Err(status),
                };
                let messages = self.receive_message(call, request).await;
                Ok(messages.map(|message| Ok(message.encode_to_vec().into())).boxed())
            }
            (_, Ok(())) => {
                let answer = methods::unary(&self, &call, method, request).await;
                Ok(stream::once(ready(answer.map_err(io::Error::from))).boxed())
            }
        }
    }
}
