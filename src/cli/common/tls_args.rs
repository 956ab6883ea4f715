//! TLS on the command line of the tools.

use std::path::PathBuf;

use clap::Args;
use raftmq_net::tls::{Dialer, TlsError};
use raftmq_net::tls_settings::{CertificateFiles, DialSettings, KeyPasswords};
use raftmq_protocol::credentials::Secret;

/// How a tool connects to name servers and brokers. Each flag has an id of its own, because subcommands have arguments
/// such as `key` too.
#[derive(Debug, Clone, Default, Args)]
pub struct TlsArgs {
    /// Connect with TLS. Without a named CA, the system's CAs verify each certificate and its name.
    #[arg(
        id = "tls_enable",
        long = "tls",
        env = "TLS_ENABLE",
        global = true,
        help_heading = "TLS"
    )]
    pub enable: bool,
    /// Connect with TLS and verify server certificates against the CAs in this file.
    #[arg(
        id = "tls_trust",
        long = "tlsTrustCertPath",
        env = "TLS_TRUST_CERT_PATH",
        value_name = "FILE",
        global = true,
        help_heading = "TLS"
    )]
    pub trust: Option<PathBuf>,
    /// Connect with TLS and accept any server certificate, unless a CA is named.
    #[arg(
        id = "tls_skip_verify",
        long = "tlsSkipVerify",
        env = "TLS_SKIP_VERIFY",
        global = true,
        help_heading = "TLS"
    )]
    pub skips_verification: bool,
    /// Also verify that the server certificate matches the host name or address.
    #[arg(
        id = "tls_name",
        long = "tlsAuthServerName",
        env = "TLS_AUTH_SERVER_NAME",
        global = true,
        requires_if("true", "tls_trust"),
        help_heading = "TLS"
    )]
    pub checks_name: bool,
    /// Client certificate for mutual TLS.
    #[arg(
        id = "tls_certificate",
        long = "tlsCertPath",
        env = "TLS_CERT_PATH",
        value_name = "FILE",
        global = true,
        requires = "tls_key",
        help_heading = "TLS"
    )]
    pub certificate: Option<PathBuf>,
    /// The private key of this certificate.
    #[arg(
        id = "tls_key",
        long = "tlsKeyPath",
        env = "TLS_KEY_PATH",
        value_name = "FILE",
        global = true,
        requires = "tls_certificate",
        help_heading = "TLS"
    )]
    pub key: Option<PathBuf>,
    /// The password of this key, if it has one.
    #[arg(
        id = "tls_key_password",
        long = "tlsKeyPassword",
        env = "TLS_KEY_PASSWORD",
        hide_env_values = true,
        value_name = "PASSWORD",
        value_parser = secret,
        global = true,
        help_heading = "TLS"
    )]
    pub key_password: Option<Secret>,
}

fn secret(text: &str) -> Result<Secret, !> {
    Ok(Secret::new(text))
}

impl TlsArgs {
    /// Applies these TLS options to all clients of this process.
    ///
    /// # Errors
    /// When a file cannot be used.
    pub fn apply(&self) -> Result<(), TlsError> {
        let files = self.certificate.clone().zip(self.key.clone());
        let password = self.key_password.clone().unwrap_or_default();
        let certificate = files.map(|(certificate, key)| CertificateFiles { certificate, key });
        if self.enable || self.skips_verification || self.trust.is_some() || certificate.is_some() {
            let mut passwords = KeyPasswords::default();
            if let Some(files) = &certificate {
                passwords = passwords.with(&files.key, "TLS_KEY_PASSWORD", &password);
            }
            let settings = DialSettings { authorities: self.trust.clone(), certificate };
            let dialer = match self.skips_verification && self.trust.is_none() {
                true => Dialer::skipping_verification(&settings, &passwords),
                false => Dialer::with(&settings, &passwords, self.checks_name),
            };
            dialer?.use_in_process();
        }
        Ok(())
    }
}
