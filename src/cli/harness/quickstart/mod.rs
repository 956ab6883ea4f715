//! `raftmq quickstart`: a NameServer and three brokers of one Raft group, for a first look.
//!
//! Each of the four is a process of its own, started from this program, so that a broker can be killed as abruptly
//! as a machine fails. Configuration, logs and data are in one folder.
//!
//! Invariant: no process outlives the quickstart, even if the quickstart is killed: its children then see the end of
//! their standard input.

mod demo;
mod group;
mod layout;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use raftmq_admin::console::{Console, ConsoleError};
use raftmq_base::output;
use raftmq_client::ClientError;
use raftmq_config::Environment;
use tokio::time::sleep;

use crate::supervisor::interrupted;
use group::{Group, Roles};
use layout::Layout;

pub use raftmq_daemon::stop::OWNED_FLAG;

/// The command line of `raftmq quickstart`.
#[derive(Debug, Clone, Args)]
pub struct QuickstartArgs {
    /// Where configuration, logs and data are kept.
    #[arg(long, default_value = "raftmq-data", value_name = "DIR")]
    dir: PathBuf,
    /// The NameServer's port; the brokers take the next few.
    #[arg(long, default_value_t = layout::BASE_PORT_DEFAULT, value_name = "PORT")]
    base_port: u16,
    /// Send and consume messages while the leader is killed, report, and exit.
    #[arg(long)]
    demo: bool,
    /// How many messages the demo sends.
    #[arg(long, default_value_t = 10_000, value_name = "COUNT")]
    messages: u32,
    /// Listen on all interfaces, not only loopback. Anyone then has full access, unless
    /// RAFTMQ_TRUSTED_NETWORKS is set.
    #[arg(long)]
    all_addresses: bool,
    /// Also serve MQTT, starting at the base port + 21.
    #[arg(long)]
    mqtt: bool,
    /// Also serve AMQP 0-9-1, starting at the base port + 31.
    #[arg(long)]
    amqp: bool,
}

/// Why the quickstart failed.
#[derive(Debug, thiserror::Error)]
enum QuickstartError {
    #[error("port {port} is in use: choose others with --base-port ({role})")]
    PortInUse { port: u16, role: String },
    #[error("--base-port {0} leaves no room for the ports above it")]
    PortRange(u16),
    #[error("{path}: {source}")]
    File { path: PathBuf, source: std::io::Error },
    #[error("{role} could not be started: {source}")]
    Spawn { role: String, source: std::io::Error },
    #[error("{role} ended ({status}); its log is {log}")]
    Ended { role: String, status: String, log: PathBuf },
    #[error("no leader within {0:?}; the logs are in {1}")]
    NoLeader(Duration, PathBuf),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Console(#[from] ConsoleError),
    #[error("runtime: {0}")]
    Runtime(#[from] std::io::Error),
}

/// Runs the quickstart until it is interrupted, or runs the demo to its end. The demo's exit code is 0 only if no
/// acknowledged message was lost.
pub fn run(arguments: QuickstartArgs) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let run = |runtime: tokio::runtime::Runtime| {
        runtime.block_on(async {
            tokio::select! {
                biased;
                () = interrupted() => Ok(ExitCode::from(130)),
                done = dispatch(&arguments) => done,
            }
        })
    };
    match runtime.map_err(QuickstartError::from).and_then(run) {
        Ok(code) => code,
        Err(error) => {
            output::diagnostic(format_args!("quickstart: {error}"));
            ExitCode::FAILURE
        }
    }
}

async fn dispatch(arguments: &QuickstartArgs) -> Result<ExitCode, QuickstartError> {
    let layout = |dir| {
        let layout =
            Layout::new(dir, arguments.base_port)?.with_gateways(arguments.mqtt, arguments.amqp);
        let has_networks = !Environment::of_process().trusted_networks.is_empty();
        layout
            .map(|it| if arguments.all_addresses { it.on_all_addresses(has_networks) } else { it })
    };
    if arguments.demo {
        // The demo has its own folder and empties it first, so that data of an earlier demo does not count.
        let layout = layout(arguments.dir.join("demo"))?;
        layout.clear()?;
        return demo::run(layout, arguments.messages).await;
    }
    serve(layout(arguments.dir.clone())?.with_grpc_ports()).await
}

/// Runs the group and its console. This process serves the console, so it stays available when any broker exits.
async fn serve(layout: Layout) -> Result<ExitCode, QuickstartError> {
    let mut group = Group::start(layout).await?;
    let shown = group.await_leader().await?;
    let console =
        Console::on_loopback(&group.layout.name_server(), group.layout.console_port()).await?;
    output::announce(format_args!("NameServer  {}", group.layout.name_server()));
    output::announce(group.describe(&shown));
    output::announce(format_args!("gRPC        {}", group.layout.grpc_endpoints()));
    for (protocol, ports) in &group.layout.gateway_ports {
        let endpoints = ports.map(|port| format!("127.0.0.1:{port}")).join(";");
        output::announce(format_args!("{:<12}{endpoints}", protocol.to_uppercase()));
    }
    output::announce(format_args!("console     {}", console.url()));
    output::announce(format_args!("data        {}", group.layout.dir.display()));
    output::announce(format_args!("Try: raftmq admin status -n {}", group.layout.name_server()));
    output::announce("Stop with Ctrl-C.");
    tokio::select! {
        never = console.serve() => match never {},
        never = print_role_changes(group, shown) => match never {},
    }
}

/// Prints the leader whenever it changes.
async fn print_role_changes(mut group: Group, mut shown: Roles) -> ! {
    loop {
        sleep(Duration::from_millis(500)).await;
        while let Some(ended) = group.next_ended() {
            output::announce(ended);
        }
        let Ok(roles) = group.roles().await else { continue };
        if roles != shown {
            output::announce(group.describe(&roles));
            shown = roles;
        }
    }
}
