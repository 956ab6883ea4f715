//! Supervises the brokers of one process, and restarts a broker whose state has diverged.
//!
//! The other brokers run on meanwhile. The restarted member keeps only that part of its state that a
//! majority has confirmed.

use futures_util::future::select_all;
use raftmq_config::BrokerConfig;
use raftmq_state_machine::host::Host;
use tokio::time::{Duration, sleep};

use super::Broker;
use super::start::{StartOptions, start};
use crate::duties::consistency::agreement::Distrust;

/// Backoff before a failed restart is repeated.
const STARTED_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// Runs the brokers until a stop is requested. Each was started with the configuration at the same index. `started`
/// is called for each restarted broker, with the reason.
pub async fn keep<H: Host>(
    host: &H,
    configs: &[BrokerConfig],
    brokers: &mut Vec<Broker>,
    stop_requested: impl Future<Output = ()>,
    mut started: impl FnMut(usize, &Broker, Distrust),
) {
    tokio::pin!(stop_requested);
    while !brokers.is_empty() {
        let distrusted = brokers.iter().map(|broker| Box::pin(broker.distrusted()));
        let (distrust, number, _) = tokio::select! {
            distrusted = select_all(distrusted) => distrusted,
            () = &mut stop_requested => return,
        };
        brokers.remove(number).shutdown().await;
        let broker = loop {
            let options =
                StartOptions { listen: None, distrust: Some(distrust), in_process: configs };
            match start(host, configs[number].clone(), options).await {
                Ok(broker) => break broker,
                Err(error) => {
                    let broker = &configs[number].broker_name;
                    tracing::error!(broker, %error, "a member cannot start again; the others go on");
                }
            }
            tokio::select! {
                () = sleep(STARTED_AGAIN_AFTER) => {}
                () = &mut stop_requested => return,
            }
        };
        started(number, &broker, distrust);
        brokers.insert(number, broker);
    }
    stop_requested.await;
}
