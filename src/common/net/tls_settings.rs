//! TLS settings: certificate and key files, listener modes, and options for outgoing connections.
//!
//! Invariant: no log line and no error contains the key's password.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use raftmq_protocol::credentials::Secret;

/// The files of a certificate, in PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The certificate chain, leaf first.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
}

impl CertificateFiles {
    /// The configured files; none if these paths are empty.
    pub fn given(certificate: &Path, key: &Path) -> Option<CertificateFiles> {
        let files = CertificateFiles { certificate: certificate.to_owned(), key: key.to_owned() };
        Some(files).filter(|files| !files.certificate.as_os_str().is_empty())
    }

    pub fn paths(&self) -> [&PathBuf; 2] {
        [&self.certificate, &self.key]
    }
}

/// The password of a private key; empty if the key has none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyPassword {
    /// The password.
    pub secret: Secret,
    /// Name of the setting that supplies the password, for error messages.
    pub setting: &'static str,
}

/// The passwords of private keys, by the file of the key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeyPasswords(BTreeMap<PathBuf, KeyPassword>);

impl KeyPasswords {
    /// Adds a key's password from the given setting. An empty password does not overwrite one that another setting
    /// supplied for the same key.
    #[must_use]
    pub fn with(mut self, key: &Path, setting: &'static str, secret: &Secret) -> KeyPasswords {
        let keeps_known = secret.expose().is_empty() && self.0.contains_key(key);
        if key.as_os_str().is_empty() || keeps_known {
            return self;
        }
        self.0.insert(key.to_owned(), KeyPassword { secret: secret.clone(), setting });
        self
    }

    /// The password of a key.
    pub fn of(&self, key: &Path) -> KeyPassword {
        let none = || KeyPassword { secret: Secret::default(), setting: "the key's password" };
        self.0.get(key).cloned().unwrap_or_else(none)
    }
}

/// Whether a port accepts plaintext, TLS or both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TlsMode {
    /// Only plain text.
    Disabled,
    /// Plain text and TLS.
    Permissive,
    /// Only TLS.
    Enforcing,
}

/// Whether clients need a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientAuth {
    /// No client certificate is requested.
    None,
    /// A client certificate is optional, but is verified if presented.
    Optional,
    /// Clients without a certificate are rejected.
    Require,
}

/// The enabled TLS versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TlsProtocols {
    pub v1_2: bool,
    pub v1_3: bool,
}

/// A server's TLS settings for incoming and outgoing connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSettings {
    /// TLS mode of the client-facing ports.
    pub mode: TlsMode,
    /// The server's certificate, or `None` to generate a self-signed one.
    pub certificate: Option<CertificateFiles>,
    /// Whether clients need a certificate.
    pub client_auth: ClientAuth,
    /// The authorities that sign the certificates of clients.
    pub client_authorities: PathBuf,
    /// The versions of TLS.
    pub protocols: TlsProtocols,
    /// The names of the cipher suites; empty for all.
    pub ciphers: Vec<String>,
    /// TLS settings for outgoing connections, or `None` for plaintext.
    pub dialing: Option<DialSettings>,
}

/// The TLS settings of clients or of members, with the options that both have.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TlsRules<Settings = TlsSettings> {
    pub settings: Settings,
    /// Whether to verify that a peer's certificate matches its hostname or address. Has no effect without CAs.
    pub checks_names: bool,
    pub key_passwords: KeyPasswords,
}

impl<Settings: Clone> From<&Settings> for TlsRules<Settings> {
    fn from(settings: &Settings) -> Self {
        let (settings, key_passwords) = (settings.clone(), KeyPasswords::default());
        TlsRules { settings, checks_names: false, key_passwords }
    }
}

impl<Settings> TlsRules<Settings> {
    /// Adds the password of one more key: see [`KeyPasswords::with`].
    #[must_use]
    pub fn with_key_password(mut self, key: &Path, setting: &'static str, secret: &Secret) -> Self {
        self.key_passwords = self.key_passwords.with(key, setting, secret);
        self
    }
}

impl Default for TlsSettings {
    fn default() -> Self {
        TlsSettings {
            mode: TlsMode::Permissive,
            certificate: None,
            client_auth: ClientAuth::None,
            client_authorities: PathBuf::new(),
            protocols: TlsProtocols { v1_2: true, v1_3: true },
            ciphers: Vec::new(),
            dialing: None,
        }
    }
}

/// How a process connects to servers with TLS.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DialSettings {
    /// The CAs for verifying server certificates. If `None`, a client verifies the certificate and its name against
    /// the system's CAs, and a server accepts any certificate of another server.
    pub authorities: Option<PathBuf>,
    /// The client certificate, presented to servers that request one.
    pub certificate: Option<CertificateFiles>,
}

/// TLS settings for connections between the members of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberTls {
    /// Whether other members may still speak plain text.
    pub mode: TlsMode,
    pub certificate: CertificateFiles,
    /// The authorities that sign the certificates of members.
    pub authorities: PathBuf,
}
