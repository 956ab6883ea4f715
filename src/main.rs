//! The `raftmq` program: reads the command line and calls one function for each subcommand.
//!
//! Exit codes: 0 for success and 1 for failure. 2 to 9 are fatal errors of a broker's log; `raft_log::Fatal` gives the
//! cause and remedy, and of those a restart helps only with 9. 64 is a usage error, and 78 a configuration error.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see output"
)]

mod program;

use std::process::ExitCode;
use std::time::Duration;

use clap::Parser as _;
use raftmq_base::contained;
use raftmq_daemon::logging::Logging;
use raftmq_daemon::watchdog;
use raftmq_floating_ip::{FloatingIp, guard};

use self::program::command_line::{Command, CommandLine};
use self::program::exit::EXIT_USAGE;
use self::program::servers::process::drop_capabilities;
use self::program::servers::{broker, namesrv, proxy};
use self::program::{completion, rewrite};

fn main() -> ExitCode {
    let command_line = match CommandLine::try_parse_from(rewrite::arguments(std::env::args_os())) {
        Ok(command_line) => command_line,
        Err(error) => {
            // clap also returns help and version output as errors. Only those printed to stderr are usage errors.
            let mistaken = error.use_stderr();
            let _ = error.print();
            return if mistaken { ExitCode::from(EXIT_USAGE) } else { ExitCode::SUCCESS };
        }
    };
    let logging = match command_line.command {
        Command::Chaos(_) | Command::Everyday(_) => Logging::start_quiet(),
        _ => Logging::start(),
    };
    contained::end_on_panic();
    match command_line.command {
        Command::Namesrv(arguments) => namesrv::run(&arguments, &logging),
        Command::Broker(arguments) => broker::run(&arguments, &logging),
        Command::Proxy(arguments) => proxy::run(&arguments, &logging),
        Command::Import(arguments) => raftmq_offline::import::run(arguments),
        Command::Inspect(arguments) => raftmq_offline::inspect::run(&arguments),
        Command::Recover(arguments) => raftmq_offline::recover::run(&arguments),
        Command::Init(arguments) => raftmq_offline::recover::init(&arguments),
        Command::Backup(arguments) => raftmq_offline::backup::run(&arguments),
        Command::Key(arguments) => raftmq_offline::key::run(&arguments),
        Command::Secure(arguments) => raftmq_offline::secure::run(&arguments),
        Command::Layout(arguments) => raftmq_offline::layout::run(&arguments),
        Command::Restore(arguments) => raftmq_offline::backup::restore(&arguments),
        Command::Disk(arguments) => raftmq_offline::disk::run(&arguments),
        Command::Everyday(command) => raftmq_admin::everyday::run(command),
        Command::Admin(tool) => tool.run(raftmq_admin::run),
        Command::Bench(tool) => tool.run(raftmq_bench::run),
        Command::Console(tool) => {
            drop_capabilities();
            tool.run(raftmq_admin::console::run)
        }
        Command::Quickstart(tool) => {
            tool.trusting_own_servers().run(raftmq_harness::quickstart::run)
        }
        Command::Chaos(arguments) => raftmq_harness::chaos::run(*arguments),
        Command::Watchdog(arguments) => {
            watchdog::run(Duration::from_millis(arguments.limit_ms.get()))
        }
        Command::AddressGuard { ip, interface } => guard::run(&FloatingIp { ip, interface })
            .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS),
        Command::Mirror(tool) => tool.run(raftmq_mirror::run),
        Command::Completion(arguments) => completion::run(&arguments),
    }
}
