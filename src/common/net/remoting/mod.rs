//! RocketMQ's remoting protocol over TCP: frames, headers, the server and the client.
//!
//! Invariant: no bytes from a peer cause a panic, or an allocation larger than the bytes received. Unread responses are
//! bounded both per connection and per server.

mod address_limit;
mod admission;
mod backlog;
mod binary_header;
mod client;
pub mod command;
mod connection;
mod encode;
mod ext_fields;
pub mod frame;
pub mod header;
mod json_header;
pub mod limits;
mod outbound;
mod pending;
mod refusal;
mod responder;
mod server;
mod shortcut;
pub mod signature;
mod socket;
#[cfg(test)]
mod tests;

pub use address_limit::AddressLimit;
pub use admission::Admission;
pub use client::{ClientOptions, RemotingClient, Security};
pub use command::{Language, RemotingCommand, SerializeType};
pub use connection::{Connection, InvokeError, Request, RequestHandler};
pub use encode::{ExtValue, ExtWriter};
pub use ext_fields::{ExtFields, FieldError};
pub use frame::{FrameError, FrameLimits};
pub use responder::Responder;
pub use server::{RemotingServer, ServerOptions};
pub use shortcut::Shortcut;
// Exported for the load generator, which is not part of simulation builds.
#[cfg(not(madsim))]
pub use socket::connect;
pub use socket::listen_if_free;
