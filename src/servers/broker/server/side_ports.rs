//! The ports for metrics and for gRPC clients.
//!
//! Both open before the store does. Monitoring then gets answers while the log is being read, and the gRPC front end
//! can work with the other brokers alone.

use std::net::SocketAddr;
use std::sync::Arc;

use raftmq_config::BrokerConfig;
use raftmq_grpc::{FrontEnd, Server};
use raftmq_net::trusted_networks::TrustedNetworks;

use super::client_port::ClientPort;
use super::grpc_port;
use crate::error::BrokerError;
use crate::parts::Parts;
use crate::stats::exporter::Exporter;

/// The ports that are configured. The one for metrics closes when this is dropped.
pub(super) struct SidePorts {
    exporter: Option<Exporter>,
    grpc: Option<Server>,
}

impl SidePorts {
    pub async fn open(
        config: &BrokerConfig,
        trusted_networks: &Arc<TrustedNetworks>,
    ) -> Result<SidePorts, BrokerError> {
        let exporter = Exporter::start(config, trusted_networks).await?;
        Ok(SidePorts { exporter, grpc: grpc_port::open(config, trusted_networks).await? })
    }

    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.exporter.as_ref().map(Exporter::address)
    }

    pub fn export_metrics(&self, parts: &Arc<Parts>) {
        if let Some(exporter) = &self.exporter {
            exporter.attach_broker(parts);
        }
    }

    pub fn front_end(&self) -> Option<Arc<FrontEnd>> {
        self.grpc.as_ref().map(Server::front)
    }

    /// Lets the gRPC front end reach this broker without a socket.
    pub fn connect_grpc(&self, port: &ClientPort) {
        if let Some(grpc) = &self.grpc {
            grpc.take_shortcut(port.server.shortcut(&port.advertised_address));
        }
    }

    pub async fn close_grpc(&mut self) {
        if let Some(grpc) = self.grpc.take() {
            grpc.shutdown().await;
        }
    }
}
