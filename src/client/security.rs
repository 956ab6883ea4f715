//! Client authentication and TLS settings.
//!
//! These settings are not part of [`super::ClientOptions`], because adding fields would break callers that construct it
//! with a struct literal.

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
    /// No credentials. TLS is on if this process's command line enables it.
    fn default() -> ClientSecurity {
        ClientSecurity { credentials: None, tls: Dialer::of_process() }
    }
}

impl ClientSecurity {
    /// Enables or disables TLS.
    #[must_use]
    pub fn with_tls(mut self, tls: impl Into<Option<Dialer>>) -> ClientSecurity {
        self.tls = tls.into();
        self
    }

    /// Sets or clears the credentials that sign requests.
    #[must_use]
    pub fn with_credentials(
        mut self,
        credentials: impl Into<Option<Credentials>>,
    ) -> ClientSecurity {
        self.credentials = credentials.into();
        self
    }
}
