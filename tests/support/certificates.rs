//! Test certificate authorities and the certificates that they sign.

use std::fs;
use std::path::{Path, PathBuf};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

/// A test CA. Its own certificate and the ones it issues are files in a directory.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    directory: PathBuf,
    /// The file with the authority's own certificate.
    pub file: PathBuf,
}

impl Authority {
    pub fn new(directory: &Path, name: &str) -> Authority {
        let mut parameters = CertificateParams::new([name.to_owned()]).unwrap();
        // OpenSSL treats a certificate with the same name as its issuer as self-signed.
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        // Python's strict verification requires this, and the key identifier in `sign`.
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let key = KeyPair::generate().unwrap();
        let file = directory.join(format!("{name}.crt"));
        fs::write(&file, parameters.self_signed(&key).unwrap().pem()).unwrap();
        let issuer = Issuer::new(parameters, key);
        Authority { issuer, directory: directory.to_owned(), file }
    }

    /// Issues a certificate and key, overwriting any of the same name. Returns their paths.
    pub fn sign(&self, name: &str) -> (PathBuf, PathBuf) {
        let key = KeyPair::generate().unwrap();
        let mut parameters = CertificateParams::new([name.to_owned()]).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.use_authority_key_identifier_extension = true;
        let certificate = parameters.signed_by(&key, &self.issuer).unwrap();
        let file = |ending| self.directory.join(format!("{name}.{ending}"));
        let files = (file("crt"), file("key"));
        fs::write(&files.0, certificate.pem()).unwrap();
        fs::write(&files.1, key.serialize_pem()).unwrap();
        files
    }
}

/// Returns the configuration lines, under a prefix such as `tls.server`, for a certificate and for the CA that verifies
/// the peer.
pub fn lines(prefix: &str, own: &(PathBuf, PathBuf), authority: &Authority) -> String {
    let (certificate, key) = (own.0.display(), own.1.display());
    let trusted = authority.file.display();
    format!(
        "{prefix}.certPath={certificate}\n{prefix}.keyPath={key}\n{prefix}.trustCertPath={trusted}\n"
    )
}
