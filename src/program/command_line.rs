//! The subcommands of `raftmq`.

use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use raftmq_base::output;
use raftmq_cli_common::tls_args::TlsArgs;
use raftmq_daemon::watchdog;
use raftmq_floating_ip::guard;
use raftmq_harness::quickstart;
use {raftmq_admin as admin, raftmq_bench as bench};

use super::help;
use super::servers::broker::BrokerArgs;
use super::servers::namesrv::NamesrvArgs;
use super::servers::proxy::ProxyArgs;

/// The version, with the commit if the build knew it (`build.rs`).
const VERSION: &str = match option_env!("RAFTMQ_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};

/// A message broker that speaks RocketMQ's protocols; its CommitLog is a Raft log.
#[derive(Debug, Parser)]
#[command(name = "raftmq", version = VERSION)]
#[command(help_template = help::TEMPLATE, after_help = help::commands::<Command>())]
pub struct CommandLine {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Runs a name server.
    Namesrv(NamesrvArgs),
    /// Runs one broker, or several of different groups, in this process.
    Broker(BrokerArgs),
    /// Runs a standalone gRPC proxy. Brokers also serve gRPC themselves.
    Proxy(ProxyArgs),
    /// Imports the store of a stopped RocketMQ broker.
    Import(raftmq_offline::import::ImportArgs),
    /// Shows and checks what the store of a stopped broker holds; changes nothing.
    Inspect(raftmq_offline::inspect::InspectArgs),
    /// Rebuilds a group that has permanently lost its quorum from the stopped survivors' newest log.
    Recover(raftmq_offline::recover::RecoverArgs),
    /// Bootstraps a new group under a name still in use.
    Init(raftmq_offline::recover::InitArgs),
    /// Creates, lists, verifies and prunes a group's backups.
    Backup(raftmq_offline::backup::BackupArgs),
    /// Restores a member's store from a backup, up to a time or entry.
    Restore(raftmq_offline::backup::RestoreArgs),
    /// Generates and rotates the master key for encryption at rest.
    Key(raftmq_offline::key::KeyArgs),
    /// Makes the certificates, keys and secrets that a broker's config file names.
    Secure(raftmq_offline::secure::SecureArgs),
    /// Adds groups to a directory of config files, removes them, or replaces a machine there.
    Layout(raftmq_offline::layout::LayoutArgs),
    /// Drains or replaces one of a stopped member's log disks.
    Disk(raftmq_offline::disk::DiskArgs),
    #[command(flatten)]
    Everyday(admin::everyday::Command),
    /// Inspects and manages a cluster.
    Admin(Tool<admin::AdminArgs>),
    /// Serves a web console to inspect and manage a cluster.
    Console(Tool<raftmq_admin::console::ConsoleArgs>),
    /// Measures throughput and latency.
    Bench(Tool<bench::BenchArgs>),
    /// Starts a name server and a group of three brokers, each a child process of this one.
    Quickstart(Tool<quickstart::QuickstartArgs>),
    /// Injects faults into a test cluster while your application runs, and reports pass or fail.
    Chaos(Box<raftmq_harness::chaos::ChaosArgs>),
    /// Copies the messages and offsets of a running cluster into another one.
    Mirror(Tool<raftmq_mirror::MirrorArgs>),
    /// Kills its parent process if the parent hangs; brokers start it automatically.
    #[command(name = watchdog::SUBCOMMAND, hide = true)]
    Watchdog(WatchdogArgs),
    /// Removes the group's address when its parent process dies; a leader starts it automatically.
    #[command(name = guard::SUBCOMMAND, hide = true)]
    AddressGuard {
        /// The address.
        ip: std::net::Ipv4Addr,
        /// Its network interface.
        interface: String,
    },
    /// Prints a shell completion script.
    Completion(CompletionArgs),
}

/// A subcommand that is a client of the cluster.
#[derive(Debug, Args)]
pub struct Tool<A: Args> {
    #[command(flatten)]
    arguments: A,
    #[command(flatten)]
    tls: TlsArgs,
}

impl<A: Args> Tool<A> {
    /// For a tool that connects only to servers that it has started, and whose certificates they generate themselves.
    pub fn trusting_own_servers(mut self) -> Self {
        self.tls.skips_verification |= self.tls.enable;
        self
    }

    pub fn run(self, run: impl FnOnce(A) -> ExitCode) -> ExitCode {
        match self.tls.apply() {
            Ok(()) => run(self.arguments),
            Err(error) => {
                output::diagnostic(format_args!("raftmq: TLS cannot be used: {error}"));
                ExitCode::FAILURE
            }
        }
    }
}

#[derive(Debug, Args)]
pub struct WatchdogArgs {
    /// How long the parent may hang.
    pub limit_ms: std::num::NonZeroU64,
}

#[derive(Debug, Args)]
pub struct CompletionArgs {
    /// Target shell; bash: `source <(raftmq completion bash)`.
    pub shell: clap_complete::Shell,
}

/// Parses a command line whose words are separated by spaces.
#[cfg(test)]
pub fn parse(line: &str) -> Result<CommandLine, clap::Error> {
    CommandLine::try_parse_from(super::rewrite::arguments(line.split(' ').map(Into::into)))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_cli_definition_passes_claps_consistency_checks() {
        CommandLine::command().debug_assert();
    }

    #[test]
    fn bench_and_mirror_accept_the_common_output_and_name_server_flags() {
        for tool in
            ["bench produce --namesrvAddr h:1", "bench push -n h:1", "mirror --from a:1 --to b:1"]
        {
            for (flag, format) in
                [("-o json", "Json"), ("--output json", "Json"), ("-o table", "Table")]
            {
                let parsed = format!("{:?}", parse(&format!("raftmq {tool} {flag}")).unwrap());
                assert!(parsed.contains(&format!("output: {format}")), "{parsed}");
            }
        }
    }
}
