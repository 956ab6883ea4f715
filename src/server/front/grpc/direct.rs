//! Calls without HTTP/2, which the simulation does not have. They reach the same methods as calls to the port.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use http::{HeaderMap, HeaderName, HeaderValue};
use prost::Message as _;

use super::Front;
use super::call::Call;
use super::methods::{self, Transport};
use super::wire::{ReceiveMessageRequest, TelemetryCommand};

/// The encoded responses of a call. An error stands for a status of gRPC other than success.
pub type Answers = BoxStream<'static, io::Result<Bytes>>;

/// The encoded request of a call.
struct Encoded(Bytes);

impl Transport for Encoded {
    type Response = io::Result<Bytes>;

    async fn answer<Q, A, R>(self, mut method: impl FnMut(Q) -> R + Send) -> io::Result<Bytes>
    where
        Q: prost::Message + Default + 'static,
        A: prost::Message + Default + 'static,
        R: Future<Output = A> + Send + 'static,
    {
        let request = Q::decode(self.0)?;
        Ok(Box::pin(method(request)).await.encode_to_vec().into())
    }
}

impl Front {
    /// Calls a method, such as `SendMessage`, with one request. The stream of `Telemetry` stays open until it is
    /// dropped.
    ///
    /// # Errors
    /// When there is no such method, or the metadata or the request cannot be decoded.
    pub async fn call(
        self: Arc<Front>,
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
        let call = Call::read(&headers, None, peer);
        match method {
            "ReceiveMessage" => {
                let messages = self.receive_message(call, ReceiveMessageRequest::decode(request)?);
                Ok(messages.await.map(|message| Ok(message.encode_to_vec().into())).boxed())
            }
            "Telemetry" => {
                let first = stream::once(ready(TelemetryCommand::decode(request)?));
                let commands = first.chain(stream::pending()).boxed();
                let answers = self.telemetry(call, commands).map_err(io::Error::other)?;
                let encoded = |command: TelemetryCommand| command.encode_to_vec().into();
                Ok(answers.map(move |next| next.map(encoded).map_err(io::Error::other)).boxed())
            }
            unary => {
                let answer = methods::unary(self, call, unary, Encoded(request)).await;
                let unknown = || io::Error::other(format!("there is no method {unary}"));
                Ok(stream::once(ready(answer.ok_or_else(unknown)?)).boxed())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Options;
    use super::super::wire::{Code, HeartbeatResponse};
    use super::*;

    #[tokio::test]
    async fn a_method_answers_and_an_unknown_one_fails() {
        let options = Options {
            name_servers: vec!["127.0.0.1:1".to_owned()],
            instance: "direct".to_owned(),
            body_bytes_max: 1,
            connections_max: 1,
        };
        let (front, peer) = (Front::start(options).await.unwrap(), ([127, 0, 0, 1], 1).into());
        let call = |method| Arc::clone(&front).call(method, &[], peer, Bytes::new());
        let answer = call("Heartbeat").await.unwrap().next().await.unwrap().unwrap();
        assert_eq!(
            HeartbeatResponse::decode(answer).unwrap().status.unwrap().code,
            Code::Ok as i32
        );
        assert!(call("Heartbeet").await.is_err());
    }
}
