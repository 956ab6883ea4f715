//! The broker group that the operator adds: one member, on a machine of its own.

use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::{Handle, NodeHandle};
use parking_lot::Mutex;
use raftmq_config::{BrokerConfig, Configuration as _};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::DRAIN_MS;
use crate::cluster::{Cluster, PeerConfig, broker_settings};
use crate::machine::Machine;

/// The group's name.
pub const ADDED: &str = "group-new";
const IP: [u8; 4] = [10, 0, 6, 1];

pub struct AddedGroup {
    cluster: Arc<Cluster>,
    machine: Machine,
    config: BrokerConfig,
    node: NodeHandle,
    stop: Arc<Notify>,
    process: Mutex<Option<madsim::task::JoinHandle<()>>>,
}

impl AddedGroup {
    /// Prepares the machine. Its file is that of the second group, with other names.
    pub fn new(cluster: &Arc<Cluster>) -> AddedGroup {
        let (parameters, ip) = (&cluster.parameters, std::net::IpAddr::from(IP));
        let text = broker_settings(parameters, 1, 0, &PeerConfig::first(parameters, 0))
            + &format!(
                "brokerName={ADDED}\ndLegerGroup={ADDED}\ndLegerPeers=n0-{ip}:40911\nbrokerIP1={ip}\n\
                 preferredLeaderId=n0\naccessMessageInMemoryMaxRatio=0\ndrainTimeoutMs={DRAIN_MS}\n"
            );
        let (pace, interval) = (parameters.disk.clone(), parameters.checkpoint_interval_bytes);
        let machine = Machine::new(ADDED, 1, parameters.seed, pace, interval, false, None);
        machine.write_keys(1..=1);
        AddedGroup {
            cluster: Arc::clone(cluster),
            machine,
            config: BrokerConfig::from_text(&text).expect("the settings are right"),
            node: Handle::current().create_node().name(ADDED).ip(ip).build(),
            stop: Arc::default(),
            process: Mutex::default(),
        }
    }

    pub fn address(&self) -> String {
        format!("{}:{}", std::net::IpAddr::from(IP), self.config.listen_port)
    }

    pub fn start(&self) {
        self.cluster.trace.tell(format_args!("{ADDED} starts"));
        self.machine.process_starts();
        Handle::current().restart(self.node.id());
        let (boot, config) = (self.machine.boot(), self.config.clone());
        let (stop, findings) = (Arc::clone(&self.stop), self.cluster.findings.clone());
        let node = Handle::current().get_node(self.node.id()).expect("it was made");
        *self.process.lock() = Some(node.spawn(async move {
            match raftmq_broker::start(&boot, config, Default::default()).await {
                Ok(broker) => {
                    stop.notified().await;
                    broker.shutdown().await;
                }
                Err(error) => {
                    findings.report("no member ends by itself", format!("{ADDED}: {error}"))
                }
            }
        }));
    }

    pub fn kill(&self) {
        self.cluster.trace.tell(format_args!("{ADDED} is killed"));
        Handle::current().kill(self.node.id());
        self.machine.process_ended();
    }

    /// Pauses the process for a while.
    pub fn freeze(&self, duration: Duration) {
        let node = self.node.id();
        Handle::current().pause(node);
        drop(tokio::spawn(async move {
            sleep(duration).await;
            Handle::current().resume(node);
        }));
    }

    /// Shuts the member down in order, as SIGTERM does.
    pub async fn stop(&self) {
        self.cluster.trace.tell(format_args!("{ADDED} is asked to stop"));
        self.stop.notify_one();
        let process = self.process.lock().take().expect("the member runs");
        process.await.expect("a panic has ended the run");
    }
}
