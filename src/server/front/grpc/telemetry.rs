//! The stream between a client and this front end. The client sends its settings and gets those that hold. This front
//! end asks producers for the outcome of transactions.
//!
//! Invariant: each of the client's settings gets exactly one answer, because the client waits for it.

use std::sync::Arc;

use futures_util::stream::{self, BoxStream, StreamExt as _};
use tokio::time::Duration;

use super::Front;
use super::call::Call;
use super::clients::OpenStream;
use super::wire::{Command, Status, TelemetryCommand};

/// Why a stream ends. Clients get it as a status of gRPC.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    #[error("{0}")]
    InvalidArgument(String),
    #[error("too many clients are connected: try again later")]
    TooManyClients,
    #[error("no broker has answered: try again")]
    NoBroker,
}

/// The answers and questions of this front end.
pub type Commands = BoxStream<'static, Result<TelemetryCommand, Failure>>;

/// An open stream. It ends when this is dropped.
struct Session {
    front: Arc<Front>,
    call: Call,
    commands: BoxStream<'static, TelemetryCommand>,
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
        commands: BoxStream<'static, TelemetryCommand>,
    ) -> Result<Commands, Failure> {
        let id = call.client_id().map_err(|status| Failure::InvalidArgument(status.message))?;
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
                question = self.stream.questions.recv() => return question.map(Ok),
                command = self.commands.next() => {
                    let answer = self.answer(command?).await;
                    if let Some(answer) = answer {
                        return Some(answer);
                    }
                }
            }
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
            Ok(Err(status)) => Err(Failure::InvalidArgument(status.message)),
            Err(_) => Err(Failure::NoBroker),
        })
    }
}

/// Clients wait at most 3 s for their settings.
const SETTLE_MAX: Duration = Duration::from_millis(2_500);
