//! Loads certificates and keys from PEM files, or generates self-signed ones.
//!
//! An error names the file.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::rustls::{self, RootCertStore};

use super::private_key;
use crate::tls_settings::{CertificateFiles, KeyPasswords};

/// The name in a generated self-signed certificate.
const OWN_NAME: &str = "raftmq";

/// Failure to load or generate a certificate.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A file cannot be read or has no valid PEM.
    #[error("{file}: {reason}")]
    File { file: String, reason: String },
    /// The key does not match the certificate.
    #[error("the certificate cannot be used: {0}")]
    Unusable(#[from] rustls::Error),
    /// Generating a self-signed certificate failed.
    #[error("cannot generate a self-signed certificate: {0}")]
    Own(#[from] rcgen::Error),
}

impl From<CertificateError> for io::Error {
    fn from(error: CertificateError) -> io::Error {
        io::Error::other(error)
    }
}

/// An unusable TLS configuration.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A certificate, a key or an authority is missing.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// No configured cipher suite is known.
    #[error("tls.ciphers={given} has no suite that this program knows; it knows {known}")]
    Ciphers {
        /// The configured cipher suites.
        given: String,
        /// The supported cipher suites.
        known: String,
    },
}

impl From<TlsError> for io::Error {
    fn from(error: TlsError) -> io::Error {
        io::Error::other(error)
    }
}

pub(super) type Pair = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// Reads a certificate and its key.
pub(super) fn read(
    files: &CertificateFiles,
    passwords: &KeyPasswords,
) -> Result<Pair, CertificateError> {
    let chain = chain(&files.certificate)?;
    let key = private_key::read(&files.key, &passwords.of(&files.key))?;
    Ok((chain, key))
}

/// Returns the earliest certificate expiry in each file, in Unix milliseconds, or `None` for an unreadable file.
pub async fn ends_at_ms(files: Vec<PathBuf>) -> Vec<Option<i64>> {
    let ends = move || files.iter().map(|file| end_of(file)).collect();
    // Fails only on a panic, which aborts the process, or on runtime shutdown.
    tokio::task::spawn_blocking(ends).await.unwrap_or_default()
}

fn end_of(file: &Path) -> Option<i64> {
    let ends = chain(file).ok()?.into_iter().filter_map(|certificate| {
        let (_, certificate) = x509_parser::parse_x509_certificate(&certificate).ok()?;
        certificate.validity().not_after.timestamp().checked_mul(1_000)
    });
    ends.min()
}

/// The reason why a certificate and its key cannot be used together.
pub(super) fn unusable(files: Option<&CertificateFiles>, error: rustls::Error) -> CertificateError {
    let Some(files) = files else { return CertificateError::Unusable(error) };
    let reason = format!("it cannot be used with the key in {}: {error}", files.key.display());
    unreadable(&files.certificate, reason)
}

/// Generates a self-signed certificate.
pub(super) fn make() -> Result<Pair, CertificateError> {
    let made = rcgen::generate_simple_self_signed([OWN_NAME.to_owned()])?;
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    Ok((vec![made.cert.der().clone()], key.into()))
}

/// Reads CA certificates.
pub(super) fn authorities(file: &Path) -> Result<Arc<RootCertStore>, CertificateError> {
    let mut roots = RootCertStore::empty();
    for certificate in chain(file)? {
        roots.add(certificate).map_err(|error| unreadable(file, error.to_string()))?;
    }
    Ok(Arc::new(roots))
}

/// The CAs that this machine trusts, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`. Unreadable ones are left out.
pub(super) fn system_authorities() -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
}

fn chain(file: &Path) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let pem = pem(file)?;
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
    let chain = chain.map_err(|error| unreadable(file, error.to_string()))?;
    if chain.is_empty() {
        return Err(unreadable(file, "there is no certificate in PEM".to_owned()));
    }
    Ok(chain)
}

pub(super) fn pem(file: &Path) -> Result<Vec<u8>, CertificateError> {
    std::fs::read(file).map_err(|error| unreadable(file, error.to_string()))
}

pub(super) fn unreadable(file: &Path, reason: String) -> CertificateError {
    CertificateError::File { file: file.display().to_string(), reason }
}

/// Returns a crypto provider restricted to `ciphers`, or with all cipher suites if the list is empty.
pub(super) fn provider(ciphers: &[String]) -> Result<Arc<CryptoProvider>, TlsError> {
    #[allow(
        deprecated,
        reason = "aws-lc-rs has newer key exchanges, but takes much longer to build"
    )]
    let mut provider = ring::default_provider();
    if ciphers.is_empty() {
        return Ok(Arc::new(provider));
    }
    // rustls prefixes TLS 1.3 suites with `TLS13_`, unlike their standard names.
    let name = |suite: &rustls::SupportedCipherSuite| {
        format!("{:?}", suite.suite()).replace("TLS13_", "TLS_")
    };
    let known: Vec<String> = provider.cipher_suites.iter().map(name).collect();
    provider.cipher_suites.retain(|suite| ciphers.contains(&name(suite)));
    if provider.cipher_suites.is_empty() {
        return Err(TlsError::Ciphers { given: ciphers.join(","), known: known.join(",") });
    }
    Ok(Arc::new(provider))
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "an operator's files")]
mod tests {
    use super::*;

    #[test]
    fn a_missing_or_empty_certificate_or_key_file_gives_a_descriptive_error() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name| directory.path().join(name);
        let files = CertificateFiles { certificate: file("a.crt"), key: file("a.key") };
        let read = || read(&files, &KeyPasswords::default());
        let said = || read().unwrap_err().to_string();
        assert!(said().contains("a.crt"), "{}", said());
        let made = rcgen::generate_simple_self_signed(["a".to_owned()]).unwrap();
        std::fs::write(&files.certificate, made.cert.pem()).unwrap();
        assert!(said().contains("a.key"), "{}", said());
        std::fs::write(&files.key, made.signing_key.serialize_pem()).unwrap();
        assert!(read().is_ok());
        std::fs::write(&files.certificate, "").unwrap();
        assert!(said().contains("no certificate in PEM"), "{}", said());
    }

    #[test]
    fn the_expiry_time_is_read_from_a_certificate_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("a.crt");
        let mut made = rcgen::CertificateParams::new(["a".to_owned()]).unwrap();
        made.not_after = rcgen::date_time_ymd(2030, 1, 2);
        let key = rcgen::KeyPair::generate().unwrap();
        std::fs::write(&file, made.self_signed(&key).unwrap().pem()).unwrap();
        assert_eq!(end_of(&file), Some(1_893_542_400_000));
        std::fs::write(&file, "none").unwrap();
        assert_eq!(end_of(&file), None);
    }

    #[test]
    fn cipher_suites_are_selected_by_iana_name() {
        let one = ["TLS_AES_128_GCM_SHA256".to_owned(), "TLS_RSA_WITH_RC4_128_MD5".to_owned()];
        assert_eq!(provider(&one).unwrap().cipher_suites.len(), 1);
        let refused = provider(&one[1..]).unwrap_err().to_string();
        assert!(refused.contains("it knows TLS_AES_256_GCM_SHA384,"), "{refused}");
    }
}
