//! The Rust client against a running cluster: `suite NAME_SERVERS`, one line a case.

// The client's futures are nested deeper than the compiler's default limit.
#![recursion_limit = "512"]
#![allow(deprecated, reason = "the classic pull consumer is one of the kinds")]

mod cases;
mod clients;
mod failover;
mod kinds;
mod messaging;
mod retry;

use std::error::Error;
use std::iter::successors;
use std::process::ExitCode;

use rocketmq_client_rust::{ClientRuntime, ClientRuntimeConfig, TelemetryHandle};
use rocketmq_runtime::{RuntimeConfig, RuntimeOwner};

use cases::{Cases, Outcome};
use clients::{Clients, Credentials, message, stored};
use kinds::Kinds;
use messaging::Messaging;
use retry::Retry;

/// Limitations found in this client's sources. The broker causes none of them.
const LACKS: [(&str, &str); 3] = [
    ("listens-while-busy", "a delivery that finds its queue of calls full fails without a call"),
    ("tags-apart-by-blanks", "`A || B` is subscribed to with the hashes of `A ` and ` B`"),
    ("broadcast-resumes", "the folder for its offsets is never created, so none are kept"),
];

/// The client sizes its queues of calls by the number of cores. With this number none is full.
const PARALLELISM: usize = 32;

fn main() -> ExitCode {
    let log = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN);
    log.with_writer(std::io::stderr).with_ansi(false).init();
    let mut cases = Cases::default();
    let result = runtime().and_then(|owner| {
        let clients = clients(&owner)?;
        owner.block_on(run(&clients, &mut cases))
    });
    if let Err(problem) = result {
        // An error outside the cases.
        cases::say(&format!("FAIL set-up {problem} {problem:?}"));
        return ExitCode::FAILURE;
    }
    if cases.failed() > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn runtime() -> Outcome<RuntimeOwner> {
    let plan = RuntimeOwner::plan(RuntimeConfig::for_parallelism("suite", PARALLELISM));
    Ok(plan.map_err(|problem| format!("{problem:?}"))?.build()?)
}

fn clients(owner: &RuntimeOwner) -> Outcome<Clients> {
    let name_servers = std::env::args().nth(1).ok_or("usage: suite NAME_SERVERS")?;
    let runtime = ClientRuntime::try_new(
        owner.root_context().component("suite"),
        ClientRuntimeConfig::default(),
        TelemetryHandle::noop(),
    )?;
    Ok(Clients::new(runtime, name_servers))
}

async fn run(clients: &Clients, cases: &mut Cases) -> Outcome {
    for (name, why) in LACKS {
        cases::say(&format!("LACKS {name}: {why}"));
    }
    let mut messaging = Messaging::new(clients).await?;
    let retry = Retry::start(clients, &mut messaging).await?;
    messaging.run(cases).await;
    if let Some(right) = Credentials::of_environment() {
        cases.run("wrong-secret-is-refused", wrong_secret_is_refused(clients, right)).await;
    }
    Kinds::new(clients, &mut messaging).await?.run(cases).await;
    retry.run(cases).await;
    failover::run(clients, &mut messaging, cases).await
}

async fn wrong_secret_is_refused(clients: &Clients, right: Credentials) -> Outcome {
    let wrong = Credentials { secret_key: "wrong".to_owned(), ..right };
    let refused = async {
        let mut producer = clients.producer_with(Some(&wrong)).await?;
        let sent = producer.send(message(messaging::TOPIC, "TagA", 0)?).await;
        producer.shutdown().await;
        stored(sent?)
    };
    match refused.await {
        Ok(result) => Err(format!("accepted: {result:?}").into()),
        Err(refusal) => {
            let first: &dyn Error = &*refusal;
            let causes = successors(Some(first), |&problem| problem.source());
            let causes: Vec<String> = causes.map(ToString::to_string).collect();
            cases::say(&format!("INFO refusal={}", causes.join(": ").replace('\n', " ")));
            Ok(())
        }
    }
}
