//! Opens connections with TLS.
//!
//! Invariant: a dialer never falls back to plaintext.

use std::io;
use std::sync::{Arc, OnceLock};

use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};
use tokio_rustls::{TlsConnector, TlsStream};

use super::authority::SignedBy;
use super::certificate::{self, CertificateError, TlsError};
use super::reloadable::Reloadable;
use super::stream::{Stream, buffered};
use crate::tls_settings::{CertificateFiles, DialSettings, KeyPasswords, TlsRules};

/// Process-wide default dialer, for clients without their own TLS settings.
static OF_PROCESS: OnceLock<Dialer> = OnceLock::new();

const UNVERIFIED_ADVICE: &str = "the system's CAs do not vouch for this server: name its CA (--tlsTrustCertPath, or \
    DialSettings::authorities), or accept any certificate (--tlsSkipVerify, or Dialer::skipping_verification)";

/// Opens TLS connections. Clones share their certificate.
#[derive(Clone)]
pub struct Dialer {
    config: Arc<Reloadable<ClientConfig>>,
    checks_name: bool,
    /// Whether the system's CAs verify the servers.
    uses_system: bool,
}

impl std::fmt::Debug for Dialer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Dialer")
    }
}

impl Dialer {
    /// Creates a dialer from the configured certificate files. Without [`DialSettings::authorities`], it verifies a
    /// server's certificate and the name in it against the system's CAs.
    ///
    /// # Errors
    /// When the files cannot be used.
    pub fn new(settings: &DialSettings) -> Result<Dialer, TlsError> {
        Dialer::with(settings, &KeyPasswords::default(), false)
    }

    /// Like `new`, with private key passwords, and optional hostname verification for named CAs.
    ///
    /// # Errors
    /// When the files cannot be used.
    pub fn with(
        settings: &DialSettings,
        passwords: &KeyPasswords,
        checks_name: bool,
    ) -> Result<Dialer, TlsError> {
        let system = settings.authorities.is_none().then(certificate::system_authorities);
        Dialer::load(settings, passwords, checks_name, system)
    }

    /// Like `new`, but without [`DialSettings::authorities`] it accepts any certificate, such as the one that a server
    /// generates for itself. That stops eavesdroppers, but not a program that poses as the server.
    ///
    /// # Errors
    /// When the files cannot be used.
    pub fn skipping_verification(
        settings: &DialSettings,
        passwords: &KeyPasswords,
    ) -> Result<Dialer, TlsError> {
        Dialer::load(settings, passwords, false, None)
    }

    /// `system` has the CAs that apply if the settings name none.
    fn load(
        settings: &DialSettings,
        passwords: &KeyPasswords,
        checks_name: bool,
        system: Option<Arc<RootCertStore>>,
    ) -> Result<Dialer, TlsError> {
        let uses_system = system.is_some();
        // The system's CAs sign for everybody, so only the name identifies the server.
        let checks_name = checks_name || uses_system;
        let own = settings.certificate.iter().flat_map(CertificateFiles::paths);
        let files = own.chain(&settings.authorities).cloned().collect();
        let (settings, passwords) = (settings.clone(), passwords.clone());
        let config = Reloadable::new(files, move || {
            config(&settings, &passwords, checks_name, system.clone())
        })?;
        Ok(Dialer { config, checks_name, uses_system })
    }

    /// Creates the dialer for a server's outgoing connections, or returns `None` if they are plaintext.
    ///
    /// # Errors
    /// When the configured files cannot be used.
    pub fn of_settings(rules: impl Into<TlsRules>) -> Result<Option<Dialer>, TlsError> {
        let TlsRules { settings, checks_names, key_passwords } = rules.into();
        let dialer = |dialing| Dialer::load(dialing, &key_passwords, checks_names, None);
        settings.dialing.as_ref().map(dialer).transpose()
    }

    /// Returns the process-wide dialer set on the command line, or `None` if clients use plaintext.
    pub fn of_process() -> Option<Dialer> {
        OF_PROCESS.get().cloned()
    }

    /// Makes all clients that this process starts from now on use TLS, unless their options say something else. Only
    /// the first call has an effect.
    pub fn use_in_process(self) {
        let _ = OF_PROCESS.set(self);
    }

    /// Completes a handshake with the server at `address` (`host:port`). The caller must apply a timeout.
    ///
    /// # Errors
    /// When the server has no TLS, or when one side refuses the other's certificate.
    pub async fn secure(&self, address: &str, stream: TcpStream) -> io::Result<Stream> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let name = match ServerName::try_from(host.to_owned()) {
            Ok(name) => name,
            Err(_) if self.checks_name => {
                let reason = format!("`{host}` is not a name that a certificate can have");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
            }
            Err(_) => stream.peer_addr()?.ip().into(),
        };
        let connector = TlsConnector::from(self.config.current().await);
        // Boxed, so that the handshake state does not enlarge the futures of plaintext connections, which are the
        // majority.
        let connecting = Box::pin(connector.connect(name, buffered(stream)));
        let connected = connecting.await.map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => {
                let reason = "the server ended the TLS handshake: is TLS enabled on this port?";
                io::Error::new(error.kind(), reason)
            }
            kind if self.uses_system && is_about_certificate(&error) => io::Error::new(
                kind,
                format!("the TLS handshake failed: {error}; {UNVERIFIED_ADVICE}"),
            ),
            kind => io::Error::new(kind, format!("the TLS handshake failed: {error}")),
        })?;
        Ok(Stream::Tls(Box::new(TlsStream::Client(connected))))
    }
}

fn is_about_certificate(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|it| it.downcast_ref());
    matches!(cause, Some(rustls::Error::InvalidCertificate(_)))
}

fn config(
    settings: &DialSettings,
    passwords: &KeyPasswords,
    checks_name: bool,
    system: Option<Arc<RootCertStore>>,
) -> Result<ClientConfig, TlsError> {
    let provider = certificate::provider(&[])?;
    let verifier = SignedBy {
        authorities: settings
            .authorities
            .as_deref()
            .map(certificate::authorities)
            .transpose()?
            .or(system),
        checks_name,
        algorithms: provider.signature_verification_algorithms,
    };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(CertificateError::from)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let Some(files) = &settings.certificate else { return Ok(builder.with_no_client_auth()) };
    let (chain, key) = certificate::read(files, passwords)?;
    let config = builder.with_client_auth_cert(chain, key);
    Ok(config.map_err(|error| certificate::unusable(Some(files), error))?)
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "an operator's files")]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::tls::Port;
    use crate::tls_settings::TlsSettings;

    #[tokio::test]
    async fn the_tls_hostname_is_verified_only_when_enabled() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name| directory.path().join(name);
        let names = ["broker-a", "192.0.2.1"].map(str::to_owned);
        let made = rcgen::generate_simple_self_signed(names).unwrap();
        std::fs::write(file("a.crt"), made.cert.pem()).unwrap();
        std::fs::write(file("a.key"), made.signing_key.serialize_pem()).unwrap();
        let certificate = Some(CertificateFiles { certificate: file("a.crt"), key: file("a.key") });
        let settings = TlsSettings { certificate, ..TlsSettings::default() };
        let port = Port::for_remoting(&settings).unwrap().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let reach = async |address: &str, checks_name| {
            let settings = DialSettings { authorities: Some(file("a.crt")), certificate: None };
            let dialer = Dialer::with(&settings, &KeyPasswords::default(), checks_name).unwrap();
            let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let far = listener.accept().await.unwrap().0;
            let (near, _) = tokio::join!(dialer.secure(address, near), port.open(far));
            near.map(drop).map_err(|error| error.to_string())
        };
        for (address, has_name) in [
            ("broker-a:1", true),
            ("192.0.2.1:1", true),
            ("broker-b:1", false),
            ("127.0.0.1:1", false),
            ("[::1]:1", false),
            ("no name:1", false),
        ] {
            assert_eq!(reach(address, false).await, Ok(()), "{address}");
            let checked = reach(address, true).await;
            assert_eq!(checked.is_ok(), has_name, "{address}: {checked:?}");
            assert!(checked.is_ok() || checked.unwrap_err().contains("name"), "{address}");
        }
    }

    #[tokio::test]
    async fn without_a_named_ca_only_servers_and_clients_that_skip_verification_accept_any_certificate()
     {
        let directory = tempfile::tempdir().unwrap();
        let file = |name| directory.path().join(name);
        let made = rcgen::generate_simple_self_signed(["broker-a".to_owned()]).unwrap();
        std::fs::write(file("a.crt"), made.cert.pem()).unwrap();
        std::fs::write(file("a.key"), made.signing_key.serialize_pem()).unwrap();
        let certificate = Some(CertificateFiles { certificate: file("a.crt"), key: file("a.key") });
        let (plain, passwords) = (DialSettings::default(), KeyPasswords::default());
        let settings =
            TlsSettings { certificate, dialing: Some(plain.clone()), ..TlsSettings::default() };
        let port = Port::for_remoting(&settings).unwrap().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let reach = async |dialer: &Dialer, address: &str| {
            let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let far = listener.accept().await.unwrap().0;
            let (near, _) = tokio::join!(dialer.secure(address, near), port.open(far));
            near.map(drop).map_err(|error| error.to_string())
        };
        let refused = reach(&Dialer::new(&plain).unwrap(), "broker-a:1").await.unwrap_err();
        assert!(refused.contains(UNVERIFIED_ADVICE), "{refused}");
        reach(&Dialer::skipping_verification(&plain, &passwords).unwrap(), "other:1")
            .await
            .unwrap();
        reach(&Dialer::of_settings(&settings).unwrap().unwrap(), "other:1").await.unwrap();

        let system = certificate::authorities(&file("a.crt")).unwrap();
        let trusting = Dialer::load(&plain, &passwords, false, Some(system)).unwrap();
        reach(&trusting, "broker-a:1").await.unwrap();
        assert!(reach(&trusting, "other:1").await.unwrap_err().contains(UNVERIFIED_ADVICE));
    }
}
