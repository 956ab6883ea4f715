//! A process that has only the gRPC front end, and no broker.
//!
//! Invariant: a proxy holds no durable state, so it can be restarted at any time, and any number of proxies may run.

use std::io;
use std::net::SocketAddr;

use raftmq_config::{CertificateFiles, ProxyConfig};
use raftmq_net::remoting::listen_if_free;
use raftmq_net::spare_port;
use raftmq_net::trusted_networks::TrustedNetworks;

use crate::{Options, Security, Server, Signatures};

/// Why a proxy cannot start.
#[derive(Debug, thiserror::Error)]
#[error("cannot serve gRPC clients on {address} (grpcServerPort): {source}")]
pub struct ProxyError {
    address: SocketAddr,
    source: io::Error,
}

/// A running proxy.
pub struct Proxy(Server);

impl Proxy {
    /// Starts a proxy.
    ///
    /// # Errors
    /// When the port or the certificate cannot be used.
    pub async fn start(config: &ProxyConfig) -> Result<Proxy, ProxyError> {
        let address = SocketAddr::new(config.bind_address, config.grpc_server_port);
        let started = async {
            let listener = spare_port::listen(address.port(), || listen_if_free(address)).await?;
            let own = CertificateFiles::given(&config.tls_cert_path, &config.tls_key_path);
            let password = &config.tls_key_password;
            let tls = config.tls_rules().with_key_password(
                &config.tls_key_path,
                "tlsKeyPassword",
                password,
            );
            let signatures = Signatures {
                are_required: config.authentication_enabled,
                checked_by: None,
                own: config.inner_client_authentication_credentials.clone().map(|it| it.signing),
            };
            let security = Security::of_settings(tls, own)?.with_signatures(signatures);
            let security = security.with_connections_per_address(config.client_connections_max);
            let options = Options {
                name_servers: config.namesrv_addr.clone(),
                instance: "grpc-proxy".to_owned(),
                body_bytes_max: config.max_message_size,
                connections_max: config.server_connections_max,
                trusted: TrustedNetworks::new(config.trusted_networks.clone()),
            };
            crate::serve(listener, options, security, std::future::pending::<()>()).await
        };
        started.await.map(Proxy).map_err(|source| ProxyError { address, source })
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// Shuts down gracefully.
    pub async fn shutdown(self) {
        self.0.shutdown().await;
    }
}
