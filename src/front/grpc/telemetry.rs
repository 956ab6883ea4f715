//! The stream between a client and this front end. The client sends its settings and gets those that hold. This front
//! end asks producers for the outcome of transactions.
//!
//! Invariant: each of the client's settings gets exactly one answer, because the client waits for it.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use prost::Message as _;
use tokio::time::Duration;

use super::Front;
use super::call::Call;
use super::clients::OpenStream;
use super::limits::Method;
use super::route;
use super::wire::{Code, Command, Status, TelemetryCommand};

/// Why a stream ends. Clients get it as a status of gRPC.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{}", .0.message)]
    Refused(Status),
    #[error("too many clients are connected: try again later")]
    TooManyClients,
    #[error("no broker has answered: try again")]
    NoBroker,
}

impl From<Status> for Failure {
    fn from(status: Status) -> Failure {
        Failure::Refused(status)
    }
}

/// The answers and questions of this front end.
pub type Commands = BoxStream<'static, Result<TelemetryCommand, Failure>>;

/// An open stream. It ends when this is dropped.
struct Session {
    front: Arc<Front>,
    call: Call,
    /// The client's encoded commands.
    commands: BoxStream<'static, Bytes>,
    stream: OpenStream,
    has_ended: bool,
}

impl Drop for Session {
    fn drop(&mut self) {
        let topics = self.front.clients.disconnect(&self.stream);
        self.front.leave(topics);
    }
}

impl Front {
    /// Opens a stream.
    ///
    /// # Errors
    /// When the client has no id, or there are too many clients.
    pub(super) fn telemetry(
        self: Arc<Front>,
        call: Call,
        commands: BoxStream<'static, Bytes>,
    ) -> Result<Commands, Failure> {
        let id = call.client_id()?;
        let stream = self.clients.connect(id).ok_or(Failure::TooManyClients)?;
        let session = Session { front: self, call, commands, stream, has_ended: false };
        Ok(Box::pin(stream::unfold(session, |mut session| async move {
            let next = session.next().await?;
            session.has_ended = next.is_err();
            Some((next, session))
        })))
    }
}

impl Session {
    /// The next command for the client. None if the stream has ended.
    async fn next(&mut self) -> Option<Result<TelemetryCommand, Failure>> {
        if self.has_ended {
            return None;
        }
        loop {
            tokio::select! {
                biased;
                () = self.front.stopped() => return None,
                question = self.stream.questions.recv() => {
                    if let Some(permitted) = self.permitted(question?).await {
                        return Some(permitted);
                    }
                }
                encoded = self.commands.next() => {
                    let encoded = encoded?;
                    if let Err(status) = Method::named("Telemetry")?.check(&encoded) {
                        return Some(Err(status.into()));
                    }
                    // The stream ends at a command that cannot be decoded.
                    let answer = self.answer(TelemetryCommand::decode(encoded).ok()?).await;
                    if let Some(answer) = answer {
                        return Some(answer);
                    }
                }
            }
        }
    }

    /// A question for the client, if the client may still have the half message in it. A stream outlasts rights and
    /// passwords, so it ends at a refusal, and the client signs a new one.
    async fn permitted(
        &mut self,
        question: TelemetryCommand,
    ) -> Option<Result<TelemetryCommand, Failure>> {
        let Some(Command::RecoverOrphanedTransaction(asked)) = &question.command else {
            return Some(Ok(question));
        };
        let topic = route::full_name(asked.message.as_ref()?.topic.as_ref()?);
        match self.front.may_send(&self.call, &topic).await {
            Ok(()) => Some(Ok(question)),
            Err(status) if matches!(status.code(), Code::Unauthorized | Code::Forbidden) => {
                Some(Err(status.into()))
            }
            // No broker can tell at the moment. The transaction is checked again.
            Err(_) => None,
        }
    }

    /// The answer to the client's command, if it gets one.
    async fn answer(
        &mut self,
        command: TelemetryCommand,
    ) -> Option<Result<TelemetryCommand, Failure>> {
        self.front.clients.heard(&self.call.client_id);
        // The other commands are answers to questions that this front end does not ask.
        let Some(Command::Settings(settings)) = command.command else { return None };
        // The call itself has no deadline, because the stream stays open.
        let settled = tokio::time::timeout(SETTLE_MAX, self.front.settle(&self.call, settings));
        Some(match settled.await {
            Ok(Ok(settings)) => Ok(TelemetryCommand {
                status: Some(Status::ok()),
                command: Some(Command::Settings(settings)),
            }),
            Ok(Err(status)) => Err(status.into()),
            Err(_) => Err(Failure::NoBroker),
        })
    }
}

/// Clients wait at most 3 s for their settings.
const SETTLE_MAX: Duration = Duration::from_millis(2_500);
