//! TLS stubs for simulations, whose network is plaintext only.

use std::io;
use std::path::PathBuf;

use tokio::net::TcpStream;

use crate::tls_settings::{MemberTls, TlsRules};

/// A connection.
pub type Stream = TcpStream;

/// The socket of a connection.
pub fn socket(stream: &Stream) -> &TcpStream {
    stream
}

/// Returns `None`: simulated clients have no certificates.
pub fn common_name(_: &Stream) -> Option<String> {
    None
}

/// Returns no expiry times: simulations have no certificates.
#[allow(clippy::unused_async, reason = "the function is that of the product")]
pub async fn ends_at_ms(_: Vec<PathBuf>) -> Vec<Option<i64>> {
    Vec::new()
}

/// Stub: TLS errors cannot occur in a simulation.
pub type TlsError = !;

/// Uninhabited stub for a port's TLS acceptor.
#[derive(Debug, Clone)]
pub enum Port {}

/// Uninhabited stub for the TLS dialer.
#[derive(Debug, Clone)]
pub enum Dialer {}

/// Uninhabited stub for TLS between members.
#[derive(Debug, Clone)]
pub enum Members {}

#[allow(clippy::unused_async, missing_docs, reason = "the functions are those of the product")]
impl Port {
    pub fn for_remoting(_: impl Into<TlsRules>) -> Result<Option<Port>, TlsError> {
        Ok(None)
    }

    pub async fn open(&self, _: TcpStream) -> io::Result<Stream> {
        match *self {}
    }
}

#[allow(clippy::unused_async, missing_docs, reason = "the functions are those of the product")]
impl Dialer {
    pub fn of_settings(_: impl Into<TlsRules>) -> Result<Option<Dialer>, TlsError> {
        Ok(None)
    }

    pub fn of_process() -> Option<Dialer> {
        None
    }

    pub async fn secure(&self, _: &str, _: TcpStream) -> io::Result<Stream> {
        match *self {}
    }
}

#[allow(clippy::unused_async, missing_docs, reason = "the functions are those of the product")]
impl Members {
    pub fn of_settings(_: Option<&MemberTls>) -> Result<Option<Members>, TlsError> {
        Ok(None)
    }

    pub fn of_rules(_: Option<TlsRules<MemberTls>>) -> Result<Option<Members>, TlsError> {
        Ok(None)
    }

    pub async fn connect(&self, _: &str) -> io::Result<Stream> {
        match *self {}
    }

    pub async fn open(&self, _: TcpStream) -> io::Result<Stream> {
        match *self {}
    }
}
