//! Starts a front end on a port, with accounts and TLS.

use std::io;

use raftmq_config::{CertificateFiles, TlsRules, TlsSettings};
use raftmq_net::tls::{Dialer, Port, TlsError};
use tokio::net::TcpListener;

use super::{Front, Options, Server, Signatures};

/// Who may call a front end, and how it speaks TLS with its clients and with the cluster.
#[derive(Debug, Clone)]
pub struct Security {
    port: Port,
    servers: Option<Dialer>,
    signatures: Signatures,
    connections_per_address_max: usize,
}

impl Security {
    /// As a file says. `own` is the certificate of the port for gRPC, if it has another one than the other ports.
    ///
    /// # Errors
    /// When a configured file cannot be used.
    pub fn of_settings(
        rules: impl Into<TlsRules>,
        own: Option<CertificateFiles>,
    ) -> Result<Security, TlsError> {
        let rules = rules.into();
        let port = Port::for_grpc(rules.clone(), own)?;
        let servers = Dialer::of_settings(rules)?;
        let signatures = Signatures::default();
        Ok(Security { port, servers, signatures, connections_per_address_max: 0 })
    }

    /// The same, for a cluster with accounts.
    #[must_use]
    pub fn with_signatures(mut self, signatures: Signatures) -> Security {
        self.signatures = signatures;
        self
    }

    /// The same, with a limit for the connections of one address; zero stands for none.
    #[must_use]
    pub fn with_connections_per_address(mut self, max: usize) -> Security {
        self.connections_per_address_max = max;
        self
    }
}

/// Starts a front end on a listener, until `unwanted` completes: see [`Server::start`]. Its port takes plain text and
/// TLS. Without a configured certificate one is made.
///
/// # Errors
/// When the certificate cannot be used, or no name server is given.
pub async fn serve<T: Send + 'static>(
    listener: TcpListener,
    options: Options,
    certificate: Option<&CertificateFiles>,
    unwanted: impl Future<Output = T> + Send + 'static,
) -> io::Result<Server> {
    let security = Security::of_settings(&TlsSettings::default(), certificate.cloned())?;
    serve_with(listener, options, security, unwanted).await
}

/// As [`serve`], with accounts and TLS as `security` says.
///
/// # Errors
/// When no name server is given.
pub async fn serve_with<T: Send + 'static>(
    listener: TcpListener,
    options: Options,
    security: Security,
    unwanted: impl Future<Output = T> + Send + 'static,
) -> io::Result<Server> {
    let Security { port, servers, signatures, connections_per_address_max } = security;
    let front = Front::start_with(options, servers, signatures, connections_per_address_max).await;
    let front = front.map_err(io::Error::other)?;
    Server::start(listener, front, port, unwanted)
}
