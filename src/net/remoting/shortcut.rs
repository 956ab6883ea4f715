//! The way from a client to a server of the same process: requests and answers do not pass through the socket.
//!
//! A front end for another protocol asks the broker beside it for nearly everything. The connection stays open
//! nevertheless. The server knows the client by it, and sends its own requests through it.
//!
//! Invariant: such a request has the same effect, and gets the same answer, as one that came through the connection.

use std::sync::{Arc, Weak};

use super::connection::{Connection, RequestHandler};
use super::server::Shared;

/// The way to a server of this process. It ends with the server.
#[derive(Clone)]
pub struct Shortcut {
    /// The address by which clients know the server.
    addr: String,
    server: Weak<Shared>,
}

/// The server's side of a connection.
pub(super) struct ServerSide {
    pub connection: Arc<Connection>,
    pub handler: Arc<dyn RequestHandler>,
}

impl Shortcut {
    pub(super) fn new(addr: &str, server: &Arc<Shared>) -> Shortcut {
        Shortcut { addr: addr.to_owned(), server: Arc::downgrade(server) }
    }

    /// The server's side of a client's connection to `addr`. None if another server has this address, or if the
    /// connection is only beginning or ending.
    pub(super) fn server_side(&self, addr: &str, connection: &Connection) -> Option<ServerSide> {
        if addr != self.addr {
            return None;
        }
        let server = self.server.upgrade()?;
        let found = connection.other_side(|| server.connection_from(connection.local_addr()))?;
        let side = ServerSide { connection: found, handler: Arc::clone(server.handler()) };
        (!side.connection.is_closing()).then_some(side)
    }
}
