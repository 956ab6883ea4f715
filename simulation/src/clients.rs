//! Makes the clients of a run. With accounts, all of them sign as one super user.

use std::cell::Cell;
use std::sync::Arc;

use raftmq_client::{Client, ClientError, ClientOptions, ClientSecurity};
use raftmq_net::remoting::{RemotingClient, Security};
use raftmq_protocol::credentials::Credentials;

/// The name of that user.
pub const USER: &str = "application";
/// The user as which brokers and proxies sign.
pub const INNER_USER: &str = "members";
/// The secret of every user.
pub const SECRET: &str = "secret";

thread_local! {
    /// A simulation lives on one thread.
    static SIGNS: Cell<bool> = const { Cell::new(false) };
}

/// Says whether clients sign from now on.
pub fn set_signing(signs: bool) {
    SIGNS.set(signs);
}

fn credentials() -> Option<Credentials> {
    SIGNS.get().then(|| Credentials::new(USER, SECRET))
}

/// A client for single requests.
pub fn remoting() -> RemotingClient {
    let security = Security { credentials: credentials().map(Arc::new), tls: None };
    RemotingClient::secured(Default::default(), security, None)
}

/// The shipped client.
///
/// # Errors
/// When the options name no name server.
pub async fn start(options: ClientOptions) -> Result<Client, ClientError> {
    Client::start_secured(options, ClientSecurity::default().with_credentials(credentials())).await
}
