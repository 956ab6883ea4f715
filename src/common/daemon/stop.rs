//! Reasons for a server process to stop: SIGTERM, SIGINT, or the end of the process that owns it.
//!
//! Invariant: a process with an owner does not outlive the owner, however the owner ends. The owner holds the other
//! end of this process's standard input, which the system closes when the owner ends.

use std::io;
use std::os::fd::AsFd as _;

use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The flag that makes a server stop when its standard input ends.
pub const OWNED_FLAG: &str = "owned";

/// Listens for stop signals and the parent process's exit, from its creation on.
pub struct StopRequest {
    signals: Option<(Signal, Signal)>,
    owner: Option<Receiver>,
}

impl StopRequest {
    /// Starts to watch. With `owned`, standard input is a pipe, and its end is a reason to stop.
    ///
    /// # Panics
    /// Panics outside a tokio runtime.
    pub fn listen(owned: bool) -> StopRequest {
        let signals = signal(SignalKind::terminate())
            .and_then(|terminate| Ok((terminate, signal(SignalKind::interrupt())?)));
        let signals = signals.inspect_err(|error| {
            tracing::warn!(%error, "signals cannot be caught; stop the process with SIGKILL");
        });
        let owner = owned.then(standard_input).and_then(|pipe| {
            let unwatched = |error: &io::Error| {
                tracing::warn!(
                    %error,
                    "standard input is not a pipe, so this process does not notice when its owner \
                     ends"
                );
            };
            pipe.inspect_err(unwatched).ok()
        });
        StopRequest { signals: signals.ok(), owner }
    }

    /// Waits for the first reason to stop. From then on, a further signal ends the process at once.
    pub async fn received(self) {
        let StopRequest { mut signals, owner } = self;
        tokio::select! {
            biased;
            name = any_signal(&mut signals) => tracing::info!("{name}: stopping"),
            () = end_of(owner) => tracing::info!("the process that started this one is gone: stopping"),
        }
        tokio::spawn(async move {
            let name = any_signal(&mut signals).await;
            raftmq_base::output::diagnostic(format_args!(
                "raftmq: stopped at once by a further {name}"
            ));
            std::process::exit(1);
        });
    }
}

/// Opens standard input as a pipe that tasks can await. A thread that reads it would keep the process from ending as
/// long as the pipe is open.
fn standard_input() -> io::Result<Receiver> {
    Receiver::from_owned_fd(io::stdin().as_fd().try_clone_to_owned()?)
}

async fn any_signal(signals: &mut Option<(Signal, Signal)>) -> &'static str {
    let Some((terminate, interrupt)) = signals else { return std::future::pending().await };
    tokio::select! {
        biased;
        _ = terminate.recv() => "SIGTERM",
        _ = interrupt.recv() => "SIGINT",
    }
}

async fn end_of(owner: Option<Receiver>) {
    let Some(mut owner) = owner else { return std::future::pending().await };
    let mut ignored = [0; 64];
    while owner.read(&mut ignored).await.is_ok_and(|bytes| bytes > 0) {}
}
