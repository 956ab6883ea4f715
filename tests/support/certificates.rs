//! Authorities that exist only for a test, and the certificates that they sign.

use std::fs;
use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

/// An authority. Its certificate and those that it signs are files in a directory.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    directory: PathBuf,
    /// The file with the authority's own certificate.
    pub file: PathBuf,
}

impl Authority {
    pub fn new(directory: &Path, name: &str) -> Authority {
        let mut parameters = CertificateParams::new([name.to_owned()]).unwrap();
        // OpenSSL takes a certificate with the name of its issuer for a self-signed one.
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let file = directory.join(format!("{name}.crt"));
        fs::write(&file, parameters.self_signed(&key).unwrap().pem()).unwrap();
        let issuer = Issuer::new(parameters, key);
        Authority { issuer, directory: directory.to_owned(), file }
    }

    /// Writes a new certificate and its key, over those of the same name. Returns their files.
    pub fn sign(&self, name: &str) -> (PathBuf, PathBuf) {
        let key = KeyPair::generate().unwrap();
        let mut parameters = CertificateParams::new([name.to_owned()]).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, name);
        let certificate = parameters.signed_by(&key, &self.issuer).unwrap();
        let file = |ending| self.directory.join(format!("{name}.{ending}"));
        let files = (file("crt"), file("key"));
        fs::write(&files.0, certificate.pem()).unwrap();
        fs::write(&files.1, key.serialize_pem()).unwrap();
        files
    }
}

/// The lines of a configuration file for a certificate, such as `tls.server`, and for the authority that signs those of
/// the other side.
pub fn lines(prefix: &str, own: &(PathBuf, PathBuf), authority: &Authority) -> String {
    let (certificate, key) = (own.0.display(), own.1.display());
    let trusted = authority.file.display();
    format!(
        "{prefix}.certPath={certificate}\n{prefix}.keyPath={key}\n{prefix}.trustCertPath={trusted}\n"
    )
}
