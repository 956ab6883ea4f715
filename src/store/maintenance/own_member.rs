//! Requests sent with a member's identity from outside its broker: just before the process exits, or by a local CLI
//! command.

use std::sync::Arc;
use std::time::Duration;

use raftmq_config::BrokerConfig;
use raftmq_net::remoting::{ClientOptions, RemotingClient, RemotingCommand, Security};
use raftmq_net::tls::Dialer;
use raftmq_protocol::body::RaftStatus;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;

const STATUS_LIMIT: Duration = Duration::from_secs(10);

/// Returns a client with the cluster's internal credentials. `servers` provides TLS for its connections.
pub fn client(config: &BrokerConfig, servers: Option<Dialer>) -> RemotingClient {
    let credentials =
        config.inner_client_authentication_credentials.clone().map(|it| Arc::new(it.signing));
    RemotingClient::secured(ClientOptions::default(), Security { credentials, tls: servers }, None)
}

/// Like [`client`], with TLS as configured.
///
/// # Errors
/// A text for the operator when the certificates cannot be used.
pub fn configured_client(config: &BrokerConfig) -> Result<RemotingClient, String> {
    let servers = Dialer::of_settings(config.tls_rules()).map_err(|error| error.to_string())?;
    Ok(client(config, servers))
}

/// Where clients reach the member.
pub fn address(config: &BrokerConfig) -> String {
    match config.broker_ip1.parse() {
        Ok(ip) => std::net::SocketAddr::new(ip, config.listen_port).to_string(),
        Err(_) => format!("{}:{}", config.broker_ip1, config.listen_port),
    }
}

/// Queries the status of the running member that `config` describes.
///
/// # Errors
/// A text for the operator when the member does not answer, or another one does.
pub async fn ask_own_status(config: &BrokerConfig) -> Result<RaftStatus, String> {
    let (client, address) = (configured_client(config)?, address(config));
    let question = RemotingCommand::request(request::RAFT_STATUS);
    let answer = client.invoke(&address, question, STATUS_LIMIT).await;
    let answer = answer.map_err(|error| error.to_string())?;
    if answer.code != response::SUCCESS {
        return Err(format!("{address} refuses with code {}", answer.code));
    }
    let status = RaftStatus::decode(&answer.body).map_err(|error| error.to_string())?;
    match status.broker_name == config.broker_name && status.member == config.raft_id() {
        true => Ok(status),
        false => Err(format!("another member answers at {address}")),
    }
}
