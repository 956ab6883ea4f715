//! Creates the clients of a run. With accounts enabled, all clients sign their requests as the same super user.

use std::cell::Cell;
use std::sync::Arc;

use raftmq_client::{Client, ClientError, ClientOptions, ClientSecurity};
use raftmq_net::remoting::{RemotingClient, Security};
use raftmq_protocol::credentials::Credentials;

/// The name of the super user that all clients use.
pub const USER: &str = "application";
/// The user that brokers and proxies authenticate as.
pub const INNER_USER: &str = "members";
/// The secret of every user.
pub const SECRET: &str = "secret";

thread_local! {
    /// Whether clients sign requests. Thread-local, because a simulation runs on one thread.
    static SIGNS: Cell<bool> = const { Cell::new(false) };
}

/// Sets whether clients created from now on sign their requests.
pub fn set_signing(signs: bool) {
    SIGNS.set(signs);
}

fn credentials() -> Option<Credentials> {
    SIGNS.get().then(|| Credentials::new(USER, SECRET))
}

/// Creates a low-level client for individual requests.
pub fn remoting() -> RemotingClient {
    remoting_with(credentials())
}

/// Like [`remoting`], but signs as the servers do. A name server checks that signature without a broker.
pub fn remoting_as_server() -> RemotingClient {
    remoting_with(SIGNS.get().then(|| Credentials::new(INNER_USER, SECRET)))
}

fn remoting_with(credentials: Option<Credentials>) -> RemotingClient {
    let security = Security { credentials: credentials.map(Arc::new), tls: None };
    RemotingClient::secured(Default::default(), security, None)
}

/// Starts the production Rust client.
///
/// # Errors
/// When the options name no name server.
pub async fn start(options: ClientOptions) -> Result<Client, ClientError> {
    Client::start_secured(options, ClientSecurity::default().with_credentials(credentials())).await
}
