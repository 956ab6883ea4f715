//! Runs brokers as a process: starts one for each configuration, and stops them together.

use raftmq_base::output;
use raftmq_config::BrokerConfig;
use raftmq_net::tls::Dialer;
use raftmq_state_machine::host::ThisMachine;

use super::keep::keep;
use super::start::{StartOptions, start};
use super::{Broker, console, exit_report};
use crate::error::BrokerError;

/// Runs the brokers until a stop is requested.
///
/// # Errors
/// When one of the brokers cannot start. Those that did start are stopped first.
pub async fn run(
    configs: Vec<BrokerConfig>,
    stop_requested: impl Future<Output = ()>,
) -> Result<(), BrokerError> {
    let mut brokers = Vec::new();
    for config in &configs {
        match start_or_report(config, &configs).await {
            Ok(broker) => brokers.push(broker),
            Err(error) => {
                stop(brokers).await;
                return Err(error);
            }
        }
    }
    let _consoles = console::start(&configs);
    keep(&ThisMachine, &configs, &mut brokers, stop_requested, |_, _, _| {}).await;
    stop(brokers).await;
    Ok(())
}

/// Starts a broker and prints its boot line, or tells the name servers why it cannot start.
pub(super) async fn start_or_report(
    config: &BrokerConfig,
    in_process: &[BrokerConfig],
) -> Result<Broker, BrokerError> {
    let options = StartOptions { in_process, ..StartOptions::default() };
    let started = start(&ThisMachine, config.clone(), options).await;
    match &started {
        Ok(broker) => output::announce(broker.boot_line()),
        Err(error) => {
            let servers = Dialer::of_settings(config.tls_rules()).ok().flatten();
            exit_report::tell(config, servers, error.exit_code(), &error.to_string()).await;
        }
    }
    started
}

async fn stop(brokers: Vec<Broker>) {
    futures_util::future::join_all(brokers.into_iter().map(Broker::drain_and_shutdown)).await;
}
