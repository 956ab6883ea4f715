//! The settings of TLS: where certificates and keys are, what a port takes, and how a process connects.
//!
//! Invariant: no log line and no error contains the key's password.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use raftmq_protocol::credentials::Secret;

/// The files of a certificate, in PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The certificate, followed by those that signed it.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

impl CertificateFiles {
    /// The configured files; none if these paths are empty.
    pub fn given(certificate: &Path, key: &Path) -> Option<CertificateFiles> {
        let files = CertificateFiles { certificate: certificate.to_owned(), key: key.to_owned() };
        Some(files).filter(|files| !files.certificate.as_os_str().is_empty())
    }

    /// Both files.
    pub fn paths(&self) -> [&PathBuf; 2] {
        [&self.certificate, &self.key]
    }
}

/// The password of a private key; empty if the key has none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyPassword {
    /// The password.
    pub secret: Secret,
    /// The setting that it comes from. Errors name it.
    pub setting: &'static str,
}

/// The passwords of private keys, by the file of the key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeyPasswords(BTreeMap<PathBuf, KeyPassword>);

impl KeyPasswords {
    /// The same, with the password of a key from this setting. If the setting is empty, a password from another setting
    /// for the same key stays.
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

/// What a port takes.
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
    /// They are not asked for one.
    None,
    /// A certificate that a client has must be valid.
    Optional,
    /// A client without one is refused.
    Require,
}

/// The versions of TLS that may be spoken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TlsProtocols {
    /// Version 1.2.
    pub v1_2: bool,
    /// Version 1.3.
    pub v1_3: bool,
}

/// How a server speaks TLS, and how it connects to other servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsSettings {
    /// What the ports for clients take.
    pub mode: TlsMode,
    /// The server's certificate; none if one is to be made.
    pub certificate: Option<CertificateFiles>,
    /// Whether clients need a certificate.
    pub client_auth: ClientAuth,
    /// The authorities that sign the certificates of clients.
    pub client_authorities: PathBuf,
    /// The versions of TLS.
    pub protocols: TlsProtocols,
    /// The names of the cipher suites; empty for all.
    pub ciphers: Vec<String>,
    /// How this process connects to others; none for plain text.
    pub dialing: Option<DialSettings>,
}

/// Settings with rules that are no part of them, because programs write all fields of those structures.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TlsRules<Settings = TlsSettings> {
    /// The settings.
    pub settings: Settings,
    /// Whether the certificates of others must also have the host name or address at which they are reached. Without
    /// authorities this is not checked either.
    pub checks_names: bool,
    /// The passwords of the keys.
    pub key_passwords: KeyPasswords,
}

impl<Settings: Clone> From<&Settings> for TlsRules<Settings> {
    fn from(settings: &Settings) -> Self {
        let (settings, key_passwords) = (settings.clone(), KeyPasswords::default());
        TlsRules { settings, checks_names: false, key_passwords }
    }
}

impl<Settings> TlsRules<Settings> {
    /// The same, with the password of one more key, see [`KeyPasswords::with`].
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
    /// The authorities that sign the certificates of servers. Without them every certificate is taken.
    pub authorities: Option<PathBuf>,
    /// The certificate that servers get which ask for one.
    pub certificate: Option<CertificateFiles>,
}

/// How the members of a group connect to each other.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberTls {
    /// Whether other members may still speak plain text.
    pub mode: TlsMode,
    /// This member's certificate.
    pub certificate: CertificateFiles,
    /// The authorities that sign the certificates of members.
    pub authorities: PathBuf,
}
