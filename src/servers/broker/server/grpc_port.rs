//! Opens the port for clients that speak gRPC.
//!
//! The default port never prevents a broker from starting, and is released to a broker that configures it
//! explicitly.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use raftmq_config::{BrokerConfig, CertificateFiles};
use raftmq_grpc::{Options, Security, Server, Signatures};
use raftmq_net::remoting::listen_if_free;
use raftmq_net::spare_port::{self, Calls};
use raftmq_net::trusted_networks::TrustedNetworks;
use tokio::net::TcpListener;

use crate::error::BrokerError;

/// RocketMQ's default gRPC port.
const PORT_DEFAULT: u16 = 8081;

/// Opens the port, if there should be one.
///
/// # Errors
/// When a configured port or certificate cannot be used.
pub async fn open(
    config: &BrokerConfig,
    trusted: &Arc<TrustedNetworks>,
) -> Result<Option<Server>, BrokerError> {
    let balancers = &config.proxy_protocol_addresses;
    Ok(listen(config, trusted).await?.inspect(|server| server.trust(balancers.clone())))
}

async fn listen(
    config: &BrokerConfig,
    trusted: &Arc<TrustedNetworks>,
) -> Result<Option<Server>, BrokerError> {
    match config.grpc_server_port {
        Some(0) => Ok(None),
        Some(port) => configured(config, trusted, port).await.map(Some).map_err(|source| {
            let action = format!(
                "serve gRPC clients on {}:{port} (grpcServerPort; is another broker running?)",
                config.bind_address
            );
            BrokerError::System { action, source }
        }),
        None if config.namesrv_addr.is_empty() => Ok(None),
        None => Ok(by_default(config, trusted).await.unwrap_or_else(|reason| {
            tracing::info!(
                port = PORT_DEFAULT,
                %reason,
                "this broker has no port for gRPC clients: set grpcServerPort if it should have one"
            );
            None
        })),
    }
}

async fn configured(
    config: &BrokerConfig,
    trusted: &Arc<TrustedNetworks>,
    port: u16,
) -> io::Result<Server> {
    let address = SocketAddr::new(config.bind_address, port);
    let listener = spare_port::listen(port, || listen_if_free(address)).await?;
    serve(config, trusted, listener, std::future::pending::<()>()).await
}

async fn by_default(
    config: &BrokerConfig,
    trusted: &Arc<TrustedNetworks>,
) -> io::Result<Option<Server>> {
    if [config.listen_port, config.own_peer().port].contains(&PORT_DEFAULT) {
        return Ok(None);
    }
    let calls = Calls::for_port(PORT_DEFAULT)?;
    let address = SocketAddr::new(config.bind_address, PORT_DEFAULT);
    let listener = listen_if_free(address).await?;
    serve(config, trusted, listener, calls.next()).await.map(Some)
}

/// The address at which this broker checks the signatures of its clients; none if its port is not known yet.
fn own_address(config: &BrokerConfig) -> Option<String> {
    let address = match config.bind_address {
        every if every.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        one => one,
    };
    (config.listen_port > 0).then(|| SocketAddr::new(address, config.listen_port).to_string())
}

async fn serve<T: Send + 'static>(
    config: &BrokerConfig,
    trusted: &Arc<TrustedNetworks>,
    listener: TcpListener,
    unwanted: impl Future<Output = T> + Send + 'static,
) -> io::Result<Server> {
    let own = CertificateFiles::given(&config.tls_cert_path, &config.tls_key_path);
    let password = &config.tls_key_password;
    let tls =
        config.tls_rules().with_key_password(&config.tls_key_path, "tlsKeyPassword", password);
    let signatures = Signatures {
        are_required: config.authentication_enabled,
        checked_by: own_address(config).filter(|_| config.authentication_enabled),
        own: config.inner_client_authentication_credentials.clone().map(|it| it.signing),
    };
    let security = Security::of_settings(tls, own)?.with_signatures(signatures);
    let security = security.with_connections_per_address(config.client_connections_max);
    let options = Options {
        name_servers: config.namesrv_addr.clone(),
        instance: format!("grpc-{}-{}", config.broker_name, config.member_id()),
        body_bytes_max: config.max_message_size,
        connections_max: config.server_connections_max,
        trusted: Arc::clone(trusted),
    };
    let server = raftmq_grpc::serve(listener, options, security, unwanted).await?;
    tracing::info!(broker = config.broker_name, address = %server.address(), "gRPC clients are served");
    Ok(server)
}
