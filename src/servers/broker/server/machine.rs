//! Runs the members of a machine as one service, which starts and stops members while it runs.
//!
//! Invariant: a member that cannot start keeps no other member from starting.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, Stream, StreamExt as _};
use raft_log::Fatal;
use raftmq_base::output;
use raftmq_config::BrokerConfig;
use raftmq_state_machine::host::ThisMachine;
use tokio::sync::watch;
use tokio::time::{Duration, sleep};

use super::keep::keep;
use super::run::start_or_report;
use super::{Broker, console};
use crate::error::BrokerError;

/// Backoff after a start that may succeed later, as with a port that is still in use.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Runs the members until a stop is requested. Each item of `reloads` replaces the list of members: new ones and those
/// that could not start are started, and those that it lacks are stopped. The others keep their settings.
///
/// # Errors
/// When no member is left, and the last one could not start.
pub async fn run_machine(
    mut wanted: Vec<BrokerConfig>,
    reloads: impl Stream<Item = Vec<BrokerConfig>>,
    stop_requested: impl Future<Output = ()>,
) -> Result<(), BrokerError> {
    tokio::pin!(reloads, stop_requested);
    // A member is known by its store.
    let mut stops: BTreeMap<PathBuf, watch::Sender<bool>> = BTreeMap::new();
    let (mut members, mut failed) = (FuturesUnordered::new(), BTreeSet::new());
    loop {
        for (store, stop) in &stops {
            if wanted.iter().all(|it| it.store_path_root_dir != *store) {
                stop.send_replace(true);
            }
        }
        for (at, config) in wanted.iter().enumerate() {
            let store = config.store_path_root_dir.clone();
            if !stops.contains_key(&store) && !failed.contains(&store) {
                let (mut configs, (stop, stopped)) = (wanted.clone(), watch::channel(false));
                configs.swap(0, at);
                stops.insert(store.clone(), stop);
                members.push(async move { (store, serve(&configs, stopped).await) });
            }
        }
        tokio::select! {
            biased;
            () = &mut stop_requested => break,
            Some((store, outcome)) = members.next() => {
                stops.remove(&store);
                match outcome {
                    Err(error) if members.is_empty() => return Err(error),
                    Err(_) => _ = failed.insert(store),
                    Ok(()) => {}
                }
            }
            Some(reloaded) = reloads.next() => (wanted, failed) = (reloaded, BTreeSet::new()),
        }
    }
    stops.values().for_each(|stop| _ = stop.send_replace(true));
    members.count().await;
    Ok(())
}

/// Runs the first of `configs` until it is stopped.
async fn serve(
    configs: &[BrokerConfig],
    mut stop: watch::Receiver<bool>,
) -> Result<(), BrokerError> {
    let (config, mut stopped) = (&configs[0], async || drop(stop.wait_for(|it| *it).await));
    let mut brokers = Vec::new();
    while brokers.is_empty() {
        match start_or_report(config, configs).await {
            Ok(broker) => brokers.push(broker),
            Err(error) => {
                output::diagnostic(format_args!("raftmq: {}: {error}", config.broker_name));
                if ![1, Fatal::PageUnreadable.exit_code()].contains(&error.exit_code()) {
                    return Err(error);
                }
                tokio::select! {
                    biased;
                    () = stopped() => return Ok(()),
                    () = sleep(RETRY_PAUSE) => {}
                }
            }
        }
    }
    let _console = console::start(&configs[..1]);
    keep(&ThisMachine, configs, &mut brokers, stopped(), |_, _, _| {}).await;
    join_all(brokers.into_iter().map(Broker::drain_and_shutdown)).await;
    Ok(())
}
