//! Signs benchmark requests for brokers that require authentication.
//!
//! Signing a send hashes only the part that varies between sends, and the body.

use std::sync::OnceLock;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use hmac::{Hmac, Mac as _};
use raftmq_net::remoting::{RemotingCommand, signature};
use raftmq_protocol::credentials::Credentials;
use serde_json::{Map, Value};
use sha1::Sha1;

/// The user of this process.
static USER: OnceLock<Option<Credentials>> = OnceLock::new();

/// Placeholder with the length of a base64 signature.
pub(super) const NO_SIGNATURE: &str = "0000000000000000000000000000";

/// Sets the credentials that sign all later requests of this process. Only the first call has an effect.
pub(super) fn sign_as(user: Option<Credentials>) {
    let _ = USER.set(user);
}

/// A partially computed HMAC. Its input is the fields in name order, then the body.
#[derive(Clone)]
pub(super) struct Digest(Hmac<Sha1>);

impl Digest {
    /// A digest for the user of this process; none if it does not sign.
    pub(super) fn begin() -> Option<(&'static str, Digest)> {
        let user = USER.get()?.as_ref()?;
        let digest = Digest(signature::keyed(&user.secret_key));
        Some((&user.access_key, digest.with(user.access_key.as_bytes())))
    }

    /// Feeds `content` into the digest.
    pub(super) fn with(mut self, content: &[u8]) -> Digest {
        self.0.update(content);
        self
    }

    /// Writes the signature, which is as long as [`NO_SIGNATURE`].
    pub(super) fn finish(self, out: &mut [u8]) {
        let written = BASE64_STANDARD.encode_slice(self.0.finalize().into_bytes(), out);
        written.expect("twenty bytes take 28 digits");
    }
}

/// The ext fields of a request, as JSON text without braces, with its signature.
pub(super) fn signed(ext_fields: &str, body: &[u8]) -> Option<String> {
    let user = USER.get()?.as_ref()?;
    let fields: Map<String, Value> = serde_json::from_str(&format!("{{{ext_fields}}}")).ok()?;
    // The signature does not cover the request code.
    let mut command = RemotingCommand::request(0).with_body(Bytes::copy_from_slice(body));
    for (name, value) in &fields {
        command.ext_fields.insert(name, value.as_str().unwrap_or_default());
    }
    signature::sign(&mut command, user);
    let named = |(name, value): (&str, &str)| (name.to_owned(), Value::from(value));
    let fields: Map<String, Value> = command.ext_fields.iter().map(named).collect();
    let json = Value::from(fields).to_string();
    Some(json[1..json.len() - 1].to_owned())
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use raftmq_net::remoting::frame::{FrameLimits, decode};
    use raftmq_net::remoting::signature::is_signed_with;
    use raftmq_protocol::credentials::Secret;

    use super::*;
    use crate::frame::{SendTemplate, UniqueId, write_request};

    #[test]
    fn benchmark_requests_have_valid_acl_signatures() {
        sign_as(Some(Credentials::new("ann", "secret")));
        let mut out = BytesMut::new();
        for (sequence, count) in [(0, 1), (1, 3)] {
            let template = SendTemplate::new("T", "broker-a", 3, Some("T7"), b"hello", count);
            template.write(&mut out, 1, 1_700_000_000_123, UniqueId { run: 1, sequence });
        }
        write_request(&mut out, 105, 0, r#""topic":"T","group":"g""#, b"body");
        write_request(&mut out, 106, 0, "", b"");
        for _ in 0..4 {
            let request = decode(&mut out, &FrameLimits::default()).unwrap().unwrap();
            assert!(is_signed_with(&request, &Secret::new("secret")), "{request:?}");
        }
    }
}
