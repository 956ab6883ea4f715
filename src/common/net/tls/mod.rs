//! TLS, for every port and for every connection that this program opens.
//!
//! | module | what it does |
//! |---|---|
//! | [`certificate`], [`private_key`] | certificates and keys from files |
//! | [`authority`] | whether the certificates of others are valid |
//! | [`reloadable`] | reads them again when their files change |
//! | [`port`] | tells plain text and TLS apart on a new connection, and completes the handshake |
//! | [`dialer`] | opens connections with TLS |
//! | [`members`] | connections between the members of a group |
//! | [`stream`] | a connection of either kind |
//!
//! A simulation has no TLS: there, `absent.rs` stands in for this file.
//!
//! Invariant: a configured certificate is used or rejected, but never replaced by a generated one. Certificate rotation
//! does not close existing connections.

mod authority;
mod certificate;
mod dialer;
mod members;
mod port;
mod private_key;
mod reloadable;
#[cfg(test)]
mod sample_keys;
mod stream;

pub use self::certificate::{CertificateError, TlsError, ends_at_ms};
pub use self::dialer::Dialer;
pub use self::members::Members;
pub use self::port::Port;
pub use self::stream::{Stream, common_name, socket};
