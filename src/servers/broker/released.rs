//! The public API for starting and running brokers, as released. The binary itself does not use it.

use std::sync::Arc;

use raft_log::Membership;
use raftmq_config::released::BrokerConfig;
use raftmq_replication::Listen;
use tokio::sync::watch;

use crate::{Broker, BrokerError, Distrust, Host, StartOptions, ThisMachine, start};

impl Broker {
    /// [`Broker::group_members`] with the type that the released public API uses.
    pub fn members(&self) -> watch::Receiver<Arc<Membership>> {
        self.parts.member.replica.members()
    }

    /// Starts a broker.
    ///
    /// # Errors
    /// Why the broker cannot start, and what to do about it.
    pub async fn start(config: BrokerConfig) -> Result<Broker, BrokerError> {
        let listen = Listen::Address(config.own_peer().address());
        Self::start_with(config, listen).await
    }

    /// Starts a broker whose peers reach it at `listen`. This is for programs that embed the broker and bind the
    /// port first.
    ///
    /// # Errors
    /// Same as [`Broker::start`].
    pub async fn start_with(config: BrokerConfig, listen: Listen) -> Result<Broker, BrokerError> {
        Self::start_on(&ThisMachine, config, listen).await
    }

    /// Starts a broker on `host`.
    ///
    /// # Errors
    /// Same as [`Broker::start`].
    pub async fn start_on<H: Host>(
        host: &H,
        config: BrokerConfig,
        listen: Listen,
    ) -> Result<Broker, BrokerError> {
        Self::start_as_set(host, config.into(), listen).await
    }

    /// Like [`Broker::start_on`], but accepts every config file key.
    #[doc(hidden)]
    pub async fn start_as_set<H: Host>(
        host: &H,
        config: raftmq_config::BrokerConfig,
        listen: Listen,
    ) -> Result<Broker, BrokerError> {
        start(host, config, StartOptions { listen: Some(listen), ..StartOptions::default() }).await
    }

    /// Restarts a broker that was shut down because its state diverged, and rebuilds the state from the log.
    ///
    /// # Errors
    /// Same as [`Broker::start`].
    pub async fn start_again<H: Host>(
        host: &H,
        config: BrokerConfig,
        distrust: Distrust,
    ) -> Result<Broker, BrokerError> {
        let options = StartOptions { distrust: Some(distrust), ..StartOptions::default() };
        start(host, config.into(), options).await
    }
}

/// See [`super::run()`].
#[cfg(not(madsim))]
pub async fn run(
    configs: Vec<BrokerConfig>,
    stop_requested: impl Future<Output = ()>,
) -> Result<(), BrokerError> {
    super::run(configs.into_iter().map(Into::into).collect(), stop_requested).await
}

/// See [`super::keep()`].
pub async fn keep<H: Host>(
    host: &H,
    configs: &[BrokerConfig],
    brokers: &mut Vec<Broker>,
    stop_requested: impl Future<Output = ()>,
    started: impl FnMut(usize, &Broker, Distrust),
) {
    let running = brokers.iter().map(|broker| broker.config().clone()).zip(configs);
    let configs = Vec::from_iter(running.map(|(all, given)| all.with_released(given.clone())));
    super::keep(host, &configs, brokers, stop_requested, started).await;
}
