//! Private keys from files in PEM, with or without a password.
//!
//! Invariant: an error names the file and what to do about it, and never contains the password.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use memchr::memmem::find;
use pkcs8::{EncryptedPrivateKeyInfoRef, SecretDocument};
use tokio_rustls::rustls::pki_types::pem::{Error as PemError, PemObject as _};
use tokio_rustls::rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};

use super::certificate::{CertificateError, pem, unreadable};
use crate::tls_settings::KeyPassword;

const BEGIN: &[u8] = b"-----BEGIN ENCRYPTED PRIVATE KEY-----";
const END: &[u8] = b"-----END ENCRYPTED PRIVATE KEY-----";
/// Marker of an encrypted key in OpenSSL's traditional format.
const TRADITIONAL: &[u8] = b"Proc-Type: 4,ENCRYPTED";

/// Reads the key of a certificate.
pub(super) fn read(
    file: &Path,
    password: &KeyPassword,
) -> Result<PrivateKeyDer<'static>, CertificateError> {
    let pem = pem(file)?;
    let convert = |why: &str| {
        let file = file.display();
        format!("{why}; convert the file: openssl pkcs8 -topk8 -in {file} -out NEW-FILE")
    };
    let reason = match PrivateKeyDer::from_pem_slice(&pem) {
        Ok(key) => return Ok(key),
        Err(_) if find(&pem, TRADITIONAL).is_some() => {
            convert("keys with a password in OpenSSL's traditional format are not read")
        }
        Err(PemError::NoItemsFound) => match encrypted(&pem) {
            Some(encrypted) => match decrypt(&encrypted, password) {
                Ok(key) => return Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into()),
                Err(DecryptError::Password(reason)) => reason,
                Err(DecryptError::Format) => {
                    convert("the encryption scheme of this key is not supported")
                }
            },
            None => "there is no private key in PEM".to_owned(),
        },
        Err(error) => error.to_string(),
    };
    Err(unreadable(file, reason))
}

/// Why an encrypted key cannot be used.
enum DecryptError {
    /// The password is missing or wrong.
    Password(String),
    /// The key is corrupt, or uses an unsupported legacy encryption scheme.
    Format,
}

/// The first encrypted key of a file.
fn encrypted(pem: &[u8]) -> Option<Vec<u8>> {
    let text = &pem[find(pem, BEGIN)? + BEGIN.len()..];
    let text = &text[..find(text, END)?];
    let text: Vec<u8> = text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    // Invalid Base64 yields an empty key, which is rejected later.
    Some(STANDARD.decode(text).unwrap_or_default())
}

fn decrypt(encrypted: &[u8], password: &KeyPassword) -> Result<SecretDocument, DecryptError> {
    let key = EncryptedPrivateKeyInfoRef::try_from(encrypted).map_err(|_| DecryptError::Format)?;
    let (secret, setting) = (password.secret.expose(), password.setting);
    if secret.is_empty() {
        return Err(DecryptError::Password(format!("the key has a password: set {setting}")));
    }
    key.decrypt(secret).map_err(|error| match error {
        // A wrong password occasionally yields valid padding, and then fails as an ASN.1 error instead.
        pkcs8::Error::EncryptedPrivateKey(pkcs8::pkcs5::Error::DecryptFailed)
        | pkcs8::Error::Asn1(_) => {
            DecryptError::Password(format!("the password in {setting} is not that of the key"))
        }
        _ => DecryptError::Format,
    })
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "an operator's files")]
mod tests {
    use raftmq_protocol::credentials::Secret;

    use super::*;
    use crate::tls::sample_keys::{
        BY_DEFAULT, OTHER_SIZES, PASSWORD, PBES1, SCRYPT, TRADITIONAL, TRIPLE_DES,
    };

    fn read_with(text: &str, password: &str) -> Result<PrivateKeyDer<'static>, String> {
        let directory = tempfile::tempdir().unwrap();
        let key = directory.path().join("a.key");
        std::fs::write(&key, text).unwrap();
        let password = KeyPassword { secret: Secret::new(password), setting: "x.keyPassword" };
        read(&key, &password).map_err(|error| error.to_string())
    }

    #[test]
    fn an_encrypted_tls_private_key_is_decrypted_with_its_password() {
        let key = read_with(BY_DEFAULT, PASSWORD).unwrap();
        let windows = BY_DEFAULT.replace('\n', "\r\n");
        let with_more = format!("Bag Attributes\n  friendlyName: a\n{BY_DEFAULT}");
        for text in [SCRYPT, OTHER_SIZES, TRIPLE_DES, &windows, &with_more] {
            assert_eq!(read_with(text, PASSWORD).unwrap(), key, "{text}");
        }
        let plain = rcgen::KeyPair::generate().unwrap().serialize_pem();
        for password in ["", PASSWORD] {
            assert!(read_with(&plain, password).is_ok(), "a key without a password needs none");
        }
    }

    #[test]
    fn private_key_errors_name_the_file_and_remedy_but_not_the_password() {
        let damaged = BY_DEFAULT.replace("MIHs", "");
        let cases = [
            (BY_DEFAULT, "", "has a password: set x.keyPassword"),
            (BY_DEFAULT, "other-word", "the password in x.keyPassword is not that of the key"),
            (SCRYPT, "other-word", "the password in x.keyPassword is not that of the key"),
            (PBES1, PASSWORD, "openssl pkcs8 -topk8 -in "),
            (TRADITIONAL, PASSWORD, "openssl pkcs8 -topk8 -in "),
            (&damaged, PASSWORD, "openssl pkcs8 -topk8 -in "),
            ("none", PASSWORD, "no private key in PEM"),
        ];
        for (text, password, expected) in cases {
            let said = read_with(text, password).unwrap_err();
            assert!(said.contains(expected) && said.contains("a.key: "), "{said}");
            assert!(!said.contains("-word"), "{said}");
        }
    }
}
