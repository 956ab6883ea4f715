//! Replaces `side_ports.rs` in a simulation, which has no HTTP and calls the gRPC front end without a port.

use std::net::SocketAddr;
use std::sync::Arc;

use raftmq_config::BrokerConfig;
use raftmq_grpc::FrontEnd;
use raftmq_net::trusted_networks::TrustedNetworks;

use super::client_port::ClientPort;
use crate::error::BrokerError;
use crate::parts::Parts;

pub(super) struct SidePorts;

impl SidePorts {
    pub async fn open(
        _: &BrokerConfig,
        _: &Arc<TrustedNetworks>,
    ) -> Result<SidePorts, BrokerError> {
        Ok(SidePorts)
    }

    pub fn metrics_address(&self) -> Option<SocketAddr> {
        None
    }

    pub fn export_metrics(&self, _: &Arc<Parts>) {}

    pub fn front_end(&self) -> Option<Arc<FrontEnd>> {
        None
    }

    pub fn connect_grpc(&self, _: &ClientPort) {}

    pub async fn close_grpc(&mut self) {}
}
