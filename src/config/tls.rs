//! TLS configuration keys, common to all servers and named as in RocketMQ.
//!
//! Invariant: a certificate is always configured with its private key, and peer verification always with a CA.

use std::path::{Path, PathBuf};

use raftmq_net::tls_settings::{
    CertificateFiles, ClientAuth, MemberTls, TlsMode, TlsProtocols, TlsRules,
};

use super::BrokerConfig;
use super::broker_rules::contradiction;
use super::error::Problem;
use super::setting::Setting;

impl Setting for TlsMode {
    fn parse(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "disabled" => Ok(TlsMode::Disabled),
            "permissive" => Ok(TlsMode::Permissive),
            "enforcing" => Ok(TlsMode::Enforcing),
            _ => Err("disabled, permissive or enforcing".to_owned()),
        }
    }
    fn render(&self) -> String {
        let name = match self {
            TlsMode::Disabled => "disabled",
            TlsMode::Permissive => "permissive",
            TlsMode::Enforcing => "enforcing",
        };
        name.to_owned()
    }
}

impl Setting for ClientAuth {
    fn parse(text: &str) -> Result<Self, String> {
        match text.to_ascii_lowercase().as_str() {
            "none" => Ok(ClientAuth::None),
            "optional" => Ok(ClientAuth::Optional),
            "require" => Ok(ClientAuth::Require),
            _ => Err("none, optional or require".to_owned()),
        }
    }
    fn render(&self) -> String {
        let name = match self {
            ClientAuth::None => "none",
            ClientAuth::Optional => "optional",
            ClientAuth::Require => "require",
        };
        name.to_owned()
    }
}

impl Setting for TlsProtocols {
    fn parse(text: &str) -> Result<Self, String> {
        let mut protocols = TlsProtocols { v1_2: false, v1_3: false };
        for name in text.split(',').map(str::trim) {
            match name {
                "TLSv1.2" => protocols.v1_2 = true,
                "TLSv1.3" => protocols.v1_3 = true,
                _ => return Err("TLSv1.2, TLSv1.3 or TLSv1.2,TLSv1.3".to_owned()),
            }
        }
        Ok(protocols)
    }
    fn render(&self) -> String {
        let names = [(self.v1_2, "TLSv1.2"), (self.v1_3, "TLSv1.3")];
        let names: Vec<_> = names.into_iter().filter_map(|(is, name)| is.then_some(name)).collect();
        names.join(",")
    }
}

impl BrokerConfig {
    /// Returns the TLS settings for connections between members, or `None` for plaintext.
    pub(crate) fn member_tls(&self) -> Option<MemberTls> {
        let files = CertificateFiles::given(&self.tls_peer_cert_path, &self.tls_peer_key_path);
        let certificate = files.filter(|_| self.tls_peer_mode != TlsMode::Disabled)?;
        let authorities = self.tls_peer_trust_cert_path.clone();
        Some(MemberTls { mode: self.tls_peer_mode, certificate, authorities })
    }

    /// Returns the inter-member TLS settings, including host name verification and the key password.
    pub fn member_tls_rules(&self) -> Option<TlsRules<MemberTls>> {
        let (key, password) = (&self.tls_peer_key_path, &self.tls_peer_key_password);
        let mut rules = TlsRules::from(&self.member_tls()?);
        rules.checks_names = self.tls_peer_auth_server_name;
        Some(rules.with_key_password(key, "tls.peer.keyPassword", password))
    }
}

/// The names in a list that is separated by commas.
pub(super) fn names(list: &str) -> Vec<String> {
    let names = list.split([',', ':']).map(str::trim).filter(|name| !name.is_empty());
    names.map(str::to_owned).collect()
}

/// The path, unless it is empty.
pub(super) fn given(path: &Path) -> Option<PathBuf> {
    Some(path.to_owned()).filter(|path| !path.as_os_str().is_empty())
}

/// Checks that a certificate is configured with its key.
pub(super) fn check_pair(
    certificate: (&'static str, &Path),
    key: (&'static str, &Path),
) -> Result<(), Problem> {
    let alone = match (given(certificate.1), given(key.1)) {
        (Some(_), None) => certificate,
        (None, Some(_)) => key,
        _ => return Ok(()),
    };
    let fix = format!("set both {} and {}, or neither", certificate.0, key.0);
    let reason = "a certificate and its key belong together";
    Err(contradiction(alone.0, alone.1.display(), reason, &fix))
}

/// Checks that a CA is configured for a setting that requires certificate verification.
pub(super) fn check_authority(
    asking: (&'static str, String),
    authority: (&'static str, &Path),
) -> Result<(), Problem> {
    if given(authority.1).is_some() {
        return Ok(());
    }
    let fix = format!("set {} to the certificate of the authority that signed them", authority.0);
    Err(contradiction(asking.0, asking.1, "no CA is configured for these certificates", &fix))
}

/// Like `settings!`, but appends the TLS configuration keys as the last section.
macro_rules! settings_with_tls {
    ($(#[$attribute:meta])* $name:ident $({ $($derived:tt)* })?; $($section:literal => $rows:tt)*) => {
        $crate::table::settings! {
            $(#[$attribute])* $name $({ $($derived)* })?;
            $($section => $rows)*

            "TLS" => {
                [Equal] tls_server_mode: $crate::TlsMode = "tls.server.mode", "permissive", "", Any,
                    "What this server's client ports accept: disabled (plaintext only), permissive (plaintext and TLS) \
                     or enforcing (TLS only).";
                [Member] tls_server_cert_path: std::path::PathBuf = "tls.server.certPath", "", "", Any,
                    "This server's certificate chain, in PEM. Certificates and keys are reloaded when their files \
                     change. Default: a certificate generated at every startup, which clients that verify certificates \
                     reject.";
                [Member] tls_server_key_path: std::path::PathBuf = "tls.server.keyPath", "", "", Any,
                    "The private key for tls.server.certPath, in PEM.";
                [Member] tls_server_key_password: raftmq_protocol::credentials::Secret = "tls.server.keyPassword",
                    "", "", Any,
                    "The password of the key in tls.server.keyPath, if it is encrypted.";
                [Equal] tls_server_need_client_auth: $crate::ClientAuth = "tls.server.need.client.auth", "none",
                    "", Any,
                    "Whether clients need a certificate: none, optional or require. With optional, a client without a \
                     certificate is accepted, but a certificate from an untrusted CA is rejected. With require, the \
                     file must set tls.server.mode, because only enforcing refuses clients without TLS.";
                [Member] tls_server_trust_cert_path: std::path::PathBuf = "tls.server.trustCertPath", "", "", Any,
                    "The CA certificates used to verify client certificates, in PEM. The file must then set \
                     tls.server.need.client.auth.";
                [Equal] tls_protocols: $crate::TlsProtocols = "tls.protocols", "TLSv1.2,TLSv1.3", "", Any,
                    "The versions of TLS that this server speaks.";
                [Equal] tls_ciphers: String = "tls.ciphers", "", "", Any,
                    "The cipher suites of this server, separated by commas, such as TLS_AES_128_GCM_SHA256. Default: \
                     all that are safe.";
                [Equal] tls_enable: Option<bool> = "tls.enable", "", "", Any,
                    "Whether this process connects to name servers and brokers with TLS. Default: true if \
                     tls.server.mode is enforcing. (RocketMQ's default is false.)";
                [Member] tls_client_trust_cert_path: std::path::PathBuf = "tls.client.trustCertPath", "", "", Any,
                    "The CA certificates used to verify name servers and brokers, in PEM. While tls.server.mode is \
                     permissive, the file must then set tls.enable.";
                [Equal] tls_client_auth_server: Option<bool> = "tls.client.authServer", "", "", Any,
                    "Whether this process checks the certificates of name servers and brokers. Default: true if \
                     tls.client.trustCertPath is set. (RocketMQ's default is false.)";
                [Equal] tls_client_auth_server_name: bool = "tls.client.authServerName", "false", "", Any,
                    "Whether the certificates of name servers and brokers must also have the host name or address at \
                     which this process reaches them. (Not a key of RocketMQ.)";
                [Member] tls_client_cert_path: std::path::PathBuf = "tls.client.certPath", "", "", Any,
                    "The client certificate that this process presents to name servers and brokers that request one, \
                     in PEM. Default: tls.server.certPath.";
                [Member] tls_client_key_path: std::path::PathBuf = "tls.client.keyPath", "", "", Any,
                    "The private key for tls.client.certPath, in PEM.";
                [Member] tls_client_key_password: raftmq_protocol::credentials::Secret = "tls.client.keyPassword",
                    "", "", Any,
                    "The password of the key in tls.client.keyPath, if it is encrypted.";
            }
        }

        impl $name {
            /// Returns this server's TLS settings.
            pub fn tls(&self) -> $crate::TlsSettings {
                use $crate::{CertificateFiles, DialSettings, TlsMode, TlsSettings, tls};
                let certificate =
                    CertificateFiles::given(&self.tls_server_cert_path, &self.tls_server_key_path);
                let shown =
                    CertificateFiles::given(&self.tls_client_cert_path, &self.tls_client_key_path);
                let is_checking = self.tls_client_auth_server.unwrap_or(true);
                let dials = self.tls_enable.unwrap_or(self.tls_server_mode == TlsMode::Enforcing);
                TlsSettings {
                    mode: self.tls_server_mode,
                    client_auth: self.tls_server_need_client_auth,
                    client_authorities: self.tls_server_trust_cert_path.clone(),
                    protocols: self.tls_protocols,
                    ciphers: tls::names(&self.tls_ciphers),
                    dialing: dials.then(|| DialSettings {
                        authorities: tls::given(&self.tls_client_trust_cert_path)
                            .filter(|_| is_checking),
                        certificate: shown.or_else(|| certificate.clone()),
                    }),
                    certificate,
                }
            }

            /// Returns this server's TLS settings, including host name verification and key passwords.
            pub fn tls_rules(&self) -> $crate::TlsRules {
                let server = (&self.tls_server_key_path, &self.tls_server_key_password);
                let client = (&self.tls_client_key_path, &self.tls_client_key_password);
                let mut rules = $crate::TlsRules::from(&self.tls());
                rules.checks_names = self.tls_client_auth_server_name;
                rules
                    .with_key_password(server.0, "tls.server.keyPassword", server.1)
                    .with_key_password(client.0, "tls.client.keyPassword", client.1)
            }

            pub(super) fn check_tls(&self) -> Result<(), $crate::Problem> {
                use $crate::{ClientAuth, Setting as _, tls};
                tls::check_pair(
                    ("tls.server.certPath", &self.tls_server_cert_path),
                    ("tls.server.keyPath", &self.tls_server_key_path),
                )?;
                tls::check_pair(
                    ("tls.client.certPath", &self.tls_client_cert_path),
                    ("tls.client.keyPath", &self.tls_client_key_path),
                )?;
                let client_auth = self.tls_server_need_client_auth;
                if client_auth != ClientAuth::None {
                    tls::check_authority(
                        ("tls.server.need.client.auth", client_auth.render()),
                        ("tls.server.trustCertPath", &self.tls_server_trust_cert_path),
                    )?;
                }
                let checks = [
                    ("tls.client.authServer", self.tls_client_auth_server == Some(true)),
                    ("tls.client.authServerName", self.tls_client_auth_server_name),
                ];
                for (key, _) in checks.into_iter().filter(|(_, checks)| *checks) {
                    tls::check_authority(
                        (key, true.render()),
                        ("tls.client.trustCertPath", &self.tls_client_trust_cert_path),
                    )?;
                }
                if self.tls_client_auth_server_name && self.tls_client_auth_server == Some(false) {
                    return Err($crate::broker_rules::contradiction(
                        "tls.client.authServerName",
                        true,
                        "tls.client.authServer=false checks no certificates",
                        "remove one of the two keys",
                    ));
                }
                Ok(())
            }
        }
    };
}
pub(super) use settings_with_tls;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Configuration as _, DialSettings, NamesrvConfig, TlsSettings};

    fn settings(text: &str) -> TlsSettings {
        NamesrvConfig::from_text(text).unwrap().tls()
    }

    #[test]
    fn enforcing_tls_mode_enables_tls_for_outgoing_connections_by_default() {
        assert_eq!(settings(""), TlsSettings::default());
        assert_eq!(settings("tls.server.mode=enforcing").dialing, Some(DialSettings::default()));
        assert_eq!(settings("tls.server.mode=enforcing\ntls.enable=false").dialing, None);
        let own = "tls.enable=true\ntls.server.certPath=/a.crt\ntls.server.keyPath=/a.key\n";
        let dialing = settings(&format!("{own}tls.client.trustCertPath=/b.crt")).dialing.unwrap();
        assert_eq!(dialing.certificate.unwrap().certificate, Path::new("/a.crt"));
        assert_eq!(dialing.authorities, Some("/b.crt".into()));
        let trusting = "tls.client.trustCertPath=/b.crt\ntls.client.authServer=false";
        assert_eq!(settings(&format!("{own}{trusting}")).dialing.unwrap().authorities, None);
    }

    #[test]
    fn hostname_verification_requires_ca_verification() {
        let named = "tls.enable=true\ntls.client.authServerName=true\n";
        let trusted = format!("{named}tls.client.trustCertPath=/b.crt\n");
        assert!(NamesrvConfig::from_text(&trusted).unwrap().tls_rules().checks_names);
        for text in [named, &format!("{trusted}tls.client.authServer=false")] {
            let refused = NamesrvConfig::from_text(text).unwrap_err().to_string();
            assert!(refused.contains("tls.client.authServerName=true does not fit"), "{refused}");
        }
    }
}
