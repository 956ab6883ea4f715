//! Plans a certificate with its key, and the authority that signs it.

use std::path::Path;

use jiff::{SignedDuration, Timestamp, tz::Offset};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData as _,
};

use super::{Error, Plan};
use crate::private_file::Readers;

/// Some browsers refuse a server's certificate that lasts longer than 825 days.
const CERTIFICATE_DAYS: i64 = 800;
const AUTHORITY_DAYS: i64 = 3_650;

/// The files of one certificate.
pub(super) struct Files<'a> {
    /// Who presents it, as a part of the certificates' names.
    pub role: &'static str,
    pub certificate: &'a Path,
    pub key: &'a Path,
    pub authority: &'a Path,
    pub authority_key: &'a Path,
}

/// Plans what is missing of the files. An existing certificate is its owner's business, whoever has signed it.
pub(super) fn plan(plan: &mut Plan, files: &Files<'_>, names: &[String]) -> Result<(), Error> {
    let Files { role, certificate, key, authority, authority_key } = *files;
    let lacking = |path: &Path, beside: &Path, fix: &str| {
        Error::Refused(format!("there is {} but no {}: {fix}", beside.display(), path.display()))
    };
    if plan.text(certificate)?.is_some() {
        for path in [key, authority] {
            if plan.text(path)?.is_none() {
                return Err(lacking(
                    path,
                    certificate,
                    "put it there, or move the certificate aside",
                ));
            }
        }
        return Ok(());
    }
    if plan.text(authority)?.is_some() && plan.text(authority_key)?.is_none() {
        let fix = format!(
            "name its folder with --authorityDir, or put a certificate at {}",
            certificate.display()
        );
        return Err(lacking(authority_key, authority, &fix));
    }
    let signer = key_at(plan, authority_key, Readers::Operator)?;
    let authority_text = plan.keep_or(authority, Readers::All, || {
        let mut wanted = parameters(&format!("raftmq {role} authority"), &[], AUTHORITY_DAYS)?;
        wanted.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        wanted.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(wanted.self_signed(&signer)?.pem())
    })?;
    if !has_key(&authority_text, &signer) {
        let (key, authority) = (authority_key.display(), authority.display());
        return Err(Error::Refused(format!(
            "{key} is not the key of {authority}: correct --authorityDir"
        )));
    }
    let (issuer, own) =
        (Issuer::from_ca_cert_pem(&authority_text, signer)?, key_at(plan, key, Readers::Service)?);
    let mut wanted = parameters(&format!("raftmq {role}"), names, CERTIFICATE_DAYS)?;
    // Servers also connect to each other.
    wanted.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    wanted.use_authority_key_identifier_extension = true;
    plan.keep_or(certificate, Readers::All, || Ok(wanted.signed_by(&own, &issuer)?.pem())).map(drop)
}

fn key_at(plan: &mut Plan, path: &Path, readers: Readers) -> Result<KeyPair, Error> {
    let text = plan.keep_or(path, readers, || Ok(KeyPair::generate()?.serialize_pem()))?;
    KeyPair::from_pem(&text).map_err(|_| {
        Error::Refused(format!(
            "{} is no key in PKCS #8 without a password: move it aside",
            path.display()
        ))
    })
}

fn has_key(certificate: &str, key: &KeyPair) -> bool {
    x509_parser::pem::parse_x509_pem(certificate.as_bytes()).is_ok_and(|(_, pem)| {
        pem.parse_x509().is_ok_and(|it| it.public_key().raw == key.subject_public_key_info())
    })
}

fn parameters(common_name: &str, names: &[String], days: i64) -> Result<CertificateParams, Error> {
    let in_days = |days: i64| {
        let date =
            Offset::UTC.to_datetime(Timestamp::now() + SignedDuration::from_hours(24 * days));
        rcgen::date_time_ymd(
            date.year().into(),
            date.month().unsigned_abs(),
            date.day().unsigned_abs(),
        )
    };
    let mut wanted = CertificateParams::new(names)?;
    wanted.distinguished_name.push(DnType::CommonName, common_name);
    // The other machines' clocks may be behind.
    (wanted.not_before, wanted.not_after) = (in_days(-1), in_days(days));
    Ok(wanted)
}
