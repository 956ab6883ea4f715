//! The port for remoting clients. It opens before the member exists, because the member must know its address.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

use raftmq_config::BrokerConfig;
use raftmq_net::remoting::limits::{FRAME_BYTES_MAX, HEADER_ROOM_BYTES};
use raftmq_net::remoting::{Connection, RemotingServer, Request, RequestHandler, ServerOptions};
use raftmq_net::tls::Port;
use raftmq_net::trusted_networks::TrustedNetworks;
use tokio::time::Duration;

use super::dispatch::Dispatcher;
use crate::error::BrokerError;
use crate::parts::Parts;
use crate::request::answer::{Failure, refuse};

/// A port that is bound. It refuses requests until [`ClientPort::serve`] is called.
pub(super) struct ClientPort {
    pub server: RemotingServer,
    /// This member's address, as recorded in messages and message ids.
    pub address: SocketAddr,
    /// The address advertised to clients.
    pub advertised_address: String,
    handler: Arc<LateHandler>,
}

impl ClientPort {
    /// With `trusted_networks`, the port serves no other address.
    pub async fn open(
        config: &BrokerConfig,
        tls: Option<Port>,
        trusted_networks: Option<Arc<TrustedNetworks>>,
    ) -> Result<ClientPort, BrokerError> {
        let handler = Arc::new(LateHandler { dispatcher: OnceLock::new() });
        let options = ServerOptions { tls, trusted_networks, ..limits(config) };
        let server = bind(config, options, handler.clone()).await?;
        server.trust(config.proxy_protocol_addresses.clone());
        let address = resolved(config, server.local_addr().port()).await?;
        Ok(ClientPort {
            server,
            address,
            advertised_address: advertised_address(config, address),
            handler,
        })
    }

    /// Passes all further requests to the parts.
    pub fn serve(self, parts: &Arc<Parts>) -> RemotingServer {
        let set = self.handler.dispatcher.set(Dispatcher::new(parts.clone()));
        assert!(set.is_ok(), "a port has one dispatcher");
        self.server
    }
}

/// Passes requests to the dispatcher once there is one.
struct LateHandler {
    dispatcher: OnceLock<Dispatcher>,
}

impl RequestHandler for LateHandler {
    fn handle(&self, request: Request) {
        match self.dispatcher.get() {
            Some(dispatcher) => dispatcher.handle(request),
            None => {
                refuse(
                    request.responder,
                    &Failure::unavailable("the broker is starting; send it again"),
                );
            }
        }
    }

    fn connection_closed(&self, connection: &Arc<Connection>) {
        if let Some(dispatcher) = self.dispatcher.get() {
            dispatcher.connection_closed(connection);
        }
    }
}

async fn bind(
    config: &BrokerConfig,
    options: ServerOptions,
    handler: Arc<LateHandler>,
) -> Result<RemotingServer, BrokerError> {
    let address = SocketAddr::new(config.bind_address, config.listen_port);
    let bound = RemotingServer::bind(address, handler, options).await;
    bound.map_err(|source| BrokerError::System {
        action: format!("listen for clients on {address} (listenPort; is another broker running?)"),
        source,
    })
}

/// The largest request or answer: a message of `maxMessageSize` with its header, or what clients take by default.
pub fn frame_bytes_max(config: &BrokerConfig) -> usize {
    FRAME_BYTES_MAX.max(config.max_message_size + HEADER_ROOM_BYTES)
}

fn limits(config: &BrokerConfig) -> ServerOptions {
    ServerOptions {
        idle_close: Duration::from_secs(config.server_channel_max_idle_time_seconds),
        connections_max: config.server_connections_max,
        frame_bytes_max: frame_bytes_max(config),
        backlog_bytes_max: config.answers_bytes_max(),
        connections_per_address_max: config.client_connections_max,
        ..ServerOptions::default()
    }
}

/// Returns the address advertised to clients. A host name stays unresolved, because clients may resolve it differently.
fn advertised_address(config: &BrokerConfig, address: SocketAddr) -> String {
    match config.broker_ip1.parse::<IpAddr>() {
        Ok(_) => address.to_string(),
        Err(_) => format!("{}:{}", config.broker_ip1, address.port()),
    }
}

async fn resolved(config: &BrokerConfig, port: u16) -> Result<SocketAddr, BrokerError> {
    let host = config.broker_ip1.as_str();
    if let Ok(ip) = host.parse() {
        return Ok(SocketAddr::new(ip, port));
    }
    let failed = |source| BrokerError::Address { address: host.to_owned(), source };
    let mut found = tokio::net::lookup_host((host, port)).await.map_err(failed)?;
    found.next().ok_or_else(|| failed(std::io::Error::other("it resolves to nothing")))
}
