//! Mutual TLS between the members of a group.
//!
//! Invariant: in `enforcing` mode, both sides of every connection have presented a certificate signed by the group's
//! CA.

use std::io;

use tokio::net::TcpStream;

use super::certificate::TlsError;
use super::dialer::Dialer;
use super::port::{Port, ServerTlsParams};
use super::stream::Stream;
use crate::tls_settings::{ClientAuth, DialSettings, MemberTls, TlsMode, TlsProtocols, TlsRules};

/// TLS acceptor and dialer for connections between members.
#[derive(Debug, Clone)]
pub struct Members {
    port: Port,
    dialer: Dialer,
    mode: TlsMode,
}

impl Members {
    /// Loads the configured certificate files. Returns `None` without settings.
    ///
    /// # Errors
    /// When the files cannot be used.
    pub fn of_settings(settings: Option<&MemberTls>) -> Result<Option<Members>, TlsError> {
        Members::of_rules(settings.map(TlsRules::from))
    }

    /// Like [`Members::of_settings`], with key passwords and optional hostname verification.
    ///
    /// # Errors
    /// When the files cannot be used.
    pub fn of_rules(rules: Option<TlsRules<MemberTls>>) -> Result<Option<Members>, TlsError> {
        let Some(TlsRules { settings, checks_names, key_passwords }) = rules else {
            return Ok(None);
        };
        let dialing = DialSettings {
            authorities: Some(settings.authorities.clone()),
            certificate: Some(settings.certificate.clone()),
        };
        let dialer = Dialer::with(&dialing, &key_passwords, checks_names)?;
        let terms = ServerTlsParams {
            certificate: Some(settings.certificate),
            key_passwords,
            client_auth: ClientAuth::Require,
            client_authorities: settings.authorities,
            protocols: TlsProtocols { v1_2: false, v1_3: true },
            ciphers: Vec::new(),
            application: None,
        };
        let port = Port::new(settings.mode, "tls.peer.mode", terms)?;
        Ok(Some(Members { port, dialer, mode: settings.mode }))
    }

    /// Connects to the member at `address`. In `permissive` mode, falls back to plaintext, because the peer may not
    /// have TLS yet.
    ///
    /// # Errors
    /// When there is no connection, or when one side refuses the other's certificate.
    pub async fn connect(&self, address: &str) -> io::Result<Stream> {
        let stream = plain(address).await?;
        match self.dialer.secure(address, stream).await {
            Err(_) if self.mode == TlsMode::Permissive => Ok(plain(address).await?.into()),
            secured => secured,
        }
    }

    /// Completes the handshake of a connection that another member has opened.
    ///
    /// # Errors
    /// When the connection is rejected or the handshake fails.
    pub async fn open(&self, stream: TcpStream) -> io::Result<Stream> {
        self.port.open(stream).await
    }
}

async fn plain(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "an operator's files")]
mod tests {
    use std::path::Path;

    use raftmq_protocol::credentials::Secret;
    use tokio::net::TcpListener;
    use tokio::time::{Duration, sleep};
    use tokio_rustls::rustls::pki_types::CertificateDer;

    use super::*;
    use crate::tls::private_key;
    use crate::tls::sample_keys::{BY_DEFAULT, PASSWORD, SCRYPT};
    use crate::tls_settings::CertificateFiles;

    /// Time until changed certificate files are reloaded: new connections check them once a second.
    const NOTICED_AFTER: Duration = Duration::from_millis(1_100);

    /// Writes a password-protected key and a self-signed certificate that also serves as the CA.
    fn write(rules: &TlsRules<MemberTls>, key: &str) -> CertificateDer<'static> {
        let files = &rules.settings.certificate;
        std::fs::write(&files.key, key).unwrap();
        let key = private_key::read(&files.key, &rules.key_passwords.of(&files.key)).unwrap();
        let key = rcgen::KeyPair::try_from(&key).unwrap();
        let made = rcgen::CertificateParams::new(["member".to_owned()]).unwrap();
        let made = made.self_signed(&key).unwrap();
        std::fs::write(&files.certificate, made.pem()).unwrap();
        made.der().clone()
    }

    fn rules(directory: &Path) -> TlsRules<MemberTls> {
        let certificate = directory.join("a.crt");
        let key = directory.join("a.key");
        let settings = MemberTls {
            mode: TlsMode::Enforcing,
            authorities: certificate.clone(),
            certificate: CertificateFiles { certificate, key: key.clone() },
        };
        let password = Secret::new(PASSWORD);
        TlsRules::from(&settings).with_key_password(&key, "tls.peer.keyPassword", &password)
    }

    /// Returns the certificate that a member presents to a peer.
    async fn shown(members: &Members) -> CertificateDer<'static> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let accepting = async { members.open(listener.accept().await.unwrap().0).await };
        let (near, far) = tokio::join!(members.connect(&address), accepting);
        let (Stream::Tls(near), Stream::Tls(_)) = (near.unwrap(), far.unwrap()) else {
            panic!("plain text")
        };
        near.get_ref().1.peer_certificates().unwrap()[0].clone().into_owned()
    }

    #[tokio::test]
    async fn encrypted_peer_tls_keys_are_reloaded_when_they_change() {
        let directory = tempfile::tempdir().unwrap();
        let rules = rules(directory.path());
        let first = write(&rules, BY_DEFAULT);
        let members = Members::of_rules(Some(rules.clone())).unwrap().unwrap();
        assert_eq!(shown(&members).await, first);
        let next = write(&rules, SCRYPT);
        assert_ne!(next, first);
        sleep(NOTICED_AFTER).await;
        assert_eq!(shown(&members).await, next);
    }
}
