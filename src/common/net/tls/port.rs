//! New connections on a port: plain text and TLS are told apart by the first byte.
//!
//! Invariant: a connection that sends nothing costs no more than without TLS. The handshakes under way are bounded in
//! number and time, and rustls bounds the bytes of each.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_base::log_throttle::LogThrottle;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{Duration, timeout};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::version::{TLS12, TLS13};
use tokio_rustls::rustls::{ServerConfig, SupportedProtocolVersion};
use tokio_rustls::{TlsAcceptor, TlsStream};

use super::certificate::{self, CertificateError, TlsError};
use super::reloadable::Reloadable;
use super::stream::{Stream, buffered};
use crate::tls_settings::{
    CertificateFiles, ClientAuth, KeyPasswords, TlsMode, TlsProtocols, TlsRules,
};

/// First byte of a TLS handshake. No RocketMQ, HTTP/2 or peer protocol frame starts with it.
const HANDSHAKE: u8 = 0x16;
/// The ALPN protocol that gRPC clients request.
const HTTP2: &[u8] = b"h2";
/// The longest time for a handshake once it has begun.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
/// Maximum concurrent handshakes per port; further ones wait. Each may use 64 KiB.
const HANDSHAKES_MAX: usize = 256;

/// A port's acceptor for TLS, plaintext or both. Clones share their certificate.
#[derive(Clone)]
pub struct Port(Arc<Inner>);

struct Inner {
    /// `None` if the port accepts only plaintext.
    config: Option<Arc<Reloadable<ServerConfig>>>,
    takes_plain: bool,
    /// Name of the setting that selects the TLS mode, for log messages.
    mode_key: &'static str,
    handshakes: Semaphore,
    refused_plain: Mutex<LogThrottle>,
    failed: Mutex<LogThrottle>,
}

impl std::fmt::Debug for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Port(tls: {}, plain: {})", self.0.config.is_some(), self.0.takes_plain)
    }
}

/// Server-side TLS parameters: certificate, client authentication, protocol versions and ciphers.
pub(super) struct ServerTlsParams {
    pub certificate: Option<CertificateFiles>,
    pub key_passwords: KeyPasswords,
    pub client_auth: ClientAuth,
    pub client_authorities: PathBuf,
    pub protocols: TlsProtocols,
    pub ciphers: Vec<String>,
    /// The ALPN protocol to offer, if any.
    pub application: Option<&'static [u8]>,
}

impl Port {
    /// Creates the acceptor for remoting clients, or returns `None` if TLS is disabled.
    ///
    /// # Errors
    /// When the configured files cannot be used.
    pub fn for_remoting(rules: impl Into<TlsRules>) -> Result<Option<Port>, TlsError> {
        let rules = rules.into();
        if rules.settings.mode == TlsMode::Disabled {
            return Ok(None);
        }
        Port::new(rules.settings.mode, "tls.server.mode", ServerTlsParams::of(rules, None))
            .map(Some)
    }

    /// A port for gRPC clients, with a certificate of its own or that of the other ports.
    ///
    /// # Errors
    /// When the configured files cannot be used.
    pub fn for_grpc(
        rules: impl Into<TlsRules>,
        own: Option<CertificateFiles>,
    ) -> Result<Port, TlsError> {
        let mut rules = rules.into();
        rules.settings.certificate = own.or(rules.settings.certificate);
        Port::new(rules.settings.mode, "tls.server.mode", ServerTlsParams::of(rules, Some(HTTP2)))
    }

    pub(super) fn new(
        mode: TlsMode,
        mode_key: &'static str,
        terms: ServerTlsParams,
    ) -> Result<Port, TlsError> {
        let config = match mode {
            TlsMode::Disabled => None,
            TlsMode::Permissive | TlsMode::Enforcing => {
                Some(Reloadable::new(terms.files(), move || terms.config())?)
            }
        };
        Ok(Port::with(config, mode != TlsMode::Enforcing, mode_key))
    }

    fn with(
        config: Option<Arc<Reloadable<ServerConfig>>>,
        takes_plain: bool,
        mode_key: &'static str,
    ) -> Port {
        Port(Arc::new(Inner {
            config,
            takes_plain,
            mode_key,
            handshakes: Semaphore::new(HANDSHAKES_MAX),
            refused_plain: Mutex::default(),
            failed: Mutex::default(),
        }))
    }

    /// Waits for the first byte of a new connection, however long that takes, and completes a handshake that begins
    /// with it.
    ///
    /// # Errors
    /// When the connection must be closed. The reason is logged.
    pub async fn open(&self, stream: TcpStream) -> io::Result<Stream> {
        let Some(config) = &self.0.config else { return Ok(stream.into()) };
        let mut first = [0];
        let is_silent = stream.peek(&mut first).await? == 0;
        if !is_silent && first[0] == HANDSHAKE {
            // Boxed, so that the handshake state does not enlarge the futures of plaintext connections.
            return Box::pin(self.handshake(config, stream)).await;
        }
        if is_silent || self.0.takes_plain {
            return Ok(stream.into());
        }
        let peer = peer_of(&stream);
        if self.0.refused_plain.lock().is_due(String::new()) {
            tracing::warn!(
                peer,
                "a connection without TLS is refused, because {}=enforcing; further ones are not logged for a minute",
                self.0.mode_key
            );
        }
        Err(io::Error::new(io::ErrorKind::ConnectionRefused, "this port takes only TLS"))
    }

    async fn handshake(
        &self,
        config: &Arc<Reloadable<ServerConfig>>,
        stream: TcpStream,
    ) -> io::Result<Stream> {
        let peer = peer_of(&stream);
        // The semaphore is never closed.
        let _permit = self.0.handshakes.acquire().await;
        let acceptor = TlsAcceptor::from(config.current().await);
        let late = |_| io::Error::new(io::ErrorKind::TimedOut, "the handshake took too long");
        let accepted = timeout(HANDSHAKE_MAX, acceptor.accept(buffered(stream))).await;
        let accepted = accepted.map_err(late).flatten().inspect_err(|error| {
            if self.0.failed.lock().is_due(String::new()) {
                tracing::warn!(
                    peer, reason = %error,
                    "a TLS handshake failed; further ones are not logged for a minute"
                );
            }
        })?;
        Ok(Stream::Tls(Box::new(TlsStream::Server(accepted))))
    }
}

/// Formats the peer's address for log messages.
fn peer_of(stream: &TcpStream) -> String {
    stream.peer_addr().map_or_else(|error| error.to_string(), |address| address.to_string())
}

/// Accepts both plaintext and TLS, using an embedding application's TLS configuration.
impl From<TlsAcceptor> for Port {
    fn from(acceptor: TlsAcceptor) -> Port {
        let config = ServerConfig::clone(acceptor.config());
        let made = Reloadable::new(Vec::new(), move || Ok(config.clone()));
        Port::with(made.ok(), true, "")
    }
}

impl ServerTlsParams {
    fn of(rules: TlsRules, application: Option<&'static [u8]>) -> ServerTlsParams {
        let TlsRules { settings, key_passwords, .. } = rules;
        ServerTlsParams {
            certificate: settings.certificate,
            key_passwords,
            client_auth: settings.client_auth,
            client_authorities: settings.client_authorities,
            protocols: settings.protocols,
            ciphers: settings.ciphers,
            application,
        }
    }

    fn files(&self) -> Vec<PathBuf> {
        let own = self.certificate.iter().flat_map(CertificateFiles::paths);
        let authorities =
            (self.client_auth != ClientAuth::None).then_some(&self.client_authorities);
        own.chain(authorities).cloned().collect()
    }

    fn config(&self) -> Result<ServerConfig, TlsError> {
        let (chain, key) = match &self.certificate {
            Some(files) => certificate::read(files, &self.key_passwords)?,
            None => certificate::make()?,
        };
        let provider = certificate::provider(&self.ciphers)?;
        let versions: &[(bool, &'static SupportedProtocolVersion)] =
            &[(self.protocols.v1_3, &TLS13), (self.protocols.v1_2, &TLS12)];
        let versions: Vec<_> =
            versions.iter().filter_map(|(is, version)| is.then_some(*version)).collect();
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&versions)
            .map_err(CertificateError::from)?;
        let builder = if self.client_auth == ClientAuth::None {
            builder.with_no_client_auth()
        } else {
            let file = &self.client_authorities;
            let authorities = certificate::authorities(file)?;
            let verifier = WebPkiClientVerifier::builder_with_provider(authorities, provider);
            let verifier = match self.client_auth {
                ClientAuth::Require => verifier,
                ClientAuth::None | ClientAuth::Optional => verifier.allow_unauthenticated(),
            };
            builder.with_client_cert_verifier(verifier.build().map_err(|error| {
                let (file, reason) = (file.display().to_string(), error.to_string());
                CertificateError::File { file, reason }
            })?)
        };
        let config = builder.with_single_cert(chain, key);
        let mut config =
            config.map_err(|error| certificate::unusable(self.certificate.as_ref(), error))?;
        config.alpn_protocols = self.application.iter().map(|name| name.to_vec()).collect();
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::tls::{Dialer, socket};
    use crate::tls_settings::{DialSettings, TlsSettings};

    const BYTES: usize = 300_000;

    #[tokio::test]
    async fn one_port_accepts_tls_and_plaintext_and_reads_all_data_before_eof() {
        let port = Port::for_remoting(&TlsSettings::default()).unwrap().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let dialer =
            Dialer::skipping_verification(&DialSettings::default(), &KeyPasswords::default())
                .unwrap();
        for is_plain in [true, false] {
            let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
            let (near, far) = (near.unwrap(), far.unwrap().0);
            let sending = async {
                let mut near = match is_plain {
                    true => near.into(),
                    false => dialer.secure("localhost:1", near).await.unwrap(),
                };
                near.write_all(&vec![7; BYTES]).await.unwrap();
                near.flush().await.unwrap();
                // Simulate a killed process: shut the socket down without a TLS `close_notify`.
                let socket = socket2::SockRef::from(socket(&near));
                socket.shutdown(std::net::Shutdown::Write).unwrap();
                near
            };
            let receiving = async {
                let mut received = Vec::new();
                let mut far = port.open(far).await.unwrap();
                assert_eq!(matches!(far, Stream::Plain(_)), is_plain);
                far.read_to_end(&mut received).await.unwrap();
                received
            };
            let (_near, received) = tokio::join!(sending, receiving);
            assert!(received == vec![7; BYTES], "{} bytes", received.len());
        }
    }
}
