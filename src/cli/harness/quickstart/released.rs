//! The quickstart's arguments as released. Programs list every field, so they cannot grow.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use super::layout;

/// Arguments of `raftmq quickstart`.
#[derive(Debug, Clone, Args)]
pub struct QuickstartArgs {
    /// Where configuration, logs and data are kept.
    #[arg(long, default_value = "raftmq-data", value_name = "DIR")]
    pub dir: PathBuf,
    /// The NameServer's port; the brokers take the next few.
    #[arg(long, default_value_t = layout::BASE_PORT_DEFAULT, value_name = "PORT")]
    pub base_port: u16,
    /// Send and consume messages while the leader is killed, report, and exit.
    #[arg(long)]
    pub demo: bool,
    /// How many messages the demo sends.
    #[arg(long, default_value_t = 10_000, value_name = "COUNT")]
    pub messages: u32,
}

/// See [`super::run`].
pub fn run(QuickstartArgs { dir, base_port, demo, messages }: QuickstartArgs) -> ExitCode {
    super::run(super::QuickstartArgs {
        dir,
        base_port,
        demo,
        messages,
        all_addresses: false,
        mqtt: false,
        amqp: false,
    })
}
