//! The telemetry stream between a client and this front end. The client sends its settings and receives the effective
//! ones. The front end sends transaction status checks to producers.
//!
//! Invariants: each settings command gets a reply, because the client waits for it. Only Node.js gets more than one.
//! A stream ends within [`CHECK_PERIOD`] after a broker would refuse its signature.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use prost::Message as _;
use tokio::time::{Duration, Instant, sleep_until, timeout};

use super::FrontEnd;
use super::access::is_denial;
use super::call::Call;
use super::clients::OpenStream;
use super::limits::Method;
use super::route;
use super::wire::{Command, Status, TelemetryCommand};

/// Why a telemetry stream failed. Sent to the client as a gRPC status.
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

/// The stream of replies and commands from this front end to a client.
pub type Commands = BoxStream<'static, Result<TelemetryCommand, Failure>>;

/// An open stream. It ends when this is dropped.
struct Session {
    front_end: Arc<FrontEnd>,
    call: Call,
    /// The client's encoded commands.
    commands: BoxStream<'static, Bytes>,
    stream: OpenStream,
    /// The pending repeats of the last settings reply.
    repeats: BoxStream<'static, TelemetryCommand>,
    /// When the client is authenticated again.
    check_at: Instant,
    has_ended: bool,
}

impl Drop for Session {
    fn drop(&mut self) {
        let topics = self.front_end.clients.disconnect(&self.stream);
        self.front_end.leave(topics);
    }
}

impl FrontEnd {
    /// Opens a stream.
    ///
    /// # Errors
    /// When the client has no id, or there are too many clients.
    pub(super) fn telemetry(
        self: Arc<FrontEnd>,
        call: Call,
        commands: BoxStream<'static, Bytes>,
    ) -> Result<Commands, Failure> {
        let id = call.client_id()?;
        let stream = self.clients.connect(id).ok_or(Failure::TooManyClients)?;
        let repeats = stream::empty().boxed();
        let check_at = Instant::now() + CHECK_PERIOD;
        let session = Session {
            front_end: self,
            call,
            commands,
            stream,
            repeats,
            check_at,
            has_ended: false,
        };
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
                () = self.front_end.stopped() => return None,
                () = sleep_until(self.check_at), if self.front_end.signatures.own.is_some() => {
                    self.check_at = Instant::now() + CHECK_PERIOD;
                    // The stream stays open while no broker answers.
                    let checked = timeout(CHECK_TIMEOUT, self.front_end.identify(&self.call)).await;
                    if let Ok(Err(status)) = checked && is_denial(&status) {
                        return Some(Err(status.into()));
                    }
                }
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
                        if self.call.is_node && let Ok(reply) = &answer {
                            self.repeats = repeats_of(reply.clone());
                        }
                        return Some(answer);
                    }
                }
                Some(reply) = self.repeats.next() => return Some(Ok(reply)),
            }
        }
    }

    /// Reauthorizes the client before forwarding a transaction check, which contains the half message. Permissions and
    /// passwords can change while a stream is open, so a denial closes the stream, and the client must sign a new one.
    async fn permitted(
        &mut self,
        question: TelemetryCommand,
    ) -> Option<Result<TelemetryCommand, Failure>> {
        let Some(Command::RecoverOrphanedTransaction(asked)) = &question.command else {
            return Some(Ok(question));
        };
        let topic = route::full_name(asked.message.as_ref()?.topic.as_ref()?);
        match self.front_end.may_send(&self.call, &topic).await {
            Ok(()) => Some(Ok(question)),
            Err(status) if is_denial(&status) => Some(Err(status.into())),
            // No broker can authorize the client right now. Drop the transaction check; it will be retried.
            Err(_) => None,
        }
    }

    /// Handles a client's command, and returns the reply, if any.
    async fn answer(
        &mut self,
        command: TelemetryCommand,
    ) -> Option<Result<TelemetryCommand, Failure>> {
        self.front_end.clients.heard(&self.call.client_id);
        // Ignore other commands: they are replies to requests that this front end never sends.
        let Some(Command::Settings(settings)) = command.command else { return None };
        // The call itself has no deadline, because the stream stays open.
        let settled = timeout(NEGOTIATION_TIMEOUT, self.front_end.settle(&self.call, settings));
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

/// Repeats a settings reply. The Node.js client sends its settings after its first route query, but waits for the reply
/// only after its last. If the reply comes in between, its startup hangs until it sends them again five minutes later.
fn repeats_of(reply: TelemetryCommand) -> BoxStream<'static, TelemetryCommand> {
    let pauses = stream::iter(REPEAT_PAUSES_MS).map(Duration::from_millis).then(tokio::time::sleep);
    pauses.map(move |()| reply.clone()).fuse().boxed()
}

/// How often the client of an open stream is authenticated again.
const CHECK_PERIOD: Duration = Duration::from_secs(10);
/// How long that may delay the stream's other work.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before each repeat of a settings reply.
const REPEAT_PAUSES_MS: [u64; 5] = [250, 1_000, 4_000, 16_000, 64_000];
/// Timeout for settings negotiation. Clients wait at most 3 s for the reply.
const NEGOTIATION_TIMEOUT: Duration = Duration::from_millis(2_500);
