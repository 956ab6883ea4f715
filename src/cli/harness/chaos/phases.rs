//! The flags that fit the phases of a run to an application: ready, load, faults, the load stops, drain, check.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use raftmq_scenario::{parse_duration, quoted};

/// A stock client keeps a dead address for 30 s, and then commits within 5 s.
const RECOVERY: Duration = Duration::from_secs(45);
const READY: Duration = Duration::from_secs(45);
const QUIET: Duration = Duration::from_secs(2);
const DRAIN: Duration = Duration::from_secs(600);
const STOP: Duration = Duration::from_secs(10);
const CHECK: Duration = Duration::from_secs(600);
const MESSAGES_PER_SECOND: u32 = 5;

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Phases")]
pub(super) struct Phases {
    /// Shell command that succeeds once the application is ready. Default: its first connection to a broker.
    #[arg(long, value_name = "COMMAND", requires = "command", conflicts_with = "serve")]
    pub ready: Option<String>,
    /// Shell command that makes the load, from then on. Gets SIGTERM after the last fault.
    #[arg(long, value_name = "COMMAND", requires = "command", conflicts_with = "serve")]
    pub load: Option<String>,
    /// Send each line of this file to the first --topic. A .json or .jsonl file is read as by `produce --json`.
    #[arg(long, value_name = "FILE", requires_all = ["command", "topics"], conflicts_with = "serve")]
    pub messages: Option<PathBuf>,
    /// Lines of --messages a second. Default: 5.
    #[arg(long, value_name = "COUNT", requires = "messages", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Shell command that stops a load which the application makes itself. Default: its new sends are refused.
    #[arg(long, value_name = "COMMAND", requires = "command", conflicts_with = "serve")]
    pub stop_load: Option<String>,
    /// Shell command that succeeds once the application has no work left, as in an outbox.
    #[arg(long, value_name = "COMMAND", requires = "command", conflicts_with = "serve")]
    pub drained: Option<String>,
    /// The longest wait until the application is ready. Default: 45s.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub ready_timeout: Option<Duration>,
    /// How long the application may make no progress after a fault. Default: 45s.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    recovery_timeout: Option<Duration>,
    /// The time without messages after which the application counts as drained. Default: 2s.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    quiet_time: Option<Duration>,
    /// The longest wait for a backlog that shrinks, for --stop-load and for --drained. Default: 10m.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    drain_timeout: Option<Duration>,
    /// The time from SIGTERM to SIGKILL. Default: 10s.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    stop_timeout: Option<Duration>,
    /// The time limit of --check. Default: 10m.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    check_timeout: Option<Duration>,
}

impl Phases {
    /// Whether the run can stop the load without refusing the application's sends.
    pub(super) fn controls_load(&self) -> bool {
        self.load.is_some() || self.messages.is_some() || self.stop_load.is_some()
    }

    pub(super) fn message_interval(&self) -> Duration {
        Duration::from_secs(1) / self.rate.unwrap_or(MESSAGES_PER_SECOND)
    }

    pub(super) fn ready_timeout(&self) -> Duration {
        self.ready_timeout.unwrap_or(READY)
    }

    pub(super) fn recovery_timeout(&self) -> Duration {
        self.recovery_timeout.unwrap_or(RECOVERY)
    }

    pub(super) fn quiet_time(&self) -> Duration {
        self.quiet_time.unwrap_or(QUIET)
    }

    pub(super) fn drain_timeout(&self) -> Duration {
        self.drain_timeout.unwrap_or(DRAIN)
    }

    pub(super) fn stop_timeout(&self) -> Duration {
        self.stop_timeout.unwrap_or(STOP)
    }

    pub(super) fn check_timeout(&self) -> Duration {
        self.check_timeout.unwrap_or(CHECK)
    }

    /// The flags that were given, for a shell.
    pub(super) fn words(&self) -> impl Iterator<Item = String> {
        let time = |it: Option<Duration>| it.map(|it| format!("{}ms", it.as_millis()));
        let flags = [
            ("ready", self.ready.clone()),
            ("load", self.load.clone()),
            ("messages", self.messages.as_ref().map(|it| it.display().to_string())),
            ("rate", self.rate.map(|it| it.to_string())),
            ("stop-load", self.stop_load.clone()),
            ("drained", self.drained.clone()),
            ("ready-timeout", time(self.ready_timeout)),
            ("recovery-timeout", time(self.recovery_timeout)),
            ("quiet-time", time(self.quiet_time)),
            ("drain-timeout", time(self.drain_timeout)),
            ("stop-timeout", time(self.stop_timeout)),
            ("check-timeout", time(self.check_timeout)),
        ];
        flags.into_iter().filter_map(|(name, value)| Some(format!("--{name} {}", quoted(&value?))))
    }
}
