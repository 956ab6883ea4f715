//! How a client proves who it is, and whether others can read what it sends.
//!
//! These settings are not part of [`super::ClientOptions`], because programs write all fields of that structure.

use raftmq_net::tls::Dialer;
use raftmq_protocol::credentials::Credentials;

/// Settings for clusters with accounts or TLS. See [`super::Client::start_secured`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ClientSecurity {
    /// The user whose secret signs every request, where brokers have accounts.
    pub credentials: Option<Credentials>,
    /// Connects to name servers and brokers with TLS. Without it connections are in plain text.
    pub tls: Option<Dialer>,
}

impl Default for ClientSecurity {
    /// No user, and TLS if the command line of this process says so.
    fn default() -> ClientSecurity {
        ClientSecurity { credentials: None, tls: Dialer::of_process() }
    }
}

impl ClientSecurity {
    /// The same settings with TLS, or without it.
    #[must_use]
    pub fn with_tls(mut self, tls: impl Into<Option<Dialer>>) -> ClientSecurity {
        self.tls = tls.into();
        self
    }

    /// The same settings for a client that signs as a user, or as nobody.
    #[must_use]
    pub fn with_credentials(
        mut self,
        credentials: impl Into<Option<Credentials>>,
    ) -> ClientSecurity {
        self.credentials = credentials.into();
        self
    }
}
