//! The name and the secret with which a client signs its requests.
//!
//! Invariant: no log line, error or debug output contains a secret.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A secret string, masked in debug output.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// The placeholder printed instead of a secret.
    pub const MASK: &'static str = "***";

    /// A secret with this text.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// The text. It must not be logged or printed.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Secret::MASK)
    }
}

/// A user's name and secret. RocketMQ calls them access key and secret key, or user name and password.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Credentials {
    /// The user's name.
    #[serde(rename = "accessKey", alias = "username")]
    pub access_key: String,
    /// The user's secret.
    #[serde(rename = "secretKey", alias = "password")]
    pub secret_key: Secret,
    /// A token that some providers add to temporary credentials. Brokers do not check it.
    #[serde(rename = "securityToken", default)]
    pub security_token: Option<String>,
}

impl Credentials {
    /// The credentials of a user.
    pub fn new(access_key: impl Into<String>, secret_key: impl Into<String>) -> Credentials {
        Credentials {
            access_key: access_key.into(),
            secret_key: Secret::new(secret_key),
            security_token: None,
        }
    }
}

/// The credentials with which the servers of a cluster sign requests to each other.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct ServerCredentials {
    /// What this server signs with.
    #[serde(flatten)]
    pub signing: Credentials,
    /// A second secret that is valid while the first is rotated.
    #[serde(rename = "acceptedSecretKey", default)]
    pub accepted_secret_key: Option<Secret>,
}

impl ServerCredentials {
    /// Returns the secrets with which other servers may sign, this server's own first.
    pub fn secrets(&self) -> impl Iterator<Item = &Secret> {
        std::iter::once(&self.signing.secret_key).chain(&self.accepted_secret_key)
    }
}

impl From<Credentials> for ServerCredentials {
    fn from(signing: Credentials) -> ServerCredentials {
        ServerCredentials { signing, accepted_secret_key: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_of_credentials_hides_the_secret() {
        let credentials = Credentials::new("u", "hidden");
        assert!(!format!("{credentials:?}").contains("hidden"));
    }
}
