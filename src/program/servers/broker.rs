//! `raftmq broker`: its flags, and the start of the brokers of one process.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use raftmq_base::{open_files, output};
use raftmq_broker::BrokerError;
use raftmq_config::{
    self as config, BrokerConfig, ConfigError, Configuration as _, ServerConfig as _,
};
use raftmq_daemon::logging::Logging;
use raftmq_daemon::stop::StopRequest;
use raftmq_daemon::watchdog;

use super::process::{OwnerArgs, announce, drop_capabilities, redirect_logging, serve};
use super::reload;
use crate::program::exit::{EXIT_CONFIGURATION, misconfigured, print};

#[derive(Debug, Args)]
pub struct BrokerArgs {
    /// Configuration file; give one for each broker of this process. Or one directory with the files of all groups:
    /// the process then runs this machine's members, and rereads the directory at SIGHUP.
    #[arg(short = 'c', long = "configFile", value_name = "FILE")]
    pub config: Vec<PathBuf>,
    /// Name servers, host:port;host:port; overrides the file's namesrvAddr.
    #[arg(short = 'n', long = "namesrvAddr", value_name = "ADDRS")]
    pub namesrv_addr: Option<String>,
    /// Prints the configuration in effect and exits; without a file, every key with its meaning.
    #[arg(short = 'p', long = "printConfigItem")]
    pub print: bool,
    /// Prints the most important part of the configuration in effect and exits.
    #[arg(short = 'm', long = "printImportantConfig")]
    pub print_important: bool,
    /// Accepted for RocketMQ's scripts; every broker serves gRPC.
    #[arg(long = "enable-proxy")]
    _enable_proxy: bool,
    /// Settings that override those of the files.
    #[arg(value_name = "KEY=VALUE", value_parser = setting)]
    settings: Vec<(String, String)>,
    #[command(flatten)]
    owner: OwnerArgs,
}

impl BrokerArgs {
    fn directory(&self) -> Option<&Path> {
        self.config.first().filter(|it| self.config.len() == 1 && it.is_dir()).map(PathBuf::as_path)
    }
}

fn setting(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty());
    pair.map(|(key, value)| (key.to_owned(), value.to_owned()))
        .ok_or("write KEY=VALUE, or -c before a file")
}

pub fn run(arguments: &BrokerArgs, logging: &Logging) -> ExitCode {
    if arguments.config.is_empty()
        && arguments.settings.is_empty()
        && (arguments.print || arguments.print_important)
    {
        return print(config::reference("Every key of a broker", BrokerConfig::keys()));
    }
    let only_prints = arguments.print || arguments.print_important;
    let brokers = match load_brokers(arguments) {
        Ok(brokers) => brokers,
        // Service managers do not restart a process whose configuration is wrong, but the network may only be late.
        Err(error) if error.problem.is_transient() && !only_prints => {
            output::diagnostic(format_args!("raftmq: {error}"));
            return ExitCode::FAILURE;
        }
        Err(error) => return misconfigured(&error),
    };
    if only_prints {
        let mut text = String::new();
        for (origin, settings) in &brokers {
            if let Some(problem) = &settings.address_problem {
                output::diagnostic(format_args!("raftmq: {origin}: {problem}"));
                return ExitCode::from(EXIT_CONFIGURATION);
            }
            let mut values = settings.as_file();
            if !arguments.print {
                values.retain(|(spec, _)| config::KeyTrait::Important.applies_to(spec.key));
            }
            text.push_str(&format!("# {origin}\n{}", config::effective(&values, false)));
        }
        return print(text);
    }
    let configs = without_origins(brokers);
    // The network may only be late, as above.
    if let Some(directory) = arguments.directory()
        && configs.iter().all(|it| it.address_problem.is_some())
    {
        let none = "no member in any dLegerPeers has an address of this machine: wait for the network, or \
                    correct the addresses";
        let problem = configs.first().and_then(|it| it.address_problem.as_deref()).unwrap_or(none);
        output::diagnostic(format_args!("raftmq: {}: {problem}", directory.display()));
        return ExitCode::FAILURE;
    }
    if configs.iter().all(|config| config.held_address().is_none()) {
        drop_capabilities();
    }
    if let Some(first) = configs.iter().find(|config| !config.log_dir.as_os_str().is_empty()) {
        let name = format!("broker-{:05}", first.listen_port);
        if let Err(code) = redirect_logging(logging, &first.log_dir, &name, first.log_files_max) {
            return code;
        }
    }
    open_files::raise_limit();
    start_watchdog(&configs);
    let owned = arguments.owner.owned;
    let brokers = async move {
        let stop = StopRequest::listen(owned);
        if arguments.directory().is_none() {
            return raftmq_broker::run(configs, stop.received()).await;
        }
        let reloads = reload::at_each_signal(|| load_brokers(arguments).map(without_origins))
            .map_err(|source| BrokerError::System { action: "catch SIGHUP".to_owned(), source })?;
        raftmq_broker::run_machine(configs, reloads, stop.received()).await
    };
    serve(brokers, BrokerError::exit_code)
}

fn without_origins(brokers: Vec<(String, BrokerConfig)>) -> Vec<BrokerConfig> {
    brokers.into_iter().map(|(_, config)| config).collect()
}

/// Starts a watchdog that kills this process if it hangs, provided that any of its brokers sets `watchdogTimeoutMs`.
fn start_watchdog(settings: &[BrokerConfig]) {
    let limits = settings.iter().map(|settings| settings.watchdog_timeout_ms);
    let Some(limit_ms) = limits.filter(|limit_ms| *limit_ms > 0).min() else { return };
    if let Err(error) = watchdog::start(Duration::from_millis(limit_ms)) {
        tracing::warn!(%error, "watchdogTimeoutMs: cannot start the watchdog");
    }
}

fn load_brokers(arguments: &BrokerArgs) -> Result<Vec<(String, BrokerConfig)>, ConfigError> {
    let addresses = arguments.namesrv_addr.as_deref();
    let settings = arguments.settings.iter().map(|(key, value)| (&**key, &**value));
    let overrides = Vec::from_iter(settings.chain(addresses.map(|it| ("namesrvAddr", it))));
    if arguments.config.is_empty() {
        let settings = BrokerConfig::load_to_start(None, &overrides)?;
        return Ok(vec![("command line".to_owned(), settings)]);
    }
    if let Some(directory) = arguments.directory() {
        return config::directory::members_to_start(directory, &overrides);
    }
    let mut brokers = Vec::with_capacity(arguments.config.len());
    for path in &arguments.config {
        let settings = BrokerConfig::load_to_start(Some(path), &overrides)?;
        if !arguments.print && !arguments.print_important {
            announce(path);
        }
        brokers.push((path.display().to_string(), settings));
    }
    config::check_together(&brokers)?;
    Ok(brokers)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::command_line::{Command, parse};

    #[test]
    fn mqbroker_accepts_key_value_settings_on_the_command_line() {
        for is_on in [true, false] {
            let line =
                format!("mqbroker -n localhost:9876 --enable-proxy autoCreateTopicEnable={is_on}");
            let Command::Broker(broker) = parse(&line).unwrap().command else { panic!("{line}") };
            assert_eq!(load_brokers(&broker).unwrap()[0].1.auto_create_topic_enable, is_on);
        }
        assert!(
            parse("mqbroker broker.conf").unwrap_err().to_string().contains("-c before a file")
        );
    }
}
