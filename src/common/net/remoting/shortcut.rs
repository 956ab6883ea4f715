//! In-process transport between a client and a server: requests and responses bypass the socket.
//!
//! A front end for another protocol forwards nearly everything to the co-located broker. The TCP connection still stays
//! open: the server uses it to identify the client and to send its own requests.
//!
//! Invariant: an in-process request has the same effect and the same response as one sent over the connection.

use std::sync::{Arc, Weak};

use super::connection::{Connection, RequestHandler};
use super::server::Shared;

/// A weak handle for calling a server in this process directly.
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

    /// Returns the server's side of a client's connection to `addr`. Returns `None` if the address belongs to another
    /// server, or if the connection is still opening or already closing.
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
